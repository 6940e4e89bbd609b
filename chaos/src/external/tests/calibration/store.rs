//! Reference stores of three replicas, each correct by construction for the claims that it lists.
//!
//! All stores keep one table of updates. They differ in which updates an operation sees (its *view*), and in the
//! timestamps that order them.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::{Guarantee, SessionOrder};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value as Json;

use super::claims::{claims, implies, level};
use super::semantics::{Effect, evaluate, list_name};
use crate::system::Claim;
use crate::workload::{Model, OpKind, Operation};

pub const REPLICAS: usize = 3;

/// A set of updates: bit `n` stands for the `n`th that the store accepted.
pub type View = u128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// A single copy.
    Linearizable,
    /// Updates go through a primary; reads see a backup's prefix, no shorter than the session's. As in ZooKeeper.
    PrimaryBackup,
    /// Sequentially consistent in logical time, so a write may be ordered before one that was acknowledged earlier. As
    /// in Tardis (Yu and Devadas 2015).
    LogicalTime,
    /// Lamport timestamps and causal delivery; a replica catches up with a session before it serves it. As in Bayou.
    Causal,
    /// Lamport timestamps and delivery in any order; a session ends when it changes replicas.
    EventualSticky,
    /// Lamport timestamps and delivery in any order; each operation goes to any replica.
    EventualRoaming,
    /// As `EventualRoaming`, with timestamps from a perfect clock.
    EventualRealTime,
    /// Transactions read the state at their call, and the first of two that write a key commits.
    Snapshot,
    /// A lock that may expire while its holder runs, with fencing tokens.
    Lease,
    /// A queue that may deliver an element again, or a set or a log that may store its latest elements again.
    Redelivering,
}

impl StoreKind {
    pub const ALL: [StoreKind; 10] = [
        StoreKind::Linearizable,
        StoreKind::PrimaryBackup,
        StoreKind::LogicalTime,
        StoreKind::Causal,
        StoreKind::EventualSticky,
        StoreKind::EventualRoaming,
        StoreKind::EventualRealTime,
        StoreKind::Snapshot,
        StoreKind::Lease,
        StoreKind::Redelivering,
    ];

    /// The strongest claims that the store satisfies; `None` if it does not offer the workload.
    fn guarantees(self, model: Model) -> Option<Vec<Claim>> {
        use Guarantee::{MonotonicReads, ReadYourWrites};
        use Model::{Bank, Counter, Log, LongFork, Mutex, Queue, Register, Set, Stream};
        let sequential = Claim::Ordered(SessionOrder::Sequential);
        let only = |guarantee| Claim::Ordered(SessionOrder::Only(guarantee));
        let is_transactional = model.has_transactions();
        Some(match (self, model) {
            (StoreKind::Linearizable, _) if is_transactional => vec![level("strict-serializable")],
            (StoreKind::Linearizable, _) => vec![Claim::Linearizable],
            (StoreKind::PrimaryBackup, _) if is_transactional => {
                vec![level("strong-session-serializable")]
            }
            (StoreKind::PrimaryBackup, Register | Set | Log) => vec![sequential, Claim::Durable],
            (StoreKind::PrimaryBackup, Counter | Bank | LongFork | Stream) => vec![Claim::Durable],
            (StoreKind::LogicalTime, Register | Set | Log) => vec![sequential],
            (StoreKind::Causal, Register | Set | Log) => {
                vec![Claim::Ordered(SessionOrder::Session)]
            }
            (StoreKind::Causal, Counter | Bank) => vec![Claim::Durable],
            (StoreKind::EventualSticky, Register | Set | Log) => {
                vec![only(ReadYourWrites), only(MonotonicReads)]
            }
            (StoreKind::EventualRoaming, Set | Counter) => vec![Claim::Durable],
            (StoreKind::EventualRoaming, Register | Log) => vec![],
            (StoreKind::EventualRealTime, Register) => vec![Claim::Durable],
            (StoreKind::Snapshot, _) if is_transactional => {
                vec![level("strong-snapshot-isolation")]
            }
            (StoreKind::Lease, Mutex) => vec![Claim::Fenced],
            (StoreKind::Redelivering, Queue | Set | Log) => vec![Claim::AtLeastOnce],
            _ => return None,
        })
    }

