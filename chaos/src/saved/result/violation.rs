//! The typed details of a violation: its kind and subject, its time span, and its storage note.

use paxosctl_text::truncate;
use serde::{Deserialize, Serialize};

use super::CheckId;
use super::Violation;
use crate::crash_report::{ExitStatus, cause, fatal_message};
use crate::workload;

/// A longer fatal message is named by its constant words, since its times and ids would crowd them out.
const MAX_SUBJECT_CHARS: usize = 160;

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
                match fatal_message(&ExitStatus::parse(status), &excerpt_in(&self.message)) {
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
        self.message += &format!("\nnote: {note}");
        self.storage_note = Some(note.to_owned());
    }

    pub fn check(&self) -> CheckId {
        CheckId::named(&self.property)
    }

    /// The time from the first to the last relevant operation. For a lost write it starts with the acknowledgement.
    pub(crate) fn interval_us(&self) -> Option<(u64, u64)> {
        let is_loss = self.check() == CheckId::Lost;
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

/// The excerpt in the message of an exit. It is indented there, unlike the first line and a note.
pub(super) fn excerpt_in(message: &str) -> Vec<&str> {
    Vec::from_iter(message.lines().filter_map(|line| line.strip_prefix("  ")))
}

impl ViolationKind {
    /// An unexpected exit. `output` is the process's last lines, sanitized.
    pub(crate) fn exit(status: &str, output: &[&str]) -> ViolationKind {
        ViolationKind::Exit {
            status: status.to_owned(),
            cause: cause(&ExitStatus::parse(status), output),
        }
    }

    pub(super) fn is_property(&self) -> bool {
        *self == ViolationKind::Property
    }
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
    fn a_storage_note_is_no_part_of_a_crash_name() {
        let output = [
            "KeyError: 7",
            "  File \"kv.py\", line 3, in load",
            "    load()",
        ];
        let mut violation = Violation {
            message: format!("s1 exited unexpectedly: exit 1\n  {}", output.join("\n  ")),
            kind: ViolationKind::exit("exit 1", &output),
            ..Violation::default()
        };
        violation.add_storage_note("the server ignored a failed write");
        assert_eq!(violation.subject().as_deref(), Some("KeyError: 7"));
    }

    #[test]
    fn a_crash_is_named_by_its_exception_its_panic_or_its_status() {
        let long = format!("{} FATAL torn page", "12:00:01 ".repeat(20));
        let cases: [(&[&str], &str); 5] = [
            (
                &["loading", "at slot 7: assertion failed"],
                "at slot 7: assertion failed",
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
}
