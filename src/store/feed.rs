//! The change feed: the commands that this node has applied, for subscribers in the same process.
//!
//! Recent commands are buffered in memory from the first subscription on. Invariant: a subscriber
//! receives every command in order, or a [`Missed`] error with the last index that it may lack.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use futures::stream::{self, Stream};
use tokio::sync::watch;

use super::{Command, Context};
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::types::Index;

/// Size limit of the buffer; above it, the oldest changes are evicted. Documented in
/// docs/reference.md.
const MAX_BYTES: usize = 16 << 20;
/// Memory overhead per change, in bytes.
const OVERHEAD: usize = 128;

/// A command that the Store of this node has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The command.
    pub command: Vec<u8>,
    /// The Store's reply, or the reason for its rejection.
    pub answer: Result<Vec<u8>, String>,
    /// Its position in the log, and the agreed time.
    pub context: Context,
    /// Its idempotency key, if it has one.
    pub key: Option<Vec<u8>>,
}

/// A stream of changes has a gap, for example because the subscriber was too slow or the node
/// restored a snapshot. Read the state, then subscribe again from the index of that read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "missed changes up to index {through}: read the state, then subscribe again from the index of that read"
)]
pub struct Missed {
    /// The last index that may be missing.
    pub through: Index,
}

#[derive(Debug, Default)]
struct Buffer {
    is_enabled: bool,
    /// The buffer holds every command above this index.
    begin: Index,
    applied: Index,
    changes: VecDeque<Arc<Change>>,
    bytes: usize,
}

/// Buffers applied commands, and wakes the subscribers.
#[derive(Debug)]
pub(crate) struct Feed {
    buffer: Mutex<Buffer>,
    /// Wakes the subscribers. `None` once the node has stopped.
    notify: Mutex<Option<watch::Sender<()>>>,
}

impl Default for Feed {
    fn default() -> Self {
        Self { buffer: Mutex::default(), notify: Mutex::new(Some(watch::Sender::new(()))) }
    }
}

impl Feed {
    /// Records an applied batch. `repeated` lists the positions of duplicates, which the Store did
    /// not see and subscribers do not receive.
    pub(super) fn push(
        &self,
        batch: &[Command<'_>],
        answers: &[Result<Vec<u8>>],
        repeated: &[usize],
    ) {
        let mut buffer = lock(&self.buffer);
        buffer.applied = batch.last().map_or(buffer.applied, |last| last.context.index);
        if !buffer.is_enabled {
            return;
        }
        for (position, (command, answer)) in batch.iter().zip(answers).enumerate() {
            let answer = match answer {
                Ok(answer) => Ok(answer.clone()),
                Err(Error::Rejected(reason)) => Err(reason.clone()),
                // A fatal error: the node is stopping.
                Err(_) => break,
            };
            if !repeated.contains(&position) {
                buffer.insert(Change {
                    command: command.data.to_vec(),
                    answer,
                    context: command.context,
                    key: command.key.map(<[u8]>::to_vec),
                });
            }
        }
        drop(buffer);
        self.wake();
    }

    /// Clears the buffer, because the Store has restored a snapshot at `index`.
    pub(super) fn restored(&self, index: Index) {
        let mut buffer = lock(&self.buffer);
        let is_enabled = buffer.is_enabled;
        *buffer = Buffer { is_enabled, begin: index, applied: index, ..Buffer::default() };
        drop(buffer);
        self.wake();
    }

    /// Ends all streams, because the node has stopped.
    pub(super) fn close(&self) {
        drop(lock(&self.notify).take());
    }

    fn wake(&self) {
        if let Some(notify) = &*lock(&self.notify) {
            notify.send_replace(());
        }
    }

    /// Subscribes to the commands above the index `after`.
    pub(crate) fn follow(
        self: &Arc<Self>,
        after: Index,
    ) -> impl Stream<Item = Result<Change, Missed>> + Send + Unpin + use<> {
        lock(&self.buffer).enable();
        let notify = lock(&self.notify).as_ref().map(watch::Sender::subscribe);
        let reader =
            Reader { feed: self.clone(), notify, after, next: VecDeque::new(), ended: false };
        Box::pin(stream::unfold(reader, |mut reader| async move {
            let item = reader.next().await?;
            Some((item, reader))
        }))
    }
}

impl Buffer {
    fn enable(&mut self) {
        if !self.is_enabled {
            (self.is_enabled, self.begin) = (true, self.applied);
        }
    }

    fn insert(&mut self, change: Change) {
        self.bytes += size_of(&change);
        self.changes.push_back(Arc::new(change));
        // Always keep the newest change, even if it exceeds the limit.
        while self.bytes > MAX_BYTES && self.changes.len() > 1 {
            let Some(oldest) = self.changes.pop_front() else { return };
            self.bytes -= size_of(&oldest);
            self.begin = oldest.context.index;
        }
    }

