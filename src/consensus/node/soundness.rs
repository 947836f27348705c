//! What a node knows about differences between the replicas, and what it has done about them (R49).
//! `comparison` finds them, and draws the consequences.

use bytes::Bytes;
use prost::Message as _;

use crate::base::internal::{RecordExtension, Verdict};
use crate::base::zoo::{self, Bug};
use crate::types::{Index, RaftId};

/// The replica that a move removes, and the one that it adds.
pub(super) type Move = (RaftId, RaftId);

/// The comparison of states before a move gives up a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Check {
    #[default]
    None,
    Wanted(Move),
    Running(Move),
    Done(Move),
}

/// The backup of this state, which has applied the log up to an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Backup {
    #[default]
    None,
    Writing(Index),
    Durable(Index),
}

/// The verdict, and what the operator has decided about it.
#[derive(Debug, Default)]
pub(super) struct Soundness {
    pub(super) verdict: Verdict,
    /// Whether the log's record holds the verdict. It also holds the end of a difference, so that a
    /// member which has missed that cannot bring it back.
    is_recorded: bool,
    /// Whether that record is out of date.
    pub(super) is_changed: bool,
    /// The source and the target of a resync whose source the operator has named.
    pub(super) named: Option<(RaftId, RaftId)>,
    /// The replica that the operator has given up, for the current move; 0: none.
    pub(super) released: RaftId,
    /// The members that this leader has sent a snapshot since it last changed the verdict.
    pub(super) copied: Vec<RaftId>,
    pub(super) check: Check,
    /// The move whose comparison was repeated, because the old replica had missed it.
    pub(super) repeated: Move,
    pub(super) backup: Backup,
}

/// The verdict in a membership record of the log.
pub(crate) fn recorded(record: &[u8]) -> Option<Verdict> {
    RecordExtension::decode(record).ok()?.verdict.filter(|_| !zoo::has(Bug::VerdictForgotten))
}

impl Soundness {
    pub(super) fn new(recorded: Option<Verdict>) -> Self {
        let is_recorded = recorded.is_some();
        Self { verdict: recorded.unwrap_or_default(), is_recorded, ..Self::default() }
    }

    pub(super) fn has_difference(&self) -> bool {
        self.verdict.has_difference()
    }

    /// Replaces the verdict by a newer one.
    pub(super) fn adopt(&mut self, verdict: Verdict) {
        let differed = std::mem::replace(&mut self.verdict, verdict).has_difference();
        self.is_changed |= differed || self.has_difference();
        self.is_recorded |= self.is_changed;
        if differed && !self.has_difference() {
            self.named = None;
        }
    }

    /// Adds the verdict to a membership record.
    pub(super) fn extend(&self, record: Bytes) -> Bytes {
        if !self.is_recorded {
            return record;
        }
        let extension = RecordExtension { verdict: Some(self.verdict.clone()) };
        [&record[..], &extension.encode_to_vec()].concat().into()
    }

    /// This leader sends a snapshot to a member.
    pub(super) fn on_copied(&mut self, to: RaftId) {
        self.copied.extend(self.has_difference().then_some(to));
    }

    pub(super) fn on_kept(&mut self, is_kept: bool) {
        self.backup = match self.backup {
            Backup::Writing(index) if is_kept => Backup::Durable(index),
            Backup::None | Backup::Writing(_) | Backup::Durable(_) => Backup::None,
        };
    }
}
