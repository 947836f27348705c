//! The identity of this node, the applied membership, and the current addresses of the peers.
//!
//! Any task can read the `View` through `Scope::view`, which returns an unchanging copy. The driver
//! updates it when a membership is applied, or when a peer reports an address in its *hello*, the
//! handshake of a connection. Such an address is a *hint*, and is used instead of the one in the
//! membership.

use super::addresses::KnownAddresses;
use super::introduction::Entering;
use super::standing::Standing;
use crate::base::pb::InfoAnswer;
use crate::base::protocol;
use crate::error::Leader;
use crate::transport::Peers;
use crate::types::{ClusterId, Identity, Membership, NodeId, RaftId};

/// This node's identity and its cluster, as of the last applied membership.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub(crate) identity: Option<Identity>,
    pub(crate) membership: Option<Membership>,
    /// The advertised address of this node.
    pub(crate) addr: String,
    /// Peer addresses that were learned outside the membership.
    pub(crate) addresses: KnownAddresses,
    /// Whether others may know this node's address from an earlier run.
    pub(crate) is_known: bool,
    /// Whether the node may still discard its identity and rejoin as a new member (R25). While this
    /// is set, it reports its cluster id but accepts no Raft messages: if it connected under the
    /// old identity, its peers would make it stop.
    pub(crate) may_rejoin: bool,
    /// Configured addresses at which to look for members.
    pub(crate) seeds: Vec<String>,
    /// Matters only until this node has a cluster.
    pub(crate) entering: Entering,
    /// What this node reports about its contents.
    pub(crate) standing: Standing,
    /// Incremented when the membership changes or a peer's hello has new information. Discovery
    /// compares it before and after its requests, to discard answers that may be outdated.
    pub(crate) generation: u64,
}

impl View {
    /// The cluster and our raft id in it.
    pub(crate) fn cluster(&self) -> Option<(ClusterId, RaftId)> {
        self.identity.as_ref()?.cluster
    }

    /// The protocol version that the cluster uses.
    pub(crate) fn protocol(&self) -> u32 {
        self.membership.as_ref().map_or(protocol::OLDEST, |m| m.protocol)
    }

    /// The protocol version that a peer must speak, and that the next command will have at least.
    pub(crate) fn required_protocol(&self) -> u32 {
        self.protocol().max(protocol::FLOOR)
    }

    /// The leader with its current address, which may be newer than the one in the membership.
    pub(crate) fn reach(&self, leader: Leader) -> Leader {
        self.addresses.reach(self.membership.as_ref(), leader)
    }

    /// The current address of this node id. Empty if it is no member.
    pub(crate) fn addr_of(&self, node: NodeId) -> String {
        let member = self.membership.as_ref().and_then(|m| m.by_node(node));
        member.map_or("", |member| self.addresses.addr(member)).to_owned()
    }

    /// The address that the membership has for this member, if `reached` holds a hint instead. A
    /// caller tries it after the hint has failed.
    pub(crate) fn overridden_addr(&self, reached: &Leader) -> Option<&str> {
        let member = self.membership.as_ref()?.by_node(reached.id)?;
        let is_hint = self.addresses.addr(member) == reached.addr && member.addr != reached.addr;
        is_hint.then_some(&member.addr)
    }

    /// The member that has this address in the membership, and is known to run at another.
    pub(crate) fn moved_from(&self, addr: &str) -> Option<NodeId> {
        let member = self.membership.as_ref()?.members.iter().find(|m| m.addr == addr)?;
        let is_own = self.cluster().is_some_and(|(_, me)| me == member.raft_id);
        let current = if is_own { &self.addr } else { self.addresses.addr(member) };
        (current != addr).then_some(member.node_id)
    }

    /// Whether this answer comes from a *twin*: a process that runs on the data directory of
    /// `member`, or on a copy of it, but does not advertise `addr` (R56).
    pub(crate) fn is_twin(&self, member: RaftId, addr: &str, info: &InfoAnswer) -> bool {
        self.cluster().is_some_and(|(cluster, _)| info.cluster_id[..] == cluster.to_bytes())
            && info.raft_id == member
            && !info.addr.is_empty()
            && info.addr != addr
    }

    /// The argument for `Transport::set_peers`. None until the node belongs to a cluster.
    pub(crate) fn peers(&self) -> Option<Peers> {
        let identity = self.identity?;
        let (cluster_id, raft_id) = identity.cluster?;
        let all = self.addresses.peers(self.membership.as_ref());
        let others = all.filter(|peer| peer.raft_id != raft_id).collect();
        Some(Peers { cluster_id, raft_id, identity, addr: self.addr.clone(), others })
    }
}
