//! Runs the trials of an exploration, several at a time, and records their results.

use std::collections::VecDeque;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_engine::explore::{
    Agenda, CALIBRATION_ONE_IN, Explorer, Trial, Vocabulary, measure_failover,
};
use paxosctl_engine::history::micros;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::{Confirmation, Ending, Exploration};
use paxosctl_engine::result::Verdict;
use paxosctl_engine::under_test::ExecutionMode;

use super::super::check_run::CheckedRun;
use super::super::run::unattended;
use super::budget::Budget;
use super::capacity::{self, Capacity};
use super::progress::Progress;
use super::report;
use super::storage::{self, Storage};
use crate::program::backend::external::file_operations;
use crate::program::cli::ExploreArgs;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::process::cpu_wait;

/// Interval at which progress is updated and further runs may start.
const TICK: Duration = Duration::from_millis(100);
/// A cancelled simulation may be livelocked, so its repetition gets only this many times as long.
const REPETITION_FACTOR: u32 = 10;
/// The search waits for this many attempts to measure the failover time.
const FAILOVER_ATTEMPTS: usize = 2;
/// The search ends after this many runs in a row that could not be started.
const MAX_FAILURES_IN_A_ROW: u32 = 10;
/// Bytes of each output log from which trigger texts are learned.
const LEARNED_BYTES: u64 = 256 << 10;
/// Later runs hardly ever print a new kind of line, so their output is not read.
const LEARNING_RUNS: u64 = 200;

/// One invocation of `explore`.
pub(super) struct Session<'a> {
    pub explorer: Explorer,
    pub progress: Progress,
    pub capacity: Capacity,
    pub dir: &'a Path,
    pub interrupt: &'a Interrupt,
    pub storage: Storage,
    args: &'a ExploreArgs,
    budget: Budget,
    failures_in_a_row: u32,
}

/// A trial whose cluster is gone.
struct Finished {
    trial: Trial,
    plan: Plan,
    dir: PathBuf,
    checked: Result<CheckedRun, Failure>,
    took: Duration,
    vocabulary: Vocabulary,
    failovers: Vec<Duration>,
}

