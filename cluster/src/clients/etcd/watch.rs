//! A watch stream of etcd. It uses gRPC, because the HTTP/1.1 gateway takes no requests once it has begun to respond.
//!
//! Events are passed on as they arrive. Sorting, deduplicating or resuming here would hide the server's bugs.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::workload::watch::{Batch, Event, Poll, Watch};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::clients::grpc::GrpcStream;
use crate::clients::protobuf::{Message, bytes_field, number_field};
use crate::clients::stream::{OpError, excerpt, protocol_error};
use crate::clients::value_codec::decode_value;

pub const METHOD: &str = "/etcdserverpb.Watch/Watch";
/// The prefix of the workload's keys, and the first key after them.
pub const PREFIX: &str = "watch/";
const PREFIX_END: &str = "watch0";

/// Time for which a poll collects responses.
const POLL_TIME: Duration = Duration::from_millis(10);
/// Time for which a poll waits for the first event of a watch that has no later poll. etcd serves old revisions every 100 ms.
const SINGLE_POLL_TIME: Duration = Duration::from_secs(1);
/// A poll leaves further responses to the next after this many bytes.
const MAX_POLL_BYTES: usize = 256 << 10;
/// Interval of the requests that reveal a half-open connection, which would otherwise look like a silent watch.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// The watch id -1, which addresses all watches of the stream.
const BROADCAST: u64 = u64::MAX;

/// Field numbers of etcd's `rpc.proto` and `kv.proto`.
pub mod field {
    // WatchRequest
    pub const CREATE_REQUEST: u64 = 1;
    pub const CANCEL_REQUEST: u64 = 2;
    pub const PROGRESS_REQUEST: u64 = 3;
    // WatchCreateRequest and WatchCancelRequest
    pub const RANGE_START: u64 = 1;
    pub const RANGE_END: u64 = 2;
    pub const START_REVISION: u64 = 3;
    pub const PROGRESS_NOTIFY: u64 = 4;
    pub const CREATE_ID: u64 = 7;
    pub const CANCEL_ID: u64 = 1;
    // WatchResponse and ResponseHeader
    pub const HEADER: u64 = 1;
    pub const WATCH_ID: u64 = 2;
    pub const CREATED: u64 = 3;
    pub const CANCELED: u64 = 4;
    pub const COMPACT_REVISION: u64 = 5;
    pub const CANCEL_REASON: u64 = 6;
    pub const EVENTS: u64 = 11;
    pub const REVISION: u64 = 3;
    // Event and KeyValue
    pub const TYPE: u64 = 1;
    pub const KV: u64 = 2;
    pub const KEY: u64 = 1;
    pub const MOD_REVISION: u64 = 3;
    pub const VALUE: u64 = 5;
}

struct OpenWatch {
    /// The id in polls.
    id: Option<u64>,
    /// The server's revision when it created the watch, once it has said so.
    created_at: Option<u64>,
    /// Whether the stream had a progress request before this watch. Its answer does not cover this watch, yet
    /// may arrive after the watch's confirmation. The revision of that answer is at most `created_at`.
    follows_progress_request: bool,
    batch: Batch,
}

pub struct WatchStream {
    grpc: GrpcStream,
    /// By etcd's watch id. Ids are never reused, so a late response to a cancelled watch reaches no other.
    watches: BTreeMap<u64, OpenWatch>,
    last_id: u64,
    has_requested_progress: bool,
    last_request: Instant,
}

impl WatchStream {
    pub(super) fn new(grpc: GrpcStream) -> WatchStream {
        WatchStream {
            grpc,
            watches: BTreeMap::new(),
            last_id: 0,
            has_requested_progress: false,
            last_request: Instant::now(),
        }
    }

    /// Performs a poll. After an error or a cancellation, the stream must be dropped.
    pub async fn poll(&mut self, poll: &Poll) -> Result<Vec<Batch>, OpError> {
        let ids = self.reconcile(&poll.watches)?;
        if poll.progress {
            self.has_requested_progress = true;
            self.request(field::PROGRESS_REQUEST, &[])?;
        }
        if self.last_request.elapsed() >= KEEPALIVE_INTERVAL {
            // etcd ignores this, as no watch has the id 0. It would close the connection after frequent HTTP/2 pings.
            self.cancel(0)?;
        }
        let (begun, mut bytes) = (Instant::now(), 0);
        while bytes < MAX_POLL_BYTES {
            let is_waiting = |open: &OpenWatch| open.id.is_none() && open.batch == Batch::default();
            let time = match self.watches.values().any(is_waiting) {
                true => SINGLE_POLL_TIME,
                false => POLL_TIME,
            };
            let Ok(response) = timeout_at(begun + time, self.grpc.receive()).await else {
                break;
            };
            let response = response?;
            bytes += response.len();
            self.dispatch(&response)?;
        }
        let take = |id| std::mem::take(&mut self.watches.get_mut(id).expect("it is open").batch);
        Ok(ids.iter().map(take).collect())
    }

