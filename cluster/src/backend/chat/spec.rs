//! The specification of a chat cluster, and the command lines of its nodes.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

use paxosctl_engine::name::client_dir_name;
use paxosctl_engine::plan::{Cluster, Load};
use paxosctl_faults::ServerId;
use paxosctl_node::io::ServerAddresses;

use crate::ports::{FixedPorts, Ports};
use crate::process::{DIE_WITH_PARENT, NodeSpec};
use crate::state::{SECRET_FILE, SECRET_FLAG};

/// The balancer's node name.
pub const BALANCER: &str = "balancer";

/// Specification of a cluster of real processes.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterSpec {
    /// The cluster is, or was, formed with s1 … sN.
    pub servers: u16,
    /// The current member servers.
    pub members: BTreeSet<ServerId>,
    pub first_leader: Option<ServerId>,
    /// Clients that join before the cluster counts as ready, in this order.
    pub clients: Vec<String>,
    pub wishes: FixedPorts,
    /// Whether to snapshot the WALs when the cluster is ready, for rollback faults.
    pub keeps_copies: bool,
    /// Whether servers record their unsynced writes, so that a manual power loss can discard them.
    pub notes_unsynced: bool,
    /// The parent of the nodes' directories.
    pub dir: PathBuf,
    /// Cluster ID, which keeps these nodes from talking to another cluster's.
    pub cluster: u64,
    /// Seed for the election timeouts.
    pub seed: u64,
}

impl ClusterSpec {
    /// A new cluster with this many servers and no clients.
    pub fn new(servers: u16, dir: PathBuf, id: u64, seed: u64) -> ClusterSpec {
        ClusterSpec {
            servers,
            members: (1..=servers).map(ServerId).collect(),
            first_leader: None,
            clients: Vec::new(),
            wishes: FixedPorts::default(),
            keeps_copies: false,
            notes_unsynced: false,
            dir,
            cluster: id,
            seed,
        }
    }

    /// The cluster that a plan specifies.
    pub fn from_plan(cluster: &Cluster, dir: PathBuf, id: u64, seed: u64) -> ClusterSpec {
        // Make the path absolute, so that `ps` shows which run the nodes belong to.
        let dir = std::path::absolute(&dir).unwrap_or(dir);
        ClusterSpec {
            first_leader: cluster.first_leader,
            clients: cluster.clients.clone(),
            wishes: FixedPorts {
                balancer: cluster.balancer_port,
                first_server: cluster.server_port,
            },
            ..ClusterSpec::new(cluster.servers, dir, id, seed)
        }
    }

    pub fn balancer(&self, ports: &Ports) -> NodeSpec {
        let mut arguments = self.arguments("balancer", BALANCER);
        push(&mut arguments, "--listen", ports.balancer.to_string());
        push(&mut arguments, "--servers", self.servers.to_string());
        self.node(BALANCER, arguments, false)
    }

    pub fn server(&self, server: ServerId, addresses: &ServerAddresses, ports: &Ports) -> NodeSpec {
        let name = server.to_string();
        let mut arguments = self.arguments("server", &name);
        let members: Vec<String> = addresses
            .iter()
            .map(|(server, address)| format!("{server}={address}"))
            .collect();
        push(&mut arguments, "--id", server.0.to_string());
        push(&mut arguments, "--members", members.join(","));
        push(&mut arguments, "--servers", self.servers.to_string());
        push(&mut arguments, "--balancer", ports.balancer.to_string());
        if let Some(first) = self.first_leader {
            push(&mut arguments, "--first-leader", first.to_string());
        }
        // A different seed per server, or all would campaign at the same instant.
        let seed = self.seed.wrapping_add(u64::from(server.0));
        push(&mut arguments, "--seed", seed.to_string());
        self.node(&name, arguments, false)
    }

    pub fn client(&self, name: &str, ports: &Ports) -> NodeSpec {
        let mut arguments = self.arguments("client", name);
        push(&mut arguments, "--name", name.to_owned());
        push(&mut arguments, "--balancer", ports.balancer.to_string());
        self.node(name, arguments, true)
    }

    pub(crate) fn load_node(&self, name: &str, load: &Load, ports: &Ports) -> NodeSpec {
        let mut spec = self.client(name, ports);
        let json = serde_json::to_string(&load.to_chat_load()).expect("plain numbers are JSON");
        push(&mut spec.arguments, "--load", json);
        spec
    }

