//! Finds the panics and uncaught exceptions in the output of a process, which may have survived them.

use std::collections::BTreeMap;

use memchr::{memmem, memrchr};

use super::python_panics::{self, Chain};
use super::python_script::Frame;
use super::{go, jvm, node, other_runtimes, python, rust};

/// The lines that are searched for the start of a report of Node.js.
const MAX_NODE_LINES: usize = 20_000;

/// What a report says about the process that printed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PanicKind {
    /// The same words may come from a thread, a task or a handler, whose process goes on.
    Survivable,
    /// The process has ended.
    Fatal,
    /// A Python traceback that begins at the top level of a script, which may have caught the exception.
    TopLevel(Frame),
}

/// The lines that begin the report of a panic or an uncaught exception, by their offsets.
///
/// A report is known by the runtime's words or by its shape. A stack trace alone does not count, because programs also log the
/// exceptions that they handle.
pub fn find_panics(output: &[u8]) -> BTreeMap<usize, PanicKind> {
    let log = Log(output);
    let markers = [
        rust::PANIC_MARKERS,
        go::PANIC_MARKERS,
        jvm::PANIC_MARKERS,
        python_panics::PANIC_MARKERS,
        other_runtimes::PANIC_MARKERS,
    ];
    let rest = |offset| log.lines_from(offset).skip(1);
    let marked = (markers.into_iter().flatten()).flat_map(|marker| log.lines_with(marker));
    let go_errors =
        (log.lines_beginning(go::FATAL_ERROR)).filter(|&line| go::has_stack(rest(line)));
    let rejections =
        (log.lines_with(node::REJECTION)).filter(|&line| node::names_rejection(&log.line(line)));
    let handlers = log
        .lines_with(python_panics::HANDLER_MARKER)
        .filter(|&line| {
            Chain::below_message(rest(line)).is_none_or(|chain| !chain.is_disconnect())
        });
    let survivable = (marked.chain(log.lines_beginning(go::PANIC)))
        .chain(rejections)
        .chain(handlers);
    let node_errors =
        (log.lines_beginning(node::VERSION)).filter_map(|end| log.node_exception(end));
    let cut_off = (log.lines_with("^\n")).filter_map(|caret| log.cut_off_node_exception(caret));
    (survivable.map(|offset| (offset, PanicKind::Survivable)))
        .chain(
            (go_errors.chain(node_errors).chain(cut_off)).map(|offset| (offset, PanicKind::Fatal)),
        )
        .chain(log.python_panics())
        .collect()
}

/// The output of a process. A line is given by the offset of its start.
#[derive(Clone, Copy)]
struct Log<'a>(&'a [u8]);

impl<'a> Log<'a> {
    fn line_start(self, offset: usize) -> usize {
        memrchr(b'\n', &self.0[..offset]).map_or(0, |newline| newline + 1)
    }

    fn lines_with(self, text: &'a str) -> impl Iterator<Item = usize> {
        memmem::find_iter(self.0, text).map(move |offset| self.line_start(offset))
    }

    fn lines_beginning(self, text: &'a str) -> impl Iterator<Item = usize> {
        memmem::find_iter(self.0, text).filter(move |&offset| self.line_start(offset) == offset)
    }

    fn lines_from(self, start: usize) -> impl Iterator<Item = String> {
        let lines = self.0[start..].split(|byte| *byte == b'\n');
        lines.map(|line| String::from_utf8_lossy(line).trim_end().to_owned())
    }

    fn line(self, start: usize) -> String {
        self.lines_from(start).next().unwrap_or_default()
    }

    /// The lines above a line, upwards, with their offsets.
    fn lines_above(self, mut start: usize) -> impl Iterator<Item = (usize, String)> {
        std::iter::from_fn(move || {
            start = self.line_start(start.checked_sub(1)?);
            Some((start, self.line(start)))
        })
    }

    /// The exception of the report of Node.js that ends with this line. A program may also print the version when it starts.
    fn node_exception(self, end: usize) -> Option<usize> {
        let mut above = self.lines_above(end).take(MAX_NODE_LINES);
        if !node::ends_report(&self.line(end)) || !above.next()?.1.is_empty() {
            return None;
        }
        let report = above.take_while(|(_, line)| !node::ends_report(line));
        let (mut offsets, mut lines): (Vec<_>, Vec<_>) =
            report.filter(|(_, line)| !line.is_empty()).unzip();
        offsets.reverse();
        lines.reverse();
        Some(offsets[node::exception(&lines)?])
    }

    /// The exception below this caret, if it belongs to a report of Node.js that was cut off.
    fn cut_off_node_exception(self, caret: usize) -> Option<usize> {
        let (header, _) = self.lines_above(caret).nth(node::HEADER_LINES - 2)?;
        if !node::is_header(&Vec::from_iter(
            self.lines_from(header).take(node::HEADER_LINES),
        )) {
            return None;
        }
        let is_text = |byte: &u8| !b" \t\n^".contains(byte);
        let exception = self.line_start(caret + self.0[caret..].iter().position(is_text)?);
        node::cut_off_length(self.lines_from(exception)).map(|_| exception)
    }

    fn python_panics(self) -> Vec<(usize, PanicKind)> {
        let mut headings = (self.lines_with(python::HEADING))
            .filter(|&line| python::ends_with_heading(&self.line(line)));
        let mut panics = Vec::new();
        while let Some(heading) = headings.next() {
            if let Some(chain) = Chain::read(self.lines_from(heading)) {
                panics.extend(chain.panic(heading, self.lines_above(heading)));
                headings.by_ref().take(chain.tracebacks - 1).for_each(drop);
            }
        }
        panics
    }
}

/// The first of these lines, followed by the panic's message if that is in a later line. A bare traceback gives only its exception.
pub fn describe_panic(lines: impl Iterator<Item = String>) -> String {
    let mut lines = lines.peekable();
    let first = lines.peek().cloned().unwrap_or_default();
    if python::ends_with_heading(&first) {
        return Chain::read(lines).map_or(first, |chain| chain.exception);
    }
    let message = if rust::precedes_message(&first) {
        lines.nth(1)
    } else {
        Chain::below_message(lines.skip(1)).map(|chain| chain.exception)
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
        let offsets = find_panics(text.as_bytes()).into_keys();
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
    fn a_report_of_node_counts_whole_or_cut_off_but_not_as_a_logged_error() {
        let report = "/kv.js:7\n  throw error;\n  ^\n\nError: a gap\n    at f (/kv.js:7:3) {\n  pool: {\n    si";
        let whole = format!("{report}ze: 1\n  }}\n}}\n");
        for (text, is_uncaught) in [
            (format!("{whole}\nNode.js v26.0.0\n"), true),
            (format!("{report}serving\nserving\n"), true),
            (report.to_owned(), true),
            (whole, false),
        ] {
            assert_eq!(
                panics(&text),
                Vec::from_iter(is_uncaught.then_some("Error: a gap"))
            );
            let lines = text.lines().filter(|line| !line.is_empty());
            assert_eq!(
                node::is_fatal(&Vec::from_iter(lines.map(str::to_owned))),
                is_uncaught
            );
        }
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