    /// Opens and cancels watches until exactly these are open. Returns etcd's id of each.
    fn reconcile(&mut self, wanted: &[Watch]) -> Result<Vec<u64>, OpError> {
        let mut unwanted = std::mem::take(&mut self.watches);
        let mut ids = Vec::new();
        for watch in wanted {
            let known = unwanted
                .iter()
                .find(|(_, open)| open.id.is_some() && open.id == watch.id);
            let (id, open) = match known
                .map(|(id, _)| *id)
                .and_then(|id| unwanted.remove_entry(&id))
            {
                Some(entry) => entry,
                None => self.create(watch)?,
            };
            self.watches.insert(id, open);
            ids.push(id);
        }
        for id in unwanted.into_keys() {
            self.cancel(id)?;
        }
        Ok(ids)
    }

    fn cancel(&mut self, id: u64) -> Result<(), OpError> {
        let mut cancel = Vec::new();
        number_field(&mut cancel, field::CANCEL_ID, id);
        self.request(field::CANCEL_REQUEST, &cancel)
    }

    fn create(&mut self, watch: &Watch) -> Result<(u64, OpenWatch), OpError> {
        self.last_id += 1;
        let mut create = Vec::new();
        let key = format!("{PREFIX}{}", watch.key.as_deref().unwrap_or_default());
        bytes_field(&mut create, field::RANGE_START, key.as_bytes());
        if watch.key.is_none() {
            bytes_field(&mut create, field::RANGE_END, PREFIX_END.as_bytes());
        }
        // To etcd, 0 means the current revision, and the field is signed.
        number_field(
            &mut create,
            field::START_REVISION,
            watch.from.clamp(1, u64::MAX >> 1),
        );
        number_field(&mut create, field::PROGRESS_NOTIFY, 1);
        number_field(&mut create, field::CREATE_ID, self.last_id);
        self.request(field::CREATE_REQUEST, &create)?;
        let open = OpenWatch {
            id: watch.id,
            created_at: None,
            follows_progress_request: self.has_requested_progress,
            batch: Batch::default(),
        };
        Ok((self.last_id, open))
    }

    fn request(&mut self, kind: u64, body: &[u8]) -> Result<(), OpError> {
        let mut request = Vec::new();
        bytes_field(&mut request, kind, body);
        self.last_request = Instant::now();
        self.grpc.send(&request)
    }

    /// Adds a response to the batches of the watches that it addresses.
    fn dispatch(&mut self, bytes: &[u8]) -> Result<(), OpError> {
        let invalid = || protocol_error("etcd", bytes);
        let response = Message::parse(bytes).ok_or_else(invalid)?;
        let header = Message::parse(response.bytes(field::HEADER)).ok_or_else(invalid)?;
        let (target, revision) = (
            response.number(field::WATCH_ID),
            header.number(field::REVISION),
        );
        let events: Option<Vec<Event>> = response.repeated(field::EVENTS).map(event).collect();
        let events = events.ok_or_else(invalid)?;
        let targets = if target == BROADCAST {
            0..=BROADCAST
        } else {
            target..=target
        };
        let addressed = self.watches.range_mut(targets).map(|(_, open)| open);
        for open in addressed.filter(|open| open.batch.compacted.is_none()) {
            open.batch.events.extend_from_slice(&events);
            if let oldest @ 1.. = response.number(field::COMPACT_REVISION) {
                open.batch.compacted = Some(oldest);
            } else if response.number(field::CANCELED) != 0 {
                let reason = excerpt(response.bytes(field::CANCEL_REASON), 200);
                return Err(OpError::Failed(format!("etcd cancelled a watch: {reason}")));
            } else if response.number(field::CREATED) != 0 {
                open.created_at.get_or_insert(revision);
            } else if events.is_empty()
                && let Some(created_at) = open.created_at
                && (target != BROADCAST || !open.follows_progress_request || revision > created_at)
            {
                open.batch.events.push(Event::Progress([revision]));
            }
        }
        Ok(())
    }
}

fn event(bytes: &[u8]) -> Option<Event> {
    let event = Message::parse(bytes)?;
    let pair = Message::parse(event.bytes(field::KV))?;
    let value = match event.number(field::TYPE) {
        0 => decode_value(pair.bytes(field::VALUE)),
        1 => Value::Null,
        _ => return None,
    };
    Some(Event::Change(
        pair.number(field::MOD_REVISION),
        key_name(pair.bytes(field::KEY)),
        value,
    ))
}

/// The workload's name of a key of etcd.
pub fn key_name(key: &[u8]) -> String {
    String::from_utf8_lossy(key.strip_prefix(PREFIX.as_bytes()).unwrap_or(key)).into_owned()
}
