//! Adds the faults, actions and checks of each run to the coverage.

use std::time::Duration;

use super::comparison::serves_on;
use super::decisions::has_open_check;
use super::has_traffic;
use super::reached::orders;
use crate::explore::Explorer;
use crate::explore::corpus::ledger::AimOutcome;
use crate::explore::disruption::{Disruption, REPEATED_LOSSES};
use crate::explore::screening::SCREENING;
use crate::explore::summary::activity::PASSING_DIR;
use crate::explore::summary::obligations::Need;
use crate::explore::summary::reach::ActionCoverage;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::check::spec;
use paxosctl_engine::fault::HealPolicy;
use paxosctl_engine::fault::stall::STALL;
use paxosctl_engine::plan::{Fault, Plan, Trigger};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{
    AssertionKind, AssertionStatus, CheckId, FaultRow, Outcome, RunResult,
};

impl Explorer {
    /// The strategy under which a run counts for the search; `None` if it only calibrates. Any run with claimed faults counts.
    pub(in crate::explore) fn strategy(&self, trial: &Trial) -> Option<&'static str> {
        let counts = self.is_claimed(trial) && !self.screenings.count_as_calibration;
        match trial.purpose {
            Purpose::Search(strategy) => Some(strategy),
            Purpose::Screening | Purpose::Failover(_) | Purpose::Alone(_) => {
                counts.then_some(SCREENING)
            }
            Purpose::Baseline | Purpose::Variant | Purpose::Comparison(..) => None,
        }
    }

    /// Adds a run to the coverage. Returns whether a check of its data had enough to examine.
    pub(in crate::explore) fn count(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        took: Duration,
    ) -> bool {
        let (is_claimed, strategy) = (self.is_claimed(trial), self.strategy(trial));
        let interrupted = self.count_actions(plan, result);
        if is_claimed {
            let min_hold = Duration::from_secs_f64(self.profile.timing.pace().0);
            (self.report.reach).add_orders(orders(plan, result, min_hold));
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
            if trial.is_search()
                && fault
                    .when
                    .as_ref()
                    .is_some_and(|it| it.awaited_fault().is_none())
            {
                report.triggers.armed += 1;
                report.triggers.fired += u64::from(!fired.is_empty());
            }
        }
        if interrupted > 0 {
            // Only the crash is known to have had an effect.
            report
                .kind_mut(paxosctl_engine::fault::step::STEP.name)
                .effective -= interrupted;
        }
        let mut has_evidence = false;
        for check in &result.checks {
            let is_decided = matches!(check.outcome, Outcome::Holds | Outcome::Violated);
            if is_decided && check.spec().subject != spec::Subject::Harness {
                let coverage = report.checks.entry(check.property.clone()).or_default();
                coverage.runs += 1;
                coverage.comparisons += result.comparisons(&check.property).unwrap_or(0);
            }
            has_evidence |= is_decided && check.spec().is_evidence();
            if check.id() == CheckId::Storage
                && check.outcome == Outcome::Inconclusive
                && is_claimed
            {
                let missed = format!("storage: {}", check.evidence);
                report.missed_storage.get_or_insert(missed);
            }
            if check.id() == CheckId::Assertions
                && check.outcome == Outcome::Inconclusive
                && !std::mem::replace(&mut report.evidence.has_unread_assertions, true)
            {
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
        has_evidence &= has_traffic(trial, result);
        report.acknowledged += result.traffic.acked;
        report.reads += result.traffic.reads;
        let Some(strategy) = strategy else {
            report.runs.calibration += 1;
            report.reach.calibration_us += micros(took);
            return has_evidence;
        };
        report.reach.search_us += micros(took);
        if trial.candidate.is_saturating {
            report.reach.saturated_runs += 1;
            report.reach.most_writes = report.reach.most_writes.max(result.traffic.acked);
        }
        report.runs.search += 1;
        report.reach.idle_sweeps +=
            u64::from(has_evidence && effective == 0 && trial.candidate.aims().next().is_some());
        report.runs.with_evidence += u64::from(has_evidence && effective > 0);
        *report.strategies.entry(strategy.to_owned()).or_default() += 1;
        *report
            .cluster_sizes
            .entry(trial.candidate.servers.to_string())
            .or_default() += 1;
        if !result.is_chat() {
            let workload = trial.candidate.workload.as_str().to_owned();
            *report.workloads.entry(workload).or_default() += 1;
        }
        has_evidence
    }

    /// Adds the named events, triggers and upgrades of a claimed run to the coverage, and tells the sources how it went.
    pub(super) fn count_events(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        has_evidence: bool,
    ) {
        let (candidate, is_violated) = (&trial.candidate, result.violated().next().is_some());
        let offset = candidate.own_faults(&self.profile.subject);
        let rows = |position: usize| {
            plan.faults
                .get(offset + position)
                .into_iter()
                .flat_map(|it| injections(it, result))
        };
        // A violation may have ended the run before the episode of an aim.
        let last_us = result
            .faults
            .iter()
            .filter(|row| !row.never_fired())
            .map(|row| row.fired_at_us)
            .max();
        let was_reached = |position: usize| {
            let fault = plan.faults.get(offset + position);
            let armed = fault.map(|fault| {
                fault
                    .when
                    .as_ref()
                    .map_or(fault.at, Trigger::earliest_arming)
            });
            !is_violated || armed.map(micros) <= last_us.or(armed.map(micros))
        };
        let aims = candidate
            .aims()
            .filter(|(position, _)| was_reached(*position))
            .map(|(position, aim)| {
                // A violation, such as an empty pool, may be the reason that the calls ended.
                let is_short_series = aim.disruption == Some(Disruption::RepeatedLoss)
                    && rows(position).count() < REPEATED_LOSSES as usize
                    && !is_violated;
                let outcome = match rows(position).map(|row| row.bit).max() {
                    None => AimOutcome::NeverFired,
                    Some(true) if !is_short_series => AimOutcome::Effective,
                    Some(_) => AimOutcome::NoEffect,
                };
                self.report.reach.idle_faults +=
                    rows(position).filter(|row| !row.bit).count() as u64;
                (aim, outcome)
            });
        let aims = Vec::from_iter(aims);
        if !aims.is_empty() {
            self.corpus.ledger.add_sweep(&aims, is_violated);
        }
        self.report.activity.failpoints += result
            .simulation
            .as_ref()
            .map_or(0, |it| it.failpoints.len() as u64);
        if trial.is_search() && aims.is_empty() {
            self.combinations.note_end(trial, is_violated);
        }
        let is_decided = is_violated || (has_evidence && !has_open_check(result));
        if !candidate.release.is_current() {
            // In other runs, a later restart may have cleared the damage of the upgrade.
            if let Some(release) = trial.need.as_ref().and_then(Need::final_release)
                && is_decided
                && !is_violated
                && serves_on(release, plan, result)
            {
                let evidence = &mut self.report.evidence;
                let passed = if release.is_current() {
                    &mut evidence.upgrades
                } else {
                    &mut evidence.rollbacks
                };
                *passed.get_or_insert(0) += 1;
            }
            return;
        }
        if has_evidence && plan.needs_disks() {
            self.profile.has_disks.get_or_insert(true);
        }
        let activity = &mut self.report.activity;
        for (name, event) in &mut activity.named {
            event.runs += u64::from(is_decided && result.events.get(name) > Some(&0));
        }
        for (position, fault) in candidate.faults.iter().enumerate() {
            let Some(event) = fault.event() else {
                continue;
            };
            if !rows(position).any(|row| row.bit) {
                continue;
            }
            if let Some(coverage) = activity.events.get_mut(&event.to_string()) {
                coverage.faults.insert(fault.spec.kind.name.to_owned());
            } else if event.is_function() && fault.aim.is_none() && *fault.spec.kind == STALL {
                self.corpus.ledger.add_side_stall(event);
            }
        }
    }

    pub fn record_leader_changes(&mut self, changes: u64) {
        let system = &self.profile.subject.base.system;
        if changes > 0 || system.description().is_none_or(|it| it.leader.is_some()) {
            *self.report.activity.leader_changes.get_or_insert(0) += changes;
        }
    }

    /// Notes that a passing run is saved in [`PASSING_DIR`].
    pub fn record_passing_run(&mut self) {
        self.report.activity.passing_run = Some(PASSING_DIR.to_owned());
    }

    /// Enters the description's actions into the report.
    pub(in crate::explore) fn list_actions(&mut self) {
        let Some(description) = self.profile.subject.base.system.description() else {
            return;
        };
        let operator = &description.operator;
        // The heal of a removal runs the action that adds the server, and a learner's addition is followed by its promotion.
        let is_implied = |name: &str| {
            operator.promote_action() == Some(name)
                || (operator.add_action() == Some(name) && operator.actions[name].safe.is_none())
        };
        for name in description.steps.keys().filter(|name| !is_implied(name)) {
            let coverage = ActionCoverage {
                safe: (operator.actions.get(name)).is_some_and(|it| it.safe.is_some()),
                retried: (operator.actions.get(name)).is_some_and(|it| it.retry),
                ..ActionCoverage::default()
            };
            if coverage.safe
                && let Some((problem, help)) = self.profile.action_problem(name)
            {
                self.report
                    .omissions
                    .push(format!("`{name}` cannot run: {problem}; {help}"));
            }
            self.report.reach.actions.insert(name.clone(), coverage);
        }
    }

    /// Adds a run's actions to the coverage. Returns the number of those that a crash interrupted.
    pub(in crate::explore) fn count_actions(&mut self, plan: &Plan, result: &RunResult) -> u64 {
        let crashes = (plan.faults.iter())
            .filter(|it| it.spec.effect().heal_policy() == HealPolicy::StartsAgain);
        let crashes: Vec<&FaultRow> = crashes.flat_map(|it| injections(it, result)).collect();
        let meets_crash = |row: &FaultRow| {
            let running = row.fired_at_us..=row.healed_at_us.unwrap_or(u64::MAX);
            crashes.iter().any(|crash| {
                running.contains(&crash.fired_at_us)
                    && crash.resolved.iter().any(|it| row.resolved.contains(it))
            })
        };
        let mut all_interrupted = 0;
        for fault in &plan.faults {
            if let Some(name) = fault.spec.action_name()
                && let Some(coverage) = self.report.reach.actions.get_mut(name)
            {
                for row in injections(fault, result) {
                    coverage.injected += 1;
                    coverage.effective += u64::from(row.bit);
                    let interrupted = u64::from(row.bit && !coverage.retried && meets_crash(row));
                    coverage.interrupted += interrupted;
                    all_interrupted += interrupted;
                }
            }
        }
        all_interrupted
    }
}

pub(in crate::explore) fn injections<'a>(
    fault: &Fault,
    result: &'a RunResult,
) -> impl Iterator<Item = &'a FaultRow> {
    (result.faults.iter()).filter(|row| row.fault == fault.id && !row.never_fired())
}
