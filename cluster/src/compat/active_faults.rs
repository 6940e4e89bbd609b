//! The active manual faults, whose rules have a released type.

use paxosctl_chaos::convert_struct;
use paxosctl_chaos::internal::{Convert, edit, released};
use paxosctl_chaos::under_test::NodeChange;
use paxosctl_tables::host::HostFaultRule;
use paxosctl_tables::internal::ServerRule;
use paxosctl_tables::link::Rule;
use serde::{Deserialize, Serialize};

use crate::program::exit::Failure;
use crate::program::process::Identity;
use crate::program::state::{self as working, ActiveLinkFault, Clusters};

/// The manual faults that have not been healed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ActiveFaults {
    version: u32,
    /// Number of faults so far. Their IDs are `h1`, `h2`, …
    pub faults: u64,
    pub links: Vec<ActiveLinkFault>,
    #[serde(default)]
    pub disks: Vec<ActiveHostFault>,
    /// Nodes that were killed or stopped manually, or crashed by a disk fault.
    pub down: Vec<String>,
    /// Processes waiting to heal a timed fault. They are killed with the cluster.
    #[serde(default)]
    pub healers: Vec<Identity>,
}

/// An active disk or clock fault and its rules.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ActiveHostFault {
    /// The fault's ID, such as `h3`, which its rules share.
    pub fault: String,
    /// Description: `slow_disk s2 by 20ms`.
    pub words: String,
    pub rules: Vec<HostFaultRule>,
    /// The servers that the fault crashed and that have not been restarted.
    pub ended: Vec<String>,
}

convert_struct!(ActiveFaults = working::ActiveFaults { version, faults, links, down, healers; disks });

// Only the chat's faults are stored in a file, and their rules all have the released type.
impl Convert for ActiveHostFault {
    type Engine = working::ActiveHostFault;

    fn into_engine(self) -> Self::Engine {
        let ActiveHostFault {
            fault,
            words,
            rules,
            ended,
        } = self;
        let rules = ServerRule::from_host_rules(&rules);
        Self::Engine {
            fault,
            words,
            rules,
            ended,
        }
    }

    fn from_engine(value: Self::Engine) -> Self {
        let Self::Engine {
            fault,
            words,
            rules,
            ended,
        } = value;
        let rules = ServerRule::host_rules(&rules);
        ActiveHostFault {
            fault,
            words,
            rules,
            ended,
        }
    }
}

impl ActiveFaults {
    /// Allocates the next fault ID.
    pub fn next_fault_id(&mut self) -> String {
        edit(self, |this| this.next_fault_id())
    }

    /// Updates the list of nodes that faults have taken down.
    pub fn track_down_nodes(&mut self, changes: &[NodeChange]) {
        edit(self, |this| this.track_down_nodes(changes));
    }

    /// Records the servers that a disk fault has crashed, and returns whether there were any.
    pub fn track_crashes<'a>(&mut self, down: impl IntoIterator<Item = &'a String>) -> bool {
        edit(self, |this| this.track_crashes(down))
    }

    /// The servers that this disk fault crashed and that have not been restarted.
    pub fn crashed_by(&self, fault: &str) -> Vec<String> {
        self.to_engine().crashed_by(fault)
    }

    /// The rules of all active disk and clock faults.
    pub fn disk_rules(&self) -> Vec<HostFaultRule> {
        self.to_engine().disk_rules()
    }

    /// The rules of all active link faults.
    pub fn rules(&self) -> Vec<Rule> {
        self.to_engine().rules()
    }
}

impl Clusters {
    /// # Errors
    /// The file cannot be read, or was written by another version.
    pub fn active_faults(&self, name: &str) -> Result<ActiveFaults, Failure> {
        self.load_active_faults(name).map(released)
    }

    /// # Errors
    /// The file cannot be written.
    pub fn write_active_faults(&self, name: &str, active: &ActiveFaults) -> Result<(), Failure> {
        self.store_active_faults(name, &active.to_engine())
    }
}
