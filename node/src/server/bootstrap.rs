//! Forms a new cluster after every disk was emptied, if the members are no longer the founders.
//!
//! A log begins with the founders as its voters, and they may be gone. So the first listed member writes a log that
//! begins with a change to the listed members, and the others join by learning that log.
//!
//! It does so only if every listed server says that it is empty. The question carries a digest of all their
//! incarnations, so it is asked after each was first seen. A disk never becomes empty again under the same incarnation,
//! so all of them were empty at one moment, however late the answers arrive.

use std::collections::BTreeMap;

use super::Server;
use crate::ids::{Ballot, ServerId, Slot};
use crate::members::{self, Members, Voter};
use crate::wire::PeerMessage;

/// The digest with which each peer last said that it is empty.
pub(super) type EmptyPeers = BTreeMap<ServerId, u32>;

impl Server {
    fn is_empty(&self) -> bool {
        self.replica.chosen() == Slot(0)
            && self.replica.promised() == Ballot::ZERO
            && (self.membership.is_forming() || self.membership.is_barred())
    }

    /// The incarnation of each listed server, once all are known.
    fn listed_incarnations(&self) -> Option<BTreeMap<ServerId, u64>> {
        let incarnation = |&server: &ServerId| {
            let own = (server == self.me).then_some(self.incarnation);
            Some((server, own.or(self.membership.peer_incarnation(server))?))
        };
        self.list.servers.iter().map(incarnation).collect()
    }

    /// If this server is to form the new cluster, asks the peers that have not answered yet, or forms it.
    pub(super) fn advance_bootstrap(&mut self) {
        let is_first = self.list.members().next() == Some(self.me);
        if !(self.membership.needs_bootstrap() && is_first && self.is_empty()) {
            return;
        }
        let Some(incarnations) = self.listed_incarnations() else {
            return;
        };
        let founding = members::founding(&incarnations);
        let mut silent = Vec::from_iter(incarnations.keys().copied());
        silent.retain(|peer| *peer != self.me && self.empty_peers.get(peer) != Some(&founding));
        if silent.is_empty() {
            let voter = |server| Voter {
                server,
                incarnation: incarnations[&server],
                since: 1,
            };
            self.replica.bootstrap(Members {
                version: 1,
                founding,
                seats: self.list.members().map(voter).collect(),
            });
        }
        let question = |peer| (peer, PeerMessage::Bootstrap { founding });
        self.output
            .to_peers
            .extend(silent.into_iter().map(question));
    }

    pub(super) fn on_bootstrap(&mut self, peer: ServerId, incarnation: u64, founding: u32) {
        if self.is_empty() && self.membership.trusts_votes(peer, incarnation) {
            self.after_persist
                .push((peer, PeerMessage::Empty { founding }));
        }
    }

    pub(super) fn on_empty(&mut self, peer: ServerId, incarnation: u64, founding: u32) {
        if self.membership.trusts_votes(peer, incarnation) {
            self.empty_peers.insert(peer, founding);
        }
    }
}
