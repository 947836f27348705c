//! Interprets the answer that another machine has given to a node that looks for its cluster.
//!
//! A node with an empty data directory must either join a cluster or bootstrap (create) one. If it
//! bootstraps while a peer has a cluster, or is about to create one, there are two clusters. So it
//! first asks its peers. `Peer::of` turns each answer into a `State`. `search` decides from these
//! states, and `bootstrap` checks them for a `Peer::obstacle`.
//!
//! Terms:
//! - A *place* is the address of one machine. A configured DNS name may resolve to several places.
//! - The *contents* of a Store are a fingerprint of the data that it holds before the log has
//!   changed it, such as an existing database. The node with the largest contents must be the one
//!   that bootstraps, because its state replaces that of the others (R48).
//! - A node *claims* the bootstrap by reporting that it is about to create a cluster of one (R47).
//! - A *founder* takes part in the bootstrap of a cluster with several initial members.
//! - A `Standing` is the part of an answer that says how far the start of the node has come.

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::host::peer_request::info::{has_claim, may_hold_data};
use crate::runtime::host::standing::{Contents, Standing};
use crate::types::{ClusterId, Membership, NodeId};

/// A machine that has answered, or has refused the request. A silent machine has no `Peer`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Peer {
    /// The address that was asked, which may be a name for several machines. The constructors leave
    /// it empty, and `search` sets it.
    pub(super) asked: String,
    /// The address of the one machine, among those that `asked` resolves to, that has answered.
    pub(super) place: String,
    /// The address that the peer advertises. Empty if the peer has refused the request.
    pub(super) addr: String,
    /// 0 if the peer has refused the request, or has not opened its data directory.
    pub(super) node_id: NodeId,
    pub(super) state: State,
    /// What the peer's Store holds. None if that is unknown, or the peer has a cluster.
    pub(super) contents: Option<Contents>,
    /// Whether the peer is configured not to vote (`Config::auto_promote` is false).
    pub(super) is_learner: bool,
    /// The addresses at which the peer looks for its cluster. Empty once it has a cluster.
    pub(super) list: Vec<String>,
}

/// How far a peer is on its way into a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    /// It belongs to this cluster. The membership is None if the answer has no valid one.
    Member(ClusterId, Option<Membership>),
    /// It has refused the request, for this reason.
    Refuses(String),
    /// It has not opened its data directory, which may belong to a cluster.
    Unopened,
    /// It has not opened its data directory, but that is known to be empty. Its program has not
    /// called `lead` or `join` yet, so the contents of its Store are unknown.
    Paused,
    /// It takes a snapshot of its Store to compute the contents, which are unknown until then.
    Measures,
    /// It is about to bootstrap a cluster of one.
    Claims,
    /// It was started with `start`, and has agreed to bootstrap a cluster without this node.
    Agreed,
    /// It was started with `start`, and waits for the other initial members.
    Founder {
        /// Whether it expects several initial members but lists only one address, which may be a
        /// DNS name for all of them.
        is_behind_name: bool,
    },
    /// It has no cluster, and creates none before it has asked its peers.
    #[default]
    Empty,
}

impl Peer {
    /// The machine at `place`, which has refused a request.
    pub(super) fn refusing(place: &str, reason: String) -> Self {
        Self { place: place.to_owned(), state: State::Refuses(reason), ..Self::default() }
    }

    /// Interprets the answer of the machine at `place`. `own` is the address of the node that has
    /// asked.
    pub(super) fn of(place: &str, info: &InfoAnswer, own: &str) -> Self {
        // A peer without a `Standing` reports no contents, so it counts as having finished
        // measuring them. `usize::MAX` makes all of its `places` count as its list.
        let earlier = Standing { is_measured: true, listed: usize::MAX, ..Standing::default() };
        let standing = Standing::of(info).unwrap_or(earlier);
        let mut peer = Self {
            place: place.to_owned(),
            addr: info.addr.clone(),
            node_id: info.node_id,
            is_learner: standing.is_learner,
            ..Self::default()
        };

        if let Some(cluster) = ClusterId::from_slice(&info.cluster_id) {
            let membership = info.membership.clone().and_then(|m| Membership::from_pb(m).ok());
            return Self { state: State::Member(cluster, membership), ..peer };
        }

        peer.contents = standing.own;
        if let Some(founder) = &info.founder {
            let is_behind_name = founder.expect > 1 && founder.addrs.len() == 1;
            let state = match &founder.agreed {
                Some(record) if record.members.iter().all(|m| m.addr != own) => State::Agreed,
                Some(_) | None => State::Founder { is_behind_name },
            };
            return Self { state, addr: founder.addr.clone(), list: founder.addrs.clone(), ..peer };
        }

        // A node reports the id 0 until it has opened its data directory. The first arm that
        // matches decides, so a node that is still measuring does not count as a claim.
        let state = match info.node_id {
            0 if zoo::has(Bug::UnopenedIsEmpty) => State::Empty,
            0 if may_hold_data(info) => State::Unopened,
            0 if !standing.is_measured => State::Paused,
            _ if !standing.is_measured => State::Measures,
            _ if has_claim(info) && !zoo::has(Bug::ClaimIgnored) => State::Claims,
            _ => State::Empty,
        };
        // `places` begins with the peer's own list, which has `listed` addresses. The rest are
        // nodes that have contacted the peer.
        Self { state, list: info.places.iter().take(standing.listed).cloned().collect(), ..peer }
    }

    /// The reason why no cluster may be bootstrapped while this peer is in its present state, as a
    /// status text: the peer may hold data, but cannot say so yet (R47). It applies to `start` and
    /// to `lead` alike.
    ///
    /// None does not mean that a bootstrap is allowed. The callers handle the other states, such as
    /// a claim or an existing cluster, by their own rules.
    pub(super) fn obstacle(&self) -> Option<String> {
        let place = &self.place;
        match &self.state {
            State::Refuses(reason) if !zoo::has(Bug::RefusalIsSilence) => Some(format!(
                "{place} refuses this node, and may belong to a cluster: {reason}. Correct that, or \
                 remove the address from the lists of peers"
            )),
            State::Unopened => Some(format!(
                "waiting for the node at {place} to call lead or join: it has not opened its data \
                 directory, which may belong to a cluster"
            )),
            State::Measures => Some(format!(
                "waiting for the node at {place}, which takes a snapshot of its Store"
            )),
            State::Member(..)
            | State::Refuses(_)
            | State::Paused
            | State::Claims
            | State::Agreed
            | State::Founder { .. }
            | State::Empty => None,
        }
    }

    pub(super) fn cluster(&self) -> Option<ClusterId> {
        if let State::Member(cluster, _) = self.state { Some(cluster) } else { None }
    }

    pub(super) fn membership(&self) -> Option<&Membership> {
        if let State::Member(_, membership) = &self.state { membership.as_ref() } else { None }
    }

    /// Whether it belongs to a cluster that has a member at this address.
    pub(super) fn has_member_at(&self, addr: &str) -> bool {
        self.membership().is_some_and(|m| m.members.iter().any(|member| member.addr == addr))
    }
}