    /// Returns the changes of the first buffered log entry above `after`.
    fn entry_after(&self, after: Index) -> Result<VecDeque<Arc<Change>>, Missed> {
        if after < self.begin {
            return Err(Missed { through: self.begin });
        }
        let first = self.changes.partition_point(|change| change.context.index <= after);
        let index = self.changes.get(first).map_or(0, |change| change.context.index);
        let all = self.changes.range(first..).take_while(|change| change.context.index == index);
        Ok(all.cloned().collect())
    }
}

fn size_of(change: &Change) -> usize {
    let answer = change.answer.as_ref().map_or_else(String::len, Vec::len);
    change.command.len() + answer + change.key.as_ref().map_or(0, Vec::len) + OVERHEAD
}

struct Reader {
    feed: Arc<Feed>,
    notify: Option<watch::Receiver<()>>,
    after: Index,
    /// Changes of the current log entry that were not yet returned.
    next: VecDeque<Arc<Change>>,
    ended: bool,
}

impl Reader {
    async fn next(&mut self) -> Option<Result<Change, Missed>> {
        while !self.ended {
            if let Some(change) = self.next.pop_front() {
                self.after = change.context.index;
                return Some(Ok(Arc::unwrap_or_clone(change)));
            }
            if let Some(notify) = &mut self.notify {
                notify.mark_unchanged();
            }
            match lock(&self.feed.buffer).entry_after(self.after) {
                Ok(entry) => self.next = entry,
                Err(missed) => {
                    self.ended = true;
                    return Some(Err(missed));
                }
            }
            if self.next.is_empty() {
                let notify = self.notify.as_mut()?;
                notify.changed().await.ok()?;
            }
        }
        None
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use std::time::SystemTime;

    use futures::{FutureExt, StreamExt};

    /// Entries of two commands each.
    fn push(feed: &Feed, indices: std::ops::RangeInclusive<Index>, size: usize) {
        let data = vec![7; size];
        let command = |index| Command::new(&data, Context::new(index, SystemTime::UNIX_EPOCH));
        let batch: Vec<_> = indices.flat_map(|index| [command(index), command(index)]).collect();
        let answers: Vec<_> = batch.iter().map(|_| Ok(vec![1])).collect();
        feed.push(&batch, &answers, &[]);
    }

    #[tokio::test]
    async fn changes_come_in_order_from_the_wanted_index_to_the_end() {
        let feed = Arc::new(Feed::default());
        push(&feed, 1..=3, 1);
        let (early, late) = (feed.follow(3), feed.follow(2));
        push(&feed, 4..=5, 1);
        let middle = feed.follow(4);
        let command = Command::new(b"no", Context::new(6, SystemTime::UNIX_EPOCH)).with_key(b"key");
        feed.push(&[command; 2], &[Err(Error::rejected("why")), Ok(Vec::new())], &[1]);
        feed.close();
        let index = |change: Result<Change, Missed>| change.unwrap().context.index;
        assert_eq!(early.map(index).collect::<Vec<_>>().await, [4, 4, 5, 5, 6]);
        let changes: Vec<_> = middle.collect().await;
        let last = changes.last().unwrap().as_ref().unwrap();
        assert_eq!(last.answer, Err("why".to_owned()));
        assert_eq!(last.key.as_deref(), Some(&b"key"[..]));
        assert_eq!(late.collect::<Vec<_>>().await, [Err(Missed { through: 3 })]);
    }

    #[tokio::test]
    async fn a_slow_subscriber_learns_what_it_missed() {
        let feed = Arc::new(Feed::default());
        let mut reader = feed.follow(0);
        assert!(reader.next().now_or_never().is_none(), "nothing was applied yet");
        push(&feed, 1..=1, 1);
        assert_eq!(reader.next().await.unwrap().unwrap().context.index, 1);
        push(&feed, 2..=12, 1 << 20);
        assert!(lock(&feed.buffer).bytes <= MAX_BYTES);
        assert!(reader.next().await.unwrap().is_ok(), "the rest of the entry was taken before");
        let missed = reader.next().await.unwrap().unwrap_err();
        assert!(missed.through >= 4, "{missed}");
        assert!(reader.next().await.is_none());
        let mut reader = feed.follow(missed.through);
        assert_eq!(reader.next().await.unwrap().unwrap().context.index, missed.through + 1);
        feed.restored(20);
        let rest: Vec<_> = reader.collect().await;
        assert_eq!(rest.last(), Some(&Err(Missed { through: 20 })));
    }
}
