//! The servers of a cluster, their operator, and the steps that can happen to them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_node::event::Event;
use paxosctl_node::ids::{ClientId, ServerId};
use paxosctl_node::member_view::{MembershipGoal, MembershipView};
use paxosctl_node::members::ServerList;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Identity, MemoryDisk};
use paxosctl_node::wire::ClientMessage;

use super::host::{Host, Launch};
use crate::server::fingerprint;

/// The interval of a server's periodic work.
const TICK: Duration = Duration::from_millis(50);
/// Ticks in which a side of a partition gives up on absent peers, elects a leader and chooses a value.
const PARTITION_TICKS: u32 = 20;
/// Ticks in which a connected cluster must make progress, and ticks until its peers have stored each other's counts.
const PROGRESS_TICKS: u32 = 100;
const GOSSIP_TICKS: u32 = 5;

/// The number of founders, and how often each step may happen.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Scope {
    pub name: &'static str,
    pub founders: u16,
    pub additions: u8,
    pub removals: u8,
    pub replacements: u8,
    pub wipes: u8,
    pub rollbacks: u8,
    pub restarts: u8,
    pub total_losses: u8,
    pub partitions: u8,
    pub interruptions: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// All servers are connected until the cluster has settled.
    Settle,
    /// All servers are connected until the first has formed or changed its membership.
    Interrupt,
    /// The servers whose ids are the bits of `side` are cut off from the rest, for a while.
    Partition {
        side: u16,
    },
    Add(ServerId),
    Remove(ServerId),
    Replace(ServerId),
    Wipe(ServerId),
    /// The server restarts with one of the earlier copies of its disk.
    RollBack(ServerId, usize),
    Restart(ServerId),
    WipeAll,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Violation {
    Agreement,
    LostVotes,
    Progress,
}

