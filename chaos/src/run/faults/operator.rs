//! Operator actions that run in the background, while traffic and other faults continue.
//!
//! An action is recorded when its command has ended. A heal without nodes then marks the end of its injection.

use std::collections::BTreeSet;
use std::time::Duration;

use super::removals::Absence;
use super::{ActionOrigin, InjectionId, Run};
use crate::run::{Progress, RunAbort, Task, TimeLimit};
use crate::saved::history::{FaultStep, Line, micros};
use crate::saved::record::Removal;
use crate::system::{Membership, Operator};
use crate::under_test::{Action, CommandId, CommandResult, NodeChange, OperatorBackend};

/// Pause before a command that failed is repeated, or a joining server that exited is started again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The least time that actions get to finish after the final heal.
const MIN_FINISH_TIME: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(in crate::run) struct OperatorState {
    jobs: Vec<Command>,
    pub(super) absences: Vec<Absence>,
    /// The injections that are finished as soon as their jobs, commands and membership changes are.
    pub finishing: BTreeSet<InjectionId>,
    pub removals: Vec<Removal>,
    /// The restores of a backup that are in progress.
    restores: Vec<InjectionId>,
}

/// One action for one node, over all its attempts.
struct Command {
    injection: InjectionId,
    cause: ActionOrigin,
    node: String,
    action: String,
    begun_us: u64,
    attempt: Attempt,
    queued_behind: Option<InjectionId>,
    last_error: Option<String>,
}

enum Attempt {
    Running(CommandId),
    Due(Duration),
}

impl OperatorState {
    /// Whether a command or a membership change is in progress.
    pub fn is_busy(&self) -> bool {
        !self.jobs.is_empty() || self.absences.iter().any(|it| it.adders().next().is_some())
    }

    pub(super) fn has_job(&self, injection: InjectionId) -> bool {
        self.jobs.iter().any(|job| job.injection == injection)
    }

    pub(super) fn has_job_on(&self, injection: InjectionId, node: &str) -> bool {
        self.jobs
            .iter()
            .any(|job| job.injection == injection && job.node == node)
    }

    /// Whether a command or a membership change of this injection is in progress.
    pub fn is_in_progress(&self, injection: InjectionId) -> bool {
        let mut adders = self.absences.iter().flat_map(Absence::adders);
        adders.any(|adder| adder == injection) || self.has_job(injection)
    }
}

