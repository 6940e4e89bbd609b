//! Simulated membership changes: the operator's steps, and the observation of their completion.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;
use paxosctl_node::members::{Members, MembershipChange, keeps_quorum_without};

use super::disk::Power;
use super::network::Route;
use super::node::SimNode;
use super::queue::{NodeIndex, ProcessRun, SimEvent};
use super::step::server_at;
use super::world::Simulation;
use crate::fault::DiskDamage;
use crate::saved::history::micros;
use crate::under_test::{ExpectedExit, NodeChange, Observation, STOP_TIMEOUT, ServerDisks};

/// Interval at which a pending membership change is polled and retried.
const RECONFIG_POLL_INTERVAL_US: u64 = 20_000;

/// Pending membership change of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingChange {
    /// The server is to join; it requests that on every start.
    Join,
    /// The server is to leave.
    Leave,
    /// The server has left and was told to stop.
    Stopping { deadline_us: u64 },
}

/// Membership state as reported by the servers.
#[derive(Debug, Default)]
pub(super) struct MembershipReports {
    /// The membership after each change, and the first slot in which it applies.
    versions: BTreeMap<u64, (Slot, Members)>,
    /// Durable chosen index of each server.
    chosen: BTreeMap<ServerId, Slot>,
}

impl MembershipReports {
    pub fn record(&mut self, server: ServerId, event: &Event) {
        match event {
            Event::Members { from, members, .. } => {
                let change = (*from, members.clone());
                self.versions.entry(members.version).or_insert(change);
            }
            Event::ChosenOnDisk { upto: chosen } | Event::Recovered { chosen, .. } => {
                self.chosen.insert(server, *chosen);
            }
            _ => {}
        }
    }

    /// Whether the previous membership is no longer needed, whichever server loses its disk next: a quorum has durably
    /// recorded that all slots in which it voted are chosen.
    fn is_complete(&self) -> bool {
        let Some((from, members)) = self.versions.values().next_back() else {
            return true;
        };
        let knows = |server: &ServerId| {
            let chosen = self.chosen.get(server);
            chosen.is_some_and(|chosen| chosen.next() >= *from)
        };
        members.servers().filter(knows).count() > members.seats.len() / 2
    }

    /// The first slot in which this disk votes, once the change is complete.
    fn joined_from(&self, server: ServerId, incarnation: u64) -> Option<Slot> {
        let (_, last) = self.versions.values().next_back()?;
        let voter = last.voter(server)?;
        let (from, _) = self.versions.get(&voter.since)?;
        (voter.incarnation == incarnation && self.is_complete()).then_some(*from)
    }

    /// The first slot in which the server no longer votes, once the change is complete.
    fn left_from(&self, server: ServerId) -> Option<Slot> {
        let later = self.versions.values().rev();
        let without = later.take_while(|(_, members)| members.voter(server).is_none());
        let (from, _) = without.last()?;
        self.is_complete().then_some(*from)
    }

    /// The current members, given the initial cluster size.
    fn members(&self, formed_with: u16) -> BTreeSet<ServerId> {
        match self.versions.values().next_back() {
            Some((_, members)) => members.servers().collect(),
            None => (1..=formed_with).map(ServerId).collect(),
        }
    }
}

impl Simulation {
    /// The servers that were started and have not left, whether or not they are running.
    pub(super) fn present_servers(&self) -> BTreeSet<ServerId> {
        let nodes = self.nodes.iter().enumerate();
        let present = nodes.filter(|(_, node)| node.is_server() && node.exists());
        present.map(|(index, _)| server_at(index)).collect()
    }

