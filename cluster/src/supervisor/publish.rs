//! A TCP proxy from ports on the machine's loopback interface to the nodes of a cluster. The ports are bound only to loopback, and
//! listen only while their servers do.
//!
//! The proxy connects from a host of its own, so its packets cross the switch like those of any client, and link faults
//! apply to them. A reset is passed on as a reset, and a connection attempt into a partition hangs.
//!
//! The kernel completes a handshake before the proxy learns of it. So a port can refuse a connection only by having no
//! listener, and the supervisor opens and closes the listeners to mirror the nodes.

use std::collections::BTreeSet;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use nix::libc;
use nix::sys::socket::{Shutdown, setsockopt, shutdown, sockopt};
use paxosctl_faults::link::{LinkFault, PacketPorts, Rule};
use paxosctl_hosts::internal::address_of;
use paxosctl_hosts::{Host, HostSpec, Network};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::reserved_port::ReservedPort;
use crate::backend::external::{ExternalBackend, PUBLISHED_BLOCK, PublishRequest, PublishTarget};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::process::nth_address;
use crate::sync_util::lock;

/// The name under which faults select the published connections, as a client.
pub const PUBLISHED_CLIENT: &str = "published";
/// The pause after a poll, as a multiple of its duration. It limits the CPU time while connections come and go.
const POLL_PAUSE_FACTOR: u32 = 20;
/// The interval of polls while the numbers of sockets stay the same, as they do when one closes and another opens.
const QUIET_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Pause after `accept` failed, which usually means that no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A node's port and the loopback address that leads to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortMapping {
    pub node: String,
    pub port: u16,
    pub address: SocketAddr,
}

/// The running proxy. Dropping it closes its ports and connections.
#[derive(Debug)]
pub struct Publisher {
    pub mappings: Vec<PortMapping>,
    /// The link rules in force.
    pub(super) rules: Vec<Rule>,
    routes: Vec<Route>,
    /// The nodes that have routes.
    nodes: BTreeSet<String>,
    /// The nodes' socket counts at the latest [`Publisher::sync`].
    socket_counts: Vec<Option<u32>>,
    next_poll: Duration,
    host: Arc<Mutex<Host>>,
    runtime: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// A loopback port and its target. It has a listener only while the target accepts connections.
#[derive(Debug)]
struct Route {
    target: PublishTarget,
    port: ReservedPort,
    listener: Option<Arc<TcpListener>>,
}

impl Publisher {
    /// Publishes the description's ports and the requested ones. Returns `None` if there are none.
    ///
    /// # Errors
    /// No port is free, or the proxy's host or thread cannot be started.
    pub fn start(
        cluster: &ExternalBackend,
        requests: &[PublishRequest],
    ) -> Result<Option<Publisher>, Failure> {
        let targets = cluster.nodes().publish_targets(requests);
        if targets.is_empty() {
            if !requests.is_empty() {
                note(
                    "warning: no server listens on a TCP port that other hosts can reach, so nothing is published",
                );
            }
            return Ok(None);
        }
        let started = Publisher::serve(cluster, &targets);
        let failed = |error| Failure::Cluster(format!("cannot publish ports: {error}"));
        started.map(Some).map_err(failed)
    }

    fn serve(cluster: &ExternalBackend, targets: &[PublishTarget]) -> io::Result<Publisher> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (mut mappings, mut routes) = (Vec::new(), Vec::new());
        for (target, port) in targets.iter().zip(bind_all(targets)?) {
            mappings.push(PortMapping {
                node: target.node.clone(),
                port: target.address.port(),
                address: port.address,
            });
            routes.push(Route {
                target: target.clone(),
                port,
                listener: None,
            });
        }
        // No node's name starts with a dot.
        let dir = cluster.dir().join(".published");
        private_fs::make_dir(&dir)?;
        let spec = HostSpec::new(PUBLISHED_CLIENT, nth_address(PUBLISHED_BLOCK, 0), &dir);
        let host = Host::start(cluster.network(), &spec).map_err(io::Error::other)?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let run = move || drop(runtime.block_on(stopped));
        let mut publisher = Publisher {
            mappings,
            rules: Vec::new(),
            routes,
            nodes: targets.iter().map(|target| target.node.clone()).collect(),
            socket_counts: Vec::new(),
            next_poll: Duration::ZERO,
            host: Arc::new(Mutex::new(host)),
            runtime: handle,
            running: Some((stop, Builder::new().name("publish".into()).spawn(run)?)),
        };
        publisher.sync(cluster);
        Ok(publisher)
    }

