//! Records the result of each run: its coverage, its measurements, and whether its violation is a new finding.

use std::time::Duration;

use paxosctl_text::{count, sanitize};

use super::modes::Mode;
use super::{Attempt, Explorer, Purpose, RECENT_RUNS, Trial};
use crate::check_spec::{CheckSpec, Subject, Timing};
use crate::history::micros;
use crate::system::Claim;

use crate::plan::Plan;
use crate::report::exploration::evidence::Symptom;
use crate::report::{Ending, Finding, KindStatus, Origin};
use crate::result::{
    AssertionKind, AssertionStatus, CheckResult, FailureSignature, Outcome, RunResult, Verdict,
    ViolationKind,
};

/// A run with fewer acknowledged writes proves nothing.
pub(super) const MIN_ACKNOWLEDGED: u64 = 5;
/// Bounds on the saved runs.
const MAX_SAVED_PER_FINDING: usize = 5;
const MAX_SAVED_FINDINGS: usize = 20;

/// The caller's follow-up actions for a recorded run.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Recorded {
    /// The index of the first finding that the run shows for the first time.
    pub new_finding: Option<usize>,
    /// Whether the report refers to the run's directory.
    pub keeps_run: bool,
    /// A trial that decides what the run left open.
    pub retry: Option<Trial>,
}

impl Explorer {
    /// Records a finished run. `took` is its whole duration, and `is_overloaded` says whether the machine had far more
    /// work than cores meanwhile; it is needed only for a run that has not measured that itself.
    pub fn record(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        took: Duration,
        is_overloaded: bool,
    ) -> Recorded {
        let mut recorded = self.tally(trial, plan, result, took, is_overloaded);
        recorded.keeps_run |= self.note_undecided_run(trial, result, took);
        recorded
    }

    fn tally(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        took: Duration,
        is_overloaded: bool,
    ) -> Recorded {
        if result.verdict == Verdict::CouldNotRun {
            if let Some(recorded) = self.repeat_failed_start(trial, is_overloaded) {
                return recorded;
            }
            self.record_failure(trial, &result.first_reason());
            return Recorded {
                keeps_run: trial.purpose == Purpose::Baseline,
                ..Recorded::default()
            };
        }
        let is_violated = result.violated().next().is_some();
        if result.verdict == Verdict::Interrupted && !is_violated {
            self.review_cancelled(trial, result);
            return Recorded::default();
        }
        self.note_tried(trial, Some(result));
        let has_evidence = self.count(trial, plan, result, took);
        if self.is_claimed(trial) {
            self.overheads.push_front(took.saturating_sub(trial.length));
            self.overheads.truncate(RECENT_RUNS);
        }
        if let Some(recorded) = self.repeat_starved(trial, result) {
            self.unserved.remove(&trial.name);
            return recorded;
        }
        // A client may well exit on an operation that it does not know.
        let servers = plan.servers();
        let mut accused = result.violations().flat_map(|violation| &violation.servers);
        if result.violated().all(|name| name == "nodes-alive")
            && !accused.any(|node| servers.contains(node))
            && let Some(recorded) = self.record_unserved(trial, result)
        {
            return recorded;
        }
        if self.replaced.contains_key(&trial.first_name) {
            if has_evidence && !is_violated {
                self.accept_screening(trial, plan, result);
            } else {
                self.reject_screening(trial);
                if !is_violated {
                    (self.report.evidence).clear_suspicion(Some(&trial.first_name));
                    return Recorded::default();
                }
                self.note_violated_screening(trial);
            }
        }
        self.count_decisions(trial, plan, result);
        self.note_kind(trial, plan, result);
        (self.report.evidence).clear_suspicion(Some(&trial.first_name));
        let restarts = result.faults.iter().filter_map(|fault| fault.ready_us);
        match trial.purpose {
            Purpose::Baseline => self.timing.overhead = took.saturating_sub(trial.length),
            Purpose::Failover(_) => {
                let outages = plan.faults.iter().filter_map(|fault| fault.lasts);
                self.timing.longest_outage =
                    outages.fold(self.timing.longest_outage, Duration::max);
                let fastest = Duration::from_micros(restarts.min().unwrap_or(0));
                self.timing.restart = self.timing.restart.max(fastest);
                self.report.restart_us = Some(micros(self.timing.restart)).filter(|us| *us > 0);
            }
            Purpose::Variant if trial.mode != Mode::Plain => self.record_mode(trial, !is_violated),
            Purpose::Variant if has_evidence && !is_violated => {
                if !self.workloads.contains(&trial.workload) {
                    self.workloads.push(trial.workload);
                }
                self.sizes.push(trial.servers);
            }
            _ => {}
        }
        let is_first = trial.attempt == Attempt::First;
        if !is_violated {
            if self.tries_workload(trial) && is_first && result.traffic.acked < MIN_ACKNOWLEDGED {
                return Recorded {
                    retry: Some(self.with_longer_traffic(trial)),
                    ..Recorded::default()
                };
            }
            let lacks_traffic = !has_evidence && result.verdict != Verdict::Pass;
            if lacks_traffic && matches!(trial.purpose, Purpose::Baseline | Purpose::Variant) {
                let reason = result.first_reason();
                let subject = self.variant_name(trial);
                (self.report).add_note(format!(
                    "{subject} is inconclusive without faults: {reason}"
                ));
            }
            return Recorded {
                retry: self.follow_up(trial, result, is_overloaded),
                ..Recorded::default()
            };
        }
        // Replicas that have not settled may also differ.
        let is_late = |check: &str| CheckSpec::named(check).timing == Timing::Readiness;
        let may_be_lag =
            |check: &str| CheckSpec::named(check).waits_for_settle(Claim::allows_lag(plan));
        let is_doubtful = result.violated().any(is_late) && result.violated().all(may_be_lag);
        let has_usual_limit = is_first || trial.attempt == Attempt::MoreTraffic;
        if is_doubtful && is_overloaded && has_usual_limit && self.is_claimed(trial) {
            self.report.add_note(format!(
                "{} did not recover in time on an overloaded machine, and was repeated with a longer limit",
                trial.name
            ));
            let retry = Trial {
                name: format!("{}-again", trial.name),
                settle: trial.settle * 3,
                attempt: Attempt::MoreTime,
                ..trial.clone()
            };
            if !self.tries_other_size(trial) {
                self.suspect(trial, Symptom::LateRecovery, Some(&retry));
            }
            return Recorded {
                retry: Some(retry),
                keeps_run: false,
                new_finding: None,
            };
        }
        self.record_violation(trial, plan, result)
    }