    /// The stores that offer a workload.
    pub fn offering(model: Model) -> impl Iterator<Item = StoreKind> {
        let all = StoreKind::ALL.into_iter();
        all.filter(move |kind| kind.guarantees(model).is_some())
    }

    /// All claims about the workload that the store satisfies.
    pub fn satisfied(self, model: Model) -> Vec<Claim> {
        let strongest = self.guarantees(model).unwrap_or_default();
        let mut satisfied = claims(model);
        satisfied.retain(|&claim| strongest.iter().any(|&own| implies(model, own, claim)));
        satisfied
    }

    /// Whether every update sees all earlier ones, as a compare-and-set must.
    pub fn has_cas(self) -> bool {
        matches!(self, StoreKind::Linearizable | StoreKind::PrimaryBackup)
    }
}

/// A store's state for one client session.
#[derive(Debug, Clone, Default)]
pub struct Session {
    pub replica: usize,
    pub process: u64,
    /// The updates that existed when the current operation was called.
    pub snapshot: View,
    seen: View,
    logical_time: u64,
}

struct Update {
    appends: Vec<(String, Json)>,
    /// Ties are broken by the index of the update.
    timestamp: u64,
    /// The view in which the update was made.
    dependencies: View,
}

pub struct Store {
    kind: StoreKind,
    model: Model,
    updates: Vec<Update>,
    /// The indexes of all updates, in timestamp order.
    order: Vec<usize>,
    replicas: [View; REPLICAS],
    /// For `LogicalTime`: the latest time at which each key was read.
    read_times: BTreeMap<String, u64>,
}

impl Store {
    pub fn new(kind: StoreKind, model: Model) -> Store {
        Store {
            kind,
            model,
            updates: Vec::new(),
            order: Vec::new(),
            replicas: [0; REPLICAS],
            read_times: BTreeMap::new(),
        }
    }

    pub fn all(&self) -> View {
        (1 << self.updates.len()) - 1
    }

    /// Delivers one update to one replica.
    pub fn replicate(&mut self, rng: &mut ChaCha8Rng) {
        let replica = rng.random_range(0..REPLICAS);
        let missing: Vec<usize> = self.indexes(!self.replicas[replica]).collect();
        if missing.is_empty() {
            return;
        }
        let index = missing[rng.random_range(0..missing.len())];
        self.replicas[replica] |= match self.kind {
            StoreKind::PrimaryBackup | StoreKind::Causal => {
                self.updates[index].dependencies | 1 << index
            }
            _ => 1 << index,
        };
    }

    /// Lets the session's next operation see every update.
    pub fn catch_up(&mut self, session: &mut Session) {
        self.replicas = [self.all(); REPLICAS];
        session.snapshot = self.all();
        session.logical_time = self.latest(self.all()).max(session.logical_time);
    }

