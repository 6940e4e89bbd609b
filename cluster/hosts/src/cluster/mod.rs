//! The scenario API: a cluster of named hosts with fault injection, built on [`Host`], [`Network`] and [`Disk`].

mod builder;
mod error;
mod node;
mod partition;

use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nix::unistd::Pid;
use paxosctl_faults::host::{LostData, UnsyncedPolicy};
use tempfile::TempDir;

use crate::disk::Disk;
use crate::net::network::Network;
use crate::sandbox::host::Host;
pub use builder::ClusterBuilder;
pub use error::ClusterError;
use node::Node;
pub use partition::HostGroup;
use partition::LinkFaults;

type Result<T, E = ClusterError> = std::result::Result<T, E>;

/// Named hosts on a private network, for tests that read like their scenario.
///
/// The hosts have the addresses 10.0.0.1, 10.0.0.2 and so on, resolve each other by name, and each have a temporary
/// directory. Dropping the cluster kills every process and removes the directories.
///
/// Client threads and a fault-injecting thread can share a `&Cluster`. Every method that takes a host name fails with
/// [`ClusterError::UnknownHost`] if no host has that name.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    network: Network,
    link_faults: Mutex<LinkFaults>,
    /// The seed of the next power loss.
    next_seed: AtomicU64,
    timeout: Duration,
    /// Declared last, so that it is removed after the hosts have been killed.
    _temp_dir: Option<TempDir>,
}

impl Cluster {
    /// Starts hosts with these names and the default options.
    ///
    /// # Errors
    /// As for [`ClusterBuilder::start`].
    pub fn start(hosts: impl HostGroup) -> Result<Cluster> {
        Cluster::builder(hosts).start()
    }

    /// Returns a builder for a cluster of hosts with these names.
    pub fn builder(hosts: impl HostGroup) -> ClusterBuilder {
        ClusterBuilder::new(hosts)
    }

    /// Starts a service: a long-running program that [`Cluster::restart`] starts again. Its stdout and stderr go to the
    /// host's [log](Cluster::log).
    ///
    /// Only the program, arguments, environment variables and working directory of `command` are used. The working
    /// directory is relative to the host's [directory](Cluster::dir), which is also the default. Of the caller's
    /// environment only `PATH` is inherited.
    ///
    /// # Errors
    /// The host is down, or the program cannot be started.
    pub fn spawn(&self, host: &str, command: &Command) -> Result<Pid> {
        self.node(host)?.spawn(command)
    }

    /// Runs a program to completion and returns its stdout and stderr, interleaved. `command` is interpreted as in
    /// [`Cluster::spawn`].
    ///
    /// # Errors
    /// The host is down, or the program cannot be started, fails, or exceeds the timeout and is killed.
    pub fn run(&self, host: &str, command: &Command) -> Result<String> {
        self.node(host)?.run(command, self.timeout)
    }

    /// Waits until a TCP port accepts connections at the host's address. It is probed from inside the host, so partitions
    /// do not matter.
    ///
    /// # Errors
    /// The host is down, a service fails, all processes exit, or the timeout expires. The error quotes the host's log.
    pub fn wait_for_port(&self, host: &str, port: u16) -> Result<()> {
        self.node(host)?.wait_for_port(port, self.timeout)
    }

    /// Opens a TCP connection from inside host `from` to a port of host `to`, which may be the same host. The cluster's
    /// timeout applies to connecting, and is the stream's read and write timeout.
    ///
    /// Other operations on `from` block until the attempt ends.
    ///
    /// # Errors
    /// `from` is down, or the connection is refused or times out.
    pub fn connect(&self, from: &str, to: &str, port: u16) -> Result<TcpStream> {
        let address = SocketAddrV4::new(self.address(to)?, port);
        let connected = self.node(from)?.with_host(|host| {
            let stream = host.connect(address, self.timeout)?;
            stream.set_read_timeout(Some(self.timeout))?;
            stream.set_write_timeout(Some(self.timeout))?;
            Ok(stream)
        })?;
        connected.map_err(ClusterError::io(format!(
            "connect from `{from}` to `{to}:{port}`"
        )))
    }

