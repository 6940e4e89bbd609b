//! Finds the scripted operations that the wait for their client has moved past a fault or a conflicting operation.

use std::ops::Range;

use super::Delays;
use super::displacement::{describe_crossing, moved, parties};
use crate::history::micros;
use crate::plan::{Fault, TrafficAction};
use crate::record::{PlanStep, ProbeDelay, StepDelay};
use crate::workload::OpKind;

impl Delays<'_> {
    /// Describes the first such operation that prevents a pass. Any change of order may decide a `sees`.
    pub(in crate::check) fn displaced_operation(&self) -> Option<String> {
        self.traffic_delays()
            .filter(|it| {
                self.expects_reads
                    || (it.delay_us >= micros(ProbeDelay::MIN) && !self.is_repetition(it))
            })
            .find_map(|it| self.reordering(it))
    }

    /// Describes what may have overtaken an operation, if this is a wait for its client.
    pub(super) fn reordering(&self, wait: &StepDelay) -> Option<String> {
        if !matches!(
            wait.blocked_by,
            PlanStep::ClientStart { .. } | PlanStep::Operation { .. }
        ) {
            return None;
        }
        if let Some(line) = wait.overtaking_line {
            return Some(format!(
                "{wait}, so the operation in line {line} may have overtaken it"
            ));
        }
        let period = moved(wait, wait.due_us);
        let fault = self
            .crossed_fault(parties(wait), &period)
            .or_else(|| self.finally_healed(&period));
        fault.map(|it| describe_crossing(wait, it)).or_else(|| {
            self.may_decide_read(wait)
                .then(|| format!("{wait}, and a `sees` may depend on its time"))
        })
    }

    /// While responses are slow or a fault is active, the order of invocations does not show the order of their effects.
    fn may_decide_read(&self, wait: &StepDelay) -> bool {
        let mut injections = self.base.injections.iter();
        self.expects_reads
            && wait.delay_us >= micros(ProbeDelay::MIN)
            && (matches!(wait.blocked_by, PlanStep::Operation { .. })
                || injections.any(|it| it.active_at(wait.due_us)))
    }

    /// A planned fault that the final heal has ended in this period.
    fn finally_healed(&self, period: &Range<u64>) -> Option<&Fault> {
        let shift = self.shifts.iter().find(|it| {
            it.heal.is_none()
                && it.fault.drawn_by.is_none()
                && !it.fault.spec.effect().is_instantaneous()
                && it
                    .injection
                    .heal_started_us()
                    .is_some_and(|at_us| period.contains(&at_us))
        });
        shift.map(|it| it.fault)
    }

    /// Whether an operation has waited for one of the same client, kind and key. Such operations form a closed-loop load.
    fn is_repetition(&self, wait: &StepDelay) -> bool {
        let (PlanStep::Traffic { index: own, .. }, PlanStep::Operation { index, .. }) =
            (&wait.step, &wait.blocked_by)
        else {
            return false;
        };
        let request = |index: usize| match &self.base.plan.traffic.get(index)?.what {
            TrafficAction::Do {
                client, operation, ..
            } => {
                // A transaction's keys are in its value.
                let body = operation
                    .value
                    .as_ref()
                    .filter(|_| operation.function == OpKind::Txn);
                Some((client, &operation.function, &operation.key, body))
            }
            _ => None,
        };
        request(*own) == request(*index)
    }
}
