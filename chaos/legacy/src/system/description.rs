//! The description of an external system.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use paxosctl_engine as engine;
use paxosctl_engine::stored::description as codec;
use paxosctl_engine::stored::description::DescriptionSettings;
use serde::{Deserialize, Serialize};

use crate::convert_struct;
use crate::internal::{Convert, edit, released};
use crate::system::{
    Claim, ClientAccess, Command, CrashSettings, Host, Layout, LeaderProbe, ListTemplate,
    MaelstromConfig, Overrides, RequiredProgram, Role, ServerSpec, SessionScope, Sidecar,
    SizeError, UnmarkedProgram,
};
use crate::workload::Model;

/// A validated system description. A plan holds a full copy, with its own overrides applied.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Description {
    pub name: String,
    /// A one-line summary.
    #[serde(default)]
    pub about: String,
    /// The `use` map, if a plan overrides a built-in description: `{use: etcd, env: {A: b}}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<String>,
    /// The directory of the description: `{here}`.
    pub here: PathBuf,
    pub needs: Vec<RequiredProgram>,
    pub servers: ServerSpec,
    /// Overrides for single servers, and the launch settings of each `Role`, by name.
    pub only: BTreeMap<String, Overrides>,
    /// Sidecar services, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub beside: BTreeMap<String, Sidecar>,
    pub lists: BTreeMap<String, ListTemplate>,
    /// Run at the first server that serves clients when all servers are ready, and retried until it exits 0.
    pub once_ready: Option<Command>,
    pub leader: Option<LeaderProbe>,
    /// Prints a number that grows with a server's replication progress.
    pub position: Option<Command>,
    /// Operator steps, by the names that plans use.
    pub steps: BTreeMap<String, Command>,
    /// The client program, which speaks JSON lines on stdin and stdout.
    pub client: Command,
    /// The supported workloads; the first is the default.
    pub workloads: Vec<Model>,
    /// The claim for the plan's workload; without a plan, for the first workload.
    pub claims: Claim,
    /// Settings for crash testing.
    #[serde(default)]
    pub crash: CrashSettings,
    #[serde(default)]
    pub sessions: SessionScope,
    /// Set if the servers speak Maelstrom's protocol. They then run without isolated hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<MaelstromConfig>,
}

convert_struct!(Description = engine::system::Description {
    name, about, used, here, needs, lists, once_ready, leader, position, steps, client,
    crash, sessions; only, beside as sidecars, claims, maelstrom
} into_engine(servers, workloads) {
    let mut workloads = workloads.into_engine();
    engine::stored::description::decode_workloads(&mut workloads, &servers.env);
    let DescriptionSettings { server_groups, list_scopes, survives, events, previous, client_access, operator, supports } =
        DescriptionSettings::decode(&servers.env);
    let servers = servers.into_engine();
} from_engine(servers, workloads, server_groups, list_scopes, survives, events, previous, client_access, operator, supports) {
    let mut servers: ServerSpec = released(servers);
    let mut workloads = workloads;
    engine::stored::description::encode_workloads(&mut workloads, &mut servers.env);
    let workloads = released(workloads);
    DescriptionSettings { server_groups, list_scopes, survives, events, previous, client_access, operator, supports }.encode(&mut servers.env);
});

impl Description {
    pub fn client_access(&self) -> ClientAccess {
        DescriptionSettings::decode(&self.servers.env).client_access
    }

    pub fn set_client_access(&mut self, access: &ClientAccess) {
        let settings = DescriptionSettings {
            client_access: access.clone(),
            ..DescriptionSettings::decode(&self.servers.env)
        };
        settings.encode(&mut self.servers.env);
    }

    /// The number of servers, if the description lists each individually, as a Compose file does.
    pub fn fixed_server_count(&self) -> Option<u16> {
        self.to_engine().fixed_server_count()
    }

    /// Replaces host names and aliases of servers in a selector, link or partition: `main | replica` becomes `s1 |
    /// s2,s3`.
    pub fn with_server_names(&self, selector: &str) -> String {
        self.to_engine().with_server_names(selector)
    }

    /// Describes any storage other than the servers' disks that may hold system state.
    pub fn off_disk_storage(&self) -> Option<String> {
        self.to_engine().off_disk_storage()
    }

