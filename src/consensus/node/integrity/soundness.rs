//! What a node knows about differences between the replicas, and what it has done about them (R49).
//!
//! `comparison` finds the differences, defines the *verdict*, and draws the consequences. This
//! module holds that state, and writes it behind the membership record of the log.
//!
//! A *move* replaces one replica of a hosted group by another. A *side* is a set of members with
//! equal states. The *membership record* is the part of the log that holds the members;
//! `Core::record` calls `Soundness::extend` whenever it writes that record.

use bytes::Bytes;
use prost::Message as _;

use super::replies::Replies;
use crate::base::internal::{RecordExtension, Verdict};
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::types::{Index, NodeId, RaftId};

/// The replica that a move removes, and the one that it adds.
pub(in crate::consensus::node) type Move = (RaftId, RaftId);

/// The comparison of states before a move gives up a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Check {
    #[default]
    None,
    Wanted(Move),
    Running(Move),
    Done(Move),
}

/// The comparisons for a move that have left out one of its two replicas.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Misses {
    pub(super) of: Move,
    pub(super) count: u32,
    /// How many of them have come since the old replica last gave a digest.
    pub(super) in_a_row: u32,
    /// The next one does not begin before this tick.
    pub(super) retry_at: u64,
}

/// The backup of this replica's state before a snapshot of another side replaces it. The index is
/// the last one that the state includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Backup {
    #[default]
    None,
    Writing(Index),
    Durable(Index),
}

/// The verdict, and what the operator has decided about it.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Soundness {
    pub(super) verdict: Verdict,
    pub(super) replies: Replies,
    /// Whether the membership record includes the verdict. Once set, this stays set after the
    /// difference has ended, so that a member with an older verdict cannot bring the difference
    /// back. It is also set by a comparison in which all members agree, because `agreed_at` decides
    /// which copies count towards a majority.
    is_recorded: bool,
    /// Whether that record is out of date.
    pub(super) is_changed: bool,
    /// `Origin::replaced_at` and `Origin::source` for the next start. They are recorded in the batch
    /// that makes the installation of a snapshot irrevocable.
    pub(super) replaced: (Index, NodeId),
    /// The source and the target of a resync whose source the operator has named.
    pub(super) named: Option<(RaftId, RaftId)>,
    /// The replica that the operator has given up, for the current move; 0: none.
    pub(super) released: RaftId,
    /// The members that this leader has sent a snapshot since it last changed the verdict.
    pub(super) copied: Vec<RaftId>,
    /// Whether the Store gives a digest of its state. None until it was asked for one.
    pub(super) has_digest: Option<bool>,
    pub(super) check: Check,
    pub(super) misses: Misses,
    pub(super) backup: Backup,
    /// A restart or a snapshot may have ended a difference that the verdict still lists.
    pub(super) may_be_healed: bool,
    /// The tick at which this replica was last held, or may have been healed.
    pub(super) held_since: u64,
    /// The operator has accepted a report of this run, which covers the rest of the run.
    pub(super) has_consented: bool,
    /// The Store waits for this reply before it drops fields.
    pub(super) dropping: Option<Reply<Index>>,
}

/// Reads what [`Soundness::extend`] has appended to a membership record. The default if the record
/// cannot be decoded.
pub(crate) fn extension(record: &[u8]) -> RecordExtension {
    let extension = RecordExtension::decode(record).ok();
    extension.filter(|_| !zoo::has(Bug::VerdictForgotten)).unwrap_or_default()
}

/// The record of a recovered replica. It keeps what `old` holds about its own past, so that its
/// replay is still checked (R57).
pub(crate) fn recovered(record: Bytes, old: &[u8]) -> Bytes {
    let own = RecordExtension { verdict: None, source: 0, ..extension(old) };
    [&record[..], &own.encode_to_vec()].concat().into()
}

