//! Runs candidate plans concurrently, each as `paxosctl run` in a temporary directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::plan::emit::unseeded;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::record::{Fact, FailureKind, Record};
use paxosctl_engine::saved::result::{CheckResult, InconclusiveCause, Outcome, RunResult, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::shrink::flaky::{
    Runner, Signature, Trace, Trial, reseeded, run_all, sole_call_trigger,
};

use super::archive::{Archive, FinishedRun};
use crate::commands::subprocess_run::SubprocessRun;
use crate::crash::ScratchDir;
use crate::exit::Failure;
use crate::process::trial;
use crate::state::RunDir;

/// Interval at which runs and the stop flag are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time for a cancelled run to end its cluster, after which it is killed.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// The most runs in which a minimized plan must fail once with all retries.
const CONFIRMING_RUNS: u32 = 20;
/// The same for a fault at one call, which fails in most runs.
const CONFIRMING_RUNS_OF_CALL: u32 = 4;

/// The text of a plan without its seed, the seed, and the early end of its faults.
type RunKey = (String, Option<u64>, Option<Duration>);

fn key(plan: &Plan) -> RunKey {
    (unseeded(plan), plan.seed, plan.faults_until)
}

/// The time for which the runs retry a check command, whose failure would otherwise take all of `settle` each time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retries {
    Brief,
    /// In full, until a run has failed.
    UntilFailure,
    /// In full, because the check has been seen to pass after it had failed.
    Full,
}

pub(super) struct SubprocessRunner<'a> {
    signature: &'a Signature,
    mode: ExecutionMode,
    work_dir: &'a Path,
    stop: &'a dyn Fn() -> bool,
    began: Instant,
    /// By id. A run that could not be started has its error.
    running: BTreeMap<usize, (Plan, Result<SubprocessRun, Failure>)>,
    /// The prepared data that the runs share.
    prepared: Option<ScratchDir>,
    /// The outcomes of the simulated runs, which need no repetition.
    simulated: BTreeMap<RunKey, Trial>,
    /// The runs that were answered from `simulated`, and not awaited yet.
    repeated: Vec<(usize, Trial)>,
    /// The violated checks of each completed run, by the text of its plan.
    violated: BTreeMap<String, Vec<Vec<String>>>,
    /// The evidence of each check that was inconclusive in some run of a plan, by the plan's text and the check.
    inconclusive: BTreeMap<(String, String), String>,
    /// The reason of the last run that could not run.
    pub failure: Option<Failure>,
    /// The first violated check of each run that was violated in another way.
    pub other_violations: Vec<String>,
    /// Number of runs that the load on the machine left undecided.
    pub starved: u32,
    /// Number of other runs that were inconclusive, without any acknowledgement.
    pub unserved: u32,
    /// Number of runs that were inconclusive because a check had nothing to compare.
    pub vacuous: u32,
    pub archive: Option<&'a Archive>,
    /// Whether simulated runs report the functions that they reach.
    pub observes_code: bool,
    pub retries: Retries,
}

