//! Tells Python's uncaught exceptions from those that a program logs, by the shape of their reports.
//!
//! A traceback begins at the frame that caught its exception. If that frame is one from which the standard library calls the
//! program, the program did not catch it. `asyncio` also catches in C, but prints the objects concerned above each traceback.

use super::line::is_indented;
use super::panics::PanicKind;
use super::python::{
    IN_MAIN_MODULE, IN_MODULE, ends_with_heading, is_frame, is_interruption, unboxed,
};
use super::python_script::Frame;

/// The first lines of reports that count even without a traceback, or inside a structured log.
pub(super) const PANIC_MARKERS: &[&str] = &[
    "Exception ignored in thread started by",
    "Task exception was never retrieved",
    "Exception in callback ",
];
/// Begins the report of a handler of `socketserver`.
pub(super) const HANDLER_MARKER: &str = "Exception occurred during processing of request";

/// The files that catch what a callback raises, and go on.
const DISPATCHERS: [&str; 2] = ["/wsgiref/handlers.py", "/concurrent/futures/_base.py"];
/// The file that catches what the target of a process raises, and exits.
const PROCESS_DISPATCHER: &str = "/multiprocessing/process.py";
/// Begins the line by which `asyncio` names the connection of a handler.
const TRANSPORT: &str = "transport: <";
const ASYNCIO_OBJECTS: [&str; 4] = ["future: <", "handle: <", "protocol: <", TRANSPORT];
/// The exceptions by which a handler learns that its client has gone.
const DISCONNECTS: [&str; 4] = [
    "BrokenPipeError",
    "ConnectionAbortedError",
    "ConnectionResetError",
    "asyncio.exceptions.IncompleteReadError",
];

/// A traceback belongs to a message if it begins within this many lines.
const TRACEBACK_DISTANCE: usize = 3;
/// The lines that are searched for either end of a report.
const MAX_REPORT_LINES: usize = 1000;
/// The lines that an exception's message may take before the next traceback of its chain.
const MAX_MESSAGE_LINES: usize = 20;

/// The tracebacks of an exception, its causes and the members of its group.
#[derive(Default)]
pub(super) struct Chain {
    pub tracebacks: usize,
    /// The first frame of the exception that was raised last.
    catching_frame: String,
    /// The line below that frame, which quotes its source.
    catching_source: String,
    /// That exception, which may be a group.
    raised: String,
    /// That exception, or the last member of its group.
    pub exception: String,
}

/// The next thing that a [`Chain`] needs.
#[derive(Clone, Copy, PartialEq)]
enum Expected {
    Heading,
    Frame,
    Source,
    Exception,
    /// The sentence that links two tracebacks, within this many lines.
    Link(usize),
}

impl Chain {
    /// Reads the chain that the first line begins. Lines of other processes may be mixed in.
    pub fn read(lines: impl Iterator<Item = String>) -> Option<Chain> {
        let (mut chain, mut expected) = (Chain::default(), Expected::Heading);
        for line in lines.take(MAX_REPORT_LINES) {
            let text = unboxed(&line).unwrap_or_default();
            let is_boxed = text.len() < line.len();
            if ends_with_heading(text) {
                expected = match expected {
                    Expected::Heading => Expected::Frame,
                    _ if is_boxed => Expected::Exception,
                    _ => break,
                };
                chain.tracebacks += 1;
                continue;
            }
            expected = match expected {
                Expected::Frame if is_frame(text) => {
                    text.clone_into(&mut chain.catching_frame);
                    chain.raised.clear();
                    Expected::Source
                }
                Expected::Source if !is_exception(text) => {
                    text.trim().clone_into(&mut chain.catching_source);
                    Expected::Exception
                }
                Expected::Source | Expected::Exception if is_exception(text) => {
                    if chain.raised.is_empty() {
                        text.clone_into(&mut chain.raised);
                    }
                    text.clone_into(&mut chain.exception);
                    Expected::Link(MAX_MESSAGE_LINES)
                }
                Expected::Link(_) if is_boxed => expected,
                Expected::Link(_) if text.contains(" above exception") => Expected::Heading,
                Expected::Link(0) => break,
                Expected::Link(left) => Expected::Link(left - 1),
                _ => expected,
            };
        }
        (!chain.exception.is_empty()).then_some(chain)
    }

    /// Reads the chain that belongs to the message above these lines.
    pub fn below_message(lines: impl Iterator<Item = String>) -> Option<Chain> {
        let lines = lines.take(MAX_REPORT_LINES);
        let mut lines = lines.skip_while(|line| !ends_with_heading(line) && is_context(line));
        let mut first_lines = lines.by_ref().take(TRACEBACK_DISTANCE);
        let heading = first_lines.find(|line| ends_with_heading(line))?;
        Chain::read(std::iter::once(heading).chain(lines))
    }

