//! Addresses that peers report themselves (hints), used while the membership is out of date.
//!
//! A lagging follower does not know a leader that joined after its applied index, or that it still
//! expects to join. No node knows the new address of a member until that change is committed, which
//! may need that member's own vote. In both cases the peer sends its address in its hello, and that
//! is used until the membership catches up. Invariants:
//! - a hint is only ever about a member of the membership, or a raft id that is newer than it;
//! - a member that was added and has joined since is trusted about its identity: its raft id was
//!   reserved for it, and only the cluster assigns it;
//! - a hint stays until the membership has the same address or removes the member: a running
//!   process is more current than any log, and a lagging node may still apply outdated addresses;
//! - an address found by discovery overrides an earlier hint, until the member restarts, stops
//!   answering there, or gets a new address in the membership;
//! - a member that answers at its current address keeps it, even if it has other names;
//! - of ids that the membership does not know, at most [`MAX_UNKNOWN`], the lowest ones: ids are
//!   assigned in sequence.
//!
//! A *hello* is the handshake of a connection, and *discovery* (`cluster::discovery`) asks known
//! addresses who runs there. `KnownAddresses::addr` prefers the address that discovery has found,
//! then the hint, and then the address in the membership.

use std::collections::BTreeSet;
use std::mem;

use litemap::LiteMap;

use crate::error::Leader;
use crate::transport::Peer;
use crate::types::{Member, Membership, RaftId};

/// The maximum number of self-reported addresses (hints) kept for peers outside the membership.
const MAX_UNKNOWN: usize = 8;

/// The address `at` which discovery has found a member.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Found {
    at: String,
    /// The member's address in the membership when discovery found it.
    recorded: String,
}

/// Peer addresses by raft id: those that peers reported themselves (hints), and those that
/// discovery found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownAddresses {
    /// The hints: each peer, with the address that it has reported itself.
    by_raft: LiteMap<RaftId, Peer>,
    /// The addresses at which discovery found members.
    found: LiteMap<RaftId, Found>,
}

impl KnownAddresses {
    /// Records the address in a peer's accepted hello. `fresh` means that the peer has not reported
    /// this address since it last started. Returns whether anything changed.
    pub(crate) fn heard(
        &mut self,
        membership: Option<&Membership>,
        peer: Peer,
        fresh: bool,
    ) -> bool {
        if membership.is_some_and(|m| m.was_removed(peer.raft_id)) {
            return false;
        }

        let dropped_found = fresh && self.found.remove(&peer.raft_id).is_some();
        let known = membership.and_then(|m| joined(m, peer.raft_id));
        // If the peer sends no address, the one in the membership applies.
        if peer.addr.is_empty() || known.is_some_and(|m| m.addr == peer.addr) {
            return self.by_raft.remove(&peer.raft_id).is_some() || dropped_found;
        }

        let id = peer.raft_id;
        let is_new = self.by_raft.get(&id) != Some(&peer);
        self.by_raft.insert(id, peer);

        let unknown: Vec<RaftId> = self.unknown(membership).map(|peer| peer.raft_id).collect();
        for over in unknown.into_iter().skip(MAX_UNKNOWN) {
            self.by_raft.remove(&over);
        }
        (is_new || dropped_found) && self.by_raft.contains_key(&id)
    }

    /// Records the result of discovery: these members answered at these addresses. Returns whether
    /// the address of any member changed.
    pub(crate) fn found(&mut self, m: &Membership, answered: &BTreeSet<(RaftId, String)>) -> bool {
        let before = mem::take(&mut self.found);
        for member in m.members.iter().filter(|member| member.has_joined()) {
            let id = member.raft_id;
            let answers = |at: &str| answered.contains(&(id, at.to_owned()));
            // `self.found` was emptied above, so this is the hint or the address in the membership.
            let reported = self.addr(member);
            let old = before.get(&id).map(|found| found.at.as_str()).filter(|at| answers(at));
            // All addresses at which this member has answered. The set is sorted by raft id, and
            // the empty string comes before every address.
            let all = || answered.range((id, String::new())..).take_while(|(who, _)| *who == id);

            // Keep the address of an earlier discovery if the member still answers there. Otherwise
            // record nothing if it answers at its hint or its address in the membership, even if it
            // has other names. Only then take the first address that has answered.
            let at = match old {
                None if answers(reported) => None,
                None => all().next().map(|(_, at)| at.as_str()),
                old => old,
            };
            if let Some(at) = at {
                self.found.insert(id, Found { at: at.to_owned(), recorded: member.addr.clone() });
            }
        }
        before != self.found
    }

