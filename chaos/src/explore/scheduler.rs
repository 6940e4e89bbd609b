//! Chooses the next run. Of a trial, the scheduler knows its rank, its cost and whether it needs the machine to itself.
//!
//! Calibration has a share of the *job time*, which is the time limit multiplied by the number of jobs. The sources of the
//! search have shares of the measured CPU time. A run that only waits for its system to recover holds up nothing.

use std::task::Poll;
use std::time::Duration;

use paxosctl_judge::OrderBy;

use super::generate::fresh::Limits;
use super::kinds::profile;
use super::modes::Mode;
use super::queue::Rank;
use super::summary::Ending;
use super::trial::{Purpose, Trial};
use super::{Explorer, Source};
use crate::fault::power_off::POWER_OFF;

/// Calibration gets one part in this many of the job time.
const CALIBRATION_ONE_IN: u32 = 5;
/// Trials are cheap if they take at most one part in this many of the job time.
const CHEAP_ONE_IN: u32 = 20;
/// The search waits for this many attempts to measure the failover time.
const FAILOVER_ATTEMPTS: usize = 2;
/// The shares of the search's cost for mutations, and for saturating runs.
const MUTATION_SHARE: f64 = 0.4;
const SATURATION_SHARE: f64 = 0.15;
/// The share of a simulated search for failpoints: if functions are known, and with only clock reads.
const FAILPOINT_SHARES: [f64; 2] = [0.45, 0.25];
/// The end is near when one part in this many of the time is left, or time for this many runs of the late trial.
const LATE_ONE_IN: u32 = 4;
const LATE_RUNS: u32 = 12;
/// Earlier runs leave time for this many runs of the late trial: its screening has faults, and may be repeated.
const LATE_RESERVE: u32 = 8;
/// The runs of the search that precede the unclaimed kinds, on which no verdict depends.
const RUNS_BEFORE_UNCLAIMED: u32 = 8;
/// The search ends after this many plans in a row that are too long for the remaining time.
const MAX_UNFITTING: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The baseline runs, and then this number of attempts to measure the failover time.
    Measuring(usize),
    Searching,
}

struct Running {
    trial: Trial,
    rank: Option<Rank>,
    is_waiting: bool,
}

/// The CPU seconds of the search's finished runs.
#[derive(Clone, Copy, Default)]
struct Costs {
    fresh: f64,
    mutated: f64,
    saturated: f64,
    failpoints: f64,
    runs: u32,
}

pub struct Scheduler {
    limit: Duration,
    stage: Stage,
    job_time: Duration,
    /// The job time that is left for calibration.
    allowance: Duration,
    running: Vec<Running>,
    costs: Costs,
    /// The numbers of the search's remaining plans; `None` once it has ended.
    numbers: Option<Box<dyn Iterator<Item = u64>>>,
}

/// Says whether a run of some duration may still start.
type Admits<'a> = &'a dyn Fn(Duration) -> bool;

impl Scheduler {
    /// `numbers` selects the plans of the search.
    pub fn new(
        explorer: &mut Explorer,
        limit: Duration,
        numbers: impl Iterator<Item = u64> + 'static,
    ) -> Scheduler {
        explorer.queue.add(Rank::Urgent, [explorer.baseline()]);
        Scheduler {
            limit,
            stage: Stage::Measuring(0),
            job_time: limit,
            allowance: Duration::ZERO,
            running: Vec::new(),
            costs: Costs::default(),
            numbers: Some(Box::new(numbers)),
        }
    }

    pub fn is_searching(&self) -> bool {
        self.stage == Stage::Searching
    }

    /// The next trial, or `None` at the end. It is pending while it depends on the runs in progress.
    pub fn next(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        jobs: usize,
        admits: Admits,
    ) -> Poll<Option<Trial>> {
        let Some((rank, trial)) = self.choose(explorer, elapsed, jobs, admits) else {
            return if self.running.is_empty() {
                Poll::Ready(None)
            } else {
                Poll::Pending
            };
        };
        explorer.attempts.note_start(&trial);
        explorer.combinations.note_start(&trial);
        explorer.corpus.note_start(&trial);
        self.running.push(Running {
            trial: trial.clone(),
            rank,
            is_waiting: false,
        });
        Poll::Ready(Some(trial))
    }

    /// Notes that a run has been waiting for its system to recover for longer than is usual.
    pub fn note_waiting(&mut self, trial: &Trial) {
        // Whatever the baseline shows explains the violations of all later runs.
        self.running
            .iter_mut()
            .filter(|it| it.trial.name == trial.name)
            .for_each(|it| it.is_waiting = trial.purpose != Purpose::Baseline);
    }

    /// Notes the end of a run that took this CPU time, and the repetition that its review asks for.
    pub fn note_end(
        &mut self,
        explorer: &mut Explorer,
        trial: &Trial,
        cost: Duration,
        retry: Option<Trial>,
    ) {
        self.running.retain(|it| it.trial.name != trial.name);
        explorer.attempts.note_end(trial);
        explorer.queue.add(Rank::Urgent, retry);
        if trial.is_search() {
            self.costs.add(trial, cost.as_secs_f64());
        }
    }

