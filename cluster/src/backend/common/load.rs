//! Sources of a client's operations: the plan's single operations, or a generated load.

use std::collections::VecDeque;
use std::time::Duration;

use paxosctl_engine::plan::{Load, Plan, Traffic, TrafficAction};
use paxosctl_engine::system::Description;
use paxosctl_engine::workload::watch::WatchGenerator;
use paxosctl_engine::workload::{
    FailureClass, KafkaGenerator, Model, ModelExt, OpGenerator, OpKind, OpMix, Operation, Outcome,
    SessionState, SharedKeys,
};
use paxosctl_node::client::{Pace, Pacer};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::clock::monotonic;

/// Time for which a load's session holds a lock: long enough for others to contend for it.
const LOCK_HOLD_TIME: Duration = Duration::from_millis(20);
/// A resumed load is stopped long before this.
const RESUMED_LENGTH: Duration = Duration::from_secs(365 * 24 * 3600);

/// The highest number of a plan's loads, which is the stride of their values. A derived plan may lack some of the lower numbers.
pub fn count(plan: &Plan) -> u64 {
    let numbers = plan
        .traffic
        .iter()
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Load { name, .. } => {
                Some(name.trim_start_matches("load").parse().unwrap_or(1))
            }
            _ => None,
        });
    numbers.max().unwrap_or(0)
}

/// The keys that no load may take as a private key.
pub fn shared_keys(plan: &Plan) -> SharedKeys {
    let mut shared = SharedKeys::default();
    for traffic in &plan.traffic {
        match &traffic.what {
            TrafficAction::Load { load, .. } => {
                shared.count = shared.count.max(work(load, plan.workload).keys);
            }
            TrafficAction::Do { operation, .. } => {
                let key = operation.key.as_ref().and_then(|key| key.as_str());
                shared.scripted.extend(key.map(str::to_owned));
            }
            _ => {}
        }
    }
    shared
}

fn work(load: &Load, model: Model) -> OpMix {
    load.work.clone().unwrap_or_else(|| OpMix {
        keys: 10,
        zipf: None,
        is_pinned: false,
        mix: model.functions().iter().map(|f| (*f, 1)).collect(),
    })
}

/// The generator of a load. `position` is the load's zero-based index and the number of loads.
fn generator(load: &Load, model: Model, position: (u64, u64)) -> OpGenerator {
    let mut generator =
        OpGenerator::new(model, &work(load, model), load.bytes, load.seed, position);
    if load.work.as_ref().is_some_and(|work| work.keys > 1) {
        generator.enable_collection_keys();
    }
    generator
}

/// Writes like those of the plan's first load that writes, distinct from the `calls` made so far.
pub fn further_writes(plan: &Plan, calls: u64, count: usize) -> Vec<Operation> {
    const MAX_TRIES: usize = 1000;
    // A `cas` may find another value, and a delete no key, and change nothing.
    let always_writes = |one: &Operation| {
        !matches!(one.function, OpKind::Cas | OpKind::Dequeue | OpKind::Delete) && !one.only_reads()
    };
    let of_load = |traffic: &Traffic| {
        let TrafficAction::Load { load, .. } = &traffic.what else {
            return None;
        };
        // The loads interleave their values.
        let used = calls * self::count(plan);
        let mut generator = generator(load, plan.workload, (used, used + 1));
        if (plan.system.description()).is_some_and(Description::is_sharded) {
            generator.enable_collection_keys();
        }
        let operations = (0..MAX_TRIES).map(|_| generator.generate());
        let writes: Vec<Operation> = operations.filter(always_writes).take(count).collect();
        (!writes.is_empty()).then_some(writes)
    };
    plan.traffic.iter().find_map(of_load).unwrap_or_default()
}

/// The source of a client's operations.
#[derive(Debug)]
pub enum OpSource {
    /// Single operations with their IDs, in order.
    Single(VecDeque<(u64, Operation)>),
    Load(Box<RunningLoad>),
}

impl Default for OpSource {
    fn default() -> OpSource {
        OpSource::Single(VecDeque::new())
    }
}

/// State of a running load.
#[derive(Debug)]
pub struct RunningLoad {
    pace: Pace,
    turns: Pacer,
    generator: OpGenerator,
    /// Replaces `generator` in the `kafka` workload of an external system.
    kafka: Option<KafkaGenerator>,
    /// Replaces `generator` in the `watch` workload.
    watch: Option<WatchGenerator>,
    rng: ChaCha8Rng,
    /// Queue of the sessions that are due for an operation.
    free: VecDeque<u32>,
    /// Per session, the number of operations in flight or overdue.
    outstanding: Vec<u32>,
    /// The sessions whose next operation is a given one, such as the release of a lock, each with its time.
    holders: Vec<(u32, Duration, Operation)>,
    resumed: Option<Resumption>,
    is_done: bool,
}

