//! Carries out each [`Forwarding`] in a task of its own, over the node's connections.
//!
//! The event loop awaits nothing here. The permits that the requests hold bound the tasks.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use crate::base::pb::{self, request::Kind, response::Kind as Answer};
use crate::base::tasks;
use crate::consensus::node::effect::Forward;
use crate::consensus::replica::forward::{self, Forwarding, Next};
use crate::error::{Error, Leader, Result};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::replica_handle::link::Link;
use crate::runtime::driver::replica_handle::outcomes::Path;
use crate::transport::TransportError;

/// Sends requests to the leader.
#[derive(Clone, Debug)]
pub(crate) struct Forwarder {
    pub(crate) replica: Arc<ReplicaHandle>,
    pub(crate) link: Arc<dyn Link>,
}

impl Forwarder {
    /// Starts forwarding requests to the leader, and returns at once. Must be called inside the
    /// node's runtime.
    pub(crate) fn forward(&self, leader: &Leader, work: Forward) {
        for forwarding in Forwarding::plan(leader, work, self.replica.config.message_size()) {
            tasks::spawn(self.clone().run(forwarding));
        }
    }

    async fn run(self, mut forwarding: Forwarding) {
        loop {
            self.replica.locate(forwarding.leader.id, &mut forwarding.leader.addr);
            let response = if self.connect(&forwarding.leader).await {
                let Some(request) = forwarding.request() else { return };
                tokio::select! {
                    biased;
                    response = self.call(&forwarding.leader, request) => response,
                    () = self.replaced(&forwarding.leader), if forwarding.is_repeatable() => {
                        Err(forward::abandoned())
                    }
                }
            } else {
                Err(Error::NoLeader)
            };
            let view = self.replica.view();
            let limit = self.replica.config.max_entry_size;
            match forwarding.finish(response, view.membership.as_ref(), limit) {
                Next::Done => return,
                Next::Send(next) => forwarding = next,
                Next::Retry(retry) => return self.replica.inbox.retry(retry),
            }
        }
    }

    async fn connect(&self, leader: &Leader) -> bool {
        let began = Instant::now();
        let reached = self.link.reach(leader, self.replica.config.request_timeout);
        tokio::select! {
            biased;
            reached = reached => reached.inspect_err(|e| self.note_failure(leader, began, e)).is_ok(),
            () = self.replaced(leader) => false,
        }
    }

    async fn call(&self, leader: &Leader, kind: Kind) -> Result<Answer> {
        let Some((cluster, _)) = self.replica.view().cluster() else {
            return Err(Error::NoLeader);
        };
        let cluster_id = Bytes::copy_from_slice(&cluster.to_bytes());
        let request = pb::Request { cluster_id, kind: Some(kind), ..pb::Request::default() };
        let began = Instant::now();
        let timeout = self.replica.config.request_timeout;
        let response = self.link.call(leader, request, timeout).await;
        match &response {
            // The health probe decides whether refusals are a problem.
            Ok(pb::Response { kind: Some(Answer::Refused(_)) }) => {}
            Ok(_) => self.replica.calls.succeeded(Path::Forward),
            Err(error) => self.note_failure(leader, began, error),
        }
        forward::response(leader, response)
    }

    /// Waits until another node leads.
    async fn replaced(&self, leader: &Leader) {
        // Sleep first: nearly all forwarded requests are answered within a heartbeat, so their
        // tasks never have to wake for status changes.
        tokio::time::sleep(self.replica.config.heartbeat).await;
        let mut status = self.replica.status.subscribe();
        // The sender of the status lives in `replica`, so the wait cannot fail.
        let _ = status.wait_for(|status| forward::is_replaced(leader, status.leader_id)).await;
    }

    fn note_failure(&self, leader: &Leader, began: Instant, error: &TransportError) {
        let reason = format!("writes do not reach the leader, node {}: {error}", leader.id);
        self.replica.calls.failed(Path::Forward, began, reason);
    }
}

#[cfg(test)]
mod tests;
