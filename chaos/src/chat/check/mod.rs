//! Checkers for the chat's safety and liveness properties, which use only the history. docs/chat.md and
//! docs/checks.md define the promises P1 to P9 that they cite.
//!
//! Checks know nothing of a replica's internals. They work from the logs and the events of servers and clients, and
//! reapply the session rule instead of trusting the servers' session table.
//!
//! A server records each vote before it can be counted (`paxosctl_node::event`). So the protocol checks are exact:
//! `ballots`, `promises`, `proposals`, `one_value`, `acceptor_durability`, `chosen_index`, `voters` and `chosen_majority`
//! detect lost state even if all final logs agree.

mod acceptances;
mod acceptor_durability;
mod acceptor_state;
mod ack_majority;
mod acked_present;
mod agreement;
mod ballots;
mod catch_up_time;
mod chosen_index;
mod chosen_majority;
mod client_order;
mod context;
mod convergence;
mod damage;
mod disks;
mod failed_disk;
mod fault_impact;
mod findings;
mod host_fault_effect;
mod learned;
mod members;
mod no_ack_during;
mod no_duplicates;
mod nothing_chosen_during;
mod nothing_invented;
mod one_value;
mod outage_scopes;
mod pages;
mod plan_messages;
mod prefix;
mod promises;
mod proposals;
mod reads;
mod real_time_order;
mod rerouted;
mod seen_by;
mod sessions;
mod stalled_loads;
#[cfg(test)]
pub(crate) mod support;
#[cfg(test)]
mod tests;
mod told_no_majority;
mod total_loss;
mod voters;

pub use context::ChatContext;
pub(crate) use damage::Marks;
pub use disks::{DiskLog, disks};

use std::time::{Duration, Instant};

use crate::chat::history::ChatHistory;
use crate::chat::rows;
use crate::check::outages::Limit;
use crate::check::{
    self, ack_latency, acked_share, decide_verdict, empty_result, fault_effective, nodes_alive,
    outages, traffic,
};
use crate::plan::Plan;
use crate::saved::history::HistoryEnding;
use crate::saved::result::{CheckId, CheckResult, RunResult};
use paxosctl_judge::parallel::{available_threads, in_order};

/// A check, which may produce no result or several.
type CheckFn = fn(&ChatContext) -> Vec<CheckResult>;

/// Safety checks, which always run.
const SAFETY_CHECKS: [CheckFn; 22] = [
    |context| vec![agreement::check(context)],
    |context| vec![acked_present::check(context)],
    |context| vec![no_duplicates::check(context)],
    |context| vec![nothing_invented::check(context)],
    |context| vec![real_time_order::check(context)],
    |context| vec![client_order::check(context)],
    |context| vec![prefix::check(context)],
    |context| vec![pages::check(context)],
    |context| vec![reads::check(context)],
    |context| vec![sessions::check(context)],
    |context| vec![ack_majority::check(context)],
    |context| vec![chosen_majority::check(context)],
    |context| vec![ballots::check(context)],
    |context| vec![promises::check(context)],
    |context| vec![proposals::check(context)],
    |context| vec![one_value::check(context)],
    |context| vec![acceptor_durability::check(context)],
    |context| vec![chosen_index::check(context)],
    |context| Vec::from_iter(failed_disk::check(context)),
    |context| vec![voters::check(context)],
    |context| Vec::from_iter(members::check(context)),
    |context| vec![nodes_alive::check(context, context.history.nodes.len())],
];

/// Liveness checks, which are skipped for an interrupted run.
const LIVENESS_CHECKS: [CheckFn; 12] = [
    |context| vec![convergence::check(context)],
    |context| Vec::from_iter(seen_by::check(context)),
    |context| Vec::from_iter(learned::check(context)),
    |context| Vec::from_iter(check_acked_share(context)),
    |context| check_outages(context, CheckId::Unavailable),
    |context| ack_latency::check(context, &context.latencies(), context.requests()),
    |context| check_outages(context, CheckId::Recovered),
    |context| Vec::from_iter(no_ack_during::check(context)),
    |context| Vec::from_iter(nothing_chosen_during::check(context)),
    |context| Vec::from_iter(told_no_majority::check(context)),
    |context| Vec::from_iter(rerouted::check(context)),
    |context| {
        let traffic = traffic::check(
            context,
            context.requests(),
            "",
            stalled_loads::stalled(context),
        );
        vec![fault_effective::check(context, context), traffic]
    },
];