/// The state of a load that samples its error rate after the run. It avoids the refusals that a healthy system may word like errors: its
/// transactions run one at a time and so cannot conflict, and it dequeues each element at once, so that no queue fills up.
#[derive(Debug)]
struct Resumption {
    /// The number of further turns that each begin with the previous response.
    unpaced: u32,
    has_open_txn: bool,
}

impl RunningLoad {
    /// Starts a load now. `position` is its zero-based index and the number of loads.
    pub fn new(load: &Load, model: Model, position: (u64, u64), now: Duration) -> RunningLoad {
        let kafka = (model.spec().session == SessionState::Consumer).then(|| {
            KafkaGenerator::new(
                &work(load, model),
                load.kafka,
                load.bytes,
                load.seed,
                position,
            )
        });
        let watch = (model.spec().session == SessionState::Watches).then(|| {
            WatchGenerator::new(
                &work(load, model),
                load.watch,
                load.bytes,
                load.seed,
                position,
            )
        });
        RunningLoad {
            kafka,
            watch,
            ..RunningLoad::with_generator(load, generator(load, model, position), now)
        }
    }

    /// Starts a load with this operation generator.
    pub fn with_generator(load: &Load, generator: OpGenerator, now: Duration) -> RunningLoad {
        RunningLoad {
            pace: load.pace(),
            turns: Pacer::new(load.pace(), now),
            generator,
            kafka: None,
            watch: None,
            rng: ChaCha8Rng::seed_from_u64(load.seed),
            free: VecDeque::new(),
            outstanding: vec![0; load.clients as usize],
            holders: Vec::new(),
            resumed: None,
            is_done: false,
        }
    }

    /// Continues a load that has ended, until it is dropped. Its first operations follow each other without a pause.
    pub fn resume(&mut self, now: Duration, first: u32) {
        let pace = Pace {
            lasts: RESUMED_LENGTH,
            ..self.pace.clone()
        };
        self.turns = Pacer::new(pace, now);
        self.outstanding.fill(0);
        self.free.clear();
        self.resumed = Some(Resumption {
            unpaced: first,
            has_open_txn: false,
        });
    }

    /// The operation that must follow this one in its session, and its delay.
    fn sequel(&self, completed: &CompletedOp) -> Option<(OpKind, Duration)> {
        match (completed.operation.function, completed.outcome) {
            (OpKind::Acquire, Outcome::Ok) => Some((OpKind::Release, LOCK_HOLD_TIME)),
            (OpKind::Enqueue, Outcome::Ok) if self.resumed.is_some() => {
                Some((OpKind::Dequeue, Duration::ZERO))
            }
            _ => None,
        }
    }

    fn add_turn(&mut self, session: u32) {
        let outstanding = &mut self.outstanding[session as usize];
        *outstanding += 1;
        if *outstanding == 1 {
            self.free.push_back(session);
        }
    }

    /// Takes the open watches of a load of the `watch` workload, which ends the load.
    pub fn take_watches(&mut self) -> Option<WatchGenerator> {
        self.watch.take()
    }

    /// Makes the load stop writing some keys now and then, so that unchanged data spans each fault.
    pub fn rest_keys(&mut self, shared: &SharedKeys) {
        self.generator.enable_witnesses_among(shared);
    }

    /// Makes the operations of a set, log or queue name their key even if there is only one: it selects the shard.
    pub fn name_keys(&mut self) {
        self.generator.enable_collection_keys();
    }
}

fn is_transaction(operation: &Operation) -> bool {
    matches!(operation.function, OpKind::Txn | OpKind::Transfer)
}

