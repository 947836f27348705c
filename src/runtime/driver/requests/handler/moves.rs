//! Follows a member to a new address, unless it still answers at its old one (R56).
//!
//! A copy of a data directory has a higher boot counter than the running original, just as a member
//! that has restarted elsewhere. Only an *inquiry*, a request to the old address, tells them apart.
//!
//! A *hello* is the handshake of a connection, and the *boot counter* is the number of starts of a
//! data directory. Suppose node 2 is known at A, and a hello of node 2 arrives from B. `admit`
//! refuses it as `Busy`, and asks A in the background. If node 2 does not answer there, B is
//! recorded, and the next hello is accepted. If it does, later hellos from B are refused as those
//! of a copy. `check_change` makes the same check before the leader commits a new address.

use std::sync::Arc;

use slog::info;

use super::sender_of;
use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::{Change, Event};
use crate::consensus::replica::changes;
use crate::error::{Error, Result};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::transport::Refusal;
use crate::types::{Incarnation, NodeId, RaftId};

/// Records the boot counter and the address in a valid hello.
///
/// # Errors
/// `Sender` for a copy. `Busy` while the old address is asked, in the background.
pub(super) fn admit(replica: &Arc<ReplicaHandle>, hello: &pb::Hello) -> Result<(), Refusal> {
    let old = old_addr(replica, hello.from, hello.from_boot, &hello.from_addr);
    // If the address has not changed, there is nothing to ask.
    let Some((old, caller)) = old.map_err(Refusal::Sender)?.zip(replica.host.caller()) else {
        return record(replica, hello);
    };

    let last = replica.host.boot_counters().begin_inquiry(hello.from);
    let refusal = if last.has_answered {
        Refusal::Sender(is_a_copy(hello.from_node, &old, &hello.from_addr))
    } else {
        Refusal::Busy(format!("checking that the sender has left {old}"))
    };
    if !last.is_running {
        caller.detach(inquire(replica.clone(), hello.clone(), old));
    }
    Err(refusal)
}

/// Asks the old address of the sender, and records the new address if the member does not answer.
async fn inquire(replica: Arc<ReplicaHandle>, hello: pb::Hello, old: String) {
    let has_answered = replica.host.answers_at(hello.from, &old, &hello.from_addr).await;
    if !has_answered {
        // If this is refused, so is the next hello of that peer.
        let _ = record(&replica, &hello);
    }
    replica.host.boot_counters().end_inquiry(hello.from, has_answered);
}

/// Refuses the new address of a member if it comes from a copy of its data directory.
pub(super) async fn check_change(
    replica: &ReplicaHandle,
    change: &Change,
    boot: u64,
) -> Result<()> {
    let Change::Announce { node_id, incarnation, addr } = change else { return Ok(()) };
    let view = replica.view();
    let refusal = |old: &str| Err(Error::Membership(is_a_copy(*node_id, old, addr)));
    // A node records no boot counter for itself, and it knows its own address.
    if view.identity.is_some_and(|own| own.incarnation == *incarnation) && *addr != view.addr {
        return refusal(&view.addr);
    }

    let member = view.membership.as_ref().and_then(|m| m.by_incarnation(*node_id, *incarnation));
    // A boot counter of 0 means that the request has none, so nothing can be checked.
    let Some(member) = member.filter(|_| boot != 0) else { return Ok(()) };
    match old_addr(replica, member.raft_id, boot, addr).map_err(Error::Membership)? {
        Some(old) if replica.host.answers_at(member.raft_id, &old, addr).await => refusal(&old),
        Some(_) | None => Ok(()),
    }
}

/// The address that a member must have left, if it reports a new one.
///
/// # Errors
/// Why its boot counter is that of a copy.
fn old_addr(
    replica: &ReplicaHandle,
    from: RaftId,
    boot: u64,
    addr: &str,
) -> Result<Option<String>, String> {
    let boot_counters = replica.host.boot_counters();
    boot_counters.check(from, boot, addr)?;
    if addr.is_empty() || boot_counters.has_addr(from, addr) || zoo::has(Bug::CopyDisplaces) {
        return Ok(None);
    }
    let view = replica.view();
    let member = view.membership.as_ref().and_then(|m| m.by_raft(from));
    let old = member.filter(|m| m.has_joined()).map(|member| view.addresses.addr(member));
    Ok(old.filter(|old| *old != addr).map(str::to_owned))
}

fn is_a_copy(node_id: NodeId, original: &str, copy: &str) -> String {
    format!(
        "node {node_id} is running at {original}, so the node at {copy} runs on a copy of its data \
         directory. Stop the copy, or start it with an empty directory and its own node id"
    )
}

/// Records the boot counter and the address of a hello. If either is new (`fresh`), it also tells
/// the node that the peer has started.
fn record(replica: &ReplicaHandle, hello: &pb::Hello) -> Result<(), Refusal> {
    let pb::Hello { from, from_boot, from_addr, .. } = hello;
    // Held until the address is recorded, so that an older hello cannot overwrite it.
    let mut boot_counters = replica.host.boot_counters();
    let view = replica.view();
    if let Some(fresh) =
        boot_counters.record(view.membership.as_ref(), *from, *from_boot, from_addr)?
    {
        note_address(replica, hello, fresh);
        if fresh {
            replica.inbox.complete(Event::PeerStarted { peer: *from });
        }
    }
    Ok(())
}

/// Records a peer's advertised address, which is used while the membership lags behind.
fn note_address(replica: &ReplicaHandle, hello: &pb::Hello, fresh: bool) {
    let Some(incarnation) = Incarnation::from_slice(&hello.from_incarnation) else { return };
    if !hello.from_addr.is_empty() && changes::check_addr(&hello.from_addr).is_err() {
        return;
    }
    let view = replica.view();

    let peer = sender_of(hello, incarnation);
    let mut news = false;
    // The address is usually unchanged, so try it on a copy first to avoid the write lock.
    if fresh || view.addresses.clone().heard(view.membership.as_ref(), peer.clone(), fresh) {
        replica.update_view(|view| {
            view.generation += u64::from(fresh);
            news = view.addresses.heard(view.membership.as_ref(), peer, fresh);
        });
    }

    if !news {
        return;
    }
    info!(replica.logger, "learned the address of a peer"; "peer" => hello.from_node,
        "addr" => &hello.from_addr);
    if let Some(caller) = replica.host.caller() {
        replica.host.set_peers(&caller);
    }
}
