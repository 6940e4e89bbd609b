//! Finds the first point at which a wait made a run deviate from its plan.

use super::CheckBase;
use super::starvation::withdraw_because;
use crate::result::{CheckResult, FaultRow, Outcome};
use crate::under_test::ExitStatus;

/// A difference between a run and its plan that may change the verdict.
pub(crate) struct Deviation {
    pub at_us: u64,
    pub description: String,
}

/// The run's first deviation.
pub(crate) fn first(base: &CheckBase) -> Option<Deviation> {
    let delays = base.circumstances.step_delays.iter();
    let delay = delays.min_by_key(|delay| delay.due_us)?;
    Some(Deviation {
        at_us: delay.due_us,
        description: delay.to_string(),
    })
}

/// Describes the longest wait of a step.
pub(crate) fn longest_delay(base: &CheckBase) -> Option<String> {
    let delays = base.circumstances.step_delays.iter();
    let longest = delays.max_by_key(|delay| delay.delay_us);
    longest.map(ToString::to_string)
}

/// Adds the waits of each injection to its row.
pub(crate) fn annotate(base: &CheckBase, rows: &mut [FaultRow]) {
    for row in rows {
        for delay in &base.circumstances.step_delays {
            if delay.step.injection() == Some((&row.fault, row.firing)) {
                row.effect += &format!("; {delay}");
            }
        }
    }
}

/// Withdraws the violations that were observed after the first deviation. A crash is a bug under any schedule.
pub(crate) fn withdraw_violations(base: &CheckBase, checks: &mut [CheckResult]) {
    let Some(deviation) = first(base) else {
        return;
    };
    let mut deaths = base.record.deaths.iter();
    let has_crash = !base.circumstances.shutdown_crashes.is_empty()
        || deaths.any(|death| {
            let status = ExitStatus::parse(&death.status);
            !matches!(status, ExitStatus::Code(_)) || status.crash(&death.last_lines).is_some()
        });
    for check in checks {
        if check.outcome == Outcome::Violated
            && deviation.at_us < check.observed_us()
            && !(has_crash && check.property == "nodes-alive")
            && !base.plan.expect.accepts(&check.property)
        {
            withdraw_because(check, &deviation.description);
        }
    }
}
