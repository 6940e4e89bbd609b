//! The restarts of long load commands, and what a control without faults showed about the failures that followed them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CommandSummary, CommandTally};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadRestarts {
    pub count: u64,
    /// The time of each restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub times_us: Vec<u64>,
    /// By check: the times of the restarts before which it had not seen what the failed instance left.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unseen_us: BTreeMap<String, Vec<u64>>,
    /// The instances before the first round of checks, in the order in which they ended.
    pub instances: Vec<LoadInstance>,
    /// The loads that were restarted after that round.
    pub deferred: Vec<String>,
    /// If there are such loads, the checks that passed that round.
    pub passed_first_round: Vec<String>,
    /// By check: a file that it read, and whose earlier contents a restart had destroyed before the check saw them.
    pub overwritten: BTreeMap<String, String>,
    /// The commands whose failure a restart may explain, each with its result in the control.
    pub controls: BTreeMap<String, ControlResult>,
    /// The same for the lost services that only restarted instances saw fail, by their subjects.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<String, ControlResult>,
}

/// One execution of a long load.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadInstance {
    pub name: String,
    /// The value of `{seconds}`.
    pub seconds: u64,
    pub lasted_us: u64,
    pub ending: LoadEnding,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoadEnding {
    /// It exited with an error.
    Failed,
    /// A fault or a timeout ended it.
    Killed,
    /// It finished, or was interrupted after the recovery.
    Stopped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlResult {
    /// The command succeeded where it had failed in the run.
    Passed,
    /// It failed in the same round, and in the same way.
    Failed,
    /// The control did not run to its end, or the command failed in another way.
    Undecided,
}

impl LoadRestarts {
    pub fn needs_control(&self) -> bool {
        let mut results = self.controls.values().chain(self.services.values());
        results.any(|result| *result == ControlResult::Undecided)
    }

    /// Whether a control must go on after its first round of checks.
    pub fn needs_second_round(&self) -> bool {
        let mut later = self.deferred.iter().chain(&self.passed_first_round);
        later.any(|name| self.controls.contains_key(name)) || !self.services.is_empty()
    }
}

impl CommandSummary {
    /// Whether a check passed before the deferred restart of a load.
    pub fn has_passed_first_round(&self, name: &str) -> bool {
        let mut passed = self.restarts.iter().flat_map(|own| &own.passed_first_round);
        passed.any(|own| own == name)
    }

    /// Enters the results of the control, whose summary is `control`.
    pub fn compare_with_control(&mut self, control: &CommandSummary) {
        let pairs = self.tallies.iter().zip(&control.tallies);
        let results = Vec::from_iter(pairs.map(|(own, other)| {
            let has_passed = [&*self, control].map(|run| run.has_passed_first_round(&own.name));
            (own.name.clone(), control_result(own, other, has_passed))
        }));
        if let Some(restarts) = &mut self.restarts {
            for lost in self.services.iter().flat_map(|services| &services.lost) {
                let result = match &control.services {
                    Some(other) if other.lost.iter().any(|own| own.overlaps(lost)) => {
                        ControlResult::Failed
                    }
                    Some(_) => ControlResult::Passed,
                    None => ControlResult::Undecided,
                };
                restarts
                    .services
                    .entry(lost.subject())
                    .and_modify(|own| *own = result);
            }
            for (name, result) in results {
                restarts
                    .controls
                    .entry(name)
                    .and_modify(|own| *own = result);
            }
        }
    }
}

/// `has_passed` says whether the command passed the first round: in the run, and in the control.
fn control_result(
    own: &CommandTally,
    control: &CommandTally,
    has_passed: [bool; 2],
) -> ControlResult {
    let [own_ending, control_ending] = [own, control].map(|tally| {
        let failure = tally.last_failure.as_ref();
        failure.map(|failure| (failure.kind, &failure.status))
    });
    // A long load may run until the end, and then exit with a violation.
    let has_violated = control.role.is_load() && control.violation().is_some();
    match has_passed {
        _ if control.has_final_success && !has_violated => ControlResult::Passed,
        [false, true] => ControlResult::Passed,
        [true, false] => ControlResult::Undecided,
        _ if own_ending == control_ending => ControlResult::Failed,
        _ => ControlResult::Undecided,
    }
}
