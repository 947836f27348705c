//! Exports the counts of a node with many groups. No metric has a label for each group: thousands of
//! them would make a scrape hundreds of megabytes.

use std::sync::atomic::{AtomicU64, Ordering};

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

/// A gauge's name, its help text, and its count.
type Row = (&'static str, &'static str, fn(&Counts) -> &AtomicU64);

const ROWS: [Row; 5] = [
    ("raftline_replicas", "Replicas of groups that run on this node", |c| &c.replicas),
    ("raftline_replicas_awake", "Replicas that do not sleep", |c| &c.awake),
    ("raftline_shared_log_bytes", "Size of the log of all groups", |c| &c.log_bytes),
    ("raftline_shared_log_live_bytes", "The part of it that a start needs", |c| &c.live_bytes),
    ("raftline_shared_log_carried_bytes", "Copied to its end since the start", |c| {
        &c.carried_bytes
    }),
];

/// The gauges of the groups. Dropping it resets them.
#[derive(Debug)]
pub(crate) struct GroupGauges([Gauge; ROWS.len()]);

impl GroupGauges {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self(ROWS.map(|(name, help, _)| metrics.labels.gauge(name, help)))
    }

    pub(crate) fn show(&self, counts: &Counts) {
        for (gauge, (_, _, count)) in self.0.iter().zip(ROWS) {
            gauge.set(count(counts).load(Ordering::Relaxed) as f64);
        }
    }
}

impl Drop for GroupGauges {
    fn drop(&mut self) {
        self.show(&Counts::default());
    }
}
