//! Runs the product's generator against a reference store with a change feed.
//!
//! Without a bug, the store uses every freedom that it has: revisions are sparse, watches lag, old revisions
//! are compacted, writes that timed out take effect late or never, and responses and client processes are lost.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::Bug;
use crate::external::tests::{SyntheticRun, synthetic_run};
use crate::saved::history::Line;
use crate::system::Claim;
use crate::workload::watch::{
    self, Batch, Event, FinalPolls, LastAcks, Poll, Snapshot, Watch, WatchGenerator, WatchOptions,
};
use crate::workload::{Call, Model, OpKind, OpMix, Operation, Outcome, Return};

const SESSIONS: u32 = 3;
pub(super) const OPERATIONS: u64 = 500;
const TICK_US: u64 = 10_000;

struct Store {
    bug: Option<Bug>,
    rng: ChaCha8Rng,
    log: BTreeMap<u64, (String, Json)>,
    revision: u64,
    compacted: u64,
    is_stalled: bool,
    /// The next revision of each open watch.
    positions: BTreeMap<Option<u64>, u64>,
    delayed: Vec<Operation>,
}

pub fn simulate(bug: Option<Bug>, seed: u64) -> SyntheticRun {
    let mut store = Store {
        bug,
        rng: ChaCha8Rng::seed_from_u64(seed ^ 0x5eed),
        log: BTreeMap::new(),
        revision: 10,
        compacted: 0,
        is_stalled: false,
        positions: BTreeMap::new(),
        delayed: Vec::new(),
    };
    let mix = vec![(OpKind::Send, 8), (OpKind::Poll, 10), (OpKind::Read, 1)];
    let work = OpMix {
        keys: 3,
        zipf: None,
        is_pinned: false,
        mix,
    };
    let progress = bug.map_or(seed & 1 == 0, |bug| bug == Bug::EarlyProgress);
    let options = WatchOptions {
        watches: 3,
        progress,
    };
    let mut generator = WatchGenerator::new(&work, options, (0, 0), seed, (0, 1));
    let mut run = synthetic_run(Model::Watch, Claim::Linearizable, "");
    let mut acks = LastAcks::default();
    for id in 1..OPERATIONS {
        store.is_stalled = bug == Some(Bug::Stalls) && id > OPERATIONS / 2;
        store.background();
        let session = store.rng.random_range(0..SESSIONS);
        let operation = generator.generate(session);
        let recorded = record(&mut run, id, &operation, store.attempt(&operation));
        if operation.function == OpKind::Poll {
            generator.complete_poll(session, recorded.as_ref());
        } else if let Some((key, revision)) =
            operation.key.zip(recorded.and_then(|it| it[0].as_u64()))
        {
            acks.record(key.as_str().expect("a key"), revision);
        }
    }
    run.final_ms = OPERATIONS * TICK_US / 1_000;
    let read = Operation {
        function: OpKind::Read,
        key: None,
        value: None,
    };
    let lost = if bug == Some(Bug::LosesTail) { 40 } else { 0 };
    for id in OPERATIONS..OPERATIONS + 3 {
        record(
            &mut run,
            id,
            &read,
            Ok(json!(store.snapshot(store.revision - lost))),
        );
    }
    let mut polls = FinalPolls::new("load1", generator, &acks);
    for id in OPERATIONS + 3.. {
        let Some(&session) = polls.due(Duration::MAX).first() else {
            break;
        };
        // Watches lag by a few revisions, so the feed must move on for them to catch up.
        store.revision += 1;
        polls.is_late = id > OPERATIONS + 60;
        let poll = polls.begin(session, true);
        let recorded = record(&mut run, id, &poll, store.attempt(&poll));
        polls.complete(session, recorded.as_ref(), Duration::ZERO);
    }
    run
}

/// Adds an operation to the history, and returns its recorded value.
fn record(
    run: &mut SyntheticRun,
    id: u64,
    operation: &Operation,
    response: Result<Json, Outcome>,
) -> Option<Json> {
    let request = operation.value.clone().unwrap_or_default();
    let value = response.as_ref().ok();
    let value =
        value.map(|it| watch::record(operation.function, &request, it).expect("a valid response"));
    run.lines.push(Line::Call(Call {
        at_us: id * TICK_US,
        id,
        client: "load1".to_owned(),
        process: id,
        operation: operation.clone(),
    }));
    run.lines.push(Line::Return(Return {
        at_us: id * TICK_US + TICK_US / 2,
        id,
        outcome: response.err().unwrap_or(Outcome::Ok),
        value: value.clone(),
        error: None,
        server: Some(format!("s{}", id % 3 + 1)),
        session: None,
        failure: None,
    }));
    value
}

