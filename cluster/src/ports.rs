//! Allocates ports for nodes outside the kernel's ephemeral range, so that a node that is down keeps its port until it
//! returns.
//!
//! A reservation holds against the clusters of every user. If another program takes the port of a node that is down,
//! the node cannot listen again, and the run has no verdict.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixDatagram};

use paxosctl_faults::ServerId;
use paxosctl_node::io::ServerAddresses;
use rand::{Rng, RngExt};

use crate::exit::Failure;
use crate::process::NodeHosts;

/// Lower ports are left to well-known services.
const MIN_PORT: u16 = 10_000;
const MAX_ATTEMPTS: usize = 2_000;

/// The ports of one cluster, reserved against all other clusters until dropped.
#[derive(Debug)]
pub struct Ports {
    pub balancer: SocketAddr,
    /// Addresses of s1, s2, …
    pub servers: Vec<SocketAddr>,
    reservations: Reservations,
}

/// Port reservations, as abstract Unix sockets. Like ports, their names are shared by all users of a network namespace, and
/// the kernel releases them when the process exits.
#[derive(Debug, Default)]
struct Reservations(Vec<UnixDatagram>);

/// Ports that a plan specifies. The rest are allocated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FixedPorts {
    pub balancer: Option<u16>,
    /// The first server's port. The others use the following ports.
    pub first_server: Option<u16>,
}

impl FixedPorts {
    /// Whether the plan specifies this node's port.
    pub fn is_fixed(self, node: &str) -> bool {
        if node == "balancer" {
            self.balancer.is_some()
        } else {
            self.first_server.is_some()
        }
    }
}

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum PortError {
    #[error(
        "port {port}, which the plan sets for {node}, is in use; `ss -ltnp 'sport = :{port}'` shows the \
         process. Free the port, choose another, or remove the ports from the plan"
    )]
    Taken { port: u16, node: String },
    #[error("the plan gives {node} the port {port}, which is out of range")]
    TooHigh { port: u32, node: String },
    #[error("found no free port between {from} and {to} in {tries} tries")]
    NoneFree { from: u16, to: u16, tries: usize },
}

impl Ports {
    /// Allocates currently free loopback ports for a balancer and `servers` servers.
    ///
    /// # Errors
    /// A specified port is unavailable, or no port is free.
    pub fn choose(
        servers: u16,
        fixed: FixedPorts,
        random: &mut impl Rng,
    ) -> Result<Ports, PortError> {
        let ranges = ranges_outside(ephemeral_range());
        let mut reservations = Reservations::default();
        let mut named = Vec::new();
        named.push(("balancer".to_owned(), fixed.balancer.map(u32::from)));
        for index in 0..servers {
            let port = fixed
                .first_server
                .map(|first| u32::from(first) + u32::from(index));
            named.push((format!("s{}", index + 1), port));
        }
        // Reserve the specified ports first, so that none is allocated to another node.
        let mut ports = vec![0; named.len()];
        for (position, (node, requested)) in named.iter().enumerate() {
            let Some(requested) = *requested else {
                continue;
            };
            let port = u16::try_from(requested).map_err(|_| PortError::TooHigh {
                port: requested,
                node: node.clone(),
            })?;
            if !reservations.reserve(port) {
                return Err(PortError::Taken {
                    port,
                    node: node.clone(),
                });
            }
            ports[position] = port;
        }
        for port in ports.iter_mut().filter(|port| **port == 0) {
            *port = reservations.reserve_any(&ranges, random)?;
        }
        let at = |port: &u16| SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
        Ok(Ports {
            balancer: at(&ports[0]),
            servers: ports[1..].iter().map(at).collect(),
            reservations,
        })
    }

    /// The addresses of these servers.
    pub fn addresses(&self, servers: &BTreeSet<ServerId>) -> ServerAddresses {
        let address = |server: &ServerId| {
            let address = self.servers.get(usize::from(server.0) - 1);
            Some((*server, *address?))
        };
        servers.iter().filter_map(address).collect()
    }

    /// Allocates an address for a server added after the cluster started.
    ///
    /// # Errors
    /// No port is free.
    pub fn allocate_one(&mut self, random: &mut impl Rng) -> Result<SocketAddr, PortError> {
        let port = self
            .reservations
            .reserve_any(&ranges_outside(ephemeral_range()), random)?;
        Ok((Ipv4Addr::LOCALHOST, port).into())
    }

    fn unreserved(balancer: SocketAddr, servers: Vec<SocketAddr>) -> Ports {
        Ports {
            balancer,
            servers,
            reservations: Reservations::default(),
        }
    }

    /// The ports of nodes in isolated hosts, where no conflicts are possible.
    pub fn in_hosts(hosts: &NodeHosts, fixed: FixedPorts) -> Ports {
        let (balancer, servers) = hosts.addresses(fixed.balancer, fixed.first_server);
        Ports::unreserved(balancer, servers)
    }

    /// An empty placeholder.
    pub fn none() -> Ports {
        Ports::unreserved((Ipv4Addr::LOCALHOST, 0).into(), Vec::new())
    }

    /// Unchecked addresses, for command lines that are never run.
    #[cfg(test)]
    pub fn for_tests(servers: u16) -> Ports {
        Ports {
            balancer: SocketAddr::from((Ipv4Addr::LOCALHOST, 7000)),
            servers: (1..=servers)
                .map(|index| SocketAddr::from((Ipv4Addr::LOCALHOST, 7000 + index)))
                .collect(),
            reservations: Reservations::default(),
        }
    }

