//! What a node knows about itself and its cluster, for people and programs.

pub(crate) mod alarm;
mod health;
mod remedy;

use std::fmt;

use serde::Serialize;

use crate::types::{Index, NodeId, Term};
use alarm::{Alarm, Kind};
pub use health::{Health, Level, Problem};
pub(crate) use health::{NO_FIRST_SNAPSHOT, time as span};
pub(crate) use remedy::Audience;

/// What this node is right now (raft-rs `StateRole`, and learners told apart).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Not started yet, or no member of a cluster yet.
    #[default]
    Starting,
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it would win an election (Raft thesis, section 9.6).
    PreCandidate,
    /// Asks for votes; or was elected, and its disk does not hold the term yet.
    Candidate,
    /// Leads.
    Leader,
    /// Receives the log and does not vote.
    Learner,
    /// Stopped.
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
pub enum Replication {
    /// Looking for the end of the member's log.
    Probe,
    /// Streaming entries.
    Replicate,
    /// Sending a snapshot.
    Snapshot,
}

/// Whose majority a member counts for (Raft thesis, section 4.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum VotingRole {
    /// It votes.
    Voter,
    /// While members change by joint consensus: it votes among the new voters only.
    Incoming,
    /// While members change by joint consensus: it votes among the old voters only, and will go or
    /// be a learner.
    Outgoing,
    /// It receives the log and does not vote.
    #[default]
    Learner,
}

/// Whether the Store of a node keeps up with what is committed, or what it is at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StoreState {
    /// It has applied what was committed an election timeout ago.
    #[default]
    Current,
    /// It restores a snapshot, or is about to.
    Restoring,
    /// It applies what was committed before the node started.
    Replaying,
    /// It applies, and does not keep up.
    Behind,
    /// It has finished nothing for longer than an election timeout, and does not keep up.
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
pub struct MemberStatus {
    /// Its node id.
    pub id: NodeId,
    /// Its address.
    pub addr: String,
    /// The random name of its data directory, in hex; empty: it was added and has not joined yet.
    pub incarnation: String,
    /// Whose majority it counts for.
    pub role: VotingRole,
    /// Whether it votes, be it among the old voters or the new.
    pub voter: bool,
    /// The last entry that it is known to hold; on the leader only. None there: it is silent, and has
    /// acknowledged nothing to this leader.
    pub matched: Option<Index>,
    /// Entries of the leader's log that it is not known to hold; on the leader only. If `matched` is None, only
    /// those that this leader has appended.
    pub lag: Option<u64>,
    /// The last entry that its Store has applied, as it told a moment ago; on the leader only. None: it
    /// has not told, as members of earlier releases never do.
    pub applied: Option<Index>,
    /// Whether its Store is known not to keep up with what is committed; on the leader only.
    pub store_lags: bool,
    /// Whether it has told that its disk is nearly full; on the leader only.
    pub disk_short: bool,
    /// How the leader replicates to it; on the leader only.
    pub replication: Option<Replication>,
    /// How much of the snapshot that it is being sent has left, 0 to 100; on the leader only, and
    /// only while it is in [`Replication::Snapshot`].
    pub snapshot_percent: Option<u8>,
    /// Milliseconds since the last message from it; None: none yet, or it is this node. Followers
    /// hear from each other in elections only, so it is also None if a member fell silent while both followed.
    pub last_contact_ms: Option<u64>,
    /// Whether it can be reached: on the leader, whether it was heard within an election timeout;
    /// on a follower known of the leader only; without a leader, whether it answered in the last
    /// three election timeouts. None: this node cannot tell.
    pub reachable: Option<bool>,
    /// Whether it acknowledges what it is sent; on the leader only. One whose disk or Store hangs can
    /// be reached and does not. None there: it has not yet, and the leader is new.
    pub acknowledges: Option<bool>,
    /// The newest protocol version to which it lets the cluster rise; on the leader only. None: it has not
    /// told yet.
    pub protocol: Option<u32>,
    /// The version of your program that it runs; on the leader only. None: it has not told yet.
    pub program_version: Option<u32>,
    /// What it, or whoever is at its address, said when it turned this node away a moment ago, and where;
    /// empty: it did not. It holds the remedy.
    pub refusal: String,
    /// Why this node could not connect to it when it last tried; empty: it could.
    pub unreachable: String,
}

