//! Checks the run of an external system from its history alone. One property per file.

mod agreement;
mod allowed_exits;
mod assertions;
mod broadcast_cost;
mod claimed;
mod clock_skew;
mod commands;
mod context;
mod convergence;
mod damage;
mod data_spans_fault;
mod digests;
mod error_limit;
mod error_rate;
mod events;
mod expected_read;
mod fault_impact;
mod fixed_addresses;
mod forbidden_events;
mod forced_stops;
mod growth;
mod idle_keys;
mod ignored_keys;
mod imported;
mod joins;
mod load_exits;
mod load_limits;
mod load_outages;
mod load_restarts;
mod load_services;
mod loss;
mod omitted_faults;
mod outage_scopes;
mod reads_observed;
mod resets;
mod restores;
mod routes;
mod rows;
mod services;
mod sidecar_exits;
mod storage;
mod transactions;
mod unmatched_answer;
mod watch;
mod write_stall;

pub use context::Context;
pub use imported::judge_operations;

use paxosctl_judge::workloads;
use paxosctl_judge::workloads::OpKind;
use paxosctl_text::{count, timestamp};

use super::OpHistory;
use crate::check::outages::{self, Evidence, Limit};
use crate::check::{
    self, CheckReport, Disturbance, EvidenceGap, Examination, Relevance, ack_latency, acked_share,
    common_rows, fault_effective, nodes_alive, traffic,
};
use crate::plan::{Plan, TrafficAction};
use crate::saved::history::HistoryEnding;
use crate::saved::result::ReasonCode::{
    FailedFast, FinalReads, KeysUnread, TooManyErrors, WritesStalled,
};
use crate::saved::result::{
    CheckId, CheckResult, Conclusion, FaultRow, OpDamage, Outcome, RunResult,
};
use crate::system::Claim;
use crate::workload::{ModelExt, SessionState, Workload};

/// Checks a run against its plan.
pub fn judge(history: &OpHistory, plan: &Plan) -> RunResult {
    judge_context(&Context::new(history, plan))
}

/// Like [`judge`], with a context that the caller can reuse.
pub fn judge_context(context: &Context) -> RunResult {
    examine(context).conclude()
}

/// Runs all checks, and collects what else bears on the verdict.
pub fn examine<'a>(context: &'a Context) -> Examination<'a> {
    let limits =
        Limit::all(context.plan).map(|limit| (limit, outage_scopes::evidence(context, limit, &[])));
    let limits = Vec::from_iter(limits);
    let first_limit = limits.first().map(|(_, evidence)| evidence);
    let mut rows = report_rows(context, first_limit);
    let mut reports = Vec::from_iter(
        safety_checks(context, &rows)
            .into_iter()
            .map(CheckReport::from),
    );
    // Liveness is not checked in an interrupted run.
    if is_complete(context) {
        reports.extend(liveness_checks(context, &limits));
        digests::mention_divergence(context, &mut reports);
    } else if context.circumstances.failed_fast {
        let reason = "the run ended early, after a violation (`fail_fast`)";
        let conclusion = Conclusion::Inconclusive(FailedFast);
        reports.push(CheckResult::new(CheckId::Settled, conclusion, reason.to_owned()).into());
    }
    rows.notes = notes(context, limits.first(), &reports);
    let mut gaps = gaps(context, &reports);
    let storage = storage::check(context, &reports);
    let storage_disturbance = storage.as_ref().and_then(storage::disturbance);
    let conditions = [
        storage,
        clock_skew::check(context),
        events::check(context, &rows.events),
    ];
    for condition in conditions.into_iter().flatten() {
        reports.push(condition.check.into());
        gaps.extend(condition.gaps);
    }

    let mut examination = Examination::new(context, rows, reports);
    examination.case.gaps = gaps;
    examination
        .case
        .disturbances
        .extend(disturbances(context).chain(storage_disturbance));
    examination.add_common_disturbances(
        context,
        final_reads_end_us(context),
        definite_limits(context),
    );
    examination
}

/// A check of the test's own conditions. It is never violated, and leaves it to its gaps to prevent a pass.
struct Condition {
    check: CheckResult,
    gaps: Vec<EvidenceGap>,
}

fn is_complete(context: &Context) -> bool {
    context.history.ending == HistoryEnding::Complete
}

