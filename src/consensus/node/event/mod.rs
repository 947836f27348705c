//! The events that a node takes: ticks, messages, the requests of callers, and the results of the
//! node's earlier effects. `Node::handle` passes each event to its component.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::call::reply::Reply;
use crate::call::reply::shedding::Halfway;
use crate::status::Condition;
use crate::status::comparison::Comparison;
use crate::storage::log::FreeSpace;
use crate::types::deadline::Deadline;
use crate::types::digest::{ReplyDigest, RoundId, StateDigest};
use crate::types::sessions::{Sender, Sessions};
use crate::types::{
    BackupId, Entry, Incarnation, Index, MemberRole, Membership, NodeId, Position, Progress,
    RaftId, SnapshotMeta, Term,
};

/// Something that happened, reported to a [`super::Node`]. Large and rare values are boxed, because
/// every event is moved several times.
#[derive(Debug)]
pub(crate) enum Event {
    /// One `Config::heartbeat` interval has passed. The driver sends at most one tick each time it
    /// wakes up, even after a longer pause (H15).
    Tick,
    /// A peer sent a message. The handshake has verified who the peer is. Only tests need it as an
    /// event: the replica calls `Node::receive`.
    #[cfg(any(test, feature = "internal"))]
    Message { from: RaftId, message: Box<crate::types::Message> },
    /// Messages to this peer were lost.
    Unreachable { peer: RaftId },
    /// The process of this peer has exited, and its last message was handled. This may be false.
    PeerExited { peer: RaftId },
    /// A process of this peer has connected for the first time, before any of its messages.
    PeerStarted { peer: RaftId },
    /// A command to replicate.
    Propose(Proposal),
    /// Commands to replicate, which stay together and in this order wherever they are sent.
    ProposeAll(Vec<Proposal>),
    /// A read.
    Read(Read),
    /// A membership change.
    Change { change: Change, reply: Reply<Changed> },
    /// Hand leadership to the node `to`, or to the best voter if `to` is None.
    Transfer { to: Option<NodeId>, reply: Reply<()> },
    /// Hand leadership to the best voter. Does nothing on a node that does not lead.
    Resign { reply: Reply<()> },
    /// Like `Resign`, but before a shutdown: any reachable voter may take over, even one that lags,
    /// because that is faster than waiting for an election timeout.
    HandOver { reply: Reply<()> },
    /// Every batch up to this number is durable.
    Persisted { number: u64 },
    /// The Store has applied everything up to this index. `batch` describes its last batch.
    Applied { index: Index, batch: Work },
    /// The Store has restored the snapshot at this index.
    Installed { index: Index },
    /// The entries that were read back from this index on, or why there are none.
    LogRead(Index, Result<Vec<Entry>, String>),
    /// Asks for the current status.
    Status { reply: Reply<Condition> },
    /// The node will stop: it takes no new requests.
    Stop,
    /// Taking, sending and receiving snapshots, and the checkpoints of a durable Store.
    Snapshot(SnapshotEvent),

    // The remaining events serve what raftline adds to Raft.
    /// The comparison of replicas, and the check of a replay (R33, R57).
    Comparison(ComparisonEvent),
    /// A Store that is slow, has failed, or lacks disk space.
    Store(StoreEvent),
    /// Measurements of free disk space and file descriptors (R19).
    Disk(DiskEvent),
    /// The agreed time and the timers (R29, R38).
    Time(TimeEvent),
    /// The feed of changes that subscribers watch.
    Feed(FeedEvent),
    /// Restoring a backup into a running cluster (R27).
    Restore(RestoreEvent),
    /// A step of replacing one member's state by that of another.
    Resync(ResyncStep),
    /// A result of the verification of files.
    Scrub(super::scrub_io::Report),
    /// The connectivity problems of this node have changed.
    Links(Links),
    /// This node has found that its cluster is the fork of another one, or that has ended (R56).
    Forked(bool),
    /// The process has been asked to stop, and serves for a little longer (R62).
    #[cfg(any(feature = "service", all(feature = "internal", not(test))))]
    AboutToStop,
    /// The state is in SQLite, and its migrations have come this far.
    #[cfg_attr(not(any(test, feature = "sqlite")), expect(dead_code, reason = "only for SQLite"))]
    Database(Database),
    /// This node has led the catalogue for an election timeout, and there has never been a group. So
    /// the first version of the program need not wait for silent members any longer (R51).
    #[cfg(feature = "groups")]
    NoGroupYet,
}

