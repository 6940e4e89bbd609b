//! The verdicts of a description's own commands. Each check has its command's name. docs/design/commands.md gives the rules.

use paxosctl_text::{count, message, sanitize, time, timestamp, truncate};

use super::context::Context;
use super::error_rate::MAX_CHARS;
use super::{load_restarts, resets};
use crate::check::{EvidenceGap, Findings, Relevance, TimedFindings, traffic};
use crate::saved::history::{HistoryEnding, micros};
use crate::saved::record::{CommandFailure, CommandSummary, CommandTally, Fact, FailureKind};
use crate::saved::result::{CheckId, CheckResult, Outcome, ReasonCode, Violation};
use crate::system::CommandRole;
use crate::workload::ModelExt;

/// A load command that has succeeded this often can be repeated. One success may have used up its input.
const MIN_REPEATS: u64 = 2;

pub(super) fn summary<'a>(context: &'a Context) -> Option<&'a CommandSummary> {
    context.circumstances.commands.as_deref()
}

fn tallies<'a>(context: &'a Context) -> impl Iterator<Item = &'a CommandTally> {
    summary(context).into_iter().flat_map(|all| &all.tallies)
}

fn describe(failure: &CommandFailure) -> String {
    truncate(&sanitize(&failure.summary()), MAX_CHARS)
}

/// Like [`describe`], with all lines of output that are not indented as stack frames are. The last line seldom names the cause.
pub(super) fn describe_cause(failure: &CommandFailure) -> String {
    let lines = failure.output.iter().map(String::as_str);
    let lines = Vec::from_iter(lines.filter(|line| !line.starts_with([' ', '\t'])));
    if lines.is_empty() {
        return describe(failure);
    }
    message(&format!("{}: {}", failure.status, lines.join(" | ")))
}

pub(super) fn last_error(tally: &CommandTally) -> String {
    let failure = tally.last_failure.as_ref();
    failure.map_or(String::new(), |last| format!(" ({})", describe(last)))
}

/// Whether the history's operations are all of the load, so that they show the traffic around each fault.
pub(super) fn are_operations_complete(context: &Context) -> bool {
    !context.plan.workload.spec().runs_commands
        || tallies(context).any(|tally| tally.role == CommandRole::Load)
}

/// One check for each command whose exit code is a verdict.
pub(super) fn checks(context: &Context) -> Vec<CheckResult> {
    let judged = tallies(context).filter(|tally| tally.role.is_judged());
    Vec::from_iter(
        judged.map(|tally| match load_restarts::check(context, tally) {
            Some(check) => named(check, &sanitize(&tally.name)),
            None => resets::check(context, tally).unwrap_or_else(|| check(context, tally)),
        }),
    )
}

pub(super) fn check(context: &Context, tally: &CommandTally) -> CheckResult {
    let records = context.history.records.iter();
    let failures = Vec::from_iter(records.filter_map(|record| match &record.fact {
        Fact::CommandFailure(failure) if failure.name == tally.name => {
            Some((record.at_us, failure))
        }
        _ => None,
    }));
    let of_kind = |kind| failures.iter().filter(move |(_, own)| own.kind == kind);
    let mut findings = Findings::new(context, CheckId::Command);
    let independent = of_kind(FailureKind::Independent).next();
    let first_failure = of_kind(FailureKind::Failed).next().map(|(_, first)| *first);
    let mut violations = Vec::from_iter(of_kind(FailureKind::Violation));
    if independent.is_some() {
        violations.clear();
    }
    for &(at_us, failure) in violations {
        // A check examines what any earlier fault has left.
        findings.violate_during((at_us, None), (0, at_us), || Violation {
            message: violation_message(tally, failure, first_failure),
            at_us: Some(at_us),
            ..Violation::default()
        });
    }
    let (name, is_complete) = (
        sanitize(&tally.name),
        context.history.ending == HistoryEnding::Complete,
    );
    let is_final = matches!(tally.role, CommandRole::Check(_)) || tally.has_final_attempt;
    if let Some((_, failure)) = of_kind(FailureKind::NotStarted).next() {
        findings.undecided(ReasonCode::CommandNotStarted, not_started(failure));
    } else if let Some((_, failure)) = independent {
        let text = format!(
            "it fails in the same way, numbers aside, without the system and the load's files, which is a fault of the test: {}",
            describe_cause(failure)
        );
        findings.undecided(ReasonCode::CommandIndependent, text);
    } else if let Some((_, failure)) = of_kind(FailureKind::Mixed).next() {
        let text = format!(
            "some of its attempts succeeded, but it kept failing in others ({})",
            describe(failure)
        );
        findings.undecided(ReasonCode::CommandFlaky, text);
    } else if is_final && is_complete && !tally.has_final_success {
        if tally.has_final_attempt {
            let text = format!("its last attempt decided nothing{}", last_error(tally));
            findings.undecided(ReasonCode::CommandUndecided, text);
        } else if has_load_recovered(context) {
            let text = "it was not run after the faults, because not all servers were ready";
            findings.undecided(ReasonCode::CommandUndecided, text.to_owned());
        } else {
            let text = "it was not run after the faults, because the load had not succeeded";
            findings.undecided(ReasonCode::LoadIneffective, text.to_owned());
        }
    }
    let mut evidence = format!("exit 0 in {}", count(tally.successes, "execution"));
    if tally.failures > 0 {
        let others = count(tally.failures, "other");
        evidence += &format!("; {others} did not succeed{}", last_error(tally));
    }
    let violation = of_kind(FailureKind::Violation).next();
    let mut check = findings.finish(tally.successes, evidence);
    if let Some(((_, failure), damage)) = violation.zip(check.damage.as_mut()) {
        damage.summary = format!("the command failed with {}", describe(failure));
        damage.summary += &failure.count_suffix();
        check.evidence.clone_from(&damage.summary);
    }
    named(check, &name)
}

