//! The description of an external system: how to run its servers, when they are ready, and how clients reach them.
//!
//! Texts contain placeholders such as `{dir}`, which [`Placeholders`](super::Places) expands.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::MaelstromConfig;
use super::overrides::marked_programs as marked_in;
use super::{
    Claim, ClientAccess, Container, Events, ListScope, NodeOptions, Operator, Previous, Role,
    SessionScope, Sidecar, StartCondition, Support, Survives, TestCommands,
};
use crate::workload::Model;

/// A program with its arguments, split by shell rules, with placeholders.
///
/// The program `paxosctl` means the running executable. A program with a `/` is relative to the description; others are
/// looked up in `PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(pub Vec<String>);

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
    /// The roles in their order. A system without roles has at most one group, named `servers`, with the `count`,
    /// `shard_size` and `tolerates` of all servers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub server_groups: Vec<Role>,
    /// Overrides for single servers, and the launch settings of each [`Role`], by name.
    pub only: BTreeMap<String, Overrides>,
    /// Sidecar services, by name.
    #[serde(rename = "beside", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sidecars: BTreeMap<String, Sidecar>,
    pub lists: BTreeMap<String, ListTemplate>,
    /// The scopes of the lists that do not cover all servers, by list name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub list_scopes: BTreeMap<String, ListScope>,
    /// Run at the first server that serves clients when all servers are ready, and retried until it exits 0.
    pub once_ready: Option<Command>,
    pub leader: Option<LeaderProbe>,
    /// Prints a number that grows with a server's replication progress.
    pub position: Option<Command>,
    /// Operator steps, by the names that plans use.
    pub steps: BTreeMap<String, Command>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub operator: Operator,
    /// The client program, which speaks JSON lines on stdin and stdout.
    pub client: Command,
    #[serde(default, skip_serializing_if = "is_default")]
    pub client_access: ClientAccess,
    #[serde(default, skip_serializing_if = "is_default")]
    pub commands: TestCommands,
    #[serde(default, skip_serializing_if = "is_default")]
    pub supports: Support,
    /// The supported workloads; the first is the default.
    pub workloads: Vec<Model>,
    /// The claim for the plan's workload; without a plan, for the first workload.
    pub claims: Claim,
    /// The faults under which the claims are meant to hold.
    #[serde(default, skip_serializing_if = "is_default")]
    pub survives: Survives,
    #[serde(default, skip_serializing_if = "is_default")]
    pub events: Events,
    #[serde(default, skip_serializing_if = "is_default")]
    pub previous: Option<Previous>,
    /// Settings for crash testing.
    #[serde(default)]
    pub crash: CrashSettings,
    #[serde(default)]
    pub sessions: SessionScope,
    /// Set if the servers speak Maelstrom's protocol. They then run without isolated hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<MaelstromConfig>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The assumptions that `paxosctl crash` makes about a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashSettings {
    /// The smallest number of servers that can serve.
    pub servers: u16,
    /// The system's documented loss window: a power cut may lose writes acknowledged this shortly before it.
    pub may_lose: Duration,
}

impl Default for CrashSettings {
    fn default() -> CrashSettings {
        CrashSettings {
            servers: 1,
            may_lose: Duration::ZERO,
        }
    }
}

/// A program that must be installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredProgram {
    pub program: String,
    /// The command that installs it, if known.
    pub install: Option<String>,
}

/// The launch specification of one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServerSpec {
    /// Commands that run once, on an empty directory.
    pub prepare: Vec<Command>,
    /// Whether the data that `prepare` leaves may be copied between runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_reusable: bool,
    /// Written before the first start only.
    pub files_once: Vec<FileTemplate>,
    /// Written before each start.
    pub files: Vec<FileTemplate>,
    /// One or several processes. In an image, an empty command means the image's own.
    pub start: Vec<Process>,
    /// Replaces `start` for every start after the first.
    pub restart: Option<Vec<Process>>,
    /// Environment variables.
    pub env: BTreeMap<String, String>,
    /// The server, sidecar or role that must be ready before this one is prepared and started.
    pub after: Option<String>,
    /// Further nodes that this server waits for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, StartCondition>,
    /// Readiness probes, all of which must succeed. If there are none, the image's defaults apply.
    pub ready: Vec<ReadinessProbe>,
    pub ready_within: Duration,
    /// The signal for a graceful stop, sent to the processes that were started. Without it, SIGTERM also passes through wrappers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: NodeOptions,
}

