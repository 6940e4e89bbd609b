//! Runs the trials of an exploration, several at a time, and records their results.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::mpsc;
use std::task::Poll;
use std::thread;
use std::time::Duration;

use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::report::leader_changes;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{FailureSignature, RunResult, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::explore::summary::{Confirmation, Ending, Exploration};
use paxosctl_search::explore::{Explorer, PASSING_DIR, Scheduler, Trial};
use paxosctl_sim::code::CoverageOptions;

use super::super::run::deterministic::CoverageUse;
use super::budget::Budget;
use super::capacity::{self, Capacity};
use super::job::{Finished, Job};
use super::progress::Progress;
use super::storage::{self, Storage};
use super::{ledger, preflight, report};
use crate::cli::ExploreArgs;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::cpu_wait;
use crate::state::code;

/// Interval at which progress is updated and further runs may start.
const TICK: Duration = Duration::from_millis(100);
/// A cancelled simulation may be livelocked, so its repetition gets only this many times as long.
const REPETITION_FACTOR: u32 = 10;
/// The search ends after this many runs in a row that could not be started.
const MAX_FAILURES_IN_A_ROW: u32 = 10;

/// One invocation of `explore`.
pub(super) struct Session<'a> {
    pub explorer: Explorer,
    pub progress: Progress,
    pub capacity: Capacity,
    pub dir: &'a Path,
    pub interrupt: &'a Interrupt,
    pub storage: Storage,
    pub args: &'a ExploreArgs,
    budget: Budget,
    scheduler: Scheduler,
    jobs: Vec<Job>,
    failures_in_a_row: u32,
    /// Whether runs have the breakpoints of code coverage.
    pub has_coverage: bool,
    /// The failures that are known to occur without those breakpoints.
    verified: BTreeSet<FailureSignature>,
    /// The merit of the saved passing run.
    passing: Option<Merit>,
}

/// The rank of a passing run, in lexicographic order.
#[derive(PartialEq, PartialOrd)]
struct Merit {
    named_events: usize,
    has_faults: bool,
    is_search: bool,
}

impl<'a> Session<'a> {
    pub fn new(
        mut explorer: Explorer,
        args: &'a ExploreArgs,
        dir: &'a Path,
        storage: Storage,
        interrupt: &'a Interrupt,
    ) -> Session<'a> {
        explorer.set_limits(args.lasts, args.runs.is_some());
        let (first, stride) = args
            .shard
            .map_or((1, 1), |it| (it.shard.number, it.shard.of));
        let numbers = (u64::from(first)..=args.runs.unwrap_or(u64::MAX)).step_by(stride as usize);
        Session {
            scheduler: Scheduler::new(&mut explorer, args.lasts, numbers),
            jobs: Vec::new(),
            passing: None,
            has_coverage: args.sim && !args.no_coverage,
            verified: BTreeSet::new(),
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
            storage,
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
        self.progress.event(&format!(
            "exploring {} with seed {}: calibrating",
            report.system, report.seed
        ));
        for (facility, reason) in preflight::missing(self.explorer.subject().base(), self.args.sim)
        {
            if let Some(note) = self.explorer.do_without(facility, &reason) {
                self.progress.event(&format!("warning: {note}"));
            }
        }
        self.run_all()?;
        code::save(self.explorer.code_coverage(), self.dir)?;
        self.explorer.record_code_coverage();
        self.explorer.record_pairs();
        let report = self.explorer.report_mut();
        if report.ending != Ending::CouldNotRun {
            report.ending = Ending::Complete;
            self.capacity
                .shortage()
                .into_iter()
                .for_each(|note| report.add_note(note));
        }
        if self.interrupt.is_set() {
            report.ending = Ending::Interrupted;
        }
        report.duration_us = micros(self.budget.elapsed());
        self.save()
    }

