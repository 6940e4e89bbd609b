//! Chooses the next run. Of a trial, the scheduler knows its rank, its cost and whether it needs the machine to itself.
//!
//! If the baseline has shown calls, the *opening* sweeps them before the rest of the calibration.
//!
//! The search waits only for the baseline and for the failover time. The runs that only calibrate have a share of the *job time*, which is
//! the summed duration of all runs, as far as it can be foreseen. The sources of the search have shares of the measured CPU time.
//! A run that only waits for its system to recover holds up nothing.

use std::iter::Peekable;
use std::ops::Range;
use std::task::Poll;
use std::time::Duration;

use super::corpus::Progress;
use super::generate::fresh::Limits;
use super::generate::outages::STRATEGIES;
use super::generate::traffic::Volume;
use super::modes::Mode;
use super::profile::Profile;
use super::queue::Rank;
use super::summary::Ending;
use super::trial::{Purpose, Trial};
use super::{Explorer, Source};
use paxosctl_engine::fault::respond::RESPOND;

/// The runs that only calibrate get one part in this many of the job time.
const CALIBRATION_ONE_IN: u32 = 12;
/// The search waits for the baseline and the failover time for one part in this many of its time.
const WAIT_ONE_IN: u32 = 5;
/// Without the failover time the pace is a guess, so its first measurement may go on until one part in this many of the time.
const MEASUREMENT_ONE_IN: u32 = 2;
/// The search waits for this many attempts to measure the failover time.
const FAILOVER_ATTEMPTS: usize = 2;
/// The share of the search's cost for saturating runs, and for heavy runs.
const SATURATION_SHARE: f64 = 0.15;
const HEAVY_SHARE: f64 = 0.1;
/// The share of the cost of ordinary runs for the smallest cluster, if that is not the default.
const SMALLEST_SHARE: f64 = 0.15;
/// The search waits for the calibration of a single server if that takes at most one part in this many of the job time.
const SINGLE_SERVER_ONE_IN: u32 = 30;
/// The share of a simulated search for failpoints: if functions are known, and with only clock reads.
const FAILPOINT_SHARES: [f64; 2] = [0.45, 0.25];
/// The end is near when one part in this many of the time is left, or time for this many runs of the late trial.
const LATE_ONE_IN: u32 = 4;
const LATE_RUNS: u32 = 12;
/// Earlier runs leave time for this many runs of the late trial: its screening has faults, and may be repeated.
const LATE_RESERVE: u32 = 8;
/// The runs of the search that precede the unclaimed kinds, on which no verdict depends.
const RUNS_BEFORE_UNCLAIMED: u32 = 8;
/// After a first turn each, the outages between roles get one in this many runs: with load commands, and with clients.
const OUTAGES_ONE_IN: [usize; 2] = [3, 10];
/// The opening leaves this time to the calibration and the other strategies, but at least a quarter and at most half of the search.
const TIME_AFTER_OPENING: Duration = Duration::from_secs(80);
/// The opening has one outage after this many sweeps.
const SWEEPS_PER_OUTAGE: usize = 2;
/// After the opening, the sweeps of calls get one in this many runs: while pairs are due, and afterwards.
const CALLS_ONE_IN: [usize; 2] = [2, 6];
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
    is_waiting: bool,
}

/// The CPU seconds of the search's finished runs.
#[derive(Clone, Copy, Default)]
struct Costs {
    fresh: f64,
    swept: f64,
    saturated: f64,
    failpoints: f64,
    /// The parts of all these that went to the smallest cluster, and to heavy loads.
    smallest: f64,
    heavy: f64,
    runs: u32,
}

