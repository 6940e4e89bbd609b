//! Finds the faults and traffic on which an expectation depends.
//!
//! A correct system meets an expectation under the plan as written, but may miss it if a fault is left out. Minimization must
//! therefore keep those parts of the plan, and a run that omitted one of them proves no violation.

use paxosctl_text::sanitize;

use crate::check::spec::{CheckId, CheckSpec, Subject, Timing};
use crate::fault::FaultEffect;
use crate::plan::{AckLatency, Expect, Fault, Plan, TrafficAction, probe, unsafe_action};

/// Removes the expectations of all checks but this one, and their entries in `expect.violated`.
pub fn retain_only(plan: &mut Plan, check: &str) {
    let id = CheckId::named(check);
    let had_probe = probe::is_active(plan);
    let old = std::mem::take(&mut plan.expect);
    let is_kept =
        |name: &&str| *name == check || CheckSpec::named(name).subject != Subject::Expectation;
    let entries = old
        .violated
        .iter()
        .map(|entry| Vec::from_iter(entry.split(Expect::OR).filter(is_kept)).join(Expect::OR));
    let mut violated = Vec::from_iter(entries.filter(|it| !it.is_empty()));
    violated.dedup();
    plan.expect = Expect {
        violated,
        // A limit beyond `settle` is no further demand.
        converged_within: old.converged_within.filter(|it| {
            *it > plan.settle || matches!(id, CheckId::Converged | CheckId::Convergence)
        }),
        error_rate: kept(old.error_rate, id == CheckId::ErrorRate),
        growth: old.growth.for_check(check),
        acked: kept(old.acked, id == CheckId::Acked),
        unavailable_max: kept(old.unavailable_max, id == CheckId::Unavailable),
        recovered_within: kept(old.recovered_within, id == CheckId::Recovered),
        ack_latency: one_limit(old.ack_latency, Timing::AckLatency, id),
        stable_latency: one_limit(old.stable_latency, Timing::StableLatency, id),
        messages_per_op: kept(old.messages_per_op, id == CheckId::MessagesPerOp),
        no_ack_during: kept(old.no_ack_during, id == CheckId::NoAckDuring),
        nothing_chosen_during: kept(
            old.nothing_chosen_during,
            id == CheckId::NothingChosenDuring,
        ),
        told_no_majority: kept(old.told_no_majority, id == CheckId::ToldNoMajority),
        rerouted: kept(old.rerouted, id == CheckId::Rerouted),
        ..old
    };
    // The probe's writes may be part of the failure.
    if had_probe && !probe::is_active(plan) {
        plan.probe = Some(true);
    }
    for traffic in &mut plan.traffic {
        match &mut traffic.what {
            TrafficAction::Do { sees, .. } if id != CheckId::Sees => *sees = None,
            TrafficAction::Say {
                seen_by,
                within,
                learned,
                ..
            } if !matches!(id, CheckId::SeenBy | CheckId::Learned) => {
                (*seen_by, *within, *learned) = Default::default();
            }
            _ => {}
        }
    }
}

fn kept<T: Default>(value: T, is_kept: bool) -> T {
    if is_kept { value } else { T::default() }
}

fn one_limit(limits: AckLatency, timing: Timing, check: CheckId) -> AckLatency {
    let index = CheckSpec::timed_by(timing).position(|percentile| percentile == check);
    AckLatency {
        p50: kept(limits.p50, index == Some(0)),
        p95: kept(limits.p95, index == Some(1)),
        p99: kept(limits.p99, index == Some(2)),
        max: kept(limits.max, index == Some(3)),
    }
}

/// The reason for which a correct system might fail with only some of the plan's faults.
pub fn fault_dependency(plan: &Plan) -> Option<String> {
    let expect = &plan.expect;
    let effects = [
        &expect.no_ack_during,
        &expect.nothing_chosen_during,
        &expect.told_no_majority,
        &expect.rerouted,
    ];
    let has_limit =
        presupposes_traffic(plan) || expect.unavailable_max.or(expect.recovered_within).is_some();
    let is_presupposed = effects.iter().any(|it| !it.is_empty())
        || has_expected_read(plan)
        || (has_limit && has_separate_repair(plan));
    if is_presupposed && !plan.faults.is_empty() {
        return Some("the expectation may depend on them".to_owned());
    }
    if plan.faults.iter().any(|fault| fault.restores.is_some()) {
        return Some(
            "only a restore that succeeds, of a backup that did, may undo writes".to_owned(),
        );
    }
    let name = plan.faults.iter().find_map(|it| unsafe_action(plan, it))?;
    Some(format!(
        "the action `{}` is not declared `safe`",
        sanitize(&name)
    ))
}

/// Whether one fault may end another, as `restart` ends a `kill` without `restart_after`.
fn has_separate_repair(plan: &Plan) -> bool {
    let is_open = |it: &Fault| it.lasts.is_none() && !it.spec.effect().is_instantaneous();
    plan.faults.iter().any(|it| match it.spec.effect() {
        FaultEffect::Members(_) => true,
        FaultEffect::Restart
        | FaultEffect::Upgrade(_)
        | FaultEffect::Modes
        | FaultEffect::Step(_) => plan.faults.iter().any(is_open),
        _ => false,
    })
}

fn has_expected_read(plan: &Plan) -> bool {
    plan.traffic
        .iter()
        .any(|it| matches!(it.what, TrafficAction::Do { sees: Some(_), .. }))
}

/// Whether the plan expects the value of a read, or a statistic of its operations. Fewer or retimed operations would change those.
pub fn presupposes_traffic(plan: &Plan) -> bool {
    let expect = &plan.expect;
    expect
        .acked
        .or(expect.error_rate)
        .or(expect.messages_per_op)
        .is_some()
        || !expect.growth.is_empty()
        || [expect.ack_latency, expect.stable_latency] != [AckLatency::default(); 2]
        || has_expected_read(plan)
}
