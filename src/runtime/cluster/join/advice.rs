//! Explains why a node cannot join, and what the operator can do about it.

use std::sync::Arc;

use slog::warn;
use tokio::time::timeout;

use super::Attempt;
use crate::config::Durability;
use crate::runtime::cluster::context::Context;
use crate::runtime::cluster::inquiry::INFO_TIMEOUT;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Phase;
use crate::status::{NO_FIRST_SNAPSHOT, Role};
use crate::types::{Member, Membership};

/// Advice for an address that gives no usable answer.
pub(crate) const CHECK_PEER: &str =
    "Check that a raftline node is running there, and that this is its Raft port";

/// Election timeouts after a join until a missing first snapshot is logged.
const SNAPSHOT_OVERDUE: u32 = 10;

/// Asks the node at `target` for its state, and builds the reason why it cannot admit this node.
/// None if it has a leader, or does not answer.
pub(super) async fn no_leader(cx: &Context, target: &str) -> Option<Attempt> {
    let answer = cx.caller.infos(&[target.to_owned()], INFO_TIMEOUT).await.pop();
    let (_, info) = answer.filter(|(_, info)| info.leader_id == 0)?;
    if info.cluster_id.is_empty() {
        return Some(Attempt::Later("that node has not joined the cluster yet".to_owned()));
    }

    let own = cx.host().view().identity;
    // Whether the cluster has a voter with this node's id but another data directory.
    let was_voter = |m: Membership| {
        let is_lost = |old: &Member| {
            let is_own = own.is_some_and(|own| {
                old.node_id == own.node_id && old.incarnation != own.incarnation
            });
            is_own && m.conf_state.voters.contains(&old.raft_id)
        };
        m.members.iter().any(is_lost)
    };
    let membership = info.membership.and_then(|m| Membership::from_pb(m).ok());
    let history = if membership.is_some_and(was_voter) {
        " This node was a voter and has lost its state, so it cannot vote."
    } else {
        ""
    };

    let remedy = match cx.host().config.durability {
        Durability::Volatile => {
            "If a quorum of the voters has stopped or restarted, no leader can be elected again \
             (Durability::Volatile): stop all nodes, then start them again; the new cluster is \
             empty"
        }
        Durability::Fsync => {
            "If this persists, start a quorum of the voters with their data directories. If those \
             are lost, see the health of a remaining voter, and \
             docs/recovery.md#a-majority-is-lost"
        }
    };
    Some(Attempt::NoLeader(format!(
        "the cluster has no leader, and only a leader can admit a node.{history} {remedy}"
    )))
}

/// Logs a warning if this node has joined and then receives nothing: it can reach the leader, but
/// probably the leader cannot reach it.
pub(super) async fn warn_without_snapshot(replica: Arc<ReplicaHandle>) {
    let overdue = replica.config.election_timeout() * SNAPSHOT_OVERDUE;
    if timeout(overdue, replica.reached(Phase::Stopping)).await.is_ok() {
        return;
    }
    let status = replica.status.borrow().clone();
    if status.role == Role::Starting && status.receives_percent.is_none() {
        warn!(replica.logger, "joined the cluster, but no snapshot has arrived";
            "addr" => &replica.view().addr, "remedy" => NO_FIRST_SNAPSHOT);
    }
}
