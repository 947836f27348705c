//! Streams the commands that this node has applied to a subscriber, from a position that the
//! subscriber names.
//!
//! The *feed* (`store::feed`) is a buffer of the recent changes. A *record* is one of them: a
//! command, or a *wake*, which is the run of a timer of the state machine. A `Cursor` is a position
//! between two records. A subscriber gets every record after its position, or else `Missed`. This
//! file adds two things that the buffer cannot decide alone:
//!
//! - A position may lie beyond the cluster's log, because it comes from another cluster. If a
//!   subscriber asks for the changes after index 900 while the log ends at 50, it would silently
//!   skip the entries 51 to 900. So a position that this node has not reached is checked with a
//!   *barrier*, a linearizable read without a query.
//! - The buffer may begin after the position, for example after a restart or a snapshot. If the
//!   position is 100 and the buffer begins after 103, the entries 101 to 103 are a *gap*. If the
//!   node knows that none of them has a command, nothing was missed, and the stream continues.
//!
//! Programs call `Mailbox::changes`. The typed handles and the service for clients call `records`,
//! and the subscribers of a group call `poll_changes`.

use std::future::ready;

use futures::stream::{self, Stream, StreamExt, TryStreamExt};

use super::Mailbox;
use crate::call::reply::Waiter;
use crate::call::retry::Retry;
use crate::consensus::node::event::{Applied, Event, FeedEvent, Freshness};
use crate::error::Result;
use crate::store::cursor::{Cursor, Date};
#[cfg(feature = "groups")]
use crate::store::feed::batch;
use crate::store::feed::{Change, Missed, Record};
use crate::types::Index;

impl Mailbox {
    /// The commands that the Store of this node applies above this log index, in order: for a cache
    /// or a change feed in your program. [`Answer::index`](crate::Answer::index) of a read is the
    /// index to begin with. To resume after a restart, store and pass its [`Mailbox::cursor`].
    ///
    /// The last 16 MiB are kept from the first call of this method or of
    /// [`Mailbox::keep_changes`] on. A subscriber that reads more slowly, or asks for older
    /// commands, gets [`Missed`] as the last item. The same happens after a restored snapshot or
    /// backup, and if the cluster has not reached `after`, which is then an index of another
    /// cluster. The stream ends with the node. While this replica is
    /// [isolated](crate::Checks::isolate_minority), it waits.
    ///
    /// A command that came again with its [key](Mailbox::propose_once) is left out. Only a Store
    /// of bytes that remembers the answers itself lets it appear again. For a typed state, use
    /// `Handle::changes`, which also shows the wakes.
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<Change, Missed>> + Send + Unpin + use<P> {
        self.records(after.into()).try_filter(|record| ready(!record.is_wake)).map_ok(|r| r.change)
    }

    /// The position after the entry with this index, such as that of a read. Unlike for the index,
    /// a feed reports [`Missed`] for it after a disaster recovery, and in a later group of the same
    /// name.
    pub fn cursor(&self, index: Index) -> Cursor {
        Cursor::in_group(self.replica.group_id, index, self.date())
    }

    /// The date for the cursors of the entries that this replica has applied (R81).
    pub(crate) fn date(&self) -> Date {
        Date::of(self.replica.status.borrow().term)
    }

    /// Keeps the last 16 MiB of changes from now on, although nobody has subscribed yet. Call it
    /// before the node starts, so that a consumer can resume on this node, and misses nothing
    /// between its read and its subscription.
    ///
    /// On the Mailbox of a node with many groups it covers all of them, and they share the 16 MiB.
    pub fn keep_changes(&self) {
        #[cfg(feature = "groups")]
        if self.replica.is_catalogue() {
            self.replica.feed.enable_groups();
        }
        self.replica.feed.enable();
    }

    /// The commands and wakes after a position, as bytes. The only item is `Missed` if the position
    /// belongs to another group, or if the barrier shows that the cluster has not reached it.
    pub(crate) fn records(
        &self,
        after: Cursor,
    ) -> impl Stream<Item = Result<Record, Missed>> + Send + Unpin + use<> {
        let mut changes = self.follow(after).fuse();
        let mailbox = self.clone();
        #[cfg(feature = "groups")]
        let is_foreign = after.is_foreign_to(self.replica.group_id);
        let after = after.index();

        // Start the read barrier now, not at the first poll. It detects an `after` that the cluster
        // has not reached, and by the first poll the log may have grown past `after`.
        let commit = self.replica.status.borrow().commit;
        let is_reached = after <= commit || self.replica.feed.has_reached(after);
        let barrier = (!is_reached).then(|| self.post_barrier());

        // Wait for the first change and for the barrier at the same time. A change that arrives
        // first is returned at once, and the barrier is then dropped.
        let checked = async move {
            #[cfg(feature = "groups")]
            if is_foreign {
                return stream::iter([Err(Missed { through: commit })]).left_stream();
            }
            // This gives the index of the barrier if that is below `after`. It gives None if there
            // is no barrier, if the barrier has reached `after`, or if it has failed. `select!`
            // then disables this branch, and waits only for the first change.
            let unreached =
                async { mailbox.reached(barrier?).await.filter(|index| *index < after) };
            let first = tokio::select! {
                biased;
                Some(through) = unreached => {
                    return stream::iter([Err(Missed { through })]).left_stream();
                }
                first = changes.next() => first,
            };
            stream::iter(first).chain(changes).right_stream()
        };
        Box::pin(stream::once(checked).flatten())
    }

