//! Keeps the system from being blamed for a plan that the run has carried out only in part.
//!
//! An expectation or an operator action may rely on the plan's other faults. If the demotion of a primary finds no target and the
//! promotion of a replica still runs, a correct system loses writes. Only a crash is a bug under any schedule.

use paxosctl_text::sanitize;

use super::context::Context;
use crate::check::Disturbance;
use crate::check::nodes_alive::has_crash;
use crate::check::presuppositions::{fault_dependency, retain_only};
use crate::fault::FaultEffect;
use crate::plan::{Fault, Plan, Trigger, unsafe_action};
use crate::saved::history::micros;
use crate::saved::result::ReasonCode::OmittedFault;
use crate::saved::result::{CheckId, CheckResult};
use crate::under_test::{Action, NodeChange};

/// Explains the violations that may follow from a planned fault without a target, whose trigger never fired, or whose command failed.
pub(super) fn disturbance<'a>(context: &'a Context) -> Option<Disturbance<'a>> {
    let omissions = omissions(context);
    if omissions.is_empty() {
        return None;
    }
    // A server rightly refuses to start on what a failed backup or restore has left.
    let may_exit =
        !has_crash(context) && context.plan.faults.iter().any(|it| it.restores.is_some());
    let explain = move |check: &CheckResult| {
        if !check.is_of_history() || (check.id() == CheckId::NodesAlive && !may_exit) {
            return None;
        }
        let earlier = omissions
            .iter()
            .filter(|(due_us, _)| *due_us <= check.observed_us());
        let earlier: Vec<&Fault> = earlier.map(|(_, fault)| *fault).collect();
        let (omitted, dependency) = dependency(context.plan, check, &earlier)?;
        let omitted = sanitize(&omitted.id);
        Some(format!("{omitted} did not go as planned, and {dependency}"))
    };
    Some(Disturbance::new(OmittedFault, explain))
}

/// The planned faults that were not injected, and the failed actions that are not `safe`, each with the time at which it was due. For a
/// triggered fault, that is a lower bound.
fn omissions<'a>(context: &Context<'a>) -> Vec<(u64, &'a Fault)> {
    let omissions = context.injections.iter().filter_map(|injection| {
        let fault = context.fault_of(injection)?;
        let has_failed = injection.breaks.iter().any(|line| {
            matches!(line.action, Action::Step { .. })
                && line.changes.iter().any(NodeChange::is_noop)
        });
        // The checks know from its records how far a membership change has come.
        let changes_members = |action: &String| {
            context
                .plan
                .system
                .description()
                .is_some_and(|system| system.operator.membership(action).is_some())
        };
        let is_needed =
            unsafe_action(context.plan, fault).is_some_and(|action| !changes_members(&action));
        if injection.was_attempted() && !(has_failed && is_needed) {
            return None;
        }
        let armed = fault.when.as_ref().map(Trigger::earliest_arming);
        let due_us =
            micros(armed.unwrap_or_default()) + micros(fault.injection_time(injection.number));
        fault.drawn_by.is_none().then_some((due_us, fault))
    });
    omissions.collect()
}

/// One of the `omitted` faults without which a correct system might fail the check, and the reason.
fn dependency<'a>(
    plan: &Plan,
    check: &CheckResult,
    omitted: &[&'a Fault],
) -> Option<(&'a Fault, String)> {
    let first = *omitted.first()?;
    if check.spec().timing.limits_outages()
        && let Some(repair) = omitted.iter().find(|it| may_end_outage(plan, it))
    {
        return Some((repair, "that fault might have ended an outage".to_owned()));
    }
    let mut plan = plan.clone();
    retain_only(&mut plan, &check.property);
    Some((first, fault_dependency(&plan)?))
}

/// Whether the fault is a repair, or may act as one: a watchdog restarts or fences a server that another fault has impaired.
fn may_end_outage(plan: &Plan, fault: &Fault) -> bool {
    let impairs_server = |it: &Fault| {
        it.id != fault.id
            && matches!(
                it.spec.effect(),
                FaultEffect::Pause | FaultEffect::Machine(_)
            )
    };
    let effect = fault.spec.effect();
    !effect.acts_on_calls() && (effect.is_instantaneous() || plan.faults.iter().any(impairs_server))
}
