//! The run loop's part in the closing phase: the time limit of each stage, and the wait for it. `closing` decides the operations.

use std::time::Duration;

use paxosctl_faults::link::LinkFault;

use super::{Progress, Run, RunAbort, SHORT_TICK, TICK, TimeLimit};
use crate::check::spec::CheckId;
use crate::fault::FaultEffect;
use crate::plan::{Plan, probe};
use crate::under_test::{ClosingStage, StageStatus};
use crate::workload::{ModelExt, SessionState};

/// A step that takes this long is reported.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// The least time for which watches are polled, if the final reads have used up `settle`.
const MIN_POLL_TIME: Duration = Duration::from_secs(2);
const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(120);
/// The retransmission timeout is at most about three round trips.
const DELAYS_PER_TIMEOUT: u32 = 6;

impl Run<'_> {
    /// Begins or continues a stage. Only a backend that starts client processes has a closing phase.
    pub(super) fn poll_closing(&mut self, stage: ClosingStage, is_late: bool) -> StageStatus {
        match self.backend.clients() {
            Some(clients) => clients.poll_closing(stage, is_late),
            None => StageStatus::Over { at: Duration::ZERO },
        }
    }

    /// Waits for the end of an external system's probe, and returns its time.
    pub(super) fn await_probe(&mut self) -> Result<Duration, RunAbort> {
        loop {
            if let StageStatus::Over { at } = self.poll_closing(ClosingStage::Probe, false) {
                return Ok(at);
            }
            self.wait(self.backend.now() + SHORT_TICK)?;
        }
    }

    /// Gives the open watches until the end of `settle` to catch up.
    pub(super) fn final_polls(&mut self, settle: TimeLimit) -> Result<(), RunAbort> {
        if self.plan.workload.spec().session != SessionState::Watches
            || !self.is_judged(ClosingStage::Watches)
        {
            return Ok(());
        }
        let now = self.backend.now();
        let retransmitted_at = settle.from + longest_backoff(self.plan, settle.from);
        let least = TimeLimit {
            from: now,
            length: MIN_POLL_TIME + retransmitted_at.saturating_sub(now) + self.client_startup(),
        };
        let mut report_at = Some(least.planned());
        loop {
            let now = self.backend.now();
            let is_late = now >= self.deadline(settle).max(self.deadline(least));
            let StageStatus::Awaits(awaited) = self.poll_closing(ClosingStage::Watches, is_late)
            else {
                return self.wait(now);
            };
            if report_at.take_if(|at| now >= *at).is_some() {
                let line = &format!("waiting for {awaited}");
                (self.progress)(Progress::Logged { at: now, line });
            }
            self.wait(now + TICK)?;
        }
    }

    /// Retries what still fails after the final reads, and waits for the client processes that were replaced.
    pub(super) fn retry_services(&mut self, settle: TimeLimit) -> Result<(), RunAbort> {
        self.close(ClosingStage::Services, settle)?;
        let limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.expect.recovered_within.unwrap_or_default(),
        };
        self.close(ClosingStage::StuckClients, limit)
    }

    /// Takes the first member down, unless digests show that the others have joined it.
    pub(super) fn test_growth(&mut self) -> Result<(), RunAbort> {
        let newcomers = self.plan.newcomers();
        let has_joined = |server: &String| {
            let mut digests = self.digests.iter();
            digests.any(|digests| digests.confirm_join(server, &newcomers))
        };
        if self.plan.initial_members() > 1 || newcomers.iter().any(has_joined) {
            return Ok(());
        }
        let limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.settle,
        };
        self.close(ClosingStage::Takeover, limit)
    }

    /// Performs one stage, and reports each of its steps that takes long.
    pub(super) fn close(&mut self, stage: ClosingStage, limit: TimeLimit) -> Result<(), RunAbort> {
        if !self.is_judged(stage) || self.backend.clients().is_none() {
            return Ok(());
        }
        let (mut last_awaited, mut report_at) = (None, None);
        loop {
            let (now, deadline) = (self.backend.now(), self.deadline(limit));
            let StageStatus::Awaits(awaited) = self.poll_closing(stage, now >= deadline) else {
                // The stage's facts are among the observations.
                return self.wait(now);
            };
            if last_awaited.replace(awaited) != Some(awaited) {
                report_at = Some(now + REPORT_AFTER);
            }
            if report_at.take_if(|at| now >= *at).is_some() {
                let left = deadline.saturating_sub(now).as_secs_f64().ceil();
                let line = &format!("waiting up to {left}s for {awaited}");
                (self.progress)(Progress::Logged { at: now, line });
            }
            self.wait(now + SHORT_TICK)?;
        }
    }

    /// Whether a check needs the stage's results. A system that is not ready violates `settled` already.
    fn is_judged(&self, stage: ClosingStage) -> bool {
        let is_checked = match stage {
            ClosingStage::Watches => !self.plan.expect.omits(CheckId::WatchStall.name()),
            ClosingStage::StuckClients => !self.plan.expect.omits(CheckId::Recovered.name()),
            _ => probe::has_closing_phase(self.plan),
        };
        is_checked && self.tracker.level().is_some()
    }
}

/// After a network fault, TCP may wait as long as the fault lasted before it retransmits a stream's events.
pub(crate) fn longest_backoff(plan: &Plan, healed_at: Duration) -> Duration {
    let outages = plan.faults.iter().map(|fault| match fault.spec.effect() {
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
    let outage: Duration = outages.map(|outage| outage.min(healed_at)).sum();
    outage.min(healed_at).min(MAX_RETRANSMISSION_TIMEOUT)
}
