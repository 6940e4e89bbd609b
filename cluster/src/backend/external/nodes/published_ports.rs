//! Selects the ports that `up` publishes: those of the description, and those of `--publish`. Also finds out
//! which of them have a listener.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};

use paxosctl_engine::system::PublishedPort;

use super::Nodes;
use crate::backend::external::server::Server;

/// The `st` column of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// A value of `--publish`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublishRequest {
    /// Every port on which a server listens.
    Listening,
    Port(PublishedPort),
}

/// A node's port that is to be published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublishTarget {
    pub node: String,
    pub address: SocketAddrV4,
    /// The port on loopback. `None` for any free one.
    pub host_port: Option<u16>,
}

impl Nodes {
    /// The ports to publish. A host port that is given for all servers, or for a role, counts up from its first server.
    pub(crate) fn publish_targets(&self, requests: &[PublishRequest]) -> Vec<PublishTarget> {
        let common = &self.map.description.servers.options.publish;
        let servers = self.servers.iter().zip((0..).map(Some));
        let sidecars = self.sidecars.iter().map(|sidecar| (&sidecar.server, None));
        let mut targets: Vec<PublishTarget> = Vec::new();
        for (node, index) in servers.chain(sidecars) {
            let Some(ip) = self
                .map
                .node(&node.name)
                .and_then(|node| node.ip.parse().ok())
            else {
                continue;
            };
            let role = self.map.description.role_of(&node.name);
            let of_role = role
                .as_ref()
                .and_then(|role| self.map.description.only.get(&role.name));
            let of_role = of_role.map_or(&[][..], |settings| &settings.options.publish);
            let members = role.and_then(|role| self.map.layout.find(&role.name));
            let rank = members.and_then(|role| role.servers.iter().position(|it| *it == node.name));
            let offset = |port: &PublishedPort| match of_role.contains(port) {
                true => rank.map(|rank| rank as u16),
                false => index.filter(|_| common.contains(port)),
            };
            let own = node.spec.options.publish.iter().copied();
            let mut ports: Vec<_> = own.map(|port| (port, offset(&port))).collect();
            for request in requests.iter().filter(|_| index.is_some()) {
                if let PublishRequest::Port(port) = request {
                    ports.push((*port, index));
                }
            }
            if index.is_some() && requests.contains(&PublishRequest::Listening) {
                let listening = listening_ports(node.sandbox.host.init_pid(), ip).into_iter();
                ports.extend(listening.map(|port| (PublishedPort::new(None, port), None)));
            }
            for (port, offset) in ports {
                let target = PublishTarget {
                    node: node.name.clone(),
                    address: SocketAddrV4::new(ip, port.container),
                    host_port: port
                        .host
                        .and_then(|host| host.checked_add(offset.unwrap_or(0))),
                };
                let covers = |known: &PublishTarget| {
                    *known == target
                        || (known.address == target.address && target.host_port.is_none())
                };
                if !targets.iter().any(covers) {
                    targets.push(target);
                }
            }
        }
        targets
    }

    /// The ports on which the named nodes listen now. The kernel takes milliseconds for each node, because it walks the
    /// connection table of the whole machine.
    pub(crate) fn listeners(&self, names: &BTreeSet<String>) -> BTreeSet<(&str, u16)> {
        let mut listeners = BTreeSet::new();
        for node in self.named_nodes(names) {
            let ports = listening_ports(node.sandbox.host.init_pid(), node.sandbox.address);
            listeners.extend(ports.into_iter().map(|port| (node.name.as_str(), port)));
        }
        listeners
    }

    /// The numbers of TCP sockets of the named nodes, which are a cheap sign that [`Self::listeners`] has changed.
    pub(crate) fn socket_counts(&self, names: &BTreeSet<String>) -> Vec<Option<u32>> {
        let count = |pid: u32, file: &str| {
            let text = fs::read_to_string(format!("/proc/{pid}/net/{file}")).ok()?;
            // `TCP: inuse 3 orphan 0 …`
            let line = text.lines().find(|line| line.starts_with("TCP"))?;
            line.split(' ').nth(2)?.parse().ok()
        };
        let pids = self
            .named_nodes(names)
            .map(|node| node.sandbox.host.init_pid());
        pids.flat_map(|pid| [count(pid, "sockstat"), count(pid, "sockstat6")])
            .collect()
    }

    fn named_nodes(&self, names: &BTreeSet<String>) -> impl Iterator<Item = &Server> {
        self.all().filter(|node| names.contains(&node.name))
    }
}

/// The TCP ports that accept connections to `ip` in the network namespace of a process.
fn listening_ports(pid: u32, ip: Ipv4Addr) -> BTreeSet<u16> {
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/{pid}/net/{name}")));
    let lines = tables.iter().flatten().flat_map(|table| table.lines());
    lines
        .filter_map(parse_listener)
        .filter(|(address, _)| address.is_unspecified() || address.to_canonical() == ip)
        .map(|(_, port)| port)
        .collect()
}

/// Parses a line of `/proc/net/tcp` or `tcp6`. Addresses are printed as 32-bit words in host byte order.
fn parse_listener(line: &str) -> Option<(IpAddr, u16)> {
    let [_, local, _, LISTEN, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let (address, port) = local.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(octets) => Ipv4Addr::from(octets).into(),
        Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into(),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn listener_is_found_only_under_its_address() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let ports = |ip| listening_ports(std::process::id(), ip);
        assert!(ports(Ipv4Addr::LOCALHOST).contains(&port));
        assert!(!ports(Ipv4Addr::new(10, 77, 0, 1)).contains(&port));
    }
}
