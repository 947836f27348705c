//! Asks a node with `Describe` whether it still works, for the calls that wait for it.
//!
//! A *probe* is one such request. `supervision` probes the node of each attempt that takes long, to
//! tell a slow call from a failed node. The `period` of a call is both the time between its probes,
//! and the time that the node gets for a response.
//!
//! Invariant: concurrent calls share a probe, so that slow calls do not double the load of a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::{Node, Nodes};
use crate::base::lock::lock;
use crate::client::wire;
use crate::types::Index;

/// What a probe has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Probe {
    /// The node has a leader, and has applied this index.
    Applied(Index),
    /// The node knows no leader, or reports none because it cannot serve calls at present.
    Leaderless,
    /// The node or a proxy has returned an error.
    Refused,
    /// The node has not responded in time.
    Silent,
}

/// What the probes of one connection have measured.
#[derive(Debug)]
pub(super) struct Probes {
    /// Locked while a probe is in flight.
    last: tokio::sync::Mutex<Option<Finished>>,
    /// The index that another node has last reported to [`Nodes::has_passed`], and when.
    other: tokio::sync::Mutex<Option<(Index, Instant)>>,
    round_trip_micros: AtomicU64,
}

/// The result of the last probe.
#[derive(Clone, Copy, Debug)]
struct Finished {
    result: Probe,
    at: Instant,
    period: Duration,
}

impl Probes {
    pub(super) fn new(round_trip: Duration) -> Self {
        let round_trip_micros = AtomicU64::new(round_trip.as_micros() as u64);
        Self { last: Default::default(), other: Default::default(), round_trip_micros }
    }

    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip_micros.store(round_trip.as_micros() as u64, Ordering::Relaxed);
    }
}

impl Nodes {
    /// Whether another node has a leader, and has applied more than `index`, the applied index of
    /// `node`. It asks on a temporary connection, so the current one stays. The answer is reused
    /// for a `period`, so that concurrent calls share it.
    pub(in crate::client) async fn has_passed(
        self: &Arc<Self>,
        node: &Node,
        index: Index,
        period: Duration,
    ) -> bool {
        if lock(&self.known).members.len() < 2 {
            return false;
        }
        let mut last = node.probes.other.lock().await;
        if let Some((applied, at)) = *last
            && at.elapsed() < period
        {
            return applied > index;
        }

        // The node's own address comes last. It leads to another node if it is a load balancer.
        let opened = self.open(|addr| Some(usize::from(addr == node.addr())));
        // 0 stands for no answer, and passes no index.
        let mut applied = 0;
        if let Ok(Ok(other)) = timeout(period * 2, opened).await {
            if let Probe::Applied(reported) = other.probe(period).await {
                applied = reported;
            }
            // That node may stand still too, so the next comparison asks another.
            if applied <= index {
                self.leave(&other);
            }
        }

        *last = Some((applied, Instant::now()));
        applied > index
    }
}

impl Node {
    /// How long the last refresh of the members took.
    pub(in crate::client) fn round_trip(&self) -> Duration {
        Duration::from_micros(self.probes.round_trip_micros.load(Ordering::Relaxed))
    }

    /// Returns a result that is at most `period` old. `Silent` if nothing arrives for that long.
    pub(in crate::client) async fn probe(&self, period: Duration) -> Probe {
        let Some(mut last) = self.unless_silent(period, || self.probes.last.lock()).await else {
            return Probe::Silent;
        };
        // Reuse a recent result, unless it is `Silent` and that probe had less than half of this
        // period. A node that is too slow for an impatient call may be quick enough for this call.
        if let Some(last) = *last
            && last.at.elapsed() < period
            && (last.result != Probe::Silent || last.period * 2 >= period)
        {
            return last.result;
        }

        let result = match self.describe(period).await {
            Some(Ok(response)) if response.leader_id == 0 => Probe::Leaderless,
            Some(Ok(response)) => Probe::Applied(response.index),
            Some(Err(_)) => Probe::Refused,
            None => Probe::Silent,
        };
        *last = Some(Finished { result, at: Instant::now(), period });
        result
    }

    /// Sends one probe. None if the node is silent.
    async fn describe(&self, period: Duration) -> Option<Result<wire::DescribeResponse, Status>> {
        let request = || async { self.service().describe(wire::DescribeRequest {}).await };
        let before = self.received();
        let silence = async {
            sleep(period).await;
            // If other responses keep arriving, the link may only be slow, so further requests are
            // sent. If one of those is answered, the first request gets one more period. Should it
            // remain unanswered, a proxy has passed it to a frozen node.
            if self.has_progressed(before) && self.unless_silent(period, request).await.is_some() {
                sleep(period).await;
            }
        };
        tokio::select! {
            biased;
            response = request() => Some(response.map(tonic::Response::into_inner)),
            () = silence => None,
        }
    }

    /// Awaits `request`, and starts it anew after each period in which other responses have
    /// arrived. Returns None after a period without such progress.
    ///
    /// On a slow link a response waits behind earlier ones, and so does a ping of the node. Each new
    /// request shows the node that the client is alive.
    async fn unless_silent<F: Future>(
        &self,
        period: Duration,
        request: impl Fn() -> F,
    ) -> Option<F::Output> {
        loop {
            let before = self.received();
            match timeout(period, request()).await {
                Ok(response) => return Some(response),
                Err(_) if self.has_progressed(before) => {}
                Err(_) => return None,
            }
        }
    }
}
