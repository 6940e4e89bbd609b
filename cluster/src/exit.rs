//! How a command ends: the exit codes that scripts and CI systems act on.

use paxosctl_chaos::chat::sim::NoSuchPlant;
use paxosctl_chaos::under_test::TargetError;
use paxosctl_hosts::Refused;
use serde::{Deserialize, Serialize};

/// How a command ended when it did what was asked. Of several the greatest counts: a violation outweighs everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Exit {
    /// Exit 0: done, and every expectation holds.
    Success,
    /// Exit 4: a fault did not bite, or there was too little traffic to judge.
    Inconclusive,
    /// Exit 1: an expectation is violated.
    Violated,
}

/// Why a command could not do what was asked. The text is for a person, and says what to do.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Failure {
    /// Exit 2: the command line or the plan is wrong. Plan errors come rendered, with their places.
    #[error("{0}")]
    Usage(String),
    /// Exit 3: the cluster could not be run.
    #[error("{0}")]
    Cluster(String),
    /// Exit 129, 130 or 143: a signal ended it, after everything was healed and torn down. Of SIGINT
    /// the process dies, which a shell shows as 130.
    #[error("interrupted")]
    Interrupted { signal: i32 },
    /// Exit 130: a saved run has no verdict, because it was interrupted back then.
    #[error("the run was interrupted before its end")]
    Unfinished,
    /// What another process of this program failed with, and said already.
    #[error("failed")]
    Told { code: u8 },
    /// The reader of standard output went away (`| head`): nothing is wrong, and nobody listens.
    #[error("standard output is closed")]
    OutputClosed,
}

impl Failure {
    pub fn code(&self) -> u8 {
        match self {
            Failure::Usage(_) => 2,
            Failure::Cluster(_) => 3,
            // Signal numbers of SIGHUP, SIGINT and SIGTERM fit easily; anything else would be our mistake.
            Failure::Interrupted { signal } => u8::try_from(128 + signal).unwrap_or(255),
            Failure::Unfinished => 130,
            Failure::Told { code } => *code,
            Failure::OutputClosed => 0,
        }
    }

    /// A file or directory could not be used.
    pub fn file(doing: &str, path: &std::path::Path, error: std::io::Error) -> Failure {
        Failure::Cluster(format!("cannot {doing} {}: {error}", path.display()))
    }
}

impl From<Refused> for Failure {
    fn from(error: Refused) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

impl From<TargetError> for Failure {
    fn from(error: TargetError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

impl From<NoSuchPlant> for Failure {
    fn from(error: NoSuchPlant) -> Failure {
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
    fn every_ending_has_its_code() {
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
    fn the_worst_run_decides() {
        assert_eq!(Exit::Inconclusive.max(Exit::Violated), Exit::Violated);
        assert_eq!(Exit::Success.max(Exit::Inconclusive), Exit::Inconclusive);
        assert_eq!(Exit::Success.max(Exit::Success), Exit::Success);
    }
}
