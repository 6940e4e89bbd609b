//! Actions that take time, and that a backend executes as one job for each node.

use std::collections::BTreeMap;

use super::{Action, Backend, NodeChange};

/// Identifies a job of a backend.
pub type JobId = u64;

/// A backend's jobs of one kind.
#[derive(Debug)]
pub struct JobTable<T> {
    last_id: JobId,
    pub jobs: BTreeMap<JobId, T>,
}

impl<T> Default for JobTable<T> {
    fn default() -> Self {
        JobTable {
            last_id: 0,
            jobs: BTreeMap::new(),
        }
    }
}

impl<T> JobTable<T> {
    pub fn insert(&mut self, job: T) -> JobId {
        self.last_id += 1;
        self.jobs.insert(self.last_id, job);
        self.last_id
    }
}

/// An action in progress.
#[derive(Debug)]
pub struct RunningAction {
    parts: Vec<(String, Part)>,
}

/// The action's part on one node.
#[derive(Debug)]
enum Part {
    /// It begins when the previous part is done.
    Queued(Action),
    Running(JobId),
    Done(Vec<NodeChange>),
}

impl RunningAction {
    /// Begins an operator action on its first node, and any other action on all its nodes. Returns `None` if the backend
    /// executes the action only with [`Backend::apply`].
    pub fn begin(backend: &mut dyn Backend, action: &Action) -> Option<RunningAction> {
        let mut parts = Vec::new();
        for (node, number) in action.nodes()?.iter().zip(0..) {
            let part = for_node(action, node, number)?;
            let part = if number > 0 && matches!(action, Action::Step { .. }) {
                Part::Queued(part)
            } else {
                Part::Running(backend.begin_part(&part, action)?)
            };
            parts.push((node.clone(), part));
        }
        (!parts.is_empty()).then_some(RunningAction { parts })
    }

    /// Polls the jobs, and returns the changes that are new.
    pub fn advance(&mut self, backend: &mut dyn Backend) -> Vec<NodeChange> {
        let (mut new, mut is_previous_done) = (Vec::new(), true);
        for (_, part) in &mut self.parts {
            if is_previous_done && let Part::Queued(action) = part {
                let job = backend.begin_action(action);
                *part = Part::Running(job.expect("the first node had a job"));
            }
            if let Part::Running(job) = part
                && let Some(changes) = backend.poll_action(*job)
            {
                new.extend(changes.iter().cloned());
                *part = Part::Done(changes);
            }
            is_previous_done = matches!(part, Part::Done(_));
        }
        new
    }

    /// The nodes whose part is not done.
    pub fn pending_nodes(&self) -> impl Iterator<Item = &String> {
        let parts = self.parts.iter();
        parts.filter_map(|(node, part)| (!matches!(part, Part::Done(_))).then_some(node))
    }

    pub fn is_done(&self) -> bool {
        self.pending_nodes().next().is_none()
    }

    /// All changes, in the order of the nodes. A part that is not done is cancelled, and is a no-op.
    pub fn finish(self, backend: &mut dyn Backend) -> Vec<NodeChange> {
        let changes = self.parts.into_iter().flat_map(|(node, part)| {
            match part {
                Part::Done(changes) => return changes,
                Part::Running(job) => backend.cancel_action(job),
                Part::Queued(_) => {}
            }
            vec![NodeChange::noop(&node, "it was interrupted")]
        });
        changes.collect()
    }
}

/// The action for its node with this zero-based number. Each disk is damaged with another seed.
fn for_node(action: &Action, node: &str, number: u64) -> Option<Action> {
    let mut part = action.clone();
    match &mut part {
        Action::Kill { nodes }
        | Action::Stop { nodes }
        | Action::Start { nodes }
        | Action::Upgrade { nodes, .. }
        | Action::Step { nodes, .. } => *nodes = vec![node.to_owned()],
        Action::Damage { nodes, seed, .. } => {
            (*nodes, *seed) = (vec![node.to_owned()], seed.wrapping_add(number));
        }
        _ => return None,
    }
    Some(part)
}