    /// Evaluates an operation without the `hidden` updates. Nothing is stored until [`Store::commit`].
    ///
    /// # Errors
    /// The reason why the operation is refused.
    pub fn evaluate(
        &mut self,
        session: &mut Session,
        operation: &Operation,
        hidden: View,
        rng: &mut ChaCha8Rng,
    ) -> Result<Effect, &'static str> {
        let view = self.view(session, operation, rng) & !hidden;
        session.seen |= view;
        let has_expired = self.kind == StoreKind::Lease && rng.random_ratio(1, 3);
        let list = |key: &str| {
            let mut values = self.list(view, key);
            values.extend(has_expired.then_some(Json::Null));
            values
        };
        let mut effect = evaluate(self.model, operation, session.process, &list)?;
        if has_expired {
            let key = list_name(operation.key.as_ref());
            effect.appends.insert(0, (key, Json::Null));
        }
        let is_overwritten =
            |(key, _): &(String, Json)| !self.list(!view & !hidden, key).is_empty();
        if self.kind == StoreKind::Snapshot && effect.appends.iter().any(is_overwritten) {
            return Err("write conflict");
        }
        let may_redeliver =
            self.kind == StoreKind::Redelivering && operation.function == OpKind::Dequeue;
        if may_redeliver && rng.random_ratio(1, 4) {
            effect.appends.clear();
        }
        if let [(key, _)] = &effect.appends[..]
            && self.kind == StoreKind::Redelivering
            && matches!(operation.function, OpKind::Add | OpKind::Append)
            && self.model != Model::Queue
            && rng.random_ratio(1, 4)
        {
            // In a set, an older element may have been removed since.
            let older = if self.model == Model::Log {
                self.list(view, key)
            } else {
                Vec::new()
            };
            let batch = older[older.len().saturating_sub(2)..].iter();
            let mut again = Vec::from_iter(batch.map(|value| (key.clone(), value.clone())));
            again.extend(effect.appends.clone());
            effect.appends.extend(again);
        }
        Ok(effect)
    }

    /// Stores the appends of the operation that was evaluated last. Returns the update, if there is one.
    pub fn commit(&mut self, session: &mut Session, appends: Vec<(String, Json)>) -> View {
        let Some((key, _)) = appends.first() else {
            return 0;
        };
        let index = self.updates.len();
        assert!(index + 1 < View::BITS as usize, "too many updates");
        let replica = self.replicas[session.replica];
        let (timestamp, dependencies) = match self.kind {
            StoreKind::LogicalTime => {
                let read_time = self.read_times.get(key).copied().unwrap_or(0);
                session.logical_time = session.logical_time.max(read_time) + 1;
                (session.logical_time, 0)
            }
            StoreKind::Causal | StoreKind::EventualSticky | StoreKind::EventualRoaming => {
                (self.latest(replica) + 1, replica)
            }
            _ => (index as u64, self.all()),
        };
        let position =
            (self.order).partition_point(|&other| self.updates[other].timestamp <= timestamp);
        self.order.insert(position, index);
        self.updates.push(Update {
            appends,
            timestamp,
            dependencies,
        });
        session.seen |= 1 << index;
        if self.kind != StoreKind::PrimaryBackup {
            self.replicas[session.replica] |= 1 << index;
        }
        1 << index
    }

    /// Frees the locks of a process whose connection ended.
    pub fn release_locks(&mut self, session: &mut Session, keys: &[Json]) {
        for key in keys.iter().map(|key| list_name(Some(key))) {
            if self.list(self.all(), &key).last() == Some(&session.process.into()) {
                self.commit(session, vec![(key, Json::Null)]);
            }
        }
    }

    fn view(&mut self, session: &mut Session, operation: &Operation, rng: &mut ChaCha8Rng) -> View {
        let is_read_only = operation.only_reads() || operation.function == OpKind::Poll;
        match self.kind {
            StoreKind::PrimaryBackup if is_read_only => {
                self.replicas[session.replica] | session.seen
            }
            StoreKind::Linearizable
            | StoreKind::PrimaryBackup
            | StoreKind::Lease
            | StoreKind::Redelivering => self.all(),
            StoreKind::Snapshot => session.snapshot,
            StoreKind::LogicalTime => {
                session.logical_time += rng.random_range(0..3);
                if is_read_only {
                    let key = list_name(operation.key.as_ref());
                    let read_time = self.read_times.entry(key).or_default();
                    *read_time = session.logical_time.max(*read_time);
                }
                let past = self.indexes(self.all());
                let past =
                    past.filter(|&index| self.updates[index].timestamp <= session.logical_time);
                past.fold(0, |view, index| view | 1 << index)
            }
            StoreKind::Causal => {
                self.replicas[session.replica] |= session.seen;
                self.replicas[session.replica]
            }
            StoreKind::EventualSticky
            | StoreKind::EventualRoaming
            | StoreKind::EventualRealTime => self.replicas[session.replica],
        }
    }

    /// The updates of a view, in timestamp order.
    fn indexes(&self, view: View) -> impl DoubleEndedIterator<Item = usize> {
        let all = self.order.iter().copied();
        all.filter(move |index| view >> index & 1 == 1)
    }

    fn latest(&self, view: View) -> u64 {
        let last = self.indexes(view).next_back();
        last.map_or(0, |index| self.updates[index].timestamp)
    }

    fn list(&self, view: View, key: &str) -> Vec<Json> {
        let appends = self.indexes(view);
        let appends = appends.flat_map(|index| &self.updates[index].appends);
        let own = appends.filter(|(written, _)| written == key);
        own.map(|(_, value)| value.clone()).collect()
    }
}
