//! A candidate, with the reason for running it.

use std::time::Duration;

use super::candidate::Candidate;
use super::generate::dimensions::Choice;
use super::summary::obligations::Need;
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::system::Release;

/// One generated plan.
#[derive(Debug, Clone)]
pub struct Trial {
    /// Unique within the exploration, and safe as a file name.
    pub(super) name: String,
    /// The name of the trial that this one repeats, or else its own.
    pub(super) first_name: String,
    pub(super) purpose: Purpose,
    pub(super) candidate: Candidate,
    pub(super) attempt: Attempt,
    /// Whether it repeats a starved run, and so needs the machine to itself.
    pub(super) runs_alone: bool,
    pub(super) has_failed_to_start: bool,
    /// The obligation that proposed it.
    pub(super) need: Option<Need>,
    /// The values that a new candidate drew.
    pub(super) choices: Vec<Choice>,
}

/// Whether a trial repeats an earlier one, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    First,
    /// With more time to recover or to warm up, because the system may just have been slow.
    MoreTime,
    /// With a little more traffic after its faults.
    MoreTraffic,
    /// With traffic for the whole limit of recovery, and the expectation that acknowledgements resume.
    RecoveryProbe,
}

/// The reason for running a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The first run, without faults.
    Baseline,
    /// Another workload, mode or cluster size, without faults.
    Variant,
    /// One fault kind alone, to measure the failover time.
    Failover(&'static FaultKind),
    /// One fault kind alone.
    Alone(&'static FaultKind),
    /// Several fault kinds, one after the other, and perhaps an untried workload.
    Screening,
    /// A run of the search, with the name of its strategy.
    Search(&'static str),
    /// A repetition of a violated upgrade for the comparison with this number, as it was or with the previous release alone.
    Comparison(usize, Release),
}

impl Trial {
    /// Whether it is an upgrade or a rollback without other faults, which a pass needs.
    pub(super) fn is_plain_upgrade(&self) -> bool {
        self.need.as_ref().and_then(Need::final_release).is_some()
    }

    pub(super) fn new(name: String, purpose: Purpose, candidate: Candidate) -> Trial {
        Trial {
            first_name: name.clone(),
            name,
            purpose,
            candidate,
            attempt: Attempt::First,
            runs_alone: false,
            has_failed_to_start: false,
            need: None,
            choices: Vec::new(),
        }
    }

    /// A new trial that repeats this one with the next seed.
    pub(super) fn reseeded(&self, purpose: Purpose) -> Trial {
        let mut next = Trial::new(
            format!("{}-again", self.name),
            purpose,
            self.candidate.clone(),
        );
        next.candidate.seed += 1;
        next
    }

    /// This trial with `factor` times the limit for recovery.
    pub(super) fn with_longer_settle(&self, factor: u32) -> Trial {
        let mut longer = self.clone();
        longer.candidate.settle *= factor;
        longer
    }

    /// The plan's name, which is also safe as a file name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The duration of the plan's traffic.
    pub fn length(&self) -> Duration {
        self.candidate.total_length()
    }

    /// Whether the trial belongs to the search rather than to the calibration.
    pub fn is_search(&self) -> bool {
        matches!(self.purpose, Purpose::Search(_))
    }

    /// Whether [`Explorer::record_failover`] needs this trial's measurements.
    pub fn measures_failover(&self) -> bool {
        matches!(self.purpose, Purpose::Failover(_))
    }

    /// The workload with its mode.
    pub(super) fn label(&self) -> String {
        self.candidate.mode.label(self.candidate.workload)
    }

    pub(super) fn describe(&self) -> String {
        match self.purpose {
            Purpose::Baseline | Purpose::Variant => "no faults".to_owned(),
            Purpose::Failover(kind) | Purpose::Alone(kind) => format!("`{kind}` alone"),
            Purpose::Comparison(..) => "a comparison of two releases".to_owned(),
            Purpose::Screening => "one fault at a time".to_owned(),
            Purpose::Search(strategy) => format!("strategy `{strategy}`"),
        }
    }
}
