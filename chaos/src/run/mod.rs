//! The run loop: executes one plan against one backend and records the history.
//!
//! A run has two halves. First come traffic and faults, in time order. Then all faults are healed and progress is
//! *required*: pending requests must complete and the replicas must converge within the plan's `settle`. A load that is
//! still sending or waiting by then is stopped and the timeout restarts, because replicas cannot converge while
//! messages flow. Last, every replica's log is read, repeatedly while replicas lag, and `closing` retries what still fails. The loop gives no verdict.
//!
//! No step blocks the loop: `tasks` begins each step when it is due, `steps` holds back those that `schedule::order` makes wait,
//! and `faults::jobs` polls those in progress. The loop is the same for real processes and for the simulation, and uses only the backend's clock.

mod assertion_matches;
mod client_delays;
pub mod closing;
mod closing_stages;
mod commands;
mod convergence;
mod crashes;
mod digests;
mod faults;
mod final_reads;
mod leader_doubt;
mod probe;
mod progress;
mod record;
pub(crate) mod restores;
mod state_tracker;
mod steps;
mod tasks;
mod time_limit;
mod traffic;
mod trigger_state;
mod triggers;

use std::time::Duration;

use crate::plan::shell_path;
pub use crate::plan::shell_quote;
use crate::plan::{Plan, depends_on_order};
use crate::saved::history::{self, Line, Phase, RunHeader, micros};
use crate::saved::record::{Circumstances, Digests, StepDelay};
use crate::saved::result::RunResult;
use crate::schedule;
use crate::under_test::{
    Backend, BackendError, ClosingStage, CommandStage, Delivery, ExecutionMode, Observation, Op,
};
use client_delays::ScriptProgress;
pub(crate) use closing_stages::longest_backoff;
use convergence::Convergence;
use crashes::Crashes;
use faults::{ActiveFaults, InjectionId, Job, OperatorState};
pub use faults::{Injection, NodeStates, rules};
pub use progress::Progress;
use record::{leader_hint_time, trigger_event_time};
pub use state_tracker::StateTracker;
use steps::Steps;
use tasks::{Task, TaskQueue};
pub use time_limit::TimeLimit;
use trigger_state::Triggers;

/// Maximum interval between two checks of the stop flag.
const TICK: Duration = Duration::from_millis(100);

/// Polling interval while a fault waits for a trigger that raises no observation.
const SHORT_TICK: Duration = Duration::from_millis(5);

/// Polling interval while a job is in progress.
const JOB_TICK: Duration = Duration::from_millis(1);

/// Time for which replicas must stay caught up to count as converged.
pub const QUIET_PERIOD: Duration = Duration::from_millis(200);

/// Maximum time for loads to exit; they first wait a while for pending requests.
const LOAD_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The history omits smaller shares of lost time, and smaller delays of a fault.
const MIN_STORED_SHARE: f64 = 0.02;
const MIN_STORED_DELAY: Duration = Duration::from_millis(500);

/// Outcome of a run. The history has been emitted in every case.
#[derive(Debug, Clone)]
pub enum RunOutcome {
    /// All phases ran.
    Complete,
    /// A stop was requested; all faults were healed first.
    Interrupted,
    /// The backend failed: an infrastructure error, not a finding.
    CouldNotRun(BackendError),
}