    fn node(&self, name: &str, arguments: Vec<OsString>, takes_commands: bool) -> NodeSpec {
        NodeSpec {
            name: name.to_owned(),
            arguments,
            dir: self.dir.join(client_dir_name(name)),
            takes_commands,
        }
    }

    /// The arguments that every node has.
    fn arguments(&self, kind: &str, name: &str) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["node".into(), kind.into()];
        push(
            &mut arguments,
            "--dir",
            self.dir.join(client_dir_name(name)),
        );
        let cluster = format!("{:016x}", self.cluster);
        push(&mut arguments, "--cluster", cluster);
        push(&mut arguments, SECRET_FLAG, self.dir.join(SECRET_FILE));
        let parent = std::process::id().to_string();
        push(&mut arguments, DIE_WITH_PARENT, parent);
        arguments
    }
}

fn push(arguments: &mut Vec<OsString>, flag: &str, value: impl Into<OsString>) {
    arguments.push(flag.into());
    arguments.push(value.into());
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::Parser;
    use paxosctl_engine::plan::{Arrivals, Mix};

    use super::*;
    use crate::cli::{Cli, CliCommand, NodeCommand};

    fn spec() -> ClusterSpec {
        ClusterSpec {
            first_leader: Some(ServerId(2)),
            clients: vec!["ann".into()],
            ..ClusterSpec::new(3, "/run dir/nodes".into(), 0xab, 42)
        }
    }

    fn parse(spec: &NodeSpec) -> NodeCommand {
        let line = std::iter::once(OsString::from("paxosctl")).chain(spec.arguments.clone());
        match Cli::try_parse_from(line)
            .expect("our own arguments")
            .command
        {
            CliCommand::Node(node) => node,
            other => panic!("parsed as {other:?}"),
        }
    }

    #[test]
    fn node_arguments_round_trip() {
        let (spec, ports) = (spec(), Ports::for_tests(3));
        let NodeCommand::Balancer(balancer) = parse(&spec.balancer(&ports)) else {
            panic!("not a balancer");
        };
        assert_eq!((balancer.listen, balancer.servers), (ports.balancer, 3));
        assert_eq!(balancer.node.cluster, 0xab);
        let secret = Some("/run dir/nodes/secret".into());
        assert_eq!(balancer.node.secret, secret);
        assert_eq!(balancer.node.die_with_parent, Some(std::process::id()));

        let addresses = ports.addresses(&spec.members);
        let NodeCommand::Server(server) = parse(&spec.server(ServerId(3), &addresses, &ports))
        else {
            panic!("not a server");
        };
        assert_eq!(server.id, 3);
        assert_eq!(
            server.members,
            addresses.clone().into_iter().collect::<Vec<_>>()
        );
        assert_eq!(server.servers, Some(3));
        assert_eq!(server.balancer, ports.balancer);
        assert_eq!(server.first_leader, Some(ServerId(2)));
        assert_eq!(server.seed, 45);
        assert_eq!(server.node.dir, PathBuf::from("/run dir/nodes/s3"));

        let detached = NodeSpec {
            arguments: spec
                .server(ServerId(3), &addresses, &ports)
                .detached_arguments(),
            ..spec.server(ServerId(3), &addresses, &ports)
        };
        let NodeCommand::Server(server) = parse(&detached) else {
            panic!("not a server");
        };
        assert_eq!(server.node.die_with_parent, None);
        assert_eq!(server.balancer, ports.balancer);

        let load = Load {
            clients: 8,
            rate: Some(200.0),
            arrivals: Arrivals::Poisson,
            burst: None,
            mix: Mix::default(),
            kafka: Default::default(),
            watch: Default::default(),
            bytes: (32, 256),
            lasts: Duration::from_secs(40),
            seed: 9,
            work: None,
        };
        let NodeCommand::Client(client) = parse(&spec.load_node("load1", &load, &ports)) else {
            panic!("not a client");
        };
        assert_eq!(client.name, "load1");
        assert_eq!(client.id, None);
        let config = client.load.expect("a load");
        assert_eq!(config.pace.lasts, Duration::from_secs(40));
        assert_eq!((config.pace.sessions, config.pace.rate), (8, Some(200.0)));
    }
}
