//! Randomized cluster tests: message loss, duplication, delay and reordering, crashes that lose unsynced writes,
//! restarts, wiped disks and partitions, with invariants audited at every step. Then all faults are healed and progress
//! is required.
//!
//! `TIMES=40 cargo test -p paxosctl-node --test cluster` multiplies the number of schedules by 40.

mod support;

use std::time::Duration;

use paxosctl_node::ids::{ClientId, ServerId};
use paxosctl_node::members::MembershipChange;
use paxosctl_node::paxos::{Limits, Message, Replica, Timing};
use paxosctl_node::value::Command;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use support::{Cluster, Envelope};

const STEPS: usize = 2_000;
const CLIENTS: u64 = 12;
/// Includes servers added during the run.
const MAX_SERVERS: usize = 8;

struct Schedule {
    cluster: Cluster,
    rng: ChaCha8Rng,
    /// Last sequence number sent by each client.
    last_seq: Vec<u64>,
    reads: u64,
    /// Messages held back for a long time.
    late: Vec<Envelope>,
    /// Fault probabilities, chosen per run so that seeds differ in kind.
    loss: f64,
    duplicate: f64,
    delay: f64,
    crash: f64,
    cut: f64,
    /// Number of servers that may still lose their disks.
    wipes_left: usize,
    /// Probability of a membership change per step.
    change: f64,
    /// Whether servers are removed, too.
    leaves: bool,
}

impl Schedule {
    fn new(servers: u16, seed: u64) -> Schedule {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let limits = Limits {
            batch_messages: 2,
            window_slots: rng.random_range(1..=6),
            ..Limits::default()
        };
        // Short timeouts cause constant leader changes, at any point of the protocol.
        let timing = if rng.random_bool(0.5) {
            Timing {
                heartbeat: Duration::from_millis(10),
                election_min: Duration::from_millis(20),
                election_max: Duration::from_millis(60),
                suspicion_min: Duration::from_millis(2),
                suspicion_max: Duration::from_millis(8),
                retransmit: Duration::from_millis(30),
                gather: Duration::from_millis(rng.random_range(0..=5)),
                linger: Duration::from_millis(rng.random_range(0..=5)),
            }
        } else {
            Timing::default()
        };
        let first = rng
            .random_bool(0.3)
            .then(|| ServerId(rng.random_range(1..=servers)));
        let mut cluster = Cluster::new(servers, first, seed, timing, limits);
        cluster.verbose = false;
        for server in cluster.servers() {
            cluster.set_autosync(server, rng.random_bool(0.3));
        }
        let pick =
            |rng: &mut ChaCha8Rng, choices: &[f64]| choices[rng.random_range(0..choices.len())];
        Schedule {
            cluster,
            last_seq: vec![0; CLIENTS as usize],
            reads: 0,
            late: Vec::new(),
            loss: pick(&mut rng, &[0.0, 0.02, 0.1, 0.3]),
            duplicate: pick(&mut rng, &[0.0, 0.05, 0.3]),
            delay: pick(&mut rng, &[0.0, 0.05, 0.2]),
            crash: pick(&mut rng, &[0.0, 0.002, 0.01]),
            cut: pick(&mut rng, &[0.0, 0.0, 0.005]),
            wipes_left: rng.random_range(0..=(usize::from(servers) - 1) / 2),
            change: 0.0,
            leaves: false,
            rng,
        }
    }

    fn server(&mut self) -> ServerId {
        let servers = self.cluster.servers();
        servers[self.rng.random_range(0..servers.len())]
    }

    fn step(&mut self) {
        let server = self.server();
        if self.rng.random_bool(self.crash) {
            if !self.cluster.alive(server) {
                self.cluster.restart(server);
            } else if self.wipes_left > 0
                && self.cluster.votes(server)
                && self.may_wipe(server)
                && self.rng.random_bool(0.1)
            {
                self.wipes_left -= 1;
                self.cluster.wipe(server);
            } else {
                let written = self.rng.random_range(0..4);
                self.cluster.crash_after(server, written);
            }
        }
        if self.rng.random_bool(self.cut) {
            let other = self.server();
            if !self.cluster.cut.remove(&(server, other)) && self.cluster.cut.len() < 4 {
                self.cluster.cut.insert((server, other));
            }
        }
        if self.rng.random_bool(self.change) {
            self.change_members();
        }
        match self.rng.random_range(0..100) {
            0..60 => {
                for _ in 0..self.rng.random_range(1..6) {
                    self.deliver();
                }
            }
            60..70 => {
                // Mostly less than a heartbeat, sometimes long enough for every election timeout to expire.
                let longest = if self.rng.random_bool(0.04) { 900 } else { 12 };
                self.cluster.now += Duration::from_millis(self.rng.random_range(1..longest));
                self.cluster.tick_due();
            }
            70..76 => self.cluster.sync(server),
            76..82 => {
                let records = self.rng.random_range(1..4);
                self.cluster.sync_first(server, records);
            }
            82..95 => self.submit(server),
            95 => self.deliver_late(),
            96..99 => {
                self.reads += 1;
                self.cluster.read(server, self.reads);
            }
            _ if self.rng.random_bool(0.2) => {
                self.cluster.transfer_leadership(server);
            }
            _ if self.rng.random_bool(0.5) => self.notify_randomly(server),
            _ if !self.cluster.alive(server) => self.cluster.restart(server),
            _ => {}
        }
        // A real link buffers a limited number of messages.
        if self.cluster.network.len() > 300 {
            self.cluster.network.drain(..150);
        }
    }

