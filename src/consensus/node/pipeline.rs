//! The write pipeline: tracks each Ready from the moment it is taken until it is durable.
//!
//! The node never waits for the disk, so several batches can be pending. [`Pipeline::push`] keeps the
//! messages that depend on a batch, such as votes and acknowledgements, which raft-rs calls
//! *persisted messages*. [`Pipeline::persisted`] returns them when the log writer reports the batch.
//!
//! Invariants (R2):
//! - The persisted messages of a Ready are sent only after its own batch *and all earlier ones* are
//!   durable, even if the Ready itself wrote nothing.
//! - While a batch that changes the term or the vote is not durable, no message is sent (H6).
//! - Batches become durable in the order of their numbers.
//! - While a later batch that replaces an entry is pending, the entry does not count as durable:
//!   the disk will drop it, even if the same entry is written again (H16).

use std::collections::VecDeque;

use crate::base::zoo::{self, Bug};
use crate::types::{Index, Message, SnapshotMeta, eraftpb::MessageType};

/// Any disk is expected to write and sync this many bytes within a heartbeat interval. A larger
/// write may take longer.
const AT_ONCE: u64 = 256 << 10;

/// A log write that is not durable yet. It comes from a raft-rs Ready, or from the node itself.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// The number of the batch; `Effect::Persist` and `Event::Persisted` carry it.
    pub(super) number: u64,
    /// The number of the Ready that the batch came from; 0: it came from no Ready.
    pub(super) ready: u64,
    /// Whether the batch writes anything.
    pub(super) writes: bool,
    /// The first entry that the batch writes; 0: it replaces the whole log by a snapshot.
    pub(super) first: Option<Index>,
    /// Whether the batch changes the term or the vote, or installs a snapshot.
    pub(super) vote: bool,
    /// The tick at which the batch was queued.
    pub(super) tick: u64,
    /// The value of `Pipeline::finished` when the batch was queued, so that the speed of the disk
    /// since then can be measured. [`Pipeline::push`] sets it.
    pub(super) behind: u64,
    /// The size of the entries in the batch, in bytes.
    pub(super) bytes: u64,
    /// Messages that are sent once the batch is durable.
    pub(super) messages: Vec<Message>,
    /// The snapshot that the batch installs.
    pub(super) install: Option<Box<SnapshotMeta>>,
    /// The snapshot of this node's Store that the batch records in the log.
    pub(super) built: Option<Box<SnapshotMeta>>,
}

#[cfg(feature = "groups")]
impl Pending {
    /// Whether the batch only appends entries, and no message waits for the batch.
    fn is_unawaited(&self) -> bool {
        let only_appends = !self.vote && (self.first.is_some() || !self.writes);
        only_appends && self.messages.is_empty()
    }
}

/// The work that can continue because batches have become durable.
#[derive(Debug, Default)]
pub(super) struct Released {
    /// The number of the newest Ready that is durable now; 0: none.
    pub(super) ready: u64,
    pub(super) messages: Vec<Message>,
    pub(super) install: Option<Box<SnapshotMeta>>,
    pub(super) built: Option<Box<SnapshotMeta>>,
}

/// The queue of Readys and batches that are not durable yet.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    pending: VecDeque<Pending>,
    last_number: u64,
    durable: u64,
    /// The work that the disk has completed since startup: one unit for each completion, however
    /// many batches it covers, and one more for every `AT_ONCE` bytes.
    finished: u64,
    /// The tick at which the disk last completed a write.
    progress: u64,
    /// The size of the entries that are not durable yet, in bytes.
    bytes: u64,
    /// The size of the entries that the log has not been given yet, in bytes.
    taken: u64,
    /// The appends that a leader has not sent because its disk is stalled (R12). The engine's window
    /// for each follower bounds them.
    pub(super) withheld: Vec<Message>,
}

impl Pipeline {
    /// The number for the next batch.
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// The number of the newest durable batch. All earlier batches are durable, too.
    pub(super) fn durable(&self) -> u64 {
        self.durable
    }

    /// Whether a change of the term or the vote, or the installation of a snapshot, is not durable
    /// yet.
    pub(super) fn holds_vote(&self) -> bool {
        self.pending.iter().any(|p| p.vote)
    }

    /// Whether the installation of a snapshot is not durable yet.
    pub(super) fn holds_install(&self) -> bool {
        self.pending.iter().any(|p| p.install.is_some())
    }

    /// Whether any write is not durable yet.
    pub(super) fn holds_writes(&self) -> bool {
        self.pending.iter().any(|p| p.writes)
    }

    #[cfg(feature = "groups")]
    pub(super) fn shrink(&mut self) {
        self.pending.shrink_to_fit();
    }

