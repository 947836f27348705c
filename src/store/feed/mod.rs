//! The change feed: the commands and wakes that this node has applied, for subscribers.
//!
//! Recent changes are buffered in memory once the feed is enabled. Invariant: a subscriber receives
//! every change in order, or a [`Missed`] error with the last index that it may lack.
//!
//! A *change* is an applied command, or a *wake*: the call of a typed state at its deadline. A
//! *position* is a `Cursor`, which lies between two changes. `IdempotentStore` calls `push` after
//! each batch, and each subscriber reads the buffer at its own position. A *recovery* recreates a
//! cluster from one member, so it can lose entries and use their indices again under a later term.

#[cfg(any(feature = "client", feature = "groups"))]
pub(crate) mod batch;
mod block;
#[cfg(feature = "groups")]
mod budget;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use futures::stream::{self, Stream};
use tokio::sync::Notify;
use tokio::task::coop::cooperative;

use super::cursor::Cursor;
use super::journal::Journal;
use super::{Command, Context};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::types::{Index, Term};
use block::{Block, Borrowed};

/// Size limit of the buffer; above it, the oldest changes are evicted. It also holds for all groups
/// of a node together. Documented in docs/watching.md.
const MAX_BYTES: usize = 16 << 20;

/// A command that the Store of this node has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The command.
    pub command: Vec<u8>,
    /// The Store's reply, or the reason for its rejection.
    pub answer: Result<Vec<u8>, String>,
    /// Its position in the log, the agreed time and the agreed version of the program.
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

/// Why a stream of changes ends that follows them from one replica to the next.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ChangesError {
    /// No reachable replica has all changes after the position. Query the state, and continue from
    /// the index of that answer.
    #[error(transparent)]
    Missed(#[from] Missed),
    /// No replica has served the stream for the handle's timeout, the node or the group is gone, or
    /// this program cannot decode a change. Nothing is lost yet: continue from the position of the
    /// last change.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// An item of the feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// For a wake, the command is empty.
    pub(crate) change: Change,
    pub(crate) is_wake: bool,
    /// The position after it. For the last change of an entry, that is the end of the entry, so a
    /// node whose buffer begins there can resume from it.
    pub(crate) position: Cursor,
}

impl Record {
    /// Whether an error in place of the reply only means that the reply cannot be encoded. That is
    /// the only error of a wake, because a refused wake is no change.
    #[cfg(feature = "typed")]
    pub(crate) fn has_lost_reply(&self) -> bool {
        let is_lost =
            |reason: &String| self.is_wake || crate::error::legacy::is_unencodable_reply(reason);
        self.change.answer.as_ref().is_err_and(is_lost)
    }
}

#[derive(Debug)]
struct Buffer {
    is_enabled: bool,
    /// The replica is isolated, because its state differs from the others. Subscribers then get no
    /// further block. A subscriber still finishes the block that it has begun to read.
    is_held: bool,
    /// The node has stopped, so a subscriber that has read all changes ends.
    is_closed: bool,
    /// The buffer holds every change after this position.
    begin: Cursor,
    /// The term in which the last recovery has continued the log, or 0.
    recovered_in: Term,
    /// The date of new cursors, which in a hosted group may be below the term of its restore.
    date: Term,
    blocks: VecDeque<Arc<Block>>,
    bytes: usize,
}

/// Buffers applied commands, and wakes the subscribers.
#[derive(Debug)]
pub(crate) struct Feed {
    buffer: Mutex<Buffer>,
    /// Wakes the subscribers in the order in which they began to wait, so that a simulated test
    /// repeats its history.
    changed: Notify,
    #[cfg(feature = "groups")]
    share: budget::Share,
}

impl Default for Feed {
    fn default() -> Self {
        let buffer = Mutex::new(Buffer {
            is_enabled: false,
            is_held: false,
            is_closed: false,
            begin: 0.into(),
            recovered_in: 0,
            date: Term::MAX,
            blocks: VecDeque::new(),
            bytes: 0,
        });
        Self {
            buffer,
            changed: Notify::new(),
            #[cfg(feature = "groups")]
            share: budget::Share::default(),
        }
    }
}

