//! Decides whether the answer of a listed address forbids this node to serve (R56).
//!
//! A node that has lost its disk may bootstrap a new cluster of one while its real cluster is
//! unreachable. Both clusters would then take writes: the data has *forked*. `Watch` asks the
//! addresses on this node's peer list, and passes each answer to `find`, which knows three
//! conflicts:
//!
//! - `CopyRuns`: this node is the only voter, and a copy of its data directory runs, too.
//! - `MemberElsewhere`: another cluster has the only voter of this cluster as a member.
//! - `RestoredAlone`: this node was restored as a cluster of one, and a listed peer has another
//!   cluster.
//!
//! A cluster of several voters never has a conflict.

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::offline::numbering;
use crate::runtime::host::View;
use crate::runtime::host::standing::Standing;
use crate::status::alarm::Kind;
use crate::types::{ClusterId, Member, Membership, RaftId};

/// The raft id of the first member of a cluster that was bootstrapped.
const FIRST_RAFT_ID: RaftId = 1;

/// How the cluster of this node began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::runtime::cluster) enum Origin {
    /// By a restore or a recovery.
    Restored,
    /// This node has bootstrapped it alone.
    Alone,
    /// With other members, or they have joined before this start.
    Shared,
}

/// Another cluster, or a copy of this one, beside which this node would fork the data.
#[derive(Clone, Debug)]
pub(super) struct Conflict {
    pub(super) kind: Kind,
    pub(super) cluster: ClusterId,
    pub(super) detail: String,
}

/// Whether no other node has ever joined the cluster of this node. Members that were added but have
/// not joined do not count.
pub(in crate::runtime::cluster) fn is_alone(view: &View) -> bool {
    let (Some(membership), Some((_, own))) = (&view.membership, view.cluster()) else {
        return false;
    };
    !has_removed_since(membership, own)
        && membership.members.iter().all(|m| m.raft_id == own || !m.has_joined())
}

/// Whether more raft ids were assigned, from `first` on, than there are members.
///
/// A membership does not list its former members. But raft ids are assigned in sequence and never
/// reused, so a surplus id proves a removal: with the first id 1 and two members, the next id is 3,
/// unless a member was removed. The removal of an id below `first` does not show.
fn has_removed_since(membership: &Membership, first: RaftId) -> bool {
    membership.next_raft_id > first + membership.members.len() as u64
}

/// The first member of this node's cluster, which has the raft id 1, if all others that have joined
/// are read replicas (`learner_only`).
pub(super) fn sole_voter(view: &View) -> Option<&Member> {
    let membership = view.membership.as_ref()?;
    let mut others =
        membership.members.iter().filter(|m| m.raft_id != FIRST_RAFT_ID && m.has_joined());
    membership.by_raft(FIRST_RAFT_ID).filter(|_| others.all(|m| m.learner_only))
}

/// Whether this node would acknowledge writes as soon as it starts, and may have a conflict.
pub(super) fn serves_by_itself(view: &View) -> bool {
    let own = view.cluster().map(|(_, raft_id)| raft_id);
    let is_sole_voter = sole_voter(view).is_some_and(|voter| Some(voter.raft_id) == own);
    is_alone(view) || (is_sole_voter && !zoo::has(Bug::RestartedForkServes))
}

/// The conflict that this answer of `addr` shows. `term` is the current one of this node.
pub(super) fn find(
    view: &View,
    origin: Origin,
    term: u64,
    addr: &str,
    info: &InfoAnswer,
) -> Option<Conflict> {
    let (own, raft_id) = view.cluster()?;
    let cluster = ClusterId::from_slice(&info.cluster_id)?;
    let conflict = |kind, detail| Some(Conflict { kind, cluster, detail });

    // The answer comes from this cluster, so only a copy of this node is a conflict.
    if cluster == own {
        // If there are further voters, they admit only one of the two copies.
        let is_only_voter = view.membership.as_ref()?.conf_state.voters == [raft_id];
        // A copy that has not recorded its address yet stops by itself.
        let is_recorded = info.membership.as_ref()?.members.iter().any(|m| m.addr == info.addr);
        let detail = format!("this node and {addr} run on copies of one data directory");
        let is_fork = is_only_voter && is_recorded && view.is_twin(raft_id, &view.addr, info);
        return conflict(Kind::CopyRuns, detail).filter(|_| is_fork);
    }

    if !is_alone(view) {
        // Others have joined. Unless they are all read replicas, there is no conflict.
        let voter = sole_voter(view)?;
        // A read replica that has joined a restored cluster knows that only by the term.
        let is_restored = origin == Origin::Restored || numbering::is_raised(term);
        // Without a leader, the answer may come from a forgotten machine, whose cluster is long gone.
        let is_fork = !is_restored && info.leader_id != 0 && has_as_member(info, view, voter);
        let detail = format!(
            "node {} is the only voter of this cluster {own}, but {addr}, which is on the peer \
             list, belongs to cluster {cluster}, which has a leader and has that node as a member",
            voter.node_id
        );
        return conflict(Kind::MemberElsewhere, detail).filter(|_| is_fork);
    }

    let is_member = sole_voter(view).is_some_and(|voter| has_as_member(info, view, voter));
    match origin {
        Origin::Restored if !zoo::has(Bug::RecoveredServes) => conflict(
            Kind::RestoredAlone,
            format!(
                "this node was restored as the only member of cluster {own}, and {addr}, which is \
                 on its peer list, belongs to cluster {cluster}"
            ),
        ),
        Origin::Alone if is_member && !zoo::has(Bug::StrayServes) => conflict(
            Kind::MemberElsewhere,
            format!(
                "a lone node has bootstrapped this cluster {own}, but {addr}, which is on the peer \
                 list, belongs to cluster {cluster}, and that has this node as a member"
            ),
        ),
        Origin::Restored | Origin::Alone | Origin::Shared => None,
    }
}

/// Whether the cluster that has answered has this voter as a member. A node id alone proves nothing,
/// because every deployment uses the same ones.
fn has_as_member(info: &InfoAnswer, view: &View, voter: &Member) -> bool {
    let is_own = view.cluster().is_some_and(|(_, own)| own == voter.raft_id);
    let addr = if is_own { &view.addr } else { &voter.addr };
    // The voter is recognised by its address. Its node id is enough only if the voter is this node,
    // and the node that has answered has this node on its peer list.
    let is_listed = is_own && Standing::of(info).is_some_and(|standing| standing.lists_sender);
    let is_voter = |m: &Member| m.addr == *addr || is_listed && m.node_id == voter.node_id;

    let membership = info.membership.clone().and_then(|m| Membership::from_pb(m).ok());
    let members = membership.iter().flat_map(|m| &m.members);
    members.filter(|member| member.has_joined() && member.raft_id != info.raft_id).any(is_voter)
}
