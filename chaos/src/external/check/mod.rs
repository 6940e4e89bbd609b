//! Checks the run of an external system from its history alone. One property per file.

mod agreement;
mod allowed_exits;
mod assertions;
mod broadcast_cost;
pub(crate) mod claimed;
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
mod growth;
mod idle_keys;
mod ignored_keys;
mod joins;
mod loss;
mod omitted_faults;
mod outage_scopes;
mod reads_observed;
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
pub use error_rate::{is_connection_error, is_error_response};

use paxosctl_judge::workloads;
use paxosctl_judge::workloads::OpKind;
use paxosctl_text::{count, timestamp};

use super::OpHistory;
use crate::check::outages::{self, Evidence, Limit};
use crate::check::{
    self, Doubt, ack_latency, acked_share, decide_verdict, empty_result, fault_effective,
    nodes_alive, traffic,
};
use crate::plan::{Plan, TrafficAction};
use crate::saved::history::HistoryEnding;
use crate::saved::result::ReasonCode::{
    FailedFast, FinalReads, KeysUnread, NothingCompared, TooManyErrors, WritesStalled,
};
use crate::saved::result::{CheckId, CheckResult, Conclusion, OpDamage, Outcome, RunResult};
use crate::system::Claim;
use crate::workload::{Model, ModelExt, SessionState, Workload};

/// Checks a run against its plan.
pub fn judge(history: &OpHistory, plan: &Plan) -> RunResult {
    judge_context(&Context::new(history, plan))
}