    pub(super) fn start_server(&mut self, run: ProcessRun, id: ServerId) {
        self.dial(run, Route::Balancer);
        for peer in self.present_servers() {
            if peer != id {
                self.dial(run, Route::Server(peer));
            }
        }
        if self.nodes[run.node].pending_change == Some(PendingChange::Join) {
            let incarnation = self.incarnation_of(run);
            let server = id;
            self.server_request_change(
                run,
                MembershipChange::Join {
                    server,
                    incarnation,
                },
            );
        }
        let address = id.to_string();
        self.report(run.node, Event::Ready { address });
        self.schedule_flush(run);
    }

    pub(super) fn add_server(&mut self, name: &str) -> Vec<NodeChange> {
        match self.find(name) {
            Some(node) if !self.nodes[node].exists() => self.start_and_join(node),
            _ => vec![NodeChange::noop(name, "it was already a member")],
        }
    }

    /// Gives the server an empty disk, whatever the state of its old one, and rejoins it.
    pub(super) fn replace_server(&mut self, name: &str) -> Vec<NodeChange> {
        let node = match self.removable_member(name, false) {
            Ok(node) => node,
            Err(noop) => return vec![noop],
        };
        let mut changes = Vec::new();
        if !self.nodes[node].is_down() {
            changes = self.kill(&[name.to_owned()]);
        }
        changes.push(self.damage(name, DiskDamage::Wipe, 0));
        self.nodes[node].directory.clear_damaged();
        self.nodes[node].previous_log = None;
        self.nodes[node].log_snapshot = None;
        changes.extend(self.start_and_join(node));
        changes
    }

    pub(super) fn remove_server(&mut self, name: &str) -> Vec<NodeChange> {
        match self.removable_member(name, true) {
            Ok(node) => {
                self.nodes[node].pending_change = Some(PendingChange::Leave);
                self.drive_reconfig(node);
                Vec::new()
            }
            Err(noop) => vec![noop],
        }
    }

    /// Starts the server, which requests membership until it is a member.
    fn start_and_join(&mut self, node: NodeIndex) -> Vec<NodeChange> {
        let name = self.nodes[node].name.clone();
        let is_new = !self.nodes[node].exists();
        self.nodes[node].pending_change = Some(PendingChange::Join);
        self.start(node);
        if is_new {
            self.update_balancer();
            self.dial_from_all(node);
        }
        let changes = self.await_starts(&[name], vec![None]);
        match changes[..] {
            // The change has failed, and nothing would record its completion.
            [NodeChange::Nothing { .. }] => self.nodes[node].pending_change = None,
            _ => self.drive_reconfig(node),
        }
        changes
    }

    /// Advances the server's pending membership change, and reports its completion.
    pub(super) fn drive_reconfig(&mut self, node: NodeIndex) {
        let changes = match self.nodes[node].pending_change {
            None => return,
            Some(PendingChange::Join) => self.poll_joined(node),
            Some(PendingChange::Leave) => self.poll_left(node, None),
            Some(PendingChange::Stopping { deadline_us }) => {
                self.poll_left(node, Some(deadline_us))
            }
        };
        let Some(changes) = changes else {
            let at = self.now_us + RECONFIG_POLL_INTERVAL_US;
            return self.queue.schedule(at, SimEvent::PollReconfig(node));
        };
        self.nodes[node].pending_change = None;
        let server = self.nodes[node].name.clone();
        let changed = Observation::MembersChanged { server, changes };
        self.inbox.push(changed);
    }

    fn poll_joined(&mut self, node: NodeIndex) -> Option<Vec<NodeChange>> {
        let from = self.joined_from(node)?;
        self.copy_log(node);
        let node = self.nodes[node].name.clone();
        Some(vec![NodeChange::Joined { node, from }])
    }

