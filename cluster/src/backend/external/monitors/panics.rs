//! Recognizes panics and uncaught exceptions in the output of a process.
//!
//! Only the words with which runtimes report them count. A stack trace alone does not, because programs also log the
//! exceptions that they handle.

use std::collections::BTreeSet;

use super::saved_output::SavedOutput;

const MARKERS: [&str; 16] = [
    // Rust
    " panicked at ",
    // Go's HTTP server, and common recovery handlers
    "panic serving ",
    "panic recovered",
    "ecovered from panic",
    "Observed a panic",
    // Java and Python
    "Exception in thread ",
    "ncaught exception in ",
    // Python's `_thread`, `asyncio` and `socketserver`
    "Exception ignored in thread started by",
    "Task exception was never retrieved",
    "Exception in callback ",
    "Exception occurred during processing of request",
    // Ruby
    "terminated with exception (report_on_exception",
    // Node.js
    "UnhandledPromiseRejectionWarning: Unhandled",
    // The workers of servers in .NET, C++ and PostgreSQL
    "Unhandled exception. ",
    "terminate called after throwing",
    "PANIC:  ",
];
/// Go's marker. Other lines contain it too, so it must begin its line.
const GO_MARKER: &str = "panic: ";

const TRACEBACK: &str = "Traceback (most recent call last)";
/// A traceback belongs to a marker if it begins within this many lines.
const TRACEBACK_DISTANCE: usize = 3;
/// The lines that are searched for the end of a traceback.
const MAX_TRACEBACK_LINES: usize = 500;

/// The offsets of the lines that report a panic.
pub fn find(output: &SavedOutput) -> BTreeSet<usize> {
    let marked = MARKERS.iter().flat_map(|marker| output.find(marker));
    let of_go = output
        .find(GO_MARKER)
        .filter(|&offset| output.line_start(offset) == offset);
    marked
        .map(|offset| output.line_start(offset))
        .chain(of_go)
        .collect()
}

/// The line at an offset, followed by the panic's message if that is in a later line.
pub(super) fn describe(output: &SavedOutput, offset: usize) -> String {
    let mut lines = output.lines_from(offset);
    let first = lines.next().unwrap_or_default();
    let message = if first.contains(" panicked at ") && first.ends_with(':') {
        lines.next()
    } else if lines
        .by_ref()
        .take(TRACEBACK_DISTANCE)
        .any(|line| line.starts_with(TRACEBACK))
    {
        lines
            .take(MAX_TRACEBACK_LINES)
            .find(|line| !line.starts_with(' '))
    } else {
        None
    };
    match message {
        Some(message) => format!("{first} {message}"),
        None => first,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn panics(text: &str) -> Vec<String> {
        let log = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&log, text).expect("a log");
        let output = SavedOutput::read(log.path(), None, 0);
        find(&output)
            .into_iter()
            .map(|offset| describe(&output, offset))
            .collect()
    }

    #[test]
    fn each_runtime_s_report_is_found_with_its_message() {
        let traceback = format!("{TRACEBACK}:\n  File \"kv.py\", line 3\n    flush()\nKeyError: 7");
        for (first, rest, message) in [
            (
                "thread 'a' (5) panicked at kv.rs:7:2:",
                "a gap\nnote: run with",
                " a gap",
            ),
            (
                "thread 'a' panicked at 'a gap', kv.rs:7:2",
                "note: run with",
                "",
            ),
            ("panic: a gap", "\ngoroutine 7 [running]:", ""),
            (
                "12:00:01 http: panic serving 10.0.0.1:4: a gap",
                "goroutine 7 [running]:",
                "",
            ),
            (
                "Exception in thread \"a\" java.lang.Error: a gap",
                "\tat Kv.run(Kv.java:7)",
                "",
            ),
            (
                "Exception in thread Thread-1 (flush):",
                &traceback,
                " KeyError: 7",
            ),
            (
                "Task exception was never retrieved",
                &format!("future: <Task>\n{traceback}"),
                " KeyError: 7",
            ),
        ] {
            let text = format!("ready\n{first}\n{rest}\nserving\n");
            assert_eq!(panics(&text), [format!("{first}{message}")]);
        }
    }

    #[test]
    fn handled_exceptions_and_settings_are_no_panics() {
        let text = format!(
            "ERROR retrying\n{TRACEBACK}:\n  File \"kv.py\"\nOSError\nWARN closed\njava.io.IOException: reset\n\tat Kv.run\n\
             abort_on_panic: false\ninstalled the uncaught exception handler\n"
        );
        assert_eq!(panics(&text), [""; 0]);
    }
}
