//! The effects that a node returns. The driver carries out the effects of one poll in their order.
//!
//! "Report `X`" means that the driver passes the event `X` to the node once the work is done.

use bytes::Bytes;
use smallvec::SmallVec;

use super::envelope::Decision;
use super::event::{Applied, Change, Changed, Proposal, Read};
use crate::call::reply::Reply;
use crate::error::Leader;
use crate::status::Condition;
use crate::status::comparison::{Comparison, Replicas};
use crate::storage::log::LogBatch;
use crate::types::digest::RoundId;
use crate::types::entropy::Entropy;
use crate::types::spare::Spare;
use crate::types::{
    BackupId, Entry, HardState, Index, Membership, Message, NodeId, Position, RaftId, SnapshotMeta,
    Term,
};

/// Work that a [`super::Node`] asks the driver to do. Large and rare values are boxed, because
/// every effect is moved several times.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Send each message to the peer that it names.
    Send(Vec<Message>),
    /// Make this batch durable after all earlier ones, then report `Persisted` with its number.
    Persist { number: u64, batch: Batch },
    /// From the next batch on, the log may contain data in this protocol version.
    UseProtocol(u32),
    /// Read entries of the log back, from this index on. Then report `LogRead`.
    ReadLog { from: Index },
    /// Work for the Store. It is done in order.
    Store(Job),
    /// Stream this `MsgSnapshot` and the file that it names, then report `SnapshotEvent::Sent`.
    /// A repair must not wait behind other transfers.
    SendSnapshot { to: RaftId, message: Box<Message>, is_repair: bool },
    /// Drop the log up to `through`, and all snapshots older than `keep_snapshot`.
    Compact { through: Position, keep_snapshot: Index },
    /// Remove these snapshot files, before any later `Capture` writes one.
    DropSnapshots(Obsolete),
    /// Verify or repair files, then report `Scrub`.
    Scrub(super::scrub_io::ScrubOrder),
    /// Forward this request to the node that leads.
    Forward { leader: Leader, work: Forward },
    /// The membership changed and its record is durable: connect to these members.
    SetPeers(Box<Membership>),
    /// This decision is committed. The Store waits for it at an earlier entry, so it is no job.
    Decided(Decision),
    /// A recovery has continued this log in this term (R81). It precedes the jobs for the Store.
    Recovered(Term),
    /// The status changed.
    Publish(Box<Condition>),
    /// What the node knows about the replicas has changed.
    PublishReplicas(Box<Replicas>),
    /// A comparison has ended. Its caller gets the result after the status that shows it.
    Compared(Reply<Comparison>, Box<Comparison>),
    /// The node must stop.
    Fatal(crate::error::Error),
}

/// A [`LogBatch`] in less space.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) entries: Vec<Entry>,
    hard_state: Option<HardState>,
    /// The other fields, if any is set.
    rest: Option<Box<LogBatch>>,
}

impl Batch {
    /// Whether it replaces the whole log.
    pub(crate) fn resets(&self) -> bool {
        self.rest.as_ref().is_some_and(|rest| rest.reset.is_some())
    }
}

impl From<LogBatch> for Batch {
    #[inline]
    fn from(mut batch: LogBatch) -> Self {
        let entries = std::mem::take(&mut batch.entries);
        let hard_state = batch.hard_state.take();
        Self { entries, hard_state, rest: (!batch.is_empty()).then(|| Box::new(batch)) }
    }
}

impl From<Batch> for LogBatch {
    #[inline]
    fn from(Batch { entries, hard_state, rest }: Batch) -> Self {
        Self { entries, hard_state, ..rest.map(|rest| *rest).unwrap_or_default() }
    }
}

/// Emptied lists, for the next effects.
#[derive(Debug, Default)]
pub(crate) struct Spares {
    pub(crate) messages: Spare<Message>,
    pub(crate) entries: Spare<Entry>,
    pub(crate) committed: Spare<Committed>,
}

/// Work for the Store.
#[derive(Debug)]
pub(crate) enum Job {
    /// Apply these entries to the Store in order, answer their proposers, then report `Applied`.
    Apply(Vec<Committed>),
    /// Answer these reads from the Store, after all earlier `Apply` jobs.
    Query(Vec<Read>),
    /// Take a snapshot of the Store after all earlier `Apply` jobs: it is exactly at this
    /// position and has this membership. Then report `SnapshotEvent::Built` or `Failed`. If
    /// `may_decline` is set and applies would wait long, report `CaptureDeclined` instead (R41).
    Capture { position: Position, membership: Box<Membership>, may_decline: bool },
    /// Restore the Store from this snapshot, whose file is durable here. Then report `Installed`.
    Install { meta: Box<SnapshotMeta> },
    /// Let the Store make its state durable at this position. Then report `SnapshotEvent::Synced`,
    /// `SyncDeclined` or `Failed`.
    Sync { position: Position },
    /// Restore the Store from this backup, as the entry at this index. Then report `Applied`.
    Replace { index: Index, backup: BackupId },
    /// Give the Store this snapshot, which the entry at this index holds, as its initial state.
    Initialize { index: Index, state: Bytes },
    /// Compute the digest of the Store after all earlier jobs. Then report `Digested`.
    /// `may_decline` is as for a capture.
    Digest { round: RoundId, may_decline: bool },
    /// Write the state to a backup file, because a snapshot of a member that differs is about to
    /// replace it. Then report `Kept`.
    Keep { position: Position, membership: Box<Membership> },
    /// Delete the backup files whose `BackupId::membership` is below this index.
    DropBackups { below: Index },
}

/// A committed entry that holds commands.
#[derive(Debug)]
pub(crate) struct Committed {
    pub(crate) index: Index,
    pub(crate) term: Term,
    /// The replicated clock (the agreed time) at this entry, in milliseconds since 1970.
    pub(crate) time: u64,
    /// The protocol version that the entry was written with. The oldest one if it has no commands.
    pub(crate) protocol: u32,
    /// The agreed version of the program at this entry.
    pub(crate) program: u32,
    /// The random bytes that the leader has added for a state in SQLite (R80).
    pub(crate) entropy: Option<Entropy>,
    /// The Store of a leader has failed in a call with this entry, so it is a batch of its own.
    pub(crate) is_suspect: bool,
    pub(crate) estimate: Estimate,
    /// The body of an [`super::envelope::Envelope::Commands`]. The node has opened and checked it;
    /// decode it with [`super::envelope::marked_commands`].
    pub(crate) data: Bytes,
    /// The reply handles of the proposers, in the order of the commands. Empty if the commands were
    /// proposed on another node.
    pub(crate) replies: Replies,
}

/// How long the commands of an entry will probably take the Store (R69).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Estimate {
    pub(crate) commands: f32,
    /// In seconds, as far as the node knew when it emitted the entry.
    pub(crate) per_command: f32,
    /// While the leader holds commands: the seconds of work that a batch should have.
    pub(crate) portion: Option<f32>,
}

/// The reply handles of the proposers of one entry.
pub(crate) type Replies = SmallVec<[Reply<Applied>; 1]>;

/// A request that only the leader can carry out.
#[derive(Debug)]
pub(crate) enum Forward {
    Propose(Vec<Proposal>),
    Change { change: Box<Change>, reply: Reply<Changed> },
    Transfer { to: Option<NodeId>, reply: Reply<()> },
}

/// The snapshot files to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Obsolete {
    /// Files below this index are deleted.
    pub(crate) below: Index,
    /// These files are kept, because peers need them.
    pub(crate) kept: Vec<Index>,
    /// Whether the newest file below the index `below` is kept too, as a fallback.
    pub(crate) spare: bool,
}