impl Event {
    /// Whether a node that is stopping drops the event, which sends its caller an error.
    pub(super) fn is_dropped_when_stopping(&self) -> bool {
        matches!(
            self,
            Self::Read(_)
                | Self::Change { .. }
                | Self::Snapshot(SnapshotEvent::Take { .. })
                | Self::Comparison(ComparisonEvent::Compare { .. })
                | Self::Time(TimeEvent::Reset { .. })
                | Self::Restore(RestoreEvent::ReplaceState { .. })
                | Self::Restore(RestoreEvent::BeginService { .. })
                | Self::Store(StoreEvent::Decide(_))
        )
    }

    /// Whether handling the event may write the commit index to the log, outside of a Ready.
    #[inline]
    pub(super) fn writes_commit_index(&self) -> bool {
        matches!(
            self,
            Self::Installed { .. }
                | Self::Snapshot(SnapshotEvent::Built { .. } | SnapshotEvent::Synced { .. })
                | Self::Stop
        )
    }
}

/// Taking, sending and receiving snapshots, and the checkpoints of a durable Store.
#[derive(Debug)]
pub(crate) enum SnapshotEvent {
    /// Asks for a snapshot that holds everything that the Store has been given until now.
    Take { purpose: Purpose, reply: Reply<SnapshotMeta> },
    /// A snapshot of this node's Store is a durable file now.
    Built { meta: Box<SnapshotMeta> },
    /// No snapshot of this node's Store could be taken. The node tries again later.
    Failed { reason: String },
    /// A snapshot of this node's Store was not taken, because a newer one from a peer arrived
    /// first.
    CaptureReplaced,
    /// A snapshot of this node's Store was not taken, because applies would wait long for it.
    CaptureDeclined,
    /// A snapshot of this node's Store was not taken, because too many other groups were writing
    /// theirs. A permit is now reserved for it.
    CapturePermit,
    /// The Store holds everything up to this position on its own disk.
    Synced { position: Position },
    /// The Store declined a `Job::Sync`: it cannot make its state durable on demand.
    SyncDeclined,
    /// A transfer of a snapshot ended.
    Sent { to: RaftId, how: Transferred },
    /// This percentage of a snapshot has been sent to a peer.
    Progress { to: RaftId, percent: u8 },
    /// This percentage of a snapshot has arrived from a peer. None: the transfer has ended.
    Receiving { from: RaftId, percent: Option<u8> },
    /// A snapshot from a peer does not fit on the disk.
    LacksSpace,
    /// The file of the snapshot at this position cannot be read.
    Unreadable { position: Position },
}

/// The comparison of replicas, and the check of a replay (R33, R57).
#[derive(Debug)]
pub(crate) enum ComparisonEvent {
    /// The digest of the Store's replies to this entry. It comes before the `Applied` of the entry.
    Replied { index: Index, digest: ReplyDigest },
    /// The replay from `first` on has led to another state than the copy that this program version has
    /// kept at its stop. It comes before the `Applied` of the copy's index.
    OtherState { first: Index, version: u32 },
    /// The result of a `Job::Digest`.
    Digested { round: RoundId, digested: Digested },
    /// The result of a `Job::Keep`: whether the backup is durable.
    Kept(bool),
    /// Asks the leader to compare the states of all members.
    Compare { reply: Reply<Comparison> },
    /// The Store asks whether it may drop these fields of the entry or snapshot at this index (R77).
    Dropping { index: Index, fields: String, reply: Reply<Index> },
    /// The operator accepts what this replica reports. The reply is false if there is nothing.
    Accept { reply: Reply<bool> },
}