    /// Repeats the leave request until it completes, then stops the process. Kills it if it is paused, or has not exited by `deadline_us`.
    fn poll_left(&mut self, node: NodeIndex, deadline_us: Option<u64>) -> Option<Vec<NodeChange>> {
        let server = server_at(node);
        let Some(from) = self.members.left_from(server) else {
            self.broadcast_change(node, MembershipChange::Leave { server });
            return None;
        };
        let run = self.nodes[node].current_run();
        let was_running = deadline_us.is_some() || !self.nodes[node].is_down();
        if !self.nodes[node].is_down() {
            if deadline_us.is_none() && !self.nodes[node].reported.ready && !self.nodes[node].paused
            {
                // A node undergoes one step at a time.
                return None;
            }
            self.nodes[node].ending = ExpectedExit::Asked;
            if !self.nodes[node].paused
                && deadline_us.is_none_or(|deadline_us| self.now_us < deadline_us)
            {
                if deadline_us.is_none() {
                    self.queue.schedule(self.now_us, SimEvent::Terminate(run));
                    let deadline_us = self.now_us + micros(STOP_TIMEOUT);
                    self.nodes[node].pending_change = Some(PendingChange::Stopping { deadline_us });
                }
                return None;
            }
            self.die(run, "signal 9", Power::Stays);
        }
        let name = self.nodes[node].name.clone();
        let status = self.nodes[node].status().unwrap_or_default().to_owned();
        let ended = was_running.then(|| NodeChange::Exited {
            node: name.clone(),
            status,
        });
        self.nodes[node].ending = ExpectedExit::InOrder;
        self.update_balancer();
        let left = NodeChange::Left { node: name, from };
        Some([left].into_iter().chain(ended).collect())
    }

    /// The first slot in which the server votes, once it has reported that it votes.
    fn joined_from(&mut self, node: NodeIndex) -> Option<Slot> {
        if !self.nodes[node].reported.votes {
            return None;
        }
        let incarnation = self.incarnation_of(self.nodes[node].current_run());
        let from = self.members.joined_from(server_at(node), incarnation)?;
        Some(from)
    }

    /// Looks up a member without which the others keep a quorum; see [`keeps_quorum_without`].
    fn removable_member(&self, name: &str, leaves: bool) -> Result<NodeIndex, NodeChange> {
        let node = self.find(name).filter(|&node| self.nodes[node].exists());
        let node = node.ok_or_else(|| NodeChange::never_started(name))?;
        if self.nodes[node].pending_change.is_some() {
            return Err(NodeChange::noop(name, "it is already joining or leaving"));
        }
        let members = self.members.members(self.servers);
        if !members.contains(&server_at(node)) {
            return Err(NodeChange::noop(name, "it is not a member"));
        }
        // A joining server does not vote in some slots, so it cannot make up for a lost disk.
        let counts = |node: &SimNode| {
            let is_joining = node.pending_change == Some(PendingChange::Join);
            node.reported.votes && !node.is_down() && (leaves || !is_joining)
        };
        let votes = |server: ServerId| {
            let node = self.find(&server.to_string());
            node.is_some_and(|node| counts(&self.nodes[node]))
        };
        match keeps_quorum_without(&members, server_at(node), leaves, votes) {
            true => Ok(node),
            false => Err(NodeChange::noop(
                name,
                "the remaining voters are not a majority",
            )),
        }
    }

    /// Requests the change from all other running servers.
    fn broadcast_change(&mut self, except: NodeIndex, change: MembershipChange) {
        for node in 0..self.nodes.len() {
            let run = self.nodes[node].current_run();
            if node != except && !self.nodes[node].paused {
                self.server_request_change(run, change);
            }
        }
    }

    /// Makes the running servers connect to a new server.
    fn dial_from_all(&mut self, to: NodeIndex) {
        for node in (0..self.nodes.len()).filter(|&node| node != to) {
            let run = self.nodes[node].current_run();
            if self.server(run).is_some() {
                self.dial(run, Route::Server(server_at(to)));
            }
        }
    }

    /// Sends the current set of servers to the balancer.
    pub(super) fn update_balancer(&mut self) {
        let servers = self.present_servers();
        let run = self.nodes[0].current_run();
        self.with_balancer(run, |balancer, now| balancer.set_servers(now, servers));
    }
}