    /// Records the times that [`super::measure_failover`] found in a trial, if its purpose was to measure them.
    pub fn record_failover(&mut self, trial: &Trial, times: &[Duration]) {
        let Purpose::Failover(kind) = trial.purpose else {
            return;
        };
        let time = match self.subject.has_leader() {
            // Each measurement is an upper bound.
            true => times.iter().min().copied(),
            // Losing a follower costs no time. If one fault shows no failover, that server was the leader.
            false
                if times.len() + self.subject.spared(trial.servers).len()
                    < usize::from(trial.servers) =>
            {
                None
            }
            false => times.iter().max().copied(),
        };
        match kind {
            _ if kind == crate::fault::partition::PARTITION.name => {
                self.timing.after_partition = time
            }
            _ => self.timing.after_crash = time,
        }
        if self.report.pace_us[0] > 0 {
            self.finish_measurement();
        }
    }

    /// Enters the pace into the report, once the failover time is measured.
    pub fn finish_measurement(&mut self) {
        let timing = self.timing;
        self.report.failover_us = timing.after_crash.or(timing.after_partition).map(micros);
        let (low, high) = timing.pace();
        let high = timing.slow_pace().unwrap_or(high);
        self.report.pace_us = [low, high].map(|seconds| (seconds * 1e6) as u64);
    }