    /// Mutable references to all image names.
    pub fn images_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let sidecars = self.beside.values_mut().map(|service| &mut service.how);
        let overrides = self.only.values_mut().chain(sidecars);
        let all = overrides.map(|overrides| &mut overrides.container);
        let all = all.chain([&mut self.servers.container]);
        all.filter_map(|container| container.image.as_mut())
    }

    /// All image names.
    pub fn images(&self) -> BTreeSet<String> {
        self.to_engine().images()
    }

    /// The effective launch specification of this server, role or sidecar.
    pub fn server_spec(&self, server: &str) -> ServerSpec {
        let mut spec: ServerSpec = released(self.to_engine().server_spec(server));
        if !self.beside.contains_key(server) {
            inherit_settings(&mut spec, &self.servers);
        }
        spec
    }

    /// The shared launch specification or those of the roles, and that of each overridden server and each sidecar.
    pub fn server_specs(&self) -> impl Iterator<Item = ServerSpec> {
        let shared = self.roles().is_empty().then(|| self.servers.clone());
        let others = self.only.keys().chain(self.beside.keys());
        shared
            .into_iter()
            .chain(others.map(|node| self.server_spec(node)))
    }

    /// Resolves a program name. A name with a `/` is relative to the description.
    pub fn program(&self, name: &str) -> String {
        self.to_engine().program(name)
    }

    /// The layout of a cluster of the servers s1 … s`servers`.
    pub fn layout(&self, servers: u16) -> Layout {
        self.to_engine().layout(servers)
    }

    /// Describes a system whose servers all run this Maelstrom program.
    pub fn from_maelstrom(
        name: String,
        here: std::path::PathBuf,
        command: Command,
        config: MaelstromConfig,
    ) -> Description {
        released(engine::system::Description::from_maelstrom(
            name,
            here,
            command,
            config.into_engine(),
        ))
    }

    /// Replaces the program of this process on each server, and in every other command that starts or prepares it. The
    /// old program is the one marked in `start`, or else its first word.
    pub fn replace_program(&mut self, process: &str, program: &str) -> Result<(), UnmarkedProgram> {
        let before = self.servers.clone();
        let result = edit(self, |this| this.replace_program(process, program));
        inherit_settings(&mut self.servers, &before);
        result
    }

    /// The roles in their order, which is that of the servers' numbers. Empty if all servers are alike.
    pub fn roles(&self) -> Vec<Role> {
        self.to_engine().roles()
    }

    pub fn role(&self, name: &str) -> Option<Role> {
        self.to_engine().role(name)
    }

    /// The role of a server such as `s4`.
    pub fn role_of(&self, server: &str) -> Option<Role> {
        self.to_engine().role_of(server)
    }

    /// The number of servers that the description states: by its roles, its `count`, or by listing each server.
    pub fn server_count(&self) -> Option<u16> {
        self.to_engine().server_count()
    }

    /// The number of servers where no plan gives one: the description's, or else three, or one shard if that is more.
    pub fn default_size(&self) -> u16 {
        self.to_engine().default_size()
    }

    /// Checks that the system can run with this many servers.
    pub fn check_size(&self, servers: u16) -> Result<(), SizeError> {
        self.to_engine().check_size(servers)
    }

    /// Whether keys are known to be spread over several groups of servers.
    pub fn is_sharded(&self) -> bool {
        self.to_engine().is_sharded()
    }

    /// Whether the `leader` command can be asked about a key.
    pub fn has_leader_per_key(&self) -> bool {
        self.to_engine().has_leader_per_key()
    }

    /// The command that prints the leader of this key's shard, or the only leader.
    pub fn leader_command(&self, key: &str) -> Option<Command> {
        self.to_engine().leader_command(key)
    }
}

/// Adds the settings of `shared` that `spec` lacks. The engine keeps those of a system or a plan outside any server.
fn inherit_settings(spec: &mut ServerSpec, shared: &ServerSpec) {
    for (key, value) in shared.env.iter().filter(|(key, _)| codec::is_setting(key)) {
        spec.env.entry(key.clone()).or_insert_with(|| value.clone());
    }
}

/// The context in which placeholders are expanded.
#[derive(Clone)]
pub struct Placeholders<'a> {
    pub description: &'a Description,
    /// All servers, in their order.
    pub servers: &'a [Host],
    /// The node that the text is for.
    pub node: &'a Host,
    /// The node's directory.
    pub dir: &'a str,
    /// For a client, the server that it is assigned to.
    pub own: Option<&'a Host>,
    /// Number of concurrent operations of a client: `{concurrency}`.
    pub concurrency: u32,
    /// The value of `{workload}`.
    pub workload: Model,
    /// Looks up a variable of the caller's environment for `{secret:NAME}`.
    pub secret: &'a dyn Fn(&str) -> Option<String>,
}

impl Placeholders<'_> {
    /// Expands the placeholders in `text`. Braces without a placeholder are literal.
    pub fn expand(&self, text: &str) -> Result<String, String> {
        let Placeholders {
            description,
            servers,
            node,
            dir,
            own,
            concurrency,
            workload,
            secret,
        } = *self;
        let description = &description.to_engine();
        // Callers look up only variables, but the import of a Compose file also refers to files.
        let secret = &|reference: &str| match reference.contains('@') {
            true => engine::plan::resolve_secret(reference, &description.here),
            false => secret(reference),
        };
        let placeholders = engine::system::Placeholders {
            absent: &[],
            newcomers: &[],
            uses_names: false,
            description,
            servers,
            node,
            dir,
            own,
            concurrency,
            workload: workload.into(),
            secret,
        };
        placeholders.expand(text)
    }
}
