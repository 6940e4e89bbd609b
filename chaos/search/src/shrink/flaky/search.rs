//! Chooses which plan to run next, and which to keep.

mod bisection;
mod measurement;

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_text::count;

use super::candidates::{SMALL, candidates, setup_size};
use super::milder::harshness;
use super::rewrite::{pruned, pruned_after_prefix, round_up, with_faults};
use super::{Limits, Minimization, Runner, Trace, Trial, reseeded};
use crate::shrink::StopReason;
use paxosctl_engine::check::presuppositions::fault_dependency;
use paxosctl_engine::plan::{self, Plan, emit};

/// Runs of the first estimate, and the assumed rate before it.
const FIRST_RUNS: u32 = 8;
const FIRST_RATE: f64 = 0.3;
/// Runs after which a plan's rate is known well enough to keep it.
const CONFIRMING_RUNS: u32 = 12;
/// Failures after which a plan is known not to have failed by luck.
const CONFIRMING_FAILURES: u32 = 4;
/// Runs of the final measurement.
const FRESH_RUNS: u32 = 10;

/// The rate above which no effort goes into raising it.
const GOOD_RATE: f64 = 0.75;
/// The lower bound on the rate of a small plan that ends the search after [`Limits::soft_time`].
const SUFFICIENT_RATE: f64 = 0.6;
/// The accepted chance of giving up a candidate that fails as often as the plan that it came from.
const MISS_CHANCE: f64 = 0.1;
const MIN_TRIES: u32 = 2;
const MAX_TRIES: u32 = 12;
/// The loss in utility of a plan whose runs all have a fault without effect. It cannot pass on a corrected system.
const IDLE_PENALTY: f64 = 1.0;
/// Number of runs that an inherited rate is worth in an estimate.
const PRIOR_RUNS: f64 = 2.0;
/// The gain in utility for which the search moves to another plan, and starts anew on its candidates.
const SWITCH_MARGIN: f64 = 0.05;
/// Share of the search, at its end, that only compares the best plans.
const FINAL_SHARE: f64 = 0.12;
/// Number of runs after which the search ends early if none has failed.
const GIVE_UP_RUNS: u32 = 200;
/// Consecutive runs that could not run, after which the search ends.
const MAX_VOID_RUNS: u32 = 8;
/// Limit on the growth of the traffic, as a multiple of the original's.
const MAX_GROWTH: u32 = 6;

/// A plan that has been considered, with the counts of its runs.
struct Entry {
    plan: Plan,
    what: String,
    /// The rate of the plan that it came from.
    prior: f64,
    started: u32,
    runs: u32,
    failed: u32,
    /// The failing runs in which a fault had no effect.
    idle: u32,
    /// The last failing run.
    trace: Option<Trace>,
    is_valid: bool,
    /// Whether it failed in a simulation, and so always does with its seed.
    is_certain: bool,
}

impl Entry {
    /// The estimated failure rate. The failure for which a plan was selected counts half.
    fn rate(&self) -> f64 {
        if self.is_certain {
            return 1.0;
        }
        let failed = (f64::from(self.failed) - 0.5).max(0.0);
        (failed + self.prior * PRIOR_RUNS) / (f64::from(self.runs) + PRIOR_RUNS)
    }

    /// The rate less one standard error.
    fn safe_rate(&self) -> f64 {
        let (rate, runs) = (self.rate(), f64::from(self.runs) + PRIOR_RUNS);
        (rate - (rate * (1.0 - rate) / runs).sqrt()).max(0.01)
    }

    /// The plan's worth at this rate, on a logarithmic scale: a second fault must double the rate, and a twentieth
    /// raise it by a quarter. Traffic and time count for much less.
    fn utility(&self, rate: f64) -> f64 {
        let faults = self.plan.faults.len() as f64;
        let traffic = self.plan.traffic.len() as f64;
        let seconds = self.plan.traffic_end().as_secs_f64();
        let size = 1.5 * faults.ln_1p()
            + 0.15 * faults
            + 0.5 * traffic.ln_1p()
            + 0.1 * setup_size(&self.plan) as f64
            + harshness(&self.plan);
        let idle = IDLE_PENALTY * f64::from(self.idle) / f64::from(self.failed.max(1));
        rate.min(GOOD_RATE).ln() + 0.1 * rate - size - 0.1 * seconds.ln_1p() - idle
    }

    /// The utility for the final choice, where a small plan that fails in most runs beats a smaller one that does not.
    fn final_utility(&self, rate: f64) -> f64 {
        let is_small = self.plan.faults.len() <= SMALL;
        self.utility(rate) + if is_small { 3.0 * rate.min(0.6) } else { 0.0 }
    }
}

