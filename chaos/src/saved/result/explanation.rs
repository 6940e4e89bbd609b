//! The explanation of a minimized failure, as `result.json` stores it.

use serde::{Deserialize, Serialize};

use super::RunResult;

/// The comparison of a minimized plan with other runs. Its texts and its selection may change between releases.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Explanation {
    /// The violated check that the minimization preserved.
    pub check: String,
    /// The checksum of `shrunk.yaml` as it was saved.
    pub plan_crc32c: u32,
    /// A checksum of the servers' programs at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub programs_crc32c: Option<u32>,
    /// The failures and the runs of the plan with other seeds.
    pub rate: [u32; 2],
    /// The reason for which some run of the plan was inconclusive, as it may also be on a corrected system.
    pub inconclusive: Option<String>,
    pub experiments: Vec<Experiment>,
    /// The numbers of failing and of passing runs whose events were compared.
    pub compared: [u32; 2],
    /// The number of those passing runs that had no fault, and stood in for closer ones.
    pub passing_without_faults: u32,
    /// The events that set the failing runs apart. Those before the first wrong response come first.
    pub events: Vec<ContrastEvent>,
    /// Log lines about data that every failing run has before the damage, but too many passing runs have too.
    pub shared_events: Vec<ContrastEvent>,
    /// An event of every failing run that precedes the damage, as a value of `events` in a plan.
    pub event_to_require: Option<String>,
    /// Present for a simulated run, if there was time to find it.
    pub point_of_no_return: Option<PointOfNoReturn>,
}

impl Explanation {
    /// The directory of the run of `shrunk.yaml`, beside that file.
    pub const RUN_DIR: &str = "minimized";
    /// The minimized plan, beside that directory.
    pub const PLAN_FILE: &str = "shrunk.yaml";
    /// Events are compared only if this many runs failed, and as many passed.
    pub const MIN_COMPARED: u32 = 4;
}

/// The runs of the minimized plan with one change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Experiment {
    /// `needs the loss of unsynced data`
    pub conclusion: String,
    /// `with a kill instead`
    pub change: String,
    /// The failures and the runs.
    pub rate: [u32; 2],
}

/// An event that is common in failing runs and rare in passing runs, with one occurrence in this run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContrastEvent {
    /// `prints`, `calls`, or a file operation such as `renames`.
    pub kind: String,
    pub text: String,
    pub at_us: u64,
    /// Known for log lines.
    pub server: Option<String>,
    pub precedes_damage: bool,
    /// The failing runs with the event, and those that could observe it.
    pub failing: [u32; 2],
    /// The same for the passing runs.
    pub passing: [u32; 2],
}

/// The outcomes of healing all faults early, with the seed of this run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PointOfNoReturn {
    /// The latest tried time at which healing prevents the failure; null if the run fails without faults.
    pub prevented_us: Option<u64>,
    /// The earliest tried time at which it does not. If that is the earlier of the two, there is no single point.
    pub failed_us: u64,
}

impl PointOfNoReturn {
    pub fn single_us(self) -> Option<u64> {
        (self.prevented_us? < self.failed_us).then_some(self.failed_us)
    }
}

impl RunResult {
    /// Replaces the command that repeats a run which was moved.
    pub fn set_command(&mut self, command: String) {
        self.checks
            .iter_mut()
            .flat_map(|it| &mut it.violations)
            .for_each(|it| it.command.clone_from(&command));
        self.command = command;
    }
}
