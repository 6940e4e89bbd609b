//! The injections and heals that have not begun: applies the rules of [`order`], and records each wait.
//!
//! No step blocks the run loop: a step that must wait stays open, and the loop tries it again later.

use std::collections::BTreeMap;
use std::ops::Range;
use std::task::Poll;
use std::time::Duration;

use super::faults::TargetSearch;
use super::{InjectionId, Run, Task};
use crate::fault::FaultEffect;
use crate::saved::history::micros;
use crate::saved::record::{PlanStep, StepDelay};
use crate::schedule::order::{self, Dependency, Stage, Step, TARGET_TIMEOUT, TURN_TIMEOUT};
use crate::schedule::{ResolveError, ResolvedTarget};
use crate::under_test::HOLD_LIMIT;

/// Interval between the attempts of an injection that waits for its target or its turn.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The usual lateness of an injection on a busy machine.
const JITTER: Duration = Duration::from_millis(20);

/// A step's place in the plan: its planned time, and its task.
type StepKey = (Duration, Task);

#[derive(Default)]
pub(super) struct Steps {
    /// The injections that are due, and the heals of the faults that were injected.
    open: BTreeMap<StepKey, OpenStep>,
    /// The latest step that began, with the time at which the backend returned from it.
    pub latest: Option<(Task, Duration)>,
    /// The time at which the final heal is due, unless a step is late.
    pub planned_end: Duration,
    /// The longest time by which an injection that waited for nothing missed its planned time.
    pub lateness: Duration,
    pub delays: Vec<StepDelay>,
}

#[derive(Default)]
struct OpenStep {
    /// `None` for a heal that is not due yet.
    due: Option<Duration>,
    nodes: Vec<String>,
    /// The cause of the current wait, and its beginning.
    wait: Option<(PlanStep, Duration)>,
    /// The cause that has lasted longest so far, and its length.
    longest_wait: Option<(PlanStep, Duration)>,
    /// Zero during the first attempt to find its target.
    retry_at: Duration,
    search: TargetSearch,
    target: Option<ResolvedTarget>,
    /// Whether its trigger has released the server.
    is_released: bool,
    /// Whether it is a part of the final heal.
    is_final: bool,
}

impl OpenStep {
    /// Changes the cause of the wait. `None` ends the wait.
    fn wait_for(&mut self, cause: Option<PlanStep>, now: Duration) {
        if self.wait.as_ref().map(|(current, _)| current) == cause.as_ref() {
            return;
        }
        let ended = std::mem::replace(&mut self.wait, cause.map(|cause| (cause, now)));
        let ended = ended.map(|(cause, since)| (cause, now - since));
        let waits = self.longest_wait.take().into_iter().chain(ended);
        self.longest_wait = waits.max_by_key(|(_, length)| *length);
    }

    /// The time for which it has waited for this cause.
    fn waited_for(&self, cause: &PlanStep, now: Duration) -> Duration {
        let current = self.wait.as_ref().filter(|(current, _)| current == cause);
        current.map_or(Duration::ZERO, |(_, since)| now - *since)
    }

    fn awaits_turn(&self) -> bool {
        matches!(self.wait, Some((PlanStep::MembershipChange, _)))
    }
}

impl Steps {
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub fn tasks(&self) -> impl Iterator<Item = Task> {
        self.open.keys().map(|(_, task)| *task)
    }

    pub fn is_probing(&self) -> bool {
        self.open.values().any(|step| step.search.is_probing())
    }

    pub fn next_retry(&self, now: Duration) -> Option<Duration> {
        let times = self.open.values().map(|step| step.retry_at);
        times.filter(|at| *at > now).min()
    }

    /// Discards the probes' answers that name this node, because a fault has hit it.
    pub fn forget_answers(&mut self, node: &str) {
        self.open
            .values_mut()
            .for_each(|step| step.search.forget(node));
    }

    /// Adds the part of the final heal that starts these nodes of an injection.
    pub fn add_final_heal(&mut self, injection: InjectionId, nodes: Vec<String>, now: Duration) {
        let step = OpenStep {
            due: Some(now),
            nodes,
            is_final: true,
            ..OpenStep::default()
        };
        self.open.insert((now, Task::Heal(injection)), step);
    }
}

