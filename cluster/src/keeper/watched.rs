//! What a keeper does only for a page: it tells of packets and of how far each server is, and runs a client.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use paxosctl_chaos::history::{Line, micros};
use paxosctl_chaos::under_test::{Observation, Target};
use paxosctl_chaos::workload::Outcome;
use paxosctl_hosts::Network;
use serde::{Deserialize, Serialize};

use crate::clock::monotonic;
use crate::described::{Described, StartError};
use crate::processes::Processes;

/// The client ends when no page asked for so long.
const LEFT_AFTER: Duration = Duration::from_secs(10);
/// It goes to another server after so long without a good answer.
const STUCK_AFTER: Duration = Duration::from_secs(2);
/// While it runs, its answers are waited for so long at a time.
const LISTEN_FOR: Duration = Duration::from_millis(10);
/// The calls and answers that are kept for pages.
const MOST_LINES: usize = 200;

/// What a page shows beside the status.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sight {
    /// When the cluster was ready, from which the lines count, in microseconds of the monotonic clock.
    pub ready_us: u64,
    /// Sender, receiver, packets that passed and packets that were lost since the network began.
    pub packets: Vec<(String, String, u64, u64)>,
    /// How far servers are, as the system itself counts.
    pub positions: BTreeMap<String, u64>,
    /// Whether the client runs.
    pub has_client: bool,
    /// Its calls and answers, and the number of the next such line.
    pub lines: Vec<Line>,
    pub next: u64,
}

impl Sight {
    /// What went over the links of a network.
    pub fn packets_of(network: &Network) -> Vec<(String, String, u64, u64)> {
        let links = network.traffic().into_iter();
        links
            .map(|link| (link.from, link.to, link.passed.packets, link.lost.packets))
            .collect()
    }
}

type Positions = Box<dyn FnMut(&mut Described) -> BTreeMap<String, u64> + Send>;

/// What is done for pages, as long as one asks.
pub struct Watched {
    /// When a page last asked.
    looked: Duration,
    ready: Option<Duration>,
    positions: Positions,
    /// How often the client was started; none while it does not run.
    turn: Option<u16>,
    /// When it started or last had a good answer, and how many others it had since.
    fine_at: Duration,
    misses: u32,
    /// The last lines, and how many there were before them.
    lines: VecDeque<Line>,
    dropped: u64,
}

impl Watched {
    pub fn new() -> Watched {
        Watched {
            looked: Duration::ZERO,
            ready: None,
            positions: Box::new(Described::positions()),
            turn: None,
            fine_at: Duration::ZERO,
            misses: 0,
            lines: VecDeque::new(),
            dropped: 0,
        }
    }

    /// Tells a page what is new since line number `since`. `client` starts or ends the client.
    ///
    /// # Errors
    /// The client cannot be started.
    pub fn look(
        &mut self,
        system: &mut Described,
        since: u64,
        client: Option<bool>,
    ) -> Result<Sight, StartError> {
        self.looked = monotonic();
        // One miss may be the last operation of the client before.
        let is_stuck = self.misses > 1 && self.looked > self.fine_at + STUCK_AFTER;
        match (client, self.turn) {
            (Some(false), _) => self.end_client(system),
            (Some(true), None) => self.start_client(system, 0)?,
            // As clients do, it tries the next server.
            (_, Some(turn)) if is_stuck => self.start_client(system, turn.wrapping_add(1))?,
            _ => {}
        }
        let known = usize::try_from(since.saturating_sub(self.dropped)).unwrap_or(usize::MAX);
        Ok(Sight {
            ready_us: micros(*self.ready.get_or_insert_with(|| monotonic() - system.now())),
            packets: Sight::packets_of(system.network()),
            positions: (self.positions)(system),
            has_client: self.turn.is_some(),
            lines: self.lines.iter().skip(known).cloned().collect(),
            next: self.dropped + self.lines.len() as u64,
        })
    }

    /// Keeps what the client asked and was answered.
    pub fn observe(&mut self, observation: Observation) {
        self.lines.push_back(match observation {
            Observation::Call(call) => Line::Call(call),
            Observation::Return(answer) => {
                match answer.outcome {
                    Outcome::Ok => (self.fine_at, self.misses) = (monotonic(), 0),
                    _ => self.misses += 1,
                }
                Line::Return(answer)
            }
            _ => return,
        });
        if self.lines.len() > MOST_LINES {
            self.lines.pop_front();
            self.dropped += 1;
        }
    }

    /// Lets the client work for a moment, and returns how long the keeper may wait for other things: `usual` without
    /// a client, whose answers would seem that much later.
    pub fn wait(&mut self, system: &mut Described, usual: Duration) -> Duration {
        if self.turn.is_none() {
            return usual;
        }
        system.wait(LISTEN_FOR);
        if monotonic() > self.looked + LEFT_AFTER {
            self.end_client(system);
        }
        Duration::ZERO
    }

    fn start_client(&mut self, system: &mut Described, turn: u16) -> Result<(), StartError> {
        self.end_client(system);
        system.start_client(turn)?;
        self.turn = Some(turn);
        Ok(())
    }

    fn end_client(&mut self, system: &mut Described) {
        system.end_clients();
        (self.turn, self.fine_at, self.misses) = (None, monotonic(), 0);
    }
}
