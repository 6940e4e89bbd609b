//! Gives the open watches of the `watch` workload until the end of `settle` to catch up.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_faults::link::LinkFault;

use super::{Progress, Run, RunAbort, TICK, TimeLimit};
use crate::fault::FaultEffect;
use crate::saved::history::Line;
use crate::workload::watch::LastAcks;
use crate::workload::{Model, OpKind, Outcome};

/// The least time for which watches are polled, if the final reads have used up `settle`.
const MIN_TIME: Duration = Duration::from_secs(2);
const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(120);
/// The retransmission timeout is at most about three round trips.
const DELAYS_PER_TIMEOUT: u32 = 6;

/// The revisions that watches must reach.
#[derive(Default)]
pub(super) struct WatchTargets {
    /// The key of each write in flight, by id.
    keys: BTreeMap<u64, String>,
    acks: LastAcks,
}

impl WatchTargets {
    pub fn observe(&mut self, line: &Line) {
        match line {
            Line::Call(call) if call.operation.function == OpKind::Send => {
                let key = call.operation.key.as_ref().and_then(|it| it.as_str());
                self.keys.extend(key.map(|key| (call.id, key.to_owned())));
            }
            Line::Return(response) => {
                if let Some(key) = self.keys.remove(&response.id)
                    && response.outcome == Outcome::Ok
                    && let Some(revision) = response.value.as_ref().and_then(|it| it[0].as_u64())
                {
                    self.acks.record(&key, revision);
                }
            }
            _ => {}
        }
    }
}

impl Run<'_> {
    /// After a network fault, TCP may wait as long as the fault lasted before it retransmits a stream's events.
    fn longest_backoff(&self, healed_at: Duration) -> Duration {
        let outages = self
            .plan
            .faults
            .iter()
            .map(|fault| match fault.spec.effect() {
                FaultEffect::Links(LinkFault::Delay {
                    by_us, jitter_us, ..
                }) => Duration::from_micros(by_us.saturating_add(jitter_us)) * DELAYS_PER_TIMEOUT,
                FaultEffect::Links(LinkFault::Reorder { within_us }) => {
                    Duration::from_micros(within_us) * DELAYS_PER_TIMEOUT
                }
                FaultEffect::Links(LinkFault::Drop | LinkFault::Bandwidth { .. }) => fault
                    .lasts
                    .unwrap_or(healed_at)
                    .saturating_mul(fault.times.max(1)),
                _ => Duration::ZERO,
            });
        let outage: Duration = outages.map(|it| it.min(healed_at)).sum();
        outage.min(healed_at).min(MAX_RETRANSMISSION_TIMEOUT)
    }

    pub(super) fn final_polls(&mut self, settle: TimeLimit) -> Result<(), RunAbort> {
        // A system that did not settle violates `settled`.
        if self.plan.workload != Model::Watch
            || self.plan.expect.omits("watch-stall")
            || self.tracker.level().is_none()
        {
            return Ok(());
        }
        let least = TimeLimit {
            from: self.backend.now(),
            length: MIN_TIME
                + (settle.from + self.longest_backoff(settle.from))
                    .saturating_sub(self.backend.now())
                + self.client_startup(),
        };
        let mut is_reported = false;
        loop {
            let now = self.backend.now();
            let is_late = now >= self.deadline(settle).max(self.deadline(least));
            if !self
                .backend
                .clients()
                .is_some_and(|clients| clients.poll_watches(&self.watch_targets.acks, is_late))
            {
                return self.wait(now);
            }
            if now >= least.planned() && !std::mem::replace(&mut is_reported, true) {
                (self.progress)(Progress::Logged {
                    at: now,
                    line: "waiting for the watches to catch up",
                });
            }
            self.wait(now + TICK)?;
        }
    }
}
