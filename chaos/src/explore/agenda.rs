//! The order of an exploration's runs once the failover time is measured, and their shares of the time.
//!
//! Shares are of the *job time*, which is the time limit multiplied by the number of jobs.
//!
//! | order | runs | condition |
//! |---|---|---|
//! | 1 | larger clusters without faults | they are cheap, or calibration's share has room |
//! | | each essential fault kind alone | calibration's share has room |
//! | | each other kind and workload alone | all of them together are cheap |
//! | 2 | screenings in place of the kinds and workloads that are left | none: a pass needs them |
//! | 3 | a longer measurement of the failover time, and smaller clusters | calibration's share has room |
//! | 4 | the strategies of the search | |
//! | | progress notifications of watches | the search is near its end |
//! | | unclaimed kinds, which cannot change the verdict | half of the time is over, and calibration's share has room |

use std::collections::VecDeque;
use std::task::Poll;
use std::time::Duration;

use super::Explorer;
use super::kinds::profile;
use super::modes::Mode;
use super::trial::Trial;

/// Calibration gets one part in this many of the time.
pub const CALIBRATION_ONE_IN: u32 = 5;
/// Trials are cheap if they take at most one part in this many of the job time.
const CHEAP_ONE_IN: u32 = 20;
/// Saturating runs take most of the machine, so they cover at most one part in this many of the time.
const SATURATED_ONE_IN: u32 = 2;
/// The late trial starts when one part in this many of the time is left, or time for this many of its runs.
const LATE_ONE_IN: u32 = 4;
const LATE_RUNS: u32 = 12;
/// Earlier runs leave time for this many runs of the late trial: its screening has faults, and may be repeated.
const LATE_RESERVE: u32 = 8;
/// The search ends after this many plans in a row that are too long for the remaining time.
const MAX_UNFITTING: usize = 10;

/// Chooses the next run.
pub struct Agenda {
    limit: Duration,
    /// The job time that is left for calibration.
    allowance: Duration,
    calibration: VecDeque<Trial>,
    /// The trials that screenings will replace, once the results of `calibration` are known.
    postponed: Vec<Trial>,
    /// The trial of progress notifications, which waits until the search is near its end. A server that always reports
    /// progress too early would otherwise end `--fail-fast` before any fault could show a bug.
    late: Option<Trial>,
    job_time: Duration,
    optional: VecDeque<Trial>,
    unclaimed: VecDeque<Trial>,
    /// The numbers of the search's remaining plans; `None` once it has ended.
    numbers: Option<Box<dyn Iterator<Item = u64>>>,
    next_saturation: Duration,
}

impl Agenda {
    /// `numbers` selects the plans of the search.
    pub fn new(
        explorer: &mut Explorer,
        limit: Duration,
        jobs: usize,
        numbers: impl Iterator<Item = u64> + 'static,
    ) -> Agenda {
        let job_time = limit.saturating_mul(jobs as u32);
        let spent = Duration::from_micros(explorer.report.reach.calibration_us);
        let mut trials = explorer.single_trials();
        let late = trials
            .extract_if(.., |it| it.candidate.mode == Mode::Progress)
            .next();
        let mut agenda = Agenda {
            late,
            limit,
            allowance: (job_time / CALIBRATION_ONE_IN).saturating_sub(spent),
            calibration: VecDeque::new(),
            postponed: Vec::new(),
            job_time,
            optional: explorer.longer_failover_trial().into_iter().collect(),
            unclaimed: explorer.unclaimed_trials().into(),
            numbers: Some(Box::new(numbers)),
            next_saturation: Duration::ZERO,
        };
        explorer.require(&trials);
        let cheap = job_time / CHEAP_ONE_IN;
        let total: Duration = trials.iter().map(|it| explorer.expected_duration(it)).sum();
        let (sizes, others): (Vec<_>, Vec<_>) =
            (trials.into_iter()).partition(|trial| explorer.tries_other_size(trial));
        for trial in sizes {
            let cost = explorer.expected_duration(&trial);
            if explorer.tries_smaller_size(&trial) || cost > cheap.max(agenda.allowance) {
                agenda.optional.push_back(trial);
            } else {
                agenda.allowance = agenda.allowance.saturating_sub(cost);
                agenda.calibration.push_back(trial);
            }
        }
        for trial in others {
            let is_essential = (trial.single_kind()).is_some_and(|it| profile(it).is_essential);
            let cost = explorer.expected_duration(&trial);
            if (is_essential || total <= cheap) && cost <= agenda.allowance {
                agenda.allowance -= cost;
                explorer.awaited.insert(trial.name.clone());
                agenda.calibration.push_back(trial);
            } else {
                agenda.postponed.push(trial);
            }
        }
        agenda
    }

