//! Names, addresses and directories of an external system's nodes, and expansion of the description's placeholders.

mod access;
pub(super) mod antithesis;
pub(super) mod assertion_files;
mod bundled;
mod deployments;
pub(super) mod image;
mod names;
mod plain_files;
mod recreations;
mod scripts;
pub(super) mod secret_files;
mod shared;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use paxosctl_engine::fault::monotonic_clock::MONOTONIC_CLOCK;
use paxosctl_engine::name::client_dir_name;
use paxosctl_engine::plan::Plan;
pub use paxosctl_engine::run::closing::READER;
use paxosctl_engine::schedule;
use paxosctl_engine::system::{
    Claim, Command, Deployment, Description, EventSource, Host as Place, Layout, Placeholders,
};
use paxosctl_engine::workload::{Model, ModelExt, SessionState};
use paxosctl_faults::ServerId;
use paxosctl_hosts::{HostSpec, Program, remove_all, short_dir};

use crate::backend::common::programs::{program_paths, search_path};
use crate::clients::answer_pointer::PointerEvidence;
use crate::clients::jsonl::LEADER_KEY_ENV;
use crate::clients::leaders::SLOW_POLLS_ENV;
use crate::process::nth_address;
use crate::process::trial::is_trial;
use crate::{private_fs, redact};
use access::tls_files;
use bundled::BundledDir;
use image::Images;

pub use access::{LOGIN_HELP, refused_probe};
pub use antithesis::REQUESTS;
pub use assertion_files::{ASSERTIONS_DIR, Outputs};
pub(crate) use image::fetch_images;
pub use image::{check_pinned, pin_images};
pub use names::{host_names, split_name};
pub use plain_files::MARKER;
pub use recreations::CreationLog;
pub use secret_files::SecretFiles;
pub use shared::ControlDir;

/// The host from which paxosctl observes the system. No fault affects it.
pub const OBSERVER: &str = "paxosctl";
/// The host of the probes that run on demand. No fault affects it, and no sidecar can have this name.
pub const PROBER: &str = "paxosctl.probes";
/// The host of the operator actions that are retried. No fault affects it.
pub const OPERATOR: &str = "paxosctl.operator";
/// Third octet of the address from which published ports connect. [`NodeMap::new`] assigns the blocks from 93 to 99.
pub const PUBLISHED_BLOCK: u8 = 92;
/// Prefixes of the placeholders for a client's own server and for all servers. A port follows.
pub const OWN_SERVER: &str = "{server:";
pub const ALL_SERVERS: &str = "{servers:";

