//! The system under test: the built-in chat, or an external system defined by a description.

mod builtin;
mod description;
mod maelstrom;
mod server;

use std::io::Read;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_judge::txn::Level;
use paxosctl_judge::workloads::SessionOrder;
use paxosctl_tables::link::PortRange;
use serde::{Deserialize, Serialize};

use crate::checker::ParsedHistory;
use crate::convert_enum;
use crate::fault::SystemClass;
use crate::history::HistoryError;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::workload::Model;

pub use paxosctl_engine::system::{
    COMMON_OPTIONS, ClientAccess, ClientTls, Command, CrashSettings, EXAMPLE, FileTemplate, Group,
    HealthTiming, Hook, Host, HttpProbe, JsonCondition, KEY_PLACEHOLDER, LatencyDistribution,
    Layout, LeaderProbe, ListTemplate, LocalImage, LogKind, MAX_SERVERS, MountMode, NodeOptions,
    PROTOCOLS, Process, ProtocolSpec, PublishedPort, ReadinessProbe, RequiredProgram,
    ResponseMatcher, ResponseMatchers, RestartPolicy, Role, ServerNames, SessionScope,
    SidecarLifetime, SizeError, StartCondition, StatusPattern, StopSignal, Topology, UidMode,
    UnmarkedProgram, escape_braces,
};

#[doc(hidden)]
pub use crate::aliases::system::*;
pub use builtin::{BuiltIn, builtin, builtins};
pub use description::{Description, Placeholders};
pub use maelstrom::{MaelstromConfig, MaelstromWorkload};
pub use server::{Container, Mount, Overrides, ServerSpec, Sidecar};

/// The guarantee that a system promises its clients, and is checked against.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Claim {
    /// Each operation takes effect at one moment between its invocation and its response (Herlihy and Wing 1990).
    #[default]
    Linearizable,
    /// Acknowledged writes are present at the end, exactly once, and nothing else is; reads may be stale.
    Durable,
    /// Transactions have no anomaly that this isolation level forbids.
    Isolation(Level),
    /// Durable, and each session sees operations in some order.
    Ordered(SessionOrder),
    /// For a queue: durable, but an element may be delivered more than once. For `kafka`: a record may be stored
    /// more than once.
    AtLeastOnce,
    /// For a lock: two clients may both believe that they hold it, but the later holder has the higher fencing token.
    Fenced,
}

convert_enum!(Claim = engine::system::Claim {
    Linearizable, Durable, Isolation(value), Ordered(value), AtLeastOnce, Fenced
});

impl Claim {
    /// The claim that a run is checked against: the plan's, or else that of the system's description.
    pub fn for_plan(plan: &Plan) -> Claim {
        released(engine::system::Claim::for_plan(&plan.to_engine()))
    }

    /// All but the isolation levels.
    pub fn all() -> impl Iterator<Item = Claim> {
        engine::system::Claim::all().map(released)
    }

    /// The name used in plans.
    pub fn as_str(self) -> &'static str {
        self.into_engine().as_str()
    }

    /// Whether a read may miss what was acknowledged before it.
    pub fn allows_stale_reads(self) -> bool {
        self.into_engine().allows_stale_reads()
    }

    /// Whether the claim is meaningful for this workload.
    pub fn applies_to(self, model: Model) -> bool {
        self.into_engine().applies_to(model.into())
    }

    /// The claim as it applies to this workload. A claim that does not fit becomes the workload's weakest claim, except
    /// that linearizable transactions are checked for strict serializability.
    pub fn for_workload(self, model: Model) -> Claim {
        released(self.into_engine().for_workload(model.into()))
    }
}

/// The system that a plan is run against.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum System {
    /// The built-in chat: the only system whose internals are checked, and that can be simulated.
    #[default]
    Chat,
    /// An external system: programs that know nothing of paxosctl.
    Described(Box<Description>),
}

convert_enum!(System = engine::system::System {
    Chat, Described(; value)
});

impl System {
    /// Reads the history of a run.
    pub fn read(&self, history: impl Read + Send) -> Result<Box<dyn ParsedHistory>, HistoryError> {
        let history = self.to_engine().read(history)?;
        Ok(Box::new(crate::checker::EngineHistory(history)))
    }

    /// The layout of a cluster with this many servers.
    pub fn layout(&self, servers: u16) -> Layout {
        self.to_engine().layout(servers)
    }

    /// The ports to which the `random` block with this id limits its link faults; empty for all ports.
    pub fn random_ports(&self, random: &str) -> Vec<PortRange> {
        let ports = |it: &Description| stored::plan::decode_random_ports(&it.servers.env, random);
        self.description().map(ports).unwrap_or_default()
    }

    /// Sets `System::random_ports`. Has no effect on the chat.
    pub fn set_random_ports(&mut self, random: &str, ranges: &[PortRange]) {
        if let Some(description) = self.description_mut() {
            stored::plan::encode_random_ports(&mut description.servers.env, random, ranges);
        }
    }

    /// The classes that the system belongs to, which determine the faults it supports.
    pub fn classes(&self) -> Vec<SystemClass> {
        match (self, self.maelstrom()) {
            (System::Chat, _) => vec![SystemClass::TheChat],
            (System::Described(_), Some(_)) => vec![SystemClass::Others, SystemClass::Maelstrom],
            (System::Described(_), None) => vec![SystemClass::Others, SystemClass::InHosts],
        }
    }

    /// The system's name: `chat`, `etcd`.
    pub fn name(&self) -> &str {
        match self {
            System::Chat => "chat",
            System::Described(description) => &description.name,
        }
    }

    /// Whether its nodes can be run in virtual time, too.
    pub fn can_be_simulated(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether a plan can choose the first leader. External systems elect their own.
    pub fn has_first_leader(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether its servers inject disk faults themselves. External systems need breakable disks.
    pub fn breaks_own_disks(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether a long-lived cluster dies with the process that created it, and so needs a supervisor daemon.
    pub fn needs_supervisor(&self) -> bool {
        matches!(self, System::Described(_))
    }

    /// The naming scheme of its servers.
    pub fn server_names(&self) -> ServerNames {
        match self.maelstrom() {
            Some(config) if config.from_n1 => ServerNames::FromN1,
            Some(_) => ServerNames::FromN0,
            None => ServerNames::FromS1,
        }
    }

    /// The Maelstrom settings, if the servers are Maelstrom nodes.
    pub fn maelstrom(&self) -> Option<&MaelstromConfig> {
        self.description()?.maelstrom.as_ref()
    }

    /// Mutable version of `System::description`.
    pub fn description_mut(&mut self) -> Option<&mut Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }

    /// The description of an external system.
    pub fn description(&self) -> Option<&Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }
}