pub struct Scheduler {
    limit: Duration,
    stage: Stage,
    jobs: usize,
    job_time: Duration,
    running: Vec<Running>,
    costs: Costs,
    has_surveyed: bool,
    /// The runs of the search that have started, without the opening's sweeps, and the outages between roles among them.
    searched: usize,
    outage_turns: usize,
    /// The sweeps of the opening, and the value of `searched` at the last sweep of calls.
    opening_sweeps: usize,
    last_call_sweep: usize,
    /// The time for which the opening delayed the measurement of the failover time.
    opening_time: Option<Range<Duration>>,
    /// The numbers of the search's remaining plans; `None` once it has ended.
    numbers: Option<Peekable<Box<dyn Iterator<Item = u64>>>>,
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
        let numbers: Box<dyn Iterator<Item = u64>> = Box::new(numbers);
        Scheduler {
            limit,
            stage: Stage::Measuring(0),
            jobs: 1,
            job_time: limit,
            running: Vec::new(),
            costs: Costs::default(),
            has_surveyed: !explorer.profile.subject.is_observable(),
            searched: 0,
            outage_turns: 0,
            opening_sweeps: 0,
            last_call_sweep: 0,
            opening_time: None,
            numbers: Some(numbers.peekable()),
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
        if elapsed >= self.limit / 2 {
            explorer.queue.promote(Rank::Exclusive, Rank::Urgent);
        }
        let mut chosen = self.choose(explorer, elapsed, jobs, admits);
        if chosen.is_none() && self.running.is_empty() {
            chosen = pop_fitting(explorer, Rank::Exclusive, admits);
        }
        let Some(trial) = chosen else {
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
            is_waiting: false,
        });
        Poll::Ready(Some(trial))
    }

    /// Notes that a run has been waiting for its system to recover for longer than is usual.
    pub fn note_waiting(&mut self, trial: &Trial) {
        self.running
            .iter_mut()
            .filter(|it| it.trial.name == trial.name)
            .for_each(|it| it.is_waiting = true);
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
        explorer.corpus.note_end(trial);
        let share = self.limit / WAIT_ONE_IN;
        let rank = match &retry {
            Some(run) if run.runs_alone && !run.is_search() && run.candidate.settle > share => {
                Rank::Exclusive
            }
            _ => Rank::Urgent,
        };
        explorer.queue.add(rank, retry);
        if trial.is_search() {
            self.costs.add(trial, &explorer.profile, cost.as_secs_f64());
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
    ) -> Option<Trial> {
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
                return Some(trial);
            }
            let Stage::Measuring(attempt) = self.stage else {
                break;
            };
            // Whatever the baseline shows explains the violations of all later runs, so calibration spends its share waiting for it.
            let is_baseline = |run: &Running| run.trial.purpose == Purpose::Baseline;
            let awaits_baseline =
                elapsed < self.limit / WAIT_ONE_IN && self.running.iter().any(is_baseline);
            if awaits_baseline || self.active().any(|run| !run.trial.is_search()) {
                return None;
            }
            if attempt == 0 {
                if let Some(trial) = self.opening(explorer, elapsed, admits) {
                    self.opening_time.get_or_insert(elapsed..elapsed);
                    return Some(trial);
                }
                (self.opening_time.iter_mut()).for_each(|time| time.end = elapsed);
            }
            let delay = self.opening_time.as_ref().map(|time| time.end - time.start);
            let elapsed = elapsed - delay.unwrap_or_default();
            if attempt < FAILOVER_ATTEMPTS && !explorer.profile.timing.is_inherited {
                let time_left = |one_in: u32| (self.limit / one_in).saturating_sub(elapsed);
                // An attempt has two runs.
                let share = time_left(WAIT_ONE_IN) / if jobs > 1 { 1 } else { 2 };
                let mut trials = explorer.fitting_failover_trials(attempt, share);
                if attempt == 0 && trials.is_empty() {
                    trials = explorer.fitting_failover_trials(0, time_left(MEASUREMENT_ONE_IN));
                    trials.truncate(jobs);
                    if trials.is_empty() {
                        explorer.advise_failover("no time was left to measure the failover time");
                    }
                }
                explorer.queue.add(Rank::Urgent, trials);
                self.stage = Stage::Measuring(attempt + 1);
            } else {
                let has_measured = attempt > 0 && !explorer.profile.timing.longest_outage.is_zero();
                if elapsed > self.limit / WAIT_ONE_IN && has_measured {
                    explorer.advise_failover(
                        "measuring the failover time took more than a fifth of `--for`",
                    );
                }
                self.begin_search(explorer, jobs);
            }
        }
        let reach = &explorer.report.reach;
        let concurrent = jobs.min(self.running.len() + 1) as u32;
        let pending: Duration = self
            .running
            .iter()
            .map(|run| explorer.expected_duration(&run.trial) / 2)
            .sum();
        let spent = Duration::from_micros(reach.calibration_us + reach.search_us) + pending;
        let left = self
            .limit
            .saturating_sub(elapsed)
            .saturating_mul(concurrent);
        self.job_time = spent
            .saturating_add(left)
            .min(self.limit.saturating_mul(jobs.max(self.jobs) as u32));
        if let Some(trial) = self.opening(explorer, elapsed, admits) {
            return Some(trial);
        }
        // These runs repeat an application's bug far more often than one that meets it by chance, and so minimize better.
        if self.outage_turns < STRATEGIES.len()
            && !explorer.corpus.has_calls()
            && explorer.profile.has_load_commands()
            && explorer.profile.parties().is_some()
            && let Some(trial) = self.search(explorer, false, admits)
        {
            return Some(trial);
        }
        self.queued_or_new(explorer, elapsed, admits)
    }

    /// The next run of the opening: a sweep of the due pairs of calls, or the first turn of an outage between roles.
    fn opening(&mut self, explorer: &Explorer, elapsed: Duration, admits: Admits) -> Option<Trial> {
        let is_first = self.opening_sweeps == 0;
        let reserve = TIME_AFTER_OPENING.clamp(self.limit / 4, self.limit / 2);
        let left = (self.limit - reserve).saturating_sub(elapsed);
        if !explorer.corpus.has_calls() || (left.is_zero() && !is_first) {
            return None;
        }
        let name = format!("run-{}", self.numbers.as_mut()?.peek()?);
        let fits = |trial: &Trial| {
            let time = explorer.expected_duration(trial);
            admits(time) && (is_first || time <= left)
        };
        let limits = Limits::default();
        let is_due = is_first || explorer.has_due_calls();
        let sweep = is_due.then(|| explorer.call_sweep(name.clone(), &limits));
        // Without a first sweep, the claims on calls stay undecided.
        let sweep = sweep.flatten().filter(|trial| is_first || fits(trial));
        let outage = (self.outage_turns..STRATEGIES.len())
            .find_map(|turn| Some((turn, explorer.outage(name.clone(), turn, &limits)?)));
        let trial = if let Some((turn, outage)) = outage
            && explorer.profile.has_load_commands()
            && (sweep.is_none() || self.outage_turns < self.opening_sweeps / SWEEPS_PER_OUTAGE)
            && fits(&outage)
        {
            (self.outage_turns, self.searched) = (turn + 1, self.searched + 1);
            outage
        } else {
            self.opening_sweeps += usize::from(sweep.is_some());
            sweep?
        };
        self.numbers.as_mut()?.next();
        Some(trial)
    }

    /// Ranks the remaining trials of the calibration.
    fn begin_search(&mut self, explorer: &mut Explorer, jobs: usize) {
        explorer.finish_measurement();
        (self.stage, self.job_time) = (Stage::Searching, self.limit.saturating_mul(jobs as u32));
        self.jobs = jobs;
        (explorer.queue).add(Rank::Deferred, explorer.repeated_failover_trials());
        (explorer.queue).add(Rank::Optional, explorer.longer_failover_trial());
        let mut unclaimed = explorer.unclaimed_trials();
        // Few descriptions claim error responses, but most applications meet them.
        let errors = unclaimed.extract_if(.., |trial| trial.purpose == Purpose::Alone(&RESPOND));
        explorer.queue.add(Rank::Deferred, errors);
        explorer.queue.add(Rank::Unclaimed, unclaimed);
        let inherited = explorer.inherited_trials();
        explorer.queue.add(Rank::Deferred, inherited);
        let mut trials = explorer.single_trials();
        explorer.queue.add(
            Rank::Late,
            trials.extract_if(.., |it| it.candidate.mode == Mode::Progress),
        );
        explorer.require(&trials);
        for trial in trials {
            let cost = explorer.expected_duration(&trial);
            let is_cheap =
                trial.candidate.servers == 1 && cost <= self.job_time / SINGLE_SERVER_ONE_IN;
            let rank = if explorer.tries_other_size(&trial) && is_cheap {
                Rank::Deferred
            } else if explorer.tries_other_size(&trial) {
                Rank::Optional
            } else {
                Rank::Postponed
            };
            explorer.queue.add(rank, [trial]);
        }
    }

    /// The job time that is left for calibration, once its runs in progress have ended.
    fn unspent(&self, explorer: &Explorer) -> Duration {
        let running = self
            .running
            .iter()
            .filter(|run| explorer.strategy(&run.trial).is_none());
        let pending: Duration = running
            .map(|run| explorer.expected_duration(&run.trial))
            .sum();
        let spent = Duration::from_micros(explorer.report.reach.calibration_us);
        (self.job_time / CALIBRATION_ONE_IN).saturating_sub(spent + pending)
    }

    /// The next of the trials that wait for their turn, or else a new run of the search.
    fn queued_or_new(
        &mut self,
        explorer: &mut Explorer,
        elapsed: Duration,
        admits: Admits,
    ) -> Option<Trial> {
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
        let screenings =
            explorer.screenings(postponed, self.limit.saturating_mul(self.jobs as u32));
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
            None if late.is_some() => self.queued_or_new(explorer, elapsed, admits),
            // Time that the search cannot use is free.
            None => first(explorer, [Rank::Optional, Rank::Unclaimed]),
            trial => trial,
        }
    }

    /// The first optional trial for which calibration's share has room.
    fn affordable(&mut self, explorer: &mut Explorer, admits: Admits) -> Option<Trial> {
        let unspent = self.unspent(explorer);
        let mut costs = explorer
            .queue
            .of(Rank::Optional)
            .map(|trial| explorer.expected_duration(trial));
        let position = costs.position(|cost| cost <= unspent && admits(cost))?;
        drop(costs);
        explorer.queue.take(Rank::Optional, position)
    }

    fn search(&mut self, explorer: &Explorer, is_near_end: bool, admits: Admits) -> Option<Trial> {
        // Runs in progress count with the mean cost.
        let mut costs = self.costs;
        let mean = (costs.fresh + costs.swept + costs.failpoints + 1.0) / f64::from(costs.runs + 1);
        self.running
            .iter()
            .filter(|it| it.trial.is_search())
            .for_each(|it| costs.add(&it.trial, &explorer.profile, mean));
        let ordinary = costs.fresh + costs.swept;
        let waiting = self.running.iter().filter(|run| run.is_waiting);
        let limits = Limits {
            no_saturation: costs.saturated > SATURATION_SHARE * (ordinary + costs.saturated)
                || self.active().any(|it| it.trial.candidate.is_saturating),
            no_heavy_load: costs.heavy > HEAVY_SHARE * (ordinary + costs.failpoints),
            // A violated upgrade needs time for a comparison.
            no_upgrade: is_near_end,

            withheld: waiting
                .filter_map(|it| match it.trial.purpose {
                    Purpose::Alone(kind) | Purpose::Failover(kind) => Some(kind),
                    _ => None,
                })
                .collect(),
        };
        let failpoint_share = FAILPOINT_SHARES[usize::from(!explorer.corpus.has_functions())];
        let outages_one_in = OUTAGES_ONE_IN[usize::from(!explorer.profile.has_load_commands())];
        let due_turns =
            STRATEGIES.len() + self.searched.saturating_sub(STRATEGIES.len()) / outages_one_in;
        let calls_one_in = CALLS_ONE_IN[usize::from(!explorer.has_due_calls())];
        let source = if self.outage_turns < due_turns && explorer.profile.parties().is_some() {
            Source::Outages(self.outage_turns)
        } else if explorer.corpus.has_calls()
            && self.searched + 1 >= self.last_call_sweep + calls_one_in
        {
            Source::Calls
        } else if !self.has_surveyed {
            Source::Survey
        } else if explorer.profile.allows_failpoints()
            && costs.failpoints <= failpoint_share * (ordinary + costs.saturated + costs.failpoints)
        {
            Source::Failpoints
        } else if explorer.profile.smallest_size().is_some()
            && costs.smallest < SMALLEST_SHARE * ordinary
        {
            Source::Smallest
        } else if costs.swept < sweep_share(explorer) * ordinary {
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
        self.searched += 1;
        self.outage_turns += usize::from(matches!(source, Source::Outages(_)));
        if matches!(source, Source::Calls) {
            self.last_call_sweep = self.searched;
        }
        self.has_surveyed |= matches!(source, Source::Survey);
        Some(trial)
    }
}