/// A snapshot of a node's state; `Mailbox::status` and `Mailbox::watch` give it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Status {
    /// This node's id.
    pub id: NodeId,
    /// Its cluster, in hex; empty before it belongs to one.
    pub cluster_id: String,
    /// What it is.
    pub role: Role,
    /// The leader it knows; 0: none.
    pub leader_id: NodeId,
    /// That leader's address; empty: unknown.
    pub leader_addr: String,
    /// For how long, in milliseconds, it has been running. Like the other times it counts its own ticks.
    pub up_ms: u64,
    /// For how long, in milliseconds, that leader or none has been known.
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
    /// The health of the cluster as its leader judges it. None: this node leads, there is no leader, or the
    /// leader runs an earlier release, which does not tell.
    pub leader_says: Option<Level>,
    /// The protocol version that the cluster uses; 0: this node belongs to none.
    pub protocol: u32,
    /// Every member runs this version of your program, or a newer one: see
    /// [`Config::program_version`](crate::Config::program_version).
    pub program_version: u32,
    /// Whether a command with a key was committed ([`Mailbox::propose_once`](crate::Mailbox::propose_once)). Then every
    /// member's Store remembers answers.
    pub uses_keys: bool,
    /// How many data directories have left the cluster.
    pub departed: u64,
    /// The members, by node id.
    pub members: Vec<MemberStatus>,
    /// Messages from peers that were refused because they made no sense.
    pub refused_messages: u64,
    /// What the log dropped when it was opened: an unsynced tail after a crash. Empty: nothing.
    pub dropped_tail: String,
    /// Whether the disk has not finished a write for longer than a heartbeat.
    pub disk_stalled: bool,
    /// Bytes that the log can still write: what its files have room for, and what is free on their
    /// disk. None: not known.
    pub disk_free: Option<u64>,
    /// Whether that is less than `Config::disk_reserve`: while this node leads it refuses proposals.
    pub disk_short: bool,
    /// The size of the largest command that this node refused as leader because it did not fit in beside the
    /// reserve. 0: none, or there was room for it since.
    pub disk_lacks: u64,
    /// Whether this node knows that it was removed from its cluster: it ends once the others know, too.
    pub removed: bool,
    /// What is wrong with the TLS certificate of this node, or that it expires soon. Empty: nothing.
    pub certificate: String,
    /// Whether this node still accepts connections without TLS (`Tls::allow_plain`), although every other
    /// member speaks it.
    pub plain_unneeded: bool,
    /// Why the last try to take a snapshot failed. Until one succeeds the log only grows. Empty: it
    /// did not fail.
    pub snapshot_failure: String,
    /// The members that the first election waits for (`Config::min_members`); 0: for none.
    pub awaits_members: usize,
    /// The address of the list it was started with, or of its configuration, behind which another
    /// cluster was found than that of its data directory, and which; empty: none.
    pub elsewhere: String,
    /// For what it waits before it belongs to a cluster; empty: for nothing.
    pub waiting: String,
    /// [`Status::health()`] in words: what is wrong, or that nothing is, and what to do. Problems that no
    /// other field shows have a code, as in `[clock-skew 3]`, and `health()` reads them from here.
    pub health: String,
}

impl Status {
    /// Whether this node is the leader, as far as it knows. A leader that is cut off learns late that
    /// it was replaced, so fence work outside the cluster with [`Status::term`].
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Whether this node knows a leader, which may be itself.
    #[doc(alias = "is_started", alias = "available")]
    pub fn has_leader(&self) -> bool {
        self.leader_id != 0
    }

    /// How well the cluster is, as far as this node knows: who is unreachable and since when, how
    /// many more failures it stands, what to do. The leader knows most.
    pub fn health(&self) -> Health {
        self.health_with(&self.alarms())
    }

    /// The health that follows from the other fields and these alarms.
    pub(crate) fn health_with(&self, alarms: &[Alarm]) -> Health {
        self.health_for(Audience::Program, alarms)
    }

    /// The same, with remedies for this audience.
    pub(crate) fn health_for(&self, audience: Audience, alarms: &[Alarm]) -> Health {
        let volatile = alarms.iter().any(|alarm| alarm.kind == Kind::VolatileNoQuorum);
        let mut health = health::evaluate(self, audience, volatile);
        alarm::add(if self.role == Role::Stopped { &[] } else { alarms }, audience, &mut health);
        health
    }

    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        alarm::parse(&self.health)
    }

    /// Replaces the alarms, and writes the health anew.
    pub(crate) fn set_alarms(&mut self, alarms: &[Alarm]) {
        self.health = self.health_with(alarms).to_string();
    }

    /// For a node with `Durability::Volatile`: if it lacks a quorum, replaces the advice to recover
    /// from a data directory, because there is none.
    pub(crate) fn advise_volatile(&mut self) {
        if !health::lacks_quorum(self) {
            return;
        }
        let (kind, mut alarms) = (Kind::VolatileNoQuorum, self.alarms());
        alarms.retain(|alarm| alarm.kind != kind);
        let detail = "with Durability::Volatile, a voter that restarts loses its state, and cannot \
                      rejoin without a quorum of the others";
        alarms.push(Alarm { kind, node: self.id, detail: detail.to_owned() });
        self.set_alarms(&alarms);
    }

    /// The same with its health in words, which must follow every change of it.
    pub(crate) fn reword(&mut self) {
        self.health = self.health().to_string();
    }
}

/// Who leads, as a stream of `Mailbox::leader_changes` tells it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LeaderChange {
    /// The term. A fencing token where `is_self`; without a leader it may be that of an election
    /// which nobody has won.
    pub term: Term,
    /// The leader's node id; 0: none known.
    pub leader_id: NodeId,
    /// Its address; empty: unknown.
    pub leader_addr: String,
    /// Whether this node leads.
    pub is_self: bool,
}
