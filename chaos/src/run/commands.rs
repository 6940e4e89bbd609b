//! The run loop's part in a description's own commands: their stages after the faults, and the quiet periods that they request.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{InjectionId, Progress, Run, RunAbort, SHORT_TICK, Task, TimeLimit};
use crate::fault::FaultEffect;
use crate::under_test::CommandStage;

/// A stage that takes this long is reported.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// The time without faults that commands have requested.
#[derive(Debug, Default)]
pub(super) struct QuietPeriod {
    until: Duration,
    /// The injections that fell into it, each as its fault's id and its number.
    pub skipped: Vec<(String, u32)>,
}

impl Run<'_> {
    /// Performs one stage, which has `settle` from now on. A system that is not ready violates `settled` already.
    pub(super) fn advance_commands(&mut self, stage: CommandStage) -> Result<(), RunAbort> {
        let description = self.plan.system.description();
        if description.is_none_or(|description| description.commands.is_empty()) {
            return Ok(());
        }
        let limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.settle,
        };
        let (mut report_at, mut is_reported) = (limit.from + REPORT_AFTER, false);
        loop {
            let now = self.backend.now();
            let is_late = now >= self.deadline(limit) || self.tracker.level().is_none();
            let clients = self.backend.clients();
            let Some(awaited) = clients.and_then(|own| own.poll_test_commands(stage, is_late))
            else {
                // The stage's records are among the observations.
                return self.wait(now);
            };
            if now >= report_at && !(is_late && is_reported) {
                // Beyond the limit, only a command's own timeout remains.
                let (line, until) = if is_late {
                    (format!("waiting for {awaited}"), Duration::MAX)
                } else {
                    limit.announce(&awaited, self.backend.cpu_waits(), now)
                };
                (report_at, is_reported) = (until.max(now + REPORT_AFTER), true);
                (self.progress)(Progress::Logged {
                    at: now,
                    line: &line,
                });
            }
            self.wait(now + SHORT_TICK)?;
        }
    }

    /// Runs the final checks, and again after the restart of a long load.
    pub(super) fn run_check_commands(&mut self) -> Result<(), RunAbort> {
        use CommandStage::{Checks, Restart, SecondChecks, SecondStop};
        let mut stages = [Checks, Restart, SecondStop, SecondChecks].into_iter();
        stages.try_for_each(|stage| self.advance_commands(stage))
    }

    /// Tells the commands whether faults are yet to begin, since a long load is not restarted during the last.
    pub(super) fn announce_injections(&mut self) {
        let description = self.plan.system.description();
        if description.is_none_or(|description| description.commands.is_empty()) {
            return;
        }
        let active = self.faults.active();
        let fault = |injection: &InjectionId| &self.plan.faults[injection.fault];
        // A `restart` of the nodes that another fault holds down is that fault's heal.
        let is_heal = |injection: &InjectionId| {
            let spec = &fault(injection).spec;
            spec.effect() == FaultEffect::Restart
                && active.iter().any(|own| fault(own).spec.on == spec.on)
        };
        let rearms = |own: &InjectionId| fault(own).rearms() && own.number < fault(own).times;
        let are_pending = !self.waiting.is_empty()
            || active.iter().any(rearms)
            || (self
                .steps
                .tasks()
                .chain(self.queue.keys().map(|(_, task)| *task)))
            .any(|task| matches!(task, Task::Inject(injection) if !is_heal(&injection)));
        if let Some(clients) = self.backend.clients() {
            clients.expect_injections(are_pending);
        }
    }

    /// Makes the heals of all active faults due, and omits the injections before `until`.
    pub(super) fn begin_quiet_period(&mut self, until: Duration) {
        self.quiet.until = self.quiet.until.max(until);
        let (now, mut unplanned) = (self.backend.now(), self.faults.active());
        let planned = BTreeSet::from_iter(self.steps.tasks());
        unplanned.retain(|injection| !planned.contains(&Task::Heal(*injection)));
        let heals = (self.queue).extract_if(.., |(_, task), _| matches!(task, Task::Heal(_)));
        for ((_, task), planned) in Vec::from_iter(heals) {
            self.mark_due(task, planned, now);
        }
        for injection in unplanned {
            self.mark_due(Task::Heal(injection), now, now);
        }
    }

    /// Skips an injection that is due, if faults are to rest. Returns whether it did.
    pub(super) fn skip_if_quiet(&mut self, injection: InjectionId) -> bool {
        if self.backend.now() >= self.quiet.until {
            return false;
        }
        let fault = self.plan.faults[injection.fault].id.clone();
        self.quiet.skipped.push((fault, injection.number));
        self.end_watch(injection.fault);
        self.finish_injection(injection);
        true
    }
}
