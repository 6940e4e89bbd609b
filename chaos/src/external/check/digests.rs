//! The `converged` check: after settling, the replicas of each shard come to print the same digest (P1).
//!
//! Only a difference that has stopped changing is a violation. Digests that keep changing may belong to a replica that
//! is still catching up, or include state that legitimately moves.

use paxosctl_judge::workloads::{self, Amount};
use paxosctl_text::{count, message, time};

use super::context::Context;
use crate::check::spec::Tag;
use crate::check::{CheckReport, Deadline, TimedFindings};
use crate::saved::history::{Phase, micros};
use crate::saved::record::{Digests, ShardDigests};
use crate::saved::result::{CheckId, CheckResult, Outcome, ReasonCode, Violation};
use crate::workload::{ModelExt, Workload};

const COUNT_HINT: &str = "to state how many must, begin the digest with `replicas=N `";

/// The share of a time limit that the replicas must have had. The last digest is taken as the limit ends, with no time to spare.
const MIN_USABLE_SHARE: f64 = 0.9;

/// `None` if the description has no digest.
pub(super) fn check<'c>(context: &'c Context) -> Option<CheckReport<'c>> {
    let probe = context
        .plan
        .system
        .description()?
        .operator
        .digest
        .as_ref()?;
    let mut findings = TimedFindings::new(context, CheckId::Converged);
    if let Some(skipped) = context.omitted(CheckId::Converged) {
        return Some(skipped.into());
    }
    let Some(digests) = &context.history.circumstances.digests else {
        return Some(
            findings.skipped(match context.history.phase(Phase::Converged) {
                Some(_) => "the run recorded no digests",
                None => "the system did not settle",
            }),
        );
    };
    let (mut replicas, mut deviants, mut problems) = (0, 0, Vec::new());
    for shard in &digests.shards {
        let classes = shard.classes();
        let stable_us = digests.at_us.saturating_sub(shard.since_us);
        let failures = shard.failed.iter().take(1);
        problems.extend(failures.map(|(server, reason)| {
            let problem = format!(
                "the digest command failed on {server} ({})",
                message(reason)
            );
            (ReasonCode::DigestMissing, problem)
        }));
        if shard.has_broken_replica(probe.is_built_in())
            && let Some((code, problem)) = problems.pop()
        {
            findings.untimed().undecided(code, problem);
        }
        let was_hit = |server: &&String| {
            context
                .injections
                .iter()
                .flat_map(|it| &it.breaks)
                .any(|line| line.resolved.contains(server))
        };
        if let Some(server) = shard
            .unexplained_absences()
            .find(was_hit)
            .filter(|_| classes.len() == 1 && !probe.is_built_in())
        {
            findings.untimed().undecided(
                ReasonCode::DigestMissing,
                format!("{server} holds no replica after a fault; {COUNT_HINT}"),
            );
        }
        match &classes[..] {
            [("", _)] if !shard.initial.is_empty() && !shard.began_empty => {
                findings.untimed().undecided(
                    ReasonCode::DigestMissing,
                    "the digest command no longer prints anything".to_owned(),
                )
            }
            [] | [_] if shard.has_shrunk() => findings.untimed().undecided(
                ReasonCode::DigestMissing,
                format!(
                    "fewer servers hold a replica than the {} at the start; {COUNT_HINT}",
                    shard.initial.len()
                ),
            ),
            [(_, servers)] if shard.is_late => {
                replicas += servers.len();
                report_late(context, shard, &mut findings);
            }
            [("", _)] => problems.push((
                ReasonCode::DigestMissing,
                "the digest command printed nothing".to_owned(),
            )),
            [(_, servers)] if servers.len() > 1 => replicas += servers.len(),
            [] | [_] => {}
            _ if stable_us < ShardDigests::STABLE_US => {
                let section = findings.missed_any(deadlines(context, digests, shard));
                let problem = format!(
                    "the digests differ, but were still changing: {}",
                    describe(shard)
                );
                // A built-in digest has no state that moves, and a plan with a limit asks for a decision.
                match probe.is_built_in() || shard.is_late {
                    true => section.undecided(ReasonCode::StillConverging, problem),
                    false => problems.push((ReasonCode::StillConverging, problem)),
                }
            }
            [(_, most), others @ ..] => {
                // Without a most common digest, no replica is more suspect than another.
                let is_tie = most.len() == others[0].1.len();
                let suspects = if is_tie { &classes[..] } else { others };
                let servers = suspects.iter().flat_map(|(_, servers)| servers);
                let servers: Vec<String> = servers.map(|&it| it.to_owned()).collect();
                replicas += classes.iter().map(|(_, it)| it.len()).sum::<usize>();
                deviants += servers.len() as u64;
                let section = findings.missed_any(deadlines(context, digests, shard));
                servers.iter().for_each(|it| section.extent.add_server(it));
                // Any fault of the run may be the cause.
                section.violate_during((digests.at_us, None), (0, digests.at_us), || Violation {
                    message: format!(
                        "the replicas differ, and did not change for {}: {}",
                        time(stable_us),
                        describe_difference(shard)
                    ),
                    at_us: Some(digests.at_us),
                    servers,
                    ..Violation::default()
                });
            }
        }
    }
    if findings.is_silent() {
        match problems.first() {
            Some((_, problem)) if probe.optional => return Some(findings.skipped(problem)),
            Some((code, problem)) => findings.untimed().undecided(*code, problem.clone()),
            None if replicas == 0 => {
                return Some(findings.skipped("no shard has two running replicas"));
            }
            None => {}
        }
    }
    let replicas = replicas as u64;
    let amount = Amount::new(deviants, "replica", "diverged");
    findings.untimed().set_amount(amount.of(replicas));
    Some(findings.finish(
        replicas,
        format!("digests of {}", count(replicas, "replica")),
    ))
}

