//! What a node knows about differences between the replicas, and what it has done about them (R49).
//! `comparison` finds them, and draws the consequences.

use bytes::Bytes;
use prost::Message as _;

use super::replies::Replies;
use crate::base::internal::{RecordExtension, Verdict};
use crate::base::zoo::{self, Bug};
use crate::types::{Index, NodeId, RaftId};

/// The replica that a move removes, and the one that it adds.
pub(in crate::consensus::node) type Move = (RaftId, RaftId);

/// The comparison of states before a move gives up a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::consensus::node) enum Check {
    #[default]
    None,
    Wanted(Move),
    Running(Move),
    Done(Move),
}

/// The comparisons for a move that have left out one of its two replicas.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::consensus::node) struct Misses {
    pub(in crate::consensus::node) of: Move,
    pub(in crate::consensus::node) count: u32,
    /// How many of them have come since the old replica last gave a digest.
    pub(in crate::consensus::node) in_a_row: u32,
    /// The next one does not begin before this tick.
    pub(in crate::consensus::node) retry_at: u64,
}

/// The backup of this state, which has applied the log up to an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::consensus::node) enum Backup {
    #[default]
    None,
    Writing(Index),
    Durable(Index),
}

/// The verdict, and what the operator has decided about it.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Soundness {
    pub(in crate::consensus::node) verdict: Verdict,
    pub(in crate::consensus::node) replies: Replies,
    /// Whether the log's record holds the verdict. It also holds the end of a difference, so that a
    /// member which has missed that cannot bring it back, and the last agreement, after which a copy
    /// is no second opinion.
    is_recorded: bool,
    /// Whether that record is out of date.
    pub(in crate::consensus::node) is_changed: bool,
    /// `Origin::replaced_at` and `Origin::source` for the next start. They are recorded in the batch
    /// that makes the installation of a snapshot irrevocable.
    pub(in crate::consensus::node) replaced: (Index, NodeId),
    /// The source and the target of a resync whose source the operator has named.
    pub(in crate::consensus::node) named: Option<(RaftId, RaftId)>,
    /// The replica that the operator has given up, for the current move; 0: none.
    pub(in crate::consensus::node) released: RaftId,
    /// The members that this leader has sent a snapshot since it last changed the verdict.
    pub(in crate::consensus::node) copied: Vec<RaftId>,
    /// Whether the Store gives a digest of its state. None until it was asked for one.
    pub(in crate::consensus::node) has_digest: Option<bool>,
    pub(in crate::consensus::node) check: Check,
    pub(in crate::consensus::node) misses: Misses,
    pub(in crate::consensus::node) backup: Backup,
}

/// What [`Soundness::extend`] has added to a membership record.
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
    pub(in crate::consensus::node) fn adopt(&mut self, verdict: Verdict) {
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
        self.copied.extend(self.has_difference().then_some(to));
    }

    pub(in crate::consensus::node) fn on_kept(&mut self, is_kept: bool) {
        self.backup = match self.backup {
            Backup::Writing(index) if is_kept => Backup::Durable(index),
            Backup::None | Backup::Writing(_) | Backup::Durable(_) => Backup::None,
        };
    }
}
