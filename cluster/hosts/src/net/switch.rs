//! The user-space switch: one thread that forwards all packets between the hosts' TUN devices and injects network
//! faults.
//!
//! A cut link is a black hole: packets are dropped without any reply, as in a broken network. Each rule's hits are
//! counted, as evidence that the fault took effect.

mod connections;
mod ports;
mod tap;

use std::collections::HashMap;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread;
use std::time::Duration;

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::EventFd;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use paxosctl_faults::link::{
    DelayQueue, HoldQueue, LinkHits, LinkHolds, LinkRules, PacketPorts, Side, Verdict,
};
use paxosctl_faults::{Hold, monotonic};
use paxosctl_sim::guest;

use super::dns::{self, Directory, LookupHits, Zone};
use super::link::{Link, LinkTraffic, OtherPortTraffic};
use super::observer::{Effects, SegmentObserver};
use super::packet;
use super::subnet::Subnet;
use super::tcp::{Segment, half_open_probe, has_payload};
use crate::spin::{LiveNetwork, spin_time};
use connections::{Connections, Endpoint};
use ports::Classifier;

/// A closure that the switch thread runs between two packets.
pub(crate) type Job = Box<dyn FnOnce(&mut Switch) + Send>;

/// Maximum number of bytes queued on all links together.
const MAX_QUEUED_BYTES: usize = 256 << 20;
/// Number of frames read from one host before the others get their turn.
const READ_BATCH: usize = 64;

/// Epoll tokens for jobs and for the delay timer. Every other token is a host's number.
const JOB: u64 = u64::MAX;
const TIMER: u64 = u64::MAX - 1;

#[derive(Debug)]
pub(crate) struct Switch {
    seed: u64,
    epoll: Epoll,
    timer: TimerFd,
    /// The timer's current deadline.
    alarm: Option<Duration>,
    table: LinkRules,
    hosts: Vec<Port>,
    by_address: HashMap<Ipv4Addr, usize>,
    /// Indexed by sender, then receiver.
    links: Vec<Vec<Link>>,
    connections: Connections,
    classifier: Classifier,
    delayed: DelayQueue<DelayedFrame>,
    /// Final hit counts of ended rules that have not been reported yet.
    ended: Vec<LinkHits>,
    /// Replaces the zones of all hosts.
    pub directory: Option<Directory>,
    /// The hits that have not been reported yet.
    pub lookup_hits: LookupHits,
    /// Whether data was delivered from an observed host, and to one.
    pub payload: (bool, bool),
    pub observer: Option<Box<dyn SegmentObserver>>,
    effects: Effects,
}

/// A current or former host of the network.
#[derive(Debug)]
struct Port {
    name: String,
    subnet: Subnet,
    /// The switch's end of the host's TUN device, while the host is alive.
    device: Option<File>,
    zone: Zone,
    /// The connections that it had not closed when it last left, each as its own port and the peer.
    half_open: Vec<(u16, Endpoint)>,
    is_observed: bool,
}

/// A delayed frame, and the side of its link whose rules it has passed.
#[derive(Debug)]
struct DelayedFrame {
    route: Route,
    passed: Side,
    frame: Vec<u8>,
}

/// A directed link, by the numbers of sender and receiver.
#[derive(Debug, Clone, Copy)]
struct LinkId {
    from: usize,
    to: usize,
}

/// The link of a frame, and the ports by which that link's rules select it.
#[derive(Debug, Clone, Copy)]
struct Route {
    way: LinkId,
    ports: PacketPorts,
}

