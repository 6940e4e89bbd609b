//! The part of `settled` that judges exits by design: each is a reaction to a fault, and the server comes back from it.

use std::collections::BTreeMap;

use paxosctl_text::{count, sanitize, time, timestamp};

use super::context::Context;
use crate::check::{Findings, TimedFindings};
use crate::name::server_of;
use crate::saved::history::{Phase, micros};
use crate::saved::record::AllowedExit;
use crate::saved::result::ReasonCode;
use crate::system::RestartPolicy;
use crate::under_test::ExitStatus;

fn by_server<'a>(context: &'a Context) -> BTreeMap<&'a str, Vec<&'a AllowedExit>> {
    let mut exits = BTreeMap::<_, Vec<_>>::new();
    for exit in &context.circumstances.allowed_exits {
        exits.entry(server_of(&exit.node)).or_default().push(exit);
    }
    exits
}

/// `healed_us` is the end of the last heal.
pub(super) fn check(context: &Context, healed_us: u64, findings: &mut TimedFindings) {
    let history = context.history;
    let limit_us = micros(context.plan.settle);
    let faults_us = history.fault_intervals_us();
    // The end of the last fault that began before an exit.
    let cause_us = |exit: &AllowedExit| {
        let begun = faults_us.iter().filter(|fault| fault.0 <= exit.at_us);
        begun.map(|fault| fault.1.min(healed_us)).max()
    };
    let is_late = |exit: &&&AllowedExit| {
        cause_us(exit).is_none_or(|cause_us| exit.at_us > cause_us + limit_us)
    };
    for (server, exits) in by_server(context) {
        let last_us = exits.last().map_or(0, |exit| exit.at_us);
        let mut readiness = history.readiness_since(server, last_us);
        let is_back = readiness.any(|report| report.is_ready)
            || context.connectivity.is_absent(server, history.end_us);
        let (exit, from_us, to_us, problem) = match exits.iter().rfind(is_late) {
            Some(exit) => {
                let from_us = cause_us(exit);
                let when = from_us.map_or("before any fault".to_owned(), |from_us| {
                    format!("{} after the last fault", time(exit.at_us - from_us))
                });
                let problem = format!(
                    "{when}; {} allows that only within {} of a fault",
                    if exit.is_by_policy {
                        "the restart policy"
                    } else {
                        "`may_exit`"
                    },
                    time(limit_us)
                );
                (exit, from_us.unwrap_or(0), exit.at_us, problem)
            }
            // A system that never settled is accused already.
            None if history.phase(Phase::Converged).is_none() => continue,
            None if is_back => {
                let after_faults = exits
                    .iter()
                    .filter(|exit| cause_us(exit) == cause_us(exits[exits.len() - 1]));
                let after_faults = after_faults.filter(|exit| cause_us(exit) <= Some(exit.at_us));
                doubt_loop(
                    context,
                    server,
                    &Vec::from_iter(after_faults.map(|exit| exit.at_us)),
                    findings.untimed(),
                );
                continue;
            }
            None => {
                let problem = format!("and was not ready again within {}", time(limit_us));
                (&exits[exits.len() - 1], last_us, history.end_us, problem)
            }
        };
        let message = format!(
            "{} exited at {} ({}), {problem}",
            sanitize(&exit.node),
            timestamp(exit.at_us),
            sanitize(&exit.status)
        );
        let section = findings.missed((from_us, to_us), limit_us);
        section.violate_by(server, to_us, message);
    }
}

/// Requests may cause a crash loop, which then ends with the traffic. `exits_us` are the server's exits since the last heal.
fn doubt_loop(context: &Context, server: &str, exits_us: &[u64], findings: &mut Findings) {
    let end_us = micros(context.plan.traffic_end());
    let under_traffic = &exits_us[..exits_us.partition_point(|at_us| *at_us <= end_us)];
    let period_us = under_traffic.windows(2).map(|pair| pair[1] - pair[0]).max();
    if let Some((period_us, last_us)) = period_us.zip(under_traffic.last())
        && last_us + 2 * period_us > end_us
    {
        let evidence = format!(
            "{} exited {} after the last fault, and may have stopped only because the traffic did; let the traffic last {} beyond the last heal",
            sanitize(server),
            count(under_traffic.len() as u64, "time"),
            time(micros(context.plan.settle) + 2 * period_us)
        );
        findings.undecided(ReasonCode::EndedEarly, evidence);
    }
}

pub(super) fn notes(context: &Context) -> Vec<String> {
    let mut notes = Vec::new();
    for (server, exits) in by_server(context) {
        let (by_policy, announced): (Vec<&AllowedExit>, _) =
            exits.into_iter().partition(|exit| exit.is_by_policy);
        for (exits, reason) in [
            (announced, "`may_exit` describes"),
            (by_policy, "its restart policy covers"),
        ] {
            notes.extend(exits.first().map(|first| {
                format!(
                    "{} was restarted after {} that {reason}, first at {} ({})",
                    sanitize(server),
                    count(exits.len() as u64, "exit"),
                    timestamp(first.at_us),
                    sanitize(&first.status)
                )
            }));
        }
    }
    notes.extend(unapplied_policy(context));
    notes
}

/// Says why a server's restart policy did not cover the first exit that violates `nodes-alive`.
fn unapplied_policy(context: &Context) -> Option<String> {
    let death = context.history.deaths.first()?;
    let spec = (context.plan.system.description()?).server_spec(server_of(&death.node));
    let policy = spec
        .options
        .restart_policy
        .filter(|policy| *policy != RestartPolicy::No)?;
    let (status, faults_us) = (
        ExitStatus::parse(&death.status),
        context.history.fault_intervals_us(),
    );
    let reason = if faults_us.iter().all(|fault| death.at_us < fault.0) {
        "it covers no exit before the first fault"
    } else if !policy.allows(!status.is_success(), 0) {
        "it covers only failures"
    } else if status.crash(&death.last_lines).is_some() {
        "it covers no crash"
    } else if !policy.allows(true, u32::MAX) {
        "its restarts were used up"
    } else {
        return None;
    };
    Some(format!(
        "the restart policy `{policy}` did not restart {}: {reason}",
        sanitize(&death.node)
    ))
}