/// Removes the data that a run's servers stored below `nodes`. Their logs stay.
///
/// # Errors
/// Some of it could not be removed.
pub fn remove_data(plan: &Plan, nodes: &Path) -> std::io::Result<()> {
    let services = plan
        .system
        .description()
        .into_iter()
        .flat_map(|system| system.sidecars.keys());
    let all = plan.servers().into_iter().chain(services.cloned());
    let all = all.chain(host_names(plan));
    let stored = all
        .flat_map(|node| [DATA, DISK_SCRATCH, LAYER].map(|stored| nodes.join(&node).join(stored)));
    let common = [VOLUMES, bundled::DIR_NAME, shared::DIR_NAME].map(|name| nodes.join(name));
    for dir in stored.chain(common) {
        match remove_all(&dir) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Whether `path` is the directory below `nodes` that holds a node's changes to its image.
pub(crate) fn is_layer(nodes: &Path, path: &Path) -> bool {
    path.ends_with(LAYER) && path.ancestors().nth(2) == Some(nodes)
}

/// Copies `from`, which has one directory per server, into the servers' data directories below `nodes`.
///
/// # Errors
/// Something cannot be copied.
pub fn restore_data(plan: &Plan, nodes: &Path, from: &Path) -> std::io::Result<()> {
    let mut servers = plan.servers().into_iter();
    servers.try_for_each(|server| copy_into(&from.join(&server), &nodes.join(&server).join(DATA)))
}

/// The data directory of a node below `nodes`.
pub(crate) fn data_dir(nodes: &Path, node: &str) -> PathBuf {
    nodes.join(node).join(DATA)
}

/// Copies a directory's contents into another, which is created.
fn copy_into(from: &Path, to: &Path) -> std::io::Result<()> {
    private_fs::make_dir(to)?;
    paxosctl_hosts::internal::copy_as_own(from, to)
}

/// Names and addresses of all nodes of a plan.
#[derive(Debug, Clone)]
pub struct NodeMap {
    pub description: Description,
    pub servers: Vec<Place>,
    pub layout: Layout,
    /// The servers that may not be members.
    pub(super) absent: Vec<String>,
    /// The absent servers that have never run.
    pub(super) newcomers: Vec<String>,
    /// Whether nodes find each other through the name server.
    pub(super) uses_names: bool,
    /// Whether servers are made to flush each line, because the plan forbids a text that could stay in their buffers.
    pub(super) flushes_lines: bool,
    /// The additional names of each server and sidecar.
    aliases: BTreeMap<String, Vec<String>>,
    others: Vec<Place>,
    /// The commands' own hosts.
    command_hosts: Vec<String>,
    /// The name of the probe's client.
    pub probe: String,
    /// The parent of the nodes' directories.
    dir: PathBuf,
    seed: u64,
    pub workload: Model,
    takes_shortcuts: bool,
    /// Whether the leader is polled less often, because no step needs it.
    pub(super) polls_slowly: bool,
    /// Whether servers have simulated disks.
    pub has_disks: bool,
    /// Whether disks are copied when the run begins, for rollbacks.
    pub rolls_back: bool,
    /// The upgrades of each node, including the release with which it starts.
    deployments: BTreeMap<String, Deployment>,
    /// Whether a fault has been injected.
    pub(super) has_had_fault: bool,
    /// Initial clock offsets by server, in microseconds. `None` if all servers use the machine's clock.
    pub clocks: Option<BTreeMap<String, i64>>,
    pub has_clock_faults: bool,
    pub(super) monotonic_faults: Vec<String>,
    /// (server, text) pairs for the output that faults wait for.
    pub awaited: Vec<(String, String)>,
    /// The servers that the plan assigns to clients.
    own_servers: BTreeMap<String, ServerId>,
    /// The description's images, once they are fetched.
    pub(super) images: Images,
    pub(super) bundled: Option<BundledDir>,
    pub(super) creations: CreationLog,
    pub(super) marked_commands: super::calls::MarkedCommands,
    pub(super) pointer_evidence: PointerEvidence,
    pub(super) assertion_outputs: Outputs,
}

/// A node's data directory, next to its logs.
const DATA: &str = "data";
/// Scratch directory of the node's simulated disk.
const DISK_SCRATCH: &str = "disk";
/// Upper layer of the node's image.
const LAYER: &str = "layer";
/// Parent of the directories that several images mount. It is not a valid node name.
const VOLUMES: &str = ".shared";

/// One process's share of a client's work.
#[derive(Debug, Clone, Copy)]
pub struct ProcessShare {
    /// Zero-based index of the process.
    pub process: u32,
    /// Number of concurrent operations.
    pub concurrency: u32,
    /// The index of the server to which lists of addresses are narrowed.
    pub only_server: Option<usize>,
}

impl ProcessShare {
    pub const WHOLE: ProcessShare = ProcessShare {
        process: 0,
        concurrency: 1,
        only_server: None,
    };
}

/// Reason that a text of the description cannot be expanded.
pub type ExpandError = String;

impl NodeMap {
    /// Servers are 10.77.0.1 and so on, clients 10.77.1.1 and so on, in the order of the plan; services 10.77.97.1.
    pub fn new(plan: &Plan, description: &Description, dir: &Path, seed: u64) -> NodeMap {
        let entry = |name: String, part: u8, number: usize| {
            let ip = description.server_spec(&name).container.address;
            let ip = ip.unwrap_or(nth_address(part, number)).to_string();
            Place { name, ip }
        };
        let servers = plan.servers().into_iter().enumerate();
        let clients = schedule::clients(plan).into_iter().enumerate();
        let mut others: Vec<Place> = clients.map(|(n, name)| entry(name, 1, n)).collect();
        let services = description.sidecars.keys().enumerate();
        others.extend(services.map(|(n, name)| entry(name.clone(), 97, n)));
        for (part, name) in [(98, READER), (99, OBSERVER), (96, PROBER), (95, OPERATOR)] {
            others.push(entry(name.to_owned(), part, 0));
        }
        for (index, name) in host_names(plan).into_iter().enumerate() {
            if others.iter().all(|other| other.name != name) {
                others.push(entry(name, 93, index));
            }
        }
        let probe = paxosctl_engine::plan::probe::client_name(plan);
        others.push(entry(probe.clone(), 94, 0));
        let nodes = plan
            .servers()
            .into_iter()
            .chain(description.sidecars.keys().cloned());
        NodeMap {
            description: description.for_actions(&plan.prepared_actions()),
            layout: description.layout(plan.cluster.servers),
            aliases: nodes
                .map(|node| (node.clone(), names::aliases_of(description, &node)))
                .collect(),
            servers: servers.map(|(n, name)| entry(name, 0, n)).collect(),
            absent: plan.newcomers(),
            newcomers: plan.newcomers(),
            uses_names: plan.has_dynamic_addresses(),
            flushes_lines: (plan.forbidden_events().into_values().flatten())
                .any(|event| event.source == EventSource::Output),
            others,
            command_hosts: host_names(plan),
            probe,
            dir: dir.to_owned(),
            seed,
            workload: plan.workload,
            takes_shortcuts: plan.cluster.takes_shortcuts,
            polls_slowly: plan.only_reports_leader(),
            has_disks: plan.needs_disks(),
            deployments: deployments::initial(plan, description),
            has_had_fault: false,
            // The copy takes virtual time, so a later fault must not decide whether it is made.
            // A generated run gets no manual faults.
            rolls_back: plan.has_roll_back()
                || (plan.rolls_back() && !is_trial())
                || paxosctl_sim::guest::is_simulated(),
            has_clock_faults: plan.has_clock_faults(),
            clocks: plan.needs_clocks().then(|| {
                let skews = plan.cluster.clocks.iter().flatten();
                skews
                    .map(|(server, by_us)| (server.to_string(), *by_us))
                    .collect()
            }),
            monotonic_faults: monotonic_faults(plan),
            awaited: plan.awaited_texts(),
            own_servers: plan.cluster.own_servers.clone(),
            images: Images::new(),
            creations: Default::default(),
            marked_commands: Default::default(),
            pointer_evidence: Default::default(),
            assertion_outputs: Default::default(),
            bundled: BundledDir::new(plan, description, dir),
        }
    }

    pub fn node(&self, name: &str) -> Option<&Place> {
        let mut all = self.servers.iter().chain(&self.others);
        all.find(|entry| entry.name == name)
    }

    pub fn is_server(&self, name: &str) -> bool {
        self.servers.iter().any(|server| server.name == name)
    }

    /// The additional names that the description gives a node, the unqualified ones first.
    pub fn aliases(&self, node: &str) -> Vec<String> {
        self.aliases.get(node).cloned().unwrap_or_default()
    }

    /// Resolves a name, address or number that a program printed to a server's name.
    pub fn resolve_server(&self, printed: &str) -> Option<String> {
        let printed = printed.trim();
        let address = printed.split("://").last().unwrap_or(printed);
        let host = address.split(['/', ':']).next().unwrap_or(address);
        let number = printed.parse::<usize>().ok();
        let mut servers = self.servers.iter().enumerate();
        let found = servers.find(|(index, server)| {
            let is_named =
                server.name == host || self.aliases(&server.name).iter().any(|name| name == host);
            is_named || server.ip == host || number == Some(index + 1)
        });
        found.map(|(_, server)| server.name.clone())
    }

    /// The command that prints a server's replication position: its role's, or else the system's.
    pub fn position_probe(&self, server: &str) -> Option<Command> {
        let own = self
            .description
            .role_of(server)
            .and_then(|role| role.position);
        let shared = self.description.position.as_ref();
        own.or_else(|| {
            shared
                .filter(|_| self.layout.serves_clients(server))
                .cloned()
        })
    }

    /// Assigns a server to a client.
    pub fn assign_server(&mut self, client: &str, server: ServerId) {
        self.own_servers.insert(client.to_owned(), server);
    }

    /// The server that a client process uses unless it finds another: the one that the plan assigns, or else a
    /// different one for each process of the client.
    pub fn own_server(&self, client: &str, process: u32) -> Option<&Place> {
        if let Some(server) = self.own_servers.get(client) {
            let name = server.to_string();
            return self.servers.iter().find(|entry| entry.name == name);
        }
        let servers = self.layout.client_servers();
        self.node(schedule::assigned_server(
            &servers, self.seed, client, process,
        )?)
    }

    /// The parent of the nodes' directories.
    pub fn root(&self) -> &Path {
        &self.dir
    }

    /// The name of the process's assigned server, if the client's command refers to it.
    pub fn own_server_name(&self, client: &str, share: ProcessShare) -> Option<String> {
        let own = self.own_server(client, share.process)?;
        let names_it = self.description.client.names_own_server();
        names_it.then(|| own.name.clone())
    }

    /// The consistency that the system claims for the workload.
    pub fn claim(&self) -> Claim {
        self.description.claims.for_workload(self.workload)
    }

    /// Whether each session of a client needs a process of its own.
    pub fn needs_process_per_session(&self) -> bool {
        self.workload.spec().session != SessionState::None
            || matches!(self.claim(), Claim::Ordered(_))
    }

    /// The node's directory, which holds its logs and its data directory.
    pub fn dir(&self, node: &str) -> PathBuf {
        self.dir.join(client_dir_name(node))
    }

    /// The node's data directory. Programs in every host see it as [`short_dir`], which is `{dir}`.
    pub fn data(&self, node: &str) -> PathBuf {
        self.dir(node).join(DATA)
    }

    /// Scratch directory of the node's simulated disk.
    pub fn disk_scratch(&self, node: &str) -> PathBuf {
        self.dir(node).join(DISK_SCRATCH)
    }

    /// Upper layer of the node's image.
    pub fn layer(&self, node: &str) -> PathBuf {
        self.dir(node).join(LAYER)
    }

    /// Parent of the directories that several nodes mount in their images.
    pub fn volumes_dir(&self) -> PathBuf {
        self.dir.join(VOLUMES)
    }

    /// The specification of a node's host. A command about one server may run in any host, so all hosts see the same
    /// names and directories.
    pub fn host_spec(&self, node: &str) -> Option<HostSpec> {
        let bundled = self.bundled.iter();
        let bundled = bundled.map(|dir| (bundled::DIR_NAME.to_owned(), dir.path.clone()));
        Some(HostSpec {
            names: self.names()?,
            dirs: (self.servers.iter().map(|server| &server.name))
                .chain(self.description.sidecars.keys())
                .map(|name| (name.clone(), self.data(name)))
                .chain(bundled)
                .collect(),
            seen: (tls_files(&self.description)
                .into_iter()
                .map(|(_, path)| path))
            .chain(program_paths(&self.description))
            .collect(),
            has_clock: self.clocks.is_some() && self.is_server(node),
            observes_children: self.is_server(node),
            flushes_lines: self.flushes_lines && self.is_server(node),
            overlays: self.overlays(node),
            ..HostSpec::new(node, self.address(node)?, &self.data(node))
        })
    }

    /// Expands a text's placeholders for a node.
    ///
    /// # Errors
    /// A variable that it needs is not set.
    pub fn fill(&self, text: &str, node: &str, share: ProcessShare) -> Result<String, ExpandError> {
        let filled = self.fill_with(text, node, share, &|reference| {
            redact::secret(reference, &self.description)
        });
        filled.map_err(|error| {
            match Vec::from_iter(redact::missing_references(&self.description)) {
                missing if missing.len() > 1 => format!("{error}; not set: {}", missing.join(", ")),
                _ => error,
            }
        })
    }

    /// Like [`NodeMap::fill`], with a function that resolves `{secret:…}`.
    pub(super) fn fill_with(
        &self,
        text: &str,
        node: &str,
        share: ProcessShare,
        secret: &dyn Fn(&str) -> Option<String>,
    ) -> Result<String, ExpandError> {
        let entry = self
            .node(node)
            .ok_or_else(|| format!("there is no node {node}"))?;
        let placeholders = Placeholders {
            description: &self.description,
            workload: self.workload,
            takes_shortcuts: self.takes_shortcuts,
            servers: &self.servers,
            absent: &self.absent,
            newcomers: &self.newcomers,
            uses_names: self.uses_names,
            node: entry,
            dir: &short_dir(&client_dir_name(node)).display().to_string(),
            own: self.own_server(node, share.process),
            only: share.only_server.map(|index| &self.servers[index]),
            concurrency: share.concurrency,
            secret,
        };
        placeholders.expand(text)
    }

    /// Expands a command for a node.
    ///
    /// # Errors
    /// A variable that it needs is not set.
    pub fn argv(
        &self,
        command: &Command,
        node: &str,
        share: ProcessShare,
    ) -> Result<Vec<OsString>, ExpandError> {
        let args = command.0.iter();
        let filled = args.map(|arg| self.fill(arg, node, share));
        let mut args = filled.collect::<Result<Vec<String>, ExpandError>>()?;
        if let Some(program) = args.first_mut() {
            if program == "paxosctl" {
                // The host's init process, which spawns the command, is this same executable.
                "/proc/self/exe".clone_into(program);
            } else {
                *program = self.description.program(program);
            }
        }
        Ok(args.into_iter().map(OsString::from).collect())
    }

    /// The environment of a node's programs: `PATH`, and the description's variables.
    ///
    /// # Errors
    /// A variable that it needs is not set.
    pub fn env(&self, node: &str) -> Result<Vec<(OsString, OsString)>, ExpandError> {
        let mut variables = self.variables(node)?;
        if self.description.server_spec(node).container.image.is_some() {
            // These variables refer to the image's files.
            variables
                .retain(|(name, _)| name != "PATH" && !name.as_encoded_bytes().starts_with(b"LD_"));
        }
        Ok([vec![("PATH".into(), search_path())], variables].concat())
    }

    /// The variables that the description and the upgrades set for a node.
    pub(super) fn variables(&self, node: &str) -> Result<Vec<(OsString, OsString)>, ExpandError> {
        let mut env = Vec::new();
        if self.flushes_lines && self.is_server(node) {
            env.push(("PYTHONUNBUFFERED".into(), "1".into()));
        }
        let mut texts = self.description.server_spec(node).env;
        texts.extend(self.deployment(node).env);
        for (name, text) in &texts {
            env.push((
                name.into(),
                self.fill(text, node, ProcessShare::WHOLE)?.into(),
            ));
        }
        Ok(env)
    }

    /// Returns a closure that builds a node's program from its stdout and stderr.
    ///
    /// # Errors
    /// A variable that it needs is not set.
    pub fn program(
        &self,
        command: &Command,
        node: &str,
    ) -> Result<impl FnOnce(OwnedFd, OwnedFd) -> Program + use<>, ExpandError> {
        let argv = self.argv(command, node, ProcessShare::WHOLE)?;
        let env = [self.env(node)?, self.access_env(command, node)?].concat();
        let dir = self.data(node);
        Ok(move |stdout, stderr| Program {
            argv,
            env,
            dir,
            stdin: None,
            stdout,
            stderr,
        })
    }

    /// Like [`NodeMap::program`], for a leader probe that runs in `host` and asks `node` about `key`.
    pub fn leader_probe(
        &self,
        command: &Command,
        node: &str,
        host: &str,
        key: Option<&str>,
    ) -> Result<impl FnOnce(OwnedFd, OwnedFd) -> Program + use<>, ExpandError> {
        let program = self.program(command, node)?;
        let dir = self.data(host);
        let key = key.map(|key| (LEADER_KEY_ENV.into(), key.into()));
        let pace = (self.polls_slowly).then(|| (SLOW_POLLS_ENV.into(), "1".into()));
        Ok(move |stdout, stderr| {
            let mut program = program(stdout, stderr);
            program.env.extend(key.into_iter().chain(pace));
            Program { dir, ..program }
        })
    }
}

/// The ids of the faults whose rate also applies to the monotonic clock.
pub(super) fn monotonic_faults(plan: &Plan) -> Vec<String> {
    let faults = plan
        .faults
        .iter()
        .filter(|fault| *fault.spec.kind == MONOTONIC_CLOCK);
    faults.map(|fault| fault.id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::{plan, system::System};

    use super::*;

    #[test]
    fn node_directory_has_the_same_short_path_everywhere() {
        let text = "version: 1\nsystem: etcd\ncluster: {servers: 2}\n";
        let plan = plan::parse(Path::new("plan.yaml"), text).expect("a sound plan");
        let System::Described(description) = &plan.system else {
            panic!("etcd is described");
        };
        let dir = Path::new("/a/long/way/to/the/nodes/of/a/run");
        let map = NodeMap::new(&plan, description, dir, 1);
        let fill = |node| map.fill("{dir}/etcd.sock", node, ProcessShare::WHOLE);
        assert_eq!(fill("s2").as_deref(), Ok("/run/s2/etcd.sock"));
        // The observer's host, in which commands about s2 may run, sees the directory too.
        let observer = map.host_spec(OBSERVER).expect("a host");
        assert!(observer.dirs.contains(&("s2".into(), map.data("s2"))));
    }
}
