//! Checkers for the chat's safety and liveness properties, which use only the history. docs/reference/chat.md and
//! docs/reference/checks.md define the promises P1 to P9 that they cite.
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
    self, CheckReport, Examination, ack_latency, acked_share, common_rows, fault_effective,
    nodes_alive, outages, traffic,
};
use crate::plan::Plan;
use crate::saved::history::HistoryEnding;
use crate::saved::result::{CheckId, CheckResult, RunResult};
use paxosctl_judge::parallel::{available_threads, in_order};

/// A check, which may produce no result or several.
type CheckFn = for<'c> fn(&'c ChatContext) -> Vec<CheckReport<'c>>;

/// Safety checks, which always run.
const SAFETY_CHECKS: [CheckFn; 22] = [
    |context| reports([agreement::check(context)]),
    |context| reports([acked_present::check(context)]),
    |context| reports([no_duplicates::check(context)]),
    |context| reports([nothing_invented::check(context)]),
    |context| reports([real_time_order::check(context)]),
    |context| reports([client_order::check(context)]),
    |context| reports([prefix::check(context)]),
    |context| reports([pages::check(context)]),
    |context| reports([reads::check(context)]),
    |context| reports([sessions::check(context)]),
    |context| reports([ack_majority::check(context)]),
    |context| reports([chosen_majority::check(context)]),
    |context| reports([ballots::check(context)]),
    |context| reports([promises::check(context)]),
    |context| reports([proposals::check(context)]),
    |context| reports([one_value::check(context)]),
    |context| reports([acceptor_durability::check(context)]),
    |context| reports([chosen_index::check(context)]),
    |context| reports(failed_disk::check(context)),
    |context| reports([voters::check(context)]),
    |context| reports(members::check(context)),
    |context| reports([nodes_alive::check(context, context.history.nodes.len())]),
];

/// Liveness checks, which are skipped for an interrupted run.
const LIVENESS_CHECKS: [CheckFn; 12] = [
    |context| reports([convergence::check(context)]),
    |context| reports(seen_by::check(context)),
    |context| reports(learned::check(context)),
    |context| reports(check_acked_share(context)),
    |context| check_outages(context, CheckId::Unavailable),
    |context| {
        reports(ack_latency::check(
            context,
            ack_latency::once_each(&context.latencies()),
            context.requests(),
        ))
    },
    |context| check_outages(context, CheckId::Recovered),
    |context| reports(no_ack_during::check(context)),
    |context| reports(nothing_chosen_during::check(context)),
    |context| reports(told_no_majority::check(context)),
    |context| reports(rerouted::check(context)),
    |context| {
        let traffic = traffic::check(
            context,
            context.requests(),
            "",
            stalled_loads::stalled(context),
        );
        reports([fault_effective::check(context, context), traffic])
    },
];

fn reports<'c>(checks: impl IntoIterator<Item = CheckResult>) -> Vec<CheckReport<'c>> {
    checks.into_iter().map(CheckReport::from).collect()
}

/// Checks a run's history against its plan.
pub fn check_run(history: &ChatHistory, plan: &Plan) -> RunResult {
    examine(&ChatContext::new(history, plan), &mut |_, _| {}).conclude()
}

/// Runs all checks, and calls `took` with the name and duration of each part. The parts of a long run are checked in
/// parallel.
pub fn examine<'a>(
    context: &'a ChatContext,
    took: &mut dyn FnMut(&str, Duration),
) -> Examination<'a> {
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
    let mut reports = Vec::new();
    for (done, check_took) in parts {
        let TaskResult::Checks(results) = done else {
            unreachable!("only the first part makes rows");
        };
        if let Some(first) = results.first() {
            took(&first.property, check_took);
        }
        reports.extend(results);
    }
    took("the report's rows", rows_took);
    if history.ending == HistoryEnding::Complete && reports.iter().all(|report| report.passes()) {
        result
            .notes
            .extend(traffic::unexercised_note(context, context.requests()));
    }
    let mut examination = Examination::new(context, result, reports);
    (examination.case.disturbances).extend(total_loss::disturbance(history));
    examination.add_common_disturbances(context, None, Vec::new());
    examination
}

/// Result of one parallel task.
enum TaskResult<'c> {
    Checks(Vec<CheckReport<'c>>),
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
        ..common_rows(context)
    }
}

fn check_outages<'c>(context: &'c ChatContext, check: CheckId) -> Vec<CheckReport<'c>> {
    let limits = Limit::all(context.plan).filter(|limit| limit.check() == check);
    limits
        .map(|limit| outages::check(context, limit, &outage_scopes::evidence(context, limit)))
        .collect()
}

fn check_acked_share(context: &ChatContext) -> Option<CheckResult> {
    let acked = context.own_messages().filter(|m| m.ack.is_some()).count() as u64;
    acked_share::check(
        context,
        context.request_noun,
        (acked, context.own_messages().count() as u64),
        || {
            let open = context.own_messages().find(|message| message.ack.is_none());
            open.map(|message| context.describe(message))
        },
    )
}
