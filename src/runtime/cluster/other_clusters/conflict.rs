//! Decides whether the answer of a listed address forbids this node to serve (R56).

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::host::View;
use crate::runtime::host::standing::Standing;
use crate::status::alarm::Kind;
use crate::types::{ClusterId, Member, Membership};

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

/// Whether this node is the first member of its cluster, and no other has ever joined.
pub(in crate::runtime::cluster) fn is_alone(view: &View) -> bool {
    let (Some(membership), Some((_, own))) = (&view.membership, view.cluster()) else {
        return false;
    };
    let none_removed = membership.next_raft_id <= own + membership.members.len() as u64;
    none_removed && membership.members.iter().all(|m| m.raft_id == own || !m.has_joined())
}

/// The conflict that this answer of `addr` shows.
pub(super) fn find(view: &View, origin: Origin, addr: &str, info: &InfoAnswer) -> Option<Conflict> {
    let (own, raft_id) = view.cluster()?;
    let cluster = ClusterId::from_slice(&info.cluster_id)?;
    let conflict = |kind, detail| Some(Conflict { kind, cluster, detail });
    if cluster == own {
        // With further voters, those admit only one of the two.
        let decides = view.membership.as_ref()?.conf_state.voters == [raft_id];
        // A copy that has not recorded its address yet stops by itself.
        let is_recorded = info.membership.as_ref()?.members.iter().any(|m| m.addr == info.addr);
        let detail = format!("this node and {addr} run on copies of one data directory");
        let is_fork = decides && is_recorded && view.is_twin(raft_id, &view.addr, info);
        return conflict(Kind::CopyRuns, detail).filter(|_| is_fork);
    }
    // The answer may come from a forgotten machine, whose cluster is long gone.
    if !is_alone(view) {
        return None;
    }
    match origin {
        Origin::Restored if !zoo::has(Bug::RecoveredServes) => conflict(
            Kind::RestoredAlone,
            format!(
                "this node was restored as the only member of cluster {own}, and {addr}, which is \
                 on its peer list, belongs to cluster {cluster}"
            ),
        ),
        Origin::Alone if has_as_member(info, view) && !zoo::has(Bug::StrayServes) => conflict(
            Kind::MemberElsewhere,
            format!(
                "a lone node has bootstrapped this cluster {own}, but {addr}, which is on the peer \
                 list, belongs to cluster {cluster}, and that has this node as a member"
            ),
        ),
        Origin::Restored | Origin::Alone | Origin::Shared => None,
    }
}

/// A node id alone proves nothing, because every deployment uses the same ones.
fn has_as_member(info: &InfoAnswer, view: &View) -> bool {
    let is_listed = Standing::of(info).is_some_and(|standing| standing.lists_sender);
    let own_id = view.identity.map(|identity| identity.node_id);
    let is_me = |m: &Member| m.addr == view.addr || is_listed && Some(m.node_id) == own_id;
    let membership = info.membership.clone().and_then(|m| Membership::from_pb(m).ok());
    let members = membership.iter().flat_map(|m| &m.members);
    members.filter(|member| member.has_joined() && member.raft_id != info.raft_id).any(is_me)
}
