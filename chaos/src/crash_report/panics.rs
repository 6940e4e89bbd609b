//! Finds the panics and uncaught exceptions in the output of a process, which may have survived them.

use std::collections::BTreeSet;

use memchr::{memmem, memrchr};

use super::{go, jvm, other_runtimes, python, rust};

/// The offsets of the lines that report a panic or an uncaught exception.
///
/// Only the words with which runtimes report them count. A stack trace alone does not, because programs also log the
/// exceptions that they handle.
pub fn find_panics(output: &[u8]) -> BTreeSet<usize> {
    let line_start = |offset| memrchr(b'\n', &output[..offset]).map_or(0, |newline| newline + 1);
    let markers = [
        rust::PANIC_MARKERS,
        go::PANIC_MARKERS,
        jvm::PANIC_MARKERS,
        python::PANIC_MARKERS,
        other_runtimes::PANIC_MARKERS,
    ];
    let marked =
        (markers.into_iter().flatten()).flat_map(|marker| memmem::find_iter(output, *marker));
    let of_go = memmem::find_iter(output, go::PANIC).filter(|&offset| line_start(offset) == offset);
    marked.map(line_start).chain(of_go).collect()
}

/// The first of these lines, followed by the panic's message if that is in a later line.
pub fn describe_panic(mut lines: impl Iterator<Item = String>) -> String {
    let first = lines.next().unwrap_or_default();
    let message = if rust::precedes_message(&first) {
        lines.next()
    } else {
        python::next_exception(lines)
    };
    match message {
        Some(message) => format!("{first} {message}"),
        None => first,
    }
}

/// The message of a panic or of an exception with a stack trace, as one line. The program may have caught it.
pub fn raised_error(lines: &[String]) -> Option<String> {
    python::last_exception(lines)
        .or_else(|| rust::last_panic(lines))
        .or_else(|| jvm::first_exception(lines))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACEBACK: &str = "Traceback (most recent call last)";

    fn panics(text: &str) -> Vec<String> {
        let offsets = find_panics(text.as_bytes()).into_iter();
        offsets
            .map(|offset| describe_panic(text[offset..].lines().map(str::to_owned)))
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

    #[test]
    fn exception_is_found_in_stderr() {
        let found = |text: &str| {
            let lines: Vec<String> = text.lines().map(str::to_owned).collect();
            raised_error(&lines)
        };
        let python = "I am n0\nTraceback (most recent call last):\n  File \"x.py\", line 3, in <module>\n    \
                      body['msg']\n    ~~~~^^^^^\nKeyError: 'msg'\n";
        assert_eq!(found(python).as_deref(), Some("KeyError: 'msg'"));
        let rust = "thread 'main' panicked at src/main.rs:3:5:\nno message\nnote: run with";
        let expected = "thread 'main' panicked at src/main.rs:3:5: no message";
        assert_eq!(found(rust).as_deref(), Some(expected));
        let script = "/x.js:3\nTypeError: x is undefined\n    at main (/x.js:3:5)\n    at x";
        assert_eq!(found(script).as_deref(), Some("TypeError: x is undefined"));
        assert_eq!(found("I am n0\n  at work\nasked at 3:05"), None);
    }
}