    /// The next trial, or `None` at the end. It is pending while it depends on the `running` trials. `admits` says whether
    /// a run of some duration may still start.
    pub fn next(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        running: usize,
        admits: impl Fn(Duration) -> bool,
    ) -> Poll<Option<Trial>> {
        let fits = |explorer: &Explorer, trial: &Trial| admits(explorer.expected_duration(trial));
        // Runs may have taken longer than expected, or have been repeated.
        let spent = Duration::from_micros(explorer.report.reach.calibration_us);
        let unspent = (self.job_time / CALIBRATION_ONE_IN).saturating_sub(spent);
        self.allowance = self.allowance.min(unspent);
        while let Some(trial) = pop_first(&mut self.calibration, |it| fits(explorer, it)) {
            if explorer.tries_other_size(&trial) || explorer.expected_duration(&trial) <= unspent {
                return Poll::Ready(Some(trial));
            }
            explorer.awaited.remove(&trial.name);
            self.postponed.push(trial);
        }
        // A kind that fails alone would fail most runs of the search.
        if !explorer.awaited.is_empty() && running > 0 && elapsed < self.limit / CALIBRATION_ONE_IN
        {
            let meanwhile = self.affordable(explorer, fits);
            return meanwhile.map_or(Poll::Pending, |trial| Poll::Ready(Some(trial)));
        }
        explorer.awaited.clear();
        if self.numbers.is_none() || self.is_near_end(explorer, elapsed) {
            self.postponed.extend(self.late.take());
        }
        let screenings = explorer.screenings(std::mem::take(&mut self.postponed), self.job_time);
        let mut due = std::mem::take(&mut explorer.due);
        due.extend(screenings.into_iter().chain(explorer.take_deferred()));
        let required = pop_first(&mut due, |it| fits(explorer, it));
        explorer.due = due;
        if elapsed >= self.limit / 2 {
            self.optional.append(&mut self.unclaimed);
        }
        let reserve = self.late_duration(explorer) * LATE_RESERVE;
        let leaves_reserve = |explorer: &Explorer, trial: &Trial| {
            admits(explorer.expected_duration(trial) + reserve)
        };
        let trial = required
            .or_else(|| self.affordable(explorer, leaves_reserve))
            .or_else(|| self.search(explorer, elapsed, leaves_reserve));
        if trial.is_none() && self.late.is_some() {
            // The search has just ended, so the late trial is due.
            return self.next(explorer, elapsed, running, admits);
        }
        // Time that the search cannot use is free.
        let trial = trial
            .or_else(|| pop_first(&mut self.optional, |it| fits(explorer, it)))
            .or_else(|| pop_first(&mut self.unclaimed, |it| fits(explorer, it)));
        match trial {
            None if running > 0 => Poll::Pending,
            trial => Poll::Ready(trial),
        }
    }

    fn late_duration(&self, explorer: &Explorer) -> Duration {
        (self.late.as_ref()).map_or(Duration::ZERO, |it| explorer.expected_duration(it))
    }

    fn is_near_end(&self, explorer: &Explorer, elapsed: Duration) -> bool {
        let needed = self.late_duration(explorer) * LATE_RUNS;
        elapsed + needed.max(self.limit / LATE_ONE_IN) >= self.limit
    }

    /// The first optional trial for which calibration's share has room.
    fn affordable(
        &mut self,
        explorer: &Explorer,
        fits: impl Fn(&Explorer, &Trial) -> bool,
    ) -> Option<Trial> {
        let index = self.optional.iter().position(|trial| {
            explorer.expected_duration(trial) <= self.allowance && fits(explorer, trial)
        })?;
        let trial = self.optional.remove(index)?;
        self.allowance -= explorer.expected_duration(&trial);
        Some(trial)
    }

    fn search(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        fits: impl Fn(&Explorer, &Trial) -> bool,
    ) -> Option<Trial> {
        // A simulated run can take far longer than its traffic.
        let is_saturated = explorer.profile.subject.is_simulated
            && explorer.running.iter().any(|it| it.saturated.is_some());
        let may_saturate = elapsed >= self.next_saturation && !is_saturated;
        let mut numbers = self.numbers.take()?;
        let trial = (numbers.by_ref().take(MAX_UNFITTING))
            .filter_map(|number| explorer.search_with(number, may_saturate))
            .find(|trial| fits(explorer, trial))?;
        self.numbers = Some(numbers);
        if trial.saturated.is_some() {
            self.next_saturation = elapsed + trial.length() * SATURATED_ONE_IN;
        }
        explorer.running.push(trial.clone());
        Some(trial)
    }
}

/// Removes the first trial that is wanted, and all before it.
fn pop_first(trials: &mut VecDeque<Trial>, wanted: impl Fn(&Trial) -> bool) -> Option<Trial> {
    std::iter::from_fn(|| trials.pop_front()).find(wanted)
}
