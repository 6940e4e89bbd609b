//! The `settled` check: after all faults are healed, the system is ready again within the plan's limit (P4). If a load
//! had to be stopped because it did not finish in that time, the limit counts from the last response. As many servers as before
//! the run must also answer the roll call, and every other service must come back.

use std::collections::BTreeSet;

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{count, sanitize, time, truncate};

use super::context::Context;
use super::error_rate::MAX_CHARS;
use crate::check::{CheckReport, Disturbance, TimedFindings};
use crate::plan::probe;
use crate::saved::history::{HEAL, Phase, ProcessState, micros};
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation};
use crate::under_test::Action;

pub(super) fn check<'c>(context: &'c Context) -> CheckReport<'c> {
    let mut findings = TimedFindings::new(context, CheckId::Settled);
    let history = context.history;
    let expect = &context.plan.expect;
    let limit_us = micros(expect.converged_within.unwrap_or(context.plan.settle));
    let Some(healed_us) = history.phase(Phase::Heal) else {
        findings.untimed().undecided(
            ReasonCode::EndedEarly,
            "the run never reached the healing phase".to_string(),
        );
        return findings.finish(0, String::new());
    };
    // Healing takes time, as when a server must finish its shutdown before it can be started, or an operator
    // action is still running.
    let heals = history
        .course
        .actions
        .iter()
        .filter(|line| line.fault == HEAL || matches!(line.action, Action::Step { .. }));
    let healed_us = heals.map(|line| line.done_us).fold(healed_us, u64::max);
    let until_us = history.phase(Phase::Settle).unwrap_or(history.end_us);
    // A load that had to be stopped was served until then.
    let stopped_us = match until_us.saturating_sub(healed_us) > micros(context.plan.settle) {
        true => until_us,
        false => healed_us,
    };
    let settled_us = history.phase(Phase::Converged);
    let took_us = settled_us.map(|at_us| at_us.saturating_sub(stopped_us));
    // A run does not wait for a server that has crashed.
    let waited_until_us = history.phase(Phase::FinalReads).unwrap_or(history.end_us);
    let predicate = match history.deaths.is_empty() || waited_until_us >= stopped_us + limit_us {
        true => format!("was not ready within {} of healing", time(limit_us)),
        false => "was not ready after healing, because a server had exited".to_owned(),
    };
    let starting = context.connectivity.lifetimes.starting.iter();
    let starting = starting.filter(|(_, spans)| {
        spans
            .last()
            .is_some_and(|span| span.to_us >= history.end_us)
    });
    let starting: Vec<String> = starting.map(|(server, _)| server.to_string()).collect();
    let condition_of =
        |servers: &[String]| format!(": the readiness condition of {}", servers.join(", "));
    let cause = match (&starting[..], &history.circumstances.unready[..]) {
        ([], []) => String::new(),
        ([], unready) => condition_of(unready) + " is not met",
        (starting, _) => condition_of(starting) + " has not been met since the restart",
    };
    let readiness = findings.untimed();
    match took_us {
        Some(took_us) if took_us <= limit_us => {}
        Some(took_us) => readiness.violate_with(settled_us, || {
            format!(
                "the system was ready {} after healing; the limit is {}",
                time(took_us),
                time(limit_us)
            )
        }),
        None => readiness.violate(|| Violation {
            message: format!("the system {predicate}{cause}"),
            at_us: Some(history.end_us),
            ..Violation::default()
        }),
    }
    readiness.count_as(None, "cluster", &predicate);
    check_rejoins(context, limit_us, &predicate, &mut findings);
    super::allowed_exits::check(context, healed_us, &mut findings);
    check_roll_call(context, stopped_us, &mut findings);
    super::services::check(context, stopped_us, &mut findings);
    super::commands::check_recovery(context, &mut findings);
    super::load_services::check(context, &mut findings);
    let members = Vec::from_iter(members(context));
    let states = findings.untimed();
    for server in members.iter().filter(|server| is_down(context, server)) {
        let message = format!("{server} was not running after healing");
        states.violate_by(server, history.end_us, message);
    }
    states.count_as(
        members.len() as u64,
        "server",
        "were not running after healing",
    );
    let after = took_us.map_or_else(String::new, |took_us| {
        format!(" ready {} after healing", time(took_us))
    });
    let servers = count(members.len() as u64, "server");
    // One comparison with the time limit, and one of each server's state.
    let comparisons = 1 + members.len() as u64;
    findings.finish(comparisons, format!("{servers}{after}"))
}

/// The servers that belong to the cluster at the end of the run.
fn members<'a>(context: &'a Context) -> impl Iterator<Item = &'a String> {
    let servers = context.history.header.servers.iter();
    servers.filter(|server| {
        !context
            .connectivity
            .is_absent(server, context.history.end_us)
    })
}

/// Whether `server` is not running at the end of the run, without an exit that `nodes-alive` reports.
fn is_down(context: &Context, server: &str) -> bool {
    let mut deaths = context.history.deaths.iter();
    !deaths.any(|death| death.node == server)
        && context.connectivity.lifetimes.at_end(server) != ProcessState::Up
}

