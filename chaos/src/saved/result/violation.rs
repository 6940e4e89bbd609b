//! The typed details of a violation: its kind and subject, its time span, and its storage note.

use paxosctl_text::truncate;
use serde::{Deserialize, Serialize};

use super::Violation;
use crate::saved::history::output_index::starts_stack_trace;
use crate::workload;

/// Words of an output line that gives the cause of a crash.
const CRASH_WORDS: [&str; 5] = ["panic", "fatal", "assert", "exception", "guru meditation"];
/// Words that are common in any log, and give the cause only in a process's last line.
const ERROR_WORDS: [&str; 5] = ["error", "fail", "cannot", "corrupt", "abort"];

/// The start of each exception that another wraps, in a stack trace of the JVM.
pub(crate) const CAUSED_BY: &str = "Caused by: ";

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
                cause: Some(cause), ..
            } => {
                let output = Vec::from_iter(self.message.lines().skip(1));
                // The message of a Rust panic is on the next line.
                let is_whole =
                    |line: &&str| line.len() <= MAX_SUBJECT_CHARS && !line.ends_with(':');
                fatal_line(&output).filter(is_whole).unwrap_or(cause)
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
            cause: cause(output).filter(|cause| !is_severity(cause)),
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

/// The line of a process's output that explains its exit.
pub(crate) fn fatal_line<'a>(output: &[&'a str]) -> Option<&'a str> {
    // A stack frame may name an assertion helper, but does not say what failed. Sanitizing has escaped its tab.
    let is_frame = |line: &&str| line.trim_start_matches("\\t").starts_with("at ");
    let lines = || (output.iter().map(|line| line.trim())).filter(|line| !is_frame(line));
    let mentions = |line: &str, words: &[&str]| {
        let line = line.to_lowercase();
        words.iter().any(|word| line.contains(word))
    };
    // The excerpt of a Python traceback begins with its exception, and ends with a frame and its source line.
    let indent = |line: Option<&&str>| line.map(|line| line.len() - line.trim_start().len());
    let mut last_two = lines().rev().take(2);
    if last_two.any(|line| line.starts_with("File \""))
        && indent(output.last()) > indent(output.first())
    {
        return lines().next();
    }
    // A wrapper such as `RuntimeException: cannot start` is the same for unrelated causes.
    (lines().rev().find_map(|line| line.strip_prefix(CAUSED_BY)))
        .or_else(|| lines().find(|line| starts_stack_trace(line)))
        .or_else(|| lines().find(|line| mentions(line, &CRASH_WORDS)))
        .or_else(|| (lines().next_back()).filter(|line| mentions(line, &ERROR_WORDS)))
}

/// The part of a process's fatal message that is the same in every run.
fn cause(output: &[&str]) -> Option<String> {
    if let Some(message) = before_quoted_line(output) {
        return Some(format!("{} …", constant_words(message)));
    }
    let line = fatal_line(output)?;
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
fn before_quoted_line<'a>(output: &[&'a str]) -> Option<&'a str> {
    let (last, earlier) = output.split_last()?;
    let quote = last
        .trim()
        .chars()
        .next()
        .filter(|it| "\"'`".contains(*it))?;
    let line = earlier.last()?.trim();
    let is_fatal = !last.contains(char::is_alphanumeric) && fatal_line(earlier) == Some(line);
    // The input may have quotes of its own, as JSON does.
    let parts = line
        .split_once(&format!(" {quote}"))
        .or(line.rsplit_once(quote));
    Some(parts.filter(|_| is_fatal)?.0)
}

/// The words of a line without those that have a digit, such as times, ids and addresses.
pub fn constant_words(line: &str) -> String {
    let words = line.split(|ch: char| !ch.is_alphanumeric() && ch != '-');
    let is_constant = |word: &&str| !word.is_empty() && !word.contains(char::is_numeric);
    let words = words.filter(|word| is_constant(word) && !DATE_WORDS.contains(word));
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
        let cases: [(&[&str], &str); 6] = [
            (
                &[
                    "java.lang.RuntimeException: cannot start",
                    "Caused by: java.io.IOException: cannot load",
                    "Caused by: java.io.EOFException",
                    "    at Log.open(Log.java:3)",
                    "ERROR exiting",
                ],
                "java.io.EOFException",
            ),
            (
                &[
                    "kv.Torn: no manifest",
                    "see the manual",
                    "  File \"kv.py\", line 3",
                    "    assert_loaded()",
                ],
                "kv.Torn: no manifest",
            ),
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
            (&["applied entry 7"], "signal 11"),
        ];
        for (output, expected) in cases {
            let violation = Violation {
                message: format!(
                    "s1 exited unexpectedly: signal 11\n  {}",
                    output.join("\n  ")
                ),
                kind: ViolationKind::exit("signal 11", output),
                ..Violation::default()
            };
            assert_eq!(violation.subject().as_deref(), Some(expected));
        }
    }

    #[test]
    fn the_cause_of_an_exit_is_its_most_specific_line() {
        let cases: [(&[&str], Option<&str>); 13] = [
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
            assert_eq!(cause(output).as_deref(), expected, "{output:?}");
        }
    }
}