    fn active(&self) -> impl Iterator<Item = &Running> {
        self.running.iter().filter(|it| !it.is_waiting)
    }

    fn choose(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        jobs: usize,
        admits: Admits,
    ) -> Option<(Option<Rank>, Trial)> {
        // After a finding, no suspicion is worth the whole machine.
        let is_undecided = explorer.report.violations().next().is_none();
        if explorer.report.ending == Ending::CouldNotRun
            || (is_undecided && self.running.iter().any(|it| it.trial.runs_alone))
        {
            return None;
        }
        loop {
            let first = explorer
                .queue
                .of(Rank::Urgent)
                .find(|it| admits(explorer.expected_duration(it)));
            if is_undecided && first.is_some_and(|it| it.runs_alone) && self.active().count() > 0 {
                return None;
            }
            if let Some(trial) = pop_fitting(explorer, Rank::Urgent, admits) {
                return Some((Some(Rank::Urgent), trial));
            }
            let Stage::Measuring(attempt) = self.stage else {
                break;
            };
            if self.active().count() > 0 {
                return None;
            }
            if attempt < FAILOVER_ATTEMPTS && self.running.is_empty() {
                // An attempt has two runs.
                let time_left = (self.limit / CALIBRATION_ONE_IN).saturating_sub(elapsed)
                    / if jobs > 1 { 1 } else { 2 };
                explorer
                    .queue
                    .add(Rank::Urgent, explorer.failover_trials(attempt, time_left));
                self.stage = Stage::Measuring(attempt + 1);
            } else {
                self.begin_search(explorer, jobs);
            }
        }
        if let Some(trial) = self.calibration(explorer, admits) {
            return Some((Some(Rank::Calibration), trial));
        }
        self.after_calibration(explorer, elapsed, admits)
            .map(|trial| (None, trial))
    }

    /// Ranks the trials of the calibration by their cost.
    fn begin_search(&mut self, explorer: &mut Explorer, jobs: usize) {
        explorer.finish_measurement();
        (self.stage, self.job_time) = (Stage::Searching, self.limit.saturating_mul(jobs as u32));
        self.allowance = self.unspent(explorer);
        explorer.queue.add(
            Rank::Optional,
            explorer
                .longer_failover_trial()
                .filter(|_| self.running.is_empty()),
        );
        explorer
            .queue
            .add(Rank::Unclaimed, explorer.unclaimed_trials());
        let mut trials = explorer.single_trials();
        explorer.queue.add(
            Rank::Late,
            trials.extract_if(.., |it| it.candidate.mode == Mode::Progress),
        );
        explorer.require(&trials);
        let cheap = self.job_time / CHEAP_ONE_IN;

        trials.order_by(|it| !explorer.tries_other_size(it));
        for trial in trials.into_iter().chain(explorer.disk_trial()) {
            let cost = explorer.expected_duration(&trial);
            let is_essential = trial
                .single_kind()
                .is_some_and(|it| profile(it).is_essential);
            let rank = match is_dispensable(explorer, &trial) {
                true if explorer.tries_smaller_size(&trial) || cost > cheap.max(self.allowance) => {
                    Rank::Optional
                }
                false if cost > self.allowance || !is_essential => Rank::Postponed,
                _ => {
                    self.allowance = self.allowance.saturating_sub(cost);
                    Rank::Calibration
                }
            };
            explorer.queue.add(rank, [trial]);
        }
    }

    /// Runs may have taken longer than expected, or have been repeated.
    fn unspent(&self, explorer: &Explorer) -> Duration {
        (self.job_time / CALIBRATION_ONE_IN)
            .saturating_sub(Duration::from_micros(explorer.report.reach.calibration_us))
    }

    fn calibration(&mut self, explorer: &mut Explorer, admits: Admits) -> Option<Trial> {
        let unspent = self.unspent(explorer);
        self.allowance = self.allowance.min(unspent);
        loop {
            let trial = pop_fitting(explorer, Rank::Calibration, admits)?;
            if is_dispensable(explorer, &trial) || explorer.expected_duration(&trial) <= unspent {
                return Some(trial);
            }
            explorer.queue.add(Rank::Postponed, [trial]);
        }
    }