impl<'a> Session<'a> {
    pub fn new(
        explorer: Explorer,
        args: &'a ExploreArgs,
        dir: &'a Path,
        interrupt: &'a Interrupt,
    ) -> Session<'a> {
        Session {
            explorer,
            progress: Progress::new(args.progress, args.lasts),
            capacity: Capacity::new(
                args.jobs
                    .map(usize::from)
                    .or(args.sim.then(capacity::cores)),
            ),
            dir,
            interrupt,
            args,
            storage: Storage::new(dir),
            budget: Budget::start(args.lasts),
            failures_in_a_row: 0,
        }
    }

    /// Calibrates and searches.
    ///
    /// # Errors
    /// A run or the report cannot be saved.
    pub fn explore(&mut self) -> Result<(), Failure> {
        // If this process is killed, `report merge` must find an unfinished shard.
        self.save()?;
        let report = self.explorer.report();
        let start = format!("exploring {} with seed {}", report.system, report.seed);
        self.progress.event(&format!("{start}: calibrating"));
        (self.explorer).set_limits(self.args.lasts, self.args.runs.is_some());
        let mut baseline = Some(self.explorer.baseline());
        self.run_all(Vec::new(), |_, _| Poll::Ready(baseline.take()))?;
        if self.explorer.report().ending != Ending::CouldNotRun {
            self.measure()?;
            self.search()?;
            self.explorer.report_mut().ending = Ending::Complete;
        }
        if self.interrupt.is_set() {
            self.explorer.report_mut().ending = Ending::Interrupted;
        }
        self.explorer.report_mut().duration_us = micros(self.budget.elapsed());
        self.save()
    }

    /// Measures the failover time.
    fn measure(&mut self) -> Result<(), Failure> {
        let limit = self.args.lasts / CALIBRATION_ONE_IN;
        for attempt in 0..FAILOVER_ATTEMPTS {
            // An attempt has two runs.
            let rounds = if self.capacity.limit() > 1 { 1 } else { 2 };
            let time_left = limit.saturating_sub(self.budget.elapsed()) / rounds;
            let trials = self.explorer.failover_trials(attempt, time_left);
            self.run_all(trials, |_, _| Poll::Ready(None))?;
        }
        self.explorer.finish_measurement();
        if !self.is_over() {
            (self.progress).event(&self.explorer.report().calibration_summary());
        }
        Ok(())
    }

    fn search(&mut self) -> Result<(), Failure> {
        if !self.is_over() {
            self.progress.event("searching");
        }
        let shard = self.args.shard.map(|arg| arg.shard);
        let (first, stride) = shard.map_or((1, 1), |shard| (shard.number, shard.of));
        let last = self.args.runs.unwrap_or(u64::MAX);
        let numbers = (u64::from(first)..=last).step_by(stride as usize);
        let budget = self.budget;
        let mut agenda = Agenda::new(
            &mut self.explorer,
            self.args.lasts,
            self.capacity.limit(),
            numbers,
        );
        self.run_all(Vec::new(), |explorer, running| {
            agenda.next(explorer, budget.elapsed(), running, |time| {
                budget.admits(time)
            })
        })
    }

    /// Drops trials from the front until one fits into the time.
    fn drop_unfitting(&mut self, trials: &mut VecDeque<Trial>) {
        while let Some(trial) = trials.front() {
            let expected = self.explorer.expected_duration(trial);
            if (self.explorer).confirm_retry(trial, self.budget.allowance(expected)) {
                return;
            }
            trials.pop_front();
        }
    }

    pub fn mode(&self) -> ExecutionMode {
        if self.args.sim {
            ExecutionMode::Simulation
        } else {
            ExecutionMode::Processes
        }
    }

    fn is_over(&self) -> bool {
        let has_finding = self.explorer.report().violations().next().is_some();
        self.interrupt.is_set()
            || self.failures_in_a_row >= MAX_FAILURES_IN_A_ROW
            || (self.args.fail_fast && has_finding)
    }

    /// Runs the trials of `first` that fit into the time, then trials until `next` has no more, and waits for them all.
    /// `next` gets the number of runs in progress.
    fn run_all(
        &mut self,
        first: Vec<Trial>,
        mut next: impl FnMut(&mut Explorer, usize) -> Poll<Option<Trial>>,
    ) -> Result<(), Failure> {
        let (sender, finished) = mpsc::channel();
        let mut retries = VecDeque::from(first);
        let (cancellation, dispensable) = (Interrupt::default(), Interrupt::default());
        let (mut running, mut is_exhausted, mut outcome) = (0, false, Ok(()));
        let (mut is_exclusive, mut last_start) = (false, Instant::now());
        thread::scope(|scope| {
            loop {
                let is_over = self.is_over() || outcome.is_err();
                // Nothing bounds the real duration of a simulated run.
                let is_stuck = self.args.sim && last_start.elapsed() > self.explorer.stuck_after();
                if is_over || (is_stuck && self.budget.is_spent()) {
                    cancellation.cancel();
                }
                if is_over || self.budget.is_spent() {
                    dispensable.cancel();
                }
                is_exclusive &= running > 0;
                self.drop_unfitting(&mut retries);
                let needs_all = (retries.front()).is_some_and(|it| self.explorer.runs_alone(it));
                let has_work = !is_over && (!is_exhausted || !retries.is_empty());
                let is_blocked = is_exclusive || (needs_all && running > 0);
                if has_work
                    && !is_blocked
                    && self.capacity.admits(running)
                    && let Poll::Ready(trial) = match retries.pop_front() {
                        None => next(&mut self.explorer, running),
                        retry => Poll::Ready(retry),
                    }
                {
                    is_exclusive = needs_all;
                    let Some(trial) = trial else {
                        is_exhausted = true;
                        continue;
                    };
                    let saved = self.dir.join(storage::RUNS).join(trial.name());
                    let plan = match self.explorer.plan(&trial, &saved.join("plan.yaml")) {
                        Ok(plan) => plan,
                        Err(errors) => {
                            self.explorer.record_failure(&trial, &errors.to_string());
                            self.failures_in_a_row += u32::from(trial.is_search());
                            continue;
                        }
                    };
                    let dir = self.storage.work_dir(trial.name());
                    let learns = self.explorer.report().runs.search < LEARNING_RUNS;
                    let interrupt = match self.explorer.awaits(&trial) {
                        true => &cancellation,
                        false => &dispensable,
                    };
                    let (sender, mode) = (sender.clone(), self.mode());
                    // Nodes die with the thread that spawned them, so each run has a thread for its whole duration.
                    scope.spawn(move || {
                        let run = || execute(trial, plan, mode, dir, learns, interrupt);
                        let _ = sender
                            .send(std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)));
                    });
                    self.capacity.note_start();
                    running += 1;
                    last_start = Instant::now();
                    continue;
                }
                if !has_work && running == 0 {
                    break;
                }
                if let Ok(run) = finished.recv_timeout(TICK) {
                    running -= 1;
                    let run = run.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                    match self.record(run) {
                        Ok(retry) => retries.extend(retry),
                        Err(failure) if outcome.is_ok() => outcome = Err(failure),
                        Err(_) => {}
                    }
                }
                self.capacity.sample(running);
                self.storage.sample();
                let report = self.explorer.report();
                self.progress.update(report, self.budget.elapsed(), running);
            }
        });
        outcome
    }

    /// A cancelled simulation cannot be replayed. One with a violation is therefore repeated in full if the verdict depends
    /// on it, and otherwise dropped.
    fn complete(&mut self, run: Finished) -> Option<Finished> {
        let is_partial = run.checked.as_ref().is_ok_and(|CheckedRun { result, .. }| {
            result.verdict == Verdict::Interrupted && result.violated().next().is_some()
        });
        if !self.args.sim || !is_partial || self.interrupt.is_set() {
            return Some(run);
        }
        storage::remove(&run.dir);
        let has_finding = self.explorer.report().violations().next().is_some();
        if has_finding || !self.explorer.is_claimed(&run.trial) {
            return None;
        }
        let name = run.trial.name();
        (self.progress).event(&format!(
            "{name} had a violation when it was cancelled; repeating it in full"
        ));
        let deadline = Instant::now() + run.took * REPETITION_FACTOR;
        let (mode, cancellation) = (self.mode(), Interrupt::default());
        let repeated = thread::scope(|scope| {
            let repeat = || execute(run.trial, run.plan, mode, run.dir, false, &cancellation);
            let repetition = scope.spawn(repeat);
            while !repetition.is_finished() {
                if self.interrupt.is_set() || Instant::now() > deadline {
                    cancellation.cancel();
                }
                (self.progress).update(self.explorer.report(), self.budget.elapsed(), 1);
                thread::sleep(TICK);
            }
            repetition.join()
        });
        Some(repeated.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }

    /// Records a run, and keeps or removes its directory. Returns a trial that must be repeated.
    fn record(&mut self, run: Finished) -> Result<Option<Trial>, Failure> {
        let Some(run) = self.complete(run) else {
            return Ok(None);
        };
        let (trial, plan) = (&run.trial, &run.plan);
        let checked = match run.checked.inspect_err(|_| storage::remove(&run.dir)) {
            Err(Failure::Interrupted { .. }) => return Ok(None),
            checked => checked?,
        };
        if checked.result.verdict != Verdict::CouldNotRun {
            self.capacity.note_end(trial.length(), run.took);
        }
        self.capacity.note_loss(checked.result.lost_share());
        let explorer = &mut self.explorer;
        let failures = explorer.report().runs.could_not_run;
        let has_measured =
            checked.result.verdict != Verdict::CouldNotRun && cpu_wait::is_measured();
        let is_overloaded = !self.args.sim && !has_measured && capacity::is_overloaded();
        if explorer.needs_history(trial)
            && let Ok(history) = fs::read(run.dir.join("history.jsonl"))
        {
            explorer.record_history(trial, &history);
        }
        let recorded = explorer.record(trial, plan, &checked.result, run.took, is_overloaded);
        explorer.record_failover(trial, &run.failovers);
        explorer.learn(trial, run.vocabulary);
        self.failures_in_a_row = match explorer.report().runs.could_not_run > failures {
            true => self.failures_in_a_row + 1,
            false => 0,
        };
        match recorded.keeps_run {
            true => self.storage.keep(&run.dir, plan, checked)?,
            false => storage::remove(&run.dir),
        }
        self.storage.move_to_memory(self.capacity.limit());
        if let Some(first) = recorded.new_finding {
            for finding in &mut explorer.report_mut().findings[first..] {
                if self.args.sim {
                    Confirmation::of(finding);
                }
                finding.found_after_us = micros(self.budget.elapsed());
                self.progress.finding(finding, trial.name());
            }
            self.save()?;
        }
        Ok(recorded.retry)
    }

    pub fn save(&self) -> Result<(), Failure> {
        report::save(self.explorer.report(), self.dir)
    }

    /// Removes the temporary files, and returns the result.
    pub fn finish(self) -> Exploration {
        self.progress.finish();
        self.explorer.report().clone()
    }
}