    /// Follows nodes that open or close a port by themselves.
    pub(super) fn poll(&mut self, cluster: &ExternalBackend) {
        let began = monotonic();
        let has_changed = || cluster.nodes().socket_counts(&self.nodes) != self.socket_counts;
        if began >= self.next_poll + QUIET_POLL_INTERVAL || began >= self.next_poll && has_changed()
        {
            self.sync(cluster);
            self.next_poll = monotonic() + (monotonic() - began) * POLL_PAUSE_FACTOR;
        }
    }

    /// Makes each port refuse connections if its node does not listen or a rule refuses them, and accept them otherwise.
    pub(super) fn sync(&mut self, cluster: &ExternalBackend) {
        self.socket_counts = cluster.nodes().socket_counts(&self.nodes);
        let listeners = cluster.nodes().listeners(&self.nodes);
        let _context = self.runtime.enter();
        for Route {
            target,
            port,
            listener,
        } in &mut self.routes
        {
            let accepts = listeners.contains(&(&target.node, target.address.port()))
                && !self.rules.iter().any(|rule| refuses_all(rule, target));
            if !accepts && let Some(listener) = listener.take() {
                // This takes effect at once, and ends the accept loop.
                let _ = shutdown(listener.as_raw_fd(), Shutdown::Both);
            } else if accepts && listener.is_none() {
                let Ok(opened) = port.listen().and_then(TcpListener::from_std) else {
                    // The next poll tries again.
                    self.socket_counts.clear();
                    continue;
                };
                let opened = Arc::clone(listener.insert(Arc::new(opened)));
                let (network, host) = (cluster.network().clone(), Arc::clone(&self.host));
                tokio::spawn(accept_loop(opened, target.clone(), network, host));
            }
        }
    }
}

/// Whether a rule refuses every connection of the proxy to this target.
fn refuses_all(rule: &Rule, target: &PublishTarget) -> bool {
    rule.what == LinkFault::Refuse
        && rule.probability >= 1.0
        && ["*", PUBLISHED_CLIENT].contains(&rule.from.as_str())
        && ["*", &target.node].contains(&rule.to.as_str())
        && PacketPorts::Listener(target.address.port()).is_selected_by(&rule.ports)
}

impl Drop for Publisher {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// Reserves one port per target. Fixed ports go first, so that no free port that the kernel picks takes their place.
fn bind_all(targets: &[PublishTarget]) -> io::Result<Vec<ReservedPort>> {
    let bind = ReservedPort::bind;
    let fixed: Vec<_> = targets
        .iter()
        .map(|target| target.host_port.map(|port| (port, bind(port))))
        .collect();
    let ports = targets.iter().zip(fixed).map(|(target, fixed)| match fixed {
        None => bind(0),
        Some((_, Ok(port))) => Ok(port),
        Some((wanted, Err(error))) => {
            let port = bind(0)?;
            note(&format!(
                "warning: cannot bind 127.0.0.1:{wanted}: {error}; port {} of {} is published at {} instead",
                target.address.port(),
                target.node,
                port.address
            ));
            Ok(port)
        }
    });
    ports.collect()
}

async fn accept_loop(
    listener: Arc<TcpListener>,
    to: PublishTarget,
    network: Network,
    host: Arc<Mutex<Host>>,
) {
    loop {
        let mut client = match listener.accept().await {
            Ok((client, _)) => client,
            // The listener was shut down.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => return,
            Err(_) => {
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        // A fault may have given the node a new address.
        let ip = address_of(&network, &to.node).unwrap_or(*to.address.ip());
        let server = lock(&host).begin_connect(SocketAddrV4::new(ip, to.address.port()));
        tokio::spawn(async move {
            match server.and_then(TcpStream::from_std) {
                Ok(mut server) => {
                    if relay(&mut client, &mut server).await.is_err() {
                        reset(client);
                        reset(server);
                    }
                }
                Err(_) => reset(client),
            }
        });
    }
}

/// Waits for the connection to the server, then copies both ways until both sides have closed.
async fn relay(client: &mut TcpStream, server: &mut TcpStream) -> io::Result<()> {
    server.writable().await?;
    if let Some(error) = server.take_error()? {
        return Err(error);
    }
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(client, server)
        .await
        .map(drop)
}

/// Closes a connection with RST instead of FIN.
fn reset(stream: TcpStream) {
    let at_once = libc::linger {
        l_onoff: 1,
        l_linger: 0,
    };
    let _ = setsockopt(&stream, sockopt::Linger, &at_once);
}
