//! The start of a search: looks for one fault at one call that suffices, by group testing.
//!
//! Such a fault fails in nearly every run, so one run decides for each group of suspects. The groups run concurrently, and the first
//! that fails is split again. All runs are recorded as usual, so the general search goes on from them if no single fault suffices.

use super::{GOOD_RATE, Search};
use crate::shrink::StopReason;
use crate::shrink::flaky::calls::{MIN_FAILURES, Suspect, groups, plan_of, suspects};
use crate::shrink::flaky::rewrite::with_faults;
use crate::shrink::flaky::{Minimization, Trace};
use paxosctl_engine::check::presuppositions::{fault_dependency, presupposes_traffic};
use paxosctl_engine::plan::Plan;
use paxosctl_text::count;

/// The fewest groups into which suspects are split.
const MIN_GROUPS: usize = 4;
/// The factor on the firings and the traffic of a second attempt.
const SECOND_EFFORT: u32 = 3;
/// The share of the search's time or runs after which no further group starts, unless a group has failed.
const MAX_SHARE: f64 = 0.6;
/// The most runs without the fault, unless one of them fails.
const CONTROL_RUNS: usize = 4;
/// Runs of the final measurement. Few suffice for a rate near 1.
const FRESH_RUNS: u32 = 6;

impl Search<'_> {
    /// `None` if no single fault at a call was found to fail in most runs.
    pub(super) fn isolate_call(&mut self, original: &Plan, trace: &Trace) -> Option<Minimization> {
        if fault_dependency(original).is_some() || presupposes_traffic(original) {
            return None;
        }
        let mut suspects = suspects(original, trace);
        let is_cheap = suspects.len() <= MIN_GROUPS;
        let deserves_more = (suspects.first()?.has_fired || is_cheap) && !trace.is_expectation;
        let number = count(suspects.len() as u64, "fault");
        (self.progress)(&format!("trying {number} at single calls"));
        for effort in [1]
            .into_iter()
            .chain(deserves_more.then_some(SECOND_EFFORT))
        {
            let Some(entry) = self.bisect(original, &mut suspects, effort) else {
                continue;
            };
            let plan = self.parsed(entry)?;
            if !self.needs_faults(&plan) {
                return None;
            }
            (self.progress)("measuring the failure rate on fresh runs");
            let rate = self.measure(&plan, FRESH_RUNS);
            if rate.failed >= MIN_FAILURES
                && f64::from(rate.failed) >= GOOD_RATE * f64::from(rate.runs)
            {
                return Some(Minimization {
                    plan: Some(plan),
                    rate,
                    fails_with_own_seed: self.limits.is_deterministic,
                    runs: self.runs,
                    ending: StopReason::Minimal,
                });
            }
        }
        None
    }

    /// Whether most runs of the plan pass without its faults. A few may fail, since a busy machine also makes responses late.
    fn needs_faults(&mut self, plan: &Plan) -> bool {
        let control = self.add(with_faults(plan, Vec::new()), "without faults", 0.0);
        let controls = vec![control; self.limits.jobs.min(CONTROL_RUNS)];
        if self.first_failing(&controls).is_none() {
            return self.entries[control].runs > 0;
        }
        self.parsed(control).is_some_and(|plan| {
            let rate = self.measure(&plan, FRESH_RUNS);
            rate.failed * 2 < rate.runs
        })
    }

    /// Narrows the suspects for as long as a group of them fails. Returns the entry of a single suspect that has failed.
    fn bisect(
        &mut self,
        original: &Plan,
        suspects: &mut Vec<Suspect>,
        effort: u32,
    ) -> Option<usize> {
        while self.is_narrowing || self.used() < MAX_SHARE {
            let groups = groups(suspects, self.limits.jobs.max(MIN_GROUPS));
            let entries = Vec::from_iter(groups.iter().map(|group| {
                let prior = self.entries[0].prior;
                self.add(plan_of(original, group, effort), "at single calls", prior)
            }));
            let position = self.first_failing(&entries)?;
            self.is_narrowing = true;
            let (group, entry) = (groups[position], &self.entries[entries[position]]);
            let trace = entry.trace.as_ref()?;
            let fired = (group.iter().zip(&entry.plan.faults))
                .filter(|(_, fault)| trace.firing(&fault.id).is_some());
            let fired = Vec::from_iter(fired.map(|(suspect, _)| suspect.clone()));
            let is_single = group.len() == 1 && fired.len() == 1;
            *suspects = fired;
            if is_single {
                return Some(entries[position]);
            }
        }
        None
    }

    /// Runs the entries in their order until one fails, and returns its position.
    fn first_failing(&mut self, entries: &[usize]) -> Option<usize> {
        let mut unstarted = entries.iter();
        let position = loop {
            while self.running.len() < self.limits.jobs
                && self.used() < 1.0
                && let Some(entry) = unstarted.next()
            {
                self.start(*entry);
            }
            if self.running.is_empty() {
                return None;
            }
            let deadline = self.deadline();
            let Some((id, trial)) = self.runner.wait(deadline) else {
                break None;
            };
            self.record(id, trial);
            let has_failed = |entry: &usize| self.entries[*entry].failed > 0;
            if let Some(position) = entries.iter().position(has_failed) {
                break Some(position);
            }
        };
        self.cancel();
        position
    }
}
