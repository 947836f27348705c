//! What one machine has answered to a node that looks for its cluster.

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::runtime::host::peer_request::info::{has_claim, may_hold_data};
use crate::runtime::host::standing::{Contents, Standing};
use crate::types::{ClusterId, Membership, NodeId};

/// A machine that is not silent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Peer {
    /// The address that was asked. A name may lead to several machines.
    pub(super) asked: String,
    /// The address of this machine behind it.
    pub(super) place: String,
    /// The address that it advertises.
    pub(super) addr: String,
    pub(super) node_id: NodeId,
    pub(super) state: State,
    /// What its Store holds, while it has no cluster.
    pub(super) contents: Option<Contents>,
    pub(super) is_learner: bool,
    /// The addresses at which it looks for its cluster, while it has none.
    pub(super) list: Vec<String>,
}

/// How far a peer is on its way into a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    Member(ClusterId, Option<Membership>),
    /// It has refused the request, for this reason.
    Refuses(String),
    /// It has not opened its data directory, which may belong to a cluster.
    Unopened,
    /// Its data directory is empty, and its program has not called `lead` or `join` yet.
    Paused,
    /// It is reading the contents of its Store.
    Measures,
    /// It is about to bootstrap a cluster of one.
    Claims,
    /// It was started with `start`, and has agreed to bootstrap a cluster without this node.
    Agreed,
    /// It was started with `start`, and waits for its list, or for the machines behind one name.
    Founder {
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

    /// The machine at `place`, which has given this answer to the node at `own`.
    pub(super) fn of(place: &str, info: &InfoAnswer, own: &str) -> Self {
        // An earlier release does not report its contents, or which of its places it lists.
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

        // A node reports the id 0 until it has opened its data directory.
        let state = match info.node_id {
            0 if zoo::has(Bug::UnopenedIsEmpty) => State::Empty,
            0 if may_hold_data(info) => State::Unopened,
            0 if !standing.is_measured => State::Paused,
            _ if !standing.is_measured => State::Measures,
            _ if has_claim(info) && !zoo::has(Bug::ClaimIgnored) => State::Claims,
            _ => State::Empty,
        };
        Self { state, list: info.places.iter().take(standing.listed).cloned().collect(), ..peer }
    }

    /// Why no node may bootstrap a cluster beside this peer, whichever call has started it (R47).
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