impl<'a> SubprocessRunner<'a> {
    pub fn new(
        signature: &'a Signature,
        mode: ExecutionMode,
        work_dir: &'a Path,
        stop: &'a dyn Fn() -> bool,
    ) -> SubprocessRunner<'a> {
        SubprocessRunner {
            signature,
            mode,
            work_dir,
            stop,
            began: Instant::now(),
            running: BTreeMap::new(),
            prepared: None,
            simulated: BTreeMap::new(),
            repeated: Vec::new(),
            violated: BTreeMap::new(),
            inconclusive: BTreeMap::new(),
            failure: None,
            other_violations: Vec::new(),
            starved: 0,
            unserved: 0,
            vacuous: 0,
            archive: None,
            observes_code: false,
            retries: Retries::UntilFailure,
        }
    }

    /// For each check, the number of a plan's last `runs` runs that violated it.
    pub fn violations(&self, plan: &Plan, runs: u32) -> BTreeMap<String, u32> {
        let all = self.violated.get(&unseeded(plan)).into_iter().flatten();
        let mut counts = BTreeMap::new();
        for check in all.rev().take(runs as usize).flatten() {
            *counts.entry(check.clone()).or_default() += 1;
        }
        counts
    }

    /// The evidence of a check, if it was inconclusive in some run of the plan.
    pub fn inconclusive(&self, plan: &Plan, check: impl AsRef<str>) -> Option<&str> {
        let key = (unseeded(plan), check.as_ref().to_owned());
        self.inconclusive.get(&key).map(String::as_str)
    }

    /// Runs a plan with all retries, until it fails or has had enough runs. Later runs stay that patient unless it fails.
    pub fn fails_after_all_retries(&mut self, plan: &Plan, jobs: usize) -> bool {
        if self.retries == Retries::Brief {
            self.retries = Retries::UntilFailure;
        }
        let runs = sole_call_trigger(plan).map_or(CONFIRMING_RUNS, |_| CONFIRMING_RUNS_OF_CALL);
        let mut offsets = (0..runs).peekable();
        while offsets.peek().is_some() {
            let plans = offsets.by_ref().take(jobs).map(|it| reseeded(plan, it));
            match run_all(self, plans, jobs, Duration::MAX) {
                Some(trials) if trials.iter().any(|it| matches!(it, Trial::Failed(_))) => {
                    return true;
                }
                Some(_) => {}
                None => break,
            }
        }
        self.retries = Retries::Full;
        false
    }

    fn trial(&mut self, plan: Plan, mut ended: SubprocessRun) -> Result<Trial, Failure> {
        let (result, dir) = ended.finish()?;
        let source = unseeded(&plan);
        if plan.faults_until.is_none()
            && !matches!(result.verdict, Verdict::CouldNotRun | Verdict::Interrupted)
        {
            let open = result
                .checks
                .iter()
                .filter(|it| it.cause != Some(InconclusiveCause::Starved));
            for check in open.filter(|check| check.outcome == Outcome::Inconclusive) {
                let key = (source.clone(), check.property.clone());
                self.inconclusive.insert(key, check.evidence.clone());
            }
            let checks = result.violated().map(str::to_owned).collect();
            self.violated.entry(source).or_default().push(checks);
        }
        let trace = trace(self.signature, &result, &dir);
        if trace.is_some() && self.retries == Retries::UntilFailure {
            self.retries = Retries::Brief;
        } else if has_passed_late(self.signature.check(), &result, &dir) {
            self.retries = Retries::Full;
        }
        match (result.verdict, trace) {
            (Verdict::CouldNotRun, _) => Err(Failure::Cluster(result.reason_texts().join("; "))),
            (Verdict::Interrupted, _) => Ok(Trial::Void),
            (_, None) if result.is_undecided_by_starvation() => {
                self.starved += 1;
                Ok(Trial::Void)
            }
            (verdict, trace) => {
                self.unserved += u32::from(
                    verdict == Verdict::Inconclusive
                        && trace.is_none()
                        && result.traffic.acked == 0,
                );
                self.vacuous += u32::from(
                    verdict == Verdict::Inconclusive
                        && result.checks.iter().any(CheckResult::is_vacuous),
                );
                self.other_violations.extend(
                    result
                        .violated()
                        .next()
                        .filter(|_| trace.is_none())
                        .map(str::to_owned),
                );
                if let Some(archive) = self.archive {
                    archive.add(
                        FinishedRun {
                            plan,
                            result,
                            dir,
                            _process: ended,
                        },
                        self.signature.check(),
                        trace.as_ref(),
                    );
                }
                Ok(trace.map_or(Trial::Passed, Trial::Failed))
            }
        }
    }
}

/// The trace of a saved run, if it shows the violation. Without a history, the trace knows no leaders and no calls.
pub(super) fn trace(signature: &Signature, result: &RunResult, dir: &RunDir) -> Option<Trace> {
    let mut trace = signature.trace(result)?;
    for line in history_lines(dir, "leader") {
        if let Line::Leader { at_us, server } = line {
            trace.record_leader(Duration::from_micros(at_us), server);
        }
    }
    for line in history_lines(dir, "end") {
        if let Line::End { circumstances, .. } = line
            && let Some(log) = circumstances.calls
        {
            trace.record_calls(*log);
        }
    }
    Some(trace)
}

