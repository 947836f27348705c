//! Decides whether a node may bootstrap a cluster of one, as a pure function of its peers' answers.
//! [`super`] describes the protocol, and why it is safe.

use crate::base::pb::InfoAnswer;
use crate::base::zoo::{self, Bug};
use crate::error::Error;
use crate::runtime::cluster::bootstrap::messages;
use crate::types::{ClusterId, NodeId};

/// A node that claims the bootstrap, or would. Of two simultaneous claims, the lower one stays.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    pub(super) node_id: NodeId,
    pub(super) addr: String,
}

/// The state of the node at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Member(ClusterId),
    /// It has not opened its data directory, which may belong to a cluster.
    Unopened,
    Claims(Claim),
    /// It was started with `start`, and has agreed to bootstrap a cluster without this node.
    Agreed,
    /// It was started with `start`, and waits for these addresses. None: for those behind a name.
    Founder {
        addrs: Option<Vec<String>>,
    },
    /// An address of the list leads to this node.
    Itself,
    /// It has no cluster, and creates none before it has asked its peers.
    Empty,
}

impl Peer {
    pub(super) fn of(info: &InfoAnswer, me: &Claim) -> Self {
        if let Some(cluster) = ClusterId::from_slice(&info.cluster_id) {
            return Self::Member(cluster);
        }
        if let Some(founder) = &info.founder {
            return match &founder.agreed {
                Some(record) if record.members.iter().all(|m| m.addr != me.addr) => Self::Agreed,
                Some(_) | None => {
                    let is_name = founder.expect > 1 && founder.addrs.len() == 1;
                    Self::Founder { addrs: (!is_name).then(|| founder.addrs.clone()) }
                }
            };
        }
        let node = Claim { node_id: info.node_id, addr: info.addr.clone() };
        match node.node_id {
            0 if info.boot > 0 && !zoo::has(Bug::UnopenedIsEmpty) => Self::Unopened,
            _ if node == *me => Self::Itself,
            _ if info.leader_id != 0 && !zoo::has(Bug::ClaimIgnored) => Self::Claims(node),
            _ => Self::Empty,
        }
    }
}

/// What to do after a round.
#[derive(Debug)]
pub(super) enum Step {
    /// This cluster exists behind this address.
    Join(String, ClusterId),
    /// No peer objects: claim the bootstrap, or carry it out.
    Lead,
    /// Ask again.
    Wait {
        reason: String,
        /// Whether this node claims the bootstrap meanwhile.
        claims: bool,
        /// Whether it waits for the bootstrap of another node.
        for_bootstrap: bool,
    },
    /// Fail with this error, because waiting would not help.
    Refuse(Error),
}

