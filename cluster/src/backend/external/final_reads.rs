//! The final reads: reads everything through each server in turn, so that replicas can be compared. An unresponsive
//! server does not block the others. In a sharded system, a server may refuse the keys of other shards.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{Model, ModelExt, OpKind, Operation, Readback, SessionState};
use paxosctl_faults::ServerId;

use super::ExternalBackend;
use super::client::{CLIENT_TIMEOUT, ClientKind};
use super::node_map::READER;
use super::worker::Worker;
use crate::backend::common::load::{OpSource, PendingReads};
use crate::clock::monotonic;
use crate::output::note;

/// Number of concurrent final reads.
const READ_CONCURRENCY: u32 = 8;
/// Time without a response after which the next server gets its turn: on the first attempt, and on later ones.
const SILENCE_TIMEOUTS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(6)];
/// Delay before reads that a server refused are sent to it again.
const REFUSAL_DELAY: Duration = Duration::from_millis(200);

/// A server and its remaining reads.
#[derive(Debug)]
struct ServerReads {
    server: ServerId,
    left: VecDeque<Operation>,
    /// Number of attempts that timed out.
    timeouts: usize,
    /// Number of attempts in which the server refused reads, although other servers had answered all of them.
    refusals: usize,
    /// Earliest time of the next attempt.
    retry_at: Duration,
}

/// The queue of servers to read through.
#[derive(Debug, Default)]
pub struct FinalReads {
    current: Option<ServerReads>,
    queued: VecDeque<ServerReads>,
    /// The reads that no server has answered yet.
    unanswered: HashSet<String>,
}

impl FinalReads {
    /// Picks the next server. Once every read was answered by some server, each gets a limited number of attempts.
    fn next_server(&mut self) -> Option<ServerReads> {
        if self.unanswered.is_empty() {
            (self.queued).retain(|turn| turn.timeouts + turn.refusals < SILENCE_TIMEOUTS.len());
        }
        self.queued.pop_front()
    }

    /// Ends the current attempt, and queues another one for the reads that are left.
    fn end_attempt(&mut self, reads: PendingReads, is_silent: bool, model: Model) {
        let Some(turn) = self.current.take() else {
            return;
        };
        let was_all_answered = self.unanswered.is_empty();
        let mut left = reads.waiting;
        left.extend(reads.refused.into_iter().flatten());
        // A server's remaining reads always include the unanswered ones.
        let missed: HashSet<String> = left.iter().map(identity).collect();
        self.unanswered.retain(|read| missed.contains(read));
        if !left.is_empty() {
            self.queued.push_back(ServerReads {
                left,
                timeouts: turn.timeouts + usize::from(is_silent),
                refusals: turn.refusals + usize::from(!is_silent && was_all_answered),
                retry_at: match is_silent {
                    true => Duration::ZERO,
                    false => monotonic() + REFUSAL_DELAY,
                },
                ..turn
            });
        }
        // A drained queue cannot be read again.
        if model.spec().readback == Readback::Drain {
            for turn in &mut self.queued {
                (turn.left).retain(|read| self.unanswered.contains(&identity(read)));
            }
            self.queued.retain(|turn| !turn.left.is_empty());
        }
    }
}

/// Distinguishes the reads of one round from each other. All pages of a partition count as one read.
fn identity(read: &Operation) -> String {
    let steps = read.value.as_ref().filter(|_| read.function == OpKind::Txn);
    serde_json::json!([read.key, steps]).to_string()
}

impl ExternalBackend {
    /// Starts the final reads with the running servers. Servers that are down or paused stay so.
    pub(super) fn begin_final_reads(&mut self) {
        if self.nodes.map().workload.spec().runs_commands {
            return self.journal.push(Observation::AllRead);
        }
        let servers = (1..).zip(self.nodes.servers());
        let running =
            servers.filter(|(_, server)| server.is_up(None) && !server.sandbox.is_paused());
        let running =
            running.filter(|(_, server)| self.nodes.map().layout.serves_clients(&server.name));
        let running = running.filter(|(_, server)| !self.nodes.is_absent(&server.name));
        let turns = running.map(|(number, _)| ServerReads {
            server: ServerId(number),
            left: self.reads.all(),
            // A consumer connects to several servers before it gets its first page.
            timeouts: usize::from(
                self.nodes.map().workload.spec().session == SessionState::Consumer,
            ),
            refusals: 0,
            retry_at: Duration::ZERO,
        });
        self.final_reads = FinalReads {
            queued: (turns.take(if self.reads_from_leaders() {
                1
            } else {
                usize::MAX
            }))
            .collect(),
            unanswered: self.reads.all().iter().map(identity).collect(),
            current: None,
        };
        self.read_next();
    }

    /// Whether the client reads each partition of the `kafka` workload from its leader, whichever server's turn it is.
    fn reads_from_leaders(&self) -> bool {
        self.nodes.map().workload.spec().session == SessionState::Consumer
            && !self.nodes.map().description.client.names_own_server()
    }

    fn read_next(&mut self) {
        let Some(mut turn) = self.final_reads.next_server() else {
            return self.journal.push(Observation::AllRead);
        };
        self.nodes.assign_server(READER, turn.server);
        let source = OpSource::FinalReads(PendingReads {
            waiting: std::mem::take(&mut turn.left),
            respawn_at: turn.retry_at,
            last_response: monotonic(),
            refused: (self.nodes.map().description.is_sharded() && !self.reads_from_leaders())
                .then(Vec::new),
        });
        match Worker::start(
            READER,
            ClientKind::Plan(READ_CONCURRENCY),
            source,
            self.nodes.map(),
            self.nodes.network(),
        ) {
            Ok(worker) => {
                self.clients.add(worker);
                self.final_reads.current = Some(turn);
            }
            // The checks report the missing reads.
            Err(error) => {
                note(&format!("warning: the final reads cannot run: {error}"));
                self.journal.push(Observation::AllRead);
            }
        }
    }

    /// Moves to the next server when the current one is fully read or unresponsive.
    pub(super) fn advance_final_reads(&mut self) {
        let Some(turn) = &self.final_reads.current else {
            return;
        };
        let timeout = SILENCE_TIMEOUTS[turn.timeouts.min(SILENCE_TIMEOUTS.len() - 1)];
        // A client may not be ready because its server hangs, so try the other servers before waiting long.
        let startup = match turn.timeouts {
            0 => timeout + 2 * self.clients.longest_startup(),
            _ => CLIENT_TIMEOUT,
        };
        let Some(worker) = self.clients.get_mut(READER) else {
            return;
        };
        let OpSource::FinalReads(left) = &worker.source else {
            return;
        };
        let is_complete = left.waiting.is_empty() && worker.client.is_idle();
        let deadline = match worker.client.ready {
            Some(ready) => ready.max(left.last_response) + timeout,
            None => worker.client.started + startup,
        };
        let is_silent = monotonic() > deadline || worker.client.gave_up();
        if !is_complete && !is_silent {
            return;
        }
        worker.stop(
            self.journal.began_at().unwrap_or_default(),
            self.journal.inbox_mut(),
        );
        // Drop this reader first: the next one reuses its host's address.
        let source = self.clients.remove(READER).map(|worker| worker.source);
        if let Some(OpSource::FinalReads(reads)) = source {
            self.final_reads
                .end_attempt(reads, !is_complete, self.nodes.map().workload);
        }
        self.read_next();
    }
}
