//! What a node knows about itself and its cluster, for people and programs.
//!
//! `Status` holds the facts, the problems that were raised (`alarm`), and remarks on the summary
//! (`caveats`). From these, `health` computes a `HealthReport`: a level, problems and remedies.

pub(crate) mod alarm;
mod caveats;
pub(crate) mod comparison;
pub(crate) mod fitness;
pub(crate) mod gate;
pub(crate) mod health;
pub(crate) mod public;
pub(crate) mod quorum;
mod remedy;
mod report;

use std::fmt;

use serde::Serialize;

pub use crate::types::cause::Cause;
use crate::types::{Index, NodeId, Term};
use alarm::Alarm;
pub(crate) use caveats::{Caveats, Uncompared};
pub use health::Level;
pub(crate) use health::{
    BRIEF_OUTAGE, NO_FIRST_SNAPSHOT, has_caught_up, lacks_quorum, may_have_lost_quorum, quorum_of,
    time as duration_text,
};
pub(crate) use remedy::Audience;
pub(crate) use report::Condition;
pub use report::{Finding, HealthReport};

/// The current role of this node (raft-rs `StateRole`, plus learner).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub enum Role {
    /// Not started yet, or not yet a member of a cluster.
    #[default]
    Starting,
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it would win an election (Raft thesis, section 9.6).
    PreCandidate,
    /// Requests votes; or has won the election, and the term is not durable yet.
    Candidate,
    /// Is the leader.
    Leader,
    /// Receives the log and does not vote.
    Learner,
    /// Stopped.
    #[cfg_attr(feature = "cli", serde(other))]
    Stopped,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "starting",
            Self::Follower => "follower",
            Self::PreCandidate => "pre-candidate",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Learner => "learner",
            Self::Stopped => "stopped",
        })
    }
}

/// How the leader replicates to a member (raft-rs `ProgressState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub enum Replication {
    /// Looking for the end of the member's log.
    Probe,
    /// Streaming entries.
    Replicate,
    /// Sending a snapshot.
    #[cfg_attr(feature = "cli", serde(other))]
    Snapshot,
}

/// The quorum in which a member counts (Raft thesis, section 4.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub enum VotingRole {
    /// It votes.
    Voter,
    /// While members change by joint consensus: it votes among the new voters only.
    Incoming,
    /// While members change by joint consensus: it votes among the old voters only, and will be
    /// removed or become a learner.
    Outgoing,
    /// It receives the log and does not vote.
    #[default]
    #[cfg_attr(feature = "cli", serde(other))]
    Learner,
}

/// Whether the Store of a node keeps up with what is committed, or what it is doing instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub enum StoreState {
    /// The Store keeps up: it has applied everything that was committed an election timeout ago.
    #[default]
    Current,
    /// The Store is restoring a snapshot, or is about to.
    Restoring,
    /// The Store is replaying the entries that were committed before the node started.
    Replaying,
    /// The Store is applying entries, but lags more than an election timeout behind the commit
    /// index.
    Behind,
    /// The Store has entries to apply, and has made no progress for more than an election timeout.
    #[cfg_attr(feature = "cli", serde(other))]
    Hanging,
}

impl fmt::Display for StoreState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Current => "current",
            Self::Restoring => "restoring",
            Self::Replaying => "replaying",
            Self::Behind => "behind",
            Self::Hanging => "hanging",
        })
    }
}

