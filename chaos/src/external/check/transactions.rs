//! The `isolation` check: transactions show no anomaly that the plan's isolation level forbids. See
//! [`paxosctl_judge::txn`].

use paxosctl_judge::OrderBy;
use paxosctl_judge::txn::{self, AnomalyReport, Expected, Judgement, Level, Verdict};
use paxosctl_judge::workloads::{Amount, NEVER, Operation};
use paxosctl_text::{count, sanitize, timestamp};
use serde_json::{Value as Json, json};

use super::context::Context;
use crate::check::Findings;
use crate::saved::history::operation_error::transaction_mismatch;
use crate::saved::result::anomalies::{anomaly_amount, explain_example};
use crate::saved::result::{CheckId, CheckResult, OpDamage, ReasonCode, Violation, ViolationKind};
use crate::system::Claim;
use crate::workload::{Model, Outcome};

/// Memory limit of the check.
const MAX_BYTES: usize = 4 << 30;

pub(crate) fn check(context: &Context) -> Vec<CheckResult> {
    let mut findings = Findings::new(context, CheckId::Isolation);
    let model = match context.plan.workload {
        Model::RwRegister => txn::Model::RwRegister,
        _ => txn::Model::ListAppend,
    };
    let events = events(context);
    if events.is_empty() {
        return vec![findings.skipped("no transaction was invoked")];
    }
    report_mismatches(context, &mut findings);
    let history = match txn::read(&to_jepsen_lines(context, &events)[..], model, MAX_BYTES) {
        Ok(history) => history,
        Err(error) => {
            // A node's response is not a valid transaction.
            let message = format!("a response is not a valid transaction: {error}");
            findings.violate(|| invalid_response(message, None));
            return vec![findings.finish(0, String::new())];
        }
    };
    let expected = expected(context);
    let result = txn::judge(&history, &expected);
    if result.verdict == Verdict::Unknown {
        let reason = result.undecided.clone().unwrap_or_default();
        findings.undecided(
            ReasonCode::of_transactions(&result, history.comparisons()),
            reason,
        );
    }
    for found in result.anomalies.iter().filter(|found| found.forbidden) {
        findings.violate(|| to_violation(context, found, &events));
    }
    if let Some(amount) = anomaly_amount(&result) {
        findings.set_amount(amount);
    }
    let transactions = count(result.transactions as u64, "transaction");
    let levels: Vec<&str> = expected.levels.iter().map(|level| level.name()).collect();
    let isolation = findings.finish(
        history.comparisons(),
        format!("{transactions}, {}", levels.join(", ")),
    );
    [isolation]
        .into_iter()
        .chain(check_expected_anomalies(context, &result))
        .collect()
}

/// Reports the first response that does not match its request, and the number of others. For a Maelstrom node that is a
/// violation; otherwise the client may be at fault, so it is inconclusive.
fn report_mismatches(context: &Context, findings: &mut Findings) {
    let values = &context.history.asked.values;
    let reason = |operation: &Operation| match values.json(operation.error) {
        Json::String(error) => transaction_mismatch(&error).map(str::to_owned),
        _ => None,
    };
    let operations = context.history.asked.operations.iter();
    let unknown = operations.filter(|operation| operation.outcome == Outcome::Unknown);
    let mut mismatches = unknown.filter_map(|operation| Some((operation, reason(operation)?)));
    let Some((first, reason)) = mismatches.next() else {
        return;
    };
    let more = mismatches.count() as u64;
    let others = match more {
        0 => String::new(),
        more => format!(" (and {} more)", count(more, "such answer")),
    };
    let client = context.workload.process_name(first.process);
    let message = format!("{client} got {}{others}", sanitize(&reason));
    match context.plan.system.maelstrom() {
        Some(_) => {
            findings.violate(|| invalid_response(message, Some(first.returned_us)));
            findings.set_amount(Amount::new(
                more + 1,
                "response",
                "did not match the transaction",
            ));
        }
        None => findings.undecided(ReasonCode::MalformedResponse, message),
    }
}

fn invalid_response(message: String, at_us: Option<u64>) -> Violation {
    Violation {
        message,
        kind: ViolationKind::InvalidResponse,
        at_us,
        ..Violation::default()
    }
}

/// Checks that the anomalies found are exactly those in `expect: anomalies`.
fn check_expected_anomalies(context: &Context, result: &Judgement) -> Option<CheckResult> {
    let wanted = &context.plan.expect.anomalies;
    // In an unfinished run, an expected anomaly could still have occurred.
    if wanted.is_empty() || !context.workload.end.is_complete {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::Anomalies);
    let forbidden = result.anomalies.iter().filter(|found| found.forbidden);
    let found: Vec<String> = forbidden.map(|found| found.anomaly.name()).collect();
    for missing in wanted.iter().filter(|name| !found.contains(name)) {
        findings.violate_with(None, || format!("the expected {missing} did not occur"));
    }
    for other in found.iter().filter(|name| !wanted.contains(name)) {
        findings.violate_with(None, || format!("{other} occurred, but was not expected"));
    }
    findings.count_as(None, "anomaly type", "differed from `expect: anomalies`");
    Some(findings.finish((wanted.len() + found.len()) as u64, found.join(", ")))
}