/// A candidate of the current plan.
struct Neighbour {
    entry: usize,
    weight: f64,
    is_smaller: bool,
    extra_seeds: u32,
}

struct Search<'a> {
    limits: &'a Limits,
    runner: &'a mut dyn Runner,
    progress: &'a mut dyn FnMut(&str),
    /// The first is the pruned original.
    entries: Vec<Entry>,
    /// Indexes of the entries, by their faults, traffic and setup.
    known: BTreeMap<String, usize>,
    current: usize,
    /// The number of runs that had started when the current plan was chosen.
    chosen_at: u32,
    neighbours: Vec<Neighbour>,
    /// The entry, seed and start time of each run in progress, by id.
    running: BTreeMap<usize, (usize, Option<u64>, Duration)>,
    started: u32,
    runs: u32,
    void_in_a_row: u32,
    /// The longest time that a run took beyond its traffic.
    overhead: Duration,
    /// The time limit, with the reserve once that is needed.
    time: Duration,
    /// Whether a group of faults at calls has failed, and is being narrowed to one.
    is_narrowing: bool,
    /// The longest traffic of a candidate.
    longest: Duration,
}

pub(super) fn run(
    original: Plan,
    trace: &Trace,
    limits: &Limits,
    runner: &mut dyn Runner,
    progress: &mut dyn FnMut(&str),
) -> Minimization {
    let end = original.traffic_end();
    let mut search = Search {
        limits,
        runner,
        progress,
        entries: Vec::new(),
        known: BTreeMap::new(),
        current: 0,
        chosen_at: 0,
        neighbours: Vec::new(),
        running: BTreeMap::new(),
        started: 0,
        runs: 0,
        void_in_a_row: 0,
        overhead: Duration::ZERO,
        time: limits.time,
        is_narrowing: false,
        longest: round_up((end * MAX_GROWTH).min(limits.time / 20)).max(end),
    };
    let first = match limits.is_deterministic {
        _ if fault_dependency(&original).is_some() => original.clone(),
        true => pruned_after_prefix(&original, trace),
        false => pruned(&original, trace),
    };
    let (before, after) = (original.faults.len(), first.faults.len());
    if after < before {
        (search.progress)(&format!(
            "dropped {} of {before} faults that had no effect or came after the violation",
            before - after
        ));
    }
    search.add(first, "the original", FIRST_RATE);
    search.entries[0].trace = Some(trace.clone());
    search.find_neighbours();
    // In another run the violation may come later.
    let whole = with_faults(&original, original.faults.clone());
    let entry = search.add(whole, "with all original faults", FIRST_RATE);
    search.neighbours.push(Neighbour {
        entry,
        weight: 3.0,
        is_smaller: true,
        extra_seeds: 0,
    });
    if let Some(found) = search.isolate_call(&original, trace) {
        return found;
    }
    search.is_narrowing = false;
    let ending = search.search();
    search.cancel();
    search.finish(ending)
}

