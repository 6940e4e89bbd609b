//! The primitive effects to which all fault kinds reduce.

use paxosctl_faults::host::HostFault;
pub use paxosctl_faults::host::{LogRegion, UnsyncedPolicy};
use paxosctl_faults::link::LinkFault;
use serde::{Deserialize, Serialize};

use super::{CallFault, ForgedResponse, Upgrade};

/// The effect of injecting a fault. Code that injects and heals faults matches on effects, never on fault kinds.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultEffect {
    /// SIGKILL.
    Kill,
    /// SIGTERM, or the stop procedure of the system description.
    Stop,
    /// Stops and immediately starts a node, or starts a node that is down.
    Restart,
    /// Restarts a node with another program, image or environment.
    Upgrade(Upgrade),
    /// SIGSTOP.
    Pause,
    /// Disturbs the messages on the selected links.
    Links(LinkFault),
    /// Puts servers into test modes of the original system.
    Modes,
    /// A rule on a server, such as a disk or clock fault.
    Machine(HostFault),
    /// Kills servers and damages their disks while they are down.
    Damage(DiskDamage),
    /// Adds, removes or replaces a server.
    Members(MembersChange),
    /// An operator step, by its name in the system description.
    Step(String),
    /// Acts on the call that the fault's trigger holds.
    Call(CallFault),
    /// Answers the matching HTTP calls until the heal.
    Responses(ForgedResponse),
}

/// The way that a fault ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealPolicy {
    /// The fault is healed after `for`, or at the end of the run.
    Healed,
    /// The terminated nodes restart after `restart_after`, or at the end of the run.
    StartsAgain,
    /// The fault is healed and the terminated nodes restart; `for` and `restart_after` are synonyms.
    HealedAndStartsAgain,
    /// The fault is instantaneous.
    AtOnce,
    /// The fault is permanent.
    Never,
}

impl FaultEffect {
    pub fn heal_policy(&self) -> HealPolicy {
        match self {
            FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => {
                HealPolicy::StartsAgain
            }
            FaultEffect::Machine(fault) if fault.is_one_shot() => HealPolicy::StartsAgain,
            FaultEffect::Machine(fault) if fault.is_fatal() => HealPolicy::HealedAndStartsAgain,
            FaultEffect::Call(fault) if !fault.is_lasting() => HealPolicy::AtOnce,
            FaultEffect::Pause
            | FaultEffect::Call(_)
            | FaultEffect::Responses(_)
            | FaultEffect::Links(_)
            | FaultEffect::Modes
            | FaultEffect::Machine(_) => HealPolicy::Healed,
            FaultEffect::Restart | FaultEffect::Upgrade(_) | FaultEffect::Step(_) => {
                HealPolicy::AtOnce
            }
            FaultEffect::Members(_) => HealPolicy::Never,
        }
    }

    /// Whether the effect is applied once and needs no healing.
    pub fn is_instantaneous(&self) -> bool {
        matches!(self.heal_policy(), HealPolicy::AtOnce | HealPolicy::Never)
    }

    /// Whether the effect is an operator's doing, whose duration depends on the system.
    pub(crate) fn is_maintenance(&self) -> bool {
        use FaultEffect::{Members, Restart, Step, Stop, Upgrade};
        matches!(self, Stop | Restart | Upgrade(_) | Step(_) | Members(_))
    }

    /// Whether the effect installs rules in the nodes, rather than acting on their processes or disks.
    pub fn has_rules(&self) -> bool {
        matches!(
            self,
            FaultEffect::Links(_)
                | FaultEffect::Modes
                | FaultEffect::Machine(_)
                | FaultEffect::Responses(_)
        )
    }

    /// Whether the effect acts on calls, and leaves their nodes and links alone.
    pub fn acts_on_calls(&self) -> bool {
        matches!(self, FaultEffect::Call(_) | FaultEffect::Responses(_))
    }

    /// Whether the effect terminates processes by a signal. Loads are exempt from such faults.
    pub fn terminates_processes(&self) -> bool {
        matches!(
            self,
            FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Restart | FaultEffect::Upgrade(_)
        )
    }

    /// Whether the effect makes disks fail or modifies their contents.
    pub fn is_disk_fault(&self) -> bool {
        match self {
            FaultEffect::Machine(fault) => fault.is_disk_fault(),
            effect => matches!(effect, FaultEffect::Damage(_)),
        }
    }

    /// Whether the effect changes an address, or the lookups of a name.
    pub fn is_address_fault(&self) -> bool {
        matches!(self, FaultEffect::Machine(HostFault::Address(_)))
    }

    /// Whether the server loses its Paxos promises and so never votes again.
    pub fn is_permanent(&self) -> bool {
        matches!(self, FaultEffect::Damage(damage) if damage.is_permanent())
    }

    /// Whether the effect adds, removes or replaces a server.
    pub fn changes_members(&self) -> bool {
        matches!(self, FaultEffect::Members(_))
    }
}

/// Damage to the disk of a stopped server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskDamage {
    /// One byte of the log is corrupted.
    FlipByte { place: LogRegion },
    /// The log is deleted.
    Wipe,
    /// Power loss: `keep` determines which unsynced data survives.
    PowerLoss { keep: UnsyncedPolicy },
    /// The disk is restored to its state at the start of the run.
    RollBack,
}

impl DiskDamage {
    /// Whether the server loses its Paxos promises and so never votes again.
    pub fn is_permanent(self) -> bool {
        !matches!(self, DiskDamage::PowerLoss { .. })
    }
}

/// A kind of membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MembersChange {
    /// A server that is not an initial member starts and joins.
    Add,
    /// The server leaves, and its process exits.
    Remove,
    /// The server exits, its disk is wiped, and it restarts and rejoins.
    Replace,
}

impl MembersChange {
    /// The name used in plans.
    pub fn name(self) -> &'static str {
        match self {
            MembersChange::Add => "add",
            MembersChange::Remove => "remove",
            MembersChange::Replace => "replace",
        }
    }
}