fn has_load_recovered(context: &Context) -> bool {
    tallies(context).all(|tally| match tally.role {
        CommandRole::Load => tally.has_final_success,
        CommandRole::LongLoad => summary(context).is_some_and(|all| all.answered_us.is_some()),
        _ => true,
    })
}

pub(super) fn named(mut check: CheckResult, name: &str) -> CheckResult {
    for violation in &mut check.violations {
        name.clone_into(&mut violation.property);
    }
    name.clone_into(&mut check.property);
    check
}

/// `first` is the failure that was retried first, if there is one.
fn violation_message(
    tally: &CommandTally,
    failure: &CommandFailure,
    first: Option<&CommandFailure>,
) -> String {
    let mut message = format!("{} failed with {}", tally.name, failure.status);
    if let CommandRole::Check(rules) = &tally.role
        && !rules.is_continuous
        && tally.failures > 1
    {
        message += &format!(", in the last of {} attempts", tally.failures);
    }
    let tests = failure.failed_tests.iter();
    let tests = tests.map(|test| format!("failed test: {test}"));
    let output = failure.output.iter().map(|line| format!("| {line}"));
    let first = first.filter(|first| first.summary() != failure.summary());
    let first = first.map(|first| format!("its first attempt failed with {}", describe(first)));
    let lines = [message]
        .into_iter()
        .chain(tests)
        .chain(output)
        .chain(first);
    Vec::from_iter(lines.map(|line| sanitize(&line))).join("\n")
}

fn not_started(failure: &CommandFailure) -> String {
    let (name, cause) = (sanitize(&failure.name), sanitize(&failure.summary()));
    format!(
        "the command {name} cannot start, which is a fault of the test, not of the system: {cause}"
    )
}

/// Adds to `settled` each load command that worked earlier, and no longer after the faults.
pub(super) fn check_recovery(context: &Context, findings: &mut TimedFindings) {
    let Some(period_us) = summary(context).and_then(|all| all.recovery_us) else {
        return;
    };
    for tally in tallies(context).filter(|tally| has_stopped_working(tally)) {
        let section = findings.missed(period_us, micros(context.plan.settle));
        section.violate_during((period_us.1, None), period_us, || Violation {
            message: format!(
                "the load command {} succeeded {} earlier, but not in the {} after healing{}",
                sanitize(&tally.name),
                count(tally.successes, "time"),
                time(period_us.1 - period_us.0),
                last_error(tally)
            ),
            at_us: Some(period_us.1),
            ..Violation::default()
        });
        section.count_as(None, "load command", "did not succeed again");
    }
}

fn has_stopped_working(tally: &CommandTally) -> bool {
    tally.role == CommandRole::Load && tally.successes >= MIN_REPEATS && !tally.has_final_success
}

/// Adds the evidence of the commands to the check of the operations, which only short load commands have.
pub(super) fn traffic(
    context: &Context,
    of_operations: impl FnOnce() -> CheckResult,
) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Traffic);
    let shortfall = summary(context).and_then(|summary| shortfall(context, summary));
    match shortfall {
        Some((code, text)) => findings.undecided(code, text),
        None if are_operations_complete(context) => return of_operations(),
        None => {}
    }
    let evidence = summary(context).and_then(|summary| {
        let (first_us, last_us) = summary.answered_us?;
        let (first, last) = (timestamp(first_us), timestamp(last_us));
        Some(format!("{} from {first} to {last}", activity(summary)))
    });
    findings.finish(1, evidence.unwrap_or_default())
}

/// What [`CommandSummary::answered_us`] has measured.
fn activity(summary: &CommandSummary) -> &'static str {
    if summary.is_traffic_observed {
        "the system answered the commands"
    } else {
        "the commands worked"
    }
}

