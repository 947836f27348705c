//! A second connection, to the leader, for a client with concurrent commands.
//!
//! Commands that go straight to the leader need not be forwarded. A client opens this connection in
//! the background, once a command finds another one in progress.
//!
//! Invariants:
//! - No call waits for it, because every node takes commands.
//! - It never bypasses a proxy: the client must have reached a member at that member's own address.

use std::sync::Arc;

use tokio::time::{Instant, timeout};

use super::{Node, Nodes, RESOLVE_TIMEOUTS};
use crate::base::lock::lock;
use crate::base::tasks::join_all;
use crate::error::Result;
use crate::transport::grpc::outside;

/// The same leader is tried again after this many of the node's intervals.
const RETRY_INTERVALS: u32 = 5;

/// What the client knows about the leader, and its connection there.
#[derive(Debug, Default)]
pub(super) struct Leader {
    /// The leader's address for clients. None if it is unknown.
    addr: Option<String>,
    node: Option<Arc<Node>>,
    /// No attempt to connect begins before this time.
    retry: Option<Instant>,
}

impl Leader {
    /// Takes the address from the newest description of the cluster.
    pub(super) fn set(&mut self, addr: Option<String>) {
        if self.addr != addr {
            *self = Self { addr, ..Self::default() };
        }
    }

    /// Drops the connection to the leader if it is this one, and delays the next attempt.
    pub(super) fn leave(&mut self, node: &Node) {
        if self.node.take_if(|leader| std::ptr::eq(&**leader, node)).is_some() {
            self.delay(node);
        }
    }

    fn delay(&mut self, node: &Node) {
        self.retry = Some(Instant::now() + node.interval * RETRY_INTERVALS);
    }
}

impl Nodes {
    /// Returns the connection to the leader if there is one, and otherwise [`Nodes::current`]. In
    /// that case it may begin to connect to the leader, for later commands.
    pub(in crate::client) async fn for_commands(self: &Arc<Self>) -> Result<Arc<Node>> {
        let leader = lock(&self.known).leader.node.clone();
        if let Some(leader) = leader.filter(|leader| leader.link.is_usable()) {
            return Ok(leader);
        }

        let current = self.current().await?;
        if current.commands.is_busy() {
            let leader = &mut lock(&self.known).leader;
            if leader.retry.is_none_or(|at| at <= Instant::now())
                && let Some(addr) = leader.addr.clone()
            {
                leader.delay(&current);
                current.commands.runtime.spawn(self.clone().connect_leader(addr, current.clone()));
            }
        }
        Ok(current)
    }

    /// Connects to the leader at `addr`. After any failure it returns None, and commands stay with
    /// the current node.
    async fn connect_leader(self: Arc<Self>, addr: String, current: Arc<Node>) -> Option<()> {
        // Find the member whose own address leads to the current connection. If no address does,
        // the client has come through a proxy, which it must not bypass.
        let members = self.members();
        let is_current = members.iter().map(|member| {
            timeout(RESOLVE_TIMEOUTS[0], outside::is_same_place(&member.addr, current.addr()))
        });
        let is_current = join_all(Vec::from_iter(is_current)).await;
        let (reached, _) = members.iter().zip(is_current).find(|(_, is)| *is == Ok(true))?;

        let node =
            if reached.addr == addr { current } else { self.connect(&addr).await.ok()?.into() };
        let leader = &mut lock(&self.known).leader;
        // The leader may have changed meanwhile.
        if leader.addr != Some(addr) {
            return None;
        }
        leader.node = Some(node);
        Some(())
    }
}
