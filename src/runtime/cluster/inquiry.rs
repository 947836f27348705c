//! Asks peers what they know about a cluster, for the steps of a start: its leader, its membership,
//! or the state with which it began. These requests never join a cluster, nor bootstrap one.
//!
//! `peer` defines *claim* and `Standing`.

use std::time::Duration;

use slog::warn;

use super::context::Context;
use crate::base::pb;
use crate::call::retry::Retry;
use crate::runtime::host::peer_request::info::has_claim;
use crate::runtime::host::standing::Standing;
use crate::types::{ClusterId, Membership, NodeId};

/// How long a connection to a closed port may take to fail. Windows repeats the attempt for about
/// two seconds, even on loopback.
const REFUSAL_DELAY: Duration = Duration::from_millis(if cfg!(windows) { 2200 } else { 0 });
/// Timeout for one node when many are asked. It is longer than [`REFUSAL_DELAY`], so that a closed
/// port is reported as refused, and not as a timeout.
pub(crate) const INFO_TIMEOUT: Duration = Duration::from_secs(2).saturating_add(REFUSAL_DELAY);
/// The longest time between two attempts of a member to reconnect to a peer: its backoff, and the
/// attempt that fails.
pub(super) const RECONNECT_INTERVAL: Duration =
    Duration::from_millis(1500).saturating_add(REFUSAL_DELAY);

/// The result of [`find_leader`].
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) id: NodeId,
    pub(crate) addr: String,
    /// Whether that node is no leader or member, but has reported that it is about to bootstrap a
    /// cluster (a *claim*, R47).
    pub(crate) is_claim: bool,
    /// Whether it claims the bootstrap and lists no peer, as a node does that is meant to lead.
    pub(crate) is_designated: bool,
}

/// The leader of the cluster at these addresses, or any member if there is no leader by the
/// deadline. Without a cluster, a node that claims the bootstrap, or else None.
///
/// If the directory of this node may hold data, the first member's answer is enough, because the
/// others may need this node for a quorum.
pub(crate) async fn find_leader(cx: &Context, addrs: &[String]) -> Option<Found> {
    let resumes = cx.host().view().entering.may_hold_data;
    let caller = &cx.caller;
    let timeout = cx.host().config.request_timeout;
    let mut retry = Retry::every(cx.host().config.heartbeat).within(timeout);

    let member = |info: &pb::InfoAnswer| !info.cluster_id.is_empty();
    let names_leader =
        |info: &pb::InfoAnswer| member(info) && info.leader_id != 0 && !info.leader_addr.is_empty();
    let enough = |info: &pb::InfoAnswer| names_leader(info) || resumes && member(info);
    loop {
        let answers = caller.infos_until(addrs, timeout.min(INFO_TIMEOUT), &enough).await;
        if let Some((_, info)) = answers.iter().find(|(_, info)| names_leader(info)) {
            return Some(Found {
                id: info.leader_id,
                addr: info.leader_addr.clone(),
                is_claim: false,
                is_designated: false,
            });
        }

        // Any member is enough: it may need this node to elect a leader, and it redirects a new
        // node later.
        let claimant = || answers.iter().find(|(_, info)| has_claim(info));
        let (addr, info) = answers.iter().find(|(_, info)| member(info)).or_else(claimant)?;
        // Return without a leader if this node may be needed for the election, if there is only a
        // claim, or if the time is up. Otherwise `retry.wait` has paused before the next round.
        if resumes || !member(info) || !retry.wait().await {
            let is_claim = !member(info);
            let is_designated = is_claim && lists_no_peer(info);
            return Some(Found { id: info.node_id, addr: addr.clone(), is_claim, is_designated });
        }
    }
}

/// Whether the list of a node without a cluster holds at most its own address.
fn lists_no_peer(info: &pb::InfoAnswer) -> bool {
    Standing::of(info).is_some_and(|standing| {
        info.places.iter().take(standing.listed).all(|place| *place == info.addr)
    })
}

/// Fetches the membership of this cluster from any of these addresses. Retries without a limit, and
/// reports that it is waiting.
pub(super) async fn find_membership(
    cx: &Context,
    addrs: &[String],
    cluster: ClusterId,
) -> Membership {
    let Context { replica, caller } = cx;
    let mut retry = Retry::with_backoff();
    loop {
        let membership_in = |info: &pb::InfoAnswer| {
            let membership = Membership::from_pb(info.membership.clone()?).ok();
            membership.filter(|m| m.cluster_id == cluster)
        };
        let answers =
            caller.infos_until(addrs, INFO_TIMEOUT, &|info| membership_in(info).is_some()).await;
        if let Some(membership) = answers.iter().find_map(|(_, info)| membership_in(info)) {
            replica.set_waiting("");
            return membership;
        }

        let reason = format!(
            "this directory has joined cluster {cluster} but has received no data from it yet; no \
             member of that cluster answers at {}. Give the address of one that runs",
            addrs.join(", ")
        );
        if replica.status.borrow().waiting != reason {
            warn!(replica.logger, "waiting for a member of the cluster"; "reason" => &reason);
            replica.set_waiting(&reason);
        }
        retry.wait().await;
    }
}

/// Asks the members for their `Standing`, which holds the fingerprint of the state with which the
/// cluster began (R48). Returns the default value, in which that is unknown, if no member has given
/// a valid answer within `Config::request_timeout`.
pub(crate) async fn find_standing(cx: &Context) -> Standing {
    let config = &cx.host().config;
    let view = cx.host().view();
    let Some(membership) = &view.membership else { return Standing::default() };
    let members = membership.members.iter().map(|member| &member.addr);
    let addrs = cx.others(members.chain(&view.seeds));

    // The standing in an answer, if it comes from a member that has finished determining the
    // initial contents.
    let settled = |info: &pb::InfoAnswer| {
        let is_member = info.cluster_id[..] == membership.cluster_id.to_bytes();
        Standing::of(info).filter(|s| is_member && s.is_settled)
    };
    let knows = |info: &pb::InfoAnswer| settled(info).is_some_and(|s| s.initial.is_some());

    let mut retry = Retry::every(config.heartbeat).within(config.request_timeout);
    loop {
        let answers = cx.caller.infos_until(&addrs, INFO_TIMEOUT, &knows).await;
        let standings = answers.iter().filter_map(|(_, info)| settled(info));
        // Prefer a member that knows the initial contents, and then one that reports its own.
        let best = standings.max_by_key(|s| (s.initial.is_some(), s.own.is_some()));
        if best.is_some() || !retry.wait().await {
            return best.unwrap_or_default();
        }
    }
}
