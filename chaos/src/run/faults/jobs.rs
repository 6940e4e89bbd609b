//! Executes actions on nodes as jobs, which the run loop polls. An action enters the history when it has ended.

use super::{ActionOrigin, InjectionId};
use crate::run::{Run, Task};
use crate::saved::history::micros;
use crate::schedule::order::{Stage, share_node};
use crate::under_test::{Action, ExitStatus, NodeChange, RunningAction};

/// An action, and the action that continues its step.
pub(in crate::run) struct Job {
    cause: ActionOrigin,
    action: Action,
    /// The action with its start, once it has begun.
    running: Option<(RunningAction, u64)>,
    next: Option<(ActionOrigin, Action)>,
    /// The nodes that it is yet to act on.
    nodes: Vec<String>,
    /// Whether the history omits it if it changes nothing.
    is_optional: bool,
}

impl Job {
    pub(super) fn new(cause: &ActionOrigin, action: Action) -> Job {
        Job {
            cause: cause.clone(),
            nodes: action.nodes().unwrap_or_default().to_vec(),
            action,
            running: None,
            next: None,
            is_optional: false,
        }
    }

    pub(super) fn then(mut self, cause: &ActionOrigin, action: Action) -> Job {
        self.nodes = action.nodes().unwrap_or_default().to_vec();
        self.next = Some((cause.clone(), action));
        self
    }

    pub(super) fn optional(mut self) -> Job {
        self.is_optional = true;
        self
    }

    /// The step that it belongs to. `None` for the final heal.
    pub fn task(&self) -> Option<Task> {
        self.cause.task
    }

    pub fn nodes(&self) -> &[String] {
        &self.nodes
    }

    pub fn stage(&self) -> Stage {
        match self.action {
            Action::Stop { .. } => Stage::Shutdown,
            _ => Stage::InProgress,
        }
    }

    /// The nodes on which the backend is working.
    fn busy_nodes(&self) -> impl Iterator<Item = &String> {
        let running = self.running.iter();
        running.flat_map(|(action, _)| action.pending_nodes())
    }
}

fn still_stopping(node: &str) -> NodeChange {
    NodeChange::Exited {
        node: node.to_owned(),
        status: ExitStatus::Stopping.to_string(),
    }
}

impl Run<'_> {
    /// Begins an action on nodes. A start completes the upgrades that were interrupted.
    pub(super) fn act(&mut self, cause: &ActionOrigin, mut action: Action) {
        if let Action::Start { nodes } | Action::Upgrade { nodes, .. } = action.clone() {
            for node in nodes {
                if let Some(upgrade) = self.faults.upgrades.remove(&node)
                    && let Action::Start { nodes } = &mut action
                {
                    nodes.retain(|other| *other != node);
                    let nodes = vec![node];
                    self.run_job(Job::new(cause, Action::Upgrade { nodes, upgrade }));
                }
            }
        }
        if !action.has_no_nodes() {
            self.run_job(Job::new(cause, action));
        }
    }

    pub(in crate::run) fn has_job(&self, injection: InjectionId) -> bool {
        let mut tasks = self.jobs.iter().filter_map(Job::task);
        tasks.any(|task| task.injection() == Some(injection))
    }

    /// Whether a job is yet to act on one of these nodes.
    pub(in crate::run) fn is_busy(&self, nodes: &[String]) -> bool {
        self.jobs.iter().any(|job| share_node(&job.nodes, nodes))
    }

    pub(super) fn is_stopping(&self, node: &str) -> bool {
        let stops = self
            .jobs
            .iter()
            .filter(|job| job.stage() == Stage::Shutdown);
        stops.flat_map(Job::busy_nodes).any(|busy| busy == node)
    }

    pub(in crate::run) fn advance_jobs(&mut self) {
        if self.jobs.is_empty() {
            return;
        }
        for _ in 0..self.jobs.len() {
            let job = self.jobs.remove(0);
            let task = job.task();
            self.run_job(job);
            if let Some(Task::Inject(injection)) = task
                && !self.has_job(injection)
            {
                self.end_watch(injection.fault);
            }
        }
        self.finish_deferred();
    }

    /// Takes a job as far as it goes without waiting, and keeps it if it is not finished.
    pub(super) fn run_job(&mut self, mut job: Job) {
        let ends_processes = matches!(job.action, Action::Kill { .. } | Action::Stop { .. });
        let is_new = job.running.is_none();
        if is_new {
            // Nodes start together, and their disks change, only when all have exited.
            let needs_exit = !ends_processes && !matches!(job.action, Action::Step { .. });
            let busy = self.jobs.iter().flat_map(Job::busy_nodes);
            let busy = Vec::from_iter(busy.cloned());
            if needs_exit && share_node(&busy, &job.nodes) {
                return self.jobs.push(job);
            }
            let at_us = micros(self.backend.now());
            if !self.is_interrupted {
                let running = RunningAction::begin(self.backend, &job.action);
                job.running = running.map(|action| (action, at_us));
            }
            if job.running.is_none() {
                let outcome = self.execute(&job.action);
                return self.finish_job(job, at_us, outcome);
            }
        }
        let (mut action, at_us) = job.running.take().expect("it has begun");
        let mut changes = action.advance(self.backend);
        if is_new && ends_processes {
            // A node counts as down from its signal on, so that no selector takes it for a leader or a spare.
            changes.extend(action.pending_nodes().map(|node| still_stopping(node)));
        }
        self.apply_changes(&changes, at_us);
        if action.is_done() {
            let changes = action.finish(self.backend);
            return self.finish_job(job, at_us, (changes, None));
        }
        if job.next.is_none() {
            job.nodes = action.pending_nodes().cloned().collect();
        }
        job.running = Some((action, at_us));
        self.jobs.push(job);
    }

    fn finish_job(&mut self, job: Job, at_us: u64, outcome: (Vec<NodeChange>, Option<String>)) {
        if !(job.is_optional && outcome.0.iter().all(NodeChange::is_noop)) {
            let nodes = job.action.nodes().unwrap_or_default().to_vec();
            self.acted_at = Some(self.backend.now());
            self.record(self.line(&job.cause, at_us, nodes, job.action, outcome));
        }
        let Some((cause, mut next)) = job.next else {
            return;
        };
        // A fault that has struck during the shutdown keeps its nodes down.
        if let Action::Upgrade { nodes, upgrade } = &next {
            let held = nodes
                .iter()
                .filter(|node| self.faults.holds.keeps_down(node));
            self.faults
                .upgrades
                .extend(held.map(|node| (node.clone(), upgrade.clone())));
        }
        if let Action::Start { nodes } | Action::Upgrade { nodes, .. } = &mut next {
            nodes.retain(|node| {
                self.tracker.down().contains(node) && !self.faults.holds.keeps_down(node)
            });
        }
        self.act(&cause, next);
    }

    /// Records the jobs in progress as interrupted.
    pub(in crate::run) fn abandon_jobs(&mut self) {
        for mut job in std::mem::take(&mut self.jobs) {
            if let Some((action, at_us)) = job.running.take() {
                let stopping =
                    Vec::from_iter(action.pending_nodes().map(|node| still_stopping(node)));
                let mut changes = action.finish(self.backend);
                if job.stage() == Stage::Shutdown {
                    changes.retain(|change| !change.is_noop());
                    changes.extend(stopping);
                }
                job.next = None;
                self.finish_job(job, at_us, (changes, None));
            }
        }
    }
}
