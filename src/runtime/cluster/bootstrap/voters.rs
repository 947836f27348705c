//! Chooses the initial members that vote from the beginning. The others begin without a log, and so
//! get the state of the leader (R48).

use std::cmp::Reverse;

use super::peer::BootstrapPeer;
use crate::base::zoo::{self, Bug};
use crate::runtime::host::standing::{Contents, InitialState};
use crate::types::{Member, Membership, NodeId};

/// The first voters among these initial members, in the same order. If the Stores begin with
/// different states, that is only the one with the largest, so that an empty Store replaces no data.
pub(super) fn among<'a>(group: &[&'a BootstrapPeer]) -> Vec<&'a BootstrapPeer> {
    let willing: Vec<_> = group.iter().copied().filter(|c| !stays_learner(c, group)).collect();
    if !differ(&willing) || zoo::has(Bug::FoundersDiffer) {
        return willing;
    }
    let largest = willing.into_iter().min_by_key(|c| Reverse(c.state.map(|state| state.size)));
    largest.into_iter().collect()
}

/// Whether this peer stays a learner. If all initial members are meant not to vote, as with one
/// `Config` for all nodes, the setting applies only to nodes that join later.
fn stays_learner(peer: &BootstrapPeer, group: &[&BootstrapPeer]) -> bool {
    peer.is_learner && group.iter().any(|c| !c.is_learner) && group.iter().all(|c| !c.is_legacy)
}

/// Whether the Stores of this group begin with different states. With a member of a release before
/// 0.5, a difference counts only if all states are known and come from one program.
fn differ(group: &[&BootstrapPeer]) -> bool {
    let first = group.first().and_then(|c| c.state);
    let is_comparable =
        |c: &&BootstrapPeer| c.state.zip(first).is_some_and(|(a, b)| a.program == b.program);
    group.iter().any(|a| group.iter().any(|b| !are_alike(a, b)))
        && (group.iter().all(|c| !c.is_legacy) || group.iter().all(is_comparable))
}

/// Two versions of a program write different snapshots of an empty state, and the older one may be
/// unable to restore that of the newer. So states in memory count as equal if both are that small.
fn are_alike(a: &BootstrapPeer, b: &BootstrapPeer) -> bool {
    let in_memory = !a.is_durable && !b.is_durable;
    let Some((a, b)) = a.state.zip(b.state) else { return a.state == b.state };
    let is_small = |state: InitialState| in_memory && (1..=Contents::MARGIN).contains(&state.size);
    a.hash == b.hash
        || a.program != b.program && (is_small(a) && is_small(b) || a.size.max(b.size) == 0)
}

/// Gives the members of a record in which all vote the roles that this group has.
pub(super) fn assign(record: Membership, group: &[&BootstrapPeer]) -> Membership {
    let voters = among(group);
    let votes = |m: &Member| voters.iter().any(|c| c.node_id == m.node_id);
    let stays = |id| group.iter().any(|c| c.node_id == id && stays_learner(c, group));
    with_roles(record, &votes, &stays)
}

/// Whether [`assign`] could make `proposed` of this record.
pub(super) fn is_assigned(proposed: &Membership, record: Membership) -> bool {
    let voters = &proposed.conf_state.voters;
    let votes = |m: &Member| voters.contains(&m.raft_id) && !m.learner_only;
    let stays = |id| proposed.by_node(id).is_some_and(|m| m.learner_only);
    *proposed == with_roles(record, &votes, &stays)
        && (voters.len() == 1 || !voters.is_empty() && !has_source(proposed))
}

/// Whether the other initial members take the state of the only voter of this record.
pub(super) fn has_source(record: &Membership) -> bool {
    record
        .members
        .iter()
        .any(|m| !m.learner_only && record.conf_state.learners.contains(&m.raft_id))
}

fn with_roles(
    mut record: Membership,
    votes: &dyn Fn(&Member) -> bool,
    stays_learner: &dyn Fn(NodeId) -> bool,
) -> Membership {
    let conf = &mut record.conf_state;
    conf.voters.clear();
    for member in &mut record.members {
        member.learner_only = stays_learner(member.node_id);
        let role = if votes(member) { &mut conf.voters } else { &mut conf.learners };
        role.push(member.raft_id);
    }
    record
}