/// Like [`judge`], with a context that the caller can reuse.
pub fn judge_context(context: &Context) -> RunResult {
    let mut checks = workload(context);
    mention_recreation(context, &mut checks);
    checks.extend(commands::checks(context));
    let processes = context.history.header.servers.len() + context.history.asked.clients.len();
    checks.push(nodes_alive::check(context, processes));
    let panics = forbidden_events::panics(context);
    checks.extend(forbidden_events::check(context, &panics));
    let assertions = assertions::rows(context);
    checks.extend(assertions::check(context, &assertions));
    let mut doubts = Vec::new();
    let limits =
        Limit::all(context.plan).map(|limit| (limit, outage_scopes::evidence(context, limit, &[])));
    let limits = Vec::from_iter(limits);
    let mut notes = allowed_exits::notes(context);
    notes.extend(commands::notes(context));
    notes.extend(restores::notes(context));
    if context.circumstances.has_unobserved_children {
        notes.push(
            "the crashes of child processes were not observed, which needs Linux 6.15 and seccomp"
                .to_owned(),
        );
    }
    // Liveness is not checked in an interrupted run.
    if context.history.ending == HistoryEnding::Complete {
        checks.push(convergence::check(context));
        checks.extend(liveness_checks(context, &limits));
        digests::mention_divergence(context, &mut checks);
        doubts.extend(convergence::doubt(context));
        doubts.extend(sidecar_exits::doubts(context, &checks));
        notes.extend(
            limits
                .first()
                .and_then(|(_, evidence)| outages::unprobed_note(context, evidence)),
        );
        notes.extend(convergence::untested_writes_note(context));
        doubts.extend(joins::doubt(context));
        doubts.extend(restores::doubts(context));
        notes.extend(joins::notes(context));
        notes.extend(services::stuck_clients_note(context));
        // Failing operations may be the cause that a check had nothing to compare.
        let has_operations = commands::are_operations_complete(context);
        let is_open = |check: &CheckResult| check.passes() || check.is_vacuous();
        if has_operations && checks.iter().all(is_open) {
            doubts.extend(traffic_shortfall(context));
        }
        if would_pass(&checks) {
            doubts.extend(claimed::doubt(
                &checks,
                context.plan.workload,
                context.claim,
            ));
        }
        if has_operations && would_pass(&checks) {
            let writes = context
                .own_ops()
                .filter(|it| outage_scopes::stores(context, it));
            notes.extend(traffic::unexercised_note(
                context,
                writes.map(|it| context.request(it)),
            ));
        }
    } else if context.circumstances.failed_fast {
        let reason = "the run ended early, after a violation (`fail_fast`)";
        let conclusion = Conclusion::Inconclusive(FailedFast);
        checks.push(CheckResult::new(
            CheckId::Settled,
            conclusion,
            reason.to_owned(),
        ));
    }
    doubts.extend(fixed_addresses::doubts(context, &checks));
    doubts.extend(omitted_faults::doubts(context, &checks));
    doubts.extend(unmatched_answer::doubts(context, &checks));
    let mut faults = check::fault_rows(context, context);
    if let Some((_, evidence)) = limits.first() {
        outages::time_recoveries(evidence, &mut faults);
    }
    storage::annotate(context, &mut faults);
    clock_skew::annotate(context, &mut faults);
    check::deviation::annotate(context, &mut faults);
    rows::add_presumed_leaders(context, &mut faults);
    let mut result = RunResult {
        replicas: rows::servers(context),
        faults,
        notes,
        traffic: rows::traffic(context),
        clients: rows::clients(context),
        errors: rows::errors(context),
        ..empty_result(context)
    };
    result.assertions = assertions;
    result.panics = panics;
    result.longest_delay = check::deviation::longest_delay(context);
    result.overrides = crate::plan::overrides(context.plan);
    result.write_stall = write_stall::find(context);
    result.has_closing_write = write_stall::has_closing_write(context);
    result.groups = rows::groups(context);
    result.leader_keys = rows::leader_keys(context, &result.groups);
    result.extend(checks);

    check::doubt::qualify(
        context,
        context,
        final_reads_end_us(context),
        &mut result,
        doubts,
    );
    result.extend(storage::check(context, &result.checks));
    result.extend(clock_skew::check(context, &result.checks));
    result.events = events::counts(context);
    decide_verdict(&mut result, &context.history.course, context.plan);
    if let Some(check) = events::check(context, &result) {
        result.add(check, &context.history.course, context.plan);
    }
    result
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

/// Blocks the pass of a run that tested next to nothing. A run that does not pass has a better reason.
fn traffic_shortfall(context: &Context) -> Option<Doubt> {
    let doubt = |code, text: Option<String>| Some(Doubt::blocking(code, "traffic", text?));
    let faults_us = context.history.fault_intervals_us();
    doubt(
        TooManyErrors,
        error_rate::excess(context, faults_us.clone()),
    )
    .or_else(|| doubt(FinalReads, reads_observed::unanswered_final_reads(context)))
    .or_else(|| doubt(KeysUnread, reads_observed::unread_registers(context)))
    .or_else(|| doubt(TooManyErrors, error_rate::unwritten_key(context, faults_us)))
    .or_else(|| doubt(WritesStalled, write_stall::unresolved(context)))
}

fn would_pass(checks: &[CheckResult]) -> bool {
    checks.iter().all(CheckResult::passes)
}

/// Checks an imported history, of which only the operations and their workload are known. A history in which no
/// check made a comparison is inconclusive.
pub fn judge_operations(context: &Context, requested: &Workload) -> RunResult {
    let mut checks = match requested {
        Workload::Planned(_) => workload(context),
        Workload::Foreign(_) => operations(context, requested),
    };
    if context.plan.workload == Model::Counter
        && context.workload.is_linearizable()
        && !context.workload.is_run()
    {
        // `stale` checks every read, so no final read is needed (as in Jepsen's `counter` checker).
        let open = |check: &&mut CheckResult| {
            check.id() == CheckId::Lost && check.outcome == Outcome::Inconclusive
        };
        for check in checks.iter_mut().filter(open) {
            check.skip(check.evidence.clone());
        }
    }
    let mut doubts = Vec::new();
    let untested = |check: &CheckResult, text: &str| {
        Doubt::blocking(NothingCompared, &check.property, text.to_owned())
    };
    if checks
        .iter()
        .all(|check| check.outcome == Outcome::NotJudged)
    {
        // The reason of the first check is as good as any other.
        doubts.extend(checks.first().map(|first| untested(first, &first.evidence)));
    } else if let (Workload::Planned(model), true) = (requested, would_pass(&checks)) {
        doubts.extend(claimed::doubt(&checks, *model, context.claim));
    }
    // The other Jepsen checkers of sets judge a read whenever it was made.
    let needs_later_read =
        matches!(requested, Workload::Planned(_)) || requested.model() != Model::Set;
    if needs_later_read
        && doubts.is_empty()
        && would_pass(&checks)
        && claimed::reads_precede_writes(context)
    {
        let holding = checks
            .iter()
            .filter(|check| check.outcome == Outcome::Holds);
        doubts.extend(holding.map(|check| untested(check, "nothing was read after a write")));
    }
    check::doubt::apply(&mut checks, &doubts);
    if let Some(faults_us) = &context.exported_faults_us
        && would_pass(&checks)
    {
        let errors = error_rate::excess(context, faults_us.clone());
        let shortfall = errors
            .map(|text| (TooManyErrors, text))
            .or_else(|| Some((KeysUnread, reads_observed::unread_registers(context)?)));
        checks.extend(shortfall.map(|(code, text)| {
            CheckResult::new(CheckId::Traffic, Conclusion::Inconclusive(code), text)
                .with_comparisons(0)
        }));
    }
    let mut result = RunResult {
        traffic: rows::traffic(context),
        clients: rows::clients(context),
        errors: rows::errors(context),
        windows: Vec::new(),
        ..empty_result(context)
    };
    result.extend(checks);
    for violation in result
        .checks
        .iter_mut()
        .flat_map(|check| &mut check.violations)
    {
        // The faults that were active at that time are unknown.
        violation.at_us = None;
    }
    if !context.history.asked.is_timed() {
        for damage in result.damages_mut() {
            (damage.from_us, damage.to_us) = (None, None);
            (damage.observed_us, damage.first_observed_us) = (None, None);
        }
    }
    decide_verdict(&mut result, &context.history.course, context.plan);
    result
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

/// The liveness checks that follow `settled`.
fn liveness_checks(context: &Context, limits: &[(Limit, Evidence)]) -> Vec<CheckResult> {
    let check_limit = |check| {
        let (limit, evidence) = limits.iter().find(|it| it.0.check() == check)?;
        Some(outages::check(context, *limit, evidence))
    };
    let mut checks = Vec::from_iter(digests::check(context));
    checks.extend(expected_read::check(context));
    checks.extend(check_acked_share(context));
    checks.extend(check_limit(CheckId::Unavailable));
    let requests = context
        .service_ops()
        .map(|(_, op)| context.history.open_request(op, op.returned_us));
    checks.extend(ack_latency::check(context, &context.latencies(), requests));
    checks.extend(broadcast_cost::check(context));
    checks.extend(check_limit(CheckId::Recovered));
    checks.extend(error_limit::check(context));
    checks.extend(growth::checks(context));
    checks.extend(no_ack_during(context));
    checks.push(fault_effective::check(context, context));
    let reasons = reads_observed::no_reads_reason(context).into_iter();
    let reasons = reasons.chain(unacknowledged_loads(context));
    let unanswered = reads_observed::unanswered_requests(context);
    let requests = context.own_ops().map(|it| context.request(it));
    let of_operations = || traffic::check(context, requests, &unanswered, reasons);
    checks.push(commands::traffic(context, of_operations));
    checks
}

fn check_acked_share(context: &Context) -> Option<CheckResult> {
    let acked_count = context.service_ops().filter(|(_, op)| op.is_ok()).count();
    let share = (acked_count as u64, context.service_ops().count() as u64);
    acked_share::check(context, share, || {
        let mut open = context.service_ops().filter(|(_, op)| !op.is_ok());
        open.next().map(|(_, op)| context.workload.describe_op(op))
    })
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