/// A Store that is slow, has failed, or lacks disk space.
#[derive(Debug)]
pub(crate) enum StoreEvent {
    /// A query holds the state, and its caller still waits for the answer.
    Lent,
    /// The Store does not hang, although it has not finished its batch.
    Busy,
    /// The Store has failed at one of these entries, and the node is about to stop.
    Failed { first: Index, last: Index },
    /// The wait of the Store for disk space has begun, changed or ended.
    Waits(super::disk_space::StoreWait),
    /// A member wants this decision in the log. Only a leader acts on it, and the member repeats it.
    Decide(super::envelope::Decision),
}

/// Measurements of free disk space and file descriptors (R19).
#[derive(Debug)]
pub(crate) enum DiskEvent {
    /// The free space on the log's disk.
    FreeSpace(FreeSpace),
    /// The driver has measured the disks of the Store and of the snapshots, and the file
    /// descriptors.
    Resources(super::disk_space::Resources),
}

/// The agreed time and the timers (R29, R38).
#[derive(Debug)]
pub(crate) enum TimeEvent {
    /// The Store is next to be woken at this agreed time, in milliseconds since 1970. It comes
    /// before the `Applied` or `Installed` of the state that has this deadline.
    Deadline(Option<u64>),
    /// Set the replicated clock (the agreed time) back to the quorum's clocks, if it is ahead of
    /// them. Only a leader does this.
    Reset { reply: Reply<Applied> },
}

/// The feed of changes that subscribers watch.
#[derive(Debug)]
pub(crate) enum FeedEvent {
    /// The changes of this replica have got their first subscriber, or have lost their last one.
    Watched(bool),
    /// Asks whether it is certain that no entry above `after` and up to `through` has a command.
    HasNoCommands { after: Index, through: Index, reply: Reply<bool> },
}

/// Restoring a backup into a running cluster (R27).
#[derive(Debug)]
pub(crate) enum RestoreEvent {
    /// Replace the state of all members by a backup that each of them holds.
    ReplaceState { backup: BackupId, reply: Reply<Applied> },
    /// Sent before a backup is restored. A leader whose term is lower steps down and adopts this
    /// term, so that later terms exceed those of the cluster that the backup came from.
    RaiseTerm { term: Term },
    /// The archive has no former history, so this node need not hold its commands (R86).
    #[cfg(feature = "archive")]
    NoFormerHistory,
    /// Record that this cluster awaits no restore. Only a leader does this.
    BeginService { reply: Reply<Applied> },
}

/// Why a caller asks for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To read the file.
    Backup,
    /// For the archive, which must not get the results of a changed replay (R57).
    #[cfg(feature = "archive")]
    Base,
    /// To store the state as this program writes it, so no file of an earlier run or a peer will do.
    Rewrite,
    /// For a resync. If leadership moves for this snapshot, it never goes to the target (R34).
    Resync,
}

/// How a `Job::Digest` ended.
#[derive(Debug)]
pub(crate) enum Digested {
    Digest(StateDigest),
    /// The Store does not implement `digest`.
    Unsupported,
    /// Applies would wait long for it (R41).
    Declined,
    /// A later snapshot or comparison came first.
    Superseded,
    Failed(String),
}

/// A step of a resync (R34). `ticket` is a random number that identifies one attempt.
#[derive(Debug)]
pub(crate) enum ResyncStep {
    /// Give the Store no further job. `reply` gets the last index that it was given. `outcome` is
    /// answered when the pause ends: Ok if the snapshot is being installed.
    Pause { ticket: u64, outcome: Reply<()>, reply: Reply<Index> },
    /// On a leader: return an index of the log above this committed one.
    Advance { above: Index, reply: Reply<Index> },
    /// Succeed only if this node is paused under this ticket.
    Confirm { ticket: u64, reply: Reply<()> },
    /// On the source: return the sessions that belong to its snapshot at this index.
    Sessions { index: Index, reply: Reply<Sessions> },
    /// On the target and on the source: the operator has named the source, so it may send its
    /// snapshot although it differs (R49).
    Name { source: NodeId, target: NodeId },
    /// The operator gives up this replica, so a move may remove it although it differs (R49).
    #[cfg(feature = "groups")]
    Release { replica: RaftId },
    /// The file of the source's snapshot is durable here.
    Install { ticket: u64, source: NodeId, meta: Box<SnapshotMeta>, sessions: Box<Sessions> },
}