impl ServerSpec {
    /// Builds a specification in which unset fields are empty.
    pub(crate) fn from_overrides(overrides: Overrides, ready_within: Duration) -> ServerSpec {
        let image_default = Process {
            name: String::new(),
            command: Command(Vec::new()),
        };
        ServerSpec {
            prepare: overrides.prepare.unwrap_or_default(),
            is_reusable: overrides.is_reusable,
            files_once: overrides.files_once.unwrap_or_default(),
            files: overrides.files.unwrap_or_default(),
            start: overrides.start.unwrap_or(vec![image_default]),
            restart: overrides.restart,
            env: overrides.env.unwrap_or_default(),
            after: overrides.after,
            waits_for: overrides.waits_for,
            ready: overrides.ready.unwrap_or_default(),
            ready_within,
            stop: overrides.stop,
            container: overrides.container,
            options: overrides.options,
        }
    }

    /// The nodes that this server waits for.
    pub fn dependencies(&self) -> impl Iterator<Item = (&String, StartCondition)> {
        let others = self.waits_for.iter().map(|(node, until)| (node, *until));
        others.chain(
            self.after
                .iter()
                .map(|server| (server, StartCondition::Ready)),
        )
    }
}

/// A signal that stops a server gracefully.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopSignal {
    #[serde(rename = "SIGTERM")]
    Terminate,
    #[serde(rename = "SIGINT")]
    Interrupt,
    #[serde(rename = "SIGQUIT")]
    Quit,
    #[serde(rename = "SIGHUP")]
    HangUp,
    #[serde(rename = "SIGUSR1")]
    User1,
    #[serde(rename = "SIGUSR2")]
    User2,
}

impl StopSignal {
    /// The signals with their names in descriptions.
    pub const NAMES: [(&str, StopSignal); 6] = [
        ("SIGTERM", StopSignal::Terminate),
        ("SIGINT", StopSignal::Interrupt),
        ("SIGQUIT", StopSignal::Quit),
        ("SIGHUP", StopSignal::HangUp),
        ("SIGUSR1", StopSignal::User1),
        ("SIGUSR2", StopSignal::User2),
    ];

    /// Parses a signal as images and Compose files write it: `SIGINT`, `int` or `2`.
    pub fn named(input: &str) -> Option<StopSignal> {
        let input = input.trim().to_uppercase();
        let mut all = StopSignal::NAMES
            .into_iter()
            .zip(["15", "2", "3", "1", "10", "12"]);
        let found = all.find(|((name, _), number)| [name, &name[3..], number].contains(&&*input));
        found.map(|((_, signal), _)| signal)
    }
}

/// Overrides of the launch specification for one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Overrides {
    pub prepare: Option<Vec<Command>>,
    /// A property of `prepare`, which is replaced with it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_reusable: bool,
    pub files_once: Option<Vec<FileTemplate>>,
    pub files: Option<Vec<FileTemplate>>,
    pub start: Option<Vec<Process>>,
    pub restart: Option<Vec<Process>>,
    pub env: Option<BTreeMap<String, String>>,
    pub after: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, StartCondition>,
    pub ready: Option<Vec<ReadinessProbe>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: NodeOptions,
}

