//! A TCP proxy from ports on the machine's loopback interface to the nodes of a cluster.
//!
//! The proxy connects from a host of its own, so its packets cross the switch like those of any client, and link faults
//! apply to them. A reset is passed on as a reset, and a connection attempt into a partition hangs.

use std::cell::RefCell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::rc::Rc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use paxosctl_hosts::internal::address_of;
use paxosctl_hosts::{Host, HostSpec, Network};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::{LocalSet, spawn_local};

use crate::backend::external::{ExternalBackend, PublishRequest, PublishTarget};
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::process::nth_address;

/// The name under which faults select the published connections, as a client.
pub const PUBLISHED_CLIENT: &str = "published";
/// Third octet of that client's address.
const ADDRESS_BLOCK: u8 = 96;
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
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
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
        let targets = cluster.publish_targets(requests);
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
        for (target, listener) in targets.iter().zip(bind_all(targets)?) {
            mappings.push(PortMapping {
                node: target.node.clone(),
                port: target.address.port(),
                address: listener.local_addr()?,
            });
            listener.set_nonblocking(true)?;
            let _context = runtime.enter();
            routes.push((tokio::net::TcpListener::from_std(listener)?, target.clone()));
        }
        // No node's name starts with a dot.
        let dir = cluster.dir().join(".published");
        private_fs::make_dir(&dir)?;
        let spec = HostSpec::new(PUBLISHED_CLIENT, nth_address(ADDRESS_BLOCK, 0), &dir);
        let host = Host::start(cluster.network(), &spec).map_err(io::Error::other)?;
        let network = cluster.network().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = Builder::new().name("publish".into()).spawn(move || {
            let (host, tasks) = (Rc::new(RefCell::new(host)), LocalSet::new());
            for (listener, to) in routes {
                tasks.spawn_local(accept_loop(listener, to, network.clone(), Rc::clone(&host)));
            }
            let _ = tasks.block_on(&runtime, stopped);
        })?;
        Ok(Publisher {
            mappings,
            running: Some((stop, thread)),
        })
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// Binds one listener per target. Fixed ports go first, so that no free port that the kernel picks takes their place.
fn bind_all(targets: &[PublishTarget]) -> io::Result<Vec<TcpListener>> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let fixed: Vec<_> = targets
        .iter()
        .map(|target| target.host_port.map(|port| (port, bind(port))))
        .collect();
    let listeners = targets.iter().zip(fixed).map(|(target, fixed)| match fixed {
        None => bind(0),
        Some((_, Ok(listener))) => Ok(listener),
        Some((wanted, Err(error))) => {
            let listener = bind(0)?;
            note(&format!(
                "warning: cannot bind 127.0.0.1:{wanted}: {error}; port {} of {} is published at {} instead",
                target.address.port(),
                target.node,
                listener.local_addr()?
            ));
            Ok(listener)
        }
    });
    listeners.collect()
}

async fn accept_loop(
    listener: tokio::net::TcpListener,
    to: PublishTarget,
    network: Network,
    host: Rc<RefCell<Host>>,
) {
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        // A fault may have given the node a new address.
        let ip = address_of(&network, &to.node).unwrap_or(*to.address.ip());
        let server = host
            .borrow_mut()
            .begin_connect(SocketAddrV4::new(ip, to.address.port()));
        spawn_local(async move {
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