/// Explains a violation if the run itself may have left the system without a quorum, unless a server is down.
pub(super) fn unstarted_voter<'a>(context: &'a Context) -> Option<Disturbance<'a>> {
    let server = unstarted_voter_of_quorum(context)?;
    if members(context).any(|server| is_down(context, server)) {
        return None;
    }
    let text = format!(
        "the system may have had no quorum: the command that adds {server} failed, so that server was never started"
    );
    let explain = move |check: &CheckResult| (check.id() == CheckId::Settled).then(|| text.clone());
    Some(Disturbance::new(ReasonCode::FaultIneffective, explain))
}

/// A new server that may have become a voter but was never started, if the other servers are no quorum without it.
fn unstarted_voter_of_quorum<'a>(context: &'a Context) -> Option<&'a String> {
    let history = context.history;
    let was_started = |server: &String| {
        let mut actions = history.course.actions.iter();
        actions
            .any(|line| matches!(&line.action, Action::Start { nodes } if nodes.contains(server)))
    };
    let removals = context.circumstances.removals.iter();
    let voter = removals
        .filter(|removal| removal.is_new && removal.may_vote_us.is_some())
        .map(|removal| &removal.server)
        .find(|server| !was_started(server))?;
    let is_other = |index: usize| history.header.servers[index] != *voter;
    (!context.connectivity.are_majority(history.end_us, is_other)).then_some(voter)
}

/// The note on a roll call that could not test writes, although the plan allows them.
pub(super) fn untested_writes_note(context: &Context) -> Option<String> {
    let roll_call = context.circumstances.roll_call.as_ref();
    let mut servers = roll_call.filter(|it| !it.is_only_final)?.servers.iter();
    (probe::obstacle(context.plan).is_none() && !servers.any(|it| it.write.before)).then(|| {
        "no server accepted the roll call's write before the run, so none was asked for a write afterwards".to_owned()
    })
}

fn check_roll_call(context: &Context, healed_us: u64, findings: &mut TimedFindings) {
    let Some(roll_call) = &context.circumstances.roll_call else {
        return;
    };
    let shortfalls = roll_call.shortfalls(&context.connectivity.layout);
    if shortfalls.is_empty() {
        return;
    }
    let findings = findings.missed((healed_us, roll_call.to_us), micros(context.plan.settle));
    let mut silent = BTreeSet::new();
    for shortfall in shortfalls {
        let mut servers =
            Vec::from_iter(shortfall.silent.iter().filter_map(|it| it.0.map(sanitize)));
        crate::name::sort(&mut servers);
        let who = if servers.is_empty() {
            "the system".to_owned()
        } else {
            servers.join(", ")
        };
        let subject = match shortfall.silent.iter().all(|it| it.1.before) {
            true if roll_call.is_only_final => {
                format!("answered a {} early in the run, but none", shortfall.kind)
            }
            true => format!("answered a {} before the run, but none", shortfall.kind),
            false => format!("answered no {}", shortfall.kind),
        };
        let error = shortfall.silent.iter().find_map(|it| it.1.error.as_deref());
        let message = format!(
            "{who} {subject} in the {}; {} of the {} that should answer did; the last error: {}",
            super::services::describe_wait(context, roll_call.to_us.saturating_sub(healed_us)),
            shortfall.after,
            count(shortfall.before as u64, "server"),
            truncate(&sanitize(error.unwrap_or("no answer")), MAX_CHARS)
        );
        silent.extend(shortfall.silent.iter().map(|it| it.0));
        findings.violate_during(
            (roll_call.to_us, None),
            (healed_us, roll_call.to_us),
            || Violation {
                message,
                servers: servers.clone(),
                at_us: Some(roll_call.to_us),
                ..Violation::default()
            },
        );
        servers
            .iter()
            .for_each(|server| findings.extent.add_server(server));
    }
    let mut names = Vec::from_iter(silent.iter().flatten().map(|it| sanitize(it)));
    crate::name::sort(&mut names);
    let names = if names.is_empty() {
        String::new()
    } else {
        format!(": {}", names.join(", "))
    };
    let amount = Amount::new(
        silent.len() as u64,
        "server",
        &format!("did not serve clients again{names}"),
    );
    findings.set_amount(amount.of(roll_call.servers.len() as u64));
}

/// A server that was added again has the same time to become ready as one that was restarted.
fn check_rejoins(context: &Context, limit_us: u64, predicate: &str, findings: &mut TimedFindings) {
    let phase_us = |phase| context.history.phase(phase).unwrap_or(0);
    for removal in &context.circumstances.removals {
        let Some(from_us) = removal.started_us.map(|it| it.max(phase_us(Phase::Heal))) else {
            continue;
        };
        let (server, to_us) = (
            &removal.server,
            removal.to_us.unwrap_or(phase_us(Phase::Drain)),
        );
        if to_us.saturating_sub(from_us) >= limit_us {
            let message = format!(
                "{server} was added{}, but was not ready within {}",
                if removal.is_new { "" } else { " again" },
                time(limit_us)
            );
            let section = findings.missed((from_us, to_us), limit_us);
            section.violate_by(server, to_us, message);
            section.count_as(None, "cluster", predicate);
        }
    }
}
