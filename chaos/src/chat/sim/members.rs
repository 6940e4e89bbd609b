//! Simulated membership changes: the operator's steps. Its requests and their evaluation are those of real processes.

use std::collections::BTreeSet;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;
use paxosctl_node::member_view::{MemberReport, MembershipGoal, MembershipView};
use paxosctl_node::members::{Members, ServerList, keeps_quorum_without};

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
    /// The server is to join.
    Join,
    /// The server is to leave.
    Leave,
    /// The server has left and was told to stop.
    Stopping { deadline_us: u64 },
}

/// Membership state as reported by the servers.
#[derive(Debug, Default)]
pub(super) struct MembershipReports {
    /// The membership after the latest change, and the first slot in which it applies.
    latest: Option<(Slot, Members)>,
    /// The servers whose addition is unfinished.
    joining: BTreeSet<ServerId>,
}

impl MembershipReports {
    pub fn record(&mut self, event: &Event) {
        if let Event::Members { from, members, .. } = event {
            self.joining
                .retain(|&server| members.voter(server).is_none());
            if (self.latest.as_ref()).is_none_or(|(_, latest)| latest.version < members.version) {
                self.latest = Some((*from, members.clone()));
            }
        }
    }

    /// The first slot in which the latest membership applies.
    fn latest_from(&self) -> Slot {
        self.latest.as_ref().map_or(Slot(1), |(from, _)| *from)
    }

    /// The current members, given the initial cluster size.
    fn members(&self, formed_with: u16) -> BTreeSet<ServerId> {
        match &self.latest {
            Some((_, members)) => members.servers().collect(),
            None => ServerList::founders(formed_with).servers,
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

    pub(super) fn server_list(&self) -> ServerList {
        ServerList {
            servers: self.present_servers(),
            joining: self.members.joining.clone(),
        }
    }

    pub(super) fn start_server(&mut self, run: ProcessRun, id: ServerId) {
        self.dial(run, Route::Balancer);
        for peer in self.present_servers() {
            if peer != id {
                self.dial(run, Route::Server(peer));
            }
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

    /// Starts the server, and asks it to join until it is a member.
    fn start_and_join(&mut self, node: NodeIndex) -> Vec<NodeChange> {
        let name = self.nodes[node].name.clone();
        let is_new = !self.nodes[node].exists();
        self.nodes[node].pending_change = Some(PendingChange::Join);
        self.start(node);
        if is_new {
            self.members.joining.insert(server_at(node));
            self.distribute_list();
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
        let from = self.pursue(MembershipGoal::Joins(server_at(node)))?;
        self.copy_log(node);
        let node = self.nodes[node].name.clone();
        Some(vec![NodeChange::Joined { node, from }])
    }

    /// Repeats the leave request until it completes, then stops the process. Kills it if it is paused, or has not exited by `deadline_us`.
    fn poll_left(&mut self, node: NodeIndex, deadline_us: Option<u64>) -> Option<Vec<NodeChange>> {
        let from = match deadline_us {
            None => self.pursue(MembershipGoal::Leaves(server_at(node)))?,
            Some(_) => self.members.latest_from(),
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
        self.distribute_list();
        let left = NodeChange::Left { node: name, from };
        Some([left].into_iter().chain(ended).collect())
    }

    /// Requests the change from the servers that respond. Once it is complete, returns the slot from which it applies.
    fn pursue(&mut self, goal: MembershipGoal) -> Option<Slot> {
        let mut view = MembershipView::default();
        for server in self.present_servers() {
            let node = &self.nodes[usize::from(server.0)];
            let run = node.current_run();
            if !node.paused {
                let ask = |request| self.ask_server(run, request);
                view.answers.extend(MemberReport::query(Some(goal), ask));
            }
        }
        let is_complete = view.progress(goal).is_none();
        is_complete.then(|| self.members.latest_from())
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

    /// Makes the running servers connect to a new server.
    fn dial_from_all(&mut self, to: NodeIndex) {
        for node in (0..self.nodes.len()).filter(|&node| node != to) {
            let run = self.nodes[node].current_run();
            if self.server(run).is_some() {
                self.dial(run, Route::Server(server_at(to)));
            }
        }
    }

    /// Sends the current list of servers to the servers and the balancer.
    fn distribute_list(&mut self) {
        self.update_balancer();
        for server in self.present_servers() {
            let run = self.nodes[usize::from(server.0)].current_run();
            self.reload_server_list(run);
        }
    }

    /// Sends the current set of servers to the balancer.
    pub(super) fn update_balancer(&mut self) {
        let servers = self.present_servers();
        let run = self.nodes[0].current_run();
        self.with_balancer(run, |balancer, now| balancer.set_servers(now, servers));
    }
}
