//! Decides when an attempt is abandoned: at the deadline of its call, or when its node fails (R39).
//!
//! Invariants:
//! - A node fails only if it is silent, has no leader, or is behind. A slow call is no failure.
//! - A node is not silent while responses or an upload fill the link.
//! - An attempt leaves a failed node only for a better one. Without a quorum it therefore ends with
//!   the node's own error, which can say that the command was not applied.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::Calls;
use super::nodes::{Node, Probe};
use super::permits::LARGE_COMMAND;
use crate::error::Error;
use crate::types::Index;

const MIN_PATIENCE: Duration = Duration::from_millis(100);
pub(super) const MAX_PATIENCE: Duration = Duration::from_secs(2);

/// How long the node of a call with this timeout may be silent, without a leader, or behind.
pub(super) fn patience(timeout: Duration) -> Duration {
    (timeout / 3).clamp(MIN_PATIENCE, MAX_PATIENCE)
}

pub(super) fn silent(node: &Node, time: Duration) -> Error {
    Error::unknown(format!("{} did not respond within {time:.1?}", node.addr()))
}

/// Returns when the attempt on this node is to be abandoned. `bytes` is the size of its commands.
pub(super) async fn supervise(
    calls: &Calls,
    node: &Node,
    bytes: usize,
    deadline: Instant,
) -> Error {
    let committed = calls.nodes.index.last();
    let period = (patience(calls.timeout) / 2).max(node.round_trip() * 2);
    // Most attempts end during this sleep. The rest is boxed, so that it does not enlarge the
    // future of every call.
    sleep_until(deadline.min(Instant::now() + period)).await;
    Box::pin(async move {
        let mut watch = Watch { calls, node, bytes, period, committed, error: Error::Timeout };
        // At the deadline, too, the last probe gives the reason.
        let _ = timeout_at(deadline, watch.until_failed()).await;
        watch.error
    })
    .await
}

/// The probes of one attempt.
struct Watch<'a> {
    calls: &'a Calls,
    node: &'a Node,
    bytes: usize,
    /// The time between two probes, and the time for the response to one.
    period: Duration,
    /// An index that was committed before the attempt began.
    committed: Index,
    /// What the last probe has found.
    error: Error,
}

impl Watch<'_> {
    async fn until_failed(&mut self) {
        // The two bad probes need not be consecutive, because a proxy may spread them over nodes.
        let mut was_unfit = false;
        loop {
            let probe = self.node.probe(self.period).await;
            self.error = match probe {
                Probe::Silent => silent(self.node, self.period),
                Probe::Leaderless => Error::NoLeader,
                Probe::Applied(_) | Probe::Refused => Error::Timeout,
            };
            let has_failed = match probe {
                Probe::Silent => self.is_lost().await,
                Probe::Applied(index) if index >= self.committed => false,
                // A node that is full or shutting down still finishes its calls, and a broken
                // connection ends them by itself.
                Probe::Refused => false,
                Probe::Leaderless | Probe::Applied(_) => {
                    std::mem::replace(&mut was_unfit, true) && self.finds_fit_node().await
                }
            };
            if has_failed {
                return;
            }
            sleep(self.period).await;
        }
    }

    /// Whether a retry on another connection is better than waiting on the silent one.
    async fn is_lost(&self) -> bool {
        let nodes = &self.calls.nodes;
        // A probe may wait behind an upload, in buffers that show no progress.
        if self.bytes > LARGE_COMMAND && nodes.is_reachable(self.node, self.period * 2).await {
            return false;
        }
        nodes.leave(self.node);
        nodes.current().await.is_ok()
    }

    /// Moves the client to the next node. Returns whether that node has a leader and is not behind.
    async fn finds_fit_node(&self) -> bool {
        let nodes = &self.calls.nodes;
        nodes.leave(self.node);
        let Ok(other) = nodes.current().await else { return false };
        let probe = other.probe(self.period).await;
        let is_fit = matches!(probe, Probe::Applied(index) if index >= self.committed);
        // The refresh of the members leaves a leaderless node. If each waiting call did, a cluster
        // without a quorum would get a storm of connections.
        if !is_fit && probe != Probe::Leaderless {
            nodes.leave(&other);
        }
        is_fit
    }
}
