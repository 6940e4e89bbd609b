//! Checks agreement: no slot of the log holds different values on two replicas, dead ones included; and no replica
//! lacks a slot that it reports as chosen (P1; "The Part-Time Parliament", theorem 1).

use paxosctl_judge::workloads::Amount;
use paxosctl_text::count;

use super::context::{ChatContext, value_text};
use super::findings::Findings;
use crate::chat::history::{HOLE, Replica};
use crate::saved::history::ProcessState;
use crate::saved::result::{CheckId, CheckResult, HeldValue, ReasonCode, Violation};
use crate::under_test::LogSource;

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Agreement);
    let history = context.history;
    let mut readable = Vec::new();
    for replica in &history.replicas {
        if let LogSource::Unreadable { reason } = &replica.source {
            report_unreadable(context, &mut findings, replica, reason);
        } else {
            readable.push(replica);
        }
    }
    for replica in &readable {
        for (slot, problem) in &replica.disorder {
            findings.violate(|| Violation {
                message: problem.clone(),
                slot: Some(*slot),
                servers: vec![replica.name.clone()],
                ..Violation::default()
            });
        }
    }
    let slots = readable
        .iter()
        .map(|replica| replica.values.len())
        .max()
        .unwrap_or(0);
    findings.count_as(None, "log error", "were found while reading the replicas");
    let (mut first_divergence, mut diverged) = (None, 0);
    let mut comparisons = 0;
    for index in 0..slots {
        let held = |replica: &&Replica| replica.values.get(index).copied();
        let mut present = readable.iter().filter_map(held).filter(|&id| id != HOLE);
        let first = present.next();
        comparisons += present.clone().count() as u64;
        let differ = first.is_some_and(|first| present.any(|id| id != first));
        let hole = readable.iter().any(|replica| held(replica) == Some(HOLE));
        if differ || hole {
            let slot = index as u64 + 1;
            let first = *first_divergence.get_or_insert(slot);
            diverged += 1;
            for replica in readable.iter().filter(|replica| held(replica).is_some()) {
                findings.extent.add_server(&replica.name);
            }
            let chosen_us = context.chosen_us(slot);
            findings.extent.add(chosen_us, chosen_us.zip(chosen_us));
            // The violation's time takes a scan of all events, so only the listed ones have one.
            findings.list(None, || {
                disagreement(context, &readable, slot, differ, first)
            });
        }
    }
    findings
        .set_amount(Amount::new(diverged, "slot", "differed between replicas").of(slots as u64));
    let read = format!(
        "{} × {}",
        count(slots as u64, "slot"),
        count(readable.len() as u64, "replica")
    );
    findings.finish_if_logs_read(context, comparisons, read)
}

/// Reports an unreadable log. If its server is down, the disk is corrupt, which is a violation; if it is up, it failed
/// to respond, which is inconclusive. Nothing is reported if the run ended before the log was requested, or if a fault
/// destroyed the log.
fn report_unreadable(
    context: &ChatContext,
    findings: &mut Findings,
    replica: &Replica,
    reason: &str,
) {
    let (history, name) = (context.history, &replica.name);
    if !context.requires_logs() || history.node(name).is_none() || history.ends_damaged(name) {
        return;
    }
    let text = format!("the log of {} cannot be read: {reason}", replica.name);
    let down = context.connectivity.lifetimes.at_end(&replica.name) == ProcessState::Down;
    if down {
        findings.violate(|| Violation {
            message: text,
            servers: vec![replica.name.clone()],
            ..Violation::default()
        });
    } else {
        findings.undecided(ReasonCode::LogsMissing, text);
    }
}

fn disagreement(
    context: &ChatContext,
    readable: &[&Replica],
    slot: u64,
    differ: bool,
    first_divergence: u64,
) -> Violation {
    let index = slot as usize - 1;
    let values: Vec<HeldValue> = readable
        .iter()
        .filter_map(|replica| {
            let value = match *replica.values.get(index)? {
                HOLE => "nothing, although it reports the slot as chosen".to_string(),
                id => value_text(&context.history.values[id as usize]),
            };
            Some(HeldValue {
                server: replica.name.clone(),
                value,
            })
        })
        .collect();
    let servers: Vec<String> = values.iter().map(|held| held.server.clone()).collect();
    let message = if differ {
        format!(
            "slot {slot} holds different values on {}",
            servers.join(", ")
        )
    } else {
        let lacking: Vec<&str> = readable
            .iter()
            .filter(|replica| replica.values.get(index) == Some(&HOLE))
            .map(|replica| replica.name.as_str())
            .collect();
        format!(
            "{} holds nothing in slot {slot}, which is below its chosen index",
            lacking.join(", ")
        )
    };
    Violation {
        message,
        slot: Some(slot),
        at_us: chosen_at(context, slot),
        servers,
        values,
        first_divergence: Some(first_divergence),
        ..Violation::default()
    }
}

/// Time at which the last server reported the slot as chosen. The divergence existed by then.
pub(crate) fn chosen_at(context: &ChatContext, slot: u64) -> Option<u64> {
    context
        .history
        .servers
        .iter()
        .filter_map(|server| {
            server
                .events
                .iter()
                .find(|event| {
                    let chosen = server.chosen_by(event.what);
                    chosen.is_some_and(|upto| u64::from(upto) >= slot)
                })
                .map(|event| event.at_us)
        })
        .max()
}
