//! Adds, removes and replaces servers: their processes, disks and addresses. The servers agree on the membership change
//! themselves, at the request of [`crate::program::membership`].

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::under_test::{Action, BackendError, ExpectedExit, NodeChange};
use paxosctl_node::ids::Slot;
use paxosctl_node::io;
use paxosctl_node::wal::DiskError;
use paxosctl_tables::ServerId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::ChatBackend;
use super::node::Node;
use super::reconfig_retry::PendingReconfig;
use crate::program::clock::monotonic;
use crate::program::membership::{MembershipGoal, ServerEndpoints};
use crate::program::process::wait::ProcessMonitor;
use crate::program::randomness::random_u64;

/// Prefix of a replaced WAL's directory, followed by a number.
const REPLACED_PREFIX: &str = "log.replaced-";

impl ChatBackend {
    /// Requests a membership change until it is complete, and returns the slot from which it takes effect.
    ///
    /// # Errors
    /// The last progress message, if it stayed the same for `timeout` or the command was interrupted. `report` gets each
    /// new progress message.
    pub fn reconfigure(
        &mut self,
        wanted: MembershipGoal,
        timeout: Duration,
        report: &mut dyn FnMut(&str),
    ) -> Result<Slot, String> {
        let mut reconfig = PendingReconfig::new(wanted);
        let mut from = None;
        loop {
            let last = reconfig.progress.clone();
            let changed = self.wait_until(monotonic() + timeout, |target| {
                from = target.advance_reconfig(&mut reconfig);
                from.is_some() || reconfig.progress != last || target.interrupt.is_set()
            });
            match from {
                Some(from) => return Ok(from),
                None if !changed || self.interrupt.is_set() => return Err(reconfig.progress),
                None => report(&reconfig.progress),
            }
        }
    }

    /// A handle for sending requests to the servers.
    pub fn doors(&mut self) -> ServerEndpoints {
        let nodes = self.nodes.iter_mut();
        // A server that exited may have been restarted by another command.
        let paused = nodes.filter_map(|node| {
            let server = node.name().parse().ok()?;
            node.is_paused().then_some(server)
        });
        ServerEndpoints {
            paused: paused.collect(),
            key: self.key,
            hosts: self.runtime.hosts().cloned(),
            places: self.addresses.clone(),
        }
    }

    /// Starts a joining server unless it is running, and returns when it is ready. All others learn its address first,
    /// or they would reject it.
    ///
    /// # Errors
    /// The server does not start.
    pub fn start_server(&mut self, server: ServerId) -> Result<(), BackendError> {
        self.announce(server)?;
        let name = server.to_string();
        let change = match self.find(&name) {
            Some(node) => {
                if !node.is_down() {
                    return Ok(());
                }
                // A server that left earlier is returning.
                node.ending = ExpectedExit::Asked;
                self.complete(&Action::Start { nodes: vec![name] }).pop()
            }
            None => {
                let spec = self.spec.server(server, &self.addresses, &self.ports);
                self.launch(spec)?;
                self.await_started(&name)
            }
        };
        match change {
            Some(NodeChange::Nothing { reason, .. }) => {
                Err(BackendError(format!("{server} is not running: {reason}")))
            }
            _ => Ok(()),
        }
    }

    /// Gives a server an address unless it has one, and sends it to all nodes.
    pub(super) fn announce(&mut self, server: ServerId) -> Result<(), BackendError> {
        if !self.addresses.contains_key(&server) {
            let known = self.ports.servers.get(usize::from(server.0) - 1);
            let address = match known {
                Some(address) => *address,
                None => self.allocate_address()?,
            };
            self.addresses.insert(server, address);
        }
        self.distribute_addresses()
    }

    /// Makes all nodes forget a server that has left and exited.
    pub(super) fn forget(&mut self, server: ServerId) -> Result<(), BackendError> {
        // The exit is judged by what was asked of the process, so it is handled before that changes.
        self.pump();
        if let Some(node) = self.find(&server.to_string()) {
            node.ending = ExpectedExit::InOrder;
        }
        self.addresses.remove(&server);
        self.distribute_addresses()
    }

    /// Moves the WAL of a server that is down aside, so that it restarts on an empty disk.
    pub(super) fn discard_log(&mut self, server: ServerId) -> Result<(), BackendError> {
        let name = server.to_string();
        let dir = self.spec.dir.join(&name);
        let discard = || set_log_aside(&dir).map_err(|error| std::io::Error::other(error.reason));
        let discarded = match self.runtime.hosts() {
            Some(hosts) => hosts.change_files(&name, discard),
            None => discard(),
        };
        discarded.map_err(|error| {
            BackendError(format!(
                "cannot move the log in {} aside: {error}",
                dir.display()
            ))
        })
    }

    fn allocate_address(&mut self) -> Result<SocketAddr, BackendError> {
        let seed = random_u64().map_err(|error| BackendError(error.to_string()))?;
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let address = self.ports.allocate_one(&self.addresses, &mut random);
        address.map_err(|error| BackendError(error.to_string()))
    }

    /// Stops a server that is no longer a member, and makes all others forget its address.
    ///
    /// # Errors
    /// The server does not exit.
    pub fn retire_server(&mut self, server: ServerId) -> Result<Vec<NodeChange>, BackendError> {
        let changes = self.stop_or_kill(server)?;
        self.forget(server)?;
        Ok(changes)
    }

    /// Stops a server and moves its WAL aside, so that it restarts on an empty disk.
    ///
    /// # Errors
    /// The server does not exit, or its directory cannot be changed.
    pub fn empty_disk(&mut self, server: ServerId) -> Result<Vec<NodeChange>, BackendError> {
        let changes = self.stop_or_kill(server)?;
        self.discard_log(server)?;
        Ok(changes)
    }

    /// Stops a server gracefully, or kills it if that fails.
    fn stop_or_kill(&mut self, server: ServerId) -> Result<Vec<NodeChange>, BackendError> {
        let names = [server.to_string()];
        let is_up = |target: &mut ChatBackend| {
            let node = target.find(&names[0]);
            node.is_some_and(|node| !node.is_down())
        };
        let mut changes = Vec::new();
        // A paused server does not handle SIGTERM.
        if is_up(self) && !self.find(&names[0]).is_some_and(Node::is_paused) {
            changes = self.complete(&Action::Stop {
                nodes: names.to_vec(),
            });
        }
        if is_up(self) {
            changes = self.complete(&Action::Kill {
                nodes: names.to_vec(),
            });
        }
        match is_up(self) {
            true => Err(BackendError(format!("{server} did not exit"))),
            false => Ok(changes),
        }
    }

    /// Sends every node the servers' addresses. Nodes load them with their link rules, and acknowledge by the rules'
    /// generation. A node that is late blocks nothing: it loads them when it can.
    fn distribute_addresses(&mut self) -> Result<(), BackendError> {
        self.links.generation += 1;
        self.distribute_links(ChatBackend::write_tables).map(drop)
    }
}

/// Durably renames the WAL in a server's directory, if there is one.
fn set_log_aside(dir: &Path) -> Result<(), DiskError> {
    match dir.join("log").exists() {
        true => io::set_log_aside(dir, REPLACED_PREFIX).map(drop),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_log_that_was_replaced_is_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        set_log_aside(dir.path()).expect("there is none");
        for number in 1..=2 {
            fs::create_dir(dir.path().join("log")).expect("a log");
            set_log_aside(dir.path()).expect("set aside");
            assert!(!dir.path().join("log").exists());
            assert!(dir.path().join(format!("log.replaced-{number}")).is_dir());
        }
    }
}
