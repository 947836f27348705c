//! The send queue of one lane to one peer, bounded in bytes.
//!
//! `Link::send` pushes the messages from the event loop, and the task of the connection takes them
//! in batches. A *burst* lasts from a dropped message until the queue is empty again.
//!
//! Invariants:
//! - A push never blocks. Above the limit it drops the message, and reports that once per burst.
//! - A message counts towards the limit until it is passed to the connection.
//! - Messages leave in order. When a connection breaks, the queue is cleared, so that the peer
//!   never receives old messages after a gap.
//! - Only the newest session takes messages. The HTTP stack may keep the stream of a broken
//!   connection a little longer, and that stream gets nothing.
//!
//! A [`Session`] is the right of one connection to take messages from the queue. It has nothing to
//! do with the sessions that number commands.

use std::collections::VecDeque;
use std::collections::vec_deque::Iter;
use std::future::poll_fn;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use tokio::sync::Notify;

use super::GrpcOptions;
use crate::base::lock::lock;
use crate::base::pb;
use crate::transport::convert::{self, direct};
use crate::types::Message;

/// Maximum bytes per batch, unless a single message is larger. It is small enough that the receiver
/// processes one batch while the next is in transit.
const BATCH_TARGET: usize = 1 << 20;
/// Maximum messages per batch, far below what the receiver's memory limit allows.
const BATCH_MESSAGES: usize = 16 << 10;
/// Bytes of a batch that are reserved for fields other than messages.
const BATCH_SLACK: usize = 4 << 10;
/// An empty queue keeps capacity for this many messages.
const KEPT_CAPACITY: usize = 64;
/// Bytes of tags and lengths around each message of a batch, and around its health data.
const FRAMING: usize = 24;

/// The result of a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Push {
    /// The message was queued.
    Queued,
    /// The queue is full. `first` is set for the first dropped message of a burst.
    Dropped { first: bool },
}

#[derive(Debug)]
pub(super) struct Outbox {
    queue: Mutex<Queue>,
    /// Maximum bytes in the queue.
    bound: usize,
    /// Maximum bytes of a batch with several messages.
    max_batch: usize,
    /// Maximum bytes of a single message.
    max_message: usize,
    /// Notified when a message is dropped because it exceeds `max_message`.
    pub(super) oversized: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    messages: VecDeque<Message>,
    /// The size of the messages that count towards the limit. It includes those that a session has
    /// taken, but not yet put into a batch.
    bytes: usize,
    /// A message was dropped, and the queue has not been empty since.
    overflowing: bool,
    /// Whether the handshake of the newest connection (session) is complete, so that it may send.
    open: bool,
    /// The number of the newest session.
    session: u64,
    /// Wakes the sender of that session, while it waits.
    waker: Option<Waker>,
}