impl Run<'_> {
    pub(super) fn mark_due(&mut self, task: Task, planned: Duration, due: Duration) {
        let step = self.steps.open.entry((planned, task)).or_default();
        step.due = Some(due);
        if let Task::Inject(injection) = task {
            step.nodes = order::named_nodes(self.plan, &self.plan.faults[injection.fault]);
        }
    }

    /// Drops the open steps that are selected, and returns their tasks.
    pub(super) fn drop_steps(&mut self, is_selected: impl Fn(Task) -> bool) -> Vec<Task> {
        let keys = self
            .steps
            .open
            .keys()
            .filter(|(_, task)| is_selected(*task));
        let keys = Vec::from_iter(keys.copied());
        for key in &keys {
            if let Some(mut step) = self.steps.open.remove(key) {
                step.search.reset(self.backend);
            }
        }
        keys.into_iter().map(|(_, task)| task).collect()
    }

    /// Begins the first step that is due and waits for nothing. Returns whether there was one.
    pub(super) fn begin_ready_step(&mut self) -> bool {
        let due = self
            .steps
            .open
            .iter()
            .filter(|(_, step)| step.due.is_some());
        for key in Vec::from_iter(due.map(|(key, _)| *key)) {
            let mut step = self.steps.open.remove(&key).expect("it is open");
            let injection = key.1.injection().expect("traffic is no open step");
            if matches!(key.1, Task::Inject(_)) && self.skip_if_quiet(injection) {
                step.search.reset(self.backend);
                return true;
            }
            match self.awaited(key, injection, &mut step) {
                Ok(Some(cause)) => {
                    step.wait_for(Some(cause), self.backend.now());
                    self.steps.open.insert(key, step);
                    continue;
                }
                Ok(None) => self.begin_step(key, injection, step),
                Err(reason) => {
                    step.search.reset(self.backend);
                    self.omit(injection, &reason);
                    self.end_watch(injection.fault);
                }
            }
            self.steps.latest = Some((key.1, self.backend.now()));
            return true;
        }
        false
    }

    /// The cause for which a step that is due must wait, or the reason for which it is omitted.
    fn awaited(
        &mut self,
        key: StepKey,
        injection: InjectionId,
        step: &mut OpenStep,
    ) -> Result<Option<PlanStep>, ResolveError> {
        let is_injection = matches!(key.1, Task::Inject(_));
        if is_injection && !step.is_released {
            self.check_hold(injection, key.0, step)?;
        }
        if let Some((other, dependency)) = self.blocker(key, &step.nodes) {
            if dependency != Dependency::Node {
                // The other step may change the target.
                step.search.reset(self.backend);
                step.target = None;
            } else if is_injection {
                // The other step may need the server that the trigger holds.
                self.end_watch(injection.fault);
                step.is_released = true;
            }
            return Ok(Some(self.plan_step(other)));
        }
        if !is_injection || step.target.is_some() {
            return Ok(None);
        }
        match self.awaited_target(key, injection, step)? {
            // Its nodes may be busy.
            None => self.awaited(key, injection, step),
            cause => Ok(cause),
        }
    }

    /// Fails if the trigger has held a server for this injection, and does so no longer.
    fn check_hold(
        &mut self,
        injection: InjectionId,
        due: Duration,
        step: &OpenStep,
    ) -> Result<(), ResolveError> {
        let fault = &self.plan.faults[injection.fault];
        let has_expired = fault.holds_server()
            && (injection.number == 1 || fault.rearms())
            && self.backend.now() >= due + HOLD_LIMIT;
        if has_expired
            || self
                .backend
                .triggers()
                .is_some_and(|triggers| triggers.has_lost_thread(injection.fault))
        {
            let reason = match fault.awaited_call() {
                Some(_) => "the call that its trigger held was released before the injection",
                None => {
                    "the thread that its trigger held had gone on or ended before the injection"
                }
            };
            let cause = step
                .wait
                .as_ref()
                .map(|(cause, _)| format!(", which waited for {cause}"));
            return Err(ResolveError(format!(
                "{reason}{}",
                cause.unwrap_or_default()
            )));
        }
        Ok(())
    }

    /// Looks for the target, unless the injection is a membership change whose turn has not come.
    fn awaited_target(
        &mut self,
        key: StepKey,
        injection: InjectionId,
        step: &mut OpenStep,
    ) -> Result<Option<PlanStep>, ResolveError> {
        let (fault, now) = (&self.plan.faults[injection.fault], self.backend.now());
        if now < step.retry_at {
            return Ok(step.wait.as_ref().map(|(cause, _)| cause.clone()));
        }
        let is_behind_change = self
            .steps
            .open
            .range(..key)
            .any(|(_, step)| step.awaits_turn());
        let mut cause = PlanStep::MembershipChange;
        if step.search.is_probing()
            || !self.waits_for_turn(fault, is_behind_change)
            || now >= key.0 + TURN_TIMEOUT
        {
            cause = PlanStep::TargetSelection;
            self.before_injection(injection);
            match self.resolve_target(injection, key.0, &mut step.search) {
                Poll::Pending => return Ok(Some(cause)),
                Poll::Ready(Ok(target)) => {
                    if let ResolvedTarget::Nodes(nodes) = &target
                        && !fault.spec.effect().has_rules()
                    {
                        step.nodes.clone_from(nodes);
                    }
                    step.target = Some(target);
                    return Ok(None);
                }
                Poll::Ready(Err(_)) if step.waited_for(&cause, now) < TARGET_TIMEOUT => {}
                Poll::Ready(Err(reason)) => return Err(reason),
            }
        }
        step.search.reset(self.backend);
        step.retry_at = self.backend.now() + RETRY_INTERVAL;
        if fault.failpoint().is_none() {
            // The server that a file trigger holds may be needed, for example to win an election.
            self.end_watch(injection.fault);
            step.is_released = true;
        }
        Ok(Some(cause))
    }

    /// An unfinished step for which this step waits.
    fn blocker(&self, key: StepKey, nodes: &[String]) -> Option<(Task, Dependency)> {
        let step = |task: Task, nodes| {
            Some(Step {
                fault: &self.plan.faults[task.injection()?.fault],
                is_heal: matches!(task, Task::Heal(_)),
                nodes,
            })
        };
        let own = step(key.1, nodes)?;
        let running = self.jobs.iter();
        let running = running.filter_map(|job| Some((job.task()?, job.nodes(), job.stage())));
        let starting = self.starting_reconfigs();
        let running = running.chain(starting.map(|(task, nodes)| (task, nodes, Stage::InProgress)));
        // Otherwise membership changes run in the background, and so does their queue.
        let earlier = self.steps.open.range(..key).rev();
        let queued =
            earlier
                .filter(|(_, step)| !step.awaits_turn())
                .map(|((planned, task), step)| {
                    let is_probing =
                        *planned == key.0 && step.search.is_probing() && step.retry_at.is_zero();
                    (
                        *task,
                        &step.nodes[..],
                        if is_probing {
                            Stage::Probing
                        } else {
                            Stage::Queued
                        },
                    )
                });
        running.chain(queued).find_map(|(task, nodes, stage)| {
            let dependency = order::dependency(self.plan, own, step(task, nodes)?, stage)?;
            Some((task, dependency))
        })
    }

    fn begin_step(&mut self, (planned, task): StepKey, injection: InjectionId, mut step: OpenStep) {
        let (fault, now) = (&self.plan.faults[injection.fault], self.backend.now());
        let due = step.due.unwrap_or(planned);
        step.wait_for(None, now);
        // Mere jitter does not move the heal, which would then follow the steps that the plan puts after it.
        let tolerance = JITTER.min(fault.lasts.unwrap_or_default() / 10);
        let is_on_time = step.longest_wait.is_none() && now <= planned + tolerance;
        match step.longest_wait {
            Some((cause, _)) => self.record_wait(task, due..now, cause),
            None if fault.is_stall() => {}
            None => self.record_blocking(task, due),
        }
        self.steps.planned_end = self.steps.planned_end.max(planned);
        let Some(target) = step.target else {
            self.heal(injection, step.is_final);
            return self.finish_injection(injection);
        };
        let is_injected = self.inject(injection, target);
        self.after_injection(injection, is_injected, now);
        if !is_injected {
            return;
        }
        let effect = fault.spec.effect();
        let needs_heal = fault.lasts.is_some() || !effect.is_instantaneous();
        let early_end = self.plan.faults_until.filter(|_| needs_heal);
        // A fault lasts as long as planned, however late it is injected.
        let ends = [planned, if is_on_time { planned } else { now }].map(|from| {
            let end = fault.lasts.map(|lasts| from + lasts);
            end.into_iter().chain(early_end).min()
        });
        if let [Some(planned), Some(due)] = ends {
            if matches!(effect, FaultEffect::Step(_)) {
                step.nodes.clear();
            }
            let heal = OpenStep {
                nodes: step.nodes,
                ..OpenStep::default()
            };
            let task = Task::Heal(injection);
            self.steps.open.insert((planned, task), heal);
            self.queue.insert((due, task), planned);
        } else if !needs_heal {
            self.finish_injection(injection);
        }
    }

    /// Records that a task has waited throughout this period.
    pub(super) fn record_wait(&mut self, task: Task, period: Range<Duration>, cause: PlanStep) {
        if !period.is_empty() {
            self.steps.delays.push(StepDelay {
                step: self.plan_step(task),
                due_us: micros(period.start),
                delay_us: micros(period.end - period.start),
                blocked_by: cause,
                overtaking_line: None,
            });
        }
    }

    /// Accounts for the lateness of a task that waited for nothing, and begins now. Only a backend that blocks on an action,
    /// or an overloaded machine, causes any.
    pub(super) fn record_blocking(&mut self, task: Task, due: Duration) {
        let now = self.backend.now();
        match self.steps.latest {
            Some((other, returned_at)) if returned_at >= due + StepDelay::MIN => {
                self.record_wait(task, due..now, self.plan_step(other));
            }
            _ if matches!(task, Task::Inject(_)) => {
                self.steps.lateness = self.steps.lateness.max(now.saturating_sub(due));
            }
            _ => {}
        }
    }
}
