//! The requests and responses of the `watch` workload, and the values that a history records for them.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::workload::OpKind;

/// The value of a `poll` request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Poll {
    /// The client opens those that are not open, and closes all others.
    pub watches: Vec<Watch>,
    /// Whether to request a progress notification.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub progress: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watch {
    /// `None` for a watch that lasts for one poll.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// The first revision that no earlier response has covered.
    pub from: u64,
    /// `None` for all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Event {
    /// A revision, a key, and its new value or `null` for a deletion.
    Change(u64, String, Json),
    /// A progress notification: the watch has delivered all changes up to this revision.
    Progress([u64; 1]),
}

impl Event {
    pub fn revision(&self) -> u64 {
        match *self {
            Event::Change(revision, ..) | Event::Progress([revision]) => revision,
        }
    }
}

/// The responses that one watch received since the last poll. The response to a poll has one batch for each watch.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// In the order of arrival.
    pub events: Vec<Event>,
    /// If compaction ended the watch after these events: the oldest revision from which a watch can start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted: Option<u64>,
}

impl Batch {
    /// The first revision that the watch still needs after this batch.
    pub(crate) fn next_revision(&self, watch: &Watch) -> u64 {
        self.events
            .iter()
            .map(|event| event.revision().saturating_add(1))
            .fold(watch.from, u64::max)
    }

    /// Whether the batch has a change that the watch still needed.
    pub(crate) fn advances(&self, watch: &Watch) -> bool {
        self.events
            .iter()
            .any(|event| matches!(event, Event::Change(revision, ..) if *revision >= watch.from))
    }
}

/// The field `catch_up` of a final poll's value. The history records it, but clients do not get it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FinalMark {
    /// The client and the session.
    pub stream: String,
    /// Whether the poll began after `settle`, on a running member.
    pub overdue: bool,
}

impl FinalMark {
    pub const FIELD: &str = "catch_up";

    pub(crate) fn of(value: &Json) -> Option<FinalMark> {
        FinalMark::deserialize(value.get(FinalMark::FIELD)?).ok()
    }
}

/// The response to a `read`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Snapshot {
    pub revision: u64,
    /// The last put of each key that exists at that revision.
    pub events: Vec<(u64, String, Json)>,
}

/// The recorded value of a poll. A history keeps one value for each operation, so it includes the request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordedPoll {
    pub deliveries: Vec<Delivery>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Delivery(pub Watch, pub Batch);

/// Validates an `ok` response against its request, and returns the value that the history records.
///
/// # Errors
/// The response does not answer the request, so the operation is indeterminate.
pub fn record(function: OpKind, request: &Json, response: &Json) -> Result<Json, String> {
    let (recorded, expected) = match function {
        OpKind::Send => {
            let deleted_nothing = request.is_null() && response.is_null();
            let is_valid = deleted_nothing || response.as_u64().is_some_and(|it| it > 0);
            (
                is_valid.then(|| json!([response, request])),
                "a positive revision",
            )
        }
        OpKind::Poll => (
            record_poll(request, response),
            r#"a list with {"events": [[revision, key, value], …]} for each watch"#,
        ),
        _ => (
            Snapshot::deserialize(response).ok().map(|it| json!(it)),
            r#"{"revision": …, "events": [[revision, key, value], …]}"#,
        ),
    };
    recorded.ok_or_else(|| format!("the response to `{}` must be {expected}", function.as_str()))
}

fn record_poll(request: &Json, response: &Json) -> Option<Json> {
    let watches = Poll::deserialize(request).ok()?.watches;
    let batches = Vec::<Batch>::deserialize(response).ok()?;
    (watches.len() == batches.len()).then(|| {
        let pairs = watches.into_iter().zip(batches);
        let deliveries = pairs.map(|(watch, batch)| Delivery(watch, batch)).collect();
        let mut recorded = json!(RecordedPoll { deliveries });
        if let Some(mark) = request.get(FinalMark::FIELD) {
            recorded[FinalMark::FIELD] = mark.clone();
        }
        recorded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_that_does_not_answer_its_request_is_refused() {
        let poll = json!({"watches": [{"id": 1, "from": 1}]});
        for (function, request, response) in [
            (OpKind::Send, &json!(7), json!(null)),
            (OpKind::Send, &json!(7), json!("5")),
            (OpKind::Send, &json!(null), json!(0)),
            (OpKind::Poll, &poll, json!([])),
            (OpKind::Poll, &poll, json!([{"event": [[5, "k0", 7]]}])),
            (OpKind::Poll, &poll, json!([{"events": [[5, "k0"]]}])),
            (OpKind::Read, &json!(null), json!({"events": []})),
        ] {
            assert!(record(function, request, &response).is_err(), "{response}");
        }
    }
}