impl Store {
    fn strikes(&mut self, bug: Bug) -> bool {
        self.bug == Some(bug) && self.rng.random_ratio(1, 4)
    }

    fn background(&mut self) {
        match self.rng.random_range(0..60) {
            0..4 => self.compacted = self.revision,
            4 => self.positions.clear(),
            5 => drop(self.delayed.pop().map(|send| self.send(&send))),
            _ => {}
        }
    }

    fn attempt(&mut self, operation: &Operation) -> Result<Json, Outcome> {
        let luck = self.rng.random_range(0..20);
        let response = match (operation.function, luck) {
            (_, 0) if self.bug != Some(Bug::FailsButApplies) => Json::Null,
            (OpKind::Send, 1) => {
                self.delayed.push(operation.clone());
                Json::Null
            }
            (OpKind::Send, _) => self.send(operation),
            (OpKind::Poll, _) => {
                let poll =
                    Poll::deserialize(operation.value.as_ref().expect("a value")).expect("a poll");
                poll.watches
                    .iter()
                    .map(|watch| json!(self.deliver(watch, poll.progress)))
                    .collect()
            }
            _ if self.bug == Some(Bug::StaleRead) => json!(self.snapshot(self.revision - luck / 2)),
            _ => json!(self.snapshot(self.revision)),
        };
        match luck {
            0 => Err(Outcome::Fail),
            1 | 2 => Err(Outcome::Unknown),
            _ => Ok(response),
        }
    }

    fn send(&mut self, send: &Operation) -> Json {
        let key = send.key.as_ref().and_then(Json::as_str).expect("a key");
        let value = send.value.clone().expect("a value");
        let last = self.log.values().rfind(|(known, _)| known == key);
        if value.is_null()
            && (last.is_none_or(|(_, value)| value.is_null()) || self.strikes(Bug::IgnoresDelete))
        {
            return Json::Null;
        }
        let is_misreported = !value.is_null() && self.strikes(Bug::MisreportsRevision);
        let mut revision = self.revision;
        if !self.log.contains_key(&(revision - 1)) && self.strikes(Bug::DecreasesRevision) {
            revision -= 1;
        } else if !self.strikes(Bug::ReusesRevision) {
            revision += self.rng.random_range(1..4);
            self.revision = revision;
        }
        self.log.insert(revision, (key.to_owned(), value));
        self.revision += u64::from(is_misreported);
        json!(revision + u64::from(is_misreported))
    }

    fn snapshot(&self, revision: u64) -> Snapshot {
        let mut state = BTreeMap::new();
        for (&at, (key, value)) in self.log.range(..=revision) {
            if !value.is_null() {
                state.insert(key, (at, key.clone(), value.clone()));
            } else if self.bug != Some(Bug::KeepsDeletedKey) {
                state.remove(key);
            }
        }
        Snapshot {
            revision,
            events: state.into_values().collect(),
        }
    }

    fn deliver(&mut self, watch: &Watch, progress: bool) -> Batch {
        if self.is_stalled {
            return Batch::default();
        }
        let mut from = match self.positions.get(&watch.id).copied() {
            Some(next) if self.strikes(Bug::Rewinds) => next.saturating_sub(5),
            Some(next) => next,
            None if self.bug == Some(Bug::ResumesLate) => watch.from + 2,
            None if self.bug == Some(Bug::ResumesEarly) => watch.from - 1,
            None => watch.from,
        };
        if from < self.compacted && self.bug != Some(Bug::HidesCompaction) {
            return Batch {
                events: Vec::new(),
                compacted: Some(self.compacted),
            };
        }
        from = from.max(self.compacted);
        let applied = self.revision - self.rng.random_range(0..6);
        let mut events = Vec::new();
        for (&at, (key, value)) in self.log.range(from..).take_while(|(at, _)| **at <= applied) {
            let is_wanted = watch.key.as_ref().is_none_or(|own| own == key)
                || self.bug == Some(Bug::IgnoresKey);
            let is_dropped =
                self.bug == Some(Bug::CompactsDeletion) && at == self.compacted && value.is_null();
            events.extend(
                (is_wanted && !is_dropped).then(|| Event::Change(at, key.clone(), value.clone())),
            );
        }
        self.positions.insert(watch.id, from.max(applied + 1));
        if self.strikes(Bug::DropsEvent) {
            events.pop();
        } else if self.strikes(Bug::RepeatsEvent) {
            events.extend(events.last().cloned());
        } else if self.strikes(Bug::ReordersEvents) {
            events.reverse();
        }
        let reported = if self.bug == Some(Bug::EarlyProgress) {
            self.revision
        } else {
            applied
        };
        events.extend(progress.then_some(Event::Progress([reported])));
        Batch {
            events,
            compacted: None,
        }
    }
}
