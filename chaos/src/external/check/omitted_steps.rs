//! Keeps the system from being blamed for a procedure that the run has carried out only in part.
//!
//! An operator action that is not `safe` may rely on the plan's other faults, and they on it. If the demotion of a primary finds
//! no target and the promotion of a replica still runs, a correct system loses writes. Only a crash is a bug under any schedule.

use paxosctl_text::sanitize;

use super::context::Context;
use crate::check::starvation::withdraw;
use crate::history::micros;
use crate::result::{CheckResult, Outcome};
use crate::schedule::timeline;

/// Makes inconclusive the violated `checks` that may follow from a planned fault without a target.
pub(super) fn withdraw_violations(context: &Context, checks: &mut [CheckResult]) {
    let plan = context.plan;
    let Some(action) = plan.faults.iter().find_map(|it| plan.unsafe_action(it)) else {
        return;
    };
    let Some((due_us, omitted)) = first_omission(context) else {
        return;
    };
    let is_suspect =
        |it: &&mut CheckResult| it.outcome == Outcome::Violated && it.property != "nodes-alive";
    for check in checks.iter_mut().filter(is_suspect) {
        let damage = check.damage.as_ref();
        if damage.is_some_and(|it| it.observed_us.is_some_and(|it| it < due_us)) {
            continue;
        }
        let reason = format!(
            "{}, but {} was not injected, and the action `{}` is not declared `safe`",
            damage.map_or("the check failed", |it| &it.summary),
            sanitize(omitted),
            sanitize(&action)
        );
        withdraw(check, Outcome::Inconclusive, reason);
    }
}

/// The earliest time at which a planned fault was due in vain, with its id.
fn first_omission<'a>(context: &Context<'a>) -> Option<(u64, &'a str)> {
    let end_us = micros(timeline(context.plan).ends_at);
    let omitted = context.injections.iter().filter(|it| !it.was_attempted());
    let omissions = omitted.filter_map(|injection| {
        let fault = context.fault_of(injection)?;
        // A trigger that never fired is recorded at the end. The bug itself may have prevented its event.
        let was_due = fault.when.is_none() || injection.begun_us() < end_us;
        // For a triggered fault, this is a lower bound.
        let due_us = micros(fault.injection_time(injection.number));
        (was_due && fault.drawn_by.is_none()).then_some((due_us, injection.fault))
    });
    omissions.min()
}