impl Switch {
    /// A switch without hosts. `jobs` signals that a job is pending.
    pub fn new(seed: u64, jobs: &EventFd) -> nix::Result<Switch> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let timer = TimerFd::new(
            ClockId::CLOCK_MONOTONIC,
            TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK,
        )?;
        epoll.add(jobs, EpollEvent::new(EpollFlags::EPOLLIN, JOB))?;
        epoll.add(&timer, EpollEvent::new(EpollFlags::EPOLLIN, TIMER))?;
        Ok(Switch {
            seed,
            epoll,
            timer,
            alarm: None,
            table: LinkRules::default(),
            hosts: Vec::new(),
            by_address: HashMap::new(),
            links: Vec::new(),
            connections: Connections::new(seed),
            classifier: Classifier::default(),
            delayed: DelayQueue::new(MAX_QUEUED_BYTES),
            ended: Vec::new(),
            directory: None,
            lookup_hits: LookupHits::new(),
            payload: (false, false),
            observer: None,
            effects: Effects::default(),
        })
    }

    /// Forwards packets and runs jobs until the job channel is closed.
    pub fn run(mut self, wakeup: &EventFd, jobs: &Receiver<Job>) {
        let mut events = [EpollEvent::empty(); 64];
        let _counted = LiveNetwork::new();
        let mut buffer = vec![0; packet::MAX_FRAME];
        loop {
            let ready = self.wait(&mut events);
            self.show_bypassed();
            for event in &events[..ready] {
                match event.data() {
                    JOB => {
                        let _ = wakeup.read();
                        loop {
                            match jobs.try_recv() {
                                Ok(job) => job(&mut self),
                                Err(TryRecvError::Empty) => break,
                                Err(TryRecvError::Disconnected) => return,
                            }
                        }
                    }
                    TIMER => {
                        let _ = self.timer.wait();
                        self.alarm = None;
                    }
                    host => self.read(host as usize, READ_BATCH, &mut buffer),
                }
            }
            self.release_due();
        }
    }

    /// Waits for events, and returns how many there are.
    fn wait(&self, events: &mut [EpollEvent]) -> usize {
        let sleeps_from = monotonic() + spin_time();
        while monotonic() < sleeps_from && !guest::is_simulated() {
            if let Ok(ready @ 1..) = self.epoll.wait(events, EpollTimeout::ZERO) {
                return ready;
            }
            thread::yield_now();
        }
        // Only a signal can make this fail.
        self.epoll.wait(events, EpollTimeout::NONE).unwrap_or(0)
    }

    /// Connects a host and returns its number, or `None` if a live host has its name or address. A host that rejoins
    /// under its name keeps its links.
    pub fn join(
        &mut self,
        name: &str,
        subnet: Subnet,
        device: OwnedFd,
    ) -> nix::Result<Option<usize>> {
        let address = subnet.address;
        let is_attached = |host: &usize| self.hosts[*host].device.is_some();
        let before = self.hosts.iter().position(|host| host.name == name);
        if before.filter(is_attached).is_some()
            || self.by_address.get(&address).is_some_and(is_attached)
        {
            return Ok(None);
        }
        let host = before.unwrap_or_else(|| self.add(name, &subnet));
        let event = EpollEvent::new(EpollFlags::EPOLLIN, host as u64);
        self.epoll.add(&device, event)?;
        self.by_address.retain(|_, other| *other != host);
        self.by_address.insert(address, host);
        self.hosts[host].subnet = subnet;
        if let Some(observer) = &mut self.observer {
            observer.host_joined(host, name);
            guest::copy_bypassed(device.as_fd());
        }
        self.hosts[host].device = Some(device.into());
        self.update_bypasses();
        Ok(Some(host))
    }

    /// Sets the names that the name server resolves for a host.
    pub fn set_zone(&mut self, host: usize, zone: Zone) {
        self.hosts[host].zone = zone;
    }

    /// Routes a further address to a host, until it rejoins. Returns false if another live host has the address.
    pub fn add_address(&mut self, host: usize, address: Ipv4Addr) -> bool {
        let owner = self.by_address.get(&address);
        let is_free =
            owner.is_none_or(|&owner| owner == host || self.hosts[owner].device.is_none());
        if is_free {
            self.by_address.insert(address, host);
        }
        is_free
    }

    fn add(&mut self, name: &str, subnet: &Subnet) -> usize {
        let (seed, table) = (self.seed, &self.table);
        let link = |from: &str, to: &str| Link::new(seed, from, to, table);
        for (sender, links) in self.hosts.iter().zip(&mut self.links) {
            links.push(link(&sender.name, name));
        }
        self.hosts.push(Port {
            name: name.to_owned(),
            subnet: subnet.clone(),
            device: None,
            zone: Zone::default(),
            half_open: Vec::new(),
            is_observed: false,
        });
        let receivers = self.hosts.iter();
        let links = receivers.map(|receiver| link(name, &receiver.name));
        self.links.push(links.collect());
        self.hosts.len() - 1
    }

    /// Disconnects a host. The packets that it has sent so far are still forwarded, so that peers see the connections that
    /// it has closed. The caller closes the device: that takes some milliseconds, during which the switch would forward
    /// nothing.
    pub fn leave(&mut self, host: usize) -> Option<File> {
        let mut buffer = vec![0; packet::MAX_FRAME];
        self.read(host, usize::MAX, &mut buffer);
        self.hosts[host].half_open = self.connections.close_all(host);
        let device = self.hosts[host].device.take()?;
        if let Some(observer) = &mut self.observer {
            observer.host_left(monotonic(), host);
        }
        let _ = self.epoll.delete(&device);
        if guest::is_simulated() {
            for peer in self.hosts.iter().filter_map(|port| port.device.as_ref()) {
                guest::bypass(device.as_fd(), peer.as_fd(), false);
            }
        }
        Some(device)
    }

    /// Makes all hosts but the `spared` ones find out which connections a host that has rejoined has lost, as TCP keepalive would.
    pub fn probe_half_open(&mut self, name: &str, spared: &[String]) {
        let Some(host) = self.hosts.iter().position(|host| host.name == name) else {
            return;
        };
        for (port, (peer, peer_port)) in std::mem::take(&mut self.hosts[host].half_open) {
            let address =
                |host: usize, port| SocketAddrV4::new(self.hosts[host].subnet.address, port);
            if !spared.contains(&self.hosts[peer].name) {
                let probe = half_open_probe(address(host, port), address(peer, peer_port));
                self.inject(peer, &probe);
            }
        }
    }

    pub fn observe_payload(&mut self, names: &[String]) {
        (self.hosts.iter_mut()).for_each(|host| host.is_observed = names.contains(&host.name));
        self.update_bypasses();
    }

    /// The names of all hosts that have ever joined.
    pub fn names(&self) -> Vec<String> {
        self.hosts.iter().map(|host| host.name.clone()).collect()
    }

    /// Activates a validated table of rules. Frames that only the removed rules held are passed on, ahead of new frames.
    pub fn load(&mut self, table: LinkRules) {
        for link in self.links.iter_mut().flatten() {
            self.ended.extend(link.load(&table));
        }
        self.connections.load(&self.table, &table, &self.names());
        self.table = table;
        self.delayed.reschedule();
        self.release_due();
        self.update_bypasses();
    }

    /// Lets the supervisor of a simulation carry the TCP data of healthy links, which is then not counted.
    fn update_bypasses(&self) {
        let hosts = self
            .hosts
            .iter()
            .enumerate()
            .filter(|_| guest::is_simulated());
        let devices = hosts.filter_map(|(host, port)| Some((host, port.device.as_ref()?.as_fd())));
        for (from, sender) in devices.clone() {
            for (to, receiver) in devices.clone() {
                let is_direct = self.links[from][to].is_healthy()
                    && !self.connections.awaits_reset(from)
                    && self.hosts[from].is_observed == self.hosts[to].is_observed
                    && !(self.observer.as_ref()).is_some_and(|tap| tap.intercepts(from, to));
                guest::bypass(sender, receiver, is_direct);
            }
        }
    }

    /// Hit counts of the active rules, and the final counts of those that ended since the last call.
    pub fn hits(&mut self) -> Vec<LinkHits> {
        let mut hits = std::mem::take(&mut self.ended);
        hits.extend(self.peer_links().flat_map(|link| link.way.hits()));
        hits
    }

    pub fn take_other_ports(&mut self) -> Vec<OtherPortTraffic> {
        let links = self.links.iter_mut().flatten();
        links.flat_map(Link::take_other_ports).collect()
    }

    pub fn traffic(&self) -> Vec<LinkTraffic> {
        self.peer_links().map(Link::traffic).collect()
    }

    /// All links except those from a host to itself.
    fn peer_links(&self) -> impl Iterator<Item = &Link> {
        let links = self.links.iter().flatten();
        links.filter(|link| link.way.from != link.way.to)
    }

    /// Reads and forwards up to `max_frames` frames from a host.
    fn read(&mut self, host: usize, max_frames: usize, buffer: &mut [u8]) {
        for _ in 0..max_frames {
            let Some(mut device) = self.hosts[host].device.as_ref() else {
                return;
            };
            match device.read(buffer) {
                Ok(length) => self.forward(host, &buffer[..length]),
                Err(error) => {
                    // A failed device would be reported as readable forever.
                    if error.kind() != ErrorKind::WouldBlock {
                        let _ = self.epoll.delete(device);
                    }
                    return;
                }
            }
        }
    }

    /// Forwards a frame. IPv6 is dropped: hosts have none.
    fn forward(&mut self, from: usize, frame: &[u8]) {
        let Some(address) = packet::destination(frame) else {
            return;
        };
        if address == dns::ADDRESS
            && let Some(response) = self.answer_query(from, frame)
        {
            return self.inject(from, &response);
        }
        let to = self.by_address.get(&address).copied();
        self.show(frame, |tap, at, segment, effects| {
            tap.sent(at, from, to, segment, effects)
        });
        let Some(to) = to else {
            return self.forward_unassigned(from, address, frame);
        };
        self.enter_link(LinkId { from, to }, frame);
    }

    fn enter_link(&mut self, way: LinkId, frame: &[u8]) {
        let route = self.route(way, frame);
        if !self.reset_idle(route.way, frame) {
            self.enter_side(route, Side::Send, frame);
        }
    }

    fn answer_query(&mut self, host: usize, frame: &[u8]) -> Option<Vec<u8>> {
        let host = &self.hosts[host];
        match &self.directory {
            Some(directory) => directory.answer(&host.name, frame, &mut self.lookup_hits),
            None => host.zone.answer(frame),
        }
    }

    /// The address with which a host has last joined.
    pub fn address_of(&self, name: &str) -> Option<Ipv4Addr> {
        let host = self.hosts.iter().find(|host| host.name == name)?;
        Some(host.subnet.address)
    }

    /// Finds the ports of a frame as it enters a link. A healthy link delivers it at once, and does not need them.
    fn route(&mut self, way: LinkId, frame: &[u8]) -> Route {
        let link = &mut self.links[way.from][way.to];
        let mut ports = PacketPorts::None;
        if !link.is_healthy() {
            let flow = self.classifier.classify(way, frame, &self.connections);
            link.count_other_ports(flow, frame);
            ports = flow.ports;
        }
        Route { way, ports }
    }

    /// Resets the frame's connection if it was idle throughout a `reset` rule. Returns whether it did.
    fn reset_idle(&mut self, way: LinkId, frame: &[u8]) -> bool {
        let Some(segment) = Segment::parse(frame) else {
            return false;
        };
        let Some(reset) = self.connections.observe(way, &segment, &self.table) else {
            return false;
        };
        self.connections.close(way, &segment);
        let link = &mut self.links[way.from][way.to];
        link.count_lost(frame);
        self.ended.push(LinkHits {
            generation: reset.generation,
            rule: reset.rule,
            from: link.way.from.clone(),
            to: link.way.to.clone(),
            packets: 1,
            is_final: true,
        });
        self.inject(way.from, &segment.reset_to_sender());
        self.inject(way.to, &segment.reset_to_receiver());
        true
    }

    /// Handles a frame for an address that no host has: copies a broadcast or multicast to each receiver, or replies
    /// "unreachable". A frame for a host that has yet to join is dropped.
    fn forward_unassigned(&mut self, from: usize, address: Ipv4Addr, frame: &[u8]) {
        let hears = |host: &Port| host.subnet.accepts_group(address);
        if self.hosts.iter().any(hears) {
            let is_for_hosts = !packet::is_igmp(frame);
            for to in (0..self.hosts.len()).filter(|&to| is_for_hosts && to != from) {
                let host = &self.hosts[to];
                if host.device.is_some() && hears(host) {
                    let route = self.route(LinkId { from, to }, frame);
                    self.enter_side(route, Side::Send, frame);
                }
            }
        } else if !self.hosts.iter().any(|host| host.subnet.has(address))
            && let Some(reply) = packet::unreachable(frame)
        {
            self.show(frame, |tap, at, segment, _| tap.unreachable(at, segment));
            self.inject(from, &reply);
        }
    }

    /// Applies the rules of one side of the link to a frame.
    fn enter_side(&mut self, route: Route, side: Side, frame: &[u8]) {
        let way = route.way;
        let link = &mut self.links[way.from][way.to];
        if link.is_healthy() {
            self.deliver(way, frame);
        } else if link.needs_split(frame) {
            for segment in packet::split(frame) {
                self.apply_rules(route, side, &segment);
            }
        } else {
            self.apply_rules(route, side, frame);
        }
    }

    fn apply_rules(&mut self, route: Route, side: Side, frame: &[u8]) {
        let Route { way, ports } = route;
        let link = &mut self.links[way.from][way.to];
        if side == Side::Send
            && let Some(resets) = link.reset_connection(ports, frame)
        {
            link.count_lost(frame);
            if let Some(segment) = Segment::parse(frame) {
                self.connections.close(way, &segment);
            }
            self.inject(way.from, &resets.sender);
            if let Some(reset) = resets.receiver {
                self.inject(way.to, &reset);
            }
            return;
        }
        let verdict = link.apply_rules(side, ports, frame);
        if verdict == Verdict::Dropped {
            link.count_lost(frame);
        }
        for hold in link.way.take_holds(&verdict) {
            if hold.total().is_zero() {
                self.leave_side(route, side, frame);
            } else {
                self.enqueue(route, side, frame, hold);
            }
        }
    }

    /// Delivers a frame that the switch generated. A host that is not reading misses it, like any packet.
    fn inject(&mut self, host: usize, frame: &[u8]) {
        self.write(host, frame);
    }

    /// Passes a frame on from one side of its link.
    fn leave_side(&mut self, route: Route, side: Side, frame: &[u8]) {
        match side {
            Side::Send => self.enter_side(route, Side::Receive, frame),
            Side::Receive => self.deliver(route.way, frame),
        }
    }

    /// Delays a frame, or drops it if the queue is full, as a router does.
    fn enqueue(&mut self, route: Route, passed: Side, frame: &[u8], hold: Hold) {
        let link = &mut self.links[route.way.from][route.way.to];
        if link.try_reserve(frame) {
            let held = DelayedFrame {
                route,
                passed,
                frame: frame.to_vec(),
            };
            if self.delayed.hold(hold + monotonic(), frame.len(), held) {
                return;
            }
            link.release(frame);
        }
        link.count_lost(frame);
    }

    /// Passes on the delayed frames and wakes the observer if they are due, and sets the timer.
    fn release_due(&mut self) {
        if self.delayed.next_due().is_some() {
            let now = monotonic();
            while let Some(held) = self.delayed.pop_due(now) {
                let way = held.route.way;
                self.links[way.from][way.to].release(&held.frame);
                self.leave_side(held.route, held.passed, &held.frame);
            }
        }
        if self.effects.wake_at.is_some_and(|at| at <= monotonic()) {
            self.wake_observer();
        }
        let next = self
            .delayed
            .next_due()
            .into_iter()
            .chain(self.effects.wake_at)
            .min();
        if let Some(at) = next
            && self.alarm != next
        {
            let at = Expiration::OneShot(TimeSpec::from_duration(at));
            let absolute = TimerSetTimeFlags::TFD_TIMER_ABSTIME;
            (self.timer.set(at, absolute)).expect("a time ahead can be set");
            self.alarm = next;
        }
    }

    fn deliver(&mut self, way: LinkId, frame: &[u8]) {
        let written = self.write(way.to, frame);
        let link = &mut self.links[way.from][way.to];
        if written {
            link.count_passed(frame);
            let (sends, receives) = (
                self.hosts[way.from].is_observed,
                self.hosts[way.to].is_observed,
            );
            if sends != receives && has_payload(frame) {
                self.payload = (self.payload.0 || sends, self.payload.1 || receives);
            }
        } else {
            link.count_lost(frame);
        }
    }
}

#[cfg(test)]
mod tests;
