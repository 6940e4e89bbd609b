//! Exit codes of commands, on which scripts and CI systems rely.

use paxosctl_engine::chat::sim::PlantError;
use paxosctl_engine::plan::{self, PlanErrors};
use paxosctl_engine::under_test::BackendError;
use paxosctl_hosts::HostError;
use serde::{Deserialize, Serialize};

/// Outcome of a command that ran to completion. The maximum of several counts, so a violation outranks everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Exit {
    /// Exit 0: done, and every check passed.
    Success,
    /// Exit 4: a fault had no effect, or there was too little traffic to check.
    Inconclusive,
    /// Exit 1: an expectation is violated.
    Violated,
}

/// Reason that a command could not complete. The message is for the user and says what to do.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Failure {
    /// Exit 2: the command line or the plan is invalid. Plan errors are already rendered, with their source locations.
    /// Like every other message, the text lacks the leading `error: `.
    #[error("{0}")]
    Usage(String),
    /// Exit 3: the cluster could not be run.
    #[error("{0}")]
    Cluster(String),
    /// Exit 129, 130 or 143: a signal ended the command, after all faults were healed and the cluster torn down. On
    /// SIGINT the process dies of the signal, which a shell shows as 130.
    #[error("interrupted")]
    Interrupted { signal: i32 },
    /// Exit 130: a saved run has no verdict, because it was interrupted.
    #[error("the run was interrupted")]
    Unfinished,
    /// Exit code of a subprocess that has already reported its error.
    #[error("failed")]
    Told { code: u8 },
    /// The reader of stdout went away (`| head`). Not an error: exit 0.
    #[error("standard output is closed")]
    OutputClosed,
}

impl Failure {
    pub fn code(&self) -> u8 {
        match self {
            Failure::Usage(_) => 2,
            Failure::Cluster(_) => 3,
            // SIGHUP, SIGINT and SIGTERM fit easily; any other signal would be a bug.
            Failure::Interrupted { signal } => u8::try_from(128 + signal).unwrap_or(255),
            Failure::Unfinished => 130,
            Failure::Told { code } => *code,
            Failure::OutputClosed => 0,
        }
    }

    /// An I/O error on a file or directory.
    pub fn file(action: &str, path: &std::path::Path, error: std::io::Error) -> Failure {
        Failure::Cluster(format!("cannot {action} {}: {error}", path.display()))
    }

    /// The errors of a plan or a system description.
    pub(crate) fn invalid_plan(errors: PlanErrors) -> Failure {
        Failure::Usage(plan::error_message(&errors).trim_end().to_owned())
    }
}

/// Collects the errors of several plans into one usage error.
#[derive(Debug, Default)]
pub(crate) struct PlanProblems(Vec<String>);

impl PlanProblems {
    pub fn push_errors(&mut self, errors: &PlanErrors) {
        // The first `error: ` label is printed with the failure.
        self.0.push(match self.is_empty() {
            true => plan::error_message(errors),
            false => errors.to_string(),
        });
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// # Errors
    /// There is a problem.
    pub fn into_result(self) -> Result<(), Failure> {
        match self.is_empty() {
            true => Ok(()),
            false => Err(Failure::Usage(self.0.join("\n").trim_end().to_owned())),
        }
    }
}

impl From<HostError> for Failure {
    fn from(error: HostError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

impl From<BackendError> for Failure {
    fn from(error: BackendError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

impl From<PlantError> for Failure {
    fn from(error: PlantError) -> Failure {
        Failure::Usage(error.to_string())
    }
}

impl Exit {
    pub fn code(self) -> u8 {
        match self {
            Exit::Success => 0,
            Exit::Violated => 1,
            Exit::Inconclusive => 4,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_has_its_exit_code() {
        assert_eq!(Exit::Success.code(), 0);
        assert_eq!(Exit::Violated.code(), 1);
        assert_eq!(Failure::Usage(String::new()).code(), 2);
        assert_eq!(Failure::Cluster(String::new()).code(), 3);
        assert_eq!(Exit::Inconclusive.code(), 4);
        assert_eq!(Failure::Interrupted { signal: 1 }.code(), 129);
        assert_eq!(Failure::Interrupted { signal: 2 }.code(), 130);
        assert_eq!(Failure::Interrupted { signal: 15 }.code(), 143);
    }

    #[test]
    fn plan_errors_get_one_label_each() {
        let errors = plan::parse(std::path::Path::new("p.yaml"), "version: 1\nbogus: 1");
        let errors = errors.expect_err("an unknown key");
        let single = Failure::invalid_plan(errors.clone());
        assert_eq!(format!("error: {single}\n"), errors.to_string());

        let mut problems = PlanProblems::default();
        problems.push_errors(&errors);
        problems.push_errors(&errors);
        let both = problems.into_result().expect_err("two problems");
        assert_eq!(format!("error: {both}\n"), format!("{errors}\n{errors}"));
    }

    #[test]
    fn the_worst_run_decides() {
        assert_eq!(Exit::Inconclusive.max(Exit::Violated), Exit::Violated);
        assert_eq!(Exit::Success.max(Exit::Inconclusive), Exit::Inconclusive);
        assert_eq!(Exit::Success.max(Exit::Success), Exit::Success);
    }
}
