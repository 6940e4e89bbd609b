//! The repetitions of a finding of a simulated search: whether it replays, and whether it shows in real time.

use serde::{Deserialize, Serialize};

use super::finding::Finding;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// Whether a second run matched the finding's first saved run. `None` if there was none.
    pub replays: Option<bool>,
    /// The failures and the runs of the minimized plan in real time.
    pub real_time: Option<[u32; 2]>,
}

impl Confirmation {
    /// Marks a finding as simulated.
    pub fn of(finding: &mut Finding) -> &mut Confirmation {
        finding.simulation.get_or_insert_default()
    }

    pub(crate) fn rows(self, has_failpoints: bool) -> [(&'static str, String); 2] {
        let replay = match self.replays {
            Some(true) => "yes, a second run was identical",
            Some(false) => "no, a second run diverged",
            None => "not verified",
        };
        let reason = match has_failpoints {
            true => "only a simulation can hold a thread at a failpoint",
            false => "that takes a minimized plan without `monotonic_clock`",
        };
        let real_time = self
            .real_time
            .map(|[failed, runs]| format!("fails in {failed} of {runs} runs"));
        [
            ("replayable", replay.to_owned()),
            (
                "in real time",
                real_time.unwrap_or_else(|| format!("not tried; {reason}")),
            ),
        ]
    }
}