/// Runs a trial in `dir`, and reads from its files what later plans are generated from.
fn execute(
    trial: Trial,
    plan: Plan,
    mode: ExecutionMode,
    dir: PathBuf,
    learns: bool,
    interrupt: &Interrupt,
) -> Finished {
    let started = Instant::now();
    let checked = unattended::run(&plan, mode, &dir, interrupt);
    let took = started.elapsed();
    let mut vocabulary = Vocabulary::default();
    let is_observable = plan.system.description().is_some() && plan.system.maelstrom().is_none();
    if learns && is_observable {
        for server in plan.servers() {
            vocabulary.add_output(&output(&dir.join("nodes").join(server)));
        }
        for operations in file_operations(&dir) {
            vocabulary.add_file_operations(&operations.event, &operations.file, operations.count);
        }
    }
    let failovers = match &checked {
        Ok(checked) if trial.measures_failover() => {
            let history = fs::read(dir.join("history.jsonl")).unwrap_or_default();
            measure_failover(&history, &plan, &checked.result)
        }
        _ => Vec::new(),
    };
    Finished {
        trial,
        plan,
        dir,
        checked,
        took,
        vocabulary,
        failovers,
    }
}

/// The beginning of each output log in a node's directory.
fn output(node: &Path) -> String {
    let mut bytes = Vec::new();
    for entry in fs::read_dir(node).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "log")
            && let Ok(file) = fs::File::open(path)
        {
            // An unreadable log only leaves triggers with fewer lines to choose from.
            let _ = file.take(LEARNED_BYTES).read_to_end(&mut bytes);
            bytes.push(b'\n');
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
