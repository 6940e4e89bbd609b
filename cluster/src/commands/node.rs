//! `node`: runs one node in the foreground until it is stopped.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;

use nix::sys::stat::{Mode, umask};
use paxosctl_faults::ServerId;
use paxosctl_node::ids::ClientId;
use paxosctl_node::io::{
    self, BalancerConfig, ClientConfig, ClientWork, OnDamage, ServerAddresses, ServerConfig,
};
use paxosctl_node::planted::{self, Bug, UnknownBug};
use paxosctl_node::wire::ClusterKey;

use crate::cli::{CompanionArgs, NodeArgs, NodeCommand, OnDamageArg};
use crate::exit::{Exit, Failure};
use crate::output::note;
use crate::process::{close_inherited, die_with_parent, lock_dir};
use crate::state::{SecretError, read_secret};

/// Environment variable that names a bug to plant, in builds that include planted bugs.
pub(super) const PLANTED_BUG_VAR: &str = "PAXOSCTL_PLANTED_BUG";

/// A node to run.
#[derive(Debug, Clone)]
pub struct NodeRequest {
    pub dir: PathBuf,
    /// The process that the node must not outlive.
    pub parent: Option<u32>,
    pub kind: NodeKind,
}

#[derive(Debug, Clone)]
pub enum NodeKind {
    Server(ServerConfig),
    Balancer(BalancerConfig),
    Client(ClientConfig),
    Companion(Companion),
}

/// A third-party program run as a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Companion {
    program: OsString,
    arguments: Vec<OsString>,
}

impl Companion {
    /// Replaces this process with the program; returns only on failure. `ETCD_*` variables are removed, since they
    /// would mix with its arguments.
    fn exec(self) -> Failure {
        let mut command = std::process::Command::new(&self.program);
        command.args(self.arguments);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("ETCD_") && name != "ETCD_UNSUPPORTED_ARCH" {
                command.env_remove(name);
            }
        }
        Failure::file("run", self.program.as_ref(), command.exec())
    }
}

/// Validates the arguments and builds the node's configuration.
pub(super) fn lower(args: NodeCommand) -> Result<NodeRequest, Failure> {
    let (node, kind) = match args {
        NodeCommand::Companion(companion) => return Ok(companion_request(companion)),
        NodeCommand::Server(server) => {
            let id = ServerId(server.id);
            if !server.members.iter().any(|(member, _)| *member == id) {
                return Err(Failure::Usage(format!(
                    "--members has no address for {id}; it must list every server, including this one"
                )));
            }
            check_members(&server.members, server.servers.is_some())?;
            let config = ServerConfig {
                cluster: key(&server.node)?,
                server: id,
                servers: server.servers.unwrap_or(server.members.len() as u16),
                places: ServerAddresses::from_iter(server.members).into(),
                balancer: server.balancer,
                dir: server.node.dir.clone(),
                first_leader: server.first_leader,
                seed: server.seed,
                on_damage: match server.on_damage {
                    OnDamageArg::Repair => OnDamage::Repair,
                    OnDamageArg::Stop => OnDamage::Stop,
                },
                mode: server.mode,
            };
            (server.node, NodeKind::Server(config))
        }
        NodeCommand::Balancer(balancer) => {
            let config = BalancerConfig {
                cluster: key(&balancer.node)?,
                listen: balancer.listen,
                servers: balancer.servers,
                dir: balancer.node.dir.clone(),
            };
            (balancer.node, NodeKind::Balancer(config))
        }
        NodeCommand::Client(client) => {
            let config = ClientConfig {
                cluster: key(&client.node)?,
                name: client.name,
                client: client.id.map(ClientId),
                balancer: client.balancer,
                dir: client.node.dir.clone(),
                work: client.load.map_or(ClientWork::Scripted, ClientWork::Load),
            };
            (client.node, NodeKind::Client(config))
        }
    };
    Ok(NodeRequest {
        dir: node.dir,
        parent: node.die_with_parent,
        kind,
    })
}

fn key(node: &NodeArgs) -> Result<ClusterKey, SecretError> {
    let secret = node.secret.as_deref().map(read_secret);
    Ok(ClusterKey {
        id: node.cluster,
        secret: secret.transpose()?,
    })
}

