//! Keeps a minimized plan satisfiable. A correct system meets an expectation under the plan's own faults and traffic, but perhaps
//! under no others. So only the violated expectation stays, and what it presupposes does not change.

use crate::check_spec::{CheckSpec, Subject};
use crate::plan::{AckLatency, Expect, Plan, TrafficAction};

/// Removes the expectations of all checks but this one, and their entries in `expect.violated`.
pub(super) fn retain_only(plan: &mut Plan, check: &str) {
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
        acked: kept(old.acked, check == "acked"),
        unavailable_max: kept(old.unavailable_max, check == "unavailable"),
        recovered_within: kept(old.recovered_within, check == "recovered"),
        ack_latency: one_limit(old.ack_latency, check.strip_prefix("ack-latency-")),
        stable_latency: one_limit(old.stable_latency, check.strip_prefix("stable-latency-")),
        messages_per_op: kept(old.messages_per_op, check == "messages-per-op"),
        no_ack_during: kept(old.no_ack_during, check == "no-ack-during"),
        nothing_chosen_during: kept(old.nothing_chosen_during, check == "nothing-chosen-during"),
        told_no_majority: kept(old.told_no_majority, check == "told-no-majority"),
        rerouted: kept(old.rerouted, check == "rerouted"),
        ..old
    };
    for traffic in &mut plan.traffic {
        match &mut traffic.what {
            TrafficAction::Do { sees, .. } if check != "sees" => *sees = None,
            TrafficAction::Say {
                seen_by,
                within,
                learned,
                ..
            } if !["seen-by", "learned"].contains(&check) => {
                (*seen_by, *within, *learned) = Default::default();
            }
            _ => {}
        }
    }
}

fn kept<T: Default>(value: T, is_kept: bool) -> T {
    if is_kept { value } else { T::default() }
}

fn one_limit(limits: AckLatency, name: Option<&str>) -> AckLatency {
    AckLatency {
        p50: kept(limits.p50, name == Some("p50")),
        p95: kept(limits.p95, name == Some("p95")),
        p99: kept(limits.p99, name == Some("p99")),
        max: kept(limits.max, name == Some("max")),
    }
}

/// Whether the plan expects an effect of its faults, which fewer faults would not have.
pub(crate) fn presupposes_faults(plan: &Plan) -> bool {
    let expect = &plan.expect;
    [
        &expect.no_ack_during,
        &expect.nothing_chosen_during,
        &expect.told_no_majority,
        &expect.rerouted,
    ]
    .iter()
    .any(|it| !it.is_empty())
}

/// Whether the plan expects the value of a read, or a statistic of its operations. Fewer or retimed operations would change those.
pub(super) fn presupposes_traffic(plan: &Plan) -> bool {
    let expect = &plan.expect;
    expect.acked.or(expect.messages_per_op).is_some()
        || [expect.ack_latency, expect.stable_latency] != [AckLatency::default(); 2]
        || plan
            .traffic
            .iter()
            .any(|it| matches!(it.what, TrafficAction::Do { sees: Some(_), .. }))
}