fn safety_checks(context: &Context, rows: &RunResult) -> Vec<CheckResult> {
    let mut checks = workload(context);
    mention_recreation(context, &mut checks);
    checks.extend(commands::checks(context));
    checks.extend(load_exits::checks(context));
    let processes = context.history.header.servers.len() + context.history.asked.clients.len();
    checks.push(nodes_alive::check(context, processes));
    checks.extend(forbidden_events::check(context, &rows.panics));
    checks.extend(assertions::check(context, &rows.assertions));
    checks
}

fn disturbances<'a>(context: &'a Context) -> impl Iterator<Item = Disturbance<'a>> {
    let disturbances = [
        convergence::unstarted_voter(context),
        sidecar_exits::disturbance(context),
        fixed_addresses::disturbance(context),
        omitted_faults::disturbance(context),
        unmatched_answer::disturbance(context),
    ];
    disturbances.into_iter().flatten()
}

fn gaps(context: &Context, reports: &[CheckReport]) -> Vec<EvidenceGap> {
    let mut gaps = Vec::from_iter(unmatched_answer::gap(context, reports));
    if is_complete(context) {
        gaps.extend(joins::gap(context));
        gaps.extend(restores::gaps(context));
        gaps.extend(traffic_shortfall(context));
        gaps.extend(claimed::gap(
            context,
            reports.iter().map(|report| &report.result),
        ));
    }
    gaps
}

fn notes(
    context: &Context,
    first_limit: Option<&(Limit, Evidence)>,
    reports: &[CheckReport],
) -> Vec<String> {
    let mut notes = allowed_exits::notes(context);
    notes.extend(forced_stops::notes(context));
    notes.extend(commands::notes(context));
    notes.extend(restores::notes(context));
    let assumed = &context.circumstances.assumed_ready;
    if !assumed.is_empty() {
        notes.push(format!(
            "{} counted as ready after a restart only by running for 3 s, so a later failure to start may be missed; set `ready`, such as {{prints: started}}",
            paxosctl_text::sanitize(&assumed.join(", "))
        ));
    }
    if context.circumstances.has_unobserved_children {
        notes.push(
            "the crashes of child processes were not observed, which needs Linux 6.15 and seccomp"
                .to_owned(),
        );
    }
    if !is_complete(context) {
        return notes;
    }
    if let Some((limit, evidence)) = first_limit {
        let mut holding = reports
            .iter()
            .filter(|report| report.outcome == Outcome::Holds);
        if holding.any(|report| report.id() == CheckId::Unavailable) {
            notes.extend(outages::excused_note(context, *limit, evidence));
        }
        notes.extend(outages::unprobed_note(context, evidence));
    }
    notes.extend(convergence::untested_writes_note(context));
    notes.extend(load_services::notes(context));
    notes.extend(load_limits::refusals_note(context));
    notes.extend(joins::notes(context));
    notes.extend(services::stuck_clients_note(context));
    if commands::are_operations_complete(context) && reports.iter().all(|report| report.passes()) {
        let writes = (context.own_ops()).filter(|it| outage_scopes::stores(context, it));
        notes.extend(traffic::unexercised_note(
            context,
            writes.map(|it| context.request(it)),
        ));
    }
    notes
}

/// The result without its checks, notes and verdict.
fn report_rows(context: &Context, first_limit: Option<&Evidence>) -> RunResult {
    let groups = rows::groups(context);
    RunResult {
        replicas: rows::servers(context),
        faults: fault_rows(context, first_limit),
        traffic: rows::traffic(context),
        clients: rows::clients(context),
        errors: rows::errors(context),
        assertions: assertions::rows(context),
        panics: forbidden_events::panics(context),
        longest_delay: check::deviation::longest_delay(context),
        overrides: crate::plan::overrides(context.plan),
        write_stall: write_stall::find(context),
        has_closing_write: write_stall::has_closing_write(context),
        leader_keys: rows::leader_keys(context, &groups),
        groups,
        events: events::counts(context),
        ..common_rows(context)
    }
}

fn fault_rows(context: &Context, first_limit: Option<&Evidence>) -> Vec<FaultRow> {
    let mut faults = check::fault_rows(context, context);
    if let Some(evidence) = first_limit {
        outages::time_recoveries(evidence, &mut faults);
    }
    storage::annotate(context, &mut faults);
    clock_skew::annotate(context, &mut faults);
    check::deviation::annotate(context, &mut faults);
    rows::add_presumed_leaders(context, &mut faults);
    faults
}