    /// Records a trial that could not be run. What calibration cannot run is left out of the search.
    pub fn record_failure(&mut self, trial: &Trial, reason: &str) {
        self.note_tried(trial, None);
        let first_line = reason.lines().next().unwrap_or_default();
        let first_line = first_line.trim_start_matches("error: ");
        let note = match trial.purpose {
            Purpose::Baseline => {
                self.report.ending = Ending::CouldNotRun;
                return self.report.add_note(reason.to_owned());
            }
            Purpose::Variant => {
                if trial.mode != Mode::Plain {
                    self.record_mode(trial, false);
                }
                format!("{} is left out: {first_line}", self.variant_name(trial))
            }
            // A kind that has been injected before is available.
            Purpose::Alone(kind)
                if self.report.kind_mut(kind).injected > 0 && trial.attempt != Attempt::First =>
            {
                format!("{} could not be started: {first_line}", trial.name)
            }
            Purpose::Alone(kind) => {
                self.kinds.remove(kind);
                let coverage = self.report.kind_mut(kind);
                if coverage.status == KindStatus::Claimed {
                    coverage.status = KindStatus::Unavailable;
                }
                format!("`{kind}` is left out: {first_line}")
            }
            Purpose::Screening if self.replaced.contains_key(&trial.first_name) => {
                return self.reject_screening(trial);
            }
            Purpose::Failover(_) | Purpose::Screening | Purpose::Search(_) => {
                self.report.runs.could_not_run += 1;
                format!("a run could not be started: {first_line}")
            }
        };
        self.report.add_note(note);
    }

    pub(super) fn note_tried(&mut self, trial: &Trial, result: Option<&RunResult>) {
        self.probes.note(trial, result);
        self.awaited.remove(&trial.first_name);
        self.running.retain(|it| it.name != trial.first_name);
        if trial.purpose == Purpose::Screening {
            return;
        }
        let (untried, label) = (&mut self.report.untried_workloads, trial.label());
        untried.retain(|workload| *workload != label);
    }

    /// Whether the system claims to survive the trial's faults, at its cluster size.
    pub fn is_claimed(&self, trial: &Trial) -> bool {
        !matches!(trial.purpose, Purpose::Alone(kind) if !self.kinds.contains(kind))
            && !self.tries_smaller_size(trial)
    }

    /// Whether the trial admits a workload or a mode to the search. A pass needs every such trial.
    pub(super) fn tries_workload(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.servers == self.sizes[0]
    }

    pub(super) fn tries_other_size(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.servers != self.sizes[0]
    }

    pub(super) fn tries_smaller_size(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.servers < self.sizes[0]
    }

    fn variant_name(&self, trial: &Trial) -> String {
        match trial.servers == self.sizes[0] {
            true if self.subject.base.system.description().is_none() => "the chat".to_owned(),
            true if trial.mode != Mode::Plain => trial.label(),
            true => format!("the {} workload", trial.workload.as_str()),
            false => format!("a cluster of {}", count(trial.servers.into(), "server")),
        }
    }

