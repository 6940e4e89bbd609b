//! The evidence that a description's setup, load and check commands leave.

use serde::{Deserialize, Serialize};

use super::{LoadRestarts, LoadServices};
use crate::system::CommandRole;

/// One execution of a command that did not succeed. Of those that repeat, only the first few are recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandFailure {
    pub name: String,
    pub kind: FailureKind,
    pub began_us: u64,
    /// `exit 1`, `timed out`
    pub status: String,
    /// The end of its output.
    pub output: Vec<String>,
    /// The failed tests of the JUnit XML that it wrote, each with its message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_tests: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// A failure of the load, or of a check that is then retried.
    Failed,
    Violation,
    /// It was cut short, or exited with a code that means no violation.
    Undecided,
    /// The program, or one that it runs, was not found.
    NotStarted,
    /// The last failure of a check that also succeeded, but never often enough in a row.
    Mixed,
    /// A check failed in the same way without anything that the run produced. That withdraws its violations.
    Independent,
}

/// The commands of a run, when it ends.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandSummary {
    /// The template that the seed chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// The commands that the run was to execute.
    pub tallies: Vec<CommandTally>,
    /// Whether the load runs in a host of its own, so that its traffic can be told from the system's.
    pub is_traffic_observed: bool,
    /// Whether a node received data from the load.
    pub has_reached_system: bool,
    /// The first and the last time at which a node was seen to send data to the load. If the traffic is not observed, the period
    /// that the load's executions cover, except those that failed.
    pub answered_us: Option<(u64, u64)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarts: Option<LoadRestarts>,
    /// The period in which the load had to succeed again, if the plan left the system able to work.
    pub recovery_us: Option<(u64, u64)>,
    /// `None` if the closing phase did not examine the load's calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub services: Option<LoadServices>,
    /// The injections that fell into a period without faults, which a command had requested: the fault's id, and the firing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_injections: Vec<(String, u32)>,
    /// The XML files of each check's latest attempt that could not be read: the check's name, and the file's name with the error.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreadable_reports: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandTally {
    pub name: String,
    pub role: CommandRole,
    pub successes: u64,
    /// The executions that did not succeed, for whatever reason.
    pub failures: u64,
    /// Whether it succeeded after the faults: a short load command once more, or a check in its final attempt. A long load must
    /// have succeeded, or run until the end.
    pub has_final_success: bool,
    /// Whether it was executed as a final check.
    pub has_final_attempt: bool,
    /// The latest execution that did not succeed.
    pub last_failure: Option<CommandFailure>,
}

impl CommandTally {
    /// The latest failure, if it is a violation.
    pub fn violation(&self) -> Option<&CommandFailure> {
        let last = self.last_failure.as_ref();
        last.filter(|last| last.kind == FailureKind::Violation)
    }
}

impl CommandFailure {
    /// The lines of output that a failure keeps.
    pub const OUTPUT_LINES: usize = 20;

    /// Whether another attempt cannot change what it shows.
    pub fn is_decisive(&self) -> bool {
        !matches!(self.kind, FailureKind::Failed | FailureKind::Undecided)
    }

    /// `exit 1: charged twice`, with the failed tests or else the last line of output that is no mere decoration.
    pub fn summary(&self) -> String {
        match (&self.failed_tests[..], self.quoted_line()) {
            ([], None) => self.status.clone(),
            ([], Some(line)) => format!("{}: {}", self.status, line.trim()),
            (tests, _) => format!("{}: {}", self.status, tests.join(", ")),
        }
    }

    fn quoted_line(&self) -> Option<&String> {
        let has_words = |line: &&String| line.contains(char::is_alphanumeric);
        self.output.iter().rfind(has_words).or(self.output.last())
    }

    /// ` (1 of 8 such lines)`, if other lines differ from the one in the summary only in their ids and numbers.
    pub(crate) fn count_suffix(&self) -> String {
        fn shape(line: &str) -> Vec<Option<&str>> {
            let words = line.split_whitespace();
            Vec::from_iter(words.map(|word| (!word.contains(char::is_numeric)).then_some(word)))
        }
        let Some(quoted) = self.quoted_line().filter(|_| self.failed_tests.is_empty()) else {
            return String::new();
        };
        let is_alike = |line: &&String| shape(line) == shape(quoted);
        let is_cut = self.output.len() >= Self::OUTPUT_LINES && is_alike(&&self.output[0]);
        match self.output.iter().filter(is_alike).count() {
            ..=1 => String::new(),
            lines if is_cut => format!(" (1 of at least {lines} such lines)"),
            lines => format!(" (1 of {lines} such lines)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_like_the_quoted_one_are_counted() {
        for (orders, suffix) in [
            (1, ""),
            (8, " (1 of 8 such lines)"),
            (20, " (1 of at least 20 such lines)"),
        ] {
            let lines = (0..orders).map(|order| format!("order a{order} is stuck"));
            let heading = (orders < 20).then(|| "checking 90 orders".to_owned());
            let failure = CommandFailure {
                name: "shipped".to_owned(),
                kind: FailureKind::Violation,
                began_us: 0,
                status: "exit 1".to_owned(),
                output: heading.into_iter().chain(lines).collect(),
                failed_tests: Vec::new(),
            };
            assert_eq!(failure.count_suffix(), suffix);
        }
    }
}