    /// Streams the records of the feed after a position. If the feed reports a gap whose entries
    /// have no commands, the stream continues after the gap. Any other `Missed` is passed on.
    fn follow(
        &self,
        after: Cursor,
    ) -> impl Stream<Item = Result<Record, Missed>> + Send + Unpin + use<> {
        // The stream only holds the watcher. While a watcher exists, the replica asks its leader to
        // announce each commit at once (R64).
        let watcher = self.replica.inbox.watcher();
        let state = (self.clone(), watcher, self.replica.feed.records(after), after);
        Box::pin(stream::unfold(state, |(mailbox, watcher, mut records, mut after)| async move {
            loop {
                match records.next().await? {
                    Err(Missed { through }) if mailbox.is_empty_gap(after, through).await => {
                        after = after.moved_to(through);
                        records = mailbox.replica.feed.records(after);
                    }
                    item => {
                        after = item.as_ref().map_or(after, |record| record.position);
                        return Some((item, (mailbox, watcher, records, after)));
                    }
                }
            }
        }))
    }

    /// Returns the next changes as one batch, with the position from which the next poll continues.
    /// If no change comes within an election timeout, the batch is empty. The call wakes no
    /// sleeping group.
    ///
    /// # Errors
    /// `NoLeader` if no change has come and this replica knows no leader, because it may then be
    /// cut off from new changes. `Missed`; `ShuttingDown`.
    #[cfg(feature = "groups")]
    pub(crate) async fn poll_changes(
        &self,
        after: Cursor,
    ) -> Result<batch::Batch, crate::store::feed::ChangesError> {
        use crate::call::reply::clock;
        use crate::error::Error;
        use futures::FutureExt;

        let mut records = self.records(after);
        let wait = self.replica.config.election_timeout();
        let Some(first) = clock::timeout(wait, records.next()).await else {
            if !self.replica.status.borrow().has_leader() {
                return Err(Error::NoLeader.into());
            }
            return Ok(batch::Batch::of(Vec::new(), self.skip_idle_entries(after).await));
        };

        // The first `?` is for the end of the stream, and the second one for `Missed`.
        let first = first.ok_or(Error::ShuttingDown)??;
        let mut position = first.position;
        let mut bytes = first.size();
        let mut changes = vec![first.into()];
        // Add the records that are ready without waiting. A record that exceeds the limit, or an
        // error, is left to the next poll, which starts again at `position`.
        while let Some(Some(Ok(record))) = records.next().now_or_never() {
            bytes += record.size();
            if bytes > batch::BATCH_BYTES {
                break;
            }
            position = record.position;
            changes.push(record.into());
        }
        Ok(batch::Batch::of(changes, position))
    }

    /// Advances the position of an idle subscriber to the applied index, if no change lies between
    /// the two. Otherwise it returns the position unchanged.
    ///
    /// This keeps the position usable on other members: a new member has no records from before its
    /// snapshot, and could not serve an older position.
    ///
    /// The feed is asked directly. A pending stream of `Mailbox::records` does not prove that there
    /// is no change, because the stream may be waiting for `is_empty_gap`.
    #[cfg(any(feature = "client", feature = "groups"))]
    pub(crate) async fn skip_idle_entries(&self, position: Cursor) -> Cursor {
        // Read the applied index first. The feed, which is read later, then holds every change up
        // to that index.
        let applied = self.replica.status.borrow().applied;
        let mut after = position;
        while applied > position.index() {
            match self.replica.feed.has_changes(after) {
                Ok(false) => return self.cursor(applied),
                Err(Missed { through }) if self.is_empty_gap(after, through).await => {
                    after = after.moved_to(through);
                }
                Ok(true) | Err(_) => break,
            }
        }
        position
    }

    /// Asks the node whether it is certain that the entries after `after`, up to `through`, have no
    /// commands. An entry that the position lies within counts as part of the gap.
    ///
    /// The result is also false if the node does not answer. The subscriber then gets `Missed` and
    /// starts over, which is safe.
    async fn is_empty_gap(&self, after: Cursor, through: Index) -> bool {
        let ask = |reply| {
            Event::Feed(FeedEvent::HasNoCommands { after: after.whole_entries(), through, reply })
        };
        after.index() < through && matches!(self.ask(ask).await, Ok(true))
    }

    /// Posts a linearizable read without a query. Its answer is an index that the cluster has
    /// reached.
    fn post_barrier(&self) -> Result<Waiter<Applied>> {
        self.post_read(None, Freshness::Linearizable, self.timeout)
    }

    /// Waits for the barrier, and returns its index. Every index that the cluster has given to a
    /// caller before the barrier is at most that index. After a retryable error, a new barrier is
    /// posted. None after any other error, as when the node has stopped.
    async fn reached(&self, mut barrier: Result<Waiter<Applied>>) -> Option<Index> {
        let mut retry = Retry::on_any_executor(self.replica.config.heartbeat);
        loop {
            match async { barrier?.wait(self.timeout).await }.await {
                Ok(applied) => return Some(applied.index),
                Err(error) if error.is_retryable() => {}
                Err(_) => return None,
            }
            retry.wait().await;
            barrier = self.post_barrier();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::runtime::driver::replica_handle::ReplicaHandle;
    use crate::runtime::driver::tests::membership;

    #[tokio::test]
    async fn r64_a_replica_is_watched_until_its_last_stream_is_dropped() {
        let replica = ReplicaHandle::for_tests(Config::default()).joined(membership(1, &[1, 2]));
        let mailbox = Mailbox::new(replica.clone());
        let first = mailbox.changes(0);
        drop(mailbox.changes(0));
        assert!(matches!(
            replica.posted().completions[..],
            [Event::Feed(FeedEvent::Watched(true))]
        ));
        drop(first);
        assert!(matches!(
            replica.posted().completions[..],
            [Event::Feed(FeedEvent::Watched(false))]
        ));
    }
}