    /// Adds a run to the coverage. Returns whether a check of its data had enough to examine.
    fn count(&mut self, trial: &Trial, plan: &Plan, result: &RunResult, took: Duration) -> bool {
        let is_claimed = self.is_claimed(trial);
        let interrupted = self.count_actions(plan, result);
        if is_claimed {
            let min_hold = Duration::from_secs_f64(self.timing.pace().0);
            (self.report.reach).add_orders(super::reached::orders(plan, result, min_hold));
        }
        let report = &mut self.report;
        let mut effective = 0;
        for fault in &plan.faults {
            let rows = result.faults.iter().filter(|row| row.fault == fault.id);
            let fired: Vec<_> = rows.filter(|row| !row.never_fired()).collect();
            let took_effect = fired.iter().filter(|row| row.bit).count() as u64;
            let coverage = report.kind_mut(fault.spec.kind.name);
            coverage.injected += fired.len() as u64;
            coverage.effective += took_effect;
            effective += took_effect;
            if fault.when.is_some()
                && matches!(
                    trial.purpose,
                    Purpose::Search("triggers" | "elections" | "quorums" | "actions")
                )
            {
                report.triggers.armed += 1;
                report.triggers.fired += u64::from(!fired.is_empty());
            }
        }
        if interrupted > 0 {
            // Only the crash is known to have had an effect.
            report.kind_mut(crate::fault::step::STEP.name).effective -= interrupted;
        }
        let mut has_evidence = false;
        for check in &result.checks {
            let is_decided = matches!(check.outcome, Outcome::Holds | Outcome::Violated);
            if is_decided && check.spec().subject != Subject::Harness {
                let coverage = report.checks.entry(check.property.clone()).or_default();
                coverage.runs += 1;
                coverage.comparisons += result.comparisons(&check.property).unwrap_or(0);
            }
            has_evidence |= is_decided && check.spec().is_evidence();
            if check.property == "storage" && check.outcome == Outcome::Inconclusive && is_claimed {
                let missed = format!("storage: {}", check.evidence);
                report.missed_storage.get_or_insert(missed);
            }
            if check.property == "assertions"
                && check.outcome == Outcome::Inconclusive
                && !self.has_unread_assertions
            {
                self.has_unread_assertions = true;
                (report.omissions).push(format!("assertions: {}", check.evidence));
            }
        }
        for assertion in &result.assertions {
            let is_reached = assertion.status != AssertionStatus::NotReached;
            // An `Unreachable` is meant to stay unreached, and an `AlwaysOrUnreachable` may.
            if !matches!(
                assertion.kind,
                AssertionKind::Unreachable | AssertionKind::AlwaysOrUnreachable
            ) {
                *report.assertions.entry(assertion.id.clone()).or_default() +=
                    u64::from(is_reached);
            }
        }
        has_evidence &= result.traffic.acked >= MIN_ACKNOWLEDGED;
        report.acknowledged += result.traffic.acked;
        report.reads += result.traffic.reads;
        let strategy = match trial.purpose {
            Purpose::Search(strategy) => strategy,
            Purpose::Screening if !self.has_run_limit => "screening",
            _ => {
                report.runs.calibration += 1;
                report.reach.calibration_us += micros(took);
                return has_evidence;
            }
        };
        report.reach.search_us += micros(took);
        if trial.saturated.is_some() {
            report.reach.saturated_runs += 1;
            report.reach.most_writes = report.reach.most_writes.max(result.traffic.acked);
        }
        report.runs.search += 1;
        report.runs.with_evidence += u64::from(has_evidence && effective > 0);
        *report.strategies.entry(strategy.to_owned()).or_default() += 1;
        *report
            .cluster_sizes
            .entry(trial.servers.to_string())
            .or_default() += 1;
        if !result.is_chat() {
            let workload = trial.workload.as_str().to_owned();
            *report.workloads.entry(workload).or_default() += 1;
        }
        has_evidence
    }

    fn record_violation(&mut self, trial: &Trial, plan: &Plan, result: &RunResult) -> Recorded {
        let damages = result.damages();
        // The most specific violation names the finding. A server that exits, for example, also fails to settle.
        let named = |name: &str| damages.iter().find(|(check, _)| check.property == name);
        let (assertion, exit) = (named("assertions"), named("nodes-alive"));
        let data = damages.iter().find(|(check, _)| check.spec().is_evidence());
        let Some((check, damage)) = assertion.or(data).or(exit).or(damages.first()) else {
            return Recorded::default();
        };
        let (origin, kind) = match trial.purpose {
            // A description may well be wrong for a size that its author never asked for.
            _ if self.tries_other_size(trial) => (Origin::Unclaimed, None),
            Purpose::Baseline | Purpose::Variant => (Origin::NoFaults, None),
            Purpose::Failover(kind) | Purpose::Alone(kind) => {
                match self.report.kind_mut(kind).status {
                    KindStatus::Unclaimed => (Origin::Unclaimed, Some(kind)),
                    _ => (Origin::SingleKind, Some(kind)),
                }
            }
            Purpose::Screening | Purpose::Search(_) => (Origin::Search, None),
        };
        for violated in result.violated().filter(|_| origin != Origin::Unclaimed) {
            let coverage = self.report.checks.entry(violated.to_owned()).or_default();
            coverage.violated += 1;
        }
        if origin == Origin::NoFaults && !result.is_chat() {
            self.report.add_note(
                "a violation without faults may come from the system description; test it with `paxosctl system check --try`".to_owned(),
            );
        }
        let mut recorded = Recorded::default();
        for mut finding in findings_of(result, check, &damage.summary, origin) {
            if !result.is_chat() {
                finding.workload = trial.workload.as_str().to_owned();
            }
            finding.servers = trial.servers;
            finding.kinds.extend(kind.map(str::to_owned));
            let added = self.add_finding(trial, plan, finding, kind);
            recorded.new_finding = recorded.new_finding.or(added.new_finding);
            recorded.keeps_run |= added.keeps_run;
        }
        recorded
    }