/// What a node knows about a state in SQLite.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Database {
    /// The version of the library, such as 3037002. 0: none to report.
    pub(crate) sqlite: u32,
    /// The last migration that the state has had. 0: none.
    pub(crate) schema: u32,
    /// The next migration of the program.
    pub(crate) pending: Option<u32>,
}

/// The connectivity problems of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Links {
    /// Requests to the leader have been failing for about one request timeout.
    pub(crate) calls_fail: bool,
    /// The members to which this node cannot connect.
    pub(crate) unreached: Vec<RaftId>,
    /// Some of the many groups of this node are not healthy.
    pub(crate) has_unwell_groups: bool,
}

/// How the transfer of a snapshot to a peer ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transferred {
    /// The peer has the snapshot.
    Arrived,
    /// The transfer was interrupted. A retry may succeed.
    Broken,
    /// The local file of the snapshot at this position is damaged, missing or unreadable. Further
    /// tries fail until there is a new file.
    Unreadable(Position),
}

/// A command and its reply handle.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) data: Bytes,
    /// Whether the data begins with a key: see [`super::envelope::with_key`].
    pub(crate) keyed: bool,
    pub(crate) reply: Reply<Applied>,
    pub(crate) again: Again,
    /// The commands of a list have the same deadline, by which the leader recognises the list (R69).
    pub(crate) deadline: Deadline,
    /// Whether the command belongs to a list that is sent again in its order (R14).
    pub(crate) is_resumable: bool,
    /// The node's clock when it took the command, in milliseconds since 1970 (R29).
    pub(crate) arrived: u64,
}

impl Proposal {
    /// A command without a key.
    pub(crate) fn new(
        data: Bytes,
        reply: Reply<Applied>,
        again: Again,
        deadline: Deadline,
    ) -> Self {
        Self { data, keyed: false, reply, again, deadline, is_resumable: false, arrived: 0 }
    }

    /// Whether the command must keep its place among the commands around it.
    pub(crate) fn is_ordered(&self) -> bool {
        self.is_resumable || self.again == Again::Never
    }

    /// Whether both commands belong to one list.
    pub(crate) fn is_listed_with(&self, other: &Self) -> bool {
        self.is_ordered() && other.is_ordered() && self.deadline == other.deadline
    }

    /// Lets the command be sent only once. Its list then fails with its leader.
    pub(crate) fn send_once(&mut self) {
        self.again = Again::Never;
        self.is_resumable = false;
    }

    /// As [`Reply::is_wanted`].
    pub(crate) fn is_wanted(&self, uptime: Duration) -> bool {
        self.reply.is_wanted(self.deadline.is_ahead(uptime))
    }
}

/// A batch of commands that the Store has applied. The default is no batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Work {
    pub(crate) commands: usize,
    /// This includes the queries for which the batch has waited.
    pub(crate) took: Duration,
}

/// Whether a command may be retried when its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Again {
    /// The command is sent once.
    Never,
    /// The command may be retried. It gets a sequence number before it is appended or forwarded.
    Allowed,
    /// Replicas deduplicate the command by this sequence number in the session of this node.
    Own(u64),
    /// A forwarded command, which replicas deduplicate by its sender's session and this number.
    Of(Arc<Sender>, u64),
}

/// The result of an applied proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Applied {
    /// The index of its log entry. Other commands may share the entry.
    pub(crate) index: Index,
    /// The Store's answer.
    pub(crate) data: Vec<u8>,
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// Sees every write acknowledged before it began.
    Linearizable,
    /// Sees at least this index.
    AtLeast(Index),
    /// Answers from the current state of the local Store. In the queue of the Store, such a read
    /// passes the applies. The node lets it do so only while the Store is behind (R15).
    Stale,
}