impl<'a> Run<'a> {
    /// The description's operator settings, if the backend supports them.
    pub(in crate::run) fn operator(&mut self) -> Option<&'a Operator> {
        self.backend.operator()?;
        Some(&self.plan.system.description()?.operator)
    }

    pub(in crate::run) fn operator_backend(&mut self) -> &mut dyn OperatorBackend {
        self.backend
            .operator()
            .expect("`Run::operator` was checked")
    }

    pub(super) fn inject_action(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        nodes: Vec<String>,
        step: String,
    ) {
        if self.plan.faults[injection.fault].restores.is_some() {
            self.operations.restores.push(injection);
            self.announce_restores();
        }
        let action = self.operator().and_then(|it| it.actions.get(&step));
        let Some(action) = action.filter(|_| !nodes.is_empty()) else {
            return self.act(cause, Action::Step { nodes, step });
        };
        for node in &nodes {
            match action.membership {
                None => self.start_job(injection, cause, node, &step),
                Some(Membership::Remove) => self.remove_server(injection, cause, node, &step),
                Some(Membership::Add(_) | Membership::Learner(_)) => {
                    self.add_server(injection, cause, node, &step)
                }
                Some(Membership::Promote) => self.promote_server(injection, cause, node, &step),
            }
        }
    }

    fn announce_restores(&mut self) {
        if let Some(clients) = self.backend.clients() {
            clients.set_restoring(!self.operations.restores.is_empty());
        }
    }

    /// Tells the clients once no restore is in progress any more.
    pub(in crate::run) fn track_restores(&mut self) {
        if self.operations.restores.is_empty() {
            return;
        }
        let mut restores = std::mem::take(&mut self.operations.restores);
        restores.retain(|&restore| self.has_job(restore) || self.operations.has_job(restore));
        self.operations.restores = restores;
        self.announce_restores();
    }

    pub(super) fn start_job(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        node: &str,
        action: &str,
    ) {
        let now = self.backend.now();
        let mut job = Command {
            injection,
            cause: cause.clone(),
            node: node.to_owned(),
            action: action.to_owned(),
            begun_us: micros(now),
            attempt: Attempt::Due(now),
            queued_behind: None,
            last_error: None,
        };
        self.poll_job(&mut job);
        self.operations.jobs.push(job);
    }

    /// Records the commands that have ended, and takes the next step of each membership change.
    pub(in crate::run) fn advance_actions(&mut self) {
        if !self.operations.is_busy() {
            return;
        }
        for mut job in std::mem::take(&mut self.operations.jobs) {
            match self.poll_job(&mut job) {
                Some(result) => self.end_job(&job, result),
                None => self.operations.jobs.push(job),
            }
        }
        self.advance_absences();
        self.finish_deferred();
    }

    pub(super) fn finish_deferred(&mut self) {
        for injection in std::mem::take(&mut self.operations.finishing) {
            self.finish_injection(injection);
        }
    }

    /// Starts an attempt that is due, or takes the final result. The state holds only the earlier jobs.
    fn poll_job(&mut self, job: &mut Command) -> Option<CommandResult> {
        let now = self.backend.now();
        let retries = self.operator()?.actions[&job.action].retry;
        // A repeated command resumes unfinished work, which must not be that of a command that still runs.
        let mut earlier = self.operations.jobs.iter();
        let ahead = earlier
            .rfind(|it| retries && it.action == job.action)
            .map(|it| it.injection);
        match job.attempt {
            Attempt::Due(at) if now < at => {}
            Attempt::Due(_) if ahead.is_some() => job.queued_behind = ahead,
            Attempt::Due(at) => {
                if let Some(ahead) = job.queued_behind.take().filter(|it| *it != job.injection) {
                    let cause = self.plan_step(Task::Inject(ahead));
                    self.record_wait(Task::Inject(job.injection), at..now, cause);
                }
                job.attempt =
                    Attempt::Running(self.operator_backend().start_action(&job.node, &job.action));
            }
            Attempt::Running(command) => match self.operator_backend().take_result(command)? {
                Err(error) if retries => {
                    if job.last_error.is_none() {
                        let line = &format!(
                            "{} {} failed, and is retried ({error})",
                            job.action, job.node
                        );
                        (self.progress)(Progress::Logged { at: now, line });
                    }
                    job.last_error = Some(error);
                    job.attempt = Attempt::Due(now + RETRY_PAUSE);
                }
                result => return Some(result),
            },
        }
        None
    }

    fn end_job(&mut self, job: &Command, result: CommandResult) {
        let (node, step) = (job.node.clone(), job.action.clone());
        let nodes = vec![node.clone()];
        let change = match result {
            Ok(printed) => NodeChange::Stepped { node, printed },
            Err(error) => NodeChange::failed_action(&node, &step, &error),
        };
        let action = Action::Step {
            nodes: nodes.clone(),
            step,
        };
        self.record(self.line(
            &job.cause,
            job.begun_us,
            nodes,
            action,
            (vec![change], None),
        ));
        if self
            .operator()
            .is_some_and(|it| it.membership(&job.action).is_none())
        {
            self.record_end(&job.cause, &job.action);
        }
    }

    /// Records that an action cannot be carried out.
    pub(super) fn record_refusal(
        &mut self,
        cause: &ActionOrigin,
        node: &str,
        step: &str,
        reason: &str,
    ) {
        let nodes = vec![node.to_owned()];
        let action = Action::Step {
            nodes: nodes.clone(),
            step: step.to_owned(),
        };
        self.record_noop(
            cause,
            nodes,
            action,
            (vec![NodeChange::noop(node, reason)], None),
        );
    }

    /// Marks the end of an injection in the history.
    pub(super) fn record_end(&mut self, cause: &ActionOrigin, step: &str) {
        let now = self.backend.now();
        self.acted_at = Some(now);
        let action = Action::Step {
            nodes: Vec::new(),
            step: step.to_owned(),
        };
        let mut line = self.line(cause, micros(now), Vec::new(), action, (Vec::new(), None));
        line.step = FaultStep::Heal;
        (self.sink)(Line::Action(line));
    }

    /// Lets the actions finish, now that no fault hinders them.
    pub(in crate::run) fn finish_actions(&mut self) -> Result<(), RunAbort> {
        let limit = TimeLimit {
            from: self.backend.now(),
            length: self.plan.settle.max(MIN_FINISH_TIME),
        };
        while self.operations.is_busy() {
            // A server that starts late in this time still gets all of `settle` to become ready.
            let started_us = self
                .operations
                .removals
                .iter()
                .filter_map(|it| it.started_us)
                .max();
            let from =
                Duration::from_micros(started_us.unwrap_or(0)).clamp(limit.from, limit.planned());
            let ready_by = self.deadline(TimeLimit {
                from,
                length: self.plan.settle,
            });
            let deadline = self
                .give_up_at(limit.from)
                .unwrap_or(self.deadline(limit).max(ready_by));
            if self.backend.now() >= deadline {
                break;
            }
            self.wait(deadline)?;
        }
        self.abandon_actions();
        Ok(())
    }

    /// Ends the commands of an injection without a result.
    pub(super) fn cancel_jobs(&mut self, injection: InjectionId) {
        for job in Vec::from_iter(
            self.operations
                .jobs
                .extract_if(.., |job| job.injection == injection),
        ) {
            if let Attempt::Running(command) = job.attempt {
                self.operator_backend().cancel(command);
            }
        }
    }

    /// Records the unfinished actions as failed.
    pub(in crate::run) fn abandon_actions(&mut self) {
        for mut job in std::mem::take(&mut self.operations.jobs) {
            if let Attempt::Running(command) = job.attempt {
                self.operator_backend().cancel(command);
            }
            let error = job.last_error.take();
            self.end_job(
                &job,
                Err(error.unwrap_or_else(|| "the run ended first".to_owned())),
            );
        }
        self.abandon_additions();
    }
}