    pub fn is_disconnect(&self) -> bool {
        let class = self.exception.split(':').next().unwrap_or_default();
        DISCONNECTS.contains(&class)
    }

    /// The offset at which the report of an uncaught exception begins, and its kind. `None` if the program has caught it.
    /// `earlier` yields the lines above the heading, upwards, with their offsets.
    pub fn panic(
        &self,
        heading: usize,
        earlier: impl Iterator<Item = (usize, String)>,
    ) -> Option<(usize, PanicKind)> {
        if let Some((message, is_handler)) = asyncio_message(earlier) {
            return (!is_handler || !self.is_disconnect())
                .then_some((message, PanicKind::Survivable));
        }
        let (frame, file) = (&self.catching_frame, self.catching_frame.split('"').nth(1)?);
        let kind = if is_interruption(&self.exception) {
            return None;
        } else if DISPATCHERS.iter().any(|known| file.ends_with(known)) {
            PanicKind::Survivable
        } else if file.ends_with(PROCESS_DISPATCHER) || frame.ends_with(IN_MAIN_MODULE) {
            PanicKind::Fatal
        } else if frame.ends_with(IN_MODULE) {
            PanicKind::TopLevel(Frame {
                file: file.to_owned(),
                line: frame
                    .rsplit([' ', ','])
                    .find_map(|word| word.parse().ok())?,
                source: self.catching_source.clone(),
                exception: self.raised.clone(),
                line_above: String::new(),
            })
        } else {
            return None;
        };
        Some((heading, kind))
    }
}

/// Whether a line is the name of a class, with or without a message. The level of a log line has no lowercase letter.
fn is_exception(line: &str) -> bool {
    let class = line.split(':').next().unwrap_or_default();
    class.contains(char::is_lowercase)
        && (class.chars()).all(|ch| ch.is_alphanumeric() || "_.<>".contains(ch))
}

fn is_asyncio_object(line: &str) -> bool {
    ASYNCIO_OBJECTS.iter().any(|key| line.starts_with(key))
}

/// Whether `asyncio` prints such a line between its message and the traceback. Its debug mode adds the stacks that created the objects.
fn is_context(line: &str) -> bool {
    is_asyncio_object(line) || is_indented(line) || line.contains("_traceback: ")
}

/// The offset of the message, if these lines begin a report of `asyncio`, and whether that concerns the handler of a connection.
fn asyncio_message(earlier: impl Iterator<Item = (usize, String)>) -> Option<(usize, bool)> {
    let (mut has_object, mut is_handler) = (false, false);
    for (offset, line) in earlier.take(MAX_REPORT_LINES) {
        if !is_context(&line) {
            return has_object.then_some((offset, is_handler));
        }
        has_object |= is_asyncio_object(&line);
        is_handler |= line.starts_with(TRANSPORT);
    }
    None
}

/// The chain that the last heading of an output begins, with the index of that heading. The members of a group do not count.
fn last_chain(output: &[String]) -> Option<(usize, Chain)> {
    let is_outermost = |line: &String| ends_with_heading(line) && !line.starts_with("    ");
    let heading = output.iter().rposition(is_outermost)?;
    Some((heading, Chain::read(output[heading..].iter().cloned())?))
}

/// The line above a traceback and its causes, given the lines before its heading.
fn line_above_chain(mut earlier: &[String]) -> Option<&String> {
    loop {
        let line = earlier.iter().rfind(|line| !line.is_empty())?;
        if !line.contains(" above exception") {
            return Some(line);
        }
        earlier = &earlier[..earlier.iter().rposition(|line| ends_with_heading(line))?];
    }
}

/// The kind of the last traceback in a process's output, unless a function of the program has caught its exception.
pub fn last_traceback(output: &[String]) -> Option<PanicKind> {
    let (heading, chain) = last_chain(output)?;
    let (_, mut kind) = chain.panic(heading, std::iter::empty())?;
    if let (PanicKind::TopLevel(frame), Some(line)) =
        (&mut kind, line_above_chain(&output[..heading]))
    {
        frame.line_above.clone_from(line);
    }
    Some(kind)
}

/// Indents the lines after the last exception of an output, as the rest of its message. A history stores only the lines of an exit,
/// and at the margin they would look as if the process had gone on.
pub fn indent_last_message(output: &mut [String]) {
    if let Some((heading, chain)) = last_chain(output) {
        let report = output[heading..].iter_mut();
        let later = report.skip_while(|line| **line != chain.exception).skip(1);
        later.for_each(|line| line.insert_str(0, "    "));
    }
}
