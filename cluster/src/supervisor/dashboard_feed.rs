//! The supervisor's feed for the `watch` dashboard: packet counts, replication positions, and a background client.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use paxosctl_engine::saved::history::{Line, micros};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::Outcome;
use paxosctl_hosts::Network;
use serde::{Deserialize, Serialize};

use crate::backend::external::{ExternalBackend, PositionPoller, StartError};
use crate::clock::monotonic;
use crate::process::wait::ProcessMonitor;

/// The client stops when no dashboard has polled for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The client switches servers after this long without a successful operation.
const STUCK_AFTER: Duration = Duration::from_secs(2);
/// Time spent waiting for the client's responses per iteration, while it runs.
const POLL_TIME: Duration = Duration::from_millis(10);
/// Number of invocations and completions kept for dashboards.
const MAX_LINES: usize = 200;

/// The data that a dashboard shows in addition to the status.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct DashboardData {
    /// Monotonic time in microseconds at which the cluster was ready. The lines' times are relative to it.
    pub ready_us: u64,
    /// Sender, receiver, packets that passed and packets that were lost since the network began.
    pub packets: Vec<(String, String, u64, u64)>,
    /// Each server's replication position, as the system reports it.
    pub positions: BTreeMap<String, u64>,
    /// Whether the client runs.
    pub has_client: bool,
    /// The client's invocations and completions, and the number of the next line.
    pub lines: Vec<Line>,
    pub next: u64,
}

impl DashboardData {
    /// Packet counts of all links of a network.
    pub fn packet_counts(network: &Network) -> Vec<(String, String, u64, u64)> {
        let links = network.traffic().into_iter();
        links
            .map(|link| (link.from, link.to, link.passed.packets, link.lost.packets))
            .collect()
    }
}

/// State of the feed, which is active only while a dashboard polls.
pub struct DashboardFeed {
    /// Time of the last poll by a dashboard.
    polled_at: Duration,
    positions: PositionPoller,
    /// Number of client restarts, which selects its server. `None` while it is not running.
    turn: Option<u16>,
    /// Time of the client's start or last success, and the number of failures since.
    last_ok_at: Duration,
    failures: u32,
    /// The most recent lines, and the number dropped before them.
    lines: VecDeque<Line>,
    dropped: u64,
}

impl DashboardFeed {
    pub fn new() -> DashboardFeed {
        DashboardFeed {
            polled_at: Duration::ZERO,
            positions: PositionPoller::default(),
            turn: None,
            last_ok_at: Duration::ZERO,
            failures: 0,
            lines: VecDeque::new(),
            dropped: 0,
        }
    }

    /// Returns the dashboard's data, with the lines from number `since` on. `client` starts or stops the client.
    ///
    /// # Errors
    /// The client cannot be started.
    pub fn poll(
        &mut self,
        system: &mut ExternalBackend,
        since: u64,
        client: Option<bool>,
    ) -> Result<DashboardData, StartError> {
        self.polled_at = monotonic();
        // A single failure may be the previous client's last operation.
        let is_stuck = self.failures > 1 && self.polled_at > self.last_ok_at + STUCK_AFTER;
        match (client, self.turn) {
            (Some(false), _) => self.end_client(system),
            (Some(true), None) => self.start_client(system, 0)?,
            // Fail over to the next server, as a real client would.
            (_, Some(turn)) if is_stuck => self.start_client(system, turn.wrapping_add(1))?,
            _ => {}
        }
        let known = usize::try_from(since.saturating_sub(self.dropped)).unwrap_or(usize::MAX);
        Ok(DashboardData {
            ready_us: micros(system.time_origin()),
            packets: DashboardData::packet_counts(system.network()),
            positions: self.positions.poll(system.nodes_mut()),
            has_client: self.turn.is_some(),
            lines: self.lines.iter().skip(known).cloned().collect(),
            next: self.dropped + self.lines.len() as u64,
        })
    }

    /// Records the client's invocations and completions.
    pub fn observe(&mut self, observation: Observation) {
        self.lines.push_back(match observation {
            Observation::Call(call) => Line::Call(call),
            Observation::Return(completion) => {
                match completion.outcome {
                    Outcome::Ok => (self.last_ok_at, self.failures) = (monotonic(), 0),
                    _ => self.failures += 1,
                }
                Line::Return(completion)
            }
            _ => return,
        });
        if self.lines.len() > MAX_LINES {
            self.lines.pop_front();
            self.dropped += 1;
        }
    }

    /// Runs the client briefly, and returns how long the supervisor may block: `usual` without a client, and otherwise
    /// zero, since blocking would inflate the client's latency.
    pub fn wait(&mut self, system: &mut ExternalBackend, usual: Duration) -> Duration {
        if self.turn.is_none() {
            return usual;
        }
        system.wait(POLL_TIME);
        if monotonic() > self.polled_at + IDLE_TIMEOUT {
            self.end_client(system);
        }
        Duration::ZERO
    }

    fn start_client(&mut self, system: &mut ExternalBackend, turn: u16) -> Result<(), StartError> {
        self.end_client(system);
        system.start_client(turn)?;
        self.turn = Some(turn);
        Ok(())
    }

    fn end_client(&mut self, system: &mut ExternalBackend) {
        system.end_clients();
        (self.turn, self.last_ok_at, self.failures) = (None, monotonic(), 0);
    }
}
