//! The results of comparing replicas.
//!
//! The public types describe one comparison, and a difference that is known to exist. The private
//! `Replicas` is what the node reports to its driver about these matters, for the health, the
//! readiness, the metrics and `raftctl`. A *digest* is a hash of a state or of replies. A *replay*
//! is a Store applying entries again after a restart. A *resync* replaces the state of one member
//! by that of another.

use std::fmt;

use serde::Serialize;

use super::fitness::unfit;
use super::gate::Refusal;
use super::quorum::{Fitness, Link};
use super::{MemberStatus, Status, Uncompared, quorum_of};
use crate::base::protocol::Release;
use crate::types::{Index, NodeId, RaftId};

/// The result of comparing the whole state of all members at one log index. See
/// [`Mailbox::compare`](crate::Mailbox::compare).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The log index at which the states were compared.
    pub index: Index,
    /// The members that took part, grouped by equal state, the largest group first. More than one
    /// group is a difference.
    pub groups: Vec<Vec<NodeId>>,
    /// The members that did not take part. Nothing is known about their state.
    pub left_out: Vec<(NodeId, LeftOut)>,
    /// Whether the states were compared only partly, because the order within some value cannot be
    /// judged. [`manual::comparing`](crate::manual::comparing) says how a state supplies a digest of its own.
    pub is_partial: bool,
    /// [`Difference::majority`] after this comparison. None without a difference.
    #[serde(skip)]
    pub(crate) majority: Option<Vec<NodeId>>,
}

impl Comparison {
    /// Whether every member took part, and no difference was found. That proves equal states
    /// unless [`Comparison::is_partial`] is set.
    pub fn all_agree(&self) -> bool {
        self.groups.len() == 1 && self.left_out.is_empty()
    }
}

/// Why a member did not take part in a [`Comparison`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub enum LeftOut {
    /// It is down or cannot be reached.
    Unreachable,
    /// It answers heartbeats, but not the leader's questions about its replica.
    OlderRelease,
    /// Its digest differs, but it runs another version of the program, which may explain that.
    OtherProgram,
    /// Its Store does not implement [`Store::digest`](crate::Store::digest).
    NoDigest,
    /// Its Store did not stop at the index, for example because it restored a later snapshot.
    Missed,
    /// Its Store failed to compute the digest. Its log and its health give the reason.
    Failed,
    /// It took much longer than the others.
    TooSlow,
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => "it is unreachable",
            Self::OlderRelease => "it does not answer questions about its replica",
            Self::OtherProgram => "its digest differs, and it runs another version of the program",
            Self::NoDigest => "its Store does not implement digest",
            Self::Missed => "its Store was already past that index",
            Self::Failed => "its Store failed to compute the digest; see its log",
            Self::TooSlow => "it did not finish in time",
        })
    }
}

/// Replicas that are known to differ. See [`Mailbox::difference`](crate::Mailbox::difference).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(serde::Deserialize), serde(default))]
pub struct Difference {
    /// The first log index at which the replicas are known to differ.
    pub since: Index,
    /// True if the replies to the entry at `since` differed. False if a [`Comparison`] found
    /// different states at that index; the cause is then at or before it.
    pub in_replies: bool,
    /// The last index before `since` at which a [`Comparison`] found no difference; 0 if unknown.
    pub equal_at: Index,
    /// The members that have the state on which a quorum has agreed. Empty if there is no such
    /// state. The [`copies`](Self::copies) do not count towards that quorum.
    pub majority: Vec<NodeId>,
    /// The other members that were compared, in groups that agree with each other.
    pub others: Vec<Vec<NodeId>>,
    /// If no quorum agrees: the members whose state came from another one after all had last agreed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<NodeId>,
    /// Whether a member has replayed its log to other replies than it gave before. A resync alone
    /// does not help then, because its program still applies commands differently.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_replay: bool,
}

impl Difference {
    /// Whether this member differs from a quorum.
    pub fn is_in_minority(&self, node: NodeId) -> bool {
        !self.majority.is_empty() && self.others.iter().any(|group| group.contains(&node))
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.majority.is_empty() {
            let groups: Vec<String> = self.others.iter().map(|group| nodes(group)).collect();
            write!(f, "no quorum agrees: {} differ from each other", groups.join(" / "))?;
        } else {
            let others = self.others.concat();
            let majority = nodes(&self.majority);
            let verb = if others.len() == 1 { "differs" } else { "differ" };
            write!(f, "{} {verb} from {majority}", nodes(&others))?;
        }

        match (self.in_replies, self.since, self.equal_at) {
            (true, since, _) => write!(f, ", since the replies to entry {since}"),
            (false, since, 0) => write!(f, " in the state at index {since}"),
            (false, since, equal) => {
                write!(f, " in the state at index {since}, and did not at index {equal}")
            }
        }
    }
}

