use std::os::fd::{AsFd, AsRawFd};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use nix::unistd;
use paxosctl_faults::link::{Distribution, LinkFault, Rule};

use super::*;
use crate::{LinkHits, Network};

/// A network with socket pairs in place of TUN devices.
struct TestNet {
    network: Network,
    ends: Vec<File>,
}

const NAMES: [&str; 3] = ["s1", "s2", "s3"];

/// Returns the host's end and the switch's end of a socket pair.
fn wire() -> (File, OwnedFd) {
    let flags = SockFlag::SOCK_NONBLOCK;
    let pair = socketpair(AddressFamily::Unix, SockType::SeqPacket, None, flags);
    let (end, device) = pair.expect("a pair");
    (end.into(), device)
}

impl TestNet {
    fn new() -> TestNet {
        let network = Network::start(3).expect("a thread");
        let ends = (1..).zip(NAMES).map(|(number, name)| {
            let (end, device) = wire();
            let joined =
                network.with_switch(move |switch| switch.join(name, subnet(number), device));
            assert_eq!(joined, Ok(Some(usize::from(number) - 1)));
            end
        });
        let ends = ends.collect();
        TestNet { network, ends }
    }

    /// Activates rules on the link from s1 to s2.
    fn rules(&self, faults: &[(f64, Side, LinkFault)]) {
        let rules = faults.iter().map(|&(probability, on, fault)| Rule {
            id: "f1".into(),
            from: "s1".into(),
            to: "s2".into(),
            kinds: Vec::new(),
            types: Vec::new(),
            ports: Vec::new(),
            on,
            probability,
            what: fault,
        });
        let table = LinkRules {
            generation: 5,
            rules: rules.collect(),
        };
        self.network.set_links(table).expect("a sound table");
    }

    fn send(&self, frame: &[u8]) {
        assert_eq!(unistd::write(&self.ends[0], frame), Ok(frame.len()));
    }

    /// The next frame that arrives at a host, by its index in [`NAMES`].
    fn recv(&mut self, host: usize) -> Vec<u8> {
        let mut ready = [PollFd::new(self.ends[host].as_fd(), PollFlags::POLLIN)];
        poll(&mut ready, PollTimeout::from(10_000_u16)).expect("a socket");
        let mut buffer = vec![0; packet::MAX_FRAME];
        let length = self.ends[host].read(&mut buffer).expect("in time");
        buffer.truncate(length);
        buffer
    }

    /// Receives `count` payloads at s2.
    fn recv_payloads(&mut self, count: usize) -> Vec<Vec<u8>> {
        let frames = (0..count).map(|_| self.recv(1)[50..].to_vec());
        frames.collect()
    }

    /// The payloads at s2 once the switch has processed everything sent so far.
    fn drain(&mut self) -> Vec<Vec<u8>> {
        // A barrier: no rule applies to the link to s3.
        let last = to([10, 0, 0, 3], 0);
        self.send(&last);
        assert_eq!(self.recv(2), last);
        let mut all = Vec::new();
        let mut buffer = vec![0; packet::MAX_FRAME];
        while let Ok(length) = self.ends[1].read(&mut buffer) {
            all.push(buffer[50..length].to_vec());
        }
        all
    }

    fn hits(&self) -> u64 {
        let hits = self.network.hits();
        let ours = |hit: &&LinkHits| (hit.from.as_str(), hit.to.as_str()) == ("s1", "s2");
        hits.iter().filter(ours).map(|hit| hit.packets).sum()
    }
}

/// A single-segment frame for s2 with this number as its payload.
fn frame(number: u8) -> Vec<u8> {
    packet::tests::joined(&[number], 1000)
}

/// Like [`frame`], for another address.
fn to(address: [u8; 4], number: u8) -> Vec<u8> {
    let mut frame = frame(number);
    frame[26..30].copy_from_slice(&address);
    frame
}

/// The subnet of the three hosts and a fourth that may join later.
fn subnet(number: u8) -> Subnet {
    let all = (1..=4).map(|number| Ipv4Addr::new(10, 0, 0, number));
    Subnet::new(Ipv4Addr::new(10, 0, 0, number), all)
}

/// A frame of 40 segments, each with its number.
fn joined() -> Vec<u8> {
    let payload: Vec<u8> = (0..40).flat_map(|number| [number; 10]).collect();
    packet::tests::joined(&payload, 10)
}

const fn delay(by_us: u64, jitter_us: u64) -> LinkFault {
    LinkFault::Delay {
        by_us,
        jitter_us,
        distribution: Distribution::Uniform,
    }
}

