//! Checks a plan's `learned` expectations: servers have a message in their logs no earlier than `after` and no later
//! than `within`, both measured from when it was sent.
//!
//! A server has learned a message when it first reports a chosen index at or above the message's slot, including the
//! index that it recovers at startup. The slot is taken from the chat of the longest log.

use paxosctl_text::{count, time};

use super::context::ChatContext;
use super::findings::Findings;
use super::plan_messages::planned_messages;
use crate::chat::history::ServerRecord;
use crate::plan::{Learned, TrafficAction};
use crate::saved::history::micros;
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let mut findings = Findings::new(context, CheckId::Learned);
    let has_expectation = |what: &TrafficAction| matches!(what, TrafficAction::Say { learned, .. } if !learned.is_empty());
    if !context
        .plan
        .traffic
        .iter()
        .any(|t| has_expectation(&t.what))
    {
        return None;
    }
    let history = context.history;
    let mut checked = 0;
    let mut slowest_us = 0;
    for (traffic, message) in planned_messages(context, &mut findings, has_expectation) {
        let TrafficAction::Say { learned, .. } = &traffic.what else {
            continue;
        };
        let name = || {
            format!(
                "{} (line {} of the plan)",
                context.describe(message),
                traffic.line
            )
        };
        let session_index = message.session as usize;
        let client = history.sessions[session_index].client;
        let applied = history
            .chat()
            .iter()
            .find(|applied| applied.client == client && applied.seq == message.seq);
        for expectation in learned {
            let slot = match applied {
                Some(applied) => applied.slot,
                None if expectation.within.is_some() && !history.chat().is_empty() => {
                    findings.violate(|| Violation {
                        message: format!("{} is in no log", name()),
                        at_us: Some(message.said_us),
                        plan_line: Some(traffic.line),
                        ..Violation::default()
                    });
                    continue;
                }
                None => {
                    findings.undecided_at(
                        ReasonCode::ScriptFailed,
                        traffic.line,
                        format!("{} is in no log", name()),
                    );
                    continue;
                }
            };
            for by in &expectation.by {
                let index = history
                    .header
                    .servers
                    .iter()
                    .position(|server| server == by);
                let Some(server) = index.and_then(|index| history.servers.get(index)) else {
                    findings
                        .undecided(ReasonCode::LogsMissing, format!("nothing is known of {by}"));
                    continue;
                };
                checked += 1;
                let learned_us = first_learned_us(server, slot);
                let took_us =
                    learned_us.map_or(0, |learned_us| learned_us.saturating_sub(message.said_us));
                slowest_us = slowest_us.max(took_us);
                let end_us = history.end_us;
                match check_timing(expectation, message.said_us, learned_us, end_us) {
                    LearnOutcome::Passed => {}
                    LearnOutcome::Inconclusive => findings.undecided_at(
                        ReasonCode::EndedEarly,
                        traffic.line,
                        format!(
                            "{by} had not learned {} when the run ended, before its time was up",
                            name()
                        ),
                    ),
                    LearnOutcome::Failed {
                        at_us,
                        problem: what,
                    } => findings.violate(|| Violation {
                        message: format!("{by} {what}: {}", name()),
                        slot: Some(slot),
                        servers: vec![by.clone()],
                        at_us: Some(at_us),
                        plan_line: Some(traffic.line),
                        ..Violation::default()
                    }),
                }
            }
        }
    }
    findings.count_as(checked, "`learned` expectation", "were not met");
    Some(findings.finish(
        checked,
        format!(
            "{}, slowest {}",
            count(checked, "expectation"),
            time(slowest_us)
        ),
    ))
}

enum LearnOutcome {
    Passed,
    /// The run ended too early to tell.
    Inconclusive,
    Failed {
        at_us: u64,
        problem: String,
    },
}

fn check_timing(
    expectation: &Learned,
    sent_us: u64,
    learned_us: Option<u64>,
    end_us: u64,
) -> LearnOutcome {
    let after_us = expectation.after.map(micros);
    let within_us = expectation.within.map(micros);
    // Servers and clients share one clock, and a message cannot be learned before it was sent.
    let took_us = learned_us.map(|learned_us| learned_us.saturating_sub(sent_us));
    match (took_us, after_us, within_us) {
        (Some(took_us), Some(after_us), _) if took_us < after_us => LearnOutcome::Failed {
            at_us: sent_us + took_us,
            problem: format!(
                "learned it after {}, earlier than the minimum of {}",
                time(took_us),
                time(after_us)
            ),
        },
        (Some(took_us), _, Some(within_us)) if took_us > within_us => LearnOutcome::Failed {
            at_us: sent_us + within_us,
            problem: format!(
                "learned it after {}; the limit is {}",
                time(took_us),
                time(within_us)
            ),
        },
        (None, _, Some(within_us)) if end_us.saturating_sub(sent_us) > within_us => {
            LearnOutcome::Failed {
                at_us: sent_us + within_us,
                problem: format!("never learned it; the limit is {}", time(within_us)),
            }
        }
        (None, _, Some(_)) => LearnOutcome::Inconclusive,
        // Never learning satisfies `after`, but a run that ended before then shows nothing.
        (None, Some(after_us), None) if end_us.saturating_sub(sent_us) < after_us => {
            LearnOutcome::Inconclusive
        }
        _ => LearnOutcome::Passed,
    }
}

/// Time at which the server first reported that everything up to `slot` is chosen.
fn first_learned_us(server: &ServerRecord, slot: u64) -> Option<u64> {
    let has = |upto: u32| u64::from(upto) >= slot;
    let events = server.events.iter();
    let reports = events.filter(|event| server.chosen_by(event.what).is_some_and(has));
    reports.map(|event| event.at_us).min()
}
