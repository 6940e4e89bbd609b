//! Phrases shared by all report formats for a checked history.

use paxosctl_judge::linearizability::{
    ExhaustedResource, Judgement, LinearizedOp, OpSummary, Undecided, Verdict, Violation,
    ViolationWindow,
};
use paxosctl_judge::workloads::Amount;

use super::HistoryReport;
use crate::report::text::{self, count, sanitize, time};
use crate::saved::result::ReasonCode;

pub fn verdict(judgement: &Judgement) -> &'static str {
    match judgement.verdict {
        Verdict::Linearizable => "LINEARIZABLE",
        Verdict::NotLinearizable => "NOT LINEARIZABLE",
        Verdict::Unknown => "UNKNOWN",
    }
}

/// Counts the keys that are not linearizable; `None` if there are none.
pub fn amount(judgement: &Judgement) -> Option<Amount> {
    let amount = Amount::new(
        judgement.violated_keys as u64,
        "key",
        "are not linearizable",
    );
    let amount = amount
        .of(judgement.keys as u64)
        .at_least(judgement.undecided_keys > 0);
    (judgement.violated_keys > 0).then_some(amount)
}

/// Short facts about the checked history.
pub fn facts(report: &HistoryReport) -> Vec<String> {
    let judgement = &report.judgement;
    let mut facts = vec![format!("model {}", judgement.model)];
    if report.too_large.is_none() {
        facts.push(count(judgement.operations as u64, "operation"));
    }
    if judgement.keys > 1 {
        facts.push(count(judgement.keys as u64, "key"));
    }
    if judgement.unknown_operations > 0 {
        facts.push(format!("{} indeterminate", judgement.unknown_operations));
    }
    if judgement.left_out_operations > 0 {
        facts.push(format!(
            "{} ignored (failed, or a read without a response)",
            judgement.left_out_operations
        ));
    }
    if judgement.ordered_by_time {
        facts.push("sorted by time".to_string());
    }
    if judgement.perhaps_keyed {
        facts.push("if every value is [key value], pass --keys-in-values yes".to_string());
    }
    facts.push(time(report.duration_us));
    facts
}

/// `read → 3 by process 1 cannot be linearized`.
pub fn headline(violation: &Violation) -> String {
    let stuck = &violation.stuck;
    let key = match &violation.key {
        Some(key) => format!("key {key}: "),
        None => String::new(),
    };
    format!(
        "{key}{} by process {} cannot be linearized",
        stuck.what, stuck.process
    )
}

/// Describes the longest linearizable prefix.
pub fn prefix(violation: &Violation) -> String {
    match violation.prefix_length {
        0 => format!(
            "No operation can be linearized before it: the initial state is {}.",
            violation.state
        ),
        length => format!(
            "Up to its completion, {length} of {} can be linearized, ending in state {}. No linearization gives this operation its result.",
            count(violation.operations as u64, "operation"),
            violation.state
        ),
    }
}

/// Describes which operations are drawn, if some are omitted.
pub fn omitted_note(window: &ViolationWindow, rendered: usize) -> Option<String> {
    let all = window.operations.len() + window.left_out;
    let which = match window.stuck {
        Some(_) => "the nearest to the one that cannot be linearized",
        None => "the last ones",
    };
    (rendered < all).then(|| {
        format!(
            "{rendered} of {} are shown, {which}.",
            count(all as u64, "operation")
        )
    })
}

/// `lines 6 to 7`.
pub fn lines(operation: &OpSummary) -> String {
    let called = operation.called_line;
    match (operation.returned_line, operation.unknown) {
        (Some(returned), false) => text::lines(called, returned),
        (Some(returned), true) => format!("line {called}, unknown (line {returned})"),
        (None, _) => format!("line {called}, never returned"),
    }
}

pub fn called(operation: &OpSummary) -> String {
    at(operation.called_line, operation.called_time.as_deref())
}