    /// Takes the messages of the batch `number`, if it is the last one, they only acknowledge
    /// entries, and no pending batch does more than append entries.
    #[cfg(feature = "groups")]
    pub(super) fn take_acknowledgements(&mut self, number: u64) -> Vec<Message> {
        let mut earlier = self.pending.iter_mut();
        let Some(last) = earlier.next_back().filter(|last| last.number == number) else {
            return Vec::new();
        };

        let is_plain = !last.vote && last.messages.iter().all(Message::acknowledges);
        if is_plain && earlier.all(|p| p.is_unawaited()) {
            std::mem::take(&mut last.messages)
        } else {
            Vec::new()
        }
    }

    /// As [`Pipeline::first_unsynced`], if all pending batches are [unawaited](Pending::is_unawaited).
    #[cfg(feature = "groups")]
    pub(super) fn first_unawaited(&self) -> Option<Index> {
        self.first_unsynced().filter(|_| self.pending.iter().all(Pending::is_unawaited))
    }

    /// The first entry that a pending write touches; 0: a pending write replaces the whole log.
    pub(super) fn first_unsynced(&self) -> Option<Index> {
        self.pending.iter().filter_map(|p| p.first).min()
    }

    /// How many ticks the oldest unsynced batch has waited since the disk last completed anything
    /// (R12). So a disk that works through a backlog does not count as stalled.
    pub(super) fn stalled_for(&self, now: u64) -> u64 {
        let oldest = self.pending.iter().find(|p| p.writes);
        oldest.map_or(0, |p| now.saturating_sub(p.tick.max(self.progress)))
    }

    /// The size of the entries that this turn hands to the log, in bytes. The measured free space
    /// does not account for them yet.
    pub(super) fn taken(&self) -> u64 {
        self.taken
    }

    /// Resets `taken` at the end of a poll, when the driver hands the queued batches to the log.
    pub(super) fn end_turn(&mut self) {
        self.taken = 0;
    }

    /// The size of the entries that wait for the disk, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether the disk is slow, and not only busy (R12): the oldest unsynced batch has waited for
    /// more than `limit` ticks, and meanwhile the disk took more than `each` ticks for every write
    /// that it completed.
    pub(super) fn crawls(&self, now: u64, limit: u64, each: u64) -> bool {
        self.pending.iter().find(|p| p.writes).is_some_and(|p| {
            let age = now.saturating_sub(p.tick);
            let done = self.finished.saturating_sub(p.behind);
            // The `+ 1` counts the write in progress as if it had completed.
            age > limit && (done + 1).saturating_mul(each) < age
        })
    }

    /// Queues a Ready. Returns what may be sent at once: all messages if the Ready writes nothing
    /// and nothing is pending, otherwise those that [`may_overtake`] the writes.
    pub(super) fn push(&mut self, mut pending: Pending) -> Released {
        // Even a Ready without a write waits for earlier batches: it may acknowledge their entries.
        if self.pending.is_empty() && !pending.writes {
            self.durable = self.durable.max(pending.number);
            let Pending { ready, messages, .. } = pending;
            return Released { ready, messages, ..Released::default() };
        }

        let behind_vote = pending.vote || self.holds_vote();
        let mut overtaking = Vec::new();
        if pending.messages.iter().any(|m| may_overtake(m, behind_vote)) {
            overtaking.extend(pending.messages.extract_if(.., |m| may_overtake(m, behind_vote)));
        }

        pending.behind = self.finished;
        self.bytes += pending.bytes;
        self.taken += pending.bytes;
        self.pending.push_back(pending);
        Released { messages: overtaking, ..Released::default() }
    }

    /// At the tick `now`, every batch up to `number` is durable. Readys right behind it that write
    /// nothing leave the queue, too.
    pub(super) fn persisted(&mut self, number: u64, now: u64) -> Released {
        let mut out = Released::default();
        let mut wrote = false;
        let mut bytes = 0;
        let done = |p: &Pending| p.number <= number || !p.writes;
        while self.pending.front().is_some_and(done)
            && let Some(p) = self.pending.pop_front()
        {
            self.durable = self.durable.max(p.number);
            wrote |= p.writes;
            bytes += p.bytes;
            // The engine takes the number of a Ready as a report of all earlier Readys, too.
            out.ready = out.ready.max(p.ready);
            // Usually one batch completes, and moving its list saves an allocation.
            if out.messages.is_empty() {
                out.messages = p.messages;
            } else {
                out.messages.extend(p.messages);
            }
            out.install = p.install.or(out.install);
            out.built = p.built.or(out.built);
        }

        // Only a real write shows that the disk makes progress (R12).
        if wrote {
            self.finished = self.finished + 1 + bytes / AT_ONCE;
            self.progress = now;
        }
        self.bytes = self.bytes.saturating_sub(bytes);
        out
    }
}

