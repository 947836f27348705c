//! Bootstraps a cluster of one node, unless a cluster exists or another node is about to bootstrap
//! one (R47). `lead` does this on an empty directory, and so does `start` without other addresses.
//!
//! The peer lists of such nodes differ, and their peers may never start, so they cannot agree on a
//! set of initial members as in [`super::bootstrap`]. Instead they exclude each other. A node
//! *claims* the bootstrap, and reports that to every peer that asks. It then asks its peers in
//! rounds, and [`decide`]s.
//!
//! Why nodes that reach each other create one cluster:
//! - a node bootstraps only after a round that began after its claim, and showed no other claim. It
//!   keeps the claim until it reports its cluster. So of two nodes that ask each other, at least one
//!   sees the claim or the cluster of the other;
//! - every request introduces the sender, and every answer lists the addresses that the peer knows.
//!   A round counts only if it reveals no new address. So two nodes of the same program ask each
//!   other even if only one lists the other, or both list a third;
//! - a peer that has not opened its data directory blocks the bootstrap, if that may hold data.
//!
//! A peer that does not answer blocks nothing. If it has a cluster, there are now two, which
//! [`super::other_clusters`] reports.

mod decide;

use std::collections::BTreeSet;
use std::time::Duration;

use litemap::LiteMap;
use slog::{info, warn};
use tokio::time::{Instant, sleep, timeout};

use super::context::Context;
use super::join::{INFO_TIMEOUT, RECONNECT_INTERVAL, Sighting, is_behind};
use crate::base::pb::InfoAnswer;
use crate::error::{Error, Result};
use crate::runtime::host::introduction::{Introduction, MAX_LEARNED};
use crate::types::{self, Membership, NodeId};
use decide::{Claim, Peer, Step, decide};

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_millis(50);
/// The timeout of the first round. That round only lets an earlier claim win, so a host that drops
/// packets must not delay it for long.
const FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the last answer of a peer stands if it then falls silent. It may have crashed just
/// after it has bootstrapped a cluster, and be about to restart.
const ANSWER_TTL: Duration = Duration::from_secs(10);

/// Why a node bootstraps alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// `lead` alone: the caller asserts that there is no cluster, so an existing one is an error.
    NewCluster,
    /// `start` without other addresses: it joins a cluster that it lists, or was a member of.
    Start,
    /// `lead` after `find_leader_info`: it also joins the cluster of a node that lists this one, or
    /// that a peer names.
    AnyCluster,
}

struct Search<'a> {
    cx: &'a Context,
    me: Claim,
    known: &'a [String],
    purpose: Purpose,
    /// Whether a cluster is joined, rather than refused.
    may_join: bool,
    /// The addresses that peers have revealed.
    learned: BTreeSet<String>,
    /// The members of other clusters that have connected to this node.
    callers: BTreeSet<String>,
    /// The latest answer of each address, and its time.
    peers: LiteMap<String, (Peer, Instant)>,
    /// The membership of a cluster that was found.
    membership: Option<Membership>,
}

/// Looks for a cluster at the `known` addresses. None once this node holds the only claim, and must
/// bootstrap the cluster.
///
/// # Errors
/// `ClusterExists` for [`Purpose::NewCluster`], unless this node has waited for the bootstrap of
/// that cluster; `Config` if another node has the id or the address of this one.
pub(super) async fn run(
    cx: &Context,
    node_id: NodeId,
    known: &[String],
    purpose: Purpose,
) -> Result<Option<Sighting>> {
    let (me, may_join) = (Claim { node_id, addr: cx.addr() }, purpose != Purpose::NewCluster);
    let (learned, callers, peers, membership) = Default::default();
    let mut search =
        Search { cx, me, known, purpose, may_join, learned, callers, peers, membership };
    let ended = search.run().await;
    cx.group.set_waiting("");
    if matches!(ended, Ok(None)) {
        search.warn_of_unseen();
    } else {
        search.set_claim(false);
    }
    ended
}

