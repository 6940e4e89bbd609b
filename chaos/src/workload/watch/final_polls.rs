//! The final polls: after healing, each stream of a load is polled until its watches have caught up.
//!
//! The watches keep their ids, so a silent watch stays open. Only a failed poll or a compaction reopens one. After the time
//! limit, a stream that delivers changes that are due gets some overtime: a backlog in the client is not the server's delay.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::{Batch, Delivery, FinalMark, Poll, RecordedPoll, Watch, WatchGenerator};
use crate::workload::{OpKind, Operation};

/// Pause after a poll that delivered nothing.
const PAUSE: Duration = Duration::from_millis(100);

const OVERTIME: Duration = Duration::from_secs(2);
/// The polls that a stream gets after its first reopening, even if the time limit has passed.
const GRACE_POLLS: u32 = 20;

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

    /// The revision that a watch has yet to reach after this batch. A compaction ends a watch only if it has removed its position.
    pub(crate) fn owed(&self, watch: &Watch, batch: &Batch) -> Option<u64> {
        let last = watch
            .key
            .as_ref()
            .map_or(self.all, |key| self.by_key.get(key).copied())?;
        let next = batch.next_revision(watch);
        (next <= last && batch.compacted <= Some(next)).then_some(last)
    }
}

#[derive(Debug, Default)]
struct Stream {
    /// The time of the next poll.
    due: Duration,
    /// While a poll is in flight: whether it began after the time limit.
    in_flight: Option<bool>,
    /// The polls that are left of [`GRACE_POLLS`], once it has been reopened.
    grace: Option<u32>,
    overdue_since: Option<Duration>,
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
        let stream = self.streams.entry(session).or_default();
        let is_late = self.is_late && stream.grace.unwrap_or(0) == 0;
        stream.in_flight = Some(is_late);
        let mut value = json!(Poll {
            watches: self.generator.open_watches(session),
            progress: false
        });
        value[FinalMark::FIELD] = json!(FinalMark {
            stream: format!("{}/{session}", self.client),
            overdue: is_late && is_on_member
        });
        Operation {
            function: OpKind::Poll,
            key: None,
            value: Some(value),
        }
    }

    /// `recorded` is the value of the session's poll, or `None` unless that succeeded.
    pub fn complete(&mut self, session: u32, recorded: Option<&Json>, now: Duration) {
        let Some(mut stream) = self.streams.remove(&session) else {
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
        let is_behind = self
            .generator
            .open_watches(session)
            .iter()
            .any(|watch| self.acks.owed(watch, &Batch::default()).is_some());
        let is_reopened =
            recorded.is_none() || deliveries.iter().any(|it| it.1.compacted.is_some());
        stream.grace = match stream.grace {
            None => is_reopened.then_some(GRACE_POLLS),
            Some(_) if recorded.is_none() => Some(0),
            Some(left) => Some(left.saturating_sub(1)),
        };
        let is_overdue = stream.in_flight.take() == Some(true) && stream.grace != Some(GRACE_POLLS);
        // A client may serve its watches in turn.
        let is_advancing = deliveries.iter().any(|Delivery(watch, batch)| {
            batch.advances(watch) && self.acks.owed(watch, &Batch::default()).is_some()
        });
        if is_behind
            && (!is_overdue
                || (is_advancing && now < *stream.overdue_since.get_or_insert(now) + OVERTIME))
        {
            stream.due = if is_advancing { now } else { now + PAUSE };
            self.streams.insert(session, stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::OpMix;
    use crate::workload::watch::{WatchOptions, record};

    /// The number of polls after the time limit, half a second apart, of a watch that is 1,000 revisions behind.
    fn late_polls(batch: impl Fn(u32) -> Option<Json>) -> u32 {
        let work = OpMix {
            mix: vec![(OpKind::Poll, 1)],
            keys: 1,
            zipf: None,
            is_pinned: false,
        };
        let mut generator = WatchGenerator::new(
            &work,
            WatchOptions {
                watches: 1,
                progress: false,
            },
            (0, 0),
            1,
            (0, 1),
        );
        generator.generate(0);
        let mut acks = LastAcks::default();
        acks.record("k0", 1_000);
        let (mut polls, mut count) = (FinalPolls::new("load1", generator, &acks), 0);
        polls.is_late = true;
        while !polls.is_done() {
            count += 1;
            let request = polls.begin(0, true).value.expect("watches");
            let recorded = batch(count)
                .map(|it| record(OpKind::Poll, &request, &json!([it])).expect("a response"));
            polls.complete(0, recorded.as_ref(), count * Duration::from_millis(500));
        }
        count
    }

    #[test]
    fn only_a_reopening_or_progress_extends_the_limit_and_not_for_long() {
        assert_eq!(late_polls(|_| Some(json!({"events": []}))), 1);
        assert_eq!(late_polls(|_| None), 3);
        assert_eq!(
            late_polls(|poll| (poll > 1).then(|| json!({"events": []}))),
            GRACE_POLLS + 2
        );
        assert_eq!(
            late_polls(|poll| Some(json!({"events": [[poll, "k0", poll]]}))),
            5
        );
    }
}