/// Checks a run's history against its plan.
pub fn check_run(history: &ChatHistory, plan: &Plan) -> RunResult {
    check_timed(&ChatContext::new(history, plan), &mut |_, _| {})
}

/// Like [`check_run`], and calls `took` with the name and duration of each part. The parts of a long run are checked in
/// parallel.
pub fn check_timed(context: &ChatContext, took: &mut dyn FnMut(&str, Duration)) -> RunResult {
    let history = context.history;
    let mut work = SAFETY_CHECKS.to_vec();
    if history.ending == HistoryEnding::Complete {
        work.extend(LIVENESS_CHECKS);
    }
    // The report rows take longest, so they start first.
    let mut parts = in_order(threads_for(history), work.len() + 1, |part| {
        let started = Instant::now();
        let done = match part.checked_sub(1) {
            None => TaskResult::Rows(Box::new(without_checks(context))),
            Some(check) => TaskResult::Checks(work[check](context)),
        };
        (done, started.elapsed())
    })
    .into_iter();
    let Some((TaskResult::Rows(rows), rows_took)) = parts.next() else {
        unreachable!("the rows are the first part");
    };
    let mut result = *rows;
    check::deviation::annotate(context, &mut result.faults);
    result.longest_delay = check::deviation::longest_delay(context);
    for (done, check_took) in parts {
        let TaskResult::Checks(results) = done else {
            unreachable!("only the first part makes rows");
        };
        if let Some(first) = results.first() {
            took(&first.property, check_took);
        }
        result.extend(results);
    }
    took("the report's rows", rows_took);
    if history.ending == HistoryEnding::Complete && result.checks.iter().all(CheckResult::passes) {
        result
            .notes
            .extend(traffic::unexercised_note(context, context.requests()));
    }
    let doubts = total_loss::doubts(history, &result.checks);
    check::doubt::qualify(context, context, None, &mut result, doubts);
    decide_verdict(&mut result, &history.course, context.plan);
    result
}

/// Result of one parallel task.
enum TaskResult {
    Checks(Vec<CheckResult>),
    Rows(Box<RunResult>),
}

/// Number of threads to use. Checking a short history is faster than starting a thread.
pub(crate) fn threads_for(history: &ChatHistory) -> usize {
    match history.messages.len() {
        0..20_000 => 1,
        _ => available_threads(),
    }
}

/// The result without its checks.
fn without_checks(context: &ChatContext) -> RunResult {
    let (mut faults, mut notes) = (check::fault_rows(context, context), Vec::new());
    if let Some(limit) = Limit::all(context.plan).next() {
        let evidence = outage_scopes::evidence(context, limit);
        outages::time_recoveries(&evidence, &mut faults);
        notes.extend(outages::unprobed_note(context, &evidence));
    }
    RunResult {
        replicas: rows::replicas(context),
        faults,
        notes,
        traffic: rows::traffic(context),
        clients: rows::clients(context),
        ..empty_result(context)
    }
}

fn check_outages(context: &ChatContext, check: CheckId) -> Vec<CheckResult> {
    let limits = Limit::all(context.plan).filter(|limit| limit.check() == check);
    limits
        .map(|limit| outages::check(context, limit, &outage_scopes::evidence(context, limit)))
        .collect()
}

fn check_acked_share(context: &ChatContext) -> Option<CheckResult> {
    let acked = context.own_messages().filter(|m| m.ack.is_some()).count() as u64;
    acked_share::check(
        context,
        (acked, context.own_messages().count() as u64),
        || {
            let open = context.own_messages().find(|message| message.ack.is_none());
            open.map(|message| context.describe(message))
        },
    )
}
