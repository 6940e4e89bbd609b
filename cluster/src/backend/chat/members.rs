//! Adds, removes and replaces servers: their processes, disks and addresses. The servers agree on the membership change
//! themselves, at the request of [`crate::membership`].

use std::net::SocketAddr;
use std::path::Path;

use paxosctl_engine::under_test::{BackendError, ExpectedExit};
use paxosctl_faults::ServerId;
use paxosctl_node::io;
use paxosctl_node::members::ServerList;
use paxosctl_node::wal::DiskError;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::ChatBackend;
use super::log_snapshots::discard_snapshot;
use crate::membership::ServerEndpoints;
use crate::randomness::random_u64;

/// Prefix of a replaced WAL's directory, followed by a number.
const REPLACED_PREFIX: &str = "log.replaced-";

impl ChatBackend {
    /// A handle for sending requests to the servers.
    pub(super) fn doors(&mut self) -> ServerEndpoints {
        let nodes = self.nodes.iter_mut();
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

    /// Finds the additions that were unfinished when a stored cluster was stopped. A leader must have been elected.
    pub(super) fn find_joining(&mut self) {
        if self.spec.members == ServerList::founders(self.spec.servers).servers {
            return;
        }
        let view = self.doors().query(None);
        let leaders = (view.answers.iter()).filter(|report| report.status.is_leader());
        if let Some(leader) = leaders.max_by_key(|report| report.members.members.version) {
            self.joining.clone_from(&self.spec.members);
            (self.joining).retain(|&server| leader.members.members.voter(server).is_none());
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
            self.joining.insert(server);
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
        self.joining.remove(&server);
        self.distribute_addresses()
    }

    /// Moves the WAL of a server that is down aside, so that it restarts on an empty disk.
    pub(super) fn discard_log(&mut self, server: ServerId) -> Result<(), BackendError> {
        let name = server.to_string();
        let dir = self.spec.dir.join(&name);
        let discard = || {
            // A rollback of the new disk must not bring the old disk back.
            discard_snapshot(&dir)?;
            set_log_aside(&dir).map_err(|error| std::io::Error::other(error.reason))
        };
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
        let address = self.ports.allocate_one(&mut random);
        address.map_err(|error| BackendError(error.to_string()))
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
