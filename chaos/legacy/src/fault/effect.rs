//! The primitive effects to which all fault kinds reduce.

use paxosctl_engine as engine;
use paxosctl_tables::host::HostFault;
use paxosctl_tables::internal::ServerFault;
use paxosctl_tables::link::LinkFault;

use crate::convert_enum;
use crate::fault::{Damage, HealPolicy, MembersChange};
use crate::internal::Convert;

/// The effect of injecting a fault.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultEffect {
    /// SIGKILL.
    Kill,
    /// SIGTERM, or the stop procedure of the system description.
    Stop,
    /// Stops and immediately starts a node, or starts a node that is down.
    Restart,
    /// Restarts a node with another program.
    Upgrade(String),
    /// SIGSTOP.
    Pause,
    /// Disturbs the messages on the selected links.
    Links(LinkFault),
    /// Puts servers into test modes of the original system.
    Modes,
    /// A disk or clock fault.
    Machine(HostFault),
    /// Kills servers and damages their disks while they are down.
    Damage(Damage),
    /// Adds, removes or replaces a server.
    Members(MembersChange),
    /// An operator step, by its name in the system description.
    Step(String),
}

convert_enum!(FaultEffect = engine::fault::FaultEffect {
    Kill, Stop, Restart, Upgrade(program), Pause, Links(fault), Modes, Damage(damage), Members(change), Step(name)
} into_engine {
    FaultEffect::Machine(fault) => Engine::Machine(ServerFault::Host(fault)),
} from_engine {
    Engine::Machine(ServerFault::Host(fault)) => FaultEffect::Machine(fault),
    Engine::Machine(_) => FaultEffect::of_later_kind(),
});

impl FaultEffect {
    /// Stands for an effect that this type cannot hold. Only a saved run has one: `plan::parse` refuses its kind.
    pub(super) fn of_later_kind() -> FaultEffect {
        FaultEffect::Step(String::new())
    }

    pub fn heal_policy(&self) -> HealPolicy {
        self.to_engine().heal_policy()
    }

    /// Whether the effect is applied once and needs no healing.
    pub fn is_instantaneous(&self) -> bool {
        self.to_engine().is_instantaneous()
    }

    /// Whether the effect installs rules in the nodes, rather than acting on their processes or disks.
    pub fn has_rules(&self) -> bool {
        self.to_engine().has_rules()
    }

    /// Whether the effect terminates processes by a signal. Loads are exempt from such faults.
    pub fn terminates_processes(&self) -> bool {
        self.to_engine().terminates_processes()
    }

    /// Whether the effect makes disks fail or modifies their contents.
    pub fn is_disk_fault(&self) -> bool {
        self.to_engine().is_disk_fault()
    }

    /// Whether the server loses its Paxos promises and so never votes again.
    pub fn is_permanent(&self) -> bool {
        self.to_engine().is_permanent()
    }

    /// Whether the effect adds, removes or replaces a server.
    pub fn changes_members(&self) -> bool {
        self.to_engine().changes_members()
    }
}
