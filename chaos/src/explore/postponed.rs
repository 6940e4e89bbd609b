//! The calibration runs that did not fit into their share of the time, and which of them a pass needs.
//!
//! A pass needs a run of each claimed fault kind in which no later restart can have cleared its damage. A kind that
//! restarts servers needs its own run for that. The others can share one, the *sweep*, which a slow system can afford.

use super::{Explorer, Purpose, Trial};
use crate::fault::{FaultKind, HealPolicy};
use crate::plan::Plan;
use crate::result::RunResult;

/// Paces for which each fault of the sweep lasts.
const LASTS: f64 = 1.0;

impl Explorer {
    /// Splits postponed trials into those that a pass needs and the rest, and enters their kinds as untried.
    pub fn postpone(&mut self, trials: Vec<Trial>) -> (Vec<Trial>, Vec<Trial>) {
        let (mut required, mut optional, mut swept) = (Vec::new(), Vec::new(), Vec::new());
        for trial in trials {
            let mut kinds = FaultKind::explored().into_iter().map(|(kind, _)| kind);
            let kind = kinds.find(|kind| trial.purpose == Purpose::Alone(kind.name));
            (self.report.evidence.untried_kinds).extend(kind.map(|it| it.name.to_owned()));
            match kind {
                Some(kind) if kind.default_effect().heal_policy() == HealPolicy::Healed => {
                    swept.push(kind);
                    optional.push(trial);
                }
                None if !self.tries_workload(&trial) => optional.push(trial),
                _ => required.push(trial),
            }
        }
        if !swept.is_empty() {
            // It is the longest of these runs.
            required.insert(0, self.sweep(&swept));
        }
        (required, optional)
    }

    fn sweep(&self, kinds: &[&'static FaultKind]) -> Trial {
        let name = "remaining-kinds".to_owned();
        let mut schedule = self.schedule(self.rng(&name), self.timing.pace().0, self.sizes[0]);
        // A server must rejoin before the next fault, or two would be faulty at once.
        let gap = if self.subject.spares_majority() {
            2.5 * self.timing.pace().1 / schedule.pace
        } else {
            0.25
        };
        for kind in kinds {
            // The previous fault may have left the cluster without a leader.
            let target = schedule.any_server();
            let action = schedule.action(kind, &target);
            schedule.add_after_recovery(gap, LASTS, action);
        }
        let length = kinds.len() as f64 * (gap + LASTS) * schedule.pace + self.tail();
        self.calibration_trial(name, Purpose::Sweep, None, schedule, length)
    }

    /// Marks the kinds that a calibration run injected as tried.
    pub(super) fn note_kinds(&mut self, trial: &Trial, plan: &Plan, result: &RunResult) {
        if !matches!(trial.purpose, Purpose::Alone(_) | Purpose::Sweep) {
            return;
        }
        for fault in &plan.faults {
            if (result.faults.iter()).any(|row| row.fault == fault.id && !row.never_fired()) {
                (self.report.evidence.untried_kinds).remove(fault.spec.kind.name);
            }
        }
    }
}