/// An upgraded replica whose replies and digest both differ from those of an old one (R33).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultyUpgrade {
    pub(crate) node: NodeId,
    pub(crate) version: u32,
    /// The members that still run the old program.
    pub(crate) old_nodes: Vec<NodeId>,
    pub(crate) old_version: u32,
    /// The index at which the replies were first found to differ.
    pub(crate) since: Index,
}

impl fmt::Display for FaultyUpgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, version, old_nodes, old_version, .. } = self;
        write!(
            f,
            "the replies and the state of node {node} with program version {version} differ from \
             those of version {old_version} on {}. Stop the rollout, and before any resync see \
             docs/not-serving.md#a-node-is-held",
            nodes(old_nodes)
        )
    }
}

/// For example "node 3" or "nodes 1, 2".
fn nodes(ids: &[NodeId]) -> String {
    let list: Vec<String> = ids.iter().map(NodeId::to_string).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, list.join(", "))
}

/// Why the replay of its log keeps a node from being ready (R57).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplayHold {
    /// The replies of the replay are still being checked.
    Checking,
    /// The replica is held (R77), or a quorum of the voters opposes its changed replay.
    Opposed,
}

/// What a node knows about the replicas, beyond the facts in its `Status`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replicas {
    pub(crate) difference: Option<Difference>,
    /// Whether nothing but a changed replay shows that difference, so the states may be equal.
    pub(crate) is_only_in_replay: bool,
    /// Only a leader knows of a faulty upgrade.
    pub(crate) faulty_upgrade: Option<FaultyUpgrade>,
    /// The index of the last comparison in which two or more members took part; 0 if this node
    /// knows of none.
    pub(crate) compared_at: Index,
    /// The leader's clock at the end of that comparison, in milliseconds since 1970.
    pub(crate) compared_millis: u64,
    /// Whether that comparison has left out a member, or a part of the state.
    pub(crate) is_partial: bool,
    /// Why a replica that differs would go unnoticed. None if it would be noticed.
    pub(crate) uncompared: Option<Uncompared>,
    /// On a leader: the links between the other voters that are not known to work, by node ids.
    pub(crate) unproven_links: Vec<Link>,
    /// Whether this follower has been behind the log of its leader ever since its start.
    pub(crate) is_catching_up: bool,
    /// On the leader of a catalogue: whether any node has groups that are not healthy.
    pub(crate) has_unwell_groups: bool,
    /// The members that differ from the majority.
    pub(crate) minority: Vec<RaftId>,
    /// The states that keep this replica from serving some calls.
    pub(crate) refusals: Vec<Refusal>,
    /// The members that are held (R77).
    pub(crate) held: Vec<NodeId>,
    /// The index at which this run has last replaced a state that may have been wrong; 0: never.
    pub(crate) discarded_at: Index,
    /// The log index at which a backup has last replaced the state; 0 if none is known.
    pub(crate) restored_at: Index,
    /// The release of this node and, on a leader, of each member that reports its release.
    pub(crate) releases: Vec<(NodeId, Release)>,
    pub(crate) copy_at_stop: CopyAtStop,
}

/// What a graceful stop does with the copy of a state in memory (R57).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CopyAtStop {
    /// The earlier copy may be the right state, and this one may not.
    #[default]
    Stays,
    /// This replica differs from its peers, so another replay may differ from it, too.
    Goes,
    IsRenewed,
}

impl Replicas {
    /// Whether a member is known to differ from the majority, or is held.
    pub(crate) fn differs(&self, id: NodeId) -> bool {
        self.held.contains(&id) || self.difference.iter().any(|known| known.is_in_minority(id))
    }

    /// The difference that the metrics report. It is None if only a changed replay shows it: the
    /// alert on that metric is critical, and a reply that was merely reworded must not raise it.
    pub(crate) fn alerting_difference(&self) -> Option<&Difference> {
        self.difference.as_ref().filter(|_| !self.is_only_in_replay)
    }

    /// How many voters may fail if each of the `unproven_links` is taken to be broken (R62).
    /// `status` must be that of a leader.
    pub(crate) fn spare(&self, status: &Status) -> usize {
        let fitness = |member: &MemberStatus| match unfit(status, member, self.differs(member.id)) {
            None => Fitness::Fit,
            Some(_) => Fitness::Doubtful,
        };
        quorum_of(status, &self.unproven_links, fitness).spare()
    }

    /// The release that a member runs, such as "0.9.0", if this node knows it.
    pub(crate) fn release_of(&self, member: &MemberStatus) -> Option<String> {
        let (_, release) = self.releases.iter().find(|(id, _)| *id == member.id)?;
        Some(release.number())
    }
}
