//! The typed details of a violation: its kind and subject, its time span, and its storage note.

use paxosctl_text::truncate;
use serde::{Deserialize, Serialize};

use super::Violation;
use crate::saved::history::output_index::starts_stack_trace;
use crate::under_test::{Crash, ExitStatus};
use crate::workload;

/// Words of an output line that gives the cause of a crash.
const CRASH_WORDS: [&str; 6] = [
    "panic",
    "fatal",
    "critical",
    "assert",
    "exception",
    "guru meditation",
];
/// Words that are common in any log, and give the cause only in a process's last line.
const ERROR_WORDS: [&str; 5] = ["error", "fail", "cannot", "corrupt", "abort"];

/// The start of each exception that another wraps, in a stack trace of the JVM and in the excerpt of a Python traceback.
pub(crate) const CAUSED_BY: &str = "Caused by: ";

/// The start of a frame in a Python traceback.
const PYTHON_FRAME: &str = "File \"";

/// A longer fatal message is named by its constant words, since its times and ids would crowd them out.
const MAX_SUBJECT_CHARS: usize = 160;

/// The parts of a date that have no digit.
const DATE_WORDS: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
    "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// The kind of a violation, with its subject.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum ViolationKind {
    /// An assertion of the system failed.
    Assertion { id: String },
    /// The transactions show an isolation anomaly, such as `G1c`.
    Anomaly { name: String },
    /// A response does not answer its transaction.
    InvalidResponse,
    /// A process exited unexpectedly.
    Exit {
        /// `exit 2`, `signal 11`
        status: String,
        /// The words without digits of the output that explains the exit, after a Rust panic's source location; null if no line does.
        cause: Option<String>,
    },
    /// A forbidden event occurred.
    Event { name: String },
    /// A server panicked, which is forbidden.
    Panic {
        /// The words without digits of its message, after a Rust panic's source location.
        cause: String,
    },
    /// The check's property is violated, and there is no further distinction.
    #[default]
    #[serde(other)]
    Property,
}

impl Violation {
    /// The text that tells it apart from other violations of its check: the fatal message or the status of a crash, or a name.
    pub fn subject(&self) -> Option<String> {
        let subject = match &self.kind {
            ViolationKind::Exit {
                status,
                cause: None,
            } => status.as_str(),
            ViolationKind::Exit {
                status,
                cause: Some(cause),
            } => {
                let output = Vec::from_iter(self.message.lines().skip(1));
                match fatal_message(status, &output) {
                    // The message of a Rust panic is on the next line.
                    Some(text) if text.len() <= MAX_SUBJECT_CHARS && !text.ends_with(':') => {
                        return Some(text);
                    }
                    _ => cause,
                }
            }
            ViolationKind::Panic { cause } => cause.as_str(),
            ViolationKind::Assertion { id: name }
            | ViolationKind::Anomaly { name }
            | ViolationKind::Event { name } => name,
            ViolationKind::InvalidResponse | ViolationKind::Property => return None,
        };
        Some(truncate(subject, MAX_SUBJECT_CHARS))
    }

    /// Appends the evidence of the `storage` check to the message, unless that has been done.
    pub(crate) fn add_storage_note(&mut self, note: &str) {
        if self.storage_note.as_deref() != Some(note) {
            self.message += &format!("\nnote: {note}");
            self.storage_note = Some(note.to_owned());
        }
    }

    /// The time from the first to the last relevant operation. For a lost write it starts with the acknowledgement.
    pub(crate) fn interval_us(&self) -> Option<(u64, u64)> {
        let is_loss = self.property == "lost";
        let starts_us = self.operations.iter().map(|row| {
            let is_acked = row.typed_outcome() == Some(workload::Outcome::Ok);
            let acked_us = row.returned_us.filter(|_| is_loss && is_acked);
            acked_us.unwrap_or(row.called_us)
        });
        let ends_us = self.operations.iter();
        let ends_us = ends_us.map(|row| row.returned_us.unwrap_or(row.called_us));
        let of_operations = starts_us.min().zip(ends_us.max());
        of_operations.or(self.at_us.zip(self.at_us))
    }
}

impl ViolationKind {
    /// An unexpected exit. `output` is the process's last lines, sanitized.
    pub(crate) fn exit(status: &str, output: &[&str]) -> ViolationKind {
        ViolationKind::Exit {
            status: status.to_owned(),
            // A lone word such as `FATAL` tells less than the status.
            cause: cause(status, output).filter(|cause| !is_severity(cause)),
        }
    }