impl OpSource {
    /// The next due operation, with its session and its ID if it already has one. `is_free` says whether a session accepts
    /// one now.
    pub fn next(
        &mut self,
        now: Duration,
        is_free: impl Fn(u32) -> bool,
    ) -> Option<(u32, Option<u64>, Operation)> {
        match self {
            OpSource::Single(_) if !is_free(0) => None,
            OpSource::Single(waiting) => {
                let (id, operation) = waiting.pop_front()?;
                Some((0, Some(id), operation))
            }
            OpSource::Load(load) => {
                while let Some(session) = load.turns.next(now, &mut load.rng) {
                    load.add_turn(session);
                }
                let mut holders = load.holders.iter();
                if let Some(due) =
                    holders.position(|(session, due, _)| *due <= now && is_free(*session))
                {
                    let (session, _, release) = load.holders.remove(due);
                    return Some((session, None, release));
                }
                if load.turns.is_over(now) || load.resumed.iter().any(|it| it.has_open_txn) {
                    return None;
                }
                let first = load.free.iter().position(|session| is_free(*session))?;
                let session = load.free.remove(first)?;
                let operation = match (&mut load.kafka, &mut load.watch) {
                    (Some(kafka), _) => kafka.generate(session),
                    (_, Some(watch)) => watch.generate(session),
                    _ => load.generator.generate(),
                };
                if let Some(resumed) = &mut load.resumed {
                    resumed.has_open_txn = is_transaction(&operation);
                }
                Some((session, None, operation))
            }
        }
    }

    /// Handles the completion of one of this source's operations.
    pub fn complete(&mut self, completed: &CompletedOp) {
        match self {
            OpSource::Single(_) => {}
            // The session's turn continues with the sequel.
            OpSource::Load(load) if let Some((function, delay)) = load.sequel(completed) => {
                let sequel = Operation {
                    function,
                    key: completed.operation.key.clone(),
                    value: None,
                };
                (load.holders).push((completed.session, monotonic() + delay, sequel));
            }
            OpSource::Load(load) => {
                let outstanding = &mut load.outstanding[completed.session as usize];
                *outstanding = outstanding.saturating_sub(1);
                if *outstanding > 0 {
                    load.free.push_back(completed.session);
                }
                load.turns.on_response(completed.session);
                if let Some(resumed) = &mut load.resumed {
                    resumed.has_open_txn &= !is_transaction(&completed.operation);
                    if let Some(left) = resumed.unpaced.checked_sub(1) {
                        resumed.unpaced = left;
                        load.add_turn((completed.session + 1) % load.pace.sessions);
                    }
                }
                if let (Some(watch), OpKind::Poll) = (&mut load.watch, completed.operation.function)
                {
                    watch.complete_poll(completed.session, completed.recorded());
                }
                if completed.outcome == Outcome::Ok {
                    (load.generator).record_ok(&completed.operation, completed.value.as_ref());
                }
            }
        }
    }

    /// Time at which the next operation is due, unless a response arrives first.
    pub fn next_due(&self, now: Duration) -> Option<Duration> {
        match self {
            OpSource::Load(load) => {
                let releases = load.holders.iter().map(|(_, due, _)| *due);
                releases
                    .filter(|due| *due > now)
                    .chain(load.turns.next_due(now))
                    .min()
            }
            OpSource::Single(_) => None,
        }
    }

    pub fn is_running_load(&self) -> bool {
        matches!(self, OpSource::Load(load) if !load.is_done)
    }

    /// Returns true once, when a load has finished.
    pub fn is_just_done(&mut self, now: Duration) -> bool {
        match self {
            OpSource::Load(load) if !load.is_done && load.turns.is_over(now) => {
                load.is_done = true;
                true
            }
            _ => false,
        }
    }
}

/// An operation with its final outcome.
#[derive(Debug)]
pub struct CompletedOp {
    pub id: u64,
    pub session: u32,
    /// The number of the client's process that got it.
    pub process: usize,
    pub operation: Operation,
    pub outcome: Outcome,
    pub value: Option<serde_json::Value>,
    pub error: Option<String>,
    pub server: Option<String>,
    /// ID of the first operation of the same session (usually a connection), if sessions are checked.
    pub began_with: Option<u64>,
    /// The class of a definite failure, if the client declared it.
    pub failure: Option<FailureClass>,
}

impl CompletedOp {
    /// The value, if the operation succeeded.
    fn recorded(&self) -> Option<&serde_json::Value> {
        self.value.as_ref().filter(|_| self.outcome == Outcome::Ok)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_values_of_loads_stay_apart_if_one_is_left_out() {
        let load = "{at: 0s, for: 1s, load: {clients: 1}}";
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 1}}\ntraffic: [{load}, {load}, {load}]"
        );
        let mut plan = paxosctl_engine::plan::parse("plan.yaml".as_ref(), &text).expect("a plan");
        plan.traffic.remove(1);
        assert_eq!(super::count(&plan), 3);
    }
}