impl Overrides {
    /// Merges `other`, which takes precedence. Files, environment variables and dependencies accumulate.
    pub(crate) fn merge(&mut self, other: Overrides) {
        if other.prepare.is_some() {
            (self.prepare, self.is_reusable) = (other.prepare, other.is_reusable);
        }
        for (files, added) in [
            (&mut self.files_once, other.files_once),
            (&mut self.files, other.files),
        ] {
            let Some(added) = added else { continue };
            let files = files.get_or_insert_default();
            files.retain(|file| added.iter().all(|new| new.path != file.path));
            files.extend(added);
        }
        self.start = other.start.or(self.start.take());
        self.restart = other.restart.or(self.restart.take());
        if let Some(env) = other.env {
            self.env.get_or_insert_default().extend(env);
        }
        self.after = other.after.or(self.after.take());
        self.waits_for.extend(other.waits_for);
        self.ready = other.ready.or(self.ready.take());
        self.stop = other.stop.or(self.stop);
        self.container.merge(other.container);
        self.options.merge(other.options);
    }
}

impl From<ServerSpec> for Overrides {
    /// Empty fields become unset.
    fn from(spec: ServerSpec) -> Overrides {
        let has_command =
            |all: &Vec<Process>| all.iter().any(|process| !process.command.0.is_empty());
        Overrides {
            prepare: Some(spec.prepare).filter(|all| !all.is_empty()),
            is_reusable: spec.is_reusable,
            files_once: Some(spec.files_once).filter(|all| !all.is_empty()),
            files: Some(spec.files).filter(|all| !all.is_empty()),
            start: Some(spec.start).filter(has_command),
            restart: spec.restart,
            env: Some(spec.env).filter(|all| !all.is_empty()),
            after: spec.after,
            waits_for: spec.waits_for,
            ready: Some(spec.ready).filter(|all| !all.is_empty()),
            stop: spec.stop,
            container: spec.container,
            options: spec.options,
        }
    }
}

/// A file in the server's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileTemplate {
    pub path: String,
    pub text: String,
}

/// One of a server's processes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The name in selectors such as `s1/redis`; empty for a server's only process.
    pub name: String,
    pub command: Command,
}

/// A list placeholder such as `{peers}`: `each` is expanded for every server, and the results are joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListTemplate {
    pub each: String,
    pub join: String,
}

/// A probe that shows whether a server is ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadinessProbe {
    /// The server accepts connections at this port.
    Tcp(u16),
    Http(HttpProbe),
    /// A line of the server's output contains this text.
    Prints(String),
    /// This command exits 0.
    Run(Command),
    /// The server listens on a port: the one that its clients or its image name, or after a while any port.
    Listens,
}

/// A GET that must return a 2xx status, and a body with `contains` if that is given.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpProbe {
    pub port: u16,
    pub path: String,
    pub contains: Option<String>,
}

/// The probe that finds the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderProbe {
    /// Prints the leader's name, address or number and exits; or keeps running and prints a line at each change.
    pub run: Command,
}

impl Description {
    /// Whether nothing can send the system any traffic, so that it can be started, but not tested.
    pub fn lacks_traffic(&self) -> bool {
        self.client.0.is_empty() && !self.commands.has_load() && self.maelstrom.is_none()
    }

    /// The message for a system that [lacks traffic](Description::lacks_traffic), and its help.
    pub const NO_TRAFFIC: (&str, &str) = (
        "the system description has neither `clients` nor `load`",
        "add a built-in client: clients: {speaks: etcd}, your own: clients: {run: \"./client \
         {servers:7000}\"}, or a command: load: \"./load.sh {servers:7000}\"",
    );

