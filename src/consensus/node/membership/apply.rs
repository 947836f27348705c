//! Applies committed membership entries to the engine and to the address book (R6).
//!
//! This is deterministic: every node accepts or refuses the same entry for the same reason.

use bytes::Bytes;

use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::conf_change::{decode, decode_context};
use crate::consensus::node::core::Core;
use crate::types::{Entry, Index, Member, NodeId, RaftId};

/// Applies a configuration change. Returns whether the membership changed.
pub(in crate::consensus::node) fn conf_change(core: &mut Core, entry: &Entry) -> bool {
    let applied = decode(&entry.data).and_then(|steps| {
        let change = decode_context(&entry.context)?;
        let conf = core.raw.apply_conf_change(&steps).map_err(|e| e.to_string())?;
        Ok((conf, change))
    });
    let (conf, change) = match applied {
        Ok(applied) => applied,
        Err(reason) => {
            slog::warn!(core.logger, "membership change refused";
                "index" => entry.index, "reason" => &reason);
            return false;
        }
    };

    if let Some(m) = &mut core.membership {
        for new in change.upsert.iter().filter(|new| m.by_raft(new.raft_id).is_none()) {
            // Among many groups, group 0 reports this once for all.
            if let Some(old) = m.by_node(new.node_id).filter(|_| !core.hosting.is_hosted()) {
                slog::warn!(core.logger, "replacing a silent member by an empty node with the same \
                    id, which is a learner until it has caught up";
                    "peer" => new.node_id, "addr" => &new.addr, "old_addr" => &old.addr);
            }
        }
        m.conf_state = (&conf).into();
    }
    update_address_book(core, change, entry.index);

    let votes = core.raw.raft.prs().conf().voters().contains(core.raft_id());
    if core.is_leader() && !votes && !zoo::has(Bug::LeadWithoutVote) {
        // A leader that is no longer a voter must not count itself towards a quorum (H1, H2).
        let term = core.term();
        core.raw.raft.become_follower(term, 0);
    }
    true
}

/// Applies a change of addresses or metadata. Returns whether the membership changed.
pub(in crate::consensus::node) fn address_change(
    core: &mut Core,
    body: &Bytes,
    index: Index,
) -> bool {
    match decode_context(body) {
        Ok(change) => {
            update_address_book(core, change, index);
            core.membership.is_some()
        }
        Err(reason) => {
            slog::warn!(core.logger, "address change refused";
                "index" => index, "reason" => reason);
            false
        }
    }
}

/// Inserts or replaces members, and drops those that are no longer in the configuration.
fn update_address_book(core: &mut Core, change: pb::MembershipChange, index: Index) {
    let Some(m) = &mut core.membership else { return };
    m.index = index;
    m.next_raft_id = m.next_raft_id.max(change.next_raft_id);

    for member in change.upsert.into_iter().filter_map(|p| Member::from_pb(p).ok()) {
        let before = m.by_raft(member.raft_id).map(|old| old.incarnation);
        if member.has_joined() && before != Some(member.incarnation) {
            // A new data directory needs time to send its first message.
            core.peers.entry(member.raft_id).admitted = Some(core.tick);
        }
        m.members.retain(|old| old.raft_id != member.raft_id);
        m.members.push(member);
    }

    m.members.retain(|member| m.conf_state.contains(member.raft_id));
    m.members.sort_by_key(|member| (member.node_id, member.raft_id));
}

/// Logs the members by node id, because operators do not know raft ids.
pub(in crate::consensus::node) fn log_members(core: &Core, index: Index) {
    let Some(m) = &core.membership else { return };
    let nodes = |ids: &[RaftId]| {
        let mut nodes: Vec<NodeId> = ids.iter().map(|id| core.node_of(*id)).collect();
        nodes.sort_unstable();
        nodes
    };
    slog::info!(core.logger, "membership changed"; "index" => index,
        "voters" => ?nodes(&m.conf_state.voters), "learners" => ?nodes(&m.conf_state.learners));
}