#[test]
fn gso_packet_passes_whole_and_counts_its_segments() {
    let mut net = TestNet::new();
    net.send(&joined());
    assert_eq!(net.recv_payloads(1)[0].len(), 400);
    // Neither a cut nor a constant delay needs to split the frame.
    net.rules(&[(1.0, Side::Send, delay(1000, 0))]);
    net.send(&joined());
    assert_eq!(net.recv_payloads(1)[0].len(), 400);
    assert_eq!(net.hits(), 40);
    net.rules(&[
        (1.0, Side::Send, LinkFault::Drop),
        (1.0, Side::Receive, LinkFault::Drop),
    ]);
    net.send(&joined());
    assert_eq!(net.drain().len(), 0);
    let traffic = net.network.traffic();
    let link = traffic
        .iter()
        .find(|link| link.from == "s1" && link.to == "s2");
    let link = link.expect("both are there");
    assert_eq!((link.passed.packets, link.lost.packets), (80, 40));
}

#[test]
fn random_drop_applies_per_segment() {
    let mut net = TestNet::new();
    net.rules(&[(0.5, Side::Send, LinkFault::Drop)]);
    net.send(&joined());
    let arrived = net.drain();
    assert!((10..=30).contains(&arrived.len()), "{}", arrived.len());
    assert!(arrived.iter().all(|segment| segment.len() == 10));
    assert!(arrived.is_sorted());
    // A rule that ended is reported one last time.
    net.network.set_links(LinkRules::default()).expect("sound");
    assert_eq!(net.hits(), 40 - arrived.len() as u64);
    assert_eq!(net.hits(), 0);
}

#[test]
fn duplicate_and_reorder_apply_per_segment() {
    let mut net = TestNet::new();
    net.rules(&[(1.0, Side::Send, LinkFault::Duplicate { copies: 2 })]);
    net.send(&joined());
    assert_eq!(net.recv_payloads(80).len(), 80);
    net.rules(&[(1.0, Side::Send, LinkFault::Reorder { within_us: 3000 })]);
    net.send(&joined());
    let mut arrived = net.recv_payloads(40);
    assert!(!arrived.is_sorted(), "{arrived:?}");
    arrived.sort();
    assert_eq!(arrived.concat().len(), 400);
    assert!(arrived.is_sorted_by(|one, next| one[0] + 1 == next[0]));
}

#[test]
fn constant_delay_keeps_order() {
    let mut net = TestNet::new();
    net.rules(&[(1.0, Side::Send, delay(20_000, 0))]);
    let began = monotonic();
    for number in 0..100 {
        net.send(&frame(number));
    }
    let arrived = net.recv_payloads(100).concat();
    assert!(monotonic() - began >= Duration::from_millis(20));
    assert_eq!(arrived, (0..100).collect::<Vec<u8>>());
}

