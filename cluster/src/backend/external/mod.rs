//! Backend for an external system under test, run from its description: unmodified programs in isolated hosts, clients
//! that use JSON lines, and a switch between all of them.
//!
//! [`ExternalBackend`] only coordinates its components: `start` brings them up, `pump` advances them, `under_test` and `actions`
//! route the run loop's requests to them, and `interactive` those of a supervisor. `control_run` repeats a run without its faults.
//! Each component has private fields, takes
//! the others that it needs as arguments, and uses only those above it in this table.
//!
//! | module | owns |
//! |---|---|
//! | `node_map`, `host`, `server` | names and paths; one isolated host; one server's processes |
//! | `journal` | the run's clock, and what is reported to the run loop |
//! | `calls` | the calls that the switch observes |
//! | `nodes` | the network, the servers and sidecars, and their readiness |
//! | `client` | the plan's clients |
//! | `monitors` | evidence from assertions, storage, output, resources and CPU waits |
//! | `faults` | the rules in force on links, calls, disks, clocks and addresses |
//! | `leaders` | the leader probes |
//! | `triggers` | the armed triggers |
//! | `operator` | operator actions and digests |
//! | `lifecycle` | exits, stops and restarts |
//! | `commands` | a description's setup, load and check commands |
//! | `ending` | the probe's client, and the state machine of the roll calls, the final reads and the closing phase |

mod actions;
mod calls;
mod client;
mod commands;
mod control_run;
mod ending;
mod error;
mod faults;
mod host;
mod interactive;
mod journal;
mod leaders;
mod lifecycle;
mod monitors;
mod node_map;
mod nodes;
mod operator;
mod pump;
mod server;
pub(crate) mod simulation;
mod smoke_test;
mod start;
mod startup_progress;
mod triggers;
mod under_test;

use std::io;
use std::time::Duration;

use paxosctl_hosts::Recording;

use crate::interrupt::Interrupt;
use client::ClientPool;
use commands::Commands;
use ending::Ending;
use faults::Faults;
use journal::Journal;
use leaders::Leaders;
use lifecycle::Lifecycle;
use monitors::Monitors;
use node_map::SecretFiles;
use operator::Operator;
use triggers::Triggers;

pub(crate) use super::common::load::{count as count_loads, further_writes};
pub(crate) use super::common::output_capture::last_lines as last_words;
pub use super::common::programs::{find_program, missing_programs, search_path};
pub(crate) use client::malformed_log;
pub(crate) use control_run::add_control_run;
pub use error::StartError;
pub(crate) use monitors::file_operations;
pub(crate) use node_map::{OWN_SERVER, PUBLISHED_BLOCK, data_dir, fetch_images, is_layer};
pub use node_map::{check_pinned, pin_images, remove_data, restore_data};
pub use nodes::{
    EnterInfo, NodeSummary, Nodes, PositionPoller, ReadinessCheck, ServerStatus, SystemStatus,
};
pub(crate) use nodes::{PublishRequest, PublishTarget};
#[cfg(test)]
pub use server::ProcessStatus;
pub use smoke_test::SmokeCluster;
pub use start::InitialData;
pub use startup_progress::still_waiting;

/// A running external system. Dropping it kills all its processes.
///
/// The fields are dropped in their order: the hosts end before the monitors remove the files that those write.
#[derive(Debug)]
pub struct ExternalBackend {
    nodes: Nodes,
    clients: ClientPool,
    ending: Ending,
    commands: Commands,
    leaders: Leaders,
    triggers: Triggers,
    faults: Faults,
    operator: Operator,
    lifecycle: Lifecycle,
    monitors: Monitors,
    journal: Journal,
    interrupt: Interrupt,
    /// Declared last, so that it is dropped after the nodes.
    _secret_files: SecretFiles,
}

impl ExternalBackend {
    /// Starts recording all changes to the servers' disks.
    ///
    /// # Errors
    /// A server has no simulated disk.
    pub fn record(&mut self) -> io::Result<()> {
        self.monitors.storage_mut().begin_recording();
        self.nodes.disks().try_for_each(|disk| disk?.record())
    }

    /// Stops recording and returns each server's recording.
    ///
    /// # Errors
    /// A recording is incomplete.
    pub fn recorded(&self) -> io::Result<Vec<Recording>> {
        self.nodes.disks().map(|disk| disk?.recorded()).collect()
    }

    /// Lets a complete run end with a graceful stop of its servers. Nothing may use the cluster after such a run.
    pub(crate) fn enable_final_stop(&mut self) {
        self.lifecycle.enable_final_stop();
    }

    /// The history's time zero on the monotonic clock. An estimate from two clock readings is too early if the thread is preempted
    /// between them, and acknowledgements then seem to precede their syncs.
    pub(crate) fn time_origin(&self) -> Duration {
        self.journal.origin()
    }
}