    pub(super) fn is_property(&self) -> bool {
        *self == ViolationKind::Property
    }
}

fn is_severity(cause: &str) -> bool {
    let mut severities = CRASH_WORDS.iter().chain(&ERROR_WORDS);
    severities.any(|word| cause.eq_ignore_ascii_case(word))
}

/// A stack frame may name an assertion helper, but does not say what failed. Sanitizing may have escaped its tab.
fn is_frame(line: &str) -> bool {
    let line = line.trim().trim_start_matches("\\t");
    line.starts_with("at ") || line.starts_with(PYTHON_FRAME)
}

fn mentions(line: &str, words: &[&str]) -> bool {
    let line = line.to_lowercase();
    words.iter().any(|word| line.contains(word))
}

/// The last exception that has a stack, its root cause, and a fatal line after them. Each of these may be the same for unrelated
/// crashes, and the output does not tell whether a logged exception has led to the later line.
fn exception_message(output: &[&str]) -> Option<String> {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let lines = output.iter().filter(|line| !line.trim().is_empty());
    let margin = lines.map(|line| indentation(line)).min()?;
    let is_message = |line: &str| indentation(line) == margin && !is_frame(line);
    let mut stacks = (1..output.len()).filter(|&index| is_frame(output[index]));
    let is_exception = |index: &usize| {
        let (line, text) = (output[index - 1], output[index - 1].trim());
        is_message(line) && !text.starts_with(CAUSED_BY) && !text.ends_with(':')
    };
    // A runtime's report of an uncaught error outranks the exceptions that a program logs.
    let uncaught = (output.iter()).position(|line| starts_stack_trace(line.trim()));
    let stack = match uncaught {
        Some(line) => stacks.find(|stack| *stack == line + 1)?,
        None => stacks.rfind(is_exception)?,
    };
    let later = output[stack..].iter().filter(|line| is_message(line));
    let (causes, others): (Vec<&str>, Vec<&str>) =
        (later.map(|line| line.trim())).partition(|line| line.starts_with(CAUSED_BY));
    let fatal = (others.iter()).find(|line| uncaught.is_none() && mentions(line, &CRASH_WORDS));
    let parts = [Some(&output[stack - 1].trim()), causes.last(), fatal];
    Some(Vec::from_iter(parts.into_iter().flatten().copied()).join("; "))
}

/// The text of a process's output that explains its exit.
fn fatal_message(status: &str, output: &[&str]) -> Option<String> {
    // Neither an exception nor an ordinary error ends a process with SIGSEGV.
    let is_fault = ExitStatus::parse(status).crash(&[]) == Some(Crash::Fault);
    if !is_fault && let Some(message) = exception_message(output) {
        return Some(message);
    }
    // Python quotes a source line below each frame.
    let is_source = |index: usize| index > 0 && output[index - 1].trim().starts_with(PYTHON_FRAME);
    let messages = (0..output.len()).filter(|&index| !is_frame(output[index]) && !is_source(index));
    let lines = || messages.clone().map(|index| output[index].trim());
    let is_error = |line: &&str| !is_fault && mentions(line, &ERROR_WORDS);
    (lines().find(|line| starts_stack_trace(line)))
        .or_else(|| lines().find(|line| mentions(line, &CRASH_WORDS)))
        .or_else(|| lines().next_back().filter(is_error))
        .map(str::to_owned)
}

/// The part of a process's fatal message that is the same in every run.
fn cause(status: &str, output: &[&str]) -> Option<String> {
    if let Some(message) = before_quoted_line(status, output) {
        return Some(format!("{} …", constant_words(message)));
    }
    let line = &fatal_message(status, output)?;
    let cause = match line.split(' ').find(|word| word.contains(".rs:")) {
        // The message of a Rust panic follows the line with its location.
        Some(location) if line.ends_with(location) => {
            let mut later = output.iter().skip_while(|other| other.trim() != line);
            format!("{location} {}", constant_words(later.nth(1).unwrap_or(&"")))
        }
        Some(location) => format!("{location} {}", constant_words(line)),
        None => constant_words(line),
    };
    Some(cause.trim_end().to_owned())
}