    /// Records the address of a peer that discovery found running as a member, although `m` lacks
    /// it or lists it as not yet joined. That peer may need this node without knowing its address.
    /// Returns whether the peer was added.
    pub(crate) fn met(&mut self, m: &Membership, peer: Peer) -> bool {
        let id = peer.raft_id;
        joined(m, id).is_none()
            && !self.by_raft.contains_key(&id)
            && self.heard(Some(m), peer, false)
    }

    /// Every address at which a member may be, including old ones, which another member may have
    /// now.
    pub(crate) fn places<'a>(&'a self, m: &'a Membership) -> impl Iterator<Item = &'a str> + 'a {
        m.members.iter().map(|member| member.addr.as_str()).chain(self.beside())
    }

    /// The addresses that peers reported or discovery found, as opposed to those in the membership.
    pub(crate) fn beside(&self) -> impl Iterator<Item = &str> {
        let reported = self.by_raft.values().map(|peer| &peer.addr);
        reported.chain(self.found.values().map(|found| &found.at)).map(String::as_str)
    }

    /// Drops the entries that a new membership makes obsolete.
    pub(crate) fn prune(&mut self, new: &Membership) {
        self.by_raft.retain(|id, hint| match joined(new, *id) {
            None => !new.was_removed(*id),
            Some(now) => now.addr != hint.addr,
        });
        self.found
            .retain(|id, found| joined(new, *id).is_some_and(|now| now.addr == found.recorded));
    }

    /// Where a member is reached.
    pub(crate) fn addr<'a>(&'a self, member: &'a Member) -> &'a str {
        let reported = || self.by_raft.get(&member.raft_id).map(|peer| &peer.addr);
        let found = self.found.get(&member.raft_id).map(|found| &found.at);
        found.or_else(reported).unwrap_or(&member.addr)
    }

    /// The leader with its current address, which the membership may not have yet.
    pub(crate) fn reach(&self, membership: Option<&Membership>, leader: Leader) -> Leader {
        let member = membership.and_then(|m| m.by_node(leader.id));
        // If the addresses differ, `leader` comes from a newer membership, where its node id may
        // belong to another data directory. It is then returned unchanged.
        match member.filter(|member| member.addr == leader.addr) {
            Some(member) => Leader { addr: self.addr(member).to_owned(), ..leader },
            None => leader,
        }
    }

    /// All peers with their current addresses, including this node.
    pub(crate) fn peers<'a>(
        &'a self,
        membership: Option<&'a Membership>,
    ) -> impl Iterator<Item = Peer> + 'a {
        let members = membership.into_iter().flat_map(|m| &m.members);
        // A member that was added and has not joined cannot be contacted.
        let known = members.filter(|m| m.has_joined()).map(|m| Peer {
            raft_id: m.raft_id,
            node_id: m.node_id,
            incarnation: m.incarnation,
            addr: self.addr(m).to_owned(),
        });
        known.chain(self.unknown(membership).cloned())
    }

    /// The peers that reported an address, but that the membership lacks or lists as not yet
    /// joined.
    pub(crate) fn unknown<'a>(
        &'a self,
        membership: Option<&'a Membership>,
    ) -> impl Iterator<Item = &'a Peer> {
        let known = move |id| membership.is_some_and(|m| joined(m, id).is_some());
        self.by_raft.values().filter(move |peer| !known(peer.raft_id))
    }
}

