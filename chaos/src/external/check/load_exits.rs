//! The verdicts of load commands with `violates`. Each check has its command's name.

use paxosctl_text::sanitize;

use super::commands::{self, last_error, named, summary};
use super::context::Context;
use super::load_restarts::{ADVICE, control};
use crate::check::Findings;
use crate::saved::record::{CommandSummary, CommandTally, ControlResult};
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

pub(super) fn checks(context: &Context) -> Vec<CheckResult> {
    let Some((summary, description)) = summary(context).zip(context.plan.system.description())
    else {
        return Vec::new();
    };
    let tallies = summary.tallies.iter();
    let judged = tallies.filter(|tally| description.commands.is_judged_load(&tally.name));
    Vec::from_iter(
        judged.map(|tally| named(check(context, summary, tally), &sanitize(&tally.name))),
    )
}

/// Whether a load has ended with a violation, and so owes no further traffic.
pub(super) fn has_violation(summary: &CommandSummary) -> bool {
    let mut loads = summary.tallies.iter().filter(|tally| tally.role.is_load());
    may_have_reached_system(summary) && loads.any(|tally| tally.violation().is_some())
}

fn may_have_reached_system(summary: &CommandSummary) -> bool {
    summary.has_reached_system || !summary.is_traffic_observed
}

fn check(context: &Context, summary: &CommandSummary, tally: &CommandTally) -> CheckResult {
    let (mut findings, error) = (Findings::new(context, CheckId::Command), last_error(tally));
    if !may_have_reached_system(summary) {
        return findings.skipped(&format!("it sent nothing to the system{error}"));
    }
    if tally.violation().is_some()
        && control(context, tally).is_some_and(|result| result != ControlResult::Passed)
    {
        let text = format!(
            "it failed after a restart{error}, and did not succeed without faults when restarted in the same way; {ADVICE}"
        );
        findings.undecided(ReasonCode::LoadNotRepeatable, text);
        return findings.finish(0, String::new());
    }
    commands::check(context, tally)
}
