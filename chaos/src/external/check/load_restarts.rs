//! Keeps the restart of a long load from deciding a verdict. docs/design/load-restarts.md gives the rules.

use std::collections::BTreeSet;

use paxosctl_text::{count, sanitize};

use super::commands::{last_error, summary};
use super::context::Context;
use super::resets;
use crate::check::Findings;
use crate::saved::record::{CommandTally, ControlResult, LoadRestarts, LostService};
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

pub(super) const ADVICE: &str = "keep the load and the checks repeatable: let the load append to its files as it goes, use new keys in each instance, and reset nothing when it starts (`pgbench -n`)";

fn restarts<'a>(context: &'a Context) -> Option<&'a LoadRestarts> {
    summary(context)?.restarts.as_ref()
}

pub(super) fn control(context: &Context, tally: &CommandTally) -> Option<ControlResult> {
    restarts(context)?.controls.get(&tally.name).copied()
}

/// `None` if no restart may explain the loss.
pub(super) fn service_control(context: &Context, lost: &LostService) -> Option<ControlResult> {
    restarts(context)?.services.get(&lost.subject()).copied()
}

/// Whether the command fails after the restart even without faults.
pub(super) fn is_excused(context: &Context, tally: &CommandTally) -> bool {
    control(context, tally) == Some(ControlResult::Failed)
}

/// The call by which a restart may have reset the system before this check had succeeded.
fn unseen_reset<'a>(context: &'a Context, tally: &CommandTally) -> Option<&'a str> {
    let (log, restarts) = (context.circumstances.calls.as_deref()?, restarts(context)?);
    let unseen_us = restarts.unseen_us.get(&tally.name)?;
    resets::of_restart(log, &restarts.times_us, unseen_us)
}

/// The result of a check command, if a restart keeps its last attempt from deciding it.
pub(super) fn check(context: &Context, tally: &CommandTally) -> Option<CheckResult> {
    let (control, error) = (control(context, tally), last_error(tally));
    let has_passed_first = summary(context)?.has_passed_first_round(&tally.name);
    let has_passed = tally.has_final_success || (has_passed_first && is_excused(context, tally));
    let overwritten = restarts(context)?.overwritten.get(&tally.name);
    let cause = match (control, overwritten) {
        (_, Some(file)) if has_passed => Some(format!(
            "it reads {}, whose results a restart of the load replaced or wrote again before a check had seen them",
            sanitize(file)
        )),
        _ if has_passed && let Some(call) = unseen_reset(context, tally) => Some(format!(
            "a restart of the load called `{}`, which may have reset the system's data before the check had seen it",
            sanitize(call)
        )),
        (Some(ControlResult::Failed), _) if has_passed => None,
        (Some(ControlResult::Failed), _) => Some(format!(
            "it failed{error}, but also does without faults if the load is ended and restarted in the same way"
        )),
        (Some(ControlResult::Undecided), _) => Some(format!(
            "it failed{error} in a run that restarted the load, and no control without faults showed whether the restart is the cause"
        )),
        (Some(ControlResult::Passed) | None, _) => return None,
    };
    let mut findings = Findings::new(context, CheckId::Command);
    if let Some(cause) = cause {
        findings.undecided(ReasonCode::LoadNotRepeatable, format!("{cause}; {ADVICE}"));
    }
    let evidence = "exit 0 after the faults, before the load was restarted".to_owned();
    Some(findings.finish(tally.successes, evidence))
}

/// The end of the message on a long load that has not served after the faults.
pub(super) fn advice(context: &Context, tally: &CommandTally) -> String {
    match (restarts(context), control(context, tally)) {
        (None, _) => String::new(),
        (_, Some(ControlResult::Passed)) => ", which it does not after the same restart without faults, so the system may not have recovered; a load's exit code is no violation without `violates`".to_owned(),
        _ => format!("; if its restart is the cause, {ADVICE}"),
    }
}

/// The note on the restarts, with the failures that a control has explained or confirmed.
pub(super) fn note(context: &Context) -> Option<String> {
    let mut note = format!(
        "a long load was restarted {}",
        count(restarts(context)?.count, "time")
    );
    let tallies = || summary(context).into_iter().flat_map(|all| &all.tallies);
    for tally in tallies() {
        let (name, error) = (sanitize(&tally.name), last_error(tally));
        note += &match control(context, tally) {
            Some(ControlResult::Passed) => {
                format!("; without faults, {name} succeeds despite the same restart")
            }
            Some(ControlResult::Failed) => {
                format!(
                    "; the failure of {name}{error} does not count, since it follows the restart even without faults"
                )
            }
            Some(ControlResult::Undecided) | None => continue,
        };
    }
    let instances = &restarts(context)?.instances;
    let is_unchecked =
        BTreeSet::from_iter(instances.iter().map(|own| &own.name)).len() < instances.len();
    if is_unchecked {
        note += "; the final checks did not see the system before an earlier restart, which hides a loss if the load writes the same keys again or resets its data unobserved";
    }
    if is_unchecked || tallies().any(|tally| is_excused(context, tally)) {
        note += &format!("; {ADVICE}");
    }
    Some(note)
}
