//! The order of the closing phase, in which whatever worked before the faults must work again. The backend sends its operations.

use std::time::Duration;

use super::{Progress, Run, RunAbort, SHORT_TICK, TimeLimit};
use crate::plan::probe;
use crate::under_test::ClosingStep;

/// A step that takes this long is reported.
const REPORT_AFTER: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// The steps after the final reads. They write, so their operations stay out of the history.
    pub(super) fn retry_services(&mut self, settle: TimeLimit) -> Result<(), RunAbort> {
        use ClosingStep::{Clients, ErrorRates, Keys, Servers, StuckClients};
        // The second roll call shows that a client's server still serves, if that client has failed.
        for step in [Keys, Servers, Clients, ErrorRates, Servers] {
            self.close(step, settle)?;
        }
        let limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.expect.recovered_within.unwrap_or_default(),
        };
        self.close(StuckClients, limit)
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
        self.close(ClosingStep::Takeover, limit)
    }

    /// Performs one step. A system that is not ready violates `settled` already.
    pub(super) fn close(&mut self, step: ClosingStep, limit: TimeLimit) -> Result<(), RunAbort> {
        let is_judged = match step {
            ClosingStep::StuckClients => !self.plan.expect.omits("recovered"),
            _ => probe::has_closing_phase(self.plan),
        };
        if !is_judged || self.tracker.level().is_none() {
            return Ok(());
        }
        let mut report_at = Some(self.backend.now() + REPORT_AFTER);
        loop {
            let (now, deadline) = (self.backend.now(), self.deadline(limit));
            let Some(clients) = self.backend.clients() else {
                return Ok(());
            };
            if !clients.poll_closing(step, now >= deadline) {
                // The step's records are among the observations.
                return self.wait(now);
            }
            if report_at.take_if(|at| now >= *at).is_some() {
                let left = deadline.saturating_sub(now).as_secs_f64().ceil();
                let line = &format!("waiting up to {left}s for {}", awaited(step));
                (self.progress)(Progress::Logged { at: now, line });
            }
            self.wait(now + SHORT_TICK)?;
        }
    }
}

fn awaited(step: ClosingStep) -> &'static str {
    match step {
        ClosingStep::Consumers => "a consumer to get one of the waiting elements",
        ClosingStep::Keys => "the keys whose last operations failed",
        ClosingStep::Servers => "the servers to answer",
        ClosingStep::Clients | ClosingStep::ErrorRates => "the errors of the clients to end",
        ClosingStep::StuckClients => "the client processes that were replaced to answer",
        ClosingStep::Takeover => "the new servers to answer without the first",
    }
}
