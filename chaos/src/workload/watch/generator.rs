//! Generates the operations of a `watch` load.
//!
//! The first watch of each session covers all keys and stays open until an error ends it, so it lives through partitions
//! and snapshots. The others are replaced now and then by a watch that must catch up: from the position of another
//! session, which usually has another server, from a recent revision, or from around the compaction revision. One session
//! also keeps a watch of a single key open.
//!
//! Some puts go to a key that is never changed again, so that later writes cannot hide a loss.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::{Delivery, Event, Poll, RecordedPoll, Watch};
use crate::workload::{Model, OpGenerator, OpKind, OpMix, Operation};

const DELETE_ONE_IN: u32 = 3;
const PROGRESS_ONE_IN: u32 = 4;
/// The odds that a poll replaces a watch that has delivered something, and one that has not.
const REPLACE_ONE_IN: u32 = 4;
const REPLACE_SILENT_ONE_IN: u32 = 64;
/// A recent revision is at most this far behind the latest.
const RECENT_REVISIONS: u64 = 64;

/// The options `watches` and `progress` of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchOptions {
    /// Number of watches on each session's stream.
    pub watches: u32,
    /// Whether polls request progress notifications.
    pub progress: bool,
}

impl Default for WatchOptions {
    fn default() -> WatchOptions {
        WatchOptions {
            watches: 3,
            progress: false,
        }
    }
}

impl WatchOptions {
    pub(crate) fn is_default(&self) -> bool {
        *self == WatchOptions::default()
    }

    /// The keys and values that set these options in a plan's load.
    pub(crate) fn plan_entries(self) -> impl Iterator<Item = (&'static str, String)> {
        let is_set = self.watches != WatchOptions::default().watches;
        let watches = is_set.then(|| ("watches", self.watches.to_string()));
        watches
            .into_iter()
            .chain(self.progress.then(|| ("progress", "true".to_owned())))
    }
}

#[derive(Debug)]
struct OpenWatch {
    watch: Watch,
    has_delivered: bool,
}

/// Generates sends, polls and reads from a seed and the responses so far.
#[derive(Debug)]
pub struct WatchGenerator {
    options: WatchOptions,
    /// The source of operation kinds, keys, and unique values and ids.
    source: OpGenerator,
    rng: ChaCha8Rng,
    /// The watches of each session that has polled.
    streams: BTreeMap<u32, Vec<OpenWatch>>,
    /// The highest revision that a watch delivered, and the highest compaction revision that one reported.
    latest: u64,
    compacted: u64,
    keys: u64,
    puts: u64,
}

impl WatchGenerator {
    /// Creates the generator for one load. The arguments other than `options` are those of [`OpGenerator::new`].
    pub fn new(
        work: &OpMix,
        options: WatchOptions,
        bytes: (u32, u32),
        seed: u64,
        load_index: (u64, u64),
    ) -> WatchGenerator {
        WatchGenerator {
            options,
            source: OpGenerator::new(Model::Watch, work, bytes, seed, load_index),
            rng: ChaCha8Rng::seed_from_u64(!seed),
            streams: BTreeMap::new(),
            latest: 0,
            compacted: 0,
            keys: work.keys.into(),
            puts: 0,
        }
    }

    /// Generates the next operation of a session, whose previous operation must be complete.
    pub fn generate(&mut self, session: u32) -> Operation {
        let mut operation = self.source.generate();
        match operation.function {
            OpKind::Poll => operation.value = Some(json!(self.poll(session))),
            OpKind::Send if self.rng.random_ratio(1, DELETE_ONE_IN) => {
                operation.value = Some(Json::Null)
            }
            OpKind::Send => {
                // Every read returns these keys, so they become rarer.
                self.puts += 1;
                if self.puts.is_power_of_two() {
                    operation.key =
                        Some(format!("k{}", self.keys + self.source.fresh_number()).into());
                }
            }
            _ => {}
        }
        operation
    }

    /// Advances the watches of a session. `recorded` is the value of its poll, or `None` unless that succeeded.
    pub fn complete_poll(&mut self, session: u32, recorded: Option<&Json>) {
        let mut stream = self.streams.remove(&session).unwrap_or_default();
        match recorded.and_then(|value| RecordedPoll::deserialize(value).ok()) {
            // The lost response may have consumed events, so no open watch can be trusted to continue at its position.
            None => {
                for open in &mut stream {
                    *open = self.open(open.watch.from, open.watch.key.take());
                }
            }
            Some(poll) => {
                for (open, Delivery(_, batch)) in stream.iter_mut().zip(poll.deliveries) {
                    if let Some(last) = batch.events.iter().map(Event::revision).max() {
                        open.watch.from = open.watch.from.max(last.saturating_add(1));
                        open.has_delivered = true;
                        self.latest = self.latest.max(last);
                    }
                    if let Some(oldest) = batch.compacted {
                        self.compacted = self.compacted.max(oldest);
                        // Without a key, the change at the compaction revision itself is due.
                        *open = self.open(oldest.max(open.watch.from), None);
                    }
                }
            }
        }
        self.streams.insert(session, stream);
    }

    /// The sessions that have polled.
    pub(super) fn sessions(&self) -> impl Iterator<Item = u32> {
        self.streams.keys().copied()
    }

    pub(super) fn open_watches(&self, session: u32) -> Vec<Watch> {
        self.streams[&session]
            .iter()
            .map(|open| open.watch.clone())
            .collect()
    }

    fn poll(&mut self, session: u32) -> Poll {
        let stream = self.streams.remove(&session);
        let mut stream = stream.unwrap_or_else(|| vec![self.open(self.latest, None)]);
        let lasting = if session == 0 && self.options.watches > 2 {
            2
        } else {
            1
        };
        if stream.len() < lasting {
            stream.push(self.open(self.latest, Some("k0".to_owned())));
        }
        while stream.len() < self.options.watches as usize {
            stream.push(self.resume_somewhere());
        }
        if stream.len() > 1 {
            let index = self.rng.random_range(lasting..stream.len());
            let one_in = match stream[index].has_delivered {
                true => REPLACE_ONE_IN,
                false => REPLACE_SILENT_ONE_IN,
            };
            if self.rng.random_ratio(1, one_in) {
                stream[index] = self.resume_somewhere();
            }
        }
        let watches = stream.iter().map(|open| open.watch.clone()).collect();
        self.streams.insert(session, stream);
        Poll {
            watches,
            progress: self.options.progress && self.rng.random_ratio(1, PROGRESS_ONE_IN),
        }
    }

    fn resume_somewhere(&mut self) -> OpenWatch {
        let key = format!("k{}", self.source.pick_key());
        if self.rng.random_ratio(1, 4) {
            // This also discovers new compactions. Without one it replays the whole feed, so it is limited to a key.
            let from = self
                .compacted
                .saturating_add_signed(self.rng.random_range(-1..=1));
            return self.open(from, Some(key));
        }
        let other = self.rng.random_range(0..=2 * self.streams.len());
        let from = match self.streams.values().nth(other).and_then(|it| it.first()) {
            Some(open) => open.watch.from,
            None => self
                .latest
                .saturating_sub(self.rng.random_range(0..RECENT_REVISIONS)),
        };
        let key = self.rng.random::<bool>().then_some(key);
        self.open(from, key)
    }

    fn open(&mut self, from: u64, key: Option<String>) -> OpenWatch {
        let (id, from) = (Some(self.source.fresh_number()), from.max(1));
        OpenWatch {
            watch: Watch { id, from, key },
            has_delivered: false,
        }
    }
}
