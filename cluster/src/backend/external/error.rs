//! The reasons that a system fails to start.

use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine::system::RequiredProgram;
use paxosctl_hosts::HostError;

use crate::backend::common::programs::missing_text;
use crate::exit::Failure;

/// Lines of a program's output shown in an error.
pub(super) const LAST_LINES: usize = 8;

/// Reason that a system failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{}", missing_text(.0))]
    Missing(Vec<RequiredProgram>),
    #[error(transparent)]
    Refused(#[from] HostError),
    #[error("{0}")]
    Description(String),
    /// An image cannot be fetched, or does not suit the plan.
    #[error(transparent)]
    Image(Box<Failure>),
    #[error("{}: {}", .0.display(), .1)]
    File(PathBuf, #[source] std::io::Error),
    #[error("{node}: {step} failed ({status}){}", quoted(.last_lines))]
    Step {
        node: String,
        step: &'static str,
        status: String,
        last_lines: Vec<String>,
    },
    #[error("{node} exited before it was ready ({status}){}{}", quoted(.last_lines), help_suffix(*.help))]
    Ended {
        node: String,
        status: String,
        last_lines: Vec<String>,
        help: Option<&'static str>,
    },
    #[error("{what}{}: {why}{}", after_suffix(*.within), quoted(.last_lines))]
    NotReady {
        what: String,
        why: String,
        /// Time waited. Zero if waiting longer would not have helped.
        within: Duration,
        last_lines: Vec<String>,
    },
    #[error("interrupted")]
    Interrupted { signal: i32 },
}

fn help_suffix(help: Option<&str>) -> String {
    help.map_or(String::new(), |help| format!("\n  = help: {help}"))
}

fn after_suffix(within: Duration) -> String {
    match within.as_secs() {
        0 => String::new(),
        seconds => format!(" after {seconds} s"),
    }
}

/// Formats a program's last output as quoted lines, sanitized for a terminal.
fn quoted(lines: &[String]) -> String {
    let lines = lines.iter().map(|line| paxosctl_text::message(line));
    lines.map(|line| format!("\n  | {line}")).collect()
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        match error {
            StartError::Interrupted { signal } => Failure::Interrupted { signal },
            StartError::Image(failure) => *failure,
            other => Failure::Cluster(other.to_string()),
        }
    }
}