impl Costs {
    fn add(&mut self, trial: &Trial, profile: &Profile, cost: f64) {
        self.runs += 1;
        if Some(trial.candidate.servers) == profile.smallest_size() {
            self.smallest += cost;
        }
        if trial.candidate.volume == Volume::Heavy {
            self.heavy += cost;
        }
        match trial.candidate.aims().next() {
            _ if trial.candidate.is_saturating => self.saturated += cost,
            Some((_, aim)) if aim.event.is_failpoint() => self.failpoints += cost,
            // The sweeps of calls have a share of the runs instead.
            Some((_, aim)) if aim.disruption.is_some() => {}
            Some(_) => self.swept += cost,
            None => self.fresh += cost,
        }
    }
}

/// The share of the search's cost for sweeps. The rest goes to the strategies that combine faults.
fn sweep_share(explorer: &Explorer) -> f64 {
    match explorer.corpus.progress(&explorer.profile.kinds) {
        Progress::UnmetEvents => 0.75,
        Progress::UntriedPairs => 0.45,
        Progress::Covered => 0.25,
    }
}

/// Removes the first trial of a rank that fits into the time, and all before it. The baseline always fits. A required trial that does not
/// fit stays, because later runs may lower the estimate of its duration.
fn pop_fitting(explorer: &mut Explorer, rank: Rank, admits: Admits) -> Option<Trial> {
    if rank == Rank::Required {
        let position = explorer
            .queue
            .of(rank)
            .position(|trial| admits(explorer.expected_duration(trial)))?;
        return explorer.queue.take(rank, position);
    }
    loop {
        let trial = explorer.queue.take(rank, 0)?;
        if trial.purpose == Purpose::Baseline || admits(explorer.expected_duration(&trial)) {
            return Some(trial);
        }
        explorer.confirm_retry(&trial, Duration::ZERO);
    }
}
