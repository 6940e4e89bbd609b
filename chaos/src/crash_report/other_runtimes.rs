//! The reports that one line identifies: those of .NET, Node.js, Ruby, C++, PostgreSQL and AddressSanitizer.

const DOTNET_UNCAUGHT: &str = "Unhandled exception. ";
/// Begins the last line of the report of an uncaught exception.
const NODE_VERSION: &str = "Node.js v";
const SANITIZER_ERROR: &str = "==ERROR: AddressSanitizer";

pub(super) const CRASH_MARKERS: &[&str] = &[DOTNET_UNCAUGHT, NODE_VERSION, SANITIZER_ERROR];

pub(super) const PANIC_MARKERS: &[&str] = &[
    // Ruby
    "terminated with exception (report_on_exception",
    // Node.js
    "UnhandledPromiseRejectionWarning: Unhandled",
    // The workers of servers in .NET, C++ and PostgreSQL
    DOTNET_UNCAUGHT,
    "terminate called after throwing",
    "PANIC:  ",
];

/// Whether a line, which `rest` follows, reports the exception that has ended a process that failed.
pub(super) fn is_fatal(line: &str, rest: &[String]) -> bool {
    line.starts_with(DOTNET_UNCAUGHT) || (line.starts_with(NODE_VERSION) && rest.is_empty())
}

pub(super) fn is_sanitizer_error(line: &str) -> bool {
    line.contains(SANITIZER_ERROR)
}
