//! The system under test: the built-in chat, or an external system defined by a description.

mod address_use;
mod builtin;
mod claim;
mod client_access;
mod client_route;
mod container;
mod description;
mod events;
mod http_matchers;
mod layout;
mod list_scope;
mod maelstrom;
mod node_options;
mod operator;
mod order;
#[cfg(test)]
mod order_tests;
mod overrides;
mod parts;
pub(crate) mod paths;
mod placeholders;
mod protocols;
mod releases;
mod roles;
mod secret_reference;
mod shards;
mod support;
mod survives;
mod test_commands;

use serde::{Deserialize, Serialize};

pub use builtin::{BuiltIn, builtin, builtins};
pub use claim::{Claim, SessionScope};
pub use client_access::{ClientAccess, ClientTls};
pub use client_route::ClientRoute;
pub use container::{
    Container, Mount, MountMode, MountSource, Sidecar, SidecarLifetime, StartCondition, UidMode,
};
pub use description::{
    Command, CrashSettings, Description, FileTemplate, HttpProbe, LeaderProbe, ListTemplate,
    Overrides, Process, ReadinessProbe, RequiredProgram, ServerSpec, StopSignal,
};
pub use events::{EventSource, Events, NamedEvent, PANIC_EVENT};
pub use http_matchers::{JsonCondition, ResponseMatcher, ResponseMatchers, StatusPattern};
pub use layout::{Group, KEY_PLACEHOLDER, Layout};
pub use list_scope::ListScope;
pub use maelstrom::{
    LatencyDistribution, LogKind, MaelstromConfig, MaelstromWorkload, ServerNames, Topology,
};
pub use node_options::{HealthTiming, Hook, LocalImage, NodeOptions, PublishedPort, RestartPolicy};
pub use operator::{
    DigestProbe, JOIN_PLACEHOLDER, Membership, Operator, OperatorAction, Rejoin, SafeTarget,
};
pub use order::{Dependency, DependencyOrder, EarlySetup};
pub(crate) use overrides::DROPPED_ARGUMENTS;
pub use overrides::UnmarkedProgram;
pub use parts::Part;
pub(crate) use parts::{EmbeddedPart, part_role};
pub(crate) use placeholders::unescape_braces;
pub use placeholders::{Host, Placeholders, SHARED_DIR, escape_braces};
pub use protocols::{COMMON_OPTIONS, PROTOCOLS, ProtocolSpec};
pub use releases::{Deployment, Previous, Release};
pub(crate) use roles::ALL_SERVERS;
pub use roles::{MAX_SERVERS, Role, SizeError};
pub use secret_reference::{EMPTY, SecretReference, UNMASKED};
pub use shards::tracked_key;
pub use support::Support;
pub use survives::Survives;
pub use test_commands::{
    CheckRules, CommandRole, CommandSettings, SECONDS_PLACEHOLDER, Templates, TestCommand,
    TestCommands,
};

use crate::fault::SystemClass;

/// A commented example description that shows every key and serves as a template.
///
/// ```yaml
#[doc = include_str!("example.yaml")]
/// ```
pub const EXAMPLE: &str = include_str!("example.yaml");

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

impl System {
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

    /// Whether it has a simulator of its own, and needs no deterministic supervisor.
    pub fn has_simulator(&self) -> bool {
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

    /// Mutable version of [`System::description`].
    pub fn description_mut(&mut self) -> Option<&mut Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }

    /// See [`Description::lacks_traffic`].
    pub fn lacks_traffic(&self) -> bool {
        self.description().is_some_and(Description::lacks_traffic)
    }

    /// Whether the description has `spare: majority`.
    pub fn spares_majority(&self) -> bool {
        (self.description()).is_some_and(|known| known.survives.spare_majority)
    }

    /// The description of an external system.
    pub fn description(&self) -> Option<&Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }
}
