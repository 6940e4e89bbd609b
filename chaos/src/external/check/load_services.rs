//! The part of `settled` that judges the load's calls: each server and name must come back, and the system must recover under load.

use std::time::Duration;

use paxosctl_text::{count, percent, sanitize, time, timestamp};

use super::commands::summary;
use super::context::Context;
use super::load_restarts;
use super::services::{describe_wait, recovered_us};
use crate::check::TimedFindings;
use crate::load_calls::Calls;
use crate::run::longest_backoff;
use crate::saved::history::{Phase, micros};
use crate::saved::record::{ControlResult, LoadServices, LostService};
use crate::saved::result::{ReasonCode, Violation};

/// A single error may be that of a stale connection.
const MIN_ERRORS: u64 = 2;

/// The weight of a loss.
enum Judgement {
    Violation,
    Undecided(ReasonCode, &'static str),
    Note(&'static str),
}

fn services<'a>(context: &'a Context) -> Option<&'a LoadServices> {
    summary(context)?.services.as_ref()
}

fn backoff_us(context: &Context) -> u64 {
    let healed = Duration::from_micros(recovered_us(context));
    micros(longest_backoff(context.plan, healed))
}

fn judge(context: &Context, services: &LoadServices, lost: &LostService) -> Judgement {
    let (settle_us, failed_us) = (
        micros(context.plan.settle),
        lost.to_us.saturating_sub(lost.from_us),
    );
    // A load may call a name only now and then, so its last error need not be at the very end.
    let needed_us = if services.was_late {
        settle_us / 2
    } else {
        settle_us
    };
    let is_repeated = lost.latest.errors >= MIN_ERRORS;
    let is_waiting = lost.to_us + settle_us / 4 >= services.ended_us && !lost.is_prompt;
    if !(is_repeated || is_waiting) || (failed_us < needed_us && !services.was_late) {
        return Judgement::Note("the load did not repeat them for long enough to judge that");
    }
    if lost.may_be_follower {
        return Judgement::Note(
            "that is a bug unless only a leader serves, and the load called too few servers before the first fault to tell",
        );
    }
    match load_restarts::service_control(context, lost) {
        Some(ControlResult::Failed) => Judgement::Note(
            "that does not count, since it follows the load's restart even without faults",
        ),
        Some(ControlResult::Undecided) => Judgement::Undecided(
            ReasonCode::LoadNotRepeatable,
            "no control without faults showed whether the load's restart is the cause",
        ),
        _ if failed_us < needed_us => {
            Judgement::Undecided(ReasonCode::NoTrafficAtFault, "the load did not repeat them")
        }
        _ if lost.is_partial && !lost.latest.differs_significantly(lost.earlier) => {
            Judgement::Undecided(ReasonCode::NoTrafficAtFault, "these are too few to compare")
        }
        _ if lost.is_inherited
            && failed_us < settle_us + backoff_us(context)
            && backoff_us(context) > 0 =>
        {
            Judgement::Undecided(
                ReasonCode::OutageUnclear,
                "TCP may still have been waiting to retransmit, so raise `settle`",
            )
        }
        _ => Judgement::Violation,
    }
}

fn describe(context: &Context, lost: &LostService) -> String {
    let (subject, error, latest) = (lost.subject(), &lost.error, lost.latest);
    let waited = describe_wait(context, lost.to_us.saturating_sub(lost.from_us));
    sanitize(&if lost.is_partial {
        format!(
            "{waited}, {} of the last {} of {subject} ({}) failed, against {} of {} earlier; the last error: {error}",
            latest.errors,
            latest.operations,
            percent(latest.errors, latest.operations),
            lost.earlier.errors,
            lost.earlier.operations
        )
    } else {
        let attempts = count(latest.errors, "attempt");
        let subject = if lost.earlier.operations == 0 {
            format!("such calls succeeded earlier, but not {subject}")
        } else {
            format!("{subject} succeeded earlier, but not")
        };
        format!("{subject} in the {waited}, in {attempts}; the last error: {error}")
    })
}

/// Whether a lost service violates `settled`, and so explains the failures of the load.
pub(super) fn has_violation(context: &Context) -> bool {
    services(context).is_some_and(|services| {
        (services.lost.iter())
            .any(|lost| matches!(judge(context, services, lost), Judgement::Violation))
    })
}