impl Violation {
    pub fn property(self) -> &'static str {
        match self {
            Violation::Agreement => "no two servers choose different values in one slot",
            Violation::LostVotes => "no server votes on a disk that has lost its votes",
            Violation::Progress => {
                "a connected cluster completes its change, and serves on every server"
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Loss {
    Wiped,
    RolledBack,
}

/// The first copy of a disk that had a certain membership.
struct DiskCopy {
    disk: MemoryDisk,
    /// The membership version, if the server voted.
    version: Option<u64>,
    /// Whether all peers have heard of a later write.
    is_outdated: bool,
}

pub struct World {
    /// The steps that remain.
    left: Scope,
    hosts: BTreeMap<ServerId, Host>,
    list: ServerList,
    /// The voters before the pending change.
    voters: BTreeSet<ServerId>,
    goal: Option<MembershipGoal>,
    lost: BTreeMap<ServerId, Loss>,
    /// The servers whose disk must not vote.
    barred: BTreeSet<ServerId>,
    copies: BTreeMap<ServerId, Vec<DiskCopy>>,
    /// The longest log that any server has had.
    chosen: Vec<Value>,
    is_formed: bool,
    /// Whether a disk was lost during the formation, which then need not complete.
    may_hang: bool,
    now: Duration,
    last_number: u64,
    pub violations: BTreeSet<Violation>,
}

impl World {
    pub fn new(scope: Scope) -> World {
        let list = ServerList::founders(scope.founders);
        let mut world = World {
            left: scope,
            hosts: BTreeMap::new(),
            voters: list.servers.clone(),
            list,
            goal: None,
            lost: BTreeMap::new(),
            barred: BTreeSet::new(),
            copies: BTreeMap::new(),
            chosen: Vec::new(),
            is_formed: false,
            may_hang: false,
            now: Duration::ZERO,
            last_number: 0,
            violations: BTreeSet::new(),
        };
        world.start_all_empty();
        world
    }

    pub fn enabled(&self) -> Vec<Step> {
        let (left, mut steps) = (self.left, vec![Step::Settle]);
        let mut allow = |step, left: u8, is_possible: bool| {
            steps.extend((left > 0 && is_possible).then_some(step));
        };
        let is_idle = self.is_formed && self.goal.is_none();
        allow(Step::Interrupt, left.interruptions, !is_idle);
        allow(Step::WipeAll, left.total_losses, is_idle);
        // The first server is never in `side`, because the two sides are alike.
        let others = self.hosts.keys().skip(1);
        let others: u16 = others.map(|server| 1 << server.0).sum();
        for side in (1..=others).filter(|side| side & others == *side) {
            allow(Step::Partition { side }, left.partitions, true);
        }
        let next = ServerId(self.copies.keys().last().map_or(0, |last| last.0) + 1);
        let can_change = |goal, loses| is_idle && self.keeps_majority(Some(goal), loses);
        let can_add = can_change(MembershipGoal::Joins(next), None);
        allow(Step::Add(next), left.additions, can_add);
        for &server in self.hosts.keys() {
            let can_remove = can_change(MembershipGoal::Leaves(server), None);
            allow(Step::Remove(server), left.removals, can_remove);
            let can_replace = can_change(MembershipGoal::Joins(server), Some(server));
            allow(Step::Replace(server), left.replacements, can_replace);
            allow(Step::Restart(server), left.restarts, true);
            let can_lose = self.keeps_majority(self.goal, Some(server));
            allow(Step::Wipe(server), left.wipes, can_lose);
            for (index, copy) in self.copies[&server].iter().enumerate() {
                let step = Step::RollBack(server, index);
                allow(step, left.rollbacks, can_lose && copy.is_outdated);
            }
        }
        steps
    }

    /// Whether a majority has its disks before and after the change, also if the server `loses` its disk.
    fn keeps_majority(&self, goal: Option<MembershipGoal>, loses: Option<ServerId>) -> bool {
        let mut after = self.voters.clone();
        match goal {
            Some(MembershipGoal::Joins(server)) => drop(after.insert(server)),
            Some(MembershipGoal::Leaves(server)) => drop(after.remove(&server)),
            None => {}
        }
        let is_lost =
            |server: &&ServerId| self.lost.contains_key(server) || loses == Some(**server);
        [&self.voters, &after]
            .iter()
            .all(|voters| 2 * voters.iter().filter(is_lost).count() < voters.len())
    }

    pub fn apply(&mut self, step: Step) {
        let left = &mut self.left;
        match step {
            Step::Settle => self.settle(),
            Step::Interrupt => {
                left.interruptions -= 1;
                let client = self.open_period(0);
                let _ = (0..PROGRESS_TICKS).any(|_| self.tick(0, client, true));
            }
            Step::Partition { side } => {
                left.partitions -= 1;
                let client = self.open_period(side);
                for _ in 0..PARTITION_TICKS {
                    self.tick(side, client, false);
                }
            }
            Step::Add(server) => {
                left.additions -= 1;
                self.list.servers.insert(server);
                self.list.joining.insert(server);
                self.distribute_list();
                self.start_empty(server);
                self.goal = Some(MembershipGoal::Joins(server));
            }
            Step::Remove(server) => {
                left.removals -= 1;
                self.goal = Some(MembershipGoal::Leaves(server));
            }
            Step::Replace(server) => {
                left.replacements -= 1;
                // As in the command, a disk that is new already only has to join.
                if self.lost.get(&server) != Some(&Loss::Wiped) {
                    self.lose(server, Loss::Wiped);
                    self.start_empty(server);
                }
                self.goal = Some(MembershipGoal::Joins(server));
            }
            Step::Wipe(server) => {
                left.wipes -= 1;
                self.lose(server, Loss::Wiped);
                self.start_empty(server);
            }
            Step::RollBack(server, index) => {
                left.rollbacks -= 1;
                self.lose(server, Loss::RolledBack);
                self.start(server, self.copies[&server][index].disk.fork());
            }
            Step::Restart(server) => {
                left.restarts -= 1;
                self.start(server, self.hosts[&server].disk.fork());
            }
            Step::WipeAll => {
                left.total_losses -= 1;
                (self.is_formed, self.chosen) = (false, Vec::new());
                self.lost.clear();
                self.barred.clear();
                self.start_all_empty();
            }
        }
        self.compare_logs();
    }

    fn lose(&mut self, server: ServerId, loss: Loss) {
        self.lost.insert(server, loss);
        self.may_hang |= !self.is_formed;
        // A founder that is wiped before any peer has seen it may still form the cluster.
        if self.is_formed {
            self.barred.insert(server);
        }
    }

    fn start_all_empty(&mut self) {
        for server in self.list.servers.clone() {
            self.start_empty(server);
        }
    }

    fn start_empty(&mut self, server: ServerId) {
        self.start(server, MemoryDisk::new());
        self.copies.insert(server, Vec::new());
        self.copy_disk(server);
    }

    fn start(&mut self, server: ServerId, disk: MemoryDisk) {
        self.last_number += 1;
        let launch = Launch {
            identity: Identity {
                cluster: 1,
                server,
                servers: self.left.founders,
            },
            list: self.list.clone(),
            number: self.last_number,
            now: self.now,
        };
        self.hosts.insert(server, Host::start(disk, launch));
    }

    fn copy_disk(&mut self, server: ServerId) {
        let host = self.hosts.get_mut(&server).expect("a host");
        let report = host.report(self.now, None);
        let version = (report.status.voting).then_some(report.members.members.version);
        let copies = self.copies.entry(server).or_default();
        if self.left.rollbacks > 0 && copies.iter().all(|copy| copy.version != version) {
            copies.push(DiskCopy {
                disk: host.disk.fork(),
                version,
                is_outdated: false,
            });
        }
    }

    fn distribute_list(&mut self) {
        for host in self.hosts.values_mut() {
            host.server.set_servers(self.list.clone());
        }
    }

    /// Connects the servers of each side. Returns the number of the period's clients.
    fn open_period(&mut self, side: u16) -> u64 {
        for (&server, host) in &mut self.hosts {
            let peers = self.list.servers.iter().copied();
            for peer in peers.filter(|&peer| peer != server && are_together(side, server, peer)) {
                host.server.connected(self.now, peer);
            }
        }
        self.last_number += 1;
        self.last_number
    }

    fn settle(&mut self) {
        let client = self.open_period(0);
        let is_settled = (0..PROGRESS_TICKS).any(|_| {
            self.tick(0, client, false);
            self.is_settled(client)
        });
        if !is_settled {
            return self
                .violations
                .extend((!self.may_hang).then_some(Violation::Progress));
        }
        for _ in 0..GOSSIP_TICKS {
            self.tick(0, client, false);
        }
        self.is_formed = true;
        for server in self.list.servers.clone() {
            if !self.lost.contains_key(&server) {
                let copies = self.copies.entry(server).or_default();
                copies.iter_mut().for_each(|copy| copy.is_outdated = true);
                self.copy_disk(server);
            }
        }
    }

    /// Whether no change is pending, every intact disk votes, and every server has its client's message.
    fn is_settled(&mut self, client: u64) -> bool {
        self.goal.is_none()
            && self.hosts.iter_mut().all(|(&server, host)| {
                let (sessions, _) = host.server.applied();
                sessions.next_seq(client_of(client, server)) > 1
                    && (self.lost.contains_key(&server)
                        || host.report(self.now, None).status.voting)
            })
    }

    /// Runs the timers, the clients and the operator, and delivers all messages within each side. If `stops_early`, it
    /// stops once a server has formed or changed its membership, and that server's messages are lost.
    /// Returns whether that happened.
    fn tick(&mut self, side: u16, client: u64, stops_early: bool) -> bool {
        self.now += TICK;
        for (&server, host) in &mut self.hosts {
            host.server.tick(self.now);
            host.say(self.now, client_of(client, server));
        }
        self.pursue_goal();
        let mut is_active = true;
        while std::mem::take(&mut is_active) {
            for from in self.list.servers.clone() {
                let host = self.hosts.get_mut(&from).expect("a host");
                host.flush(self.now);
                let (incarnation, sent) = (host.incarnation, std::mem::take(&mut host.sent));
                if self.take_events(from) && stops_early {
                    return true;
                }
                for (to, message) in sent {
                    if let Some(peer) = self.hosts.get_mut(&to)
                        && are_together(side, from, to)
                    {
                        peer.heard.insert(from);
                        (peer.server).on_peer_message(self.now, from, incarnation, message);
                        is_active = true;
                    }
                }
            }
        }
        false
    }

    /// Handles a server's events. Returns whether it has formed or changed its membership.
    fn take_events(&mut self, server: ServerId) -> bool {
        let host = self.hosts.get_mut(&server).expect("a host");
        let mut has_changed = false;
        for event in host.events.drain(..) {
            match event {
                Event::Promised { .. } | Event::Accepted(_) if self.barred.contains(&server) => {
                    self.violations.insert(Violation::LostVotes);
                }
                Event::Formed => has_changed = true,
                Event::Members { members, .. } => {
                    has_changed = true;
                    (self.list.joining).retain(|&joining| members.voter(joining).is_none());
                    let named = members.voter(server).map(|voter| voter.incarnation);
                    if self.lost.get(&server) == Some(&Loss::Wiped)
                        && named == Some(host.incarnation)
                    {
                        self.barred.remove(&server);
                    }
                }
                _ => {}
            }
        }
        has_changed
    }

    fn pursue_goal(&mut self) {
        let Some(goal) = self.goal else { return };
        let hosts = self.hosts.values_mut();
        let view = MembershipView {
            answers: hosts
                .map(|host| host.report(self.now, Some(goal)))
                .collect(),
        };
        if view.progress(goal).is_some() {
            return;
        }
        let (MembershipGoal::Joins(server) | MembershipGoal::Leaves(server)) = goal;
        if goal == MembershipGoal::Leaves(server) {
            self.compare_logs();
            self.hosts.remove(&server);
            self.list.servers.remove(&server);
            self.distribute_list();
        }
        self.lost.remove(&server);
        (self.goal, self.voters) = (None, self.list.servers.clone());
    }

    fn compare_logs(&mut self) {
        for host in self.hosts.values_mut() {
            let log = host.log(self.now);
            if log
                .iter()
                .zip(&self.chosen)
                .any(|(own, known)| own != known)
            {
                self.violations.insert(Violation::Agreement);
            }
            self.chosen.extend(log.into_iter().skip(self.chosen.len()));
        }
    }

    /// A hash of the operator's state, and of each server's role, membership, lag and acquaintances.
    pub fn fingerprint(&mut self) -> u64 {
        let hosts = self.hosts.iter_mut().map(|(&server, host)| {
            let report = host.report(self.now, None);
            let (status, own) = (report.status, report.members);
            let standing = format!("{:?}", host.ask(self.now, ClientMessage::Standing));
            let copies = self.copies[&server].iter();
            (
                (
                    server,
                    status.voting,
                    standing.replace(|ch: char| ch.is_ascii_hexdigit(), ""),
                ),
                status.is_leader(),
                (own.members.version, own.changing, own.wishes.len()),
                status.chosen.0 == self.chosen.len() as u64,
                host.heard.clone(),
                Vec::from_iter(copies.map(|copy| (copy.version, copy.is_outdated))),
            )
        });
        let hosts = Vec::from_iter(hosts);
        let operator = format!(
            "{:?}",
            (&self.list, self.goal, self.is_formed, self.may_hang)
        );
        fingerprint(&(hosts, operator, self.left, &self.lost, &self.violations))
    }
}

fn are_together(side: u16, one: ServerId, other: ServerId) -> bool {
    (side >> one.0) & 1 == (side >> other.0) & 1
}

/// The client that sends a message through this server in one period.
fn client_of(period: u64, server: ServerId) -> ClientId {
    ClientId(period * 100 + u64::from(server.0))
}
