//! Decides when an attempt is abandoned: at the deadline of its call, or when its node fails (R39).
//!
//! `retries` and `chain` run `supervise` beside each attempt. Once the attempt has taken one
//! *period*, which is a sixth of the call's timeout within limits, the node is *probed* in every
//! period: it is asked for its leader and its applied index. The node is
//! - *silent* if it does not respond to a probe;
//! - *behind* if its index is below one that was committed before the attempt;
//! - at a *standstill* if its index has not changed for `MIN_STANDSTILL`.
//!
//! Invariants:
//! - A node fails only if it is silent, has no leader, or is behind. A slow call is no failure.
//! - A write also leaves a node that stands still while another is ahead. A query does not, because
//!   it may be the cause, and would then stop one node after the other.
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
/// A busy Store reports no progress within a batch, so a shorter standstill shows nothing (R69).
const MIN_STANDSTILL: Duration = Duration::from_millis(500);

/// How long the node of a call with this timeout may be silent, without a leader, or behind.
pub(super) fn patience(timeout: Duration) -> Duration {
    (timeout / 3).clamp(MIN_PATIENCE, MAX_PATIENCE)
}

pub(super) fn silent(node: &Node, time: Duration) -> Error {
    Error::unknown(format!("{} did not respond within {time:.1?}", node.addr()))
}

/// Returns when the attempt on this node is to be abandoned, with the reason. `bytes` is the size
/// of its commands.
///
/// `is_first_write` is false for a read, and for a write that may have been applied. So a write
/// leaves a standstill at most once.
pub(super) async fn supervise(
    calls: &Calls,
    node: &Node,
    bytes: usize,
    is_first_write: bool,
    deadline: Instant,
) -> Error {
    let began = Instant::now();
    // This index is of the same log as those that probes return.
    let committed = calls.nodes.index.last();
    let period = (patience(calls.timeout) / 2).max(node.round_trip() * 2);

    // Most attempts end during this sleep. The rest is boxed, so that it does not enlarge the
    // future of every call.
    sleep_until(deadline.min(began + period)).await;
    Box::pin(async move {
        // The index of a probe is that of the catalogue, and says nothing about any other group.
        let standstill = (is_first_write && calls.group.is_none())
            .then(|| Standstill::new(committed, began, deadline - period));
        let error = Error::Timeout;
        let mut watch = Watch { calls, node, bytes, period, committed, standstill, error };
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
    /// None if the attempt waits for a node that stands still.
    standstill: Option<Standstill>,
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
                Probe::Applied(index) if index >= self.committed => self.stands_alone(index).await,
                // A node that is full or shutting down still finishes its calls, and a broken
                // connection ends them by itself.
                Probe::Refused => false,
                // The node has no leader, or is behind. The attempt leaves at the second such
                // probe, if the next node is better.
                Probe::Leaderless | Probe::Applied(_) => {
                    let is_repeat = was_unfit;
                    was_unfit = true;
                    is_repeat && self.finds_node_at(self.committed).await
                }
            };
            if has_failed {
                return;
            }
            sleep(self.period).await;
        }
    }

    /// Whether the attempt should leave because the node stays at this index although another one
    /// has passed it. If so, the client has moved to a node with a higher index.
    async fn stands_alone(&mut self, index: Index) -> bool {
        let Some(standstill) = &mut self.standstill else { return false };
        let step = standstill.observe(index, Instant::now());
        if step == Step::Compare {
            standstill.is_passed = self.calls.nodes.has_passed(self.node, index, self.period).await;
        }
        // A load balancer may lead to the same node again, and the write can leave only once.
        step == Step::Leave && self.finds_node_at(index.saturating_add(1)).await
    }

    /// Whether a retry on another connection is better than waiting on the silent one. To find that
    /// out, it moves the client to the next node.
    async fn is_lost(&self) -> bool {
        let nodes = &self.calls.nodes;
        // A probe may wait behind an upload, in buffers that show no progress.
        if self.bytes > LARGE_COMMAND && nodes.is_reachable(self.node, self.period * 2).await {
            return false;
        }
        nodes.leave(self.node);
        nodes.current().await.is_ok()
    }

    /// Moves the client to the next node. Returns whether that node has a leader, and has applied
    /// at least this index.
    async fn finds_node_at(&self, least: Index) -> bool {
        let nodes = &self.calls.nodes;
        nodes.leave(self.node);
        let Ok(other) = nodes.current().await else { return false };
        let probe = other.probe(self.period).await;
        let is_fit = matches!(probe, Probe::Applied(index) if index >= least);
        // The refresh of the members leaves a leaderless node. If each waiting call did, a cluster
        // without a quorum would get a storm of connections.
        if !is_fit && probe != Probe::Leaderless {
            nodes.leave(&other);
        }
        is_fit
    }
}