    /// Whether enough other members have intact disks, even after a pending membership change.
    fn may_wipe(&self, server: ServerId) -> bool {
        let (intact, members) = self.cluster.intact_members();
        let others = intact.iter().filter(|intact| **intact != server).count();
        let may_leave = usize::from(self.leaves);
        self.change == 0.0 || others > members / 2 + may_leave
    }

    /// Requests that a server be added, replaced or removed. A non-voter also asks for catch-up.
    fn change_members(&mut self) {
        let server = self.server();
        if self.cluster.servers().len() < MAX_SERVERS && self.rng.random_bool(0.1) {
            self.cluster.add();
        }
        let peer = self.server();
        if peer != server && !self.cluster.votes(server) {
            self.cluster.request_catch_up(server, peer);
        }
        let change = match self.leaves && self.rng.random_bool(0.3) {
            true => MembershipChange::Leave { server },
            false => self.cluster.join_request(server),
        };
        for leader in self.cluster.leaders() {
            self.cluster.change(leader, change);
        }
    }

    /// Notifies a server of a connect, a disconnect or a stall, which need not be true.
    fn notify_randomly(&mut self, server: ServerId) {
        let peer = self.server();
        match self.rng.random_range(0..3) {
            0 => self.cluster.disconnect(server, peer),
            1 => self.cluster.connect(server, peer),
            _ => {
                let stall = Duration::from_millis(self.rng.random_range(1..2000));
                self.cluster.stall(server, stall);
            }
        }
    }

    fn deliver(&mut self) {
        if self.cluster.network.is_empty() {
            return;
        }
        // Mostly the oldest, sometimes any.
        let index = if self.rng.random_bool(0.7) {
            0
        } else {
            self.rng.random_range(0..self.cluster.network.len())
        };
        let envelope = self.cluster.network.remove(index);
        if self.rng.random_bool(self.loss) {
            return;
        }
        if self.rng.random_bool(self.duplicate) {
            self.cluster.network.push(envelope.clone());
        }
        if self.rng.random_bool(self.delay) {
            self.late.push(envelope);
            return;
        }
        self.cluster.arrive(envelope);
    }

    fn deliver_late(&mut self) {
        if !self.late.is_empty() {
            let index = self.rng.random_range(0..self.late.len());
            let envelope = self.late.swap_remove(index);
            self.cluster.arrive(envelope);
        }
    }

    /// A client sends its next message, repeats its last, or skips a sequence number.
    fn submit(&mut self, server: ServerId) {
        let client = self.rng.random_range(0..CLIENTS);
        let last = &mut self.last_seq[client as usize];
        let seq = match self.rng.random_range(0..10) {
            0..5 => *last + 1,
            5..9 => (*last).max(1),
            _ => *last + 2,
        };
        // A client has at most one message with an indeterminate outcome.
        let servers = self.cluster.servers();
        let stored = servers
            .iter()
            .filter_map(|&server| self.cluster.replica(server))
            .any(|replica| replica.sessions().next_seq(ClientId(client)) == seq);
        if seq == *last + 1 && stored {
            *last = seq;
        }
        self.cluster.submit(server, vec![command(client, seq)]);
    }

    /// Heals all faults and requires all members to converge within a few seconds.
    fn heal_and_demand_progress(&mut self) {
        let cluster = &mut self.cluster;
        cluster.cut.clear();
        for server in cluster.servers() {
            if !cluster.alive(server) {
                cluster.restart(server);
            }
            cluster.set_autosync(server, true);
        }
        let healed = cluster.now;
        let (intact, _) = cluster.intact_members();
        let last = *intact.last().expect("a member");
        for client in 0..=CLIENTS {
            // The last client is new; the others retry their indeterminate message.
            let seq = self
                .last_seq
                .get(client as usize)
                .map_or(1, |&last| last.max(1));
            loop {
                cluster.submit(last, vec![command(client, seq)]);
                for server in cluster.servers() {
                    // A non-voter keeps requesting catch-up until it votes.
                    for &peer in intact.iter().filter(|peer| **peer != server) {
                        if !cluster.votes(server) {
                            cluster.request_catch_up(server, peer);
                        }
                    }
                }
                cluster.run(Duration::from_millis(50));
                let next = cluster
                    .replica(last)
                    .unwrap()
                    .sessions()
                    .next_seq(ClientId(client));
                if next > seq {
                    break;
                }
                assert!(
                    cluster.now - healed < Duration::from_secs(10),
                    "no progress after healing: client {client} waits for {seq}\n{}",
                    cluster.describe()
                );
            }
        }
        // Retry, because a read that arrives during a new campaign is dropped.
        for _ in 0..4 {
            cluster.read(last, u64::MAX);
            cluster.run(Duration::from_millis(500));
        }
        let read_completed = cluster
            .trace
            .iter()
            .any(|line| line.contains(&format!("read {}", u64::MAX)));
        assert!(
            read_completed,
            "a read after healing is not answered\n{}",
            cluster.describe()
        );
        // Wiped disks catch up, but removed servers stop learning.
        let members = cluster.members(last);
        let logs = members
            .servers()
            .map(|server| cluster.server_log(server).to_vec());
        let mut logs: Vec<_> = logs.collect();
        logs.dedup();
        assert_eq!(logs.len(), 1, "all hold the same log");
        assert_eq!(cluster.leaders().len(), 1, "one leads");
        let chosen = cluster.replica(last).map(Replica::chosen);
        assert_eq!(chosen, Some(cluster.audit.highest_chosen()));
    }
}

