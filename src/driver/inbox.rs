//! The event loop's only door: a vector per class, swapped out whole, woken once (R13).
//!
//! Invariants:
//! - posting never blocks and never awaits;
//! - completions are never dropped: they free resources;
//! - messages of peers are bounded by bytes; above the bound they are dropped, raft sends again;
//! - requests are bounded by the permits that they carry.

use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use crate::lock::lock;
use crate::node::event::Event;
use crate::types::{Index, Message, RaftId};

/// Bytes of peers' messages that may wait for the loop.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// How often the loop lets callers go first before a turn, at most.
const GATHERINGS: usize = 4;
/// After this time it does not do so again, because messages and ticks wait meanwhile.
const GATHER_FOR: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(crate) struct Inbox {
    classes: Mutex<Classes>,
    wake: Notify,
    replayed: AtomicBool,
}

/// How the loop is told to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stop {
    /// Once nothing is in flight, or a deadline has passed.
    Drain,
    /// At once.
    Now,
}

/// Everything that was posted since the last turn, by class.
#[derive(Debug, Default)]
pub(crate) struct Classes {
    pub(crate) stop: Option<Stop>,
    pub(crate) completions: Vec<Event>,
    pub(crate) messages: Vec<(RaftId, Message)>,
    pub(crate) requests: Vec<Event>,
    message_bytes: usize,
    closed: bool,
    /// Something is there that the loop must be awake for.
    news: bool,
}

impl Inbox {
    /// Posts something that was done.
    pub(crate) fn complete(&self, event: Event) {
        self.post(|c| c.completions.push(event));
    }

    /// Tells what the Store has applied. Does not wake the loop, which learns of it on its next
    /// turn, at the tick at the latest: a wake-up for every batch would cost more than it tells.
    /// During the replay after a start it does wake the loop, because commands wait for that.
    pub(crate) fn applied(&self, index: Index) {
        match self.replayed.load(Ordering::Relaxed) {
            true => self.lock().completions.push(Event::Applied { index }),
            false => self.complete(Event::Applied { index }),
        }
    }

    /// The node has replayed its log.
    pub(crate) fn end_replay(&self) {
        if !self.replayed.load(Ordering::Relaxed) {
            self.replayed.store(true, Ordering::Relaxed);
        }
    }

    /// Posts messages of an admitted peer; false when the bound dropped them.
    pub(crate) fn deliver(&self, from: RaftId, messages: Vec<Message>) -> bool {
        let bytes: usize = messages.iter().map(Message::size).sum();
        self.post(|c| {
            let fits = c.messages.is_empty() || c.message_bytes + bytes <= MAX_MESSAGE_BYTES;
            if fits {
                c.message_bytes += bytes;
                c.messages.extend(messages.into_iter().map(|m| (from, m)));
            }
            fits
        })
    }

    /// Posts a caller's request. After [`Inbox::close`] it is dropped, which answers its caller.
    pub(crate) fn request(&self, event: Event) {
        let refused = self.post(|c| {
            if c.closed {
                return Some(event);
            }
            c.requests.push(event);
            None
        });
        drop(refused);
    }

    /// Refuses further requests; those that wait are dropped, which answers their callers.
    pub(crate) fn close(&self) {
        let dropped = self.post(|c| {
            c.closed = true;
            mem::take(&mut c.requests)
        });
        drop(dropped);
    }

    /// Tells the loop to end; the more urgent order wins.
    pub(crate) fn stop(&self, how: Stop) {
        self.post(|c| c.stop = c.stop.max(Some(how)));
    }

    /// The loop's only await: until something is there or the deadline has come. When there is work
    /// already (`busy`: the loop kept some), the other tasks of the runtime get one turn, so that
    /// every ready socket is served before the loop runs again.
    pub(crate) async fn turn(&self, deadline: impl Future<Output = ()>, busy: bool) {
        if busy || self.lock().news {
            tokio::task::yield_now().await;
            return;
        }
        tokio::select! {
            biased;
            () = self.wait() => {}
            () = deadline => {}
        }
    }

    /// Lets the other tasks of the runtime run while they bring more requests. tokio runs a task right after the one
    /// that has woken it, so without this each batch would hold one request.
    pub(crate) async fn gather(&self) {
        let (mut seen, began) = (0, Instant::now());
        for _ in 0..GATHERINGS {
            let count = self.lock().requests.len();
            if mem::replace(&mut seen, count) == count || began.elapsed() > GATHER_FOR {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    async fn wait(&self) {
        loop {
            let woken = self.wake.notified();
            if self.lock().news {
                return;
            }
            woken.await;
        }
    }

    /// Takes everything, leaving the emptied vectors of `into` behind for the next round.
    pub(crate) fn take(&self, into: &mut Classes) {
        let mut c = self.lock();
        into.stop = c.stop.take();
        mem::swap(&mut c.completions, &mut into.completions);
        mem::swap(&mut c.messages, &mut into.messages);
        mem::swap(&mut c.requests, &mut into.requests);
        c.message_bytes = 0;
        c.news = false;
    }

    fn post<R>(&self, put: impl FnOnce(&mut Classes) -> R) -> R {
        let mut c = self.lock();
        let result = put(&mut c);
        let asleep = !mem::replace(&mut c.news, true);
        drop(c);
        if asleep {
            self.wake.notify_one();
        }
        result
    }

    fn lock(&self) -> MutexGuard<'_, Classes> {
        lock(&self.classes)
    }
}
