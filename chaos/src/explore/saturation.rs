//! Runs whose load takes all the throughput that the system has.
//!
//! Batches, queues and snapshots behave differently under such a load, and a crash nearly always interrupts a write.
//! The final reads must still return all the data within a request's timeout. So the writes of a run have a limit, which
//! rises while the system keeps up, and falls when it cannot return them.

use super::Explorer;
use super::generate::schedule::Schedule;
use super::generate::traffic::MAX_WRITES;
use super::review::recovery::is_unreadable;
use super::trial::Trial;
use crate::fault::kill::KILL;
use crate::fault::power_off::POWER_OFF;
use crate::result::RunResult;

/// The limit on the writes of a saturating run.
#[derive(Debug, Clone, Copy)]
pub(super) struct WriteLimit {
    pub current: u64,
    ceiling: u64,
}

impl Default for WriteLimit {
    fn default() -> WriteLimit {
        WriteLimit {
            current: 60_000,
            // etcd 3.5 and ZooKeeper take a snapshot within 100,000 writes.
            ceiling: 150_000,
        }
    }
}

impl Explorer {
    /// Adapts the limit to a run without a violation. If its data may have been too large to read, returns the plan of
    /// the same number with an ordinary load.
    pub(super) fn adapt_saturation(&mut self, trial: &Trial, result: &RunResult) -> Option<Trial> {
        let number = trial.saturated?;
        let (limit, acked) = (&mut self.profile.write_limit, result.traffic.acked);
        if !is_unreadable(result) {
            limit.current = limit.current.max(acked * 3).min(limit.ceiling);
            return None;
        }
        if acked as f64 <= MAX_WRITES {
            return None;
        }
        limit.ceiling = limit.ceiling.min(acked / 2);
        limit.current = limit.current.min(limit.ceiling);
        self.report.add_note(format!(
            "the final reads of {} were incomplete after {acked} writes; later runs write less",
            trial.name
        ));
        Some(Trial {
            name: format!("{}-lighter", trial.first_name),
            ..self.search_with(number, false)?
        })
    }
}

impl Schedule {
    /// As many crashes as possible while writes keep flowing: each follows the previous recovery, and most spare the
    /// leader.
    pub(super) fn crashes(&mut self) {
        // Without a power loss, the run needs no breakable disk, which would lower the throughput.
        let kind = self.pick_kind(&[(&KILL, 2), (&POWER_OFF, 1)]);
        let mut now = 0.0;
        while now < self.end {
            let target = match self.has_leader && self.servers.len() > 2 && self.chance(0.85) {
                true => self.pick(&[("follower", 2), ("followers", 1)]).to_owned(),
                false => self.any_target(),
            };
            // Catching up depends on the throughput, and not on timeouts.
            let [gap, down] = [self.between(0.25, 0.9), 0.03].map(|seconds| seconds / self.pace);
            let action = self.action(kind, &target);
            self.add_after_recovery(gap, down, action);
            now += gap + down + self.restart;
        }
    }
}