fn expected(context: &Context) -> Expected {
    let levels: Vec<Level> = match (context.plan.system.maelstrom(), context.plan.claims) {
        // Maelstrom nodes declare their own levels; the default is the strictest.
        (Some(spec), None | Some(Claim::Linearizable | Claim::Durable)) => {
            let names = spec.consistency.iter();
            names.filter_map(|name| Level::named(name)).collect()
        }
        _ => match context.claim {
            Claim::Isolation(level) => vec![level],
            _ => Vec::new(),
        },
    };
    let mut expected = Expected::default();
    if !levels.is_empty() {
        expected.levels = levels;
    }
    expected
}

/// A call, or a return.
struct Event {
    /// Time in microseconds, and a tie-breaker.
    at: (u64, u32),
    is_return: bool,
    /// Index of the operation.
    index: u32,
}

/// All calls and returns in time order. At equal times, calls sort before returns, except that a process's call follows
/// its previous return.
fn events(context: &Context) -> Vec<Event> {
    let mut events = Vec::new();
    let mut free = vec![(0, 0); context.history.asked.processes.len()];
    for (index, operation) in (0..).zip(&context.history.asked.operations) {
        let mut add = |at, is_return| {
            events.push(Event {
                at,
                is_return,
                index,
            });
        };
        let free = &mut free[operation.process as usize];
        let called = (operation.called_us, 0).max(*free);
        add(called, false);
        if operation.returned_us != NEVER {
            let returned = (operation.returned_us, 1).max((called.0, called.1 + 1));
            add(returned, true);
            *free = (returned.0, returned.1 + 1);
        }
    }
    events.order_by(|event| event.at);
    events
}

/// Serializes the events as a Jepsen history in JSON lines.
fn to_jepsen_lines(context: &Context, events: &[Event]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for event in events {
        let operation = context.workload.operation(event.index);
        let kind = match (event.is_return, operation.outcome) {
            (false, _) => "invoke",
            (true, Outcome::Ok) => "ok",
            (true, Outcome::Fail) => "fail",
            (true, Outcome::Unknown) => "info",
        };
        let mut value = context.history.asked.values.json(operation.value);
        if !event.is_return {
            clear_read_results(&mut value);
        }
        let line = json!({
            "type": kind, "process": operation.process, "f": "txn", "value": value,
            "time": event.at.0 * 1000,
        });
        bytes.extend_from_slice(paxosctl_judge::interner::to_text(&line).as_bytes());
        bytes.push(b'\n');
    }
    bytes
}

/// Restores a transaction's request by clearing the results of its reads.
fn clear_read_results(transaction: &mut Json) {
    for step in transaction.as_array_mut().into_iter().flatten() {
        if step[0] == "r" && step.get(2).is_some() {
            step[2] = Json::Null;
        }
    }
}

/// Converts an anomaly and its smallest example to a violation.
fn to_violation(context: &Context, found: &AnomalyReport, events: &[Event]) -> Violation {
    let index = |line: u32| events[line as usize - 1].index;
    let summary = explain_example(&found.example, &|summary| {
        let operation = context.workload.operation(index(summary.called_line));
        let client = context.workload.process_name(operation.process);
        format!("{client} at {}", timestamp(operation.called_us))
    });
    let transactions = found.example.transactions.iter();
    let indexes: Vec<u32> = transactions
        .map(|summary| index(summary.called_line))
        .collect();
    let message = format!(
        "{}, {}:\n{}",
        found.anomaly.name(),
        found.meaning,
        summary.join("\n")
    );
    context.mark(&indexes, OpDamage::Other);
    Violation {
        kind: ViolationKind::Anomaly {
            name: found.anomaly.name(),
        },
        ..context.violation(message, &indexes)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::external::tests::{outcome, synthetic_run};
    use crate::saved::history::Line;
    use crate::saved::result::Outcome;
    use crate::system::Claim;
    use crate::workload::{self, Model};

    const WRITTEN: &str = r#"
ann 10..40 txn [["append","x",1]]
bob 50..60 txn [["append","x",2]]
"#;

    #[test]
    fn transactions_that_nobody_read_prove_nothing() {
        let read = format!("{WRITTEN}cyd 70..80 txn [[\"r\",\"x\",[1,2]]]\n");
        for (script, wanted) in [(WRITTEN, Outcome::Inconclusive), (&read, Outcome::Holds)] {
            let result = synthetic_run(Model::ListAppend, Claim::Durable, script).check();
            assert_eq!(outcome(&result, "isolation"), Some(wanted), "{script}");
        }
    }

    #[test]
    fn mismatched_response_is_reported() {
        let mut run = synthetic_run(Model::ListAppend, Claim::Durable, WRITTEN);
        let request = json!([["append", "x", 1]]);
        let reason =
            paxosctl_judge::txn::answer(&request, Some(json!([]))).expect_err("it is none");
        let responses = run.lines.iter_mut().filter_map(|line| match line {
            Line::Return(response) => Some(response),
            _ => None,
        });
        for response in responses.take(1) {
            (response.outcome, response.error) = (workload::Outcome::Unknown, Some(reason.clone()));
        }
        let result = run.check();
        let isolation = result
            .checks
            .iter()
            .find(|check| check.property == "isolation");
        let expected = r#"ann got no answer to the transaction [["append","x",1]]: []"#;
        let summary = &isolation.expect("a check").evidence;
        assert!(summary.contains(expected), "{summary}");
    }
}