impl Search<'_> {
    async fn run(&mut self) -> Result<Option<Sighting>> {
        let (host, began) = (self.cx.host(), Instant::now());
        let limit = host.config.request_timeout.min(INFO_TIMEOUT);
        // If this node was a member and has lost its directory, the others reconnect within this
        // time. Nodes that start together with it show up, too.
        let delay = if host.view().is_known { RECONNECT_INTERVAL } else { Duration::ZERO };
        if !delay.is_zero() {
            // The limit also covers slow DNS. The answers so far only decide which claim is first.
            let _ = timeout(FIRST_TIMEOUT + PAUSE, self.round(limit.min(FIRST_TIMEOUT))).await;
        }
        let mut has_news = false;
        loop {
            let claims = host.view().entering.claims;
            let peers: Vec<_> = self.peers.iter().map(|(at, (peer, _))| (&**at, peer)).collect();
            let defers = self.purpose == Purpose::AnyCluster;
            let pause = match decide(&self.me, claims, defers, &peers) {
                Step::Join(addr, _) if self.may_join => {
                    let membership = self.membership.take();
                    return Ok(Some(Sighting { through: vec![addr], membership }));
                }
                Step::Join(addr, cluster) => return Err(Error::ClusterExists { addr, cluster }),
                Step::Refuse(e) => return Err(e),
                Step::Wait { reason, claims, for_bootstrap } => {
                    self.may_join |= for_bootstrap;
                    self.set_claim(claims);
                    self.report_waiting(&reason);
                    true
                }
                Step::Lead if !claims || has_news => {
                    self.set_claim(true);
                    false
                }
                Step::Lead if began.elapsed() + PAUSE < delay => true,
                Step::Lead => return Ok(None),
            };
            if pause {
                sleep(PAUSE).await;
            }
            has_news = self.round(limit).await;
        }
    }

    /// Asks every address once. Returns whether there are new ones to ask.
    async fn round(&mut self, limit: Duration) -> bool {
        let cx = self.cx;
        let addrs = self.addrs();
        let request = Introduction::request(&cx.host().view());
        let is_conclusive = |info: &InfoAnswer| self.is_member_of(info);
        let answers = cx.caller.ask_all(&addrs, request, limit, &is_conclusive).await;
        self.peers.retain(|_, (_, at)| at.elapsed() < ANSWER_TTL);
        for (addr, info) in answers {
            // A cluster that only knew another node at this address is not this node's.
            let is_caller = self.callers.iter().any(|caller| is_behind(&addr, caller));
            let is_peer = self.known.iter().chain(&self.learned).any(|at| is_behind(&addr, at));
            if is_caller && !is_peer && !self.is_member_of(&info) {
                continue;
            }
            self.peers.insert(addr, (Peer::of(&info, &self.me), Instant::now()));
            self.learn(&info.places);
            // The list of a node that runs `start` shows whether it waits for this one.
            self.learn(info.founder.as_ref().map_or(&[], |founder| &founder.addrs));
            let reported = info.membership.and_then(|m| Membership::from_pb(m).ok());
            self.membership = reported.or(self.membership.take());
        }
        self.addrs() != addrs
    }

    /// Whether the answer comes from a cluster that has a member with this node's id.
    fn is_member_of(&self, info: &InfoAnswer) -> bool {
        info.membership.iter().flat_map(|m| &m.members).any(|m| m.node_id == self.me.node_id)
    }

    /// The addresses to ask, including those of the nodes that have contacted this one.
    fn addrs(&mut self) -> Vec<String> {
        let (host, view) = (self.cx.host(), self.cx.host().view());
        self.learn(&view.entering.met);
        if view.is_known && self.callers.len() < MAX_LEARNED {
            self.callers.extend(host.reports().callers(&view).map(|foreign| foreign.addr.clone()));
        }
        self.cx.others(self.known.iter().chain(&self.learned).chain(&self.callers))
    }

    fn learn(&mut self, addrs: &[String]) {
        for addr in addrs.iter().filter(|addr| types::check_addr(addr).is_ok()) {
            if self.purpose == Purpose::AnyCluster && self.learned.len() < MAX_LEARNED {
                self.learned.insert(addr.clone());
            }
        }
    }

    fn set_claim(&self, claims: bool) {
        self.cx.host().update_view(|view| view.entering.claims = claims);
    }

    fn report_waiting(&self, reason: &str) {
        if self.cx.group.status.borrow().waiting != reason {
            info!(self.cx.host().logger, "no cluster yet"; "reason" => reason);
            self.cx.group.set_waiting(reason);
        }
    }

    /// Warns about the peers that may end up in a second cluster.
    fn warn_of_unseen(&self) {
        let logger = &self.cx.host().logger;
        let is_silent = |addr: &&String| !self.peers.keys().any(|at| is_behind(at, addr));
        let silent: Vec<&str> = self.known.iter().filter(is_silent).map(String::as_str).collect();
        if !silent.is_empty() {
            warn!(logger, "bootstrapping a cluster of one although not every address answered. Empty \
                nodes there join it. If one belongs to a cluster, there are now two: Raft::start \
                waits for such addresses instead"; "silent" => silent.join(" "));
        }
        let founders =
            self.peers.iter().filter(|(_, (peer, _))| matches!(peer, Peer::Founder { .. }));
        let founders: Vec<&str> = founders.map(|(addr, _)| addr.as_str()).collect();
        if !founders.is_empty() {
            warn!(logger, "bootstrapping a cluster of one although other nodes are starting with \
                Raft::start: they join it only if they list this node";
                "others" => founders.join(" "));
        }
    }
}
