//! Faults that test the intersection of quorums.
//!
//! A majority protocol is safe because any two quorums share a server. While all servers are reachable, the others mask
//! whatever that server forgets or gets wrong. So this strategy always keeps a minority absent, and at each *handover*
//! replaces it with as many of the servers that were present. The *witnesses*, which belong to both quorums, are then
//! the only source of the recent writes, and further faults aim at them.
//!
//! Servers are named rather than chosen by role, because the leader probe lags behind such frequent elections.

use rand::seq::SliceRandom;

use super::schedule::Schedule;
use super::specs;
use crate::explore::candidate::fault::watchable;
use crate::explore::corpus::Corpus;
use crate::explore::corpus::event::Event;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::torn_write::TORN_WRITE;
use paxosctl_engine::fault::{FaultSpec, NodeSelector};

/// The paces by which two absences overlap, so that no message reaches the returning servers from the leaving ones.
const OVERLAP: f64 = 0.1;
/// The paces for which a resumed server stays cut off, and can answer clients from its old state.
const UNAWARE: f64 = 0.8;

impl Schedule {
    /// Needs at least three servers.
    pub(in crate::explore) fn quorums(&mut self, corpus: &Corpus) {
        let crash_share = self.pick(&[(0.0, 1), (0.5, 2), (1.0, 2)]);
        let tear_share = self.pick(&[(0.0, 2), (0.7, 1)]);
        let draws_event = self.chance(0.35);
        // A quorum needs time for an election and for some writes.
        let phase = self.between(2.7, 5.5);
        let minority = (self.servers.len() - 1) / 2;
        let mut order = self.shuffled();
        let mut at = self.between(0.5, 1.5);
        let mut handovers = Vec::new();
        while at < self.end {
            order[minority..].shuffle(&mut self.rng);
            let (absent, present) = order.split_at(minority);
            let (leaving, witnesses) = present.split_at(minority);
            let first_witness = NodeSelector::node(&witnesses[0]);
            let [absent, leaving, witnesses] =
                [absent, leaving, witnesses].map(NodeSelector::nodes);
            let mut lasts = phase * self.between(0.8, 1.25);
            if self.chance(tear_share) {
                // The witnesses must recover from a torn write, and keep what they acknowledge afterwards. A server that
                // catches up writes large batches, which span the sector boundary that a tear needs.
                let down = self.between(1.8, 3.0);
                self.add(at, down, torn_log(&witnesses, corpus));
                lasts += down;
            }
            lasts += if draws_event { 1.5 } else { 0.0 };
            self.absence(at, lasts + OVERLAP, &absent);
            at += lasts;
            if self.chance(crash_share) {
                let (crash, down) = (self.crash(&witnesses), self.instant());
                self.add(at, down, crash);
            }
            handovers.push((at, leaving, first_witness));
            order.rotate_left(minority);
        }
        let events = corpus.common_events();
        if draws_event && !events.is_empty() {
            let event = self.pick(&events);
            for (at, leaving, witness) in handovers {
                self.early_handover(at, &leaving, &witness, event);
            }
        }
    }

    /// Takes servers out of the quorum.
    fn absence(&mut self, at: f64, lasts: f64, servers: &NodeSelector) {
        let kind = self.pick_kind(&[(&PARTITION, 6), (&PAUSE, 2), (&KILL, 1)]);
        if *kind == KILL {
            let crash = self.crash(servers);
            return self.add(at, lasts, crash);
        }
        if *kind == PAUSE {
            self.add(at, lasts - UNAWARE, specs::on(kind, servers));
        }
        let cut = self.action(&PARTITION, servers);
        self.add(at, lasts, cut);
    }

    /// Begins the handover that is due at `at` when the witness reaches an event, such as a step of a snapshot. The
    /// witness then enters the next quorum in exactly that state.
    fn early_handover(
        &mut self,
        at: f64,
        leaving: &NodeSelector,
        witness: &NodeSelector,
        event: &Event,
    ) {
        const LEAD: f64 = 2.5;
        if at >= self.end {
            return;
        }
        let watched = watchable(witness).expect("a server with events");
        let when = event.on(watched).armed_at(at - LEAD);
        let cut = self.action(&PARTITION, leaving);
        self.add_triggered(when.clone(), 1, LEAD, cut);
        let (crash, down) = (self.crash(witness), self.instant());
        self.add_triggered(when, 1, down, crash);
    }
}

/// A torn write to the WAL, if its name is known.
fn torn_log(servers: &NodeSelector, corpus: &Corpus) -> FaultSpec {
    let tear = specs::on(&TORN_WRITE, servers);
    match corpus.most_synced() {
        Some(files) => specs::only_files(tear, files),
        None => tear,
    }
}
