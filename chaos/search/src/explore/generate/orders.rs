//! Generates orders in which servers leave the cluster and return.
//!
//! An order interleaves the beginnings and ends of up to four *absences*. Each absence combines a state of the process
//! with a fate of its messages. The time between two steps decides what the system achieves in between: nothing, part of
//! an election or a recovery, or a failover and new writes. Short orders are the most likely, since each further step
//! divides the chance of any one order.

use rand::RngExt;

use super::schedule::Schedule;
use super::specs::{self, Direction};
use paxosctl_engine::fault::delay::DELAY;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::fault::slow_disk::SLOW_DISK;
use paxosctl_engine::fault::stop::STOP;
use paxosctl_engine::fault::{FaultKind, NodeSelector};

/// The paces for which a server is slow before it leaves.
const LAG: f64 = 1.8;
/// The paces by which a hold precedes its absence, so that it catches responses in flight.
const HOLD_LEAD: f64 = 0.04;

/// The state of an absent server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Process {
    Running,
    Paused,
    Crashed,
    Stopped,
    /// Its syncs do not return.
    Stalled,
}

/// The fate of the messages between an absent server and its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Messages {
    Delivered,
    Dropped,
    /// They arrive, in order, after the server has returned.
    Held,
}

type Manner = (Process, Messages);

/// Each manner of absence, with its weight beside other absences and as the only one. Other strategies have plenty of
/// single crashes and partitions.
const MANNERS: [(Manner, [u32; 2]); 10] = [
    ((Process::Running, Messages::Dropped), [8, 2]),
    ((Process::Running, Messages::Held), [3, 4]),
    ((Process::Paused, Messages::Delivered), [3, 2]),
    ((Process::Paused, Messages::Dropped), [2, 4]),
    ((Process::Paused, Messages::Held), [2, 12]),
    ((Process::Crashed, Messages::Delivered), [16, 1]),
    ((Process::Crashed, Messages::Dropped), [2, 1]),
    ((Process::Crashed, Messages::Held), [1, 1]),
    ((Process::Stopped, Messages::Delivered), [2, 1]),
    ((Process::Stalled, Messages::Delivered), [1, 2]),
];

#[derive(Debug)]
struct Absence {
    target: NodeSelector,
    from: f64,
    manner: Manner,
}

impl Schedule {
    /// Whether the cluster and the fault kinds allow any absence.
    pub(in crate::explore) fn has_orders(&self) -> bool {
        self.servers.len() > 1 && !self.manners(false).is_empty()
    }

    /// Orders back to back. The run is extended to let the last one finish.
    pub(in crate::explore) fn orders(&mut self) {
        let last_start = self.end * 0.8;
        self.end += 8.0;
        // Some bugs need a cluster that has hardly any state yet.
        let mut at = self.between(0.2, 1.5);
        while at < last_start {
            at = self.order(at) + self.between(0.8, 1.8);
        }
        self.end = self.end.min(at);
    }

    fn manners(&self, is_single: bool) -> Vec<(Manner, u32)> {
        let has = |kind: &FaultKind| self.kinds.contains(kind);
        let allowed = MANNERS.iter().filter(|((process, messages), _)| {
            let has_process = match process {
                Process::Running => true,
                Process::Paused => has(&PAUSE),
                Process::Crashed => has(&KILL) || has(&POWER_OFF),
                Process::Stopped => has(&STOP),
                Process::Stalled => has(&SLOW_DISK),
            };
            match messages {
                Messages::Delivered => has_process,
                Messages::Dropped => has_process && has(&PARTITION),
                Messages::Held => has_process && has(&DELAY),
            }
        });
        let weighted = allowed.map(|(manner, weights)| (*manner, weights[usize::from(is_single)]));
        weighted.collect()
    }

    /// Adds one order, and returns the time at which every server is back.
    fn order(&mut self, mut now: f64) -> f64 {
        let count = self.pick(&[(1, 4), (2, 4), (3, 3), (4, 1)]);
        let manners = self.manners(count == 1);
        let (mut begun, mut open) = (0, Vec::<Absence>::new());
        loop {
            let mut startup = 0.0;
            if begun < count && (open.is_empty() || self.chance(0.6)) {
                let manner = self.pick(&manners);
                let targets = match count {
                    1 => vec![self.leader()],
                    _ => self.leaving(&open),
                };
                let lag_share = if manner.1 == Messages::Held {
                    0.7
                } else {
                    0.15
                };
                if begun == 0 && self.chance(lag_share) {
                    now = self.lag(now, &targets[0]);
                }
                let from = now;
                open.extend((targets.into_iter()).map(|target| Absence {
                    target,
                    from,
                    manner,
                }));
                begun += 1;
            } else {
                let absence = open.swap_remove(self.rng.random_range(0..open.len()));
                self.add_absence(&absence, now);
                if matches!(absence.manner.0, Process::Crashed | Process::Stopped) {
                    startup = self.restart;
                }
                if open.is_empty() && begun == count {
                    return now + startup;
                }
            }
            now += match count {
                1 => self.between(2.2, 3.8),
                _ => self.step_gap(&open, startup),
            };
        }
    }

