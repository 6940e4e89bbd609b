//! Outbound message queue. Messages pass through the link filter into an outbox, and the connection's task writes all
//! pending frames at once.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Notify;

use super::link_filter::LinkFilter;
use super::net::{LinkMessage, NetError};
use super::queue_budget::{QueueBudget, QueueUsage};
use crate::net_faults::{MessageKind, Verdict};
use crate::wire::frame;

/// A buffer that grew beyond this size in a burst is shrunk.
const MAX_RETAINED_BYTES: usize = 256 << 10;

/// Number of cached frames. A value goes to some peers when it is proposed, and to others when it is chosen.
const FRAME_CACHE_SIZE: usize = 8;

/// Sending end of the message queue to one peer. Clones share the queue.
pub struct Outbox<T> {
    to: Arc<str>,
    filter: LinkFilter,
    sender: Arc<QueueSender>,
    message_type: PhantomData<fn(T)>,
}

impl<T> Clone for Outbox<T> {
    fn clone(&self) -> Outbox<T> {
        Outbox {
            to: self.to.clone(),
            filter: self.filter.clone(),
            sender: self.sender.clone(),
            message_type: PhantomData,
        }
    }
}

/// Receiving end of a connection's queue, drained by [`write_all`].
pub struct FrameReceiver {
    queue: Arc<FrameQueue>,
    /// Frames taken from the queue and currently being written.
    writing: Vec<u8>,
}

struct FrameQueue {
    pending: Mutex<PendingFrames>,
    notify: Notify,
    usage: QueueUsage,
}

/// Concatenated frames that wait to be written.
#[derive(Default)]
struct PendingFrames {
    bytes: Vec<u8>,
    /// All senders, or the receiver, have been dropped.
    closed: bool,
    /// A link fault requested a connection reset.
    broken: bool,
}

/// Closes the queue when the last outbox that shares it is dropped.
struct QueueSender {
    queue: Arc<FrameQueue>,
}

/// Cache of recently encoded frames, because one message often goes to several peers.
pub struct FrameCache<T> {
    frames: VecDeque<(T, Vec<u8>)>,
}

impl<T> Default for FrameCache<T> {
    fn default() -> FrameCache<T> {
        FrameCache {
            frames: VecDeque::new(),
        }
    }
}

impl<T: Serialize + PartialEq> FrameCache<T> {
    /// Returns the message's frame, or `None` if it cannot be encoded.
    fn encode(&mut self, message: T) -> Option<&[u8]> {
        let known = self.frames.iter().position(|(known, _)| *known == message);
        let index = match known {
            Some(index) => index,
            None => {
                let mut bytes = self.evict();
                frame::encode(&message, &mut bytes).ok()?;
                self.frames.push_back((message, bytes));
                self.frames.len() - 1
            }
        };
        Some(&self.frames[index].1)
    }

    /// Evicts the oldest frames and returns an empty buffer for reuse.
    fn evict(&mut self) -> Vec<u8> {
        let mut buffer = Vec::new();
        while self.frames.len() >= FRAME_CACHE_SIZE
            || self
                .frames
                .iter()
                .map(|(_, bytes)| bytes.len())
                .sum::<usize>()
                > MAX_RETAINED_BYTES
        {
            buffer = self.frames.pop_front().map_or(buffer, |(_, bytes)| bytes);
        }
        buffer.clear();
        buffer.shrink_to(MAX_RETAINED_BYTES);
        buffer
    }
}

impl FrameQueue {
    fn pending(&self) -> MutexGuard<'_, PendingFrames> {
        // A panic in another task leaves no partial frame.
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enqueues the bytes that the closure appends, unless the queue is full or closed.
    fn push(&self, add: impl FnOnce(&mut Vec<u8>)) {
        if self.usage.is_full() {
            return;
        }
        let mut pending = self.pending();
        if pending.closed {
            return;
        }
        let before = pending.bytes.len();
        add(&mut pending.bytes);
        self.usage.charge(pending.bytes.len() - before);
        if before == 0 {
            self.notify.notify_one();
        }
    }

    fn reset(&self) {
        self.pending().broken = true;
        self.notify.notify_one();
    }

    fn close(&self) {
        self.pending().closed = true;
        self.notify.notify_one();
    }
}