    fn after_calibration(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        admits: Admits,
    ) -> Option<Trial> {
        // An essential kind that fails alone would fail most runs of the search. Measuring the failover time has already tried most.
        if explorer.profile.timing.is_given
            && self.active().any(Running::calibrates_kind)
            && elapsed < self.limit / CALIBRATION_ONE_IN
        {
            return self.affordable(explorer, admits);
        }
        let late = explorer
            .queue
            .of(Rank::Late)
            .next()
            .map(|it| explorer.expected_duration(it));
        let is_near_end = elapsed
            + (late.unwrap_or_default() * LATE_RUNS).max(self.limit / LATE_ONE_IN)
            >= self.limit;
        let late = late.filter(|_| self.numbers.is_some() && !is_near_end);
        if late.is_none() {
            explorer.queue.promote(Rank::Late, Rank::Postponed);
        }
        if elapsed >= self.limit / 2 && self.costs.runs >= RUNS_BEFORE_UNCLAIMED {
            explorer.queue.promote(Rank::Unclaimed, Rank::Optional);
        }
        let postponed = explorer.queue.take_all(Rank::Postponed);
        let screenings = explorer.screenings(postponed, self.job_time);
        explorer.queue.add(Rank::Required, screenings);
        let leaves_reserve = |time| admits(time + late.unwrap_or_default() * LATE_RESERVE);
        let first = |explorer: &mut Explorer, ranks: [Rank; 2]| {
            ranks
                .into_iter()
                .find_map(|rank| pop_fitting(explorer, rank, admits))
        };
        let trial = first(explorer, [Rank::Required, Rank::Deferred])
            .or_else(|| self.affordable(explorer, &leaves_reserve))
            .or_else(|| self.search(explorer, is_near_end, &leaves_reserve));
        match trial {
            // The search has just ended, so the late trial is due.
            None if late.is_some() => self.after_calibration(explorer, elapsed, admits),
            // Time that the search cannot use is free.
            None => first(explorer, [Rank::Optional, Rank::Unclaimed]),
            trial => trial,
        }
    }

    /// The first optional trial for which calibration's share has room.
    fn affordable(&mut self, explorer: &mut Explorer, admits: Admits) -> Option<Trial> {
        let costs = explorer
            .queue
            .of(Rank::Optional)
            .map(|it| explorer.expected_duration(it));
        let (position, cost) = costs
            .enumerate()
            .find(|(_, cost)| *cost <= self.allowance && admits(*cost))?;
        self.allowance -= cost;
        explorer.queue.take(Rank::Optional, position)
    }

    fn search(&mut self, explorer: &Explorer, is_near_end: bool, admits: Admits) -> Option<Trial> {
        // Runs in progress count with the mean cost.
        let mut costs = self.costs;
        let mean =
            (costs.fresh + costs.mutated + costs.failpoints + 1.0) / f64::from(costs.runs + 1);
        self.running
            .iter()
            .filter(|it| it.trial.is_search())
            .for_each(|it| costs.add(&it.trial, mean));
        let ordinary = costs.fresh + costs.mutated;
        let waiting = self.running.iter().filter(|it| {
            it.is_waiting || (it.calibrates_kind() && it.trial.single_kind() == Some(&POWER_OFF))
        });
        let limits = Limits {
            no_saturation: costs.saturated > SATURATION_SHARE * (ordinary + costs.saturated)
                || self.active().any(|it| it.trial.candidate.is_saturating),
            // A violated upgrade needs time for a comparison.
            no_upgrade: is_near_end,

            withheld: waiting
                .filter_map(|it| match it.trial.purpose {
                    Purpose::Alone(kind) | Purpose::Failover(kind) => Some(kind),
                    _ => None,
                })
                .collect(),
        };
        let failpoint_share = FAILPOINT_SHARES[usize::from(explorer.places.is_empty())];
        let source = if explorer.profile.allows_failpoints()
            && costs.failpoints <= failpoint_share * (ordinary + costs.saturated + costs.failpoints)
        {
            Source::Failpoints
        } else if costs.mutated < MUTATION_SHARE * ordinary {
            Source::Events
        } else {
            Source::Generator
        };
        let mut numbers = self.numbers.take()?;
        let fits = |trial: &Trial| admits(explorer.expected_duration(trial));
        let trial = numbers
            .by_ref()
            .take(MAX_UNFITTING)
            .filter_map(|number| explorer.search_with(number, source, limits.clone(), &fits))
            .find(fits)?;
        self.numbers = Some(numbers);
        Some(trial)
    }
}

impl Running {
    fn calibrates_kind(&self) -> bool {
        self.rank == Some(Rank::Calibration) && self.trial.single_kind().is_some()
    }
}

impl Costs {
    fn add(&mut self, trial: &Trial, cost: f64) {
        self.runs += 1;
        match trial.aims.is_empty() {
            _ if trial.candidate.is_saturating => self.saturated += cost,
            _ if trial.candidate.failpoints().next().is_some() => self.failpoints += cost,
            true => self.fresh += cost,
            false => self.mutated += cost,
        }
    }
}

/// Whether a pass can do without this trial of the calibration, so that no screening replaces it.
fn is_dispensable(explorer: &Explorer, trial: &Trial) -> bool {
    explorer.tries_other_size(trial) || trial.candidate.is_breakable
}

/// Removes the first trial of a rank that fits into the time, and all before it. The baseline always fits.
fn pop_fitting(explorer: &mut Explorer, rank: Rank, admits: Admits) -> Option<Trial> {
    loop {
        let trial = explorer.queue.take(rank, 0)?;
        if trial.purpose == Purpose::Baseline || admits(explorer.expected_duration(&trial)) {
            return Some(trial);
        }
        explorer.confirm_retry(&trial, Duration::ZERO);
    }
}
