//! Checks that every client sees one gapless, duplicate-free prefix of the same log, through any number of reroutes;
//! and that a client that listens until the end sees all of it (P5).

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{count, time, truncate};

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{AppliedMessage, Delivery, Session};
use crate::plan::TrafficAction;
use crate::saved::history::HistoryEnding;
use crate::saved::result::ReasonCode::{LogsMissing, StillConverging};
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Prefix);
    let history = context.history;
    let chat = history.chat();
    // Without any log, only the gaplessness of the indexes can be checked.
    let no_log = !context.has_logs();
    if no_log && context.requires_logs() {
        findings.undecided(LogsMissing, "no replica's log could be read".to_string());
    }
    let mut deliveries = 0;
    let mut listeners = 0;
    let mut beyond = 0;
    for session in history.sessions.iter().filter(|s| !s.deliveries.is_empty()) {
        listeners += 1;
        deliveries += session.deliveries.len() as u64;
        let mut expected = 1;
        for delivery in &session.deliveries {
            let applied = usize::try_from(delivery.index)
                .ok()
                .and_then(|index| chat.get(index.checked_sub(1)?));
            let problem = check_delivery(delivery, expected, applied)
                .filter(|problem| !no_log || matches!(problem, DeliveryError::Order))
                .filter(|problem| {
                    let may_be = context.may_be_past_log_end(delivery.at_us);
                    let is_excused = may_be && matches!(problem, DeliveryError::Beyond);
                    beyond += u64::from(is_excused);
                    !is_excused
                });
            if let Some(problem) = problem {
                findings.violate(|| describe(context, session, delivery, expected, &problem));
                // Resynchronize, or one gap would be reported again for every later delivery.
                if !matches!(problem, DeliveryError::Order) || delivery.index >= expected {
                    expected = delivery.index.saturating_add(1);
                }
                continue;
            }
            expected += 1;
        }
    }
    let wrong = findings.count();
    let mut comparisons = deliveries - beyond;
    // A lagging server, and so its clients, can catch up only from a leader.
    let can_learn = context.connectivity.voters_left() > context.connectivity.members_left() / 2;
    if history.ending == HistoryEnding::Complete && can_learn {
        for client in &history.header.clients {
            if !context.is_load(client) && joined(context, client) && context.runs_to_end(client) {
                comparisons += u64::from(!chat.is_empty());
                check_complete(context, &mut findings, client);
            }
        }
    }
    let clients = findings.count() - wrong;
    findings.set_amount(Amount::new(
        clients,
        "client",
        "did not receive the whole log",
    ));
    findings.set_amount(
        Amount::new(wrong, "delivered message", "did not match the log").of(deliveries),
    );
    let summary = match deliveries {
        1 => "1 delivery".to_string(),
        _ => format!("{deliveries} deliveries"),
    };
    findings.report_past_log_end(context, beyond, &summary);
    findings.finish_if_logs_read(
        context,
        comparisons,
        format!("{summary} to {}", count(listeners, "client")),
    )
}

enum DeliveryError {
    /// Not the next index.
    Order,
    /// The index is beyond the end of the log.
    Beyond,
    /// The log has another message at this index.
    Other,
    /// The right message with another text.
    Text,
}

fn check_delivery(
    delivery: &Delivery,
    expected: u64,
    applied: Option<&AppliedMessage>,
) -> Option<DeliveryError> {
    if delivery.index != expected {
        return Some(DeliveryError::Order);
    }
    let Some(applied) = applied else {
        return Some(DeliveryError::Beyond);
    };
    if (applied.client, applied.seq) != (delivery.from, delivery.seq) {
        return Some(DeliveryError::Other);
    }
    (applied.digest != delivery.digest).then_some(DeliveryError::Text)
}

fn describe(
    context: &ChatContext,
    session: &Session,
    delivery: &Delivery,
    expected: u64,
    problem: &DeliveryError,
) -> Violation {
    let who = truncate(&session.name, 40);
    let index = delivery.index;
    let applied = usize::try_from(index)
        .ok()
        .and_then(|index| context.history.chat().get(index.checked_sub(1)?));
    let message = match problem {
        DeliveryError::Order if index < expected => {
            format!("{who} received index {index} after index {}", expected - 1)
        }
        DeliveryError::Order => {
            format!("{who} received index {index} and not index {expected} before it")
        }
        DeliveryError::Beyond => format!(
            "{who} received index {index}, and the log has only {}",
            count(context.history.chat().len() as u64, "message")
        ),
        DeliveryError::Other => format!(
            "{who} received message {} of {} at index {index}, where the log has {}",
            delivery.seq,
            context.history.session(delivery.from).map_or_else(
                || delivery.from.to_string(),
                |from| truncate(&from.name, 40)
            ),
            applied.map_or_else(String::new, |applied| context.describe_applied(applied))
        ),
        DeliveryError::Text => format!(
            "{who} received {} at index {index} with another text (CRC32C {:08x})",
            applied.map_or_else(String::new, |applied| context.describe_applied(applied)),
            delivery.digest
        ),
    };
    Violation {
        message,
        slot: applied.map(|applied| applied.slot),
        at_us: Some(delivery.at_us),
        ..Violation::default()
    }
}

fn joined(context: &ChatContext, client: &str) -> bool {
    // A planned client that never managed to join has seen nothing of the log. That is a finding too, unless its
    // process never started.
    let planned =
        context
            .plan
            .cluster
            .clients
            .iter()
            .any(|name| name == client)
            || context.plan.traffic.iter().any(
                |traffic| matches!(&traffic.what, TrafficAction::Join { client: name } if name == client),
            );
    planned && context.history.node(client).is_some()
}

/// Checks that a client saw the whole chat. Inconclusive if the run ended before the settle time, since the client may
/// have been about to see the rest.
fn check_complete(context: &ChatContext, findings: &mut Findings, client: &str) {
    let history = context.history;
    let length = history.chat().len() as u64;
    let seen = history
        .sessions_of(client)
        .last()
        .and_then(|session| session.deliveries.last())
        .map_or(0, |delivery| delivery.index);
    if seen >= length {
        return;
    }
    let text = format!(
        "{} has seen {seen} of {} by the end",
        truncate(client, 40),
        count(length, "message")
    );
    let quiescent_us = context.quiescent_us().unwrap_or(history.end_us);
    let waited_us = history.end_us - quiescent_us.min(history.end_us);
    if waited_us >= crate::saved::history::micros(context.plan.settle) {
        findings.violate_with(Some(history.end_us), || text);
    } else {
        findings.undecided(
            StillConverging,
            format!("{text}, {} after the healing began", time(waited_us)),
        );
    }
}
