//! Recognizes the lines of the stack traces that language runtimes print.

/// The start of each exception that another wraps, in a stack trace of the JVM and in the excerpt of a Python traceback.
pub(crate) const CAUSED_BY: &str = "Caused by: ";

/// Whether a line is a runtime's report of an uncaught error, which a stack trace follows.
pub fn starts_stack_trace(line: &str) -> bool {
    let prefixes = [
        "panic: ",
        "fatal error: ",
        "Exception in thread ",
        "Fatal Python error: ",
    ];
    prefixes.iter().any(|prefix| line.starts_with(prefix)) || line.contains(" panicked at ")
}

/// Whether a runtime reports a fault that it caught, as those of Go and Java and the sanitizers do.
pub fn reports_fault(line: &str) -> bool {
    let signal = ["[signal ", "#  "]
        .iter()
        .find_map(|prefix| line.strip_prefix(prefix))
        .or(line
            .split_once(": ")
            .map(|(head, _)| head)
            .filter(|head| !head.contains(' ')));
    signal.is_some_and(|signal| {
        ["SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE"]
            .iter()
            .any(|name| signal.starts_with(name))
    }) || line.contains("==ERROR: AddressSanitizer")
}

/// Whether a line continues a message, as the frames of a stack do.
pub fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Whether a line is a frame of the JVM, .NET or Node.js.
pub fn is_frame(line: &str) -> bool {
    is_indented(line) && line.trim_start().starts_with("at ")
}

/// Whether a line is a frame of Python, or the location of a syntax error. A traceback that a message quotes is indented further.
pub fn is_python_frame(line: &str) -> bool {
    line.starts_with("  File \"")
}

/// Whether a frame of a Python traceback is the program's first. The traceback of a caught exception begins at the frame that caught it.
pub(crate) fn is_outermost_frame(frame: &str) -> bool {
    frame.ends_with("in <module>") || frame.ends_with("in _run_module_as_main")
}