    /// Runs trials until the scheduler has no more, and waits for them all.
    fn run_all(&mut self) -> Result<(), Failure> {
        let (sender, finished) = mpsc::channel();
        let mut outcome = Ok(());
        thread::scope(|scope| {
            loop {
                let is_over = self.is_over() || outcome.is_err();
                let overdue = self.supervise(is_over);
                if !is_over && let Some(trial) = self.next_trial() {
                    if let Some(job) = self.prepare(trial) {
                        let (sender, mode) = (sender.clone(), self.mode());
                        // Nodes die with the thread that spawned them, so each run has a thread for its whole duration.
                        scope.spawn(move || {
                            _ = sender.send(catch_unwind(AssertUnwindSafe(|| job.execute(mode))))
                        });
                    }
                    continue;
                }
                if self.jobs.is_empty() {
                    break;
                }
                if let Ok(run) = finished.recv_timeout(TICK) {
                    let recorded = self.conclude(run.unwrap_or_else(|panic| resume_unwind(panic)));
                    if outcome.is_ok() {
                        outcome = recorded;
                    }
                }
                self.capacity.sample(&mut self.jobs);
                self.storage.sample();
                self.progress.update(
                    self.explorer.report(),
                    self.budget.elapsed(),
                    self.jobs.len(),
                    overdue,
                );
            }
        });
        outcome
    }

    /// Cancels the runs whose time is up. Returns the number of those that go on, because the verdict depends on them.
    fn supervise(&mut self, is_over: bool) -> usize {
        let mut overdue = 0;
        for job in &mut self.jobs {
            if job.is_waiting() {
                self.scheduler.note_waiting(&job.trial);
            }
            // Nothing bounds the real duration of a simulated run.
            let is_stuck = self.args.sim
                && job.started.elapsed() > self.explorer.stuck_after()
                && (job.is_waiting() || !job.is_recovering());
            let is_awaited = !is_stuck
                && !job.cancellation.is_set()
                && self.explorer.awaits(&job.trial, job.is_recovering());
            if is_over || (self.budget.is_spent() && !is_awaited) {
                job.cancel();
            } else {
                overdue += usize::from(self.budget.is_spent());
            }
        }
        overdue
    }

    fn next_trial(&mut self) -> Option<Trial> {
        let starting = self.jobs.iter().filter(|it| it.is_starting()).count();
        let has_room = self.jobs.is_empty()
            || (self.capacity.admits(&self.jobs) && self.storage.has_room(starting + 1));
        let knows_hang = (self.explorer.report().violations())
            .any(|finding| CheckId::named(&finding.check) == CheckId::Settled);
        if !has_room || (!knows_hang && !self.args.sim && self.capacity.makes_room(&self.jobs)) {
            return None;
        }
        let (was_searching, budget) = (self.scheduler.is_searching(), self.budget);
        let next = self.scheduler.next(
            &mut self.explorer,
            budget.elapsed(),
            self.capacity.limit(),
            &|time| budget.admits(time),
        );
        if self.scheduler.is_searching() && !was_searching {
            self.progress
                .event(&self.explorer.report().calibration_summary());
            self.progress.event("searching");
        }
        match next {
            Poll::Ready(trial) => trial,
            Poll::Pending => None,
        }
    }

    /// Enters a trial among the jobs; `None` if its plan is invalid.
    fn prepare(&mut self, trial: Trial) -> Option<Job> {
        let saved = self.dir.join(storage::RUNS).join(trial.name());
        match self.explorer.plan(&trial, &saved.join("plan.yaml")) {
            Ok(plan) => {
                let dir = self.storage.work_dir(trial.name());
                let mut job = Job::new(trial, plan, dir, self.storage.prepared_store());
                // A simulated run must replay from its plan alone.
                if !self.args.sim {
                    job.known_failures = self.explorer.known_failures(&job.trial);
                }
                if self.has_coverage {
                    let known = self
                        .explorer
                        .code_coverage()
                        .programs
                        .iter()
                        .map(|it| it.checksum)
                        .collect();
                    job.coverage = CoverageUse::Search(CoverageOptions {
                        has_sites: self.explorer.profiles_sites(&job.trial),
                        known,
                    });
                }
                self.jobs.push(job);
                self.jobs.last().cloned()
            }
            Err(errors) => {
                self.explorer.record_failure(&trial, &errors.to_string());
                self.failures_in_a_row += u32::from(trial.is_search());
                self.scheduler
                    .note_end(&mut self.explorer, &trial, Duration::ZERO, None);
                None
            }
        }
    }