/// Whether the check is a command that passed only when it was retried.
fn has_passed_late(check: &str, result: &RunResult, dir: &RunDir) -> bool {
    let holds = |it: &CheckResult| it.spec().is_of_command() && it.outcome == Outcome::Holds;
    result.check(check).is_some_and(holds)
        && history_lines(dir, "record").any(|line| {
            matches!(line, Line::Record(Record { fact: Fact::CommandFailure(failure), .. })
                if failure.name == check && failure.kind == FailureKind::Failed)
        })
}

/// The lines of one type in a run's history.
fn history_lines(dir: &RunDir, of_type: &str) -> impl Iterator<Item = Line> {
    let prefix = format!(r#"{{"type":"{of_type}""#);
    let history = File::open(dir.history()).into_iter();
    let lines = history.flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
    let lines = lines.filter(move |line| line.starts_with(prefix.as_bytes()));
    lines.filter_map(|line| Line::read(&line).ok())
}

impl Runner for SubprocessRunner<'_> {
    fn start(&mut self, id: usize, plan: &Plan) {
        if let Some(trial) = self.simulated.get(&key(plan)) {
            return self.repeated.push((id, trial.clone()));
        }
        if self.prepared.is_none() && plan.preparation().is_some() {
            // Without it, each run prepares its own data.
            self.prepared = ScratchDir::for_servers(plan, self.work_dir).ok();
        }
        let run = SubprocessRun::start(&plan.source, self.mode, self.work_dir, |command| {
            if let Some(store) = &self.prepared {
                trial::share_prepared(command, store.dir());
            }
            command.args(self.observes_code.then_some("--coverage"));
            // A simulated run must replay from its plan alone.
            if self.retries == Retries::Brief && !self.mode.is_virtual() {
                trial::set_known_failure(command, self.signature.check());
            }
            if let Some(time) = plan.faults_until {
                trial::set_faults_until(command, time);
            }
        });
        self.running.insert(id, (plan.clone(), run));
    }

    fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)> {
        while !(self.stop)() {
            if let Some(known) = self.repeated.pop() {
                return Some(known);
            }
            let ended = self.running.iter_mut().find_map(|(id, (_, run))| {
                (run.as_mut().map_or(true, SubprocessRun::has_ended)).then_some(*id)
            });
            if let Some((id, (plan, run))) = ended.and_then(|id| self.running.remove_entry(&id)) {
                let key = key(&plan);
                let trial = run.and_then(|run| self.trial(plan, run));
                if let Ok(known @ (Trial::Passed | Trial::Failed(_))) = &trial
                    && self.mode.is_virtual()
                {
                    self.simulated.insert(key, known.clone());
                }
                let void = |failure| {
                    self.failure = Some(failure);
                    Trial::Void
                };
                return Some((id, trial.unwrap_or_else(void)));
            }
            if self.now() >= deadline {
                break;
            }
            thread::sleep(POLL_INTERVAL);
        }
        None
    }

    fn cancel(&mut self) {
        self.repeated.clear();
        let running = std::mem::take(&mut self.running).into_values();
        let mut running: Vec<SubprocessRun> = running.flat_map(|(_, run)| run).collect();
        // A child that has not been reaped keeps its id.
        running.retain_mut(|run| !run.has_ended());
        for run in &running {
            let _ = kill(Pid::from_raw(run.child.id() as i32), Signal::SIGTERM);
        }
        let deadline = Instant::now() + CANCEL_TIMEOUT;
        for mut run in running {
            while !run.has_ended() && Instant::now() < deadline {
                thread::sleep(POLL_INTERVAL);
            }
            // Its nodes die with it.
            let _ = run.child.kill();
            let _ = run.child.wait();
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}

impl Drop for SubprocessRunner<'_> {
    fn drop(&mut self) {
        self.cancel();
    }
}
