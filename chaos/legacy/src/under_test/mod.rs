//! The run loop's interface to the system under test, and helpers shared by the backends.

mod backend;
mod observation;
pub(crate) use backend::UserBackend;

use std::collections::BTreeMap;

use paxosctl_engine as engine;
use paxosctl_tables::host::{HostFaultRule, HostFaults};

use crate::internal::{convert_wrapper, released};

pub use paxosctl_engine::under_test::{
    Action, BackendError, ExpectedExit, Flipped, LinkHits, LogSource, LostData,
    MAX_WRITEBACK_DELAY, MessageCounts, NodeAction, NodeChange, NodeState, Readiness,
    RecordedMode as ExecutionMode, ReplicaLog, ServerDisks, ServerQuery, clock_offset,
    describe_clock_change, describe_unsynced as describe_unsynced_with_failed, flip,
    format_file_list, why_no_roll_back, written_bytes,
};

#[doc(hidden)]
pub use crate::aliases::under_test::*;
pub use backend::Backend;
pub use observation::{Effect, Observation, Op, ScheduledOp};

/// The latest installed table of disk and clock rules, for each server that ever had a table.
#[derive(Debug, Clone, Default)]
pub struct HostFaultTables(pub(crate) engine::under_test::HostFaultTables);

convert_wrapper!(HostFaultTables = engine::under_test::HostFaultTables);

impl HostFaultTables {
    /// Resumes from the tables that servers already have.
    pub fn from_tables(tables: BTreeMap<String, HostFaults>) -> HostFaultTables {
        released(engine::under_test::HostFaultTables::from_tables(tables))
    }

    /// Generation of the latest update.
    pub fn generation(&self) -> u64 {
        self.0.generation()
    }

    /// The server's table, if it ever had one.
    pub fn table(&self, node: &str) -> Option<&HostFaults> {
        self.0.table(node)
    }

    /// Returns the observation for a server's exit if the server had reported a hit of a fatal rule.
    pub fn explain_exit(
        &mut self,
        node: &str,
        status: &str,
        hit_rules: &[String],
    ) -> Option<Observation> {
        released(self.0.explain_exit(node, status, hit_rules))
    }

    /// Whether a rule may crash the server.
    pub fn may_crash(&self, node: &str) -> bool {
        self.0.may_crash(node)
    }

    /// Forgets the removed rules, which cannot affect the server's new process.
    pub fn process_started(&mut self, node: &str) {
        self.0.process_started(node)
    }

    /// Installs `rules` under the next generation, and returns the servers whose tables changed.
    pub fn replace(&mut self, rules: &[HostFaultRule]) -> Vec<String> {
        self.0.replace(rules)
    }
}

/// Describes the data lost in a power loss: `120 unsynced bytes in 2 files (20 of them older than 35 s)`.
pub fn describe_unsynced(bytes: u64, files: &[String], old_bytes: u64) -> String {
    describe_unsynced_with_failed(bytes, files, old_bytes, 0)
}