impl Drop for QueueSender {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl<T: LinkMessage> Outbox<T> {
    /// Creates an outbox that is charged to `budget`, and the receiver to pass to [`write_all`].
    pub fn new(to: &str, filter: &LinkFilter, budget: &QueueBudget) -> (Outbox<T>, FrameReceiver) {
        let queue = Arc::new(FrameQueue {
            pending: Mutex::default(),
            notify: Notify::new(),
            usage: budget.queue(),
        });
        let outbox = Outbox {
            to: to.into(),
            filter: filter.clone(),
            sender: Arc::new(QueueSender {
                queue: queue.clone(),
            }),
            message_type: PhantomData,
        };
        let frames = FrameReceiver {
            queue,
            writing: Vec::new(),
        };
        (outbox, frames)
    }

    /// Handle to this queue's byte count.
    pub fn usage(&self) -> QueueUsage {
        self.sender.queue.usage.clone()
    }

    /// Sends through the link filter. A message that does not fit or cannot be encoded is dropped, like a lost message.
    pub fn send(&self, message: &T) {
        self.filter_and_push(message.kind(), |bytes| {
            drop(frame::encode(message, bytes));
        });
    }

    /// Like [`Outbox::send`], but reuses the encoding of a message that goes to several peers.
    pub fn send_cached(&self, message: T, cache: &mut FrameCache<T>)
    where
        T: PartialEq,
    {
        let kind = message.kind();
        if let Some(encoded) = cache.encode(message) {
            self.filter_and_push(kind, |bytes| bytes.extend_from_slice(encoded));
        }
    }

    /// Applies the link rules to the frame that the closure appends.
    fn filter_and_push(&self, kind: MessageKind, add: impl Fn(&mut Vec<u8>)) {
        let measure = || {
            let mut frame = Vec::new();
            add(&mut frame);
            (frame.len(), paxosctl_faults::monotonic())
        };
        match self
            .filter
            .with_links(|links| links.on_send_sized(&self.to, kind, measure))
        {
            Verdict::Dropped => {}
            Verdict::Broken => self.sender.queue.reset(),
            Verdict::Untouched => self.sender.queue.push(add),
            verdict @ Verdict::Copies(_) => {
                for hold in self.filter.take_holds(&verdict) {
                    if hold.total().is_zero() {
                        self.sender.queue.push(&add);
                        continue;
                    }
                    let mut delayed = Vec::new();
                    add(&mut delayed);
                    let (sender, length) = (self.sender.clone(), delayed.len());
                    self.filter.run_delayed(length, hold, async move {
                        sender.queue.push(|bytes| bytes.extend_from_slice(&delayed));
                    });
                }
            }
        }
    }
}

impl FrameReceiver {
    /// Waits for the next frames. Returns `None` once the queue is closed, and an empty slice if the connection is to
    /// be reset.
    async fn next(&mut self) -> Option<&[u8]> {
        // An interrupted write is not resumed.
        self.release_written();
        loop {
            {
                let mut pending = self.queue.pending();
                if std::mem::take(&mut pending.broken) {
                    break;
                }
                if !pending.bytes.is_empty() {
                    std::mem::swap(&mut pending.bytes, &mut self.writing);
                    break;
                }
                if pending.closed {
                    return None;
                }
            }
            self.queue.notify.notified().await;
        }
        Some(&self.writing)
    }

    /// Releases the budget of the frames that were taken from the queue.
    fn release_written(&mut self) {
        if !self.writing.is_empty() {
            self.queue.usage.release(self.writing.len());
            self.writing.clear();
            self.writing.shrink_to(MAX_RETAINED_BYTES);
        }
    }
}

impl Drop for FrameReceiver {
    fn drop(&mut self) {
        self.queue.close();
        self.release_written();
        self.writing = std::mem::take(&mut self.queue.pending().bytes);
        self.release_written();
    }
}

/// Awaits `until` while disconnected, dropping queued frames meanwhile: they would be stale by the time they could be
/// sent, and take memory until then.
pub async fn discard_until<R>(frames: &mut FrameReceiver, until: impl Future<Output = R>) -> R {
    let drain = async {
        while frames.next().await.is_some() {
            frames.release_written();
        }
        std::future::pending::<R>().await
    };
    tokio::select! {
        biased;
        result = until => result,
        result = drain => result,
    }
}

/// Writes queued frames in batches until either side closes or a link fault resets the connection.
pub async fn write_all(
    frames: &mut FrameReceiver,
    writer: &mut OwnedWriteHalf,
) -> Result<(), NetError> {
    while let Some(bytes) = frames.next().await {
        if bytes.is_empty() {
            return Err(io::Error::from(io::ErrorKind::ConnectionReset).into());
        }
        writer.write_all(bytes).await?;
        frames.release_written();
    }
    Ok(())
}
