//! The sources of evidence that only observe the system.
//!
//! The backend and its components report each moment at which evidence appears or is about to vanish, and [`Monitors`]
//! passes it on to the monitors that it concerns. A further source is one more field, and a line in each method for a
//! moment that it needs.

mod assertions;
mod events;
mod file_operations;
mod resources;
mod saved_output;
mod self_reports;
mod storage;
mod unflushed;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::record::Circumstances;

use super::journal::Journal;
use super::node_map::NodeMap;
use super::nodes::Nodes;
use crate::process::cpu_wait::CpuMonitor;
use assertions::Assertions;
use resources::ResourceMonitor;
use storage::Storage;
use unflushed::Unflushed;

pub use events::EventCounter;
pub(crate) use file_operations::file_operations;
pub use file_operations::{OperationCounts, event_name};
pub use self_reports::LogMarks;
pub use storage::{RestartScan, unrecorded_file};

#[derive(Debug)]
pub struct Monitors {
    storage: Storage,
    unflushed: Unflushed,
    assertions: Assertions,
    cpu: CpuMonitor,
    /// `None` for an interactive cluster, which has no report.
    resources: Option<ResourceMonitor>,
}

impl Monitors {
    /// Call it before the first host starts.
    pub fn new(plan: &Plan, map: &NodeMap) -> Monitors {
        Monitors {
            storage: Storage::default(),
            unflushed: Unflushed::default(),
            assertions: Assertions::new(map, plan.awaited_assertions()),
            cpu: CpuMonitor::default(),
            resources: Some(ResourceMonitor::new(plan)),
        }
    }

    pub fn set_interactive(&mut self) {
        self.resources = None;
    }

    pub fn storage_mut(&mut self) -> &mut Storage {
        &mut self.storage
    }

    pub fn cpu(&self) -> &CpuMonitor {
        &self.cpu
    }

    pub fn cpu_mut(&mut self) -> &mut CpuMonitor {
        &mut self.cpu
    }

    /// Whether a program has signalled `setup_complete`.
    pub fn has_setup_signal(&self) -> bool {
        self.assertions.has_setup_signal
    }

    /// Notes the output that the servers have not flushed so far.
    pub fn collect_unflushed(&mut self, nodes: &mut Nodes, journal: &Journal) {
        for index in 0..nodes.servers().len() {
            self.unflushed.collect(index, nodes, journal);
        }
    }

    /// A server has become ready, at the start of the run or after a restart.
    pub fn note_ready(&mut self, index: usize, nodes: &Nodes) {
        self.storage.begin_serving(index, nodes);
    }

    /// Collects the evidence that is due. The event loop calls it in each turn.
    pub fn poll(&mut self, journal: &mut Journal) {
        self.assertions.poll(journal);
    }

    /// Takes the samples that are due. The run loop's poll calls it, so the start-up is not sampled.
    pub fn sample(&mut self, nodes: &Nodes, journal: &Journal) {
        if let Some(resources) = &mut self.resources {
            resources.sample(nodes, journal);
        }
    }

    /// Collects the evidence that only running processes have, before a fault ends them.
    pub fn before_exit(&mut self, index: usize, nodes: &mut Nodes, journal: &Journal) {
        self.storage.find_followed_files(index, nodes);
        self.unflushed.collect(index, nodes, journal);
    }

    /// A stage of the test's commands has ended.
    pub fn after_commands(&mut self, journal: &mut Journal) {
        self.assertions.report(journal);
    }

    pub fn after_final_reads(&mut self, nodes: &Nodes, journal: &mut Journal) {
        self.storage.finish(nodes, journal);
        self.assertions.finish(journal);
    }

    /// The circumstances of the run, with everything that was observed until its end.
    pub fn finish(
        &mut self,
        events: EventCounter,
        nodes: &mut Nodes,
        journal: &Journal,
    ) -> Circumstances {
        self.collect_unflushed(nodes, journal);
        let resources = self.resources.take().map(ResourceMonitor::finish);
        Circumstances {
            resources: resources.unwrap_or_default(),
            cpu_waits: self.cpu.waits().to_vec(),
            ..events.finish(self.unflushed.outputs(), nodes, journal)
        }
    }
}