    /// The servers that leave next. Each target returns at its own time.
    fn leaving(&mut self, open: &[Absence]) -> Vec<NodeSelector> {
        let mut present = self.shuffled();
        present.retain(|server| {
            open.iter()
                .all(|absence| absence.target.single_name() != Some(server.as_str()))
        });
        let (leader, followers) = self.leader_and_followers();
        let minority = ((self.servers.len() - 1) / 2).max(1);
        match self.rng.random_range(0..20) {
            // A second fault on an absent server, such as a crash behind a partition.
            _ if present.is_empty() => vec![self.any_server()],
            0 | 1 => vec![self.one_target()],
            2..8 => vec![leader],
            8 | 9 if open.is_empty() => vec![followers],
            8..12 => Vec::from_iter(present.iter().map(|name| NodeSelector::node(name))),
            12..16 => vec![NodeSelector::nodes(&present[..minority.min(present.len())])],
            _ => vec![NodeSelector::node(&present[0])],
        }
    }

    /// The time until the next step. `startup` is the time that a server which has just returned needs to start.
    fn step_gap(&mut self, open: &[Absence], startup: f64) -> f64 {
        // Without a majority, a correct system achieves nothing by waiting.
        let has_majority = open.len() * 2 < self.servers.len();
        let (low, high, share) = self.pick(&[
            ((0.02, 0.25, 0.3), 3),
            ((0.3, 1.3, 0.7), 3),
            ((1.8, 3.2, 1.0), if has_majority { 6 } else { 2 }),
        ]);
        self.between(low, high) + startup * self.between(share, 1.1)
    }

    /// Delays a server's messages in two steps, each too small for a failure detector. Its peers then retry requests,
    /// and lack its latest writes. Returns the time at which that ends.
    fn lag(&mut self, at: f64, target: &NodeSelector) -> f64 {
        let delay = specs::delay(Direction::Outbound.links(target), self.duration(0.22, 0.45));
        for offset in [0.0, LAG / 4.0] {
            self.add(at + offset, LAG - offset, delay.clone());
        }
        at + LAG
    }

    fn add_absence(&mut self, absence: &Absence, until: f64) {
        let (target, from, (process, messages)) = (&absence.target, absence.from, absence.manner);
        let lasts = until.min(self.end) - from;
        // For this long, a server that is back can answer clients from its old state.
        let unaware = match process {
            Process::Paused => self.between(0.1, 0.6),
            Process::Crashed => self.restart + self.between(0.2, 1.5),
            _ => 0.0,
        };
        // Link faults come first, because `leader` no longer resolves once that server is down.
        match messages {
            Messages::Delivered => {}
            Messages::Dropped => {
                let cut = self.action(&PARTITION, target);
                self.add(from, lasts + unaware, cut);
            }
            Messages::Held => {
                let direction = match process {
                    Process::Paused => Direction::Inbound,
                    Process::Crashed => Direction::Outbound,
                    _ => self.pick(&[
                        (Direction::Inbound, 1),
                        (Direction::Outbound, 1),
                        (Direction::Both, 2),
                    ]),
                };
                let held = HOLD_LEAD + lasts + unaware;
                let hold = specs::delay(direction.links(target), millis(held * self.pace));
                // After the heal, TCP's retransmissions overtake the held packets and deliver everything at once.
                let replay = self.between(0.4, 1.0);
                self.add(from - HOLD_LEAD, held + replay, hold);
            }
        }
        let action = match process {
            Process::Running => return,
            Process::Paused => specs::on(&PAUSE, target),
            Process::Crashed => self.crash(target),
            Process::Stopped => specs::on(&STOP, target),
            Process::Stalled => specs::slow_disk(target, millis(lasts * self.pace)),
        };
        self.add(from, lasts, action);
    }
}
