//! Ends and restarts the nodes' processes, and explains the exits that nobody asked for.

mod allowed_exits;
mod exits;
mod jobs;
mod restart;

use paxosctl_engine::under_test::{JobId, JobTable, NodeChange};

use super::faults::Faults;
use super::journal::Journal;
use super::monitors::Monitors;
use super::nodes::Nodes;
use super::operator::Operator;
use allowed_exits::AllowedExits;

pub use jobs::Job;

#[derive(Debug, Default)]
pub struct Lifecycle {
    allowed_exits: AllowedExits,
    /// The actions of the run loop that are in progress.
    jobs: JobTable<Job>,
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

    pub fn add_job(&mut self, job: Job) -> JobId {
        self.jobs.insert(job)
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
        let job = self.jobs.jobs.remove(&id)?;
        let progress = job.advance(nodes, faults, operator, monitors, journal);
        progress.map_err(|job| self.jobs.jobs.insert(id, job)).ok()
    }

    pub fn cancel_job(&mut self, id: JobId, nodes: &mut Nodes, operator: &mut Operator) {
        if let Some(job) = self.jobs.jobs.remove(&id) {
            job.cancel(nodes, operator);
        }
    }
}