/// Sets an owner-only umask if the cluster has a secret. Otherwise a listening node warns that it is open.
fn apply_privacy(kind: &NodeKind) {
    let (listens, cluster) = match kind {
        NodeKind::Server(config) => (true, config.cluster),
        NodeKind::Balancer(config) => (true, config.cluster),
        NodeKind::Client(config) => (false, config.cluster),
        NodeKind::Companion(_) => return,
    };
    if cluster.secret.is_some() {
        umask(Mode::S_IRWXG | Mode::S_IRWXO);
    } else if listens {
        note(
            "this cluster has no secret: anyone who can reach its ports and knows its id can read and join \
             it; `--secret FILE` enables authentication",
        );
    }
}

fn companion_request(args: CompanionArgs) -> NodeRequest {
    let mut command = args.command.into_iter();
    NodeRequest {
        dir: args.dir,
        parent: args.die_with_parent,
        kind: NodeKind::Companion(Companion {
            program: command.next().unwrap_or_default(),
            arguments: command.collect(),
        }),
    }
}

/// Checks that the servers are s1 to sN, each exactly once. After membership changes, gaps are allowed.
fn check_members(members: &[(ServerId, SocketAddr)], has_changed: bool) -> Result<(), Failure> {
    let mut listed: Vec<ServerId> = members.iter().map(|(server, _)| *server).collect();
    listed.sort_unstable();
    let mut numbered = (1..).map(ServerId).zip(&listed);
    let is_valid = match has_changed {
        true => listed.windows(2).all(|two| two[0] < two[1]),
        false => numbered.all(|(id, &member)| id == member),
    };
    if is_valid {
        return Ok(());
    }
    let listed: Vec<String> = listed.iter().map(ServerId::to_string).collect();
    Err(Failure::Usage(format!(
        "--members lists {}; a cluster of {} has s1 to s{}, each of them once; if the membership has changed, \
         give the initial number of servers with --servers",
        listed.join(", "),
        listed.len(),
        listed.len()
    )))
}

pub fn node(request: NodeRequest) -> Result<Exit, Failure> {
    close_inherited();
    if let Some(bug) = planted_bug()? {
        planted::plant_in_process(bug).map_err(|error| Failure::Usage(error.to_string()))?;
    }
    apply_privacy(&request.kind);
    std::fs::create_dir_all(&request.dir)
        .map_err(|error| Failure::file("make", &request.dir, error))?;
    // Ignore errors: on a file system without locks, PIDs have to suffice.
    let _in_use = lock_dir(&request.dir);
    if let Some(parent) = request.parent {
        die_with_parent(parent).map_err(|error| Failure::Cluster(error.to_string()))?;
    }
    match request.kind {
        NodeKind::Server(config) => io::run_server(config),
        NodeKind::Balancer(config) => io::run_balancer(config),
        NodeKind::Client(config) => io::run_client(config),
        NodeKind::Companion(companion) => return Err(companion.exec()),
    }
    .map_err(|error| Failure::Cluster(error.to_string()))?;
    Ok(Exit::Success)
}

/// The bug that the environment plants in the chat's nodes.
pub(super) fn planted_bug() -> Result<Option<Bug>, Failure> {
    let (true, Some(name)) = (planted::AVAILABLE, std::env::var_os(PLANTED_BUG_VAR)) else {
        return Ok(None);
    };
    let usage = |error: UnknownBug| Failure::Usage(format!("{PLANTED_BUG_VAR}: {error}"));
    name.to_string_lossy().parse().map(Some).map_err(usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(servers: &[u16]) -> Vec<(ServerId, SocketAddr)> {
        let address: SocketAddr = ([127, 0, 0, 1], 7001).into();
        servers.iter().map(|&id| (ServerId(id), address)).collect()
    }

    #[test]
    fn members_are_numbered_without_holes_or_repeats() {
        assert!(check_members(&members(&[2, 1, 3]), false).is_ok());
        for invalid in [&[1, 2, 9][..], &[1, 1, 2], &[0, 1, 2], &[2, 3]] {
            assert!(
                check_members(&members(invalid), false).is_err(),
                "{invalid:?}"
            );
        }
        assert!(check_members(&members(&[4, 1, 3]), true).is_ok());
        assert!(check_members(&members(&[1, 4, 4]), true).is_err());
        let error = check_members(&members(&[1, 2, 9]), false).expect_err("a hole");
        assert!(error.to_string().contains("s1, s2, s9"), "{error}");
    }
}