    fn conclude(&mut self, run: Finished) -> Result<(), Failure> {
        let position = self.jobs.iter().position(|it| it.trial.name() == run.name);
        let job = self.jobs.remove(position.expect("each run has a job"));
        let cost = if self.args.sim { run.took } else { job.cost };
        let retry = match self.complete(&job, run) {
            Some(run) => self.record(&job, run)?,
            None => None,
        };
        self.scheduler
            .note_end(&mut self.explorer, &job.trial, cost, retry);
        Ok(())
    }

    /// A cancelled simulation cannot be replayed. One with a violation is therefore repeated in full if the verdict depends
    /// on it, and otherwise dropped.
    fn complete(&mut self, job: &Job, run: Finished) -> Option<Finished> {
        let is_partial = run.checked.as_ref().is_ok_and(|it| {
            it.result.verdict == Verdict::Interrupted && it.result.violated().next().is_some()
        });
        if !self.args.sim || self.interrupt.is_set() {
            return Some(run);
        }
        if !is_partial {
            return Some(self.verify(job, run));
        }
        storage::remove(&job.dir);
        if self.explorer.report().violations().next().is_some()
            || !self.explorer.is_claimed(&job.trial)
        {
            return None;
        }
        self.progress.event(&format!(
            "{} had a violation when it was cancelled; repeating it in full",
            run.name
        ));
        Some(self.repeat(job, run.took))
    }

    /// Repeats a run that shows a new failure without coverage, whose breakpoints a program may notice, as in a self-test. If that
    /// changes the execution, the search goes on without coverage.
    fn verify(&mut self, job: &Job, mut run: Finished) -> Finished {
        let Ok(checked) = &mut run.checked else {
            return run;
        };
        let failures = FailureSignature::all(&checked.result);
        let is_new = failures
            .iter()
            .any(|failure| !self.verified.contains(failure))
            || (checked.result.verdict == Verdict::CouldNotRun && self.passing.is_none());
        if !is_new || matches!(job.coverage, CoverageUse::None) || !CoverageUse::supports(&job.plan)
        {
            return run;
        }
        storage::remove(&job.dir);
        let mut repeated = self.repeat(job, run.took);
        let Ok(plain) = &mut repeated.checked else {
            return repeated;
        };
        let digest = |result: &RunResult| Some(result.simulation.as_ref()?.digest.clone());
        if digest(&plain.result) == digest(&checked.result) {
            plain.code = std::mem::take(&mut checked.code);
            self.verified.extend(failures);
        } else if plain.result.verdict != Verdict::Interrupted
            && (plain.result.verdict, FailureSignature::all(&plain.result))
                != (checked.result.verdict, failures)
            && std::mem::take(&mut self.has_coverage)
        {
            let note = format!(
                "{} failed only with the breakpoints of code coverage, so a server may read its own code; the search went on as with --no-coverage",
                run.name
            );
            self.progress.event(&note);
            self.explorer.report_mut().add_note(note);
        }
        repeated
    }