fn limit_us(context: &Context) -> u64 {
    let settle = context.plan.settle;
    micros(
        context
            .plan
            .expect
            .converged_within
            .map_or(settle, |own| own.min(settle)),
    )
}

/// Reports digests that became equal, but only after `converged_within`.
fn report_late(context: &Context, shard: &ShardDigests, findings: &mut TimedFindings) {
    let healed_us = context.history.phase(Phase::Drain).unwrap_or(0);
    let limit_us = limit_us(context);
    let section = findings.missed((healed_us, shard.since_us), limit_us);
    section.violate_with(Some(shard.since_us), || {
        let (took, limit) = (
            time(shard.since_us.saturating_sub(healed_us)),
            time(limit_us),
        );
        format!("the replicas converged {took} after healing; the limit is {limit}")
    });
}

/// The times in which the replicas had to converge, and to show progress, if they were over at the last digest.
fn deadlines(context: &Context, digests: &Digests, shard: &ShardDigests) -> Vec<Deadline> {
    let healed_us = context.history.phase(Phase::Drain).unwrap_or(0);
    let limits = [
        (healed_us, limit_us(context)),
        (shard.since_us, ShardDigests::STABLE_US),
    ];
    let over =
        (limits.into_iter()).filter(|&(from_us, limit_us)| digests.at_us >= from_us + limit_us);
    let deadlines = over.map(|(from_us, limit_us)| Deadline {
        period_us: (from_us, digests.at_us),
        limit_us,
        needed_us: (MIN_USABLE_SHARE * limit_us as f64) as u64,
    });
    deadlines.collect()
}

/// ``s1, s3 printed `7`; s2 printed `9` ``
fn describe(shard: &ShardDigests) -> String {
    let classes = shard.classes().into_iter();
    let parts = classes
        .map(|(digest, servers)| format!("{} printed `{}`", servers.join(", "), message(digest)));
    parts.collect::<Vec<_>>().join("; ")
}

fn describe_difference(shard: &ShardDigests) -> String {
    let Some(difference) = &shard.difference else {
        return describe(shard);
    };
    let groups = Vec::from_iter(shard.classes().iter().map(|it| it.1.join(", ")));
    format!("{}; {difference}", groups.join(" against "))
}

/// Adds to the first stale read of each check that the replicas differ, if the digests or else the final reads show it.
pub(super) fn mention_divergence(context: &Context, reports: &mut [CheckReport]) {
    let is_stale = |it: &CheckResult| it.is_violated() && it.spec().has(Tag::ShowsDivergence);
    if !reports.iter().any(|report| is_stale(report)) {
        return;
    }
    let converged = reports
        .iter()
        .find(|report| report.id() == CheckId::Converged);
    let note = match converged.map(|report| context.weigh(report).outcome) {
        Some(Outcome::Violated) => "; the replicas differ permanently: see `converged`",
        Some(Outcome::Holds) => return,
        _ if final_reads_disagree(context) => "; the replicas differ: their final reads disagree",
        _ => return,
    };
    let stale = reports.iter_mut().filter(|report| is_stale(report));
    for violation in stale.filter_map(|report| report.result.violations.first_mut()) {
        violation.message = violation.message.trim_end_matches('.').to_owned() + note;
    }
}

/// Whether `agreement` is violated, which a strong claim leaves to its other checks.
fn final_reads_disagree(context: &Context) -> bool {
    let model = context.plan.workload;
    if !model.spec().checks.compares_final_reads || context.history.header.servers.len() < 2 {
        return false;
    }
    let end = context.history.end(&context.connectivity);
    let weak = workloads::Context::new(&context.history.asked, model, false, end);
    let found = workloads::judge(&weak, &Workload::Planned(model));
    found
        .iter()
        .any(|it| CheckId::named(it.property) == CheckId::Agreement && !it.violations.is_empty())
}
