//! Checks a plan's `seen_by` expectations: the message was delivered to each named client in time, or by the end of the
//! run if there is no `within`.

use paxosctl_text::{count, time, truncate};

use super::context::ChatContext;
use super::findings::Findings;
use super::plan_messages::planned_messages;
use crate::plan::TrafficAction;
use crate::saved::history::micros;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let mut findings = Findings::new(context, CheckId::SeenBy);
    let history = context.history;
    let has_expectation = |action: &TrafficAction| matches!(action, TrafficAction::Say { seen_by, .. } if !seen_by.is_empty());
    if !context
        .plan
        .traffic
        .iter()
        .any(|t| has_expectation(&t.what))
    {
        return None;
    }
    let mut expectations = 0;
    let mut slowest_us = 0;
    for (traffic, message) in planned_messages(context, &mut findings, has_expectation) {
        let TrafficAction::Say {
            seen_by, within, ..
        } = &traffic.what
        else {
            continue;
        };
        expectations += seen_by.len() as u64;
        let from = history.sessions[message.session as usize].client;
        for viewer in seen_by {
            let seen_us = history
                .sessions_of(viewer)
                .flat_map(|session| &session.deliveries)
                .filter(|delivery| delivery.from == from && delivery.seq == message.seq)
                .map(|delivery| delivery.at_us)
                .min();
            let took_us = seen_us.map(|at_us| at_us.saturating_sub(message.said_us));
            slowest_us = slowest_us.max(took_us.unwrap_or_default());
            let problem = match (took_us, within.map(micros)) {
                (Some(took_us), Some(limit_us)) if took_us > limit_us => format!(
                    "was delivered to {} after {}; the limit is {}",
                    truncate(viewer, 40),
                    time(took_us),
                    time(limit_us)
                ),
                (Some(_), _) => continue,
                (None, _) => format!("was never delivered to {}", truncate(viewer, 40)),
            };
            let interval_us = (message.said_us, seen_us.unwrap_or(history.end_us));
            findings
                .extent
                .observe(within.map_or(interval_us.1, |limit| message.said_us + micros(limit)));
            findings.violate_during((message.said_us, None), interval_us, || Violation {
                message: format!(
                    "{} {problem} (line {} of the plan)",
                    context.describe(message),
                    traffic.line
                ),
                at_us: Some(message.said_us + within.map_or(0, micros)),
                plan_line: Some(traffic.line),
                ..Violation::default()
            });
        }
    }
    findings.count_as(expectations, "expected delivery", "were late or missing");
    Some(findings.finish(
        expectations,
        format!(
            "{}, slowest {}",
            count(expectations, "expectation"),
            time(slowest_us)
        ),
    ))
}
