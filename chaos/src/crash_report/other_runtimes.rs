//! The reports that one line identifies: those of .NET, Ruby, C++, PostgreSQL and AddressSanitizer.

const DOTNET_UNCAUGHT: &str = "Unhandled exception. ";
const SANITIZER_ERROR: &str = "==ERROR: AddressSanitizer";

pub(super) const CRASH_MARKERS: &[&str] = &[DOTNET_UNCAUGHT, SANITIZER_ERROR];

pub(super) const PANIC_MARKERS: &[&str] = &[
    // Ruby
    "terminated with exception (report_on_exception",
    // The workers of servers in .NET, C++ and PostgreSQL
    DOTNET_UNCAUGHT,
    "terminate called after throwing",
    "PANIC:  ",
];

/// Whether a line reports the exception that has ended a process that failed.
pub(super) fn is_fatal(line: &str) -> bool {
    line.starts_with(DOTNET_UNCAUGHT)
}

pub(super) fn is_sanitizer_error(line: &str) -> bool {
    line.contains(SANITIZER_ERROR)
}