/// What a node does after these answers. `claims`: it has claimed the bootstrap before it asked.
/// `defers`: it waits for nodes that run `start` and would bootstrap without it.
pub(super) fn decide(me: &Claim, claims: bool, defers: bool, peers: &[(&str, &Peer)]) -> Step {
    let (mut rival, mut agreed, mut unopened) = (None::<&Claim>, None, None);
    let is_me = |addr: &String| *addr == me.addr || peers.contains(&(addr, &Peer::Itself));
    for (addr, peer) in peers {
        match peer {
            Peer::Member(cluster) => return Step::Join((*addr).to_owned(), *cluster),
            Peer::Claims(claim) => rival = Some(rival.map_or(claim, |lowest| lowest.min(claim))),
            Peer::Agreed => agreed = Some(addr),
            Peer::Founder { addrs: Some(addrs) } if defers && !addrs.iter().any(is_me) => {
                agreed = Some(addr);
            }
            Peer::Unopened => unopened = unopened.or(Some(addr)),
            Peer::Founder { .. } | Peer::Itself | Peer::Empty => {}
        }
    }
    if let Some(addr) = agreed {
        let reason = format!("waiting for {addr}, which bootstraps a cluster with other nodes");
        return Step::Wait { reason, claims: false, for_bootstrap: true };
    }
    if let Some(rival @ Claim { node_id, addr }) = rival {
        if *node_id == me.node_id {
            let reason = messages::same_id(me.node_id, &me.addr, addr);
            return Step::Refuse(Error::Config { field: "id", reason });
        }
        if *addr == me.addr {
            let reason = messages::same_addr(addr, me.node_id, *node_id);
            return Step::Refuse(Error::Config { field: "advertise_addr", reason });
        }
        let reason = format!("waiting for node {node_id} at {addr}, which bootstraps the cluster");
        return Step::Wait { reason, claims: claims && me < rival, for_bootstrap: true };
    }
    let Some(addr) = unopened else { return Step::Lead };
    let reason = format!(
        "waiting for the node at {addr} to call lead or join: it has not opened its data directory, \
         which may belong to a cluster"
    );
    // The claim ends `find_leader_info` on that node, if its program repeats the call.
    Step::Wait { reason, claims: true, for_bootstrap: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(node_id: NodeId) -> Claim {
        Claim { node_id, addr: format!("n{node_id}:1") }
    }

    /// Whether node 2 claims the bootstrap while it waits. None if it does not wait.
    fn waits(claims: bool, peers: &[Peer]) -> Option<bool> {
        let peers: Vec<_> = peers.iter().map(|peer| ("n:1", peer)).collect();
        match decide(&claim(2), claims, true, &peers) {
            Step::Wait { claims, .. } => Some(claims),
            Step::Join(..) | Step::Lead | Step::Refuse(_) => None,
        }
    }

    #[test]
    fn r47_an_earlier_claim_wins_and_of_simultaneous_ones_the_lowest() {
        let [lower, higher] = [1, 3].map(|id| Peer::Claims(claim(id)));
        assert_eq!(waits(false, std::slice::from_ref(&higher)), Some(false));
        assert_eq!(waits(true, std::slice::from_ref(&higher)), Some(true));
        assert_eq!(waits(true, &[higher, lower]), Some(false));
    }

    #[test]
    fn r47_only_a_peer_that_may_have_a_cluster_delays_the_bootstrap() {
        assert_eq!(waits(false, &[Peer::Empty, Peer::Unopened]), Some(true));
        assert_eq!(waits(true, &[Peer::Empty, Peer::Agreed]), Some(false));
        assert_eq!(waits(true, &[Peer::Empty, Peer::Founder { addrs: None }]), None);
    }

    #[test]
    fn r47_a_node_waits_for_initial_members_unless_they_wait_for_it() {
        let founder = |addr: &str| Peer::Founder { addrs: Some(vec![addr.to_owned()]) };
        assert_eq!(waits(true, &[founder("n3:1")]), Some(false));
        assert_eq!(waits(true, &[founder("n2:1")]), None);
        assert_eq!(waits(true, &[founder("n:1"), Peer::Itself]), None, "by another name");
    }

    #[test]
    fn a_rival_with_the_id_or_the_address_of_this_node_is_refused() {
        let twins = [
            (Claim { node_id: 2, ..claim(3) }, "id"),
            (Claim { node_id: 3, ..claim(2) }, "advertise_addr"),
        ];
        for (twin, wrong) in twins {
            let step = decide(&claim(2), false, true, &[("n:1", &Peer::Claims(twin))]);
            assert!(matches!(step, Step::Refuse(Error::Config { field, .. }) if field == wrong));
        }
    }

    #[test]
    fn the_own_claim_and_a_starting_node_of_an_earlier_release_block_nothing() {
        let own =
            InfoAnswer { node_id: 2, leader_id: 2, addr: claim(2).addr, ..Default::default() };
        assert_eq!(Peer::of(&own, &claim(1)), Peer::Claims(claim(2)));
        assert_eq!(Peer::of(&own, &claim(2)), Peer::Itself);
        assert_eq!(Peer::of(&InfoAnswer::default(), &claim(2)), Peer::Empty);
    }
}
