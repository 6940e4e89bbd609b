//! The part of a result that describes a run under the deterministic supervisor.

use std::fmt;

use paxosctl_text::{count, time};
use serde::{Deserialize, Serialize};

use super::{CodeSummary, Stack};

/// Reports mention throttling from this delay on.
const NOTABLE_THROTTLING_US: u64 = 1_000_000;
const MAX_NAMED_FILES: usize = 5;

/// The execution of a run whose `world` is `deterministic`. Its times count from the start of the first process.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Simulation {
    /// A hash of the intercepted system calls and the data that they wrote.
    pub digest: String,
    pub calls: u64,
    /// The number of times that a thread was stalled.
    #[serde(default)]
    pub stalls: u64,
    /// The node that was throttled for longest.
    #[serde(default)]
    pub throttling: Option<Throttling>,
    pub gaps: Vec<SimulationGap>,
    /// The calls that failed as on a kernel without them, so that programs used another interface.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fallbacks: Vec<String>,
    /// The programs that seem to have an instruction for random numbers, such as `RDRAND`, that could not be replaced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unemulated_randomness: Vec<String>,
    /// Present if the run repeated a saved one.
    pub replay: Option<Replay>,
    /// The threads that failpoints stopped, in time order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failpoints: Vec<Stack>,
    /// Present with `--coverage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code_coverage: Option<CodeSummary>,
    /// The limits of failpoints and coverage in the servers' executables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub code_notes: Vec<String>,
}

/// A system call that was not modelled, or a forced preemption.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SimulationGap {
    pub node: String,
    pub program: String,
    /// Null for a preemption.
    pub call: Option<String>,
    pub first_us: u64,
    pub times: u64,
}

/// The virtual time that a node's threads lost because they seemed to busy-wait.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Throttling {
    pub node: String,
    pub delay_us: u64,
}

/// The comparison with the saved run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Replay {
    /// The last time at which the two executions agreed. Null if they, and their histories, are identical.
    pub diverged_after_us: Option<u64>,
    /// Programs, libraries and other files whose contents differ.
    pub changed_programs: Vec<String>,
    /// The other inputs that differ, such as the kernel.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// The directory of the project that the replay used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
}

impl Simulation {
    /// The lines that every report shows.
    pub(crate) fn notes(&self) -> impl Iterator<Item = String> {
        let preemption = self.gaps.iter().find(|gap| gap.call.is_none());
        let replay = self
            .replay
            .as_ref()
            .filter(|replay| replay.diverged_after_us.is_none());
        let times =
            Some("all times are virtual, and measure neither latency nor throughput".to_owned());
        let notes = [
            replay.map(ToString::to_string),
            self.unmodelled_calls(),
            preemption.map(ToString::to_string),
(!self.fallbacks.is_empty()).then(|| format!("`{}` is not available in a simulation, so the code that needs it was not tested", self.fallbacks.join("`, `"))),
            (!self.unemulated_randomness.is_empty()).then(|| {
                format!(
                    "`{}` seems to read random numbers from the processor, in code without unwind tables, so the run may not replay",
                    self.unemulated_randomness.join("`, `")
                )
            }),
            (self.throttling.as_ref())
                .filter(|it| it.delay_us >= NOTABLE_THROTTLING_US)
                .map(ToString::to_string),
            (self.stalls > 0)
                .then(|| format!("threads were stalled {}", count(self.stalls, "time"))),
            times,
        ];
        notes
            .into_iter()
            .flatten()
            .chain(self.code_notes.clone())
            .map(|note| format!("note: {note}"))
    }

    /// Names the calls that were not modelled, if there are any.
    pub fn unmodelled_calls(&self) -> Option<String> {
        let mut gaps: Vec<&SimulationGap> =
            self.gaps.iter().filter(|gap| gap.call.is_some()).collect();
        gaps.sort_by_key(|gap| &gap.call);
        gaps.dedup_by_key(|gap| &gap.call);
        gaps.iter()
            .map(ToString::to_string)
            .reduce(|all, next| format!("{all}; {next}"))
    }
}

impl fmt::Display for SimulationGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (program, node, times) = (&self.program, &self.node, count(self.times, "time"));
        match &self.call {
            Some(call) => write!(
                f,
                "`{program}` on {node} used `{call}`, which is not modelled"
            ),
            None => write!(
                f,
                "`{program}` on {node} ran for long without a system call and was preempted by force {times}, so the run may not replay"
            ),
        }
    }
}

impl fmt::Display for Throttling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "threads on {} seemed to busy-wait, and were throttled for {} in total",
            self.node,
            time(self.delay_us)
        )
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.diverged_after_us {
            None => f.write_str("the replay is identical to the saved run")?,
            Some(at) => write!(
                f,
                "the replay diverged from the saved run {} of virtual time after the cluster's start",
                time(at)
            )?,
        }
        let mut changed =
            Vec::from_iter(self.changed_programs.iter().take(MAX_NAMED_FILES).cloned());
        changed.extend(
            self.changed_programs
                .get(MAX_NAMED_FILES..)
                .filter(|rest| !rest.is_empty())
                .map(|rest| count(rest.len() as u64, "other file")),
        );
        changed.extend(self.differences.iter().cloned());
        if !changed.is_empty() {
            write!(f, "; changed since then: {}", changed.join(", "))?;
        }
        self.directory
            .iter()
            .try_for_each(|dir| write!(f, "; it used the project in {dir}"))
    }
}