    /// The effective launch specification of this server, role or sidecar.
    pub fn server_spec(&self, server: &str) -> ServerSpec {
        let role = self.role_of(server).or_else(|| self.role(server));
        let mut server_spec = match (self.sidecars.get(server), &role) {
            (None, Some(role)) => {
                let mut all = self.role_settings(&role.name);
                if role.name != server {
                    all.merge(self.only.get(server).cloned().unwrap_or_default());
                }
                let within = role.ready_within.unwrap_or(self.servers.ready_within);
                ServerSpec::from_overrides(all, within)
            }
            (Some(service), _) => {
                ServerSpec::from_overrides(service.settings.clone(), self.servers.ready_within)
            }
            (None, None) => {
                let mut all = Overrides::from(self.servers.clone());
                all.merge(self.only.get(server).cloned().unwrap_or_default());
                ServerSpec::from_overrides(all, self.servers.ready_within)
            }
        };
        // A server cannot wait for itself, or for its own role.
        let is_own =
            |node: &String| node == server || role.as_ref().is_some_and(|it| it.name == *node);
        server_spec.after = server_spec.after.filter(|after| !is_own(after));
        server_spec.waits_for.retain(|node, _| !is_own(node));
        server_spec
    }

    /// The shared launch specification or those of the roles, and that of each overridden server and each sidecar.
    pub fn server_specs(&self) -> impl Iterator<Item = ServerSpec> {
        let others = self.only.keys().chain(self.sidecars.keys());
        let others = others.map(|node| self.server_spec(node));
        let shared = self.roles().is_empty().then(|| self.servers.clone());
        shared.into_iter().chain(others)
    }

    /// Resolves a program name. A name with a `/` is relative to the description.
    pub fn program(&self, name: &str) -> String {
        if !name.contains('/') {
            return name.to_owned();
        }
        super::paths::absolute(&self.here.join(name))
            .display()
            .to_string()
    }

    /// Adds the programs of all commands to the required programs.
    pub(crate) fn add_needs(&mut self) {
        self.add_required(self.programs().into_iter().map(|program| RequiredProgram {
            program,
            install: None,
        }));
    }

    /// Adds the programs that are not yet required.
    pub(crate) fn add_required(&mut self, needs: impl IntoIterator<Item = RequiredProgram>) {
        for need in needs {
            if !self.needs.iter().any(|known| known.program == need.program) {
                self.needs.push(need);
            }
        }
    }

    /// The programs that the commands run and that must be found in `PATH`.
    pub(crate) fn programs(&self) -> BTreeSet<String> {
        let leader = self.leader.as_ref().map(|leader| &leader.run);
        let probes = [self.once_ready.as_ref(), leader, self.position.as_ref()];
        let commands = probes.into_iter().flatten().chain(self.steps.values());
        let digest = self.operator.digest.iter().filter(|it| !it.optional);
        let commands = commands.chain(digest.map(|it| &it.run));
        let mut commands: Vec<Command> = commands.chain([&self.client]).cloned().collect();
        commands.extend(
            self.roles()
                .iter()
                .flat_map(|role| role.commands().cloned()),
        );
        for named in &self.commands.named {
            let node = named.settings.node.as_ref();
            let of_node = node.map(|node| self.server_spec(node).container);
            let container = of_node.as_ref().unwrap_or(&named.settings.container);
            commands.extend(container.image.is_none().then(|| named.run.clone()));
        }
        for spec in self.server_specs() {
            let processes = spec
                .start
                .into_iter()
                .chain(spec.restart.into_iter().flatten());
            let processes = processes.filter(|_| spec.container.image.is_none());
            commands.extend(processes.map(|process| process.command));
            commands.extend(spec.prepare);
            commands.extend(spec.ready.into_iter().filter_map(|ready| match ready {
                ReadinessProbe::Run(command) => Some(command),
                _ => None,
            }));
        }
        commands.retain(|command| command.in_image().is_none());
        let marked = commands.iter().flat_map(|command| &command.0);
        let marked = marked.flat_map(|arg| marked_in(arg));
        let programs = commands.iter().filter_map(|command| command.0.first());
        // Every host has `sh`, and paxosctl is already running.
        let needs_lookup = |program: &String| {
            !program.contains(['/', '{']) && !["paxosctl", "sh"].contains(&program.as_str())
        };
        let programs = programs.cloned().chain(marked);
        programs.filter(needs_lookup).collect()
    }
}