/// Runs `plan` against `backend`, which must be ready.
///
/// `tracker` tracks the cluster state that the plan depends on. Every history line goes to `sink` in order of
/// observation. `stop` is polled at least every 100 ms of backend time; when it returns true, the run heals all faults
/// and ends. A fault that cannot be injected is recorded with its error, and the run continues.
pub fn run(
    plan: &Plan,
    seed: u64,
    tracker: Box<dyn StateTracker>,
    backend: &mut dyn Backend,
    sink: &mut dyn FnMut(Line),
    progress: &mut dyn FnMut(Progress),
    stop: &dyn Fn() -> bool,
) -> RunOutcome {
    let mut run = Run {
        plan,
        seed,
        tracker,
        triggers: Triggers::default(),
        last_leader: None,
        observed: Vec::new(),
        waiting: Vec::new(),
        faults: ActiveFaults::default(),
        operations: OperatorState::default(),
        digests: None,
        convergence: Convergence::new(plan),
        crashes: Crashes::default(),
        round: Vec::new(),
        acted_at: None,
        polled_at: Duration::ZERO,
        queue: TaskQueue::new(),
        steps: Steps::default(),
        jobs: Vec::new(),
        script: ScriptProgress::default(),
        quiet: Default::default(),
        is_interrupted: false,
        is_settling: false,
        backend,
        sink,
        progress,
        stop,
    };
    match run.run_phases() {
        Ok(()) => RunOutcome::Complete,
        Err(RunAbort::Stopped) => RunOutcome::Interrupted,
        Err(RunAbort::Failed(error)) => RunOutcome::CouldNotRun(error),
    }
}

/// The command line that reproduces a run.
pub fn command(plan: &Plan, seed: u64, mode: ExecutionMode) -> String {
    let path = shell_path(&plan.path);
    // An external system always runs in isolated hosts.
    let is_implied = mode == ExecutionMode::Isolated && plan.system.needs_supervisor();
    let option = if is_implied { "" } else { mode.option() };
    let mut command = format!("paxosctl run{option} {path} --seed {seed}");
    if plan.time_scale != 1.0 {
        command = format!("{command} --time-scale {}", plan.time_scale);
    }
    command + &image_options(plan)
}

/// The `--image` options that pin a plan's images, each with a leading space.
pub fn image_options(plan: &Plan) -> String {
    let images = plan.images().into_iter();
    let pinned = images.filter(|image| image.contains("@sha256:"));
    pinned
        .map(|image| format!(" --image {}", shell_quote(&image)))
        .collect()
}

/// The result of a run whose cluster could not be started or controlled.
pub fn could_not_run(plan: &Plan, seed: u64, mode: ExecutionMode, reason: String) -> RunResult {
    RunResult {
        world: mode,
        ..RunResult::could_not_run(&plan.name, seed, &command(plan, seed, mode), reason)
    }
}

/// Reason that a run ended before its last phase.
enum RunAbort {
    Stopped,
    Failed(BackendError),
}

struct Run<'a> {
    plan: &'a Plan,
    seed: u64,
    tracker: Box<dyn StateTracker>,
    triggers: Triggers,
    last_leader: Option<String>,
    /// Plan indexes of the faults that wait for a trigger.
    waiting: Vec<usize>,
    faults: ActiveFaults,
    operations: OperatorState,
    digests: Option<Digests>,
    crashes: Crashes,
    /// `None` if the final reads are never repeated.
    convergence: Option<Convergence>,
    /// Calls and responses of the current round of final reads, not yet in the history.
    round: Vec<Line>,
    /// Time at which the last fault action completed.
    acted_at: Option<Duration>,
    /// Time at which the last poll ended.
    polled_at: Duration,
    queue: TaskQueue,
    steps: Steps,
    /// The actions in progress, except the commands of background actions.
    jobs: Vec<Job>,
    script: ScriptProgress,
    quiet: commands::QuietPeriod,
    /// Whether a stop was requested. The loop then polls no jobs.
    is_interrupted: bool,
    /// Whether the backend was asked to report when the system is ready.
    is_settling: bool,
    /// Empty buffer, reused between polls.
    observed: Vec<Observation>,
    backend: &'a mut dyn Backend,
    sink: &'a mut dyn FnMut(Line),
    progress: &'a mut dyn FnMut(Progress),
    stop: &'a dyn Fn() -> bool,
}

