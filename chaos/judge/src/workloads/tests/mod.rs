//! Verdicts of the checks on small histories.

mod bank;
mod collections;
mod final_reads;
mod imported;
mod kafka;
mod locks;
mod long_fork;
mod numbers;
mod queues;
mod sessions;
mod vacuous;

use super::{
    Checked, Context, FinalReads, Imported, JepsenWorkload, Model, SessionOrder, Verdict, Workload,
    check, check_sessions, import,
};

const BANK: Workload = Workload::Foreign(JepsenWorkload::Bank {
    total: None,
    allows_negative: true,
});
const LONG_FORK: Workload = Workload::Foreign(JepsenWorkload::LongFork { group: None });
const UNIQUE_IDS: Workload = Workload::Foreign(JepsenWorkload::UniqueIds);

/// Expands a script to EDN. Operations are separated by `;` and do not overlap: `PROCESS FUNCTION [VALUE]`. A function
/// that ends in `?` is indeterminate, and one that ends in `!` failed. After `final`, operations are marked as final.
/// `x=1` is the value 1 of the key `:x`.
fn edn(script: &str) -> String {
    let (mut text, mut mark) = (String::new(), "");
    for operation in script.split(';').map(str::trim) {
        if operation == "final" {
            mark = ", :final? true";
            continue;
        }
        let mut tokens = operation.splitn(3, ' ');
        let (process, function) = (tokens.next().unwrap(), tokens.next().unwrap());
        let value = tokens.next().unwrap_or("nil");
        let (key, value) = match value.split_once('=') {
            Some((key, value)) => (format!(", :key :{key}"), value),
            None => (String::new(), value),
        };
        let outcome = match function.chars().last() {
            Some('?') => "info",
            Some('!') => "fail",
            _ => "ok",
        };
        let function = function.trim_end_matches(['?', '!']);
        let request = match function {
            "read" | "dequeue" | "generate" | "acquire" => "nil",
            _ => value,
        };
        for (kind, value) in [("invoke", request), (outcome, value)] {
            text += &format!(
                "{{:process {process}, :type :{kind}, :f :{function}, :value {value}{key}{mark}}}\n"
            );
        }
    }
    text
}

fn with_context(
    script: &str,
    workload: &Workload,
    is_linearizable: bool,
    check: impl FnOnce(&Context) -> Vec<Checked>,
) -> Vec<Checked> {
    let Imported {
        history,
        last_reads_us,
        ..
    } = import(edn(script).as_bytes(), workload, None, 1 << 30).expect(script);
    let end = FinalReads {
        last_reads_us,
        is_complete: true,
        servers: 0,
        running: 0,
    };
    check(&Context::new(
        &history,
        workload.model(),
        is_linearizable,
        end,
    ))
}

fn linearizable(workload: &Workload, script: &str) -> Vec<Checked> {
    with_context(script, workload, true, |context| check(context, workload))
}

fn durable(workload: &Workload, script: &str) -> Vec<Checked> {
    with_context(script, workload, false, |context| check(context, workload))
}

fn in_sessions(model: Model, order: SessionOrder, script: &str) -> Vec<Checked> {
    with_context(script, &Workload::Planned(model), false, |context| {
        check_sessions(context, order)
    })
}

/// The checks that failed and, marked with `?`, those that are inconclusive.
fn failures(checks: &[Checked]) -> String {
    let failures = checks.iter().filter_map(|found| match found.verdict() {
        Verdict::Violated => Some(found.property.to_owned()),
        Verdict::Undecided => Some(format!("{}?", found.property)),
        Verdict::Holds | Verdict::NotJudged => None,
    });
    failures.collect::<Vec<_>>().join(" ")
}

fn named<'a>(checks: &'a [Checked], property: &str) -> &'a Checked {
    let found = checks.iter().find(|found| found.property == property);
    found.expect(property)
}