    /// Kills all processes of a host with SIGKILL, and leaves it down until [`Cluster::restart`]. Its directory keeps all
    /// writes, synced or not.
    ///
    /// # Errors
    /// The host is already down.
    pub fn kill(&self, host: &str) -> Result<()> {
        self.node(host)?.kill()
    }

    /// Boots a host again, after killing it if it is up, and starts its services in their original order. It keeps its
    /// address and directory. Follow this with [`Cluster::wait_for_port`].
    ///
    /// # Errors
    /// The host or a service cannot be started; the host then stays down.
    pub fn restart(&self, host: &str) -> Result<()> {
        self.node(host)?.restart(&self.network)
    }

    /// Stops all processes of a host with SIGSTOP. Its connections stay open, and new ones are still accepted into the
    /// listen backlog.
    ///
    /// # Errors
    /// The host is down.
    pub fn pause(&self, host: &str) -> Result<()> {
        self.node(host)?.with_host(Host::pause)
    }

    /// Continues all processes of a host with SIGCONT.
    ///
    /// # Errors
    /// The host is down.
    pub fn resume(&self, host: &str) -> Result<()> {
        self.node(host)?.with_host(Host::resume)
    }

    /// Cuts a host's power, and returns what its disk lost. `keep` selects which unsynced writes survive. Peers receive no
    /// FIN or RST. The host, which may have been killed before, stays down until [`Cluster::restart`].
    ///
    /// # Errors
    /// The cluster was built without [`ClusterBuilder::disks`], or the host's directory cannot be rewritten.
    pub fn power_loss(&self, host: &str, keep: UnsyncedPolicy) -> Result<LostData> {
        let (node, disk) = (self.node(host)?, self.disk(host)?);
        let seed = self.next_seed.fetch_add(1, Ordering::Relaxed);
        let lost = self.silenced(host, || {
            node.while_down(|| disk.lose_unsynced(seed, keep, false))
        })?;
        lost.map_err(ClusterError::io(format!(
            "discard the unsynced writes of `{host}`"
        )))
    }

    /// Returns the names of all hosts, in the order of their addresses.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(|node| node.spec.name.as_str())
    }

    /// Returns the IP address of a host.
    pub fn address(&self, host: &str) -> Result<Ipv4Addr> {
        Ok(self.node(host)?.spec.address)
    }

    /// Returns the data directory of a host. The path is valid both inside and outside the host.
    pub fn dir(&self, host: &str) -> Result<&Path> {
        Ok(&self.node(host)?.spec.dir)
    }

    /// Returns the stdout and stderr of a host's services so far, across restarts.
    pub fn log(&self, host: &str) -> Result<String> {
        self.node(host)?.log()
    }

    /// Returns the disk of a host, for disk faults other than power loss.
    ///
    /// # Errors
    /// The cluster was built without [`ClusterBuilder::disks`].
    pub fn disk(&self, host: &str) -> Result<&Disk> {
        let disk = self.node(host)?.spec.disk.as_ref();
        disk.ok_or_else(|| ClusterError::NoDisk(host.to_owned()))
    }

    /// Returns the underlying [`Host`], for signals and clock skew. A restart replaces it. Exits that the caller takes with
    /// [`Host::ended`] are not seen by [`Cluster::wait_for_port`].
    ///
    /// # Errors
    /// The host is down.
    pub fn host(&mut self, host: &str) -> Result<&mut Host> {
        let index = self.index(host)?;
        self.nodes[index].host_mut()
    }

    /// Returns the underlying [`Network`], for its packet counters. Add rules with [`Cluster::add_rule`]: the cluster
    /// overwrites a table that was set directly.
    pub fn network(&self) -> &Network {
        &self.network
    }

    fn node(&self, host: &str) -> Result<&Node> {
        Ok(&self.nodes[self.index(host)?])
    }

    fn index(&self, host: &str) -> Result<usize> {
        let index = self.names().position(|name| name == host);
        index.ok_or_else(|| ClusterError::UnknownHost {
            host: host.to_owned(),
            known: self.names().map(str::to_owned).collect(),
        })
    }
}
