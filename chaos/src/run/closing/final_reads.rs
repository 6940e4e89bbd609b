//! One round of the final reads: reads everything through each server in turn, so that replicas can be compared.
//!
//! An unresponsive server does not block the others. In a sharded system, a server may refuse the keys of other shards.
//! The run loop decides whether another round follows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_judge::workloads::kafka;

use super::context::Context;
use super::interface::{CLIENT_TIMEOUT, ClientState, Completion, READER, Recipient, Request};
use crate::system::Description;
use crate::workload::{Model, ModelExt, OpKind, Operation, Outcome, Readback};

/// Number of concurrent reads.
const CONCURRENCY: u32 = 8;
/// Time without a response after which the next server gets its turn: on the first attempt, and on later ones.
pub(in crate::run) const SILENCE_TIMEOUTS: [Duration; 2] =
    [Duration::from_secs(2), Duration::from_secs(6)];
/// Delay before reads that a server refused are sent to it again.
const REFUSAL_DELAY: Duration = Duration::from_millis(200);
/// Delay after a read that failed or made no progress.
const FAILURE_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct FinalReads {
    /// The servers that have reads left. The reader runs on the first.
    turns: VecDeque<Turn>,
    /// The reads that no server has answered yet.
    unanswered: BTreeSet<String>,
    /// Whether a read consumes what it returns.
    is_draining: bool,
    /// Whether a read may fail because the server does not hold its key.
    may_be_refused: bool,
}

/// A server and its remaining reads.
#[derive(Debug)]
struct Turn {
    server: ServerId,
    waiting: VecDeque<Operation>,
    /// The reads in flight, by id.
    open: BTreeMap<u64, Operation>,
    /// The reads that are set aside until the next attempt.
    refused: Vec<Operation>,
    paused_until: Duration,
    /// The time at which the attempt began, or last got an answer or a refusal.
    progress_at: Duration,
    /// Number of attempts that timed out.
    timeouts: usize,
    /// Number of attempts in which the server refused reads, although other servers had answered all of them.
    refusals: usize,
}

impl FinalReads {
    /// Starts with the running servers. Those that are down or paused stay so. Returns `None` if the round has ended already.
    pub fn begin(
        reads: &VecDeque<Operation>,
        workload: Model,
        description: &Description,
        context: &mut Context,
    ) -> Option<FinalReads> {
        let (workload, cluster) = (workload.spec(), context.cluster);
        let is_partitioned = workload.readback == Readback::Partition;
        // Such a client reads each partition from its leader, whichever server's turn it is.
        let reads_from_leaders = is_partitioned && !description.client.names_own_server();
        let running = (1..).zip(&cluster.servers).filter(|(_, server)| {
            server.is_running_member()
                && !server.is_paused
                && cluster.layout.serves_clients(&server.name)
        });
        let mut turns = VecDeque::from_iter(running.map(|(number, _)| Turn {
            server: ServerId(number),
            waiting: reads.clone(),
            open: BTreeMap::new(),
            refused: Vec::new(),
            paused_until: Duration::ZERO,
            progress_at: Duration::ZERO,
            // A consumer connects to several servers before it gets its first page.
            timeouts: usize::from(is_partitioned),
            refusals: 0,
        }));
        if workload.runs_commands {
            turns.clear();
        } else if reads_from_leaders {
            turns.truncate(1);
        }
        let mut round = FinalReads {
            turns,
            unanswered: reads.iter().map(identity).collect(),
            is_draining: workload.readback == Readback::Drain,
            may_be_refused: description.is_sharded() && !reads_from_leaders,
        };
        round.begin_attempt(context).then_some(round)
    }

    /// Starts the reader on the next server, or else ends the round. Returns whether the round goes on.
    fn begin_attempt(&mut self, context: &mut Context) -> bool {
        // Once every read was answered by some server, each gets a limited number of attempts.
        if self.unanswered.is_empty() {
            self.turns
                .retain(|turn| turn.timeouts + turn.refusals < SILENCE_TIMEOUTS.len());
        }
        let Some(turn) = self.turns.front_mut() else {
            context.request(Request::EndFinalReads);
            return false;
        };
        turn.progress_at = context.now;
        context.request(Request::StartReader {
            server: turn.server,
            sessions: CONCURRENCY,
        });
        true
    }