impl Soundness {
    pub(in crate::consensus::node) fn new(mut record: RecordExtension) -> Self {
        Self {
            is_recorded: record.verdict.is_some(),
            may_be_healed: record.verdict.as_ref().is_some_and(Verdict::has_findings),
            verdict: record.verdict.take().unwrap_or_default(),
            replaced: (record.replaced_at, record.source),
            replies: Replies::recorded(record),
            ..Self::default()
        }
    }

    /// Whether a replica differs from another one, or from its own past.
    pub(in crate::consensus::node) fn has_difference(&self) -> bool {
        self.verdict.has_findings()
    }

    /// Replaces the verdict by a newer one.
    pub(super) fn adopt(&mut self, verdict: Verdict) {
        self.is_changed |= verdict.agreed_at > self.verdict.agreed_at;
        self.is_changed |= verdict.opposed_nodes != self.verdict.opposed_nodes;
        let differed = std::mem::replace(&mut self.verdict, verdict).has_findings();
        self.is_changed |= differed || self.has_difference();
        self.is_recorded |= self.is_changed;
        if differed && !self.has_difference() {
            self.named = None;
        }
    }

    /// Adds the verdict, the origin of the state and the digests of its replies to a membership record.
    pub(in crate::consensus::node) fn extend(&self, record: Bytes) -> Bytes {
        let (replaced_at, source) = self.replaced;
        let extension = RecordExtension {
            verdict: self.is_recorded.then(|| self.verdict.clone()),
            replaced_at,
            source,
            ..self.replies.for_record()
        };
        [&record[..], &extension.encode_to_vec()].concat().into()
    }

    /// This leader sends a snapshot to a member.
    pub(in crate::consensus::node) fn on_copied(&mut self, to: RaftId) {
        if self.has_difference() {
            self.copied.push(to);
        }
    }

    /// The Store has finished the backup of `Job::Keep`, or has failed at it.
    pub(super) fn on_kept(&mut self, is_kept: bool) {
        self.backup = match self.backup {
            Backup::Writing(index) if is_kept => Backup::Durable(index),
            Backup::None | Backup::Writing(_) | Backup::Durable(_) => Backup::None,
        };
    }
}

/// What the rest of the node asks and reports.
impl Soundness {
    /// Whether the Store still replays entries whose replies are checked against those that callers
    /// got before the restart (R57).
    #[inline]
    pub(in crate::consensus::node) fn is_checking_replay(&self) -> bool {
        self.replies.is_checking()
    }

    /// See [`crate::consensus::node::Node::set_past`].
    pub(in crate::consensus::node) fn set_past(
        &mut self,
        build: u32,
        copy: Index,
        undo_copy: Option<&str>,
    ) {
        self.replies.copy = copy;
        self.replies.build = build;
        self.replies.undo_copy = undo_copy.map(Box::from);
    }

    /// A snapshot or a checkpoint begins at this index, and so may the next replay.
    pub(in crate::consensus::node) fn on_capture(&mut self, index: Index) {
        self.replies.cut_at(index);
    }

    /// A backup or the leader's snapshot replaces the state at this index.
    pub(in crate::consensus::node) fn on_state_replaced(&mut self, index: Index) {
        self.replaced = (index, 0);
    }

    /// Forgets the comparison that was made for a move, so that the next move needs its own.
    pub(in crate::consensus::node) fn forget_move_check(&mut self) {
        self.check = Check::None;
    }

    /// The current move removes the replica `from`. The operator's consent to give up any other
    /// replica expires.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn on_placement(&mut self, from: RaftId) {
        if self.released != from {
            self.released = 0;
        }
    }

    /// Returns whether the membership record lacks the digest of a reply. The caller must then write
    /// the record. `snapshot` is the index of the newest snapshot.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn flush_replies(&mut self, snapshot: Index) -> bool {
        self.replies.flush(snapshot)
    }

    #[cfg(test)]
    pub(in crate::consensus::node) fn verdict(&self) -> &Verdict {
        &self.verdict
    }

    #[cfg(test)]
    pub(in crate::consensus::node) fn reports_changed_replay(&self) -> bool {
        self.replies.report.is_some()
    }
}