/// The member with this raft id, or `None` if it has not joined yet. Until the membership records
/// the join, the address that the member reports itself is used.
fn joined(m: &Membership, id: RaftId) -> Option<&Member> {
    m.by_raft(id).filter(|member| member.has_joined())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ClusterId, ConfState, Incarnation};
    use bytes::Bytes;

    fn member(id: u64, addr: &str) -> Member {
        let incarnation = Incarnation::from_u128(u128::from(id));
        let addr = addr.to_owned();
        Member {
            node_id: id,
            raft_id: id,
            incarnation,
            addr,
            metadata: Bytes::new(),
            learner_only: false,
        }
    }

    fn members(of: &[(u64, &str)], next_raft_id: RaftId) -> Membership {
        Membership {
            cluster_id: ClusterId::from_u128(9),
            index: 5,
            conf_state: ConfState {
                voters: of.iter().map(|m| m.0).collect(),
                ..ConfState::default()
            },
            members: of.iter().map(|(id, addr)| member(*id, addr)).collect(),
            next_raft_id,
            protocol: 1,
        }
    }

    fn peer(id: u64, addr: &str) -> Peer {
        let Member { raft_id, node_id, incarnation, addr, .. } = member(id, addr);
        Peer { raft_id, node_id, incarnation, addr }
    }

    fn reached(addresses: &KnownAddresses, m: &Membership) -> Vec<(u64, String)> {
        let known = m.members.iter().map(|x| (x.raft_id, addresses.addr(x).to_owned()));
        known.chain(addresses.unknown(Some(m)).map(|p| (p.raft_id, p.addr.clone()))).collect()
    }

    fn owned(all: &[(u64, &str)]) -> Vec<(u64, String)> {
        all.iter().map(|(id, addr)| (*id, (*addr).to_owned())).collect()
    }

    #[test]
    fn a_leader_that_joined_meanwhile_is_reached_until_the_membership_knows_it() {
        let (mut addresses, old) = (KnownAddresses::default(), members(&[(1, "a:1")], 2));
        assert!(addresses.heard(Some(&old), peer(4, "d:1"), true));
        assert!(!addresses.heard(Some(&old), peer(4, "d:1"), true), "nothing new");
        assert_eq!(reached(&addresses, &old), owned(&[(1, "a:1"), (4, "d:1")]));
        addresses.prune(&members(&[(1, "a:1"), (4, "d:1")], 5));
        assert_eq!(addresses, KnownAddresses::default());
    }

    #[test]
    fn one_that_was_removed_is_forgotten_and_not_heard_again() {
        let (mut addresses, old) = (KnownAddresses::default(), members(&[(1, "a:1")], 2));
        assert!(addresses.heard(Some(&old), peer(4, "d:1"), true));
        let new = members(&[(1, "a:1")], 5);
        addresses.prune(&new);
        assert_eq!(addresses, KnownAddresses::default());
        assert!(!addresses.heard(Some(&new), peer(4, "d:1"), true));
    }

    #[test]
    fn a_member_that_moved_is_reached_where_it_says_until_the_membership_says_the_same() {
        let (mut addresses, old) =
            (KnownAddresses::default(), members(&[(1, "a:1"), (2, "b:1")], 3));
        assert!(addresses.heard(Some(&old), peer(2, "b:3"), true));
        assert_eq!(reached(&addresses, &old), owned(&[(1, "a:1"), (2, "b:3")]));
        // A log that lags tells of an earlier move.
        addresses.prune(&members(&[(1, "a:1"), (2, "b:2")], 3));
        assert_eq!(addresses.addr(&member(2, "b:2")), "b:3");
        addresses.prune(&members(&[(1, "a:1"), (2, "b:3")], 3));
        assert_eq!(addresses, KnownAddresses::default());
    }

    #[test]
    fn a_member_that_joined_and_moved_meanwhile_is_reached_where_it_is_now() {
        let (mut addresses, old) = (KnownAddresses::default(), members(&[(1, "a:1")], 2));
        assert!(addresses.heard(Some(&old), peer(4, "d:2"), true));
        let joined = members(&[(1, "a:1"), (4, "d:1")], 5);
        addresses.prune(&joined);
        assert_eq!(reached(&addresses, &joined), owned(&[(1, "a:1"), (4, "d:2")]));
    }

    #[test]
    fn one_that_is_back_or_says_nothing_is_where_the_membership_has_it() {
        for addr in ["b:1", ""] {
            let (mut addresses, m) =
                (KnownAddresses::default(), members(&[(1, "a:1"), (2, "b:1")], 3));
            assert!(addresses.heard(Some(&m), peer(2, "b:2"), true));
            assert!(addresses.heard(Some(&m), peer(2, addr), true));
            assert_eq!(addresses, KnownAddresses::default());
            assert!(!addresses.heard(Some(&m), peer(2, addr), true), "nothing new");
        }
    }

    #[test]
    fn one_that_is_still_expected_is_reached_once_it_says_that_it_has_joined() {
        let (mut addresses, mut old) =
            (KnownAddresses::default(), members(&[(1, "a:1"), (4, "d:1")], 5));
        old.members[1].incarnation = Incarnation::from_u128(0);
        let others =
            |addresses: &KnownAddresses| addresses.peers(Some(&old)).find(|p| p.raft_id != 1);
        assert_eq!(others(&addresses), None, "nobody knows its data directory");
        assert!(addresses.heard(Some(&old), peer(4, "d:1"), true));
        assert_eq!(others(&addresses), Some(peer(4, "d:1")));
        // A change of something else comes first.
        addresses.prune(&old);
        assert_eq!(others(&addresses), Some(peer(4, "d:1")));
        addresses.prune(&members(&[(1, "a:1"), (4, "d:1")], 5));
        assert_eq!(addresses, KnownAddresses::default());
    }

    #[test]
    fn where_a_member_was_found_counts_until_it_speaks_or_is_silent() {
        let m = members(&[(1, "a"), (2, "b"), (3, "c")], 4);
        let at = |addresses: &KnownAddresses| addresses.addr(&m.members[1]).to_owned();
        let there = |at: &[&str]| {
            let all = at.iter().map(|at| (2, (*at).to_owned()));
            all.chain([(9, "x".to_owned())]).collect::<BTreeSet<_>>()
        };
        let mut addresses = KnownAddresses::default();
        assert!(addresses.found(&m, &there(&["d"])));
        assert!(!addresses.found(&m, &there(&["d"])), "nothing new");
        assert!(!addresses.found(&m, &there(&["b", "d", "c"])), "it has more than one name");
        assert_eq!(at(&addresses), "d");
        assert!(addresses.found(&m, &there(&["b", "c"])), "not there any more");
        assert_eq!(at(&addresses), "b");
        assert!(!addresses.found(&m, &there(&["a", "b"])) && !addresses.found(&m, &there(&[])));

        assert!(
            addresses.found(&m, &there(&["d"])) && addresses.heard(Some(&m), peer(2, "e"), true)
        );
        assert_eq!(at(&addresses), "e", "it says itself where it is");
        assert!(addresses.found(&m, &there(&["d"])), "it moved on, and does not know us");
        assert!(!addresses.heard(Some(&m), peer(2, "e"), false), "an old stream is judged again");
        assert_eq!(at(&addresses), "d");
        assert_eq!(addresses.places(&m).collect::<Vec<_>>(), ["a", "b", "c", "e", "d"]);
        assert!(addresses.heard(Some(&m), peer(2, "b"), true), "it is back");
        assert_eq!(addresses, KnownAddresses::default());

        assert!(addresses.found(&m, &there(&["d"])));
        addresses.prune(&m);
        assert_eq!(at(&addresses), "d");
        addresses.prune(&members(&[(1, "a"), (2, "f"), (3, "c")], 4));
        assert_eq!(addresses, KnownAddresses::default());
    }

    #[test]
    fn one_that_joined_meanwhile_is_spoken_to_once_it_answered() {
        let m = members(&[(1, "a"), (2, "b")], 5);
        let mut addresses = KnownAddresses::default();
        assert!(!addresses.met(&m, peer(2, "c")), "a member");
        assert!(!addresses.met(&m, peer(4, "d")), "one that was removed");
        assert!(addresses.met(&m, peer(6, "e")));
        assert!(!addresses.met(&m, peer(6, "f")), "it is spoken to already");
        assert_eq!(addresses.unknown(Some(&m)).cloned().collect::<Vec<_>>(), [peer(6, "e")]);
        assert!(addresses.heard(Some(&m), peer(6, "f"), true), "it says itself where it is");
        for id in 7..99 {
            addresses.met(&m, peer(id, "x"));
        }
        assert_eq!(addresses.unknown(Some(&m)).count(), MAX_UNKNOWN);
    }

    #[test]
    fn invented_ids_do_not_crowd_out_the_next_ones() {
        let (mut addresses, m) = (KnownAddresses::default(), members(&[(1, "a:1")], 2));
        for id in 1000..2000 {
            addresses.heard(Some(&m), peer(id, "x:1"), true);
        }
        assert_eq!(addresses.by_raft.len(), MAX_UNKNOWN);
        assert!(!addresses.heard(Some(&m), peer(5000, "x:1"), true), "not taken");
        assert!(addresses.heard(Some(&m), peer(2, "b:1"), true));
        assert_eq!(addresses.by_raft.len(), MAX_UNKNOWN);
        assert!(addresses.by_raft.contains_key(&2));
    }
}
