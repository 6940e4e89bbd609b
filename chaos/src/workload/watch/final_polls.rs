//! The final polls: after healing, each stream of a load is polled until its watches have caught up.
//!
//! The watches keep their ids, so a silent watch stays open. Only a failed poll or a compaction reopens one. After the time
//! limit, a stream is polled for as long as it delivers changes that are due: a backlog in the client is not the server's delay.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::{Batch, Delivery, FinalMark, Poll, RecordedPoll, Watch, WatchGenerator};
use crate::workload::{OpKind, Operation};

/// Pause after a poll that delivered nothing.
const PAUSE: Duration = Duration::from_millis(100);

/// The highest acknowledged revision: of all keys, and of each.
#[derive(Debug, Clone, Default)]
pub struct LastAcks {
    all: Option<u64>,
    by_key: BTreeMap<String, u64>,
}

impl LastAcks {
    pub(crate) fn record(&mut self, key: &str, revision: u64) {
        self.all = self.all.max(Some(revision));
        let last = self.by_key.entry(key.to_owned()).or_default();
        *last = revision.max(*last);
    }

    /// The revision that a watch has yet to reach after this batch. A compaction below its position does not end a watch.
    pub(crate) fn owed(&self, watch: &Watch, batch: &Batch) -> Option<u64> {
        let last = watch
            .key
            .as_ref()
            .map_or(self.all, |key| self.by_key.get(key).copied())?;
        let next = batch.next_revision(watch);
        (next <= last && batch.compacted < Some(next)).then_some(last)
    }
}

#[derive(Debug, Default)]
struct Stream {
    /// The time of the next poll.
    due: Duration,
    /// While a poll is in flight: whether it began after the time limit.
    in_flight: Option<bool>,
}

#[derive(Debug)]
pub struct FinalPolls {
    client: String,
    generator: WatchGenerator,
    acks: LastAcks,
    /// The streams that need another poll, by session.
    streams: BTreeMap<u32, Stream>,
    /// Whether the time limit has passed.
    pub is_late: bool,
}

impl FinalPolls {
    /// Continues the streams of a load whose operations are all complete.
    pub fn new(client: &str, generator: WatchGenerator, acks: &LastAcks) -> FinalPolls {
        FinalPolls {
            client: client.to_owned(),
            streams: generator
                .sessions()
                .map(|session| (session, Stream::default()))
                .collect(),
            generator,
            acks: acks.clone(),
            is_late: false,
        }
    }

    pub fn is_done(&self) -> bool {
        self.streams.is_empty()
    }

    /// The sessions whose next poll is due.
    pub fn due(&self, now: Duration) -> Vec<u32> {
        let due = self
            .streams
            .iter()
            .filter(|(_, it)| it.in_flight.is_none() && it.due <= now);
        due.map(|(session, _)| *session).collect()
    }

    /// Ends the stream of a session whose server is not a running member.
    pub fn exempt(&mut self, session: u32) {
        self.streams.remove(&session);
    }

    /// The next poll of a session. `is_on_member` says whether its server is known to be a running member.
    pub fn begin(&mut self, session: u32, is_on_member: bool) -> Operation {
        self.streams.entry(session).or_default().in_flight = Some(self.is_late);
        let mut value = json!(Poll {
            watches: self.generator.open_watches(session),
            progress: false
        });
        value[FinalMark::FIELD] = json!(FinalMark {
            stream: format!("{}/{session}", self.client),
            overdue: self.is_late && is_on_member
        });
        Operation {
            function: OpKind::Poll,
            key: None,
            value: Some(value),
        }
    }

    /// `recorded` is the value of the session's poll, or `None` unless that succeeded.
    pub fn complete(&mut self, session: u32, recorded: Option<&Json>, now: Duration) {
        let Some(stream) = self.streams.remove(&session) else {
            return;
        };
        let deliveries = match recorded.and_then(|it| RecordedPoll::deserialize(it).ok()) {
            Some(poll) => poll.deliveries,
            None => self
                .generator
                .open_watches(session)
                .into_iter()
                .map(|it| Delivery(it, Batch::default()))
                .collect(),
        };
        self.generator.complete_poll(session, recorded);
        let is_behind = deliveries
            .iter()
            .any(|Delivery(watch, batch)| self.acks.owed(watch, batch).is_some());
        // A client may serve its watches in turn.
        let is_advancing = deliveries.iter().any(|Delivery(watch, batch)| {
            batch.advances(watch) && self.acks.owed(watch, &Batch::default()).is_some()
        });
        if is_behind && (is_advancing || stream.in_flight != Some(true)) {
            let due = if is_advancing { now } else { now + PAUSE };
            self.streams.insert(
                session,
                Stream {
                    due,
                    in_flight: None,
                },
            );
        }
    }
}