impl Freshness {
    /// Sees every entry that is queued for the Store when the read arrives.
    pub(crate) const QUEUED: Self = Self::AtLeast(0);
}

/// A read and its reply handle.
#[derive(Debug)]
pub(crate) struct Read {
    /// The query. None: the caller only wants to know that the Store has reached the required
    /// index.
    pub(crate) query: Option<Vec<u8>>,
    pub(crate) freshness: Freshness,
    pub(crate) reply: Reply<Applied>,
    pub(crate) halfway: Halfway,
}

impl Read {
    /// A read that is never refused for an overloaded Store.
    pub(crate) fn new(query: Option<Vec<u8>>, freshness: Freshness, reply: Reply<Applied>) -> Self {
        Self { query, freshness, reply, halfway: Halfway::default() }
    }
}

/// A change of the membership. Members are named by node id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A data directory asks to join as a learner. If `voter` is set, it is promoted once it has
    /// caught up.
    Join { node_id: NodeId, incarnation: Incarnation, addr: String, voter: bool },
    /// A member reports its new address.
    Announce { node_id: NodeId, incarnation: Incarnation, addr: String },
    /// Add this node as a learner, or make it one. It is not promoted automatically.
    AddLearner { node_id: NodeId, addr: String },
    /// Make this node a voter: first a learner, then a voter once it has caught up. The caller
    /// repeats the request until the node votes. Repeats set `added`, so that a member that was
    /// removed meanwhile is not added again.
    AddVoter { node_id: NodeId, addr: String, added: bool },
    /// Make a learner a voter if it has caught up.
    Promote { node_id: NodeId },
    /// Make a voter a learner. It is not promoted automatically.
    Demote { node_id: NodeId },
    /// Remove a member.
    Remove { node_id: NodeId },
    /// A data directory asks to be removed. A newer directory under the same node id stays.
    Leave { node_id: NodeId, incarnation: Incarnation },
    /// Remove `old` and give its role to `new`, in one change. The caller repeats the request until
    /// `new` has caught up.
    Replace { old: NodeId, new: NodeId },
    /// Set the complete membership. Members that are not listed are removed.
    SetMembers { voters: Vec<NodeId>, learners: Vec<NodeId> },
    /// Change the recorded address or metadata of a member. None: leave it as it is.
    UpdateMember { node_id: NodeId, addr: Option<String>, metadata: Option<Bytes> },
    /// Sets only the leader weight. `merged` is the metadata that the caller has seen, with this
    /// weight. A forwarded change carries the weight in that form.
    SetWeight { node_id: NodeId, weight: u32, merged: Bytes },
}

/// A membership change that is in force, or that still waits for its node to join or catch up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Changed {
    /// The membership that includes the change.
    pub(crate) membership: Membership,
    pub(crate) progress: Progress,
}

impl Changed {
    /// A change that is in force.
    pub(crate) fn done(membership: &Membership) -> Self {
        Self { membership: membership.clone(), progress: Progress::Done }
    }

    /// A change that was applied. If `voter` is set, the change is done only when that node votes.
    pub(crate) fn applied(membership: &Membership, voter: Option<NodeId>) -> Self {
        let learner = voter
            .and_then(|node| membership.by_node(node))
            .filter(|m| membership.role(m.raft_id) == Some(MemberRole::Learner));
        let progress = match learner {
            Some(m) if m.has_joined() => {
                Progress::CatchingUp { matched: 0, last: membership.index }
            }
            Some(_) => Progress::Expected,
            None => Progress::Done,
        };
        Self { membership: membership.clone(), progress }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each proposal is moved as an event, so no optional part may make events larger.
    #[test]
    fn no_nested_event_decides_the_size_of_an_event() {
        let nested = [
            size_of::<SnapshotEvent>(),
            size_of::<ComparisonEvent>(),
            size_of::<StoreEvent>(),
            size_of::<DiskEvent>(),
            size_of::<TimeEvent>(),
            size_of::<FeedEvent>(),
            size_of::<RestoreEvent>(),
        ];
        assert!(nested.iter().all(|size| *size < size_of::<(Change, Reply<Changed>)>()));
    }
}