impl Search<'_> {
    fn add(&mut self, mut plan: Plan, what: &str, prior: f64) -> usize {
        // Lines differ between a plan and its parsed text.
        (plan.faults.iter_mut()).for_each(|fault| (fault.line, fault.drawn_by) = (0, None));
        plan.traffic.iter_mut().for_each(|traffic| traffic.line = 0);
        plan.source.clear();
        let key = serde_json::to_string(&(
            &plan.faults,
            &plan.traffic,
            setup_size(&plan),
            plan.cluster.servers,
        ))
        .expect("a plan is JSON");
        *self.known.entry(key).or_insert_with(|| {
            self.entries.push(Entry {
                plan,
                what: what.to_owned(),
                prior,
                started: 0,
                runs: 0,
                failed: 0,
                idle: 0,
                trace: None,
                is_valid: true,
                is_certain: false,
            });
            self.entries.len() - 1
        })
    }

    fn find_neighbours(&mut self) {
        let current = &self.entries[self.current];
        let (prior, Some(trace)) = (current.rate(), &current.trace) else {
            return;
        };
        let found = candidates(&current.plan, trace, self.longest);
        self.neighbours.clear();
        for candidate in found {
            let entry = self.add(candidate.plan, &candidate.what, prior);
            // The candidate may date from a time when little was known about the current plan.
            if self.entries[entry].runs == 0 {
                self.entries[entry].prior = prior;
            }
            self.neighbours.push(Neighbour {
                entry,
                weight: candidate.weight,
                is_smaller: candidate.is_smaller,
                extra_seeds: candidate.extra_seeds * u32::from(self.limits.is_deterministic),
            });
        }
    }

    /// The time at which the search must end, to leave time for the fresh runs. A bisection that makes progress may take that
    /// time and the reserve, since one fault at one call says more than a rate or an explanation.
    fn deadline(&self) -> Duration {
        if self.is_narrowing {
            return self.limits.time.saturating_add(self.limits.reserve);
        }
        let run = self.entries[self.current].plan.traffic_end() + self.overhead;
        let rounds = FRESH_RUNS.div_ceil(self.limits.jobs as u32);
        self.time - (run * rounds).min(self.time / 3)
    }

    /// Extends the time while no small plan has failed. Returns whether that changed it.
    fn use_reserve(&mut self) -> bool {
        let whole = self.limits.time.saturating_add(self.limits.reserve);
        let is_dense = self
            .winner()
            .is_none_or(|it| self.entries[it].plan.faults.len() > SMALL);
        is_dense && std::mem::replace(&mut self.time, whole) < whole
    }

    /// The runs that the limits allow, if each takes as long as the traffic of the original.
    fn affordable_runs(&self) -> u32 {
        let rounds = self
            .deadline()
            .div_duration_f64(self.entries[0].plan.traffic_end() + self.overhead);
        ((rounds * self.limits.jobs as f64) as u32).min(self.limits.runs.unwrap_or(u32::MAX))
    }

    /// The used share of the search's time or runs.
    fn used(&self) -> f64 {
        let time = self.runner.now().as_secs_f64() / self.deadline().as_secs_f64();
        let runs = self.limits.runs;
        time.max(runs.map_or(0.0, |runs| f64::from(self.started) / f64::from(runs)))
    }

    /// Whether the soft time limit has passed, and the plan that would be chosen is small and reliable.
    fn may_end_early(&self) -> bool {
        let is_due = (self.limits.soft_time).is_some_and(|time| self.runner.now() >= time);
        is_due
            && self.winner().is_some_and(|winner| {
                let entry = &self.entries[winner];
                entry.plan.faults.len() <= SMALL
                    && (entry.is_certain || entry.runs >= FIRST_RUNS)
                    && entry.safe_rate() >= SUFFICIENT_RATE
            })
    }

    /// The entry that would be chosen if the search ended now.
    fn winner(&self) -> Option<usize> {
        self.best_by(|entry| entry.final_utility(entry.safe_rate()))
    }

    fn search(&mut self) -> StopReason {
        loop {
            let has_failed = self.entries.iter().any(|entry| entry.failed > 0);
            let is_hopeless =
                !has_failed && self.limits.runs.is_none() && self.runs >= GIVE_UP_RUNS;
            if is_hopeless || self.void_in_a_row >= MAX_VOID_RUNS {
                return StopReason::Stopped;
            }
            if self.may_end_early() {
                return StopReason::OutOfRuns;
            }
            if self.used() > 1.0 - FINAL_SHARE {
                self.use_reserve();
            }
            while self.running.len() < self.limits.jobs && self.used() < 1.0 {
                let is_final =
                    has_failed && !self.limits.is_deterministic && self.used() > 1.0 - FINAL_SHARE;
                let explored = (!is_final).then(|| self.next_candidate()).flatten();
                match explored.or_else(|| self.next_finalist()) {
                    Some(entry) => self.start(entry),
                    None => break,
                }
            }
            if self.running.is_empty() {
                return match self.next_candidate() {
                    Some(_) => StopReason::OutOfRuns,
                    None => StopReason::Minimal,
                };
            }
            let deadline = self.deadline();
            match self.runner.wait(deadline) {
                Some((id, trial)) => self.record(id, trial),
                None if self.runner.now() < deadline => return StopReason::Stopped,
                None if self.use_reserve() => {}
                None => return StopReason::OutOfRuns,
            }
        }
    }

    /// The number of runs that makes it unlikely to miss a candidate that fails at the current plan's rate.
    fn tries(&self) -> u32 {
        let rate = self.entries[self.current].rate();
        let needed = (MISS_CHANCE.ln() / (-rate).ln_1p()).ceil() as u32;
        (self.limits.tries).unwrap_or(needed.clamp(MIN_TRIES, MAX_TRIES))
    }

    /// The current plan if its rate is too uncertain, or else the candidate that is furthest below its share of runs.
    fn next_candidate(&self) -> Option<usize> {
        let current = &self.entries[self.current];
        let first_runs = self.affordable_runs().div_ceil(6).clamp(1, FIRST_RUNS);
        let wanted = match self.current {
            _ if self.limits.is_deterministic => 1,
            0 => first_runs,
            // One run in four checks that the plan did not fail by luck.
            _ if current.failed < CONFIRMING_FAILURES => 2 + (self.started - self.chosen_at) / 4,
            _ => 0,
        };
        if current.is_valid && current.started < wanted {
            return Some(self.current);
        }
        let (tries, rate) = (self.tries(), current.rate());
        let open = self.neighbours.iter().filter(|neighbour| {
            let entry = &self.entries[neighbour.entry];
            // A candidate that fails is worth more runs, because it may yet turn out better.
            let limit = (tries + 2 * entry.failed).min(tries.max(CONFIRMING_RUNS));
            let is_useful =
                neighbour.is_smaller || (rate < GOOD_RATE && current.failed < current.runs.max(1));
            is_useful
                && neighbour.entry != self.current
                && entry.is_valid
                && !entry.is_certain
                && entry.started < limit + neighbour.extra_seeds
        });
        let turn = |neighbour: &&Neighbour| {
            let entry = &self.entries[neighbour.entry];
            f64::from(entry.started + 1) / f64::from(entry.failed + 1) / neighbour.weight
        };
        let next = open.min_by(|one, other| turn(one).total_cmp(&turn(other)));
        next.map(|neighbour| neighbour.entry)
    }

    /// The plan that would be chosen if its rate were known, unless it has had enough runs.
    fn next_finalist(&self) -> Option<usize> {
        let best = self.best_by(|entry| {
            // Runs in progress count as average, so that concurrent jobs spread over close rivals.
            let doubt = 1.0 / f64::from(entry.started + 1);
            entry.final_utility(entry.rate()) + doubt
        })?;
        (!self.limits.is_deterministic && self.entries[best].started < CONFIRMING_RUNS * 2)
            .then_some(best)
    }

    /// The entry with the highest score among those that have failed.
    fn best_by(&self, score: impl Fn(&Entry) -> f64) -> Option<usize> {
        let failing = self
            .entries
            .iter()
            .enumerate()
            .filter(|(_, it)| it.failed > 0);
        let best = failing.max_by(|(_, one), (_, other)| score(one).total_cmp(&score(other)));
        best.map(|(index, _)| index)
    }

    /// The entry's plan as it is after serializing and parsing it. `None` if validation rejects it.
    fn parsed(&self, entry: usize) -> Option<Plan> {
        let plan = &self.entries[entry].plan;
        plan::parse(&plan.path, &emit::yaml(plan)).ok()
    }

    fn start(&mut self, entry: usize) {
        let Some(plan) = self.parsed(entry) else {
            self.entries[entry].is_valid = false;
            return;
        };
        let plan = match self.limits.is_deterministic {
            true => reseeded(&plan, self.entries[entry].started),
            false => plan,
        };
        let id = self.started as usize;
        self.started += 1;
        self.entries[entry].started += 1;
        self.running
            .insert(id, (entry, plan.seed, self.runner.now()));
        self.runner.start(id, &plan);
    }

    fn cancel(&mut self) {
        self.runner.cancel();
        self.running.clear();
    }

    fn record(&mut self, id: usize, trial: Trial) {
        let Some((index, seed, began)) = self.running.remove(&id) else {
            return;
        };
        if matches!(trial, Trial::Void) {
            self.void_in_a_row += 1;
            return;
        }
        let entry = &mut self.entries[index];
        let took = self.runner.now() - began;
        self.overhead = (self.overhead).max(took.saturating_sub(entry.plan.traffic_end()));
        (self.void_in_a_row, self.runs) = (0, self.runs + 1);
        entry.runs += 1;
        let mut has_news = false;
        if let Trial::Failed(trace) = trial {
            entry.failed += 1;
            (entry.plan.seed, entry.is_certain) = (seed, self.limits.is_deterministic);
            entry.idle += u32::from(trace.has_idle_fault);
            entry.trace = Some(trace);
            has_news = index == self.current;
        }
        if index == 0 && entry.runs == FIRST_RUNS {
            let (failed, runs) = (entry.failed, entry.runs);
            (self.progress)(&format!("the original fails in {failed} of {runs} runs"));
        }
        let best = self
            .best_by(|entry| entry.utility(entry.rate()))
            .unwrap_or(0);
        let utility = |index: usize| self.entries[index].utility(self.entries[index].rate());
        let is_clearly_better = self.entries[self.current].failed == 0
            || utility(best) > utility(self.current) + SWITCH_MARGIN;
        if best != self.current && is_clearly_better {
            (self.current, self.chosen_at, has_news) = (best, self.started, true);
            let entry = &self.entries[best];
            (self.progress)(&format!(
                "after {}: {}, failed in {} of {} ({})",
                count(u64::from(self.runs), "run"),
                count(entry.plan.faults.len() as u64, "fault"),
                entry.failed,
                entry.runs,
                entry.what
            ));
        }
        if has_news {
            self.find_neighbours();
        }
    }
}
