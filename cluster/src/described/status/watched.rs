//! What a system that stays does only for a page: it tells how far each server is, and runs a client.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use paxosctl_chaos::history::Line;
use paxosctl_chaos::plan::Load;
use paxosctl_chaos::under_test::Observation;
use paxosctl_chaos::workload::Outcome;
use paxosctl_hosts::Network;
use paxosctl_node::ids::ServerId;
use serde::{Deserialize, Serialize};

use super::super::errand::Errand;
use super::super::places::READER;
use super::super::{Described, Generated, Source, StartError};
use crate::clock::monotonic;
use crate::processes::Processes;

/// How often servers are asked how far they are, and how long they may take.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The client ends when no page asked for so long.
const LEFT_AFTER: Duration = Duration::from_secs(10);
/// While it runs, its answers are waited for so long at a time.
const LISTEN_FOR: Duration = Duration::from_millis(10);
/// Its operations a second.
const RATE: f64 = 4.0;
/// The calls and answers that are kept for pages.
const MOST_LINES: usize = 200;

/// What a page shows beside the status.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sight {
    /// Microseconds since the cluster was ready.
    pub now_us: u64,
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

/// What is done for pages, as long as one asks.
#[derive(Debug, Default)]
pub struct Watched {
    /// When a page last asked, and when the servers were.
    looked: Duration,
    asked: Duration,
    /// By the servers' places, with how often each had been restarted.
    errands: BTreeMap<usize, (u64, Errand)>,
    positions: BTreeMap<String, u64>,
    /// How often the client was started; none while it does not run.
    turn: Option<u16>,
    /// Its last operation ended with an error.
    is_stuck: bool,
    /// The last lines, and how many there were before them.
    lines: VecDeque<Line>,
    dropped: u64,
}

impl Watched {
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
        self.ask_positions(system);
        match (client, self.turn) {
            (Some(false), _) => self.end_client(system),
            (Some(true), None) => self.start_client(system, 0)?,
            // As clients do, it tries the next server.
            (_, Some(turn)) if self.is_stuck => self.start_client(system, turn.wrapping_add(1))?,
            _ => {}
        }
        let known = usize::try_from(since.saturating_sub(self.dropped)).unwrap_or(usize::MAX);
        Ok(Sight {
            now_us: system.now_us(),
            packets: Sight::packets_of(&system.network),
            positions: self.positions.clone(),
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
                self.is_stuck = answer.outcome != Outcome::Ok && answer.error.is_some();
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

    /// It runs on the host from which runs read everything at their end.
    fn start_client(&mut self, system: &mut Described, turn: u16) -> Result<(), StartError> {
        self.end_client(system);
        let server = ServerId(turn % system.servers.len() as u16 + 1);
        system.map.talk_to(READER, server);
        system.join(READER, 1)?;
        let load = Load {
            clients: 1,
            rate: Some(RATE),
            arrivals: Default::default(),
            burst: None,
            mix: Default::default(),
            work: None,
            bytes: (0, 0),
            lasts: Duration::from_secs(365 * 86_400),
            seed: system.now_us(),
        };
        let load = Generated::new(&load, system.workload, (0, 1), monotonic());
        if let Some(worker) = system.worker(READER) {
            worker.source = Source::Load(Box::new(load));
        }
        self.turn = Some(turn);
        Ok(())
    }

    fn end_client(&mut self, system: &mut Described) {
        for worker in &mut std::mem::take(&mut system.clients) {
            // What it still waits for has no answer.
            let mut open = Vec::new();
            worker.client.kill(&mut open);
            worker.take(open, system.ready.unwrap_or_default(), &mut system.inbox);
        }
        (self.turn, self.is_stuck) = (None, false);
    }

    /// Takes the answers that came, and asks again when it is time. Nothing waits for a server.
    fn ask_positions(&mut self, system: &mut Described) {
        let Some(command) = &system.map.description.position else {
            return;
        };
        let is_due = monotonic() >= self.asked + ASK_EVERY;
        if is_due {
            self.asked = monotonic();
        }
        for (place, server) in system.servers.iter_mut().enumerate() {
            // One that was started again may have another host.
            let asked = self.errands.remove(&place);
            if let Some((life, mut errand)) = asked.filter(|(life, _)| *life == server.restarts) {
                match errand.done(&mut server.sandbox) {
                    None => drop(self.errands.insert(place, (life, errand))),
                    Some(done) => {
                        let position = done.last_line().trim().parse().ok();
                        let position = position.filter(|_| done.is_well());
                        (self.positions).extend(position.map(|far| (server.name.clone(), far)));
                    }
                }
            } else if is_due
                && server.is_up(None)
                && !server.paused
                && let Ok(errand) = server.errand(command, &system.map, ASK_EVERY)
            {
                self.errands.insert(place, (server.restarts, errand));
            }
        }
    }
}