/// One member, as this node sees it. Times are measured in ticks of this node: a machine that was
/// suspended does not count the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct MemberStatus {
    /// Its node id.
    pub id: NodeId,
    /// Its address.
    pub addr: String,
    /// The random id of its data directory, in hex. Empty if it was added and has not joined yet.
    pub incarnation: String,
    /// The quorum in which it counts.
    pub role: VotingRole,
    /// Whether it is one of the old or the new voters.
    pub voter: bool,
    /// The last log index that the member is known to have. Only the leader reports it; on the
    /// leader, None means that the member is silent and has acknowledged nothing to this leader.
    pub matched: Option<Index>,
    /// How many entries of the leader's log the member is not known to have. Only the leader
    /// reports it. If `matched` is None, it counts only the entries that this leader has appended.
    pub lag: Option<u64>,
    /// The last index that its Store has applied, as recently reported; on the leader only. None if
    /// it has not reported one.
    pub applied: Option<Index>,
    /// Whether its Store is known not to keep up with what is committed; on the leader only.
    pub store_lags: bool,
    /// Whether it has reported that its disk is nearly full; on the leader only.
    pub disk_short: bool,
    /// Whether it has reported that it is about to stop; on the leader only.
    pub is_stopping: bool,
    /// How the leader replicates to it; on the leader only.
    pub replication: Option<Replication>,
    /// How much of its snapshot has been sent, 0 to 100; on the leader only, and only in
    /// [`Replication::Snapshot`].
    pub snapshot_percent: Option<u8>,
    /// Why the last attempt to send it a snapshot has failed, or still waits; on the leader only.
    /// Empty once it needs none.
    pub snapshot_obstacle: String,
    /// Milliseconds since the last message from the member. None if there was none yet, or the
    /// member is this node. Followers exchange messages only in elections, so it is also None if
    /// the member fell silent while both it and this node were followers.
    pub last_contact_ms: Option<u64>,
    /// Whether it is reachable. On the leader: whether it was heard within an election timeout. A
    /// follower knows this only for its leader. Without a leader: whether it answered in the last
    /// three election timeouts. None if unknown.
    pub reachable: Option<bool>,
    /// Whether the member acknowledges new entries; one whose disk or Store hangs is reachable, but
    /// does not. Only the leader reports it; on the leader, None means that it was just elected and
    /// has no acknowledgement from the member yet.
    pub acknowledges: Option<bool>,
    /// The highest protocol version that it allows the cluster to use; on the leader only. None if
    /// it has not reported that yet.
    pub protocol: Option<u32>,
    /// The version of your program that it runs; on the leader only. None if it has not reported
    /// that yet.
    pub program_version: Option<u32>,
    /// Why the process at its address recently rejected a connection from this node, with the
    /// address and the remedy. Empty if it did not.
    pub refusal: String,
    /// Why this node could not connect to it when it last tried; empty: it could.
    pub unreachable: String,
}