/// Whether a message may be sent before the pending writes are durable.
fn may_overtake(message: &Message, behind_vote: bool) -> bool {
    match message.inner.get_msg_type() {
        _ if zoo::has(Bug::SendBeforeDurable) => true,
        // A heartbeat response confirms the term, but no entry. If it waited for entries, slow
        // disks would delay reads, and could make the leader step down.
        MessageType::MsgHeartbeatResponse => !behind_vote || zoo::has(Bug::OvertakeVote),
        // A request for the read index confirms no entry either.
        MessageType::MsgReadIndex => !behind_vote,
        MessageType::MsgRequestVoteResponse => zoo::has(Bug::VoteBeforeDurable),
        MessageType::MsgAppendResponse => zoo::has(Bug::AckBeforeDurable),
        // All other messages may refer to state that is not durable yet.
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::node::tests::messages::message;
    use MessageType::{MsgAppendResponse, MsgHeartbeatResponse};

    fn write() -> Pending {
        Pending { writes: true, ..Pending::default() }
    }

    /// A Ready that writes nothing, and has one message of this type.
    fn sending(kind: MessageType) -> Pending {
        Pending { messages: vec![Message::new(message(kind, 2, 1))], ..Pending::default() }
    }

    /// Queues a Ready under the next number. Returns how many messages may be sent at once.
    fn push(p: &mut Pipeline, pending: Pending) -> usize {
        let number = p.next_number();
        p.push(Pending { number, ready: number, ..pending }).messages.len()
    }

    #[test]
    fn r2_a_ready_that_writes_nothing_waits_for_the_ones_before() {
        let mut p = Pipeline::default();
        assert_eq!(push(&mut p, write()), 0);
        assert_eq!(push(&mut p, sending(MsgAppendResponse)), 0, "it acknowledges the first");
        let out = p.persisted(1, 0);
        assert_eq!((out.ready, out.messages.len()), (2, 1));
        assert_eq!(push(&mut p, sending(MsgAppendResponse)), 1);
        assert_eq!(p.durable(), 3);
    }

    #[test]
    fn r2_heartbeat_responses_overtake_entries_but_not_votes() {
        let (mut p, beat) = (Pipeline::default(), || sending(MsgHeartbeatResponse));
        push(&mut p, write());
        assert_eq!(push(&mut p, beat()), 1);
        assert_eq!(push(&mut p, Pending { writes: true, vote: true, ..beat() }), 0);
        assert_eq!(push(&mut p, beat()), 0);
        assert_eq!(p.persisted(3, 0).messages.len(), 2);
    }

    #[test]
    #[cfg(feature = "groups")]
    fn r2_acknowledgements_leave_the_pipeline_only_ahead_of_nothing_but_appends() {
        let append = || Pending { first: Some(5), ..write() };
        let acking = || Pending { messages: sending(MsgAppendResponse).messages, ..append() };
        let voting = Pending { vote: true, ..append() };
        for (earlier, last, taken) in [
            (append(), acking(), 1),
            (voting, acking(), 0),
            (acking(), acking(), 0),
            (append(), Pending { vote: true, ..acking() }, 0),
        ] {
            let mut p = Pipeline::default();
            push(&mut p, earlier);
            push(&mut p, last);
            assert!(p.take_acknowledgements(1).is_empty(), "that batch is not the last");
            assert_eq!(p.take_acknowledgements(2).len(), taken);
            assert_eq!(p.first_unawaited().is_some(), taken == 1);
        }
    }

    #[test]
    fn r12_the_oldest_write_counts_from_when_the_disk_did_something_last() {
        let mut p = Pipeline::default();
        assert_eq!(p.stalled_for(9), 0);
        push(&mut p, write());
        push(&mut p, write());
        assert_eq!(p.stalled_for(9), 9);
        p.persisted(1, 9);
        assert_eq!((p.stalled_for(9), p.stalled_for(12)), (0, 3), "the second is still waiting");
        assert!(p.crawls(12, 11, 2), "one in twelve ticks");
        assert!(!p.crawls(12, 12, 2) && !p.crawls(12, 11, 12));
        p.persisted(2, 12);
        assert_eq!(p.stalled_for(20), 0);
        push(&mut p, Pending { tick: 20, ..write() });
        assert_eq!(p.stalled_for(23), 3, "nothing was to be done before");
        assert!(p.crawls(23, 2, 1), "what was done before does not count");
    }

    #[test]
    fn r12_a_disk_that_does_much_at_a_time_does_not_crawl() {
        let mut p = Pipeline::default();
        push(&mut p, Pending { bytes: 2 * AT_ONCE, ..write() });
        push(&mut p, write());
        assert_eq!(p.bytes(), 2 * AT_ONCE);
        p.persisted(1, 8);
        assert_eq!(p.bytes(), 0);
        assert!(!p.crawls(8, 7, 2), "three units of work are done, and one is in progress");
        assert!(p.crawls(9, 7, 2));
    }
}
