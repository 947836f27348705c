//! Asks a node with `Describe` whether it still works, for the calls that wait for it.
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
    Leaderless,
    /// The node or a proxy has returned an error.
    Refused,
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
    /// Whether another node has a leader, and has applied more than this index of `node`. The client
    /// stays where it is. The calls of a period share one connection, which is closed afterwards.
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
        // A node that is too slow for an impatient call may be quick enough for this call.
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

    /// None if the node is silent.
    async fn describe(&self, period: Duration) -> Option<Result<wire::DescribeResponse, Status>> {
        let request = || async { self.service().describe(wire::DescribeRequest {}).await };
        let before = self.received();
        let silence = async {
            sleep(period).await;
            // If a later request overtakes the first, a proxy has passed the first to a frozen node.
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

    /// Repeats a request in each period. None if the connection receives nothing for a period.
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