/// A snapshot of a node's state; `Mailbox::status` and `Mailbox::watch` give it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct Status {
    /// This node's id.
    pub id: NodeId,
    /// Its cluster, in hex; empty before it belongs to one.
    pub cluster_id: String,
    /// Its role.
    pub role: Role,
    /// The leader it knows; 0: none.
    pub leader_id: NodeId,
    /// That leader's address; empty: unknown.
    pub leader_addr: String,
    /// How long the node has been running, in milliseconds. Like the other times, it is measured in
    /// ticks of the node, not by the wall clock.
    pub up_ms: u64,
    /// For how long, in milliseconds, `leader_id` has had this value.
    pub leader_ms: u64,
    /// Its term.
    pub term: Term,
    /// The last index known to be committed.
    pub commit: Index,
    /// The last index that its Store has applied.
    pub applied: Index,
    /// Whether its Store keeps up, or what the Store does instead.
    pub store: StoreState,
    /// For how long, in milliseconds, `store` has had this value.
    pub store_ms: u64,
    /// The last index of its log.
    pub last_index: Index,
    /// The index of its newest snapshot; 0: none.
    pub snapshot: Index,
    /// While another node sends it a snapshot: how much of that has arrived, 0 to 100.
    pub receives_percent: Option<u8>,
    /// The health level of the cluster, as reported by the leader. None if this node is the leader,
    /// or if there is none.
    pub leader_says: Option<Level>,
    /// The protocol version that the cluster uses; 0: this node belongs to none.
    pub protocol: u32,
    /// Every member runs this version of your program, or a newer one: see
    /// [`Config::program_version`](crate::Config::program_version).
    pub program_version: u32,
    /// [`Config::max_program_version`](crate::Config::max_program_version) of this node.
    pub max_program_version: Option<u32>,
    /// Whether any command with an idempotency key has been committed
    /// ([`Mailbox::propose_once`](crate::Mailbox::propose_once)). If so, every member keeps the
    /// replies to such commands.
    pub uses_keys: bool,
    /// How many members have ever left the cluster. A replaced data directory counts as one.
    pub departed: u64,
    /// The members, by node id.
    pub members: Vec<MemberStatus>,
    /// Messages from peers that were refused because they were invalid.
    pub refused_messages: u64,
    /// What the log dropped when it was opened: an unsynced tail after a crash. Empty: nothing.
    pub dropped_tail: String,
    /// Whether the disk has not finished a write for longer than a heartbeat.
    pub disk_stalled: bool,
    /// Bytes that the log can still write: the unused space in its files, plus the free space on
    /// their disk. None: not known.
    pub disk_free: Option<u64>,
    /// Whether `disk_free` is less than `Config::disk_reserve`. If so, this node refuses proposals
    /// while it is the leader.
    #[doc(alias = "low_disk_space")]
    pub disk_short: bool,
    /// The size of the largest command that this node refused as leader because it would have used
    /// the disk reserve. 0 if there is none, or space was freed since.
    pub disk_lacks: u64,
    /// Whether this node knows that it was removed from its cluster: it stops once the others know
    /// it too.
    pub removed: bool,
    /// What is wrong with the TLS certificate of this node, or that it expires soon. Empty:
    /// nothing.
    pub certificate: String,
    /// Whether this node still accepts connections without TLS (`Tls::allow_plain`), although every
    /// other member speaks it.
    pub plain_unneeded: bool,
    /// Why the last attempt to take a snapshot failed. Until one succeeds the log only grows.
    /// Empty: it did not fail.
    pub snapshot_failure: String,
    /// How many members the first election needs (`Config::min_members`), if there are too few.
    /// Otherwise 0.
    pub awaits_members: usize,
    /// Describes a configured address that belongs to a different cluster than the data directory.
    /// Empty if there is none.
    pub elsewhere: String,
    /// What it is waiting for before it belongs to a cluster. Empty if nothing.
    pub waiting: String,
    /// [`Status::health()`] as text: what is wrong, or that nothing is, and what to do. Problems
    /// that no other field shows begin with their code and a node id, as in `[clock-skew 3]`.
    pub health: String,
    // These two are serialized, so that a status that was read from JSON has the same `health()`.
    #[cfg_attr(feature = "cli", serde(deserialize_with = "crate::base::known::items"))]
    pub(crate) alarms: Vec<Alarm>,
    pub(crate) caveats: Caveats,
}

impl Status {
    /// Whether this node is the leader, as far as it knows. A leader that is cut off learns late
    /// that it was replaced, so fence work outside the cluster with [`Status::term`].
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Whether this node knows a leader, which may be itself.
    #[doc(alias = "is_started", alias = "available")]
    pub fn has_leader(&self) -> bool {
        self.leader_id != 0
    }

    /// The health of the cluster, as far as this node knows: which members are unreachable and
    /// since when, how many more failures it tolerates, and what to do. The leader knows the most.
    ///
    /// If this status was read from JSON, the report lacks the kinds of problems that this release
    /// does not know.
    pub fn health(&self) -> HealthReport {
        self.caveats.apply(self.health_for(Audience::Program, &self.alarms))
    }

    /// Computes the health from the fields and `alarms`. `audience` selects whether remedies name
    /// API calls or `raftctl` commands.
    pub(crate) fn health_for(&self, audience: Audience, alarms: &[Alarm]) -> HealthReport {
        let mut health = health::evaluate(self, audience, alarms);
        let alarms = if self.role == Role::Stopped { &[] } else { alarms };
        alarm::add(alarms, audience, &mut health);
        health::defer_resync(&mut health);
        health
    }

    /// Sets the alarms and the caveats, and writes the health text. Must follow every change of
    /// another field.
    pub(crate) fn describe(&mut self, alarms: Vec<Alarm>, caveats: Caveats) {
        self.alarms = alarms;
        self.caveats = caveats;
        self.health = self.health().to_string();
    }
}

/// The current leader, as an item of `Mailbox::leader_changes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LeaderChange {
    /// The term. If `is_self`, it is a fencing token. Without a leader, it may be the term of an
    /// election that had no winner.
    pub term: Term,
    /// The leader's node id; 0: none known.
    pub leader_id: NodeId,
    /// Its address; empty: unknown.
    pub leader_addr: String,
    /// Whether this node leads.
    pub is_self: bool,
}

#[cfg(all(test, feature = "cli"))]
mod tests;
