//! Checks convergence: after all faults are healed, all replicas reach the same chosen index within the plan's limit,
//! and their final logs are equally long (P4). If a load had to be stopped because it did not finish in time, the limit
//! counts from its exit. Convergence is not required if so many disks were damaged that no quorum may vote.

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{count, time};

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::Replica;
use crate::run::QUIET_PERIOD;
use crate::saved::history::{Phase, ProcessState, micros};
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Convergence);
    let history = context.history;
    let limit = context
        .plan
        .expect
        .converged_within
        .unwrap_or(context.plan.settle);
    let Some(quiescent_us) = context.quiescent_us() else {
        findings.undecided(
            ReasonCode::EndedEarly,
            "the run never reached the healing phase".to_string(),
        );
        return findings.finish(0, String::new());
    };
    // Lagging replicas can catch up only from a leader.
    let voters = context.connectivity.voters_left();
    if voters <= context.connectivity.members_left() / 2 {
        return findings.skipped(&format!(
            "{} of {} can still vote",
            count(voters as u64, "server"),
            context.connectivity.members_left()
        ));
    }
    let converged_us = history
        .phase(Phase::Converged)
        .map(|at_us| at_us.saturating_sub(quiescent_us));
    match converged_us {
        Some(took_us) if took_us > micros(limit) => {
            findings.violate_with(Some(quiescent_us + took_us), || {
                format!(
                    "the replicas converged {} after healing began; the limit is {}",
                    time(took_us),
                    time(micros(limit))
                )
            });
        }
        Some(_) => {}
        // Clients that are not stopped received acknowledgements until the time ran out.
        None if traffic_never_stopped(context) => findings.undecided(
            ReasonCode::StillConverging,
            "messages were still being acknowledged when the logs were read".to_string(),
        ),
        None => findings.violate(|| Violation {
            message: format!(
                "the replicas did not converge within {} of healing{}",
                time(micros(limit)),
                describe_lag(context).map_or_else(String::new, |lag| format!(": {lag}"))
            ),
            at_us: Some(history.end_us),
            ..Violation::default()
        }),
    }
    if converged_us.is_some()
        && let Some(lag) = describe_lag(context)
    {
        findings.violate_with(Some(history.end_us), || {
            format!("the final logs are not equally long: {lag}")
        });
    }
    let mut lagging = 0;
    for replica in &history.replicas {
        if context.connectivity.lifetimes.at_end(&replica.name) != ProcessState::Up
            && !context.is_absent(&replica.name)
            && !history
                .deaths
                .iter()
                .any(|death| death.node == replica.name)
        {
            lagging += 1;
            let message = format!("{} was not running after healing", replica.name);
            findings.violate_by(&replica.name, history.end_us, message);
        }
    }
    let predicate = format!("did not converge within {} of healing", time(micros(limit)));
    let longest = context.live().map(|replica| replica.chosen).max();
    let behind = context
        .live()
        .filter(|replica| Some(replica.chosen) < longest);
    for replica in behind
        .filter(|_| !findings.violations.is_empty())
        .collect::<Vec<_>>()
    {
        findings.extent.add_server(&replica.name);
        lagging += 1;
    }
    findings.set_amount(Amount::new(1, "cluster", &predicate));
    findings
        .set_amount(Amount::new(lagging, "replica", &predicate).of(history.replicas.len() as u64));
    let live = context.live().count() as u64;
    let after = converged_us.map_or_else(String::new, |took_us| {
        format!(" converged {} after healing", time(took_us))
    });
    // Each replica must run again, and have the longest log in time.
    let comparisons = history.replicas.len() as u64;
    findings.finish(comparisons, format!("{}{after}", count(live, "replica")))
}

/// Whether traffic continued until the final reads, so that the replicas could not converge.
fn traffic_never_stopped(context: &ChatContext) -> bool {
    let last_ack_us = context.gaps.acks.last().copied().unwrap_or_default();
    context.is_after_reads(last_ack_us + micros(QUIET_PERIOD))
}

/// Describes the first live replica that is behind the longest, and its lag.
fn describe_lag(context: &ChatContext) -> Option<String> {
    let live: Vec<&Replica> = context.live().collect();
    // Take the first of the longest, so that the text is stable.
    let longest = live.iter().rev().max_by_key(|replica| replica.chosen)?;
    let behind = live
        .iter()
        .find(|replica| replica.chosen < longest.chosen)?;
    Some(format!(
        "{} has {}, {} behind {}",
        behind.name,
        count(behind.chosen, "slot"),
        longest.chosen - behind.chosen,
        longest.name
    ))
}