#[test]
fn cut_drops_packets_in_flight() {
    let mut net = TestNet::new();
    net.rules(&[(1.0, Side::Send, delay(30_000, 0))]);
    net.send(&frame(1));
    assert_eq!(net.drain().len(), 0);
    net.rules(&[
        (1.0, Side::Send, LinkFault::Drop),
        (1.0, Side::Receive, LinkFault::Drop),
    ]);
    let lost = || {
        let traffic = net.network.traffic();
        traffic.iter().map(|link| link.lost.packets).sum::<u64>()
    };
    let deadline = monotonic() + Duration::from_secs(10);
    while lost() == 0 {
        assert!(monotonic() < deadline, "it is still on its way");
        std::thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(net.drain().len(), 0);
}

#[test]
fn malformed_packets_are_dropped() {
    let mut net = TestNet::new();
    let mut ipv6 = frame(1);
    ipv6[10] = 0x60;
    for strange in [&[1][..], &[0; 9], &[0; 29], &ipv6, &[255; 5000]] {
        net.send(strange);
    }
    net.send(&frame(3));
    assert_eq!(net.recv_payloads(1), [[3]]);
    assert_eq!(net.drain().len(), 0);
}

#[test]
fn broadcast_uses_each_receivers_link() {
    let mut net = TestNet::new();
    let all = [[255, 255, 255, 255], [10, 0, 0, 255], [224, 2, 2, 3]];
    for address in all {
        net.send(&to(address, 1));
        for host in [1, 2] {
            assert_eq!(net.recv(host), to(address, 1));
        }
    }
    net.rules(&[(1.0, Side::Send, LinkFault::Drop)]);
    for address in all {
        net.send(&to(address, 2));
        assert_eq!(net.recv(2), to(address, 2));
    }
    // IGMP is for routers, and is not forwarded.
    let mut membership = to([224, 0, 0, 22], 3);
    membership[19] = 2;
    net.send(&membership);
    assert_eq!(net.drain().len(), 0);
    assert_eq!(net.hits(), 3);
    let traffic = net.network.traffic();
    let counts = traffic.iter().filter(|link| link.passed.packets > 0);
    let counts = counts.map(|link| (&*link.from, &*link.to, link.passed.packets));
    // The last packet to s3 is the barrier.
    assert_eq!(
        counts.collect::<Vec<_>>(),
        [("s1", "s2", 3), ("s1", "s3", 7)]
    );
    assert!(net.ends[0].read(&mut [0; 100]).is_err(), "none comes back");
}

#[test]
fn departed_host_gets_no_multicast() {
    let mut net = TestNet::new();
    net.rules(&[(1.0, Side::Send, LinkFault::Drop)]);
    net.network.with_switch(|switch| drop(switch.leave(1)));
    net.send(&to([224, 2, 2, 3], 1));
    assert_eq!(net.recv(2), to([224, 2, 2, 3], 1));
    assert_eq!(net.hits(), 0);
    // The host stays known, and its address is a black hole.
    net.send(&to([10, 0, 0, 2], 1));
    net.send(&to([10, 0, 0, 3], 2));
    assert_eq!(net.recv(2), to([10, 0, 0, 3], 2));
    assert_eq!(net.hits(), 1);

    // Without a rule, packets for it are lost too, and the count survives its rejoining.
    net.rules(&[]);
    net.send(&to([10, 0, 0, 2], 3));
    net.send(&to([10, 0, 0, 3], 3));
    assert_eq!(net.recv(2), to([10, 0, 0, 3], 3));
    let (end, device) = wire();
    let back = net
        .network
        .with_switch(|switch| switch.join("s2", subnet(2), device));
    assert_eq!(back, Ok(Some(1)));
    net.ends[1] = end;
    net.send(&to([10, 0, 0, 2], 4));
    assert_eq!(net.recv(1), to([10, 0, 0, 2], 4));
    let traffic = net.network.traffic();
    assert_eq!(traffic.len(), 6, "{traffic:?}");
    let counts = (traffic[0].lost.packets, traffic[0].passed.packets);
    assert_eq!(counts, (2, 1), "{traffic:?}");
}

#[test]
fn an_address_that_no_host_has_is_unreachable() {
    let mut net = TestNet::new();
    // s4 has merely not joined yet.
    net.send(&to([10, 0, 0, 4], 1));
    net.send(&to([10, 0, 0, 5], 2));
    let response = net.recv(0);
    assert_eq!(response[22..30], [10, 0, 0, 5, 10, 0, 0, 1]);
    assert_eq!(response[30..32], [3, 6]);
    assert_eq!(response[38..], to([10, 0, 0, 5], 2)[10..38]);
    assert_eq!(net.drain().len(), 0);
    assert!(
        net.ends[0].read(&mut [0; 100]).is_err(),
        "one answer is all"
    );
}

#[test]
fn a_host_that_joins_during_a_cut_is_cut_off_too() {
    let net = TestNet::new();
    let cut = |from: &str, to: &str| Rule {
        id: "f1".into(),
        from: from.into(),
        to: to.into(),
        kinds: Vec::new(),
        types: Vec::new(),
        ports: Vec::new(),
        on: Side::Send,
        probability: 1.0,
        what: LinkFault::Drop,
    };
    let table = LinkRules {
        generation: 1,
        rules: vec![cut("s1", "s4"), cut("s4", "*")],
    };
    net.network.set_links(table).expect("a sound table");
    let (end, device) = wire();
    let joined = (net.network).with_switch(move |switch| switch.join("s4", subnet(4), device));
    assert_eq!(joined, Ok(Some(3)));
    net.send(&to([10, 0, 0, 4], 1));
    assert_eq!(unistd::write(&end, &to([10, 0, 0, 2], 2)), Ok(51));
    let hits = || {
        let hits = net.network.hits();
        let hits = hits.into_iter().filter(|hit| hit.packets > 0);
        let hits = hits.map(|hit| (hit.from + ">" + &hit.to, hit.packets));
        hits.collect::<Vec<_>>()
    };
    let expected = [("s1>s4".to_owned(), 1), ("s4>s2".to_owned(), 1)];
    let deadline = monotonic() + Duration::from_secs(10);
    while hits() != expected {
        assert!(monotonic() < deadline, "{:?}", hits());
        thread::yield_now();
    }
}

#[test]
fn join_rejects_duplicates_and_allows_rejoining() {
    let net = TestNet::new();
    let join = |name: &'static str, number: u8| {
        let spare = File::open("/dev/null").expect("a file").into();
        net.network
            .with_switch(move |switch| switch.join(name, subnet(number), spare))
    };
    assert_eq!(join("s1", 9), Ok(None));
    assert_eq!(join("s9", 1), Ok(None));
    let device = net
        .network
        .with_switch(|switch| switch.leave(0))
        .expect("it was there");
    assert!(device.as_raw_fd() > 2);
    // The error from epoll shows that the join got past the duplicate check.
    assert_eq!(join("s1", 1), Err(nix::errno::Errno::EPERM));
}

mod ports;
