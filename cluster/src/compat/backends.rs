//! The backends and the functions that take or return a released plan.

use std::io;
use std::path::Path;

use paxosctl_chaos::forward_backend;
use paxosctl_chaos::internal::{Convert, edit, released};
use paxosctl_chaos::plan::{Load, Plan, PlanErrors};
use paxosctl_chaos::system::{Description, RequiredProgram};
use paxosctl_hosts::DiskSnapshot;

use crate::program::backend::chat::{ChatBackend, ClusterSpec};
use crate::program::backend::external::{
    self, ExternalBackend, InitialData, SmokeCluster, StartError,
};
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::plans;
use crate::program::ports::Ports;
use crate::program::process::NodeSpec;

forward_backend!(ChatBackend);
forward_backend!(ExternalBackend);

impl ClusterSpec {
    /// The process of a load.
    pub fn load(&self, name: &str, load: &Load, ports: &Ports) -> NodeSpec {
        self.load_node(name, &load.to_engine(), ports)
    }
}

impl ExternalBackend {
    /// Starts the system, and waits until it is ready.
    pub fn start(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        disks: InitialData,
        seed: u64,
        interrupt: Interrupt,
        report: &mut dyn FnMut(&str),
    ) -> Result<ExternalBackend, StartError> {
        let (mut plan, description) = (plan.to_engine(), description.to_engine());
        // The released run loop has no probe.
        plan.probe = Some(false);
        ExternalBackend::start_cluster(&plan, &description, dir, disks, seed, interrupt, report)
    }
}

impl SmokeCluster {
    /// Runs an operation and waits for its outcome, which may be indeterminate.
    ///
    /// # Errors
    /// The run was interrupted.
    pub fn execute(
        &mut self,
        operation: paxosctl_chaos::workload::Operation,
    ) -> Result<paxosctl_chaos::workload::Return, StartError> {
        self.perform(operation.into_engine())
    }

    /// Starts a new client process for this workload.
    pub fn connect(&mut self, workload: paxosctl_chaos::workload::Model) -> Result<(), StartError> {
        self.start_client(workload.into())
    }

    /// Keeps the existing client process, or starts one.
    pub fn ensure_connected(
        &mut self,
        workload: paxosctl_chaos::workload::Model,
    ) -> Result<(), StartError> {
        self.ensure_client(workload.into())
    }

    /// Prepares a cluster of the description's default size.
    pub fn new(
        description: &Description,
        dir: &Path,
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        SmokeCluster::from_description(&description.to_engine(), dir, interrupt)
    }

    /// Like [`SmokeCluster::new`], for the servers of a plan.
    pub fn for_plan(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        SmokeCluster::from_plan(&plan.to_engine(), &description.to_engine(), dir, interrupt)
    }

    /// Like [`SmokeCluster::for_plan`], with these snapshots as the servers' data from an earlier run.
    pub fn from_snapshots(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        disks: &[DiskSnapshot],
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        let (plan, description) = (plan.to_engine(), description.to_engine());
        SmokeCluster::with_snapshots(&plan, &description, dir, disks, interrupt)
    }
}

/// The required programs that are not installed.
pub fn missing_programs(description: &Description) -> Vec<RequiredProgram> {
    external::missing_programs(&description.to_engine())
}

/// Checks that each pinned image belongs to one of the plans.
pub fn check_pinned<'a>(
    plans: impl Iterator<Item = &'a Plan>,
    pinned: &[String],
) -> Result<(), Failure> {
    let plans: Vec<_> = plans.map(Plan::to_engine).collect();
    external::check_pinned(plans.iter(), pinned)
}

/// Fetches the plan's images, and adds their digests to their names.
pub fn pin_images(plan: &mut Plan, pinned: &[String]) -> Result<(), Failure> {
    edit(plan, |plan| external::pin_images(plan, pinned))
}

/// Removes the servers' data from the nodes' directories.
pub fn remove_data(plan: &Plan, nodes: &Path) -> io::Result<()> {
    external::remove_data(&plan.to_engine(), nodes)
}

/// Restores the servers' data from a saved copy.
pub fn restore_data(plan: &Plan, nodes: &Path, from: &Path) -> io::Result<()> {
    external::restore_data(&plan.to_engine(), nodes, from)
}

/// Loads a plan file, or the built-in plan of this name.
pub fn load(arg: &Path) -> Result<Plan, PlanErrors> {
    plans::load(arg).map(released)
}