fn at(line: u64, time: Option<&str>) -> String {
    match time {
        Some(time) => format!("line {line}, time {time}"),
        None => format!("line {line}"),
    }
}

pub fn returned(operation: &OpSummary) -> String {
    match (operation.returned_line, operation.unknown) {
        (Some(line), false) => at(line, operation.returned_time.as_deref()),
        (Some(line), true) => format!("unknown (line {line})"),
        (None, _) => "never".to_string(),
    }
}

/// The operation's description, as unabridged as available.
pub fn full_text(operation: &OpSummary) -> &str {
    operation.whole.as_ref().unwrap_or(&operation.what)
}

/// All details of an operation, one per line, with control characters escaped.
pub fn details(placed: &LinearizedOp) -> String {
    let operation = &placed.operation;
    let mut lines = vec![
        format!("process {}: {}", operation.process, full_text(operation)),
        format!("called: {}", called(operation)),
        format!("returned: {}", returned(operation)),
    ];
    if let Some(position) = placed.place {
        lines.push(format!("linearized at position {position}"));
    }
    if let Some(state) = &placed.state {
        lines.push(format!("state after it: {state}"));
    }
    let lines: Vec<String> = lines.iter().map(|line| sanitize(line)).collect();
    lines.join("\n")
}

/// Summarizes the violations beyond those reported.
pub fn more_violations(judgement: &Judgement) -> Option<String> {
    match judgement.violated_keys - judgement.violations.len() {
        0 => None,
        1 => Some("1 more key is not linearizable.".to_string()),
        more => Some(format!("{more} more keys are not linearizable.")),
    }
}

/// Explains what is inconclusive, why, and what to do about it.
pub fn undecided(report: &HistoryReport) -> Vec<String> {
    let judgement = &report.judgement;
    if let Some(reason) = &report.too_large {
        return vec![reason.clone()];
    }
    if judgement.says_nothing {
        return vec![
            nothing_to_check(judgement),
            ReasonCode::NothingCompared.remedy_line(),
        ];
    }
    if judgement.undecided_keys == 0 {
        return Vec::new();
    }
    let mut lines: Vec<String> = judgement.undecided.iter().map(undecided_key).collect();
    let more = judgement.undecided_keys - judgement.undecided.len();
    if more > 0 {
        lines.push(format!("And {} more undecided.", count(more as u64, "key")));
    }
    lines.push(format!(
        "The budget was {} s and {} MiB. Raise --budget-seconds or --budget-memory, or check a shorter history: indeterminate operations cost the most.",
        report.budget_seconds, report.budget_mib
    ));
    lines
}

/// Explains why there was nothing to check.
fn nothing_to_check(judgement: &Judgement) -> String {
    let reason = match judgement.operations + judgement.left_out_operations {
        0 => "The history has no client operation",
        _ if judgement.model.ends_with("mutex") => {
            "No acquire or release could have violated mutual exclusion"
        }
        _ => "No key was read after a write to it",
    };
    format!("{reason}, so there is nothing to check.")
}

fn undecided_key(undecided: &Undecided) -> String {
    let subject = match &undecided.key {
        Some(key) => format!("Key {key}"),
        None => "The history".to_string(),
    };
    let resource = match undecided.why {
        ExhaustedResource::Time => "time",
        ExhaustedResource::Memory => "memory",
    };
    let reached = match undecided.reached_line {
        Some(line) => format!("it is linearizable up to line {line}"),
        None => "the search did not start".to_string(),
    };
    format!(
        "{subject} ({}) is undecided, because the {resource} budget ran out; {reached}.",
        count(undecided.operations as u64, "operation")
    )
}

/// The summary of a linearizable history.
pub fn pass_summary(judgement: &Judgement) -> &'static str {
    if judgement.keys > 1 {
        "Every key's operations have a linearization."
    } else {
        "The operations have a linearization."
    }
}
