//! Exports the counts of a node with many groups. Their metrics are sums by kind. None has a label for
//! each group: thousands of them would make a scrape hundreds of megabytes.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use metrics::Gauge;

use super::Metrics;

/// The numbers that the event loop and the log's thread keep current.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) replicas: AtomicU64,
    pub(crate) awake: AtomicU64,
    pub(crate) log_bytes: AtomicU64,
    pub(crate) live_bytes: AtomicU64,
    pub(crate) carried_bytes: AtomicU64,
}

/// The replicas of one kind that run on this node.
#[derive(Debug, Default)]
pub(crate) struct KindCounts {
    pub(crate) replicas: AtomicU64,
    pub(crate) awake: AtomicU64,
    pub(crate) leaders: AtomicU64,
}

/// What the groups of one kind count together.
#[derive(Debug)]
pub(crate) struct Tally {
    pub(crate) metrics: Metrics,
    pub(crate) counts: Arc<KindCounts>,
}

/// One replica's part in the counts of its kind, until this is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    counts: Arc<KindCounts>,
    is_awake: bool,
    is_leader: bool,
}

impl Share {
    pub(crate) fn new(counts: Arc<KindCounts>) -> Self {
        counts.replicas.fetch_add(1, Relaxed);
        counts.awake.fetch_add(1, Relaxed);
        Self { counts, is_awake: true, is_leader: false }
    }

    pub(crate) fn set_awake(&mut self, is_awake: bool) {
        set(&mut self.is_awake, is_awake, &self.counts.awake);
    }

    pub(crate) fn set_leader(&mut self, is_leader: bool) {
        set(&mut self.is_leader, is_leader, &self.counts.leaders);
    }
}

fn set(flag: &mut bool, value: bool, count: &AtomicU64) {
    if std::mem::replace(flag, value) != value {
        _ = if value { count.fetch_add(1, Relaxed) } else { count.fetch_sub(1, Relaxed) };
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set_awake(false);
        self.set_leader(false);
        self.counts.replicas.fetch_sub(1, Relaxed);
    }
}

/// The name and the help text of each gauge of the log, and of a kind.
const LOG: [(&str, &str); 3] = [
    ("raftline_shared_log_bytes", "Size of the log of all groups"),
    ("raftline_shared_log_live_bytes", "The part of it that a start needs"),
    ("raftline_shared_log_carried_bytes", "Copied to its end since the start"),
];
const KIND: [(&str, &str); 6] = [
    ("raftline_replicas", "Replicas of groups that run on this node"),
    ("raftline_replicas_awake", "Replicas that do not sleep"),
    ("raftline_replicas_leading", "Replicas that lead their group"),
    ("raftline_replicas_unhealthy", "Replicas whose group is not healthy, as seen from here"),
    ("raftline_groups", "Groups in the cluster"),
    ("raftline_groups_moving", "Groups in the cluster with a move in progress"),
];

/// Some gauges. Dropping it resets them.
#[derive(Debug)]
pub(crate) struct Gauges<const N: usize>([Gauge; N]);

impl<const N: usize> Gauges<N> {
    pub(crate) fn show(&self, values: [u64; N]) {
        self.0.iter().zip(values).for_each(|(gauge, value)| gauge.set(value as f64));
    }
}

impl<const N: usize> Drop for Gauges<N> {
    fn drop(&mut self) {
        self.show([0; N]);
    }
}

impl Metrics {
    /// The metrics for the groups of a kind. Their proposals and reads have the kind as a label.
    pub(crate) fn of_kind(&self, kind: &str) -> Self {
        let labels = self.labels.and("kind", kind);
        Self { proposals: labels.proposals(), reads: labels.reads(), labels, ..self.clone() }
    }

    /// Total, live and carried bytes.
    pub(crate) fn log_gauges(&self) -> Gauges<3> {
        Gauges(LOG.map(|(name, help)| self.labels.gauge(name, help)))
    }

    /// Replicas that run, are awake, lead and are unhealthy; groups that exist and move.
    pub(crate) fn kind_gauges(&self) -> Gauges<6> {
        Gauges(KIND.map(|(name, help)| self.labels.gauge(name, help)))
    }
}