/// The start of a fatal message that ends by quoting a line of input, with its line break. The input differs between runs.
fn before_quoted_line<'a>(status: &str, output: &[&'a str]) -> Option<&'a str> {
    let (last, earlier) = output.split_last()?;
    let quote = last
        .trim()
        .chars()
        .next()
        .filter(|it| "\"'`".contains(*it))?;
    let line = earlier.last()?.trim();
    let is_fatal = !last.contains(char::is_alphanumeric)
        && fatal_message(status, earlier).as_deref() == Some(line);
    // The input may have quotes of its own, as JSON does.
    let parts = line
        .split_once(&format!(" {quote}"))
        .or(line.rsplit_once(quote));
    Some(parts.filter(|_| is_fatal)?.0)
}

/// The words of a line without its numbers, such as times, ids and addresses. After a dot, as in `log.af`, a number needs no digit.
pub fn constant_words(line: &str) -> String {
    let is_separator = |ch: char| !ch.is_alphanumeric() && ch != '-';
    let mut follows_dot = false;
    let words = line.split_inclusive(is_separator).filter_map(|piece| {
        let word = piece.trim_end_matches(is_separator);
        let is_number = word.contains(char::is_numeric)
            || (follows_dot && word.chars().all(|ch| matches!(ch, 'a'..='f')));
        follows_dot = piece.ends_with('.');
        (!word.is_empty() && !is_number && !DATE_WORDS.contains(&word)).then_some(word)
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_error_code_leaves_the_status_to_tell_exits_apart() {
        let expected = ViolationKind::Exit {
            status: "exit 2".into(),
            cause: None,
        };
        assert_eq!(ViolationKind::exit("exit 2", &["FATAL: E2002"]), expected);
    }

    #[test]
    fn a_crash_is_named_by_its_exception_its_panic_or_its_status() {
        let long = format!("{} FATAL torn page", "12:00:01 ".repeat(20));
        let cases: [(&[&str], &str); 4] = [
            (
                &[
                    "java.io.IOException: gap at 7",
                    "    at Log.open(Log.java:3)",
                ],
                "java.io.IOException: gap at 7",
            ),
            (
                &["thread 'main' panicked at src/log.rs:4:9:", "hole"],
                "src/log.rs:4:9: hole",
            ),
            (&[&long], "FATAL torn page"),
            (&["applied entry 7"], "signal 6"),
        ];
        for (output, expected) in cases {
            let violation = Violation {
                message: format!(
                    "s1 exited unexpectedly: signal 6\n  {}",
                    output.join("\n  ")
                ),
                kind: ViolationKind::exit("signal 6", output),
                ..Violation::default()
            };
            assert_eq!(violation.subject().as_deref(), Some(expected));
        }
    }

    #[test]
    fn the_cause_of_an_exit_is_its_most_specific_line() {
        let cases: [(&[&str], Option<&str>); 14] = [
            (
                &["FATAL: bad header in log.af"],
                Some("FATAL bad header in log"),
            ),
            (
                &[r#"error: corrupt file "{"peer": "replica"}"#, "\"."],
                Some("error corrupt file …"),
            ),
            (&["error: corrupt file \"\"."], Some("error corrupt file")),
            (
                &["error: corrupt file \"a1 replica", "\"."],
                Some("error corrupt file …"),
            ),
            (&["loaded \"a1 replica", "\"."], None),
            (
                &["assertions enabled", "panic: gap at index 7", "bye"],
                Some("panic gap at index"),
            ),
            (
                &[
                    "thread 'main' (71) panicked at src/log.rs:4:9:",
                    "hole at 7",
                ],
                Some("src/log.rs:4:9: hole at"),
            ),
            (
                &["panic: cannot apply entry 17: log hole"],
                Some("panic cannot apply entry log hole"),
            ),
            (&["panic: s1 gone"], Some("panic gone")),
            (
                &["\\tat Preconditions.assertTrue(P.java:7)", "FATAL bad term"],
                Some("FATAL bad term"),
            ),
            (&["cannot open segment 12"], Some("cannot open segment")),
            (&["cannot reach the leader", "applied entry 7"], None),
            (&["Mon Dec 28 01:00:01 FATAL: torn"], Some("FATAL torn")),
            (&[], None),
        ];
        for (output, expected) in cases {
            assert_eq!(cause("exit 1", output).as_deref(), expected, "{output:?}");
        }
    }
}