/// Follows the applied index of the node of a write.
///
/// Leaving has a price: the write may then be in the log twice, and can no longer end with a
/// refusal. Busy nodes pass each other all the time, so a node must also stand still after another
/// one has passed it (R69). For example:
/// 1. The node has reported index 70 for 500 ms, so another node is asked (`Step::Compare`).
/// 2. That node reports 75, which sets `is_passed`.
/// 3. If the first node still reports 70 after another 500 ms, the write leaves (`Step::Leave`).
///    Any other index begins the count anew.
struct Standstill {
    index: Index,
    /// When the node reached `index`, or was last compared.
    since: Instant,
    /// Whether that comparison has found a node with a higher index.
    is_passed: bool,
    /// From then on, a retry would probably end without an outcome.
    latest: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Wait,
    /// Ask another node for its index.
    Compare,
    Leave,
}

impl Standstill {
    fn new(index: Index, since: Instant, latest: Instant) -> Self {
        Self { index, since, is_passed: false, latest }
    }

    fn observe(&mut self, index: Index, now: Instant) -> Step {
        if index != self.index {
            *self = Self::new(index, now, self.latest);
        }
        if now < self.since + MIN_STANDSTILL || now >= self.latest {
            return Step::Wait;
        }
        self.since = now;
        if self.is_passed { Step::Leave } else { Step::Compare }
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Compare, Leave, Wait};
    use super::*;

    /// The steps of a write that began at index 1, and may leave for 10 s. A probe is its time in
    /// milliseconds, the index of the node, and that of another node.
    fn steps<const N: usize>(probes: [(u64, Index, Index); N]) -> [Step; N] {
        let began = Instant::now();
        let mut standstill = Standstill::new(1, began, began + Duration::from_secs(10));
        probes.map(|(millis, index, other)| {
            let step = standstill.observe(index, began + Duration::from_millis(millis));
            if step == Compare {
                standstill.is_passed = other > index;
            }
            step
        })
    }

    #[test]
    fn r39_a_write_leaves_a_node_that_stands_still_after_another_has_passed_it() {
        assert_eq!(steps([(1000, 1, 2), (2000, 1, 2)]), [Compare, Leave]);
        let later = steps([(1000, 5, 5), (2000, 5, 5), (3000, 5, 6), (4000, 5, 6)]);
        assert_eq!(later, [Wait, Compare, Compare, Leave]);
    }

    #[test]
    fn r69_a_write_stays_with_a_busy_node_that_trails_another() {
        let moving = steps([(1000, 2, 9), (2000, 3, 19), (3000, 4, 29)]);
        assert_eq!(moving, [Wait; 3]);
        let long_batches = steps([(1000, 1, 2), (2000, 2, 2), (3000, 2, 3), (4000, 3, 3)]);
        assert_eq!(long_batches, [Compare, Wait, Compare, Wait]);
        let impatient = steps([(200, 1, 2), (400, 1, 2), (600, 1, 2), (800, 1, 2)]);
        assert_eq!(impatient, [Wait, Wait, Compare, Wait]);
    }

    #[test]
    fn r69_a_write_near_its_deadline_waits_for_the_error_of_its_node() {
        assert_eq!(steps([(9000, 1, 2), (10_000, 1, 2)]), [Compare, Wait]);
    }
}