/// The end of the final reads, if digests or final polls followed them.
fn final_reads_end_us(context: &Context) -> Option<u64> {
    let operations = context.history.asked.operations.iter().rev();
    let polls = operations.take_while(|it| {
        context.plan.workload.spec().session == SessionState::Watches
            && it.function == OpKind::Poll
            && context.workload.is_final(it)
    });
    let digests = context.circumstances.digests.iter().map(|it| it.from_us);
    digests.chain(polls.map(|it| it.called_us)).min()
}

/// Adds to the first violation of each check that a whole stream, table or queue was lost.
fn mention_recreation(context: &Context, checks: &mut [CheckResult]) {
    let Some(recreation) = context.history.circumstances.recreations.first() else {
        return;
    };
    for violation in checks.iter_mut().filter_map(|it| it.violations.first_mut()) {
        violation.message += &format!("; {recreation}");
    }
}

/// The gap of a run that tested next to nothing. Failing operations may be the cause that a check had nothing to compare.
fn traffic_shortfall(context: &Context) -> Option<EvidenceGap> {
    if !commands::are_operations_complete(context) {
        return None;
    }
    let gap = |reason, text: Option<String>| {
        Some(EvidenceGap {
            check: CheckId::Traffic,
            reason,
            text: text?,
            relevance: Relevance::IfChecksAreVacuous,
        })
    };
    let faults_us = context.history.fault_intervals_us();
    gap(
        TooManyErrors,
        error_rate::excess(context, faults_us.clone()),
    )
    .or_else(|| gap(FinalReads, reads_observed::unanswered_final_reads(context)))
    .or_else(|| gap(KeysUnread, reads_observed::unread_registers(context)))
    .or_else(|| gap(TooManyErrors, error_rate::unwritten_key(context, faults_us)))
    .or_else(|| gap(WritesStalled, write_stall::unresolved(context)))
}

/// The checks that the workload's model and the system's claim require.
fn workload(context: &Context) -> Vec<CheckResult> {
    let model = context.plan.workload;
    let mut checks = match model.has_transactions() {
        true => transactions::check(context),
        false => Vec::new(),
    };
    // Maelstrom nodes get no final reads for transactions.
    if model.has_transactions() && context.plan.system.maelstrom().is_some() {
        return checks;
    }
    let mut found = operations(context, &Workload::Planned(model)).into_iter();
    if model.spec().checks.replaces_data {
        checks.extend(
            found
                .next()
                .map(|first| data_spans_fault::require_spanning_data(context, first)),
        );
    }
    // If a stale read is an anomaly, `isolation` already reports a replica that diverges.
    let is_redundant = model.has_transactions() && context.claim.forbids_stale_transactions();
    checks.extend(found.filter(|check| !is_redundant || check.id() != CheckId::Agreement));
    checks
}

/// The checks that use only the operations.
fn operations(context: &Context, workload: &Workload) -> Vec<CheckResult> {
    if let Some(check) = ignored_keys::check(context) {
        return vec![check];
    }
    if workload.model().spec().session == SessionState::Watches {
        return watch::check(context);
    }
    let has_consumers = workload.model().spec().session == SessionState::Consumer
        && context.plan.system.maelstrom().is_none()
        && !workloads::kafka::has_positioned_polls(&context.history.asked);
    let check_view = |view: &workloads::Context| match context.claim {
        claim if has_consumers => {
            let mut found = workloads::kafka::check(view);
            found.retain(|found| {
                claim != Claim::AtLeastOnce || CheckId::named(found.property) != CheckId::Doubled
            });
            found
        }
        Claim::Ordered(order) => workloads::check_sessions(view, order),
        Claim::AtLeastOnce => workloads::check_at_least_once(view, workload),
        _ => workloads::check(view, workload),
    };
    let found =
        workloads::check_across_restores(&context.workload, &context.restores(), check_view);
    let checks = found.into_iter().map(|found| {
        let mut check = context.to_check(found);
        if check.id() == CheckId::Agreement {
            agreement::require_two_servers(context, &mut check);
        }
        check
    });
    checks.collect()
}