    /// Sends the reads that are due, and moves on from a server that is fully read or silent. Returns whether the round goes on.
    pub fn advance(&mut self, context: &mut Context) -> bool {
        // A reader that did not start, or was stopped with the other clients, leaves the round unfinished.
        let (Some(reader), Some(turn)) = (context.client(READER), self.turns.front_mut()) else {
            return false;
        };
        turn.send_due(reader, context);
        let is_complete = turn.waiting.is_empty() && turn.open.is_empty();
        if !is_complete && !turn.is_silent(reader, context) {
            return true;
        }
        // This reader goes first: the next one reuses its host's address.
        context.request(Request::StopClient(READER.to_owned()));
        self.end_attempt(is_complete, context.now);
        self.begin_attempt(context)
    }

    /// Queues another attempt for the reads that the current server has left.
    fn end_attempt(&mut self, is_complete: bool, now: Duration) {
        let Some(mut turn) = self.turns.pop_front() else {
            return;
        };
        turn.waiting
            .extend(std::mem::take(&mut turn.open).into_values());
        turn.waiting.extend(turn.refused.drain(..));
        if is_complete {
            turn.refusals += usize::from(self.unanswered.is_empty());
            turn.paused_until = now + REFUSAL_DELAY;
        } else {
            turn.timeouts += 1;
            turn.paused_until = Duration::ZERO;
        }
        // A server's remaining reads always include the unanswered ones.
        let missed = BTreeSet::from_iter(turn.waiting.iter().map(identity));
        self.unanswered.retain(|read| missed.contains(read));
        if !turn.waiting.is_empty() {
            self.turns.push_back(turn);
        }
        // A drained queue cannot be read again.
        if self.is_draining {
            for turn in &mut self.turns {
                turn.waiting
                    .retain(|read| self.unanswered.contains(&identity(read)));
            }
            self.turns.retain(|turn| !turn.waiting.is_empty());
        }
    }

    /// Handles a completion of the reader. A dequeue is repeated until it returns nothing, and a partition is read page by page.
    pub fn complete(&mut self, now: Duration, done: &Completion) {
        let Some(turn) = self.turns.front_mut() else {
            return;
        };
        let Some(read) = turn.open.remove(&done.id) else {
            return;
        };
        match done.outcome {
            Outcome::Fail if self.may_be_refused => turn.refused.push(read),
            Outcome::Ok if read.function == OpKind::Dequeue && done.has_value => {
                turn.waiting.push_back(read)
            }
            Outcome::Ok => turn.queue_next_page(read, done, now),
            _ => {
                turn.paused_until = now + FAILURE_DELAY;
                return turn.waiting.push_back(read);
            }
        }
        turn.progress_at = now;
    }
}

impl Turn {
    fn send_due(&mut self, reader: &ClientState, context: &mut Context) {
        if context.now < self.paused_until {
            return;
        }
        let free_slots: usize = reader
            .processes
            .iter()
            .map(|process| process.free_slots)
            .sum();
        for read in self.waiting.drain(..free_slots.min(self.waiting.len())) {
            let id = context.send(READER, Recipient::Session(0), read.clone());
            self.open.insert(id, read);
        }
    }

    fn is_silent(&self, reader: &ClientState, context: &Context) -> bool {
        let timeout = SILENCE_TIMEOUTS[self.timeouts.min(SILENCE_TIMEOUTS.len() - 1)];
        let deadline = match reader.ready_at {
            Some(ready_at) => ready_at.max(self.progress_at) + timeout,
            // A client may not be ready because its server hangs, so try the other servers before waiting long.
            None if self.timeouts == 0 => {
                reader.started_at + timeout + 2 * context.cluster.client_startup
            }
            None => reader.started_at + CLIENT_TIMEOUT,
        };
        context.now > deadline || reader.has_given_up
    }

    /// Continues a read with a start offset, which has returned one page of a partition.
    fn queue_next_page(&mut self, read: Operation, done: &Completion, now: Duration) {
        if let (OpKind::Read, Some(from)) = (read.function, &read.value)
            && let Some(next) = kafka::next_offset(&done.response)
        {
            if *from == next {
                self.paused_until = now + FAILURE_DELAY;
            }
            self.waiting.push_back(Operation {
                value: Some(next.into()),
                ..read
            });
        }
    }
}

/// Distinguishes the reads of one round from each other. All pages of a partition count as one read.
fn identity(read: &Operation) -> String {
    let steps = (read.function == OpKind::Txn).then_some(&read.value);
    serde_json::json!([read.key, steps]).to_string()
}