/// Unlocks the queue, and wakes the sender.
fn wake(mut queue: MutexGuard<'_, Queue>) {
    let waker = queue.waker.take();
    drop(queue);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl Outbox {
    pub(super) fn new(options: &GrpcOptions) -> Self {
        let bound = options.outbox_bytes;
        let max_message = options.message_size.saturating_sub(BATCH_SLACK);
        let max_batch =
            options.batch_size.saturating_sub(BATCH_SLACK).min(max_message).min(BATCH_TARGET);
        Self { queue: Mutex::default(), bound, max_batch, max_message, oversized: Notify::new() }
    }

    /// Queues a message. An empty queue accepts a message of any size.
    pub(super) fn push(&self, message: Message) -> Push {
        let size = message.size();
        let mut queue = lock(&self.queue);
        if queue.bytes > 0 && queue.bytes + size > self.bound {
            let first = !mem::replace(&mut queue.overflowing, true);
            return Push::Dropped { first };
        }

        queue.bytes += size;
        queue.messages.push_back(message);
        if queue.open {
            wake(queue);
        }
        Push::Queued
    }

    /// Starts a [`Session`] for a new connection, and ends the previous one. The queued messages
    /// are kept for the new connection.
    pub(super) fn begin(self: &Arc<Self>) -> Session {
        let mut queue = lock(&self.queue);
        queue.session += 1;
        queue.open = false;
        let number = queue.session;
        wake(queue);
        Session { outbox: self.clone(), number, pending: VecDeque::new() }
    }

    /// Allows the newest connection to send, once its handshake is complete.
    pub(super) fn open(&self) {
        let mut queue = lock(&self.queue);
        queue.open = true;
        wake(queue);
    }

    /// Whether the newest connection has completed its handshake, and may send.
    pub(super) fn is_open(&self) -> bool {
        lock(&self.queue).open
    }

    /// Drops the queued messages, and ends the [`Session`] of the current connection.
    pub(super) fn reset(&self) {
        let mut queue = lock(&self.queue);
        let session = queue.session + 1;
        let waker = queue.waker.take();
        // The old messages are freed at the end of the function, after the lock is released.
        let _dropped = mem::replace(&mut *queue, Queue { session, waker, ..Queue::default() });
        wake(queue);
    }
}

/// Takes the queued messages for one connection, in batches.
#[derive(Debug)]
pub(super) struct Session {
    outbox: Arc<Outbox>,
    number: u64,
    /// The messages that were taken from the queue, and are not yet sent.
    pending: VecDeque<Message>,
}

impl Session {
    /// The next batch for a gRPC stream; None once the session has ended.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(super) async fn batch(&mut self) -> Option<pb::Batch> {
        let count = poll_fn(|cx| self.poll_batch(cx)).await?;
        Some(convert::to_batch(self.pending.drain(..count)))
    }

    /// Passes the batch that [`Session::poll_batch`] has counted to `encode`, and drops it.
    pub(super) fn send(&mut self, count: usize, encode: impl FnOnce(Iter<'_, Message>)) {
        encode(self.pending.range(..count));
        if count == self.pending.len() {
            self.pending.clear();
        } else {
            self.pending.drain(..count);
        }
    }

    /// Waits for messages, and returns how many at the front of `pending` make the next batch. None
    /// if the session has ended. The caller must remove them before it polls again, because they no
    /// longer count towards the limit.
    pub(super) fn poll_batch(&mut self, cx: &Context<'_>) -> Poll<Option<usize>> {
        loop {
            if self.pending.is_empty() {
                let mut queue = lock(&self.outbox.queue);
                if queue.session != self.number {
                    return Poll::Ready(None);
                }
                if self.pending.capacity() > KEPT_CAPACITY {
                    self.pending.shrink_to(KEPT_CAPACITY);
                }
                if !queue.open || queue.messages.is_empty() {
                    queue.waker = Some(cx.waker().clone());
                    return Poll::Pending;
                }

                // Take the whole queue, and leave the empty buffer in its place.
                mem::swap(&mut queue.messages, &mut self.pending);
                // A lone small message needs no exact length, and no second lock.
                let is_small = |m| direct::max_len(m) + FRAMING <= self.outbox.max_batch;
                if self.pending.len() == 1 && self.pending.front().is_some_and(is_small) {
                    queue.bytes = 0;
                    queue.overflowing = false;
                    return Poll::Ready(Some(1));
                }
            }
            if let count @ 1.. = self.fill() {
                return Poll::Ready(Some(count));
            }
        }
    }

    /// Counts the pending messages that fit into one batch, and releases their bytes. If the first
    /// one is too large, drops it and returns 0.
    fn fill(&mut self) -> usize {
        let mut count = 0;
        // A batch is limited by its encoded size, and the queue by `Message::size`.
        let mut size = 0;
        let mut released = 0;
        for message in self.pending.iter().take(BATCH_MESSAGES) {
            let bytes = direct::encoded_len(message) + FRAMING;
            if count > 0 && size + bytes > self.outbox.max_batch {
                break;
            }
            count += 1;
            size += bytes;
            released += message.size();
        }

        let mut queue = lock(&self.outbox.queue);
        if queue.session == self.number {
            queue.bytes = queue.bytes.saturating_sub(released);
            queue.overflowing &= queue.bytes > 0;
        }
        drop(queue);

        // Only a single message can exceed `max_batch`, which is at most `max_message`.
        if size > self.outbox.max_message {
            self.pending.pop_front();
            self.outbox.oversized.notify_one();
            return 0;
        }
        count
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::transport::recorder;

    const LIMIT: usize = 4 << 20;

    fn append(index: u64, bytes: usize) -> Message {
        recorder::append(1, 2, index, bytes)
    }

    fn opened(outbox_bytes: usize) -> (Arc<Outbox>, Session) {
        let options = GrpcOptions {
            outbox_bytes,
            message_size: LIMIT + BATCH_SLACK,
            ..GrpcOptions::default()
        };
        let outbox = Arc::new(Outbox::new(&options));
        let session = outbox.begin();
        outbox.open();
        (outbox, session)
    }

    async fn indexes(session: &mut Session) -> Vec<u64> {
        session.batch().await.unwrap().messages.iter().map(|m| m.index).collect()
    }

    #[tokio::test]
    async fn everything_that_waits_leaves_after_the_welcome_in_one_batch_in_order() {
        let (outbox, _) = opened(1 << 20);
        let mut session = outbox.begin();
        for i in 0..5 {
            assert_eq!(outbox.push(append(i, 10)), Push::Queued);
        }
        assert!(futures::poll!(Box::pin(session.batch())).is_pending());
        outbox.open();
        assert_eq!(indexes(&mut session).await, [0, 1, 2, 3, 4]);
    }

    #[tokio::test]
    async fn large_queues_are_split_and_stay_in_order() {
        let (outbox, mut session) = opened(usize::MAX);
        for i in 0..20 {
            outbox.push(append(i, 300 << 10));
        }
        let mut seen = Vec::new();
        while seen.len() < 20 {
            let batch = session.batch().await.unwrap();
            assert!(batch.encoded_len() <= BATCH_TARGET, "{}", batch.encoded_len());
            seen.extend(batch.messages.iter().map(|m| m.index));
        }
        assert_eq!(seen, (0..20).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn a_message_over_the_limit_is_dropped_alone_and_told() {
        let (outbox, mut session) = opened(usize::MAX);
        for (i, size) in [(0, 1), (1, LIMIT), (2, LIMIT - 1000), (3, 1)] {
            outbox.push(append(i, size));
        }
        assert_eq!(indexes(&mut session).await, [0]);
        assert_eq!(indexes(&mut session).await, [2]);
        assert_eq!(indexes(&mut session).await, [3]);
        outbox.oversized.notified().await;
        assert_eq!(lock(&outbox.queue).bytes, 0, "what is dropped is released too");
    }

    #[tokio::test]
    async fn the_bound_drops_the_newest_once_told_until_it_drains() {
        let (outbox, mut session) = opened(1000);
        assert_eq!(outbox.push(append(0, 5000)), Push::Queued, "alone it fits");
        assert_eq!(outbox.push(append(1, 1)), Push::Dropped { first: true });
        assert_eq!(outbox.push(append(2, 1)), Push::Dropped { first: false });
        assert_eq!(indexes(&mut session).await, [0]);
        assert_eq!(outbox.push(append(3, 5000)), Push::Queued);
        assert_eq!(outbox.push(append(4, 1)), Push::Dropped { first: true });
    }

    #[tokio::test]
    async fn an_old_session_ends_and_takes_nothing() {
        let (outbox, mut old) = opened(1 << 20);
        let mut waiting = Box::pin(old.batch());
        assert!(futures::poll!(&mut waiting).is_pending());
        let mut new = outbox.begin();
        outbox.open();
        outbox.push(append(1, 1));
        assert!(waiting.await.is_none());
        assert_eq!(indexes(&mut new).await, [1]);
        outbox.push(append(2, 1));
        outbox.reset();
        assert!(new.batch().await.is_none());
        let mut fresh = outbox.begin();
        outbox.open();
        outbox.push(append(3, 1));
        assert_eq!(indexes(&mut fresh).await, [3], "what waited was dropped");
    }
}