fn liveness_checks<'a>(context: &'a Context, limits: &[(Limit, Evidence)]) -> Vec<CheckReport<'a>> {
    let check_limit = |check| {
        let (limit, evidence) = limits.iter().find(|it| it.0.check() == check)?;
        Some(outages::check(context, *limit, evidence))
    };
    let requests = context
        .service_ops()
        .map(|(_, op)| context.history.open_request(op, op.returned_us));
    let latencies = ack_latency::check(
        context,
        load_limits::latencies(context).iter().copied(),
        requests,
    );
    let mut reports = vec![convergence::check(context)];
    reports.extend(digests::check(context));
    reports.extend(expected_read::check(context).map(CheckReport::from));
    reports.extend(check_acked_share(context).map(CheckReport::from));
    reports.extend(check_limit(CheckId::Unavailable));
    let costs = latencies.into_iter().chain(broadcast_cost::check(context));
    reports.extend(costs.map(CheckReport::from));
    reports.extend(check_limit(CheckId::Recovered));
    let mut checks = Vec::from_iter(error_limit::check(context));
    checks.extend(growth::checks(context));
    checks.extend(no_ack_during(context));
    checks.push(fault_effective::check(context, context));
    let reasons = reads_observed::no_reads_reason(context).into_iter();
    let reasons = reasons.chain(unacknowledged_loads(context));
    let unanswered = reads_observed::unanswered_requests(context);
    let requests = context.own_ops().map(|it| context.request(it));
    let of_operations = || traffic::check(context, requests, &unanswered, reasons);
    checks.push(commands::traffic(context, of_operations));
    reports.extend(checks.into_iter().map(CheckReport::from));
    reports
}

fn check_acked_share(context: &Context) -> Option<CheckResult> {
    context.plan.expect.acked?;
    let sample = load_limits::acked_sample(context);
    let share = (sample.total - sample.errors, sample.total);
    acked_share::check(context, sample.unit, share, || sample.first_error)
}

/// The limits that the prompt errors alone exceed, so that no overload excuses them.
fn definite_limits(context: &Context) -> Vec<CheckId> {
    let (expect, mut checks) = (&context.plan.expect, Vec::new());
    if (expect.acked)
        .is_some_and(|share| 1.0 - load_limits::acked_sample(context).prompt_rate() < share)
    {
        checks.push(CheckId::Acked);
    }
    if (expect.error_rate).is_some_and(|limit| error_limit::sample(context).0.prompt_rate() > limit)
    {
        checks.push(CheckId::ErrorRate);
    }
    checks
}

/// Checks that no request is acknowledged while a selected fault is active (`expect: no_ack_during`, P4).
fn no_ack_during(context: &Context) -> Option<CheckResult> {
    let indexes: Vec<u32> = context
        .service_ops()
        .map(|(index, _)| index as u32)
        .collect();
    let called_us = indexes
        .iter()
        .map(|&index| context.workload.operation(index).called_us);
    check::during_fault::check(
        context,
        (CheckId::NoAckDuring, "were acknowledged during the fault"),
        &context.plan.expect.no_ack_during,
        &called_us.collect::<Vec<u64>>(),
        |index, to_us| {
            let operation = context.workload.operation(indexes[index]);
            (operation.is_ok() && operation.returned_us < to_us).then_some(operation)
        },
        |index, operation, injection| {
            let message = format!(
                "{} was acknowledged at {}, during {}",
                context.workload.describe_op(operation),
                timestamp(operation.returned_us),
                injection.describe()
            );
            context.mark(&[indexes[index]], OpDamage::Other);
            context.violation(message, &[indexes[index]])
        },
    )
}

/// Describes the loads that got no acknowledgement although one was due.
fn unacknowledged_loads(context: &Context) -> Vec<String> {
    let history = context.history;
    let mut requests = vec![0_u64; history.asked.clients.len()];
    let mut none_acked = vec![true; history.asked.clients.len()];
    for (_, operation) in context.service_ops() {
        let client = history.asked.client_index(operation) as usize;
        requests[client] += 1;
        none_acked[client] &= !operation.is_ok();
    }
    let loads = context
        .plan
        .traffic
        .iter()
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Load { name, .. } => history
                .asked
                .clients
                .iter()
                .position(|client| client == name),
            _ => None,
        });
    loads
        .filter(|&client| none_acked[client] && requests[client] > 0)
        .filter(|&client| context.was_response_due(client as u32))
        .map(|client| {
            let requests = count(requests[client], "operation");
            let name = &history.asked.clients[client];
            format!("{name} invoked {requests}, and none was acknowledged")
        })
        .collect()
}
