//! Ends and restarts the nodes' processes, and explains the exits that nobody asked for.

mod allowed_exits;
mod exits;
mod final_stop;
mod jobs;
mod restart;
mod turn;

use paxosctl_engine::under_test::{Action, JobId, JobTable, NodeChange};

use super::faults::Faults;
use super::journal::Journal;
use super::monitors::Monitors;
use super::nodes::Nodes;
use super::operator::Operator;
use allowed_exits::AllowedExits;

pub use jobs::Job;
pub use turn::Turn;

/// The progress of an action on one node.
#[derive(Debug)]
pub enum JobStage {
    Queued(Turn),
    Running(Job),
}

#[derive(Debug, Default)]
pub struct Lifecycle {
    allowed_exits: AllowedExits,
    /// The actions of the run loop that are in progress.
    jobs: JobTable<(Action, JobStage)>,
    /// Whether a complete run ends with a graceful stop of the servers.
    has_final_stop: bool,
}

impl Lifecycle {
    pub fn enable_final_stop(&mut self) {
        self.has_final_stop = true;
    }

    pub fn has_final_stop(&self) -> bool {
        self.has_final_stop
    }

    pub fn allowed_exits(&self) -> &AllowedExits {
        &self.allowed_exits
    }

    pub fn allowed_exits_mut(&mut self) -> &mut AllowedExits {
        &mut self.allowed_exits
    }

    pub fn add_job(&mut self, action: Action, stage: JobStage) -> JobId {
        self.jobs.insert((action, stage))
    }

    /// The action of a queued job whose turn has come.
    pub fn due_action(&mut self, id: JobId, nodes: &Nodes) -> Option<Action> {
        let (mut own, mut pending) = (None, Vec::new());
        for (other, (action, stage)) in &mut self.jobs.jobs {
            match stage {
                JobStage::Queued(turn) if *other == id => own = Some((&*action, turn)),
                _ => pending.push(&*action),
            }
        }
        let (action, turn) = own?;
        turn.has_come(&pending, nodes).then(|| action.clone())
    }

    /// Replaces a queued job with the one that its action has begun.
    pub fn run_job(&mut self, id: JobId, action: Action, job: Job) {
        self.jobs.jobs.insert(id, (action, JobStage::Running(job)));
    }

    /// Advances a job, and returns its changes once it has ended.
    pub fn poll_job(
        &mut self,
        id: JobId,
        nodes: &mut Nodes,
        faults: &mut Faults,
        operator: &mut Operator,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) -> Option<Vec<NodeChange>> {
        let (action, mut stage) = self.jobs.jobs.remove(&id)?;
        if let JobStage::Running(job) = stage {
            match job.advance(nodes, faults, operator, monitors, journal) {
                Ok(changes) => return Some(changes),
                Err(job) => stage = JobStage::Running(job),
            }
        }
        self.jobs.jobs.insert(id, (action, stage));
        None
    }

    pub fn cancel_job(&mut self, id: JobId, nodes: &mut Nodes, operator: &mut Operator) {
        if let Some((_, JobStage::Running(job))) = self.jobs.jobs.remove(&id) {
            job.cancel(nodes, operator);
        }
    }
}