    /// Runs a job again, without coverage. `took` is the duration of its first run.
    fn repeat(&mut self, job: &Job, took: Duration) -> Finished {
        let (mode, again) = (
            self.mode(),
            Job::new(
                job.trial.clone(),
                job.plan.clone(),
                job.dir.clone(),
                self.storage.prepared_store(),
            ),
        );
        let repeated = thread::scope(|scope| {
            let repetition = scope.spawn(|| again.execute(mode));
            while !repetition.is_finished() {
                if self.interrupt.is_set() || again.started.elapsed() > took * REPETITION_FACTOR {
                    again.cancellation.cancel();
                }
                self.progress
                    .update(self.explorer.report(), self.budget.elapsed(), 1, 1);
                thread::sleep(TICK);
            }
            repetition.join()
        });
        repeated.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Records a run, and keeps or removes its directory. Returns a trial that must be repeated.
    fn record(&mut self, job: &Job, mut run: Finished) -> Result<Option<Trial>, Failure> {
        let (trial, plan) = (&job.trial, &job.plan);
        let mut checked = match run.checked.inspect_err(|_| storage::remove(&job.dir)) {
            Err(Failure::Interrupted { .. }) => return Ok(None),
            checked => checked?,
        };
        let (explorer, result) = (&mut self.explorer, &checked.result);
        let is_violated = result.violated().next().is_some();
        // The wait for a system that never recovers is neither a cost nor a measure of its speed.
        let took = run.took.saturating_sub(if is_violated && !self.args.sim {
            job.waited()
        } else {
            Duration::ZERO
        });
        if result.verdict != Verdict::CouldNotRun {
            self.capacity
                .note_end(trial.length(), took, result.lost_share());
        }
        let failures = explorer.report().runs.could_not_run;
        let has_measured = result.verdict != Verdict::CouldNotRun && cpu_wait::is_measured();
        let is_overloaded = !self.args.sim && !has_measured && capacity::is_overloaded();
        if explorer.needs_history(trial) && result.verdict != Verdict::CouldNotRun {
            explorer.record_history(trial, &job.history());
        }
        explorer.learn_code(
            trial,
            result,
            std::mem::take(&mut checked.code),
            run.vocabulary.as_mut(),
        );
        let recorded = explorer.record(trial, plan, result, took, is_overloaded);
        if job.was_cut_off && result.verdict == Verdict::Interrupted && !is_violated {
            explorer.record_unrecovered(trial);
        }
        explorer.record_failover(trial, &run.failovers);
        explorer.record_leader_changes(checked.timeline.as_ref().map_or(0, leader_changes));
        if let Some(vocabulary) = run.vocabulary {
            explorer.learn(trial, vocabulary);
        }
        self.failures_in_a_row = match explorer.report().runs.could_not_run > failures {
            true => self.failures_in_a_row + 1,
            false => 0,
        };
        self.storage.remove_cleared(|run| !explorer.suspects(run));
        let is_suspect = !recorded.keeps_run && explorer.suspects(trial.name());
        self.storage
            .suspects
            .extend(is_suspect.then(|| trial.name().to_owned()));
        if recorded.keeps_run || is_suspect {
            self.storage.keep(
                &job.dir,
                &Path::new(storage::RUNS).join(trial.name()),
                plan,
                checked,
            )?;
        } else if self.is_best_pass(job, result) {
            storage::remove(&self.dir.join(PASSING_DIR));
            self.storage
                .keep(&job.dir, Path::new(PASSING_DIR), plan, checked)?;
            self.explorer.record_passing_run();
        } else {
            storage::remove(&job.dir);
        }
        self.storage.move_to_memory(self.capacity.limit());
        if let Some(first) = recorded.new_finding {
            self.announce(first, trial)?;
        }
        Ok(recorded.retry)
    }

    /// Whether a run passed, and shows more than any that passed before it.
    fn is_best_pass(&mut self, job: &Job, result: &RunResult) -> bool {
        let merit = Some(Merit {
            named_events: result.events.values().filter(|count| **count > 0).count(),
            has_faults: !result.faults.is_empty(),
            is_search: job.trial.is_search(),
        });
        let is_best = result.verdict == Verdict::Pass
            && job.plan.release.is_current()
            && self.explorer.is_claimed(&job.trial)
            && merit > self.passing;
        if is_best {
            self.passing = merit;
        }
        is_best
    }

    /// Shows and saves the findings from this index on.
    fn announce(&mut self, first: usize, trial: &Trial) -> Result<(), Failure> {
        for finding in &mut self.explorer.report_mut().findings[first..] {
            if self.args.sim {
                Confirmation::of(finding);
            }
            finding.found_after_us = micros(self.budget.elapsed());
            self.progress.finding(finding, trial.name());
        }
        self.save()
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

    pub fn save(&self) -> Result<(), Failure> {
        ledger::save(self.explorer.ledger(), self.dir)?;
        report::save(self.explorer.report(), self.dir)
    }

    /// Removes the temporary files, and returns the result.
    pub fn finish(self) -> Exploration {
        self.progress.finish();
        self.explorer.report().clone()
    }
}