/// The reason that the load commands have not tested the system.
fn shortfall(context: &Context, summary: &CommandSummary) -> Option<(ReasonCode, String)> {
    if super::load_exits::has_violation(summary) || super::load_services::has_violation(context) {
        return None;
    }
    let is_template = summary.template.is_some();
    let loads = Vec::from_iter(summary.tallies.iter().filter(|tally| tally.role.is_load()));
    for tally in &loads {
        let name = sanitize(&tally.name);
        match &tally.last_failure {
            Some(last) if last.kind == FailureKind::NotStarted => {
                return Some((ReasonCode::CommandNotStarted, not_started(last)));
            }
            _ if tally.has_final_success || load_restarts::is_excused(context, tally) => {}
            _ if tally.role == CommandRole::LongLoad => {
                let (error, advice) = (last_error(tally), load_restarts::advice(context, tally));
                let text = format!("the load command {name} kept failing{error}{advice}");
                return Some((ReasonCode::LoadIneffective, text));
            }
            _ if has_stopped_working(tally) && summary.recovery_us.is_some() => {}
            _ => {
                let extent = match tally.successes {
                    0 => "never succeeded",
                    _ => "did not succeed after the faults",
                };
                let text = format!("the load command {name} {extent}{}", last_error(tally));
                return Some((ReasonCode::LoadIneffective, text));
            }
        }
    }
    let long = loads
        .iter()
        .find(|tally| tally.role == CommandRole::LongLoad);
    if loads.is_empty() && !is_template {
        return None;
    }
    let error = long.map_or(String::new(), |tally| {
        last_error(tally) + &load_restarts::advice(context, tally)
    });
    if long.is_none() && !is_template {
        let text = "the load commands succeeded, but sent nothing to the system".to_owned();
        let is_idle = summary.is_traffic_observed && !summary.has_reached_system;
        return is_idle.then_some((ReasonCode::LoadIneffective, text));
    }
    let activity = activity(summary);
    let Some((first_us, last_us)) = summary.answered_us else {
        let text = format!("{activity} at no time{error}");
        return Some((ReasonCode::LoadIneffective, text));
    };
    let injections = || context.injections.iter().filter(|own| own.was_attempted());
    let fault_us = injections().map(|own| own.begun_us()).min()?;
    let healed_us = injections().map(|own| own.healed_us().unwrap_or(own.begun_us()));
    let healed_us = healed_us.max()?;
    if fault_us >= traffic::FROM_THE_START_US && first_us > fault_us {
        let first = timestamp(first_us);
        let text = format!("{activity} only from {first}, after the first fault");
        return Some((ReasonCode::NoTrafficAtFault, text));
    }
    let (last, healed) = (timestamp(last_us), timestamp(healed_us));
    let text = format!("{activity} only until {last}, before the last heal at {healed}{error}");
    (last_us < healed_us).then_some((ReasonCode::LoadIneffective, text))
}

/// The gap of a run in which neither a command nor an assertion decided anything.
pub(super) fn gap<'a>(mut checks: impl Iterator<Item = &'a CheckResult>) -> Option<EvidenceGap> {
    let decides = |check: &CheckResult| {
        check.outcome == Outcome::Holds
            && matches!(check.id(), CheckId::Command | CheckId::Assertions)
    };
    (!checks.any(decides)).then(|| EvidenceGap {
        check: CheckId::Traffic,
        reason: ReasonCode::NoChecks,
        text: "no check command and no assertion decided anything about the load".to_owned(),
        relevance: Relevance::IfChecksPass,
    })
}

/// The notes on the seed's choice of a template, on checks that passed only when they were retried, on commands without a result,
/// and on unreadable reports.
pub(super) fn notes(context: &Context) -> Vec<String> {
    let template = summary(context).and_then(|summary| summary.template.as_deref());
    let template = template.map(|name| format!("this seed runs the template {}", sanitize(name)));
    let template_ran = template.is_some();
    let retried = tallies(context).filter_map(|tally| {
        let last = tally.last_failure.as_ref()?;
        let has_retried = tally.role.is_judged() && last.kind == FailureKind::Failed;
        (has_retried && tally.has_final_success).then(|| {
            format!(
                "{} passed after {}, the last at {}{}",
                sanitize(&tally.name),
                count(tally.failures, "failed attempt"),
                timestamp(last.began_us),
                last_error(tally)
            )
        })
    });
    let silent = tallies(context).filter_map(|tally| {
        let name = sanitize(&tally.name);
        let is_cut = tally
            .last_failure
            .iter()
            .any(|last| last.kind == FailureKind::Undecided);
        let has_failed = (tally.last_failure.iter()).any(|last| last.kind == FailureKind::Failed);
        // After a restart, the note on that explains the failure.
        let is_restarted = summary(context).is_some_and(|all| all.restarts.is_some());
        if tally.role == CommandRole::LongLoad
            && has_failed
            && tally.successes == 0
            && !is_restarted
        {
            let error = last_error(tally);
            return Some(format!(
                "the long load {name} failed{error}, which decides nothing"
            ));
        }
        (template_ran && is_cut && tally.successes == 0)
            .then(|| format!("{name} decided nothing{}", last_error(tally)))
    });
    let reports = summary(context)
        .into_iter()
        .flat_map(|summary| &summary.unreadable_reports);
    let unreadable = reports.map(|(check, error)| {
        sanitize(&format!(
            "{check} wrote XML that could not be read as a JUnit report: {error}"
        ))
    });
    template
        .into_iter()
        .chain(load_restarts::note(context))
        .chain(retried)
        .chain(silent)
        .chain(unreadable)
        .collect()
}
