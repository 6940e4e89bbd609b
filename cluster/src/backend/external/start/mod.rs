//! Starts an external system: hosts, files, programs, readiness probes and clients.

mod load;
mod preparation;
mod setup;
mod waits;

use std::path::Path;
use std::time::Duration;

use paxosctl_engine::plan::{Plan, TrafficAction};
use paxosctl_engine::system::Description;
use paxosctl_engine::workload::ModelExt;

use super::ExternalBackend;
use super::client::{CLIENT_TIMEOUT, ClientPool};
use super::commands::Commands;
use super::ending::Ending;
use super::error::StartError;
use super::faults::Faults;
use super::host::SMALL_CLUSTER;
use super::journal::Journal;
use super::leaders::Leaders;
use super::lifecycle::Lifecycle;
use super::monitors::Monitors;
use super::node_map::{NodeMap, SecretFiles, image};
use super::nodes::{Nodes, Policies};
use super::operator::Operator;
use super::server::partition_warning;
use super::startup_progress::{NotReadyInfo, ProgressReporter, still_waiting};
use super::triggers::Triggers;
use crate::backend::common::output_timestamps;
use crate::backend::common::programs::{missing_programs, missing_replacements};
use crate::clock::monotonic;
use crate::interrupt::Interrupt;
use crate::process::file_limit;

/// Delay before the first progress message of a slow start.
const PROGRESS_DELAY: Duration = Duration::from_secs(5);

/// The initial contents of the servers' directories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitialData {
    Empty,
    /// The data that the same servers left in an earlier run.
    Lived,
}

impl ExternalBackend {
    /// Starts the system of a plan in `dir`, and returns when its servers and clients are ready and its leader is
    /// known. A slow start reports its progress to `report`.
    ///
    /// # Errors
    /// The system did not come up. Everything that was started is killed.
    pub(crate) fn start_cluster(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        disks: InitialData,
        seed: u64,
        interrupt: Interrupt,
        report: &mut dyn FnMut(&str),
    ) -> Result<ExternalBackend, StartError> {
        if plan.stalls.is_some() && !paxosctl_sim::guest::is_simulated() {
            report("warning: `stalls` has no effect without --sim");
        }
        let mut cluster = ExternalBackend::create_hosts(plan, description, dir, seed, interrupt)?;
        cluster.commands.prepare(plan, seed, &mut cluster.nodes)?;
        let mut report_late = |waited: Duration, late: &[NotReadyInfo]| {
            let seconds = waited.as_secs();
            report(&format!("after {seconds} s, {}", still_waiting(late, 1)));
        };
        let progress = &mut ProgressReporter::new(PROGRESS_DELAY, &mut report_late);
        if disks == InitialData::Lived {
            cluster.nodes.mark_recovering();
        }
        let mut notes = cluster.start_servers(Policies::Apply, disks, progress)?;
        for server in cluster.nodes.servers_mut() {
            server.ready_at = Some(monotonic());
        }
        if disks == InitialData::Empty {
            cluster.run_once_ready(progress)?;
            cluster.run_setup(progress)?;
            cluster.commands.check_programs(&cluster.nodes)?;
        }
        for name in &plan.cluster.clients {
            cluster.clients.join(name, 1, &cluster.nodes)?;
        }
        // Start the loads' clients now: they may be slow to start, and the plan's times refer to operations.
        for traffic in &plan.traffic {
            if let TrafficAction::Load { name, load } = &traffic.what
                && !plan.workload.spec().runs_commands
            {
                cluster.clients.join(name, load.clients, &cluster.nodes)?;
            }
        }
        cluster.await_clients(CLIENT_TIMEOUT, progress)?;
        cluster.find_leader(progress)?;
        cluster.find_group_leaders(progress)?;
        notes.extend(partition_warning(plan, cluster.nodes.sidecars()));
        // The evidence of a join needs the digests from before the first write.
        let grows = !plan.newcomers().is_empty();
        if grows {
            cluster.read_initial_digests(plan)?;
        }
        while cluster.ending.poll_startup(
            &mut cluster.nodes,
            &mut cluster.clients,
            &cluster.faults,
            &mut cluster.journal,
        )? {
            cluster.wait_while_starting()?;
        }
        if !grows {
            cluster.read_initial_digests(plan)?;
        }
        // Model a system that has been running for a while: only what the run writes can be lost.
        for server in cluster.nodes.servers() {
            server.sync_disk(cluster.nodes.map())?;
        }
        cluster
            .monitors
            .collect_unflushed(&mut cluster.nodes, &cluster.journal);
        cluster.nodes.calls().clear_log();
        cluster.await_long_load(plan, progress)?;
        notes.iter().for_each(|note| report(note));
        // The delays of startup are not those of the run.
        cluster.sample_cpu();
        let ready = monotonic();
        cluster.nodes.calls().set_time_zero(ready);
        let written = output_timestamps::record_run_start(cluster.nodes.map().root(), ready);
        written.map_err(|error| StartError::File(cluster.nodes.map().root().to_owned(), error))?;
        cluster.journal.begin(ready);
        cluster.ending.begin_run(ready);
        cluster
            .triggers
            .begin(plan, &cluster.nodes)
            .map_err(StartError::Description)?;
        (0..cluster.nodes.servers().len())
            .for_each(|index| cluster.monitors.note_ready(index, &cluster.nodes));
        cluster.triggers.observe_disks(&cluster.nodes);
        cluster.faults.allow_stalls(plan.stalls, &cluster.nodes);
        Ok(cluster)
    }

    /// Creates the servers' hosts, without starting anything.
    ///
    /// # Errors
    /// A program is not installed, or hosts cannot be created.
    pub(super) fn create_hosts(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        seed: u64,
        interrupt: Interrupt,
    ) -> Result<ExternalBackend, StartError> {
        let size = description.check_size(plan.cluster.servers);
        size.map_err(|error| StartError::Description(error.to_string()))?;
        let mut missing = missing_programs(description);
        missing.extend(missing_replacements(plan));
        if !missing.is_empty() {
            return Err(StartError::Missing(missing));
        }
        let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        crate::redact::register(description);
        let mut map = NodeMap::new(plan, description, &dir, seed);
        map.check_secrets(plan).map_err(StartError::Description)?;
        map.images =
            image::get(plan, description).map_err(|failure| StartError::Image(failure.into()))?;
        if plan.cluster.servers > SMALL_CLUSTER {
            // Each host, disk and client takes several descriptors.
            file_limit::raise();
        }
        let monitors = Monitors::new(plan, &map);
        let ending = Ending::new(plan, &map);
        let secret_files = SecretFiles::new(&map);
        Ok(ExternalBackend {
            nodes: Nodes::new(plan, map, seed)?,
            clients: ClientPool::new(plan, description),
            ending,
            commands: Commands::default(),
            leaders: Leaders::default(),
            triggers: Triggers::default(),
            faults: Faults::default(),
            operator: Operator::default(),
            lifecycle: Lifecycle::default(),
            monitors,
            journal: Journal::default(),
            interrupt,
            _secret_files: secret_files,
        })
    }
}