fn command(client: u64, seq: u64) -> Command {
    Command {
        client: ClientId(client),
        seq,
        name: format!("c{client}"),
        at_ms: 0,
        text: format!("{client} says {seq}"),
    }
}

fn run_seeds(servers: u16, seeds: std::ops::Range<u64>) {
    run(servers, seeds, |_| {});
}

/// Runs one schedule per seed, calling `prepare` on each first. The sample is a fifth of the seeds.
fn run(servers: u16, seeds: std::ops::Range<u64>, prepare: fn(&mut Schedule)) {
    let times = std::env::var("TIMES").map_or(1, |times| times.parse().expect("a number"));
    let count = (seeds.end - seeds.start) * times / test_settings::sample_or_all(5, 1);
    for seed in (seeds.start..).take(count as usize) {
        let failed = std::panic::catch_unwind(|| {
            let mut schedule = Schedule::new(servers, seed);
            prepare(&mut schedule);
            for _ in 0..STEPS {
                schedule.step();
            }
            schedule.heal_and_demand_progress();
        });
        assert!(failed.is_ok(), "{servers} servers, seed {seed}");
    }
}

#[test]
#[ignore = "slow: full tier"]
fn three_servers_agree_under_random_faults() {
    run_seeds(3, 0..150);
}

#[test]
#[ignore = "slow: full tier"]
fn five_servers_agree_under_random_faults() {
    run_seeds(5, 1_000..1_100);
}

#[test]
#[ignore = "slow: full tier"]
fn other_cluster_sizes_agree_under_random_faults() {
    run_seeds(1, 2_000..2_010);
    run_seeds(2, 3_000..3_025);
    run_seeds(4, 4_000..4_025);
    run_seeds(7, 7_000..7_025);
}

#[test]
#[ignore = "slow: full tier"]
fn membership_changes_under_random_faults() {
    for (servers, first_seed) in [(3, 10_000), (1, 11_000), (5, 12_000)] {
        run(servers, first_seed..first_seed + 60, |schedule| {
            schedule.change = 0.05;
            schedule.leaves = schedule.rng.random_bool(0.5);
        });
    }
}

/// Without loss or reordering, Accepts and Commits suffice however slow the disks and however high the load: no
/// catch-up is requested or sent.
#[test]
fn healthy_cluster_under_load_needs_no_catch_up() {
    for seed in 0..40 {
        let mut schedule = Schedule::new(3, seed);
        let first = Some(ServerId(1));
        let (timing, limits) = (Timing::default(), Limits::default());
        schedule.cluster = Cluster::new(3, first, seed, timing, limits);
        let cluster = &mut schedule.cluster;
        cluster.verbose = false;
        cluster.run(Duration::from_secs(2));
        for server in cluster.servers() {
            cluster.set_autosync(server, false);
        }
        let settled = cluster.server_log(ServerId(1)).len();
        for step in 0..1500 {
            let server = schedule.server();
            schedule.submit(server);
            let cluster = &mut schedule.cluster;
            cluster.now += Duration::from_millis(step % 7);
            cluster.tick_due();
            if step % 5 == 0 {
                cluster.sync(server);
            }
            for _ in 0..schedule.rng.random_range(0..24) {
                let cluster = &mut schedule.cluster;
                if cluster.network.is_empty() {
                    break;
                }
                let envelope = cluster.network.remove(0);
                assert!(
                    !matches!(
                        envelope.message,
                        Message::Learn { .. } | Message::CatchUp { .. }
                    ),
                    "seed {seed}, step {step}: {envelope:?}"
                );
                cluster.arrive(envelope);
            }
        }
        let chosen = schedule.cluster.server_log(ServerId(1)).len() - settled;
        assert!(chosen > 30, "seed {seed}: only {chosen} slots");
    }
}
