//! What a node needs on its way into a cluster.

use std::sync::Arc;

use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Host;
use crate::runtime::host::caller::Caller;
use crate::types::{Identity, Membership};

/// What a starting node needs to bootstrap or join: the node itself, which already answers peers,
/// and the client for its own requests. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) replica: Arc<ReplicaHandle>,
    pub(crate) caller: Caller,
}

impl Context {
    pub(super) fn host(&self) -> &Arc<Host> {
        &self.replica.host
    }

    /// The address that this node advertises.
    pub(super) fn addr(&self) -> String {
        self.host().view().addr.clone()
    }

    /// These addresses without duplicates, and without the address of this node.
    pub(super) fn others<'a>(&self, addrs: impl IntoIterator<Item = &'a String>) -> Vec<String> {
        let own = self.addr();
        let mut others = Vec::new();
        for addr in addrs {
            if *addr != own && !others.contains(addr) {
                others.push(addr.clone());
            }
        }
        others
    }

    /// Passes the members to the host and the transport, so that the transport can answer them
    /// before the first snapshot arrives.
    pub(super) fn announce_peers(&self, identity: Identity, membership: Membership) {
        self.host().set_identity(identity, Some(membership));
        self.host().set_peers(&self.caller);
    }
}
