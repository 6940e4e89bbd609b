//! Reference model of WAL recovery. Every simulated restart is compared with it, whether it read the whole WAL or
//! started from a checkpoint.
//!
//! Simulated WALs are checkpointed every 1,000 to 24,000 bytes, depending on the seed. At each start, the state that a
//! server recovers and derives is compared with what was written. On a mismatch the server exits, which fails any run.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_node::members::Members;
use paxosctl_node::paxos::{Limits, Sessions, VoterConfig};
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Member, Record, RecoveredLog, Votes};

/// Everything that a server wrote to one WAL.
#[derive(Debug, Clone, Default)]
pub(super) struct RecoveryOracle {
    /// State of the WAL when it was last opened.
    state: ExpectedState,
    /// Records written since, grouped by write.
    writes: Vec<Vec<Record>>,
    /// Number of durable writes. A restart recovers a prefix, possibly empty, of the other writes' records.
    durable: usize,
}

/// State that results from applying records.
#[derive(Debug, Clone, Default)]
struct ExpectedState {
    promised: Ballot,
    accepted: BTreeMap<Slot, (Ballot, Value)>,
    chosen: Slot,
    sessions: Sessions,
    changes: Vec<(Slot, Arc<Members>)>,
    members: BTreeMap<ServerId, u64>,
    formed: bool,
    opened: bool,
    lost: bool,
    voted: u64,
    peers_voted: BTreeMap<ServerId, Votes>,
    set_back: bool,
    joins: bool,
}

impl RecoveryOracle {
    /// Records a write, which is not durable until [`RecoveryOracle::mark_durable`] is called.
    pub fn record_write(&mut self, records: Vec<Record>) {
        self.writes.push(records);
    }

    /// Marks all writes durable. Returns the number that were durable before.
    pub fn mark_durable(&mut self) -> usize {
        std::mem::replace(&mut self.durable, self.writes.len())
    }

    /// The records of all writes but the first `count`.
    pub fn records_after(&self, count: usize) -> Vec<Record> {
        self.writes[count..].concat()
    }

    /// Checks the state recovered from the reopened WAL. `is_lost` says whether an earlier WAL was set aside.
    ///
    /// # Errors
    /// The recovered state differs from what was written. The message describes both.
    pub fn check_recovery(
        &mut self,
        recovered: &RecoveredLog,
        is_lost: bool,
    ) -> Result<(), String> {
        self.state.lost |= is_lost;
        let durable = std::mem::take(&mut self.durable);
        let mut writes = std::mem::take(&mut self.writes).into_iter();
        for record in writes.by_ref().take(durable).flatten() {
            self.state.apply(record);
        }
        let mut records = writes.flatten();
        let mut expected = None;
        loop {
            // A checkpoint may have a higher chosen index than the records.
            let upto = recovered.chosen;
            self.state.apply(Record::Chosen { upto });
            let state = self.state.as_log(recovered);
            if state == *recovered {
                return Ok(());
            }
            let expected = expected.get_or_insert(state);
            let Some(record) = records.next() else {
                let [recovered, expected] = [recovered, expected].map(describe_log);
                return Err(format!("found {recovered}; durable was {expected}"));
            };
            self.state.apply(record);
        }
    }

    /// Expected sessions and voter configuration just after recovery, given the initial number of `servers`.
    pub fn applied(&self, servers: u16) -> (&Sessions, VoterConfig) {
        let mut voters = VoterConfig::initial(servers);
        for (slot, members) in &self.state.changes {
            voters.apply_change(*slot, members, Limits::default().window_slots);
            voters.advance(*slot);
        }
        voters.advance(self.state.chosen);
        (&self.state.sessions, voters)
    }
}

/// Formats a recovered WAL, with digests in place of the accepted values.
fn describe_log(log: &RecoveredLog) -> String {
    let rest = RecoveredLog {
        accepted: Vec::new(),
        ..log.clone()
    };
    format!("{:?} of {rest:?}", log.to_event())
}

impl ExpectedState {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Promised { ballot } => self.promised = self.promised.max(ballot),
            Record::Accepted {
                slot,
                ballot,
                value,
            } => {
                self.promised = self.promised.max(ballot);
                if slot > self.chosen {
                    self.accepted.insert(slot, (ballot, value));
                }
            }
            Record::Learned { slot, value } => {
                if slot == self.chosen.next() {
                    self.choose(value);
                }
            }
            Record::Chosen { upto } => {
                while self.chosen < upto
                    && let Some((_, value)) = self.accepted.get(&self.chosen.next())
                {
                    self.choose(value.clone());
                }
            }
            Record::Member(Member {
                server,
                incarnation,
            }) => drop(self.members.insert(server, incarnation)),
            Record::Formed => self.formed = true,
            Record::Opened => self.opened = true,
            Record::Lost => self.lost = true,
            Record::Voted { writes } => self.voted = self.voted.max(writes),
            Record::PeerVoted(votes) => drop(self.peers_voted.insert(votes.server, votes)),
            Record::SetBack => self.set_back = true,
            Record::Level { writes } => {
                self.voted = self.voted.max(writes);
                self.set_back = false;
            }
            Record::Joins(joins) => self.joins = joins,
            Record::Changed { .. } => {}
        }
    }

    fn choose(&mut self, value: Value) {
        self.chosen = self.chosen.next();
        self.accepted.remove(&self.chosen);
        self.sessions.apply(self.chosen, &value);
        if let Value::Members(members) = value {
            self.changes.push((self.chosen, members));
        }
    }

    /// Converts to a `RecoveredLog`, taking the fields that are not modelled from `recovered`.
    fn as_log(&self, recovered: &RecoveredLog) -> RecoveredLog {
        let accepted = self.accepted.iter();
        let members = self.members.iter();
        RecoveredLog {
            incarnation: recovered.incarnation,
            promised: self.promised,
            accepted: accepted
                .map(|(slot, (ballot, value))| (*slot, *ballot, value.clone()))
                .collect(),
            chosen: self.chosen,
            members: members
                .map(|(&server, &incarnation)| Member {
                    server,
                    incarnation,
                })
                .collect(),
            formed: self.formed,
            opened: self.opened,
            lost: self.lost,
            voted: self.voted,
            peers_voted: self.peers_voted.values().copied().collect(),
            set_back: self.set_back,
            joins: self.joins,
            cut_bytes: recovered.cut_bytes,
        }
    }
}
