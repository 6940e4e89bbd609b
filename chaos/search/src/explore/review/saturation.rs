//! Runs whose load takes all the throughput that the system has.
//!
//! Batches, queues and snapshots behave differently under such a load, and a crash nearly always interrupts a write.
//! The final reads must still return all the data within a request's timeout. So the writes of a run have a limit, which
//! rises while the system keeps up, and falls when it cannot return them.

use super::recovery::is_unreadable;
use crate::explore::Explorer;
use crate::explore::generate::traffic::MAX_WRITES;
use crate::explore::trial::Trial;
use paxosctl_engine::saved::result::RunResult;

/// The limit on the writes of a saturating run.
#[derive(Debug, Clone, Copy)]
pub(in crate::explore) struct WriteLimit {
    pub current: u64,
    ceiling: u64,
}

impl WriteLimit {
    pub fn new(is_simulated: bool) -> WriteLimit {
        WriteLimit {
            current: if is_simulated { 6_000 } else { 40_000 },
            // etcd 3.5 and ZooKeeper take a snapshot within 100,000 writes.
            ceiling: 150_000,
        }
    }
}

impl Explorer {
    /// Adapts the limit to a run without a violation. If its data may have been too large to read, returns the same
    /// faults with an ordinary load.
    pub(super) fn adapt_saturation(&mut self, trial: &Trial, result: &RunResult) -> Option<Trial> {
        if !trial.candidate.is_saturating {
            return None;
        }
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
        let mut lighter = Trial {
            name: format!("{}-lighter", trial.first_name),
            ..trial.clone()
        };
        let rate = (MAX_WRITES / trial.length().as_secs_f64()).ceil();
        lighter
            .candidate
            .loads
            .iter_mut()
            .for_each(|it| it.rate = it.rate.min(rate));
        lighter.candidate.is_saturating = false;
        Some(lighter)
    }
}
