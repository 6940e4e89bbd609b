//! Keeps the system from being blamed for a plan that the run has carried out only in part.
//!
//! An expectation or an operator action may rely on the plan's other faults. If the demotion of a primary finds no target and the
//! promotion of a replica still runs, a correct system loses writes. Only a crash is a bug under any schedule.

use paxosctl_text::sanitize;

use super::context::Context;
use crate::check::presuppositions::{fault_dependency, retain_only};
use crate::check::starvation::withdraw;
use crate::history::micros;
use crate::result::{CheckResult, Outcome};

/// Makes inconclusive the violated `checks` that may follow from a planned fault without a target, or whose trigger never fired.
pub(super) fn withdraw_violations(context: &Context, checks: &mut [CheckResult]) {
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
        let mut plan = context.plan.clone();
        retain_only(&mut plan, &check.property);
        if let Some(dependency) = fault_dependency(&plan) {
            let reason = format!(
                "{}, but the faults ran without {}, and {dependency}",
                damage.map_or("the check failed", |it| &it.summary),
                sanitize(omitted)
            );
            withdraw(check, Outcome::Inconclusive, reason);
        }
    }
}

/// The earliest time at which a planned fault was due in vain, with its id. For a triggered fault, the time is a lower bound.
fn first_omission<'a>(context: &Context<'a>) -> Option<(u64, &'a str)> {
    let omitted = context.injections.iter().filter(|it| !it.was_attempted());
    let omissions = omitted.filter_map(|injection| {
        let fault = context.fault_of(injection)?;
        let due_us = micros(fault.injection_time(injection.number));
        (fault.drawn_by.is_none()).then_some((due_us, injection.fault))
    });
    omissions.min()
}