pub(super) fn check(context: &Context, findings: &mut TimedFindings) {
    let Some(services) = services(context) else {
        return;
    };
    let (mut subjects, is_repetition) = (Vec::new(), findings.is_violated());
    for lost in &services.lost {
        let message = describe(context, lost);
        match judge(context, services, lost) {
            Judgement::Violation => {
                let period_us = (lost.from_us, services.ended_us);
                let section = if lost.is_prompt {
                    findings.untimed()
                } else {
                    // More time does not make up for the errors of an overloaded machine.
                    let share_us = if lost.is_partial {
                        period_us.1.saturating_sub(period_us.0) / 4 * 3
                    } else {
                        0
                    };
                    findings.missed(period_us, share_us.max(micros(context.plan.settle)))
                };
                let servers = Vec::from_iter(lost.servers.iter().map(|server| sanitize(server)));
                servers
                    .iter()
                    .for_each(|server| section.extent.add_server(server));
                section.violate_during((period_us.1, None), period_us, || Violation {
                    message,
                    servers,
                    at_us: Some(period_us.1),
                    ..Violation::default()
                });
                subjects.push(sanitize(&lost.subject()));
                section.count_as(
                    None,
                    "service",
                    &format!("did not come back: {}", subjects.join("; ")),
                );
                if is_repetition {
                    findings.mark_repetition();
                }
            }
            Judgement::Undecided(reason, cause) => {
                findings
                    .untimed()
                    .undecided(reason, format!("{message}; {cause}"));
            }
            Judgement::Note(_) => {}
        }
    }
    if !findings.is_violated() {
        check_recovery_under_load(context, findings);
    }
}

/// A system that recovers only once the load has gone, as after a storm of retries, has not settled.
fn check_recovery_under_load(context: &Context, findings: &mut TimedFindings) {
    let (Some(load), Some(traffic_end_us)) =
        (&context.load_calls, context.history.phase(Phase::Heal))
    else {
        return;
    };
    let (from_us, settle_us) = (recovered_us(context), micros(context.plan.settle));
    let due_us = from_us + settle_us + backoff_us(context);
    let later = load
        .iter()
        .filter(|calls| calls.batch.last_end_us >= from_us);
    let served_us = later
        .clone()
        .find(Calls::is_served)
        .map(|calls| calls.batch.first_end_us);
    let until_us = served_us.unwrap_or(u64::MAX).min(traffic_end_us);
    let errors = later.filter(|calls| calls.batch.started_us < until_us && load.are_errors(*calls));
    let Some(last) = errors.clone().next_back() else {
        return;
    };
    let to_us = last.batch.last_end_us.min(until_us);
    let has_worked = (load.iter())
        .any(|calls| calls.kind.outcome.is_success() && calls.batch.first_end_us < from_us);
    // A load that paused after the heal might have been served.
    let has_gone_on = errors
        .clone()
        .any(|calls| calls.batch.started_us < from_us + settle_us / 2);
    if to_us < due_us || !has_worked || !has_gone_on {
        return;
    }
    let section = if errors.clone().all(|calls| load.are_prompt_errors(calls)) {
        findings.untimed()
    } else {
        findings.missed((from_us, to_us), due_us - from_us)
    };
    let length = time(to_us - from_us);
    section.violate_during((due_us, None), (from_us, to_us), || Violation {
        message: sanitize(&format!(
            "no call of the load succeeded for {length} from {} on, with no fault active; the limit is {}; the last error: {}",
            timestamp(from_us),
            time(settle_us),
            last.describe()
        )),
        at_us: Some(due_us),
        ..Violation::default()
    });
    section.count_as(
        None,
        "cluster",
        &format!("served no call of the load for {length} after healing"),
    );
}

/// The notes on losses that decide nothing, on servers that were not tested, and on a load whose calls were not seen.
pub(super) fn notes(context: &Context) -> Vec<String> {
    let mut notes = Vec::new();
    let has_load = summary(context).is_some_and(|summary| {
        summary.template.is_some() || summary.tallies.iter().any(|tally| tally.role.is_load())
    });
    if has_load && context.circumstances.calls.is_some() && context.load_calls.is_none() {
        notes.push("no call of the load was seen, as with UDP or within one sandbox, so it was judged only by its commands' failures and timeouts".to_owned());
    }
    let Some(services) = services(context) else {
        return notes;
    };
    for lost in &services.lost {
        if let Judgement::Note(cause) = judge(context, services, lost) {
            notes.push(format!("{}; {cause}", describe(context, lost)));
        }
    }
    if !services.uncalled.is_empty() && !context.injections.is_empty() {
        notes.push(format!(
            "the load had no response from {} after the faults, and no error, so a failure there would not show; paxosctl can direct a load to a server only if it uses every address of a list such as {{servers:8080}}",
            sanitize(&services.uncalled.join(", "))
        ));
    }
    notes
}
