//! Selects the relevant window of a trace around a violation.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use paxosctl_node::event::Event;

use super::{MessageOutcome, TraceEvent, TraceStep};
use crate::check::spec::{CheckSpec, Subject};
use crate::saved::history::message_text::is_delivery;
use crate::saved::result::{CheckId, RunResult, Violation};

/// Steps that are shown before the violation, and after it.
const STEPS_BEFORE: usize = 90;
const STEPS_AFTER: usize = 6;

/// The steps around the first violation of a run.
#[derive(Debug, Clone, PartialEq)]
pub struct Sequence {
    /// In the order of time.
    pub steps: Vec<TraceStep>,
    /// Time of the violation in microseconds, and its description.
    pub at_us: u64,
    pub violation: String,
    /// Number of irrelevant steps omitted between the first and the last step shown.
    pub left_out: usize,
}

/// Selects the steps around the first violation. Returns `None` if there is none or the trace is empty.
pub fn sequence(steps: &[TraceStep], result: &RunResult) -> Option<Sequence> {
    let violation = result.violations().next()?;
    let at_us = violation_time_us(steps, violation)?;
    // Show a repeated message only once.
    let mut seen = BTreeSet::new();
    let is_new = |step: &&TraceStep| match &step.what {
        TraceEvent::Sent {
            from,
            to,
            message,
            fate,
            ..
        } => {
            let is_dropped = *fate == MessageOutcome::DroppedArriving;
            seen.insert((from.clone(), to.clone(), message.clone(), is_dropped))
        }
        _ => true,
    };
    let selected: Vec<&TraceStep> = steps
        .iter()
        .filter(|step| is_relevant(step, violation))
        .filter(is_new)
        .collect();
    let end = selected.partition_point(|step| step.at_us <= at_us);
    let selected =
        &selected[end.saturating_sub(STEPS_BEFORE)..selected.len().min(end + STEPS_AFTER)];
    build_sequence(steps, selected, violation, at_us)
}

/// Builds a sequence from the selected steps and counts those omitted between them.
fn build_sequence(
    steps: &[TraceStep],
    selected: &[&TraceStep],
    violation: &Violation,
    at_us: u64,
) -> Option<Sequence> {
    let (first, last) = (selected.first()?.at_us, selected.last()?.at_us);
    let between = steps
        .iter()
        .filter(|step| (first..=last).contains(&step.at_us))
        .count();
    Some(Sequence {
        left_out: between.saturating_sub(selected.len()),
        steps: selected.iter().map(|step| (*step).clone()).collect(),
        at_us,
        violation: format!(
            "{}: {}",
            violation.property,
            violation.message.lines().next().unwrap_or_default()
        ),
    })
}

/// Like [`sequence`], for other programs such as Maelstrom nodes. Selects the requests and responses of the violation's
/// operations, and the server-to-server messages meanwhile. The window extends further after a single operation, whose
/// effect may have been lost later.
pub fn sequence_of_messages(steps: &[TraceStep], result: &RunResult) -> Option<Sequence> {
    let violation = result.violations().next()?;
    // A write is lost soon after its acknowledgement, long before the final read that misses it.
    let operations = violation.operations.iter();
    let operations: Vec<_> = operations
        .filter(|one| violation.check() != CheckId::Lost || one.nearness == 0)
        .collect();
    let first_us = operations.iter().map(|one| one.called_us).min();
    let last_us = operations.iter().filter_map(|one| one.returned_us).max();
    let end_us = || steps.last().map(|step| step.at_us);
    let at_us = last_us.or(violation.at_us).or_else(end_us)?;
    // A request is sent when its operation is invoked. Collect its client and the period in which its response is
    // relevant.
    let mut requests: Vec<(&str, RangeInclusive<u64>)> = Vec::new();
    for operation in &operations {
        let called_us = operation.called_us;
        let first = steps.partition_point(|step| step.at_us < called_us);
        let same = steps[first..].iter();
        let same = same.take_while(|step| step.at_us == called_us);
        let until_us = operation.returned_us.unwrap_or(u64::MAX);
        requests.extend(
            same.filter_map(client)
                .map(|client| (client, called_us..=until_us)),
        );
    }
    let is_requested = |client: &str, step: &TraceStep| {
        let mut requests = requests.iter();
        requests.any(|(by, time)| *by == client && time.contains(&step.at_us))
    };
    let mut seen = BTreeSet::new();
    let mut is_selected = |step: &&TraceStep| match &step.what {
        TraceEvent::Sent {
            from, to, message, ..
        } => {
            client(step).is_none_or(|client| is_requested(client, step))
                && seen.insert((from.clone(), to.clone(), message.clone()))
        }
        _ => true,
    };
    let mut selected: Vec<&TraceStep> = steps.iter().filter(|step| is_selected(step)).collect();
    let index_at = |us: u64| selected.partition_point(|step| step.at_us < us);
    let after = if operations.len() == 1 {
        STEPS_BEFORE
    } else {
        STEPS_AFTER
    };
    let (start, end) = (index_at(first_us.unwrap_or(at_us)), index_at(at_us) + after);
    selected.truncate(end);
    selected.drain(..start);
    // Of a long window, keep only the beginning and the end.
    if selected.len() > STEPS_BEFORE + STEPS_AFTER {
        selected.drain(STEPS_BEFORE / 2..selected.len() - STEPS_BEFORE / 2);
    }
    build_sequence(steps, &selected, violation, at_us)
}