impl Feed {
    /// Records the whole entries of an applied batch. `left_out` lists, in order, the positions of
    /// the commands that the Store did not see.
    pub(super) fn push(
        &self,
        batch: &[Command<'_>],
        answers: &[Result<Vec<u8>>],
        left_out: &[usize],
        journal: &Journal,
    ) {
        let (Some(first), Some(last)) = (batch.first(), batch.last()) else { return };
        let indices = first.context.index..=last.context.index;
        let wakes = journal.wakes.iter().filter(|(context, _)| indices.contains(&context.index));
        // A no-op is no change, and neither is a command that was skipped or answered from its key.
        let applied = batch.iter().zip(answers).enumerate().filter(|(at, (command, _))| {
            !command.is_no_op
                && left_out.binary_search(at).is_err()
                && journal.repeats.binary_search(&command.context.token()).is_err()
        });
        let mut applied = applied.map(|(_, applied)| applied);

        let mut buffer = lock(&self.buffer);
        #[cfg(feature = "groups")]
        if self.share.keeps_all() {
            buffer.is_enabled = true;
        }
        if !buffer.is_enabled {
            // Nothing is kept. The position still moves, so that a later subscriber learns of the
            // gap.
            let command = applied.next_back().map(|(command, _)| command.context.token());
            // The later of the last command and the last wake. `None` is less than any token.
            let last = command.max(wakes.map(|(context, _)| context.token()).max());
            buffer.begin = last.map_or(buffer.begin, |last| Cursor::after(last).end_of_entry());
            return;
        }

        let wakes = wakes.map(|(context, answer)| {
            let answer = answer.as_deref().map_err(String::as_str);
            Borrowed { context, command: None, key: None, answer }
        });
        let commands = applied.map_while(|(&Command { ref context, data, key, .. }, answer)| {
            let answer = match answer {
                Ok(answer) => Ok(&answer[..]),
                Err(Error::Rejected(reason)) => Err(&reason[..]),
                // A fatal error: the node is stopping.
                Err(_) => return None,
            };
            Some(Borrowed { context, command: Some(data), key, answer })
        });

        // A wake comes before the commands of its entry.
        let mut changes = Vec::with_capacity(batch.len());
        changes.extend(commands);
        for wake in wakes {
            let at = changes.partition_point(|c| c.context.index < wake.context.index);
            changes.insert(at, wake);
        }

        let _bytes = buffer.append(&changes);
        drop(buffer);
        self.wake();
        #[cfg(feature = "groups")]
        self.share.charge(last.context.index, _bytes);
    }

    /// Clears the buffer, because the Store has restored a snapshot at `index`.
    pub(super) fn restored(&self, index: Index) {
        let mut buffer = lock(&self.buffer);
        *buffer = Buffer { begin: index.into(), blocks: VecDeque::new(), bytes: 0, ..*buffer };
        drop(buffer);
        self.wake();
    }

    /// Withholds the changes from the subscribers while the replica is isolated, or releases them.
    /// They are buffered either way.
    pub(crate) fn hold(&self, is_held: bool) {
        let was_held = std::mem::replace(&mut lock(&self.buffer).is_held, is_held);
        if was_held != is_held {
            self.wake();
        }
    }

    /// Refuses the positions from before the recovery that has continued the log in this term (R81).
    /// Call it before the Store applies an entry.
    pub(crate) fn recovered_in(&self, term: Term) {
        lock(&self.buffer).recovered_in = term;
        self.wake();
    }

    /// Accepts the cursors that the catalogue gives this date, also after a restore in a later term.
    #[cfg(feature = "groups")]
    pub(crate) fn dated(&self, date: Term) {
        lock(&self.buffer).date = date;
    }

    /// Buffers changes from now on.
    pub(crate) fn enable(&self) {
        lock(&self.buffer).is_enabled = true;
    }

    /// Whether the Store has applied a change at this index, or a later one.
    pub(crate) fn has_reached(&self, index: Index) -> bool {
        let buffer = lock(&self.buffer);
        buffer.blocks.back().map_or(buffer.begin, |block| block.end).index() >= index
    }

    /// Whether there is a change after the position.
    #[cfg(any(feature = "client", feature = "groups"))]
    pub(crate) fn has_changes(&self, after: Cursor) -> Result<bool, Missed> {
        lock(&self.buffer).first_after(after).map(|first| first.is_some())
    }

    /// Ends all streams, because the node has stopped.
    pub(super) fn close(&self) {
        lock(&self.buffer).is_closed = true;
        self.wake();
    }

    fn wake(&self) {
        self.changed.notify_waiters();
    }

    /// Subscribes to the changes after a position.
    pub(crate) fn records(
        self: &Arc<Self>,
        after: Cursor,
    ) -> impl Stream<Item = Result<Record, Missed>> + Send + Unpin + use<> {
        self.enable();
        let reader = Reader { feed: self.clone(), after, next: None, ended: false };
        Box::pin(stream::unfold(reader, |mut reader| async move {
            let item = reader.next().await?;
            Some((item, reader))
        }))
    }

    /// Subscribes to the commands above the index `after`.
    #[cfg(test)]
    pub(crate) fn follow(
        self: &Arc<Self>,
        after: Index,
    ) -> impl Stream<Item = Result<Change, Missed>> + Send + Unpin + use<> {
        futures::TryStreamExt::map_ok(self.records(after.into()), |record| record.change)
    }
}

impl Buffer {
    /// Adds the changes of whole entries, and returns their size.
    fn append(&mut self, changes: &[Borrowed<'_>]) -> usize {
        let mut size = 0;
        for mut entry in changes.chunk_by(|a, b| a.context.index == b.context.index) {
            while let Some(block) = Block::take(&mut entry) {
                size += block.size();
                self.insert(block);
            }
        }
        size
    }

    fn insert(&mut self, block: Block) {
        // If an earlier run has applied a part of an entry, the buffer begins after that entry, and
        // the rest of its changes are ignored.
        if block.end <= self.begin {
            return;
        }
        self.bytes += block.size();
        self.blocks.push_back(Arc::new(block));
        // Always keep the newest change, even if it exceeds the limit.
        while self.bytes > MAX_BYTES && self.blocks.len() > 1 {
            self.evict();
        }
    }

    fn evict(&mut self) {
        let Some(oldest) = self.blocks.pop_front() else { return };
        self.bytes -= oldest.size();
        self.begin = oldest.end;
    }

    /// As [`Buffer::first_after`], but returns no change while the changes are withheld.
    fn next_after(&self, after: Cursor) -> Result<Option<Place>, Missed> {
        self.first_after(after).map(|first| first.filter(|_| !self.is_held))
    }

    /// The first change after the position, if there is one yet. Fails if changes may be missing in
    /// between, or if the position is not one of this log.
    fn first_after(&self, after: Cursor) -> Result<Option<Place>, Missed> {
        if after < self.begin {
            return Err(Missed { through: self.begin.index() });
        }

        let before = self.blocks.partition_point(|block| block.end <= after);
        let first = self.blocks.get(before).map(|block| (block.clone(), block.count_before(after)));

        // The positions on both sides of `after` show whether a recovery has lost its entry.
        let previous = match &first {
            Some((block, at @ 1..)) => block.position(at - 1),
            _ => before.checked_sub(1).map_or(self.begin, |last| self.blocks[last].end),
        };
        // A position from before a recovery counts only if this log has its very change (R81).
        if after.is_older_than(self.recovered_in.min(self.date)) && !after.is_same_change(previous)
        {
            return Err(Missed { through: after.index() });
        }
        // The rest finds what a recovery has lost that an earlier release has made, and not recorded.
        let next = first.as_ref().map(|(block, at)| block.position(*at));
        if [Some(previous), next].into_iter().flatten().any(|p| p.conflicts_with(after)) {
            return Err(Missed { through: after.index() });
        }
        // A position with a term comes from a change, so its entry had one. If the buffer has a
        // later change and none of that entry, a recovery has lost the entry.
        if after.has_term() && previous.index() < after.index() && next.is_some() {
            return Err(Missed { through: after.index() });
        }
        Ok(first)
    }
}

/// A block, and the number of a change in it.
type Place = (Arc<Block>, usize);

/// The state of one subscriber.
struct Reader {
    feed: Arc<Feed>,
    after: Cursor,
    /// The next change, unless it is beyond the end of its block.
    next: Option<Place>,
    ended: bool,
}

impl Reader {
    async fn next(&mut self) -> Option<Result<Record, Missed>> {
        while !self.ended {
            if let Some((block, at)) = &mut self.next
                && let Some(record) = block.record(*at)
            {
                self.after = record.position;
                *at += 1;
                return Some(Ok(record));
            }

            // Created before the buffer is read, so that a later change ends the wait below.
            let changed = self.feed.changed.notified();
            let (next, is_closed) = {
                let buffer = lock(&self.feed.buffer);
                (buffer.next_after(self.after), buffer.is_closed)
            };
            match next {
                Ok(next) => self.next = next,
                Err(missed) => {
                    self.ended = true;
                    return Some(Err(missed));
                }
            }

            match self.next {
                Some(_) => {}
                None if is_closed => self.ended = true,
                None => cooperative(changed).await,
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
    pub(super) fn push(feed: &Feed, indices: std::ops::RangeInclusive<Index>, size: usize) {
        let data = vec![7; size];
        let command =
            |index, offset| Command::new(&data, Context { offset, ..Context::at(index, 1, 0) });
        let batch: Vec<_> =
            indices.flat_map(|index| [command(index, 1), command(index, 2)]).collect();
        let answers: Vec<_> = batch.iter().map(|_| Ok(vec![1])).collect();
        feed.push(&batch, &answers, &[], Journal::NONE);
    }

    #[tokio::test]
    async fn changes_come_in_order_from_the_wanted_index_to_the_end() {
        let feed = Arc::new(Feed::default());
        push(&feed, 1..=3, 1);
        let (early, late) = (feed.follow(3), feed.follow(2));
        push(&feed, 4..=5, 1);
        let middle = feed.follow(4);
        let command = Command::new(b"no", Context::new(6, SystemTime::UNIX_EPOCH)).with_key(b"key");
        feed.push(
            &[command; 2],
            &[Err(Error::rejected("why")), Ok(Vec::new())],
            &[1],
            Journal::NONE,
        );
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
    async fn a_subscriber_resumes_after_any_change_of_a_block() {
        let feed = Arc::new(Feed::default());
        feed.enable();
        for (index, size) in (1..).zip([0, 20_000, 40_000, 1]) {
            push(&feed, index..=index, size);
        }
        feed.close();
        let after = |position| feed.records(position).map(Result::unwrap).collect::<Vec<_>>();
        let all = after(0.into()).await;
        let whole: Vec<_> = all.iter().map(|record| record.position.whole_entries()).collect();
        assert_eq!(whole, [0, 1, 1, 2, 2, 3, 3, 4]);
        for (seen, record) in (1..).zip(&all) {
            assert_eq!(after(record.position).await, all[seen..]);
        }
    }

    #[tokio::test]
    async fn r81_a_position_from_before_a_recovery_resumes_only_at_a_change_that_has_survived() {
        use crate::store::cursor::Date;

        let feed = Arc::new(Feed::default());
        feed.enable();
        feed.recovered_in(9);
        push(&feed, 1..=2, 1);
        let change = |index, term| Cursor::after(Context::at(index, term, 0).token());
        let dated = |index, term| Cursor::in_group(0, index, Date(term));
        let is_missed =
            |after| matches!(feed.records(after).next().now_or_never(), Some(Some(Err(_))));
        for (after, expected) in [
            (change(2, 1), false),
            (change(2, 1).end_of_entry(), false),
            (change(2, 2), true),
            (change(3, 1), true),
            (dated(2, 8), true),
            (dated(2, 9), false),
            (2.into(), false),
        ] {
            assert_eq!(is_missed(after), expected, "{after}");
        }

        // The buffer no longer shows which entry has the index, and a gap must not hide the age.
        feed.restored(5);
        assert!(is_missed(change(5, 1).end_of_entry()) && is_missed(change(4, 1).moved_to(5)));
        assert!(!is_missed(change(5, 9).end_of_entry()) && !is_missed(change(4, 9).moved_to(5)));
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
