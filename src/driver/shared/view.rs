//! The identity of this node, the applied membership, and the current addresses of the peers.

use crate::driver::addresses::known::KnownAddresses;
use crate::error::Leader;
use crate::protocol;
use crate::transport::Peers;
use crate::types::{ClusterId, Identity, Membership, RaftId};

/// Who this node is, and who else belongs to its cluster, as far as it has applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub(crate) identity: Option<Identity>,
    pub(crate) membership: Option<Membership>,
    /// Where this node is reached.
    pub(crate) addr: String,
    /// Where peers say that they are.
    pub(crate) addresses: KnownAddresses,
    /// Whether others may know this node's address from an earlier run.
    pub(crate) is_known: bool,
    /// Whether the node may still give its identity up (R25). It names its cluster to all who ask, but takes no
    /// messages: if it connected to peers under that identity, they would end it.
    pub(crate) may_rejoin: bool,
    /// Addresses that a person gave, to be asked for members.
    pub(crate) seeds: Vec<String>,
    /// How often a peer has said something new, or the membership has changed.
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

    /// A leader, where it is reached: it may have moved, and the membership lag behind.
    pub(crate) fn reach(&self, leader: Leader) -> Leader {
        self.addresses.reach(self.membership.as_ref(), leader)
    }

    /// The peers as the transport wants them; None before there is a cluster.
    pub(crate) fn peers(&self) -> Option<Peers> {
        let identity = self.identity?;
        let (cluster_id, raft_id) = identity.cluster?;
        let all = self.addresses.peers(self.membership.as_ref());
        let others = all.filter(|peer| peer.raft_id != raft_id).collect();
        Some(Peers { cluster_id, raft_id, identity, addr: self.addr.clone(), others })
    }
}