/// The client that sent or receives a message. Maelstrom calls clients c1, c2, …
fn client(step: &TraceStep) -> Option<&str> {
    let TraceEvent::Sent { from, to, .. } = &step.what else {
        return None;
    };
    let is_client = |name: &&str| {
        let number = name.strip_prefix('c');
        number.is_some_and(|number| number.parse::<u64>().is_ok())
    };
    [from.as_str(), to.as_str()].into_iter().find(is_client)
}

/// Time of a violation: its own timestamp, else when the last of its servers considered its slot chosen, else the end
/// of the trace.
fn violation_time_us(steps: &[TraceStep], violation: &Violation) -> Option<u64> {
    let chose = |step: &&TraceStep| match (&step.what, violation.slot) {
        (
            TraceEvent::Event {
                node,
                event: Event::Chosen { upto },
            },
            Some(slot),
        ) => upto.0 >= slot && (violation.servers.is_empty() || violation.servers.contains(node)),
        _ => false,
    };
    let chosen = || {
        let mut first: Vec<(&str, u64)> = Vec::new();
        for step in steps.iter().filter(chose) {
            if let TraceEvent::Event { node, .. } = &step.what
                && !first.iter().any(|(known, _)| known == node)
            {
                first.push((node, step.at_us));
            }
        }
        first.into_iter().map(|(_, at_us)| at_us).max()
    };
    violation
        .at_us
        .or_else(chosen)
        .or_else(|| steps.last().map(|step| step.at_us))
}

/// Whether a step may be related to the violation.
fn is_relevant(step: &TraceStep, violation: &Violation) -> bool {
    let with_clients = CheckSpec::named(&violation.property).subject != Subject::Protocol;
    let servers = &violation.servers;
    match &step.what {
        TraceEvent::Action { .. } | TraceEvent::Ended { .. } => true,
        TraceEvent::Sent {
            quiet,
            message,
            from,
            to,
            ..
        } => {
            let is_theirs = servers.is_empty() || servers.contains(from) || servers.contains(to);
            let of_servers = is_server(from) && is_server(to);
            // Deliveries to listeners have no influence on what is chosen.
            let is_chat = is_delivery(message);
            let of_chat =
                violation.check() == CheckId::Prefix || violation.check() == CheckId::Pages;
            !*quiet && is_theirs && (of_servers || with_clients) && (!is_chat || of_chat)
        }
        TraceEvent::Event { event, .. } => match event {
            Event::Say { .. }
            | Event::Acked { .. }
            | Event::ReadAsked { .. }
            | Event::ReadDone { .. } => with_clients,
            Event::Delivered { .. } | Event::Page { .. } => {
                violation.check() == CheckId::Prefix || violation.check() == CheckId::Pages
            }
            Event::Started { .. }
            | Event::Recovered { .. }
            | Event::Formed
            | Event::Members { .. }
            | Event::NotVoting { .. }
            | Event::Promised { .. }
            | Event::Accepted(_)
            | Event::Chosen { .. }
            | Event::Leading { .. }
            | Event::SteppedDown { .. }
            | Event::DiskTrouble { .. }
            | Event::ClockSet { .. } => true,
            _ => false,
        },
    }
}

fn is_server(name: &str) -> bool {
    name.parse::<paxosctl_faults::ServerId>().is_ok()
}