    /// The index of the finding that already covers `new`.
    fn known_finding(&self, trial: &Trial, plan: &Plan, new: &Finding) -> Option<usize> {
        let origin = new.origin;
        let is_planned = |kind: &String| plan.faults.iter().any(|it| it.spec.kind.name == kind);
        // A violation is attributed to its simplest known cause.
        let explains_new = |finding: &Finding| match finding.origin {
            Origin::NoFaults => finding.workload == trial.workload.as_str(),
            // The screening's kinds will be tried alone, and the culprit then joins the finding.
            Origin::SingleKind if trial.purpose == Purpose::Screening => true,
            Origin::SingleKind => origin == Origin::Search && finding.kinds.iter().any(is_planned),
            _ => false,
        };
        self.report.findings.iter().position(|finding| {
            finding.signature == new.signature
                && (finding.has_same_origin(new) || explains_new(finding))
        })
    }

    /// Adds a run to the finding that it shows. `kind` is the run's only fault kind.
    fn add_finding(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        new: Finding,
        kind: Option<&'static str>,
    ) -> Recorded {
        let (origin, known) = (new.origin, self.known_finding(trial, plan, &new));
        let findings = &mut self.report.findings;
        // Calibration may find that cause only after a screening has failed.
        let explained = findings.iter().position(|finding| {
            known.is_none()
                && origin != Origin::Unclaimed
                && finding.origin == Origin::Search
                && finding.signature == new.signature
        });
        let known = known.or(explained);
        let index = known.unwrap_or(findings.len());
        let is_saved = index < MAX_SAVED_FINDINGS;
        let run = format!("runs/{}", trial.name);
        if known.is_none() {
            findings.push(new);
        } else if explained.is_some() {
            let earlier = std::mem::replace(&mut findings[index], new);
            findings[index].inherit(earlier);
        }
        let finding = &mut findings[index];
        finding.occurrences += 1;
        let keeps_run =
            is_saved && (explained.is_some() || finding.runs.len() < MAX_SAVED_PER_FINDING);
        if keeps_run {
            // The example is from the first run.
            finding
                .runs
                .insert(explained.map_or(finding.runs.len(), |_| 0), run);
        }
        if let Some(kind) = kind.filter(|_| finding.origin == origin) {
            if !finding.kinds.iter().any(|known| known == kind) {
                finding.kinds.push(kind.to_owned());
            }
            if origin == Origin::SingleKind {
                self.kinds.remove(kind);
                self.report.kind_mut(kind).status = KindStatus::LeftOut;
            }
        }
        Recorded {
            new_finding: known.is_none().then_some(index),
            keeps_run,
            retry: None,
        }
    }
}

/// The findings that a violated check stands for: one for each failed assertion, or else one.
fn findings_of(
    result: &RunResult,
    check: &CheckResult,
    damage: &str,
    origin: Origin,
) -> Vec<Finding> {
    let listed = check
        .violations
        .iter()
        .map(|violation| violation.kind.clone());
    // A check lists only its first violations, but every assertion has a row.
    let rows = result.assertions.iter();
    let rows = rows
        .filter(|row| check.property == "assertions" && row.status == AssertionStatus::Violated);
    let rows = rows.map(|row| ViolationKind::Assertion {
        id: sanitize(&row.id),
    });
    let mut kinds = Vec::new();
    for kind in listed.chain(rows) {
        let is_assertion = matches!(kind, ViolationKind::Assertion { .. });
        if kinds.is_empty() || (is_assertion && !kinds.contains(&kind)) {
            kinds.push(kind);
        }
    }
    if kinds.is_empty() {
        kinds.push(ViolationKind::Property);
    }
    let finding = |kind: &ViolationKind| {
        let signature = FailureSignature::new(&check.property, kind).to_string();
        let mut finding = Finding::new(&check.property, signature, origin);
        finding.summary = match kind {
            ViolationKind::Assertion { id } => format!("\"{id}\" failed"),
            _ => damage.to_owned(),
        };
        let example = check.violations.iter().find(|it| it.kind == *kind);
        finding.example = example.map_or_else(|| finding.summary.clone(), |it| it.message.clone());
        finding
    };
    kinds.iter().map(finding).collect()
}