    /// The addresses on which another process listens, each with its intended node. Called when nodes exit at startup.
    pub fn stolen(&self) -> Vec<(String, SocketAddr)> {
        let servers = self
            .servers
            .iter()
            .enumerate()
            .map(|(index, address)| (format!("s{}", index + 1), *address));
        std::iter::once(("balancer".to_owned(), self.balancer))
            .chain(servers)
            .filter(|(_, address)| !is_free(address.port()))
            .collect()
    }
}

/// Whether a listener can be bound on the port at this moment.
fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

impl Reservations {
    /// Reserves a port, unless it is reserved already or in use.
    fn reserve(&mut self, port: u16) -> bool {
        let name = unix::SocketAddr::from_abstract_name(format!("paxosctl-port-{port}"));
        match name.and_then(|name| UnixDatagram::bind_addr(&name)) {
            // The probe comes second, because it would keep the port's owner from listening.
            Ok(reservation) if is_free(port) => {
                self.0.push(reservation);
                true
            }
            _ => false,
        }
    }

    fn reserve_any(
        &mut self,
        ranges: &[RangeInclusive<u16>],
        random: &mut impl Rng,
    ) -> Result<u16, PortError> {
        let total: u32 = ranges.iter().map(size).sum();
        let mut candidates = (0..MAX_ATTEMPTS).map(|_| nth(ranges, random.random_range(0..total)));
        candidates
            .find(|port| self.reserve(*port))
            .ok_or(PortError::NoneFree {
                from: ranges.first().map_or(0, |range| *range.start()),
                to: ranges.last().map_or(0, |range| *range.end()),
                tries: MAX_ATTEMPTS,
            })
    }
}

fn size(range: &RangeInclusive<u16>) -> u32 {
    u32::from(*range.end()) - u32::from(*range.start()) + 1
}

fn nth(ranges: &[RangeInclusive<u16>], mut index: u32) -> u16 {
    for range in ranges {
        if index < size(range) {
            // The index is less than the size of a `u16` range, so the cast is lossless.
            return range.start() + index as u16;
        }
        index -= size(range);
    }
    unreachable!("the index is below the total size of the ranges")
}

/// The kernel's ephemeral port range, for outgoing connections.
fn ephemeral_range() -> (u16, u16) {
    const DEFAULT_RANGE: (u16, u16) = (32_768, 60_999);
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut numbers = text.split_whitespace().map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(low)), Some(Ok(high))) if low <= high => (low, high),
        _ => DEFAULT_RANGE,
    }
}

/// The port ranges from the minimum up that are outside the ephemeral range. If too few remain, the ephemeral range is
/// used too.
fn ranges_outside((low, high): (u16, u16)) -> Vec<RangeInclusive<u16>> {
    const MIN_PORTS: u32 = 200;
    let mut ranges = Vec::new();
    if low > MIN_PORT {
        ranges.push(MIN_PORT..=low - 1);
    }
    if high < u16::MAX {
        ranges.push(high.max(MIN_PORT - 1) + 1..=u16::MAX);
    }
    if ranges.iter().map(size).sum::<u32>() < MIN_PORTS {
        ranges.clear();
        ranges.push(MIN_PORT..=u16::MAX);
    }
    ranges
}

impl From<PortError> for Failure {
    fn from(error: PortError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn ephemeral_ports_are_avoided() {
        assert_eq!(
            ranges_outside((32_768, 60_999)),
            [10_000..=32_767, 61_000..=65_535]
        );
        for (ephemeral, range) in [
            ((1_024, 60_999), 61_000..=65_535),
            ((32_768, 65_535), 10_000..=32_767),
            ((1_024, 65_535), 10_000..=65_535),
            ((1_024, 5_000), 10_000..=65_535),
        ] {
            assert_eq!(ranges_outside(ephemeral), [range]);
        }
    }

    #[test]
    fn nth_covers_every_port_in_the_ranges() {
        let ranges = [10..=12, 20..=21];
        let ports: Vec<u16> = (0..5).map(|index| nth(&ranges, index)).collect();
        assert_eq!(ports, [10, 11, 12, 20, 21]);
    }

    #[test]
    fn concurrent_clusters_get_different_ports() {
        // Same seed, so only the first cluster's reservations keep the ports apart.
        let choose = || {
            Ports::choose(5, FixedPorts::default(), &mut ChaCha8Rng::seed_from_u64(7))
                .expect("free ports")
        };
        let (first, second) = (choose(), choose());
        let all = |ports: &Ports| {
            let mut all = ports.servers.clone();
            all.push(ports.balancer);
            all
        };
        let mut both = all(&first);
        both.extend(all(&second));
        both.sort();
        both.dedup();
        assert_eq!(both.len(), 12);
        assert!(first.stolen().is_empty());
    }

    #[test]
    fn a_named_port_in_use_is_named() {
        let busy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("bind");
        let port = busy.local_addr().expect("address").port();
        let fixed = FixedPorts {
            balancer: Some(port),
            first_server: None,
        };
        let error = Ports::choose(3, fixed, &mut ChaCha8Rng::seed_from_u64(1)).expect_err("taken");
        assert_eq!(
            error,
            PortError::Taken {
                port,
                node: "balancer".into()
            }
        );
        assert!(error.to_string().contains(&format!("sport = :{port}")));
    }

    #[test]
    fn servers_past_the_last_port_are_refused() {
        let fixed = FixedPorts {
            balancer: None,
            first_server: Some(65_535),
        };
        let error =
            Ports::choose(2, fixed, &mut ChaCha8Rng::seed_from_u64(1)).expect_err("too high");
        assert_eq!(
            error,
            PortError::TooHigh {
                port: 65_536,
                node: "s2".into()
            }
        );
    }
}
