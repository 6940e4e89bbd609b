//! Launch specifications of etcd members, derived from the built-in description. The addresses are remapped here,
//! because the description's fixed ports assume that each server has its own host, as in a plan.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use paxosctl_engine::system::{Host, Placeholders, ReadinessProbe, builtin};
use paxosctl_engine::workload::Model;
use serde::{Deserialize, Serialize};

use super::Program;
use crate::process::{DIE_WITH_PARENT, NodeSpec};

/// Members log only errors, so that logging does not affect the measurement.
const QUIET: &str = "--logger zap --log-level error --log-outputs stderr";

/// A member's client address and readiness probe.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// Arguments with which paxosctl probes whether the member is ready.
    ready: Vec<String>,
}

impl Endpoint {
    pub fn is_ready(&self) -> bool {
        let mut probe = Command::new("/proc/self/exe");
        probe.args(&self.ready).stdin(Stdio::null());
        probe.output().is_ok_and(|output| output.status.success())
    }
}

/// Returns each member's launch specification and endpoint. Processes are named `prefix` plus a number, and listen on the
/// given client and peer addresses.
pub fn members(
    program: &Program,
    prefix: &str,
    dir: &Path,
    clients: &[SocketAddr],
    peers: &[SocketAddr],
) -> Vec<(NodeSpec, Endpoint)> {
    let etcd = builtin("etcd").and_then(|etcd| etcd.description().ok());
    let etcd = etcd.expect("the description is built in, and sound");
    // The name stands in for the IP address until the port shows which address is meant.
    let host = |number| {
        // The member list of a description has only the servers with these names.
        let name = format!("s{number}");
        Host {
            ip: name.clone(),
            name,
        }
    };
    let hosts: Vec<Host> = (1..=clients.len()).map(host).collect();
    let remapped = hosts.iter().zip(clients.iter().zip(peers));
    let remapped = remapped.flat_map(|(host, (client, peer))| {
        [(2379, client), (2380, peer)].map(|(port, to)| (format!("{}:{port}", host.ip), to))
    });
    let remapped: Vec<(String, &SocketAddr)> = remapped.collect();

    let member = |(index, (host, client)): (usize, (&Host, &SocketAddr))| {
        let name = format!("{prefix}{}", index + 1);
        let dir = dir.join(&name);
        let placeholders = Placeholders {
            takes_shortcuts: false,
            only: None,
            absent: &[],
            newcomers: &[],
            uses_names: false,
            description: &etcd,
            servers: &hosts,
            node: host,
            dir: &dir.display().to_string(),
            own: None,
            concurrency: 1,
            workload: Model::default(),
            secret: &|_| None,
        };
        let fill = |arg: &String| {
            // The description may use loopback, since it assumes one member per host.
            let arg = placeholders.expand(&arg.replace("127.0.0.1", "{ip}"));
            let arg = arg.expect("etcd needs no secret");
            let to = |arg: String, (from, to): &(String, &SocketAddr)| {
                arg.replace(from, &to.to_string())
            };
            remapped.iter().fold(arg, to)
        };
        let server_spec = etcd.server_spec(&host.name);
        let start = server_spec
            .start
            .iter()
            .flat_map(|start| &start.command.0[1..]);
        let ready = server_spec.ready.iter().flat_map(|ready| match ready {
            ReadinessProbe::Run(command) => &command.0[1..],
            _ => unreachable!("etcd is asked in its own language"),
        });
        let parent = std::process::id().to_string();
        let mut arguments = Vec::from(["node", "companion", "--dir"].map(Into::into));
        arguments.extend([dir.clone().into(), DIE_WITH_PARENT.into(), parent.into()]);
        arguments.extend(["--".into(), program.0.clone().into()]);
        arguments.extend(start.map(fill).map(Into::into));
        arguments.extend(QUIET.split(' ').map(Into::into));
        let endpoint = Endpoint {
            address: *client,
            ready: ready.map(fill).collect(),
        };
        let spec = NodeSpec {
            name,
            arguments,
            dir,
            takes_commands: false,
        };
        (spec, endpoint)
    };
    hosts.iter().zip(clients).enumerate().map(member).collect()
}
