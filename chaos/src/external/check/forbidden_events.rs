//! `forbidden-events`: no event of `forbid` occurred. The check holds only if every such event could be observed.

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Amount;
use paxosctl_text::{grouped, sanitize, timestamp};

use super::context::Context;
use crate::check::Findings;
use crate::saved::history::HistoryEnding;
use crate::saved::record::{Fact, Occurrence};
use crate::saved::result::ReasonCode::{EndedEarly, EventsUnobserved};
use crate::saved::result::{CheckId, CheckResult, PanicRow, Violation, ViolationKind};
use crate::system::{EventSource, NamedEvent};

/// The panics of the run in time order, whether or not they are forbidden.
pub(super) fn panics(context: &Context) -> Vec<PanicRow> {
    let mut panics = Vec::from_iter(context.circumstances.panics.iter().map(PanicRow::new));
    panics.order_by(|panic| panic.at_us);
    panics
}

pub(super) fn check(context: &Context, panics: &[PanicRow]) -> Option<CheckResult> {
    let forbidden = context.plan.forbidden_events();
    if forbidden.is_empty() {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::ForbiddenEvents);
    let mut violations = Vec::new();
    let mut occurrences = context.circumstances.forbidden.clone();
    for (&name, &event) in &forbidden {
        match event {
            None => violations.extend(panics.iter().map(panic_violation)),
            Some(event) => occurrences.extend(reached_assertions(context, name, event)),
        }
        if let Some(reason) = blind_spot(context, name, event) {
            findings.undecided(EventsUnobserved, sanitize(&format!("`{name}` {reason}")));
        }
    }
    // The occurrences are in the last line of the history.
    if context.history.ending == HistoryEnding::CutShort {
        findings.undecided(
            EndedEarly,
            "the run ended before its events were recorded".to_owned(),
        );
    }
    violations.extend(occurrences.iter().map(event_violation));
    violations.order_by(|(_, violation)| violation.at_us);
    let total = violations
        .iter()
        .map(|(count, _)| *count)
        .fold(0, u64::saturating_add);
    for (_, violation) in violations {
        findings.violate(|| violation);
    }
    findings.set_amount(Amount::new(total, "forbidden event", "occurred"));
    let names = Vec::from_iter(forbidden.keys().map(|name| name.as_str())).join(", ");
    Some(findings.finish(
        forbidden.len() as u64,
        sanitize(&format!("none of: {names}")),
    ))
}

/// The reason that an occurrence of the event may have been missed.
fn blind_spot(context: &Context, name: &str, event: Option<&NamedEvent>) -> Option<String> {
    let is_counted = context.circumstances.events.contains_key(name);
    match event.map_or(&EventSource::Output, |event| &event.source) {
        EventSource::Output => {
            let server = context.circumstances.truncated_logs.first()?;
            Some(format!(
                "may be in the part of {server}'s log that was dropped"
            ))
        }
        EventSource::File(_) if !is_counted => {
            Some("can be observed only on a breakable disk".to_owned())
        }
        EventSource::Function if !is_counted => {
            Some("can be observed only with --sim, in an executable with symbols".to_owned())
        }
        EventSource::File(_) | EventSource::Function | EventSource::Assertion => None,
    }
}

fn reached_assertions(context: &Context, name: &str, event: &NamedEvent) -> Vec<Occurrence> {
    let reached = context
        .history
        .records
        .iter()
        .filter_map(|record| match &record.fact {
            Fact::Assertion(assertion)
                if event.source == EventSource::Assertion
                    && assertion.is_satisfied()
                    && event.patterns.contains(&assertion.id) =>
            {
                Some(Occurrence {
                    event: name.to_owned(),
                    server: assertion.node.clone(),
                    at_us: record.at_us,
                    count: 1,
                    text: format!("reaches {}", assertion.id),
                })
            }
            _ => None,
        });
    reached.collect()
}

/// A violation, after the number of occurrences that it stands for.
type Counted = (u64, Violation);

fn panic_violation(panic: &PanicRow) -> Counted {
    let violation = Violation {
        message: panic.to_string(),
        kind: ViolationKind::Panic {
            cause: panic.cause(),
        },
        servers: vec![panic.server.clone()],
        at_us: Some(panic.at_us),
        ..Violation::default()
    };
    (panic.count, violation)
}

fn event_violation(occurrence: &Occurrence) -> Counted {
    let Occurrence {
        event,
        server,
        at_us,
        count,
        text,
    } = occurrence;
    let times = match count {
        1 => String::new(),
        _ => format!(" {} times, first", grouped(*count)),
    };
    let at = timestamp(*at_us);
    let violation = Violation {
        message: sanitize(&format!(
            "`{event}` occurred on {server}{times} at {at}: {text}"
        )),
        kind: ViolationKind::Event {
            name: sanitize(event),
        },
        servers: vec![sanitize(server)],
        at_us: Some(*at_us),
        ..Violation::default()
    };
    (*count, violation)
}