impl Run<'_> {
    fn run_phases(&mut self) -> Result<(), RunAbort> {
        let planted = self.backend.planted();
        let mut command = command(self.plan, self.seed, self.backend.world());
        if let Some(bug) = &planted {
            command = format!("{command} --plant {bug}");
        }
        let description = self.plan.system.description();
        let mut clients = schedule::clients(self.plan);
        if crate::plan::probe::is_active(self.plan) {
            clients.push(crate::plan::probe::client_name(self.plan));
        }
        let header = RunHeader {
            version: history::VERSION,
            system: description.map(|description| description.name.clone()),
            plan: self.plan.name.clone(),
            seed: self.seed,
            servers: schedule::all_servers(self.plan),
            formed_with: Some(self.plan.initial_members())
                .filter(|&members| usize::from(members) < schedule::all_servers(self.plan).len()),
            clients,
            command,
            world: self.backend.world(),
            planted,
        };
        (self.sink)(Line::Run(header));
        let phases = self.phases();
        if let Err(RunAbort::Stopped) = phases {
            self.interrupt();
        }
        let mut circumstances = Box::new(self.circumstances());
        let at_us = micros(self.backend.now());
        if phases.is_ok() && self.crashes.crashed.is_empty() {
            self.backend.final_stop(&mut circumstances);
        }
        (self.sink)(Line::End {
            at_us,
            interrupted: phases.is_err(),
            circumstances,
        });
        phases
    }

    /// The run's circumstances, without the delays that every machine has.
    fn circumstances(&mut self) -> Circumstances {
        let mut circumstances = self.backend.circumstances();
        circumstances.removals = std::mem::take(&mut self.operations.removals);
        if let Some(commands) = &mut circumstances.commands {
            commands.skipped_injections = std::mem::take(&mut self.quiet.skipped);
        }
        circumstances.digests = self.digests.take().map(Box::new);
        let is_measured = !circumstances.cpu_waits.is_empty();
        (circumstances.cpu_waits).retain(|sample| sample.share() >= MIN_STORED_SHARE);
        circumstances.presumed_leaders = std::mem::take(&mut self.faults.presumed_leaders);
        let is_notable = |wait: &StepDelay| wait.delay_us >= micros(StepDelay::MIN);
        if depends_on_order(self.plan) || self.steps.delays.iter().any(is_notable) {
            circumstances.step_delays = std::mem::take(&mut self.steps.delays);
        }
        let lateness = self.steps.lateness;
        circumstances.fault_delay_us =
            (is_measured && lateness >= MIN_STORED_DELAY).then(|| micros(lateness));
        circumstances
    }

    fn phases(&mut self) -> Result<(), RunAbort> {
        self.register_newcomers();
        let ended = self.traffic_and_faults();
        self.end_watches();
        ended?;
        self.final_heal()?;
        self.finish_actions()?;
        self.release_probe()?;
        let mut limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.settle,
        };
        self.drain(limit.planned())?;
        if self.stop_loads()? {
            limit.from = self.backend.now();
        }
        self.settle(limit)?;
        self.abandon_reconfigs();
        self.watch_exits(limit)?;
        // Replicas get the whole limit for the probe's last write.
        limit.from = limit.from.max(self.await_probe()?);
        self.advance_commands(CommandStage::Recovery)?;
        self.advance_commands(CommandStage::Stop)?;
        self.close(ClosingStage::Deliveries, limit)?;
        let undrained = self.compare_undrained_digests(limit)?;
        self.final_reads(limit)?;
        self.digests = self.compare_final_digests(limit, undrained)?;
        self.final_polls(limit)?;
        self.retry_services(limit)?;
        self.run_check_commands()?;
        self.watch_workers()?;
        self.watch_exits(limit)?;
        self.test_growth()
    }

    /// Gives the restarted servers whose readiness nothing confirms the time to fail in their start.
    fn watch_workers(&mut self) -> Result<(), RunAbort> {
        /// Longer than the usual connect timeouts of 5 s and 10 s. The default `settle` would add a minute to each run.
        const MAX_WORKER_WATCH: Duration = Duration::from_secs(15);
        let Some(uptime) =
            (self.backend.clients()).and_then(|clients| clients.unconfirmed_uptime())
        else {
            return Ok(());
        };
        let watch = self.plan.settle.min(MAX_WORKER_WATCH);
        let end = self.backend.now() + watch.saturating_sub(uptime);
        while self.tracker.level().is_some() && self.backend.now() < end {
            self.wait(end.min(self.backend.now() + TICK))?;
        }
        Ok(())
    }

    /// Waits until the servers that exited by design stay up. A system that is not ready violates `settled` already.
    fn watch_exits(&mut self, limit: TimeLimit) -> Result<(), RunAbort> {
        while self.tracker.level().is_some() {
            let deadline = self.deadline(limit);
            if !(self.backend.clients())
                .is_some_and(|clients| clients.watches_exits(limit.length, deadline))
            {
                break;
            }
            self.wait(self.backend.now() + TICK)?;
        }
        Ok(())
    }

    /// Waits until all pending requests have completed.
    fn drain(&mut self, deadline: Duration) -> Result<(), RunAbort> {
        self.phase(Phase::Drain, deadline);
        // A backlog of scripted operations may use up the limit, within which the servers must be found ready. A shorter limit
        // would be judged by the time at which the backlog ended.
        let may_probe =
            self.plan.system.description().is_some() && self.plan.expect.converged_within.is_none();
        let probe_at = deadline.saturating_sub(self.plan.settle / 2);
        while self.tracker.is_open() && self.backend.now() < deadline {
            if may_probe && self.backend.now() >= probe_at && self.tracker.open_loads().is_empty() {
                self.begin_settling();
            }
            self.wait(deadline)?;
        }
        Ok(())
    }

    /// Stops the loads that still wait for responses, and waits until they exit. Their pending requests stay
    /// indeterminate. Returns whether there was such a load.
    fn stop_loads(&mut self) -> Result<bool, RunAbort> {
        let loads = self.tracker.open_loads();
        let any = !loads.is_empty();
        for name in loads {
            self.backend.submit(Op::EndLoad { name });
        }
        let until = self.backend.now() + LOAD_STOP_TIMEOUT;
        while !self.tracker.open_loads().is_empty() && self.backend.now() < until {
            self.wait(until)?;
        }
        Ok(any)
    }

    fn begin_settling(&mut self) {
        if !std::mem::replace(&mut self.is_settling, true) {
            self.backend.submit(Op::Settle);
        }
    }

    /// Waits until all running replicas have converged and stay so, the clients have received everything, and every
    /// injected log corruption has been detected.
    fn settle(&mut self, limit: TimeLimit) -> Result<(), RunAbort> {
        self.phase(Phase::Settle, limit.planned());
        self.begin_settling();
        let began = self.backend.now();
        let mut converged_since: Option<(u64, Duration)> = None;
        loop {
            let (now, deadline) = (self.backend.now(), self.deadline(limit));
            converged_since = match (self.tracker.level(), converged_since) {
                (Some(slot), Some((before, since))) if slot == before => Some((slot, since)),
                (Some(slot), _) => Some((slot, now)),
                (None, _) => None,
            };
            if let Some((_, since)) = converged_since
                && now >= self.quiet_until(since)
                && self.tracker.has_seen_all()
                && !self.is_changing_members()
            {
                self.phase_at(since, Phase::Converged, deadline);
                return Ok(());
            }
            let give_up_at = self.give_up_at(began).filter(|_| converged_since.is_none());
            let deadline = give_up_at.map_or(deadline, |at| at.min(deadline));
            if now >= deadline {
                if let Some((_, since)) = converged_since {
                    self.phase_at(since, Phase::Converged, deadline);
                }
                return Ok(());
            }
            // After the quiet period, only a client event can change anything.
            let next = converged_since
                .map(|(_, since)| self.quiet_until(since))
                .filter(|&quiet| quiet > now)
                .unwrap_or(deadline);
            self.wait(next.min(deadline))?;
        }
    }

    /// Stops the loads and heals what can be healed, without polling the stop flag.
    fn interrupt(&mut self) {
        for name in self.tracker.running_loads() {
            self.backend.submit(Op::EndLoad { name });
        }
        self.is_interrupted = true;
        self.queue.clear();
        self.drop_steps(|_| true);
        self.abandon_jobs();
        // A backend that fails now has nothing left to heal.
        let _ = self.heal_all();
        let now = self.backend.now();
        self.observe(now, false);
        self.abandon_actions();
        self.abandon_reconfigs();
    }

    fn phase(&mut self, phase: Phase, until: Duration) {
        let at = self.backend.now();
        self.phase_at(at, phase, until);
    }

    fn phase_at(&mut self, at: Duration, phase: Phase, until: Duration) {
        let at_us = micros(at);
        (self.sink)(Line::Phase { at_us, phase });
        let label = progress::phase_label(phase, self.plan);
        (self.progress)(Progress::Phase {
            at,
            phase,
            label,
            until,
        });
    }

    /// Polls, and aborts the run if a stop was requested.
    fn wait(&mut self, until: Duration) -> Result<(), RunAbort> {
        self.poll(until, false)?;
        if (self.stop)() {
            return Err(RunAbort::Stopped);
        }
        Ok(())
    }

    /// Waits for an observation, until `until` or the next tick. With `batch`, node events may be batched and need
    /// not end the wait.
    fn poll(&mut self, until: Duration, batch: bool) -> Result<(), RunAbort> {
        let now = self.backend.now();
        let awaits_trigger =
            self.backend.world() != ExecutionMode::Deterministic && self.needs_short_tick(now);
        let tick = if !self.jobs.is_empty() || self.steps.is_probing() {
            JOB_TICK
        } else if awaits_trigger || self.operations.is_busy() {
            SHORT_TICK
        } else {
            TICK
        };
        self.observe(until.min(now + tick), batch);
        self.advance_jobs();
        self.advance_actions();
        self.track_restores();
        let (sent, acked, open) = self.tracker.counts();
        let at = self.backend.now();
        self.polled_at = at;
        (self.progress)(Progress::Counts {
            at,
            said: sent,
            acked,
            open,
        });
        self.check_target()
    }

    fn check_target(&self) -> Result<(), RunAbort> {
        match self.backend.failure() {
            Some(error) => Err(RunAbort::Failed(error)),
            None => Ok(()),
        }
    }

    /// Waits for observations, at most until `until`, and processes them.
    fn observe(&mut self, until: Duration, batch: bool) {
        let mut observed = std::mem::take(&mut self.observed);
        let delivery = if batch {
            Delivery::Batched
        } else {
            Delivery::Immediate
        };
        self.backend.poll(until, delivery, &mut observed);
        if self.is_changing_members() {
            self.track_reconfig(&observed);
        }
        for observation in observed.drain(..) {
            self.triggers.observe(&observation);
            let acked = self.tracker.counts().1;
            let hint_us = leader_hint_time(&observation);
            let before = hint_us.and(self.tracker.leader()).map(str::to_owned);
            self.tracker.observe(&observation);
            let acks = self.tracker.counts().1 - acked;
            let new = self
                .tracker
                .leader()
                .filter(|it| before.as_deref() != Some(it));
            if let Some((at_us, new)) = hint_us.zip(new) {
                self.record_leader(new.to_owned(), at_us);
            }
            if let Some(at_us) =
                trigger_event_time(&observation).filter(|_| !self.waiting.is_empty())
            {
                self.triggers.discount_early_acks(at_us, acks);
            }
            self.record_observation(observation);
        }
        self.observed = observed;
    }

    /// Records a new leader, or the first leader after a period without any.
    fn record_leader(&mut self, node: String, at_us: u64) {
        if self.last_leader.as_deref().is_some_and(|last| last != node) {
            self.triggers.record_leader_change(at_us);
        }
        (self.progress)(Progress::Leader {
            at: Duration::from_micros(at_us),
            node: &node,
        });
        self.last_leader = Some(node);
    }
}

#[cfg(test)]
mod fake;
#[cfg(test)]
mod tests;
