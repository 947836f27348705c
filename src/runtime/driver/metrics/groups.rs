//! Exports the counts of a node with many groups. Their metrics are sums by kind. None has a label for
//! each group: thousands of them would make a scrape hundreds of megabytes.
//!
//! A *kind* is a sort of group that the program has registered. Each running replica holds a
//! `Share`, through which the event loop keeps the `KindCounts` of its kind current.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::Metrics;
use super::ledger::{Figures, Gauges, Ledger};
use super::observer::Counted;
use crate::base::system::wall_clock;
use crate::consensus::node::Node;
use crate::runtime::driver::tenures::Tenures;
use crate::status::Status;
use crate::status::comparison::Replicas;
use crate::storage::log::shared::GroupId;
use crate::types::Index;

/// The numbers that the event loop and the log's thread keep current.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) replicas: AtomicU64,
    pub(crate) awake: AtomicU64,
    pub(crate) log_bytes: AtomicU64,
    /// The part of the shared log that a start needs.
    pub(crate) live_bytes: AtomicU64,
    /// The bytes of live records that were copied from old segments to the end of the shared log.
    pub(crate) carried_bytes: AtomicU64,
}

/// The replicas of one kind that run on this node.
#[derive(Debug, Default)]
pub(crate) struct KindCounts {
    pub(crate) replicas: AtomicU64,
    pub(crate) awake: AtomicU64,
    pub(crate) leaders: AtomicU64,
    pub(crate) ledger: Ledger,
    pub(crate) tenures: Arc<Tenures>,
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
    group: GroupId,
    started_millis: u64,
    counted: Counted,
    /// The last index of this leader after its last step.
    last: Index,
    /// The last index of a batch that this leader has appended, and when. Only one is timed at once.
    appended: Option<(Index, Instant)>,
}

impl Share {
    pub(crate) fn new(counts: Arc<KindCounts>, group: GroupId) -> Self {
        counts.replicas.fetch_add(1, Relaxed);
        counts.awake.fetch_add(1, Relaxed);

        Self {
            counts,
            is_awake: true,
            is_leader: false,
            group,
            started_millis: wall_clock().as_millis() as u64,
            counted: Counted::default(),
            last: 0,
            appended: None,
        }
    }

    pub(crate) fn set_awake(&mut self, is_awake: bool) {
        set(&mut self.is_awake, is_awake, &self.counts.awake);
    }

    /// Call it after each step of the replica. On a leader, it times a batch from append to commit.
    pub(crate) fn stepped(&mut self, metrics: &Metrics, node: &Node) {
        self.set_leader(node.is_leader());
        if !self.is_leader {
            self.appended = None;
            return;
        }

        let commit = node.commit_index();
        let last = node.position().index;
        if let Some((_, at)) = self.appended.take_if(|(index, _)| *index <= commit) {
            metrics.committed(at);
        }

        let has_appended = self.last < last;
        self.last = last;
        if has_appended && commit < last {
            self.appended.get_or_insert_with(|| (last, Instant::now()));
        }
    }

    /// Updates the counters and the ledger from a status that the replica has published.
    pub(crate) fn published(
        &mut self,
        metrics: &Metrics,
        status: &Status,
        known: &Replicas,
        node: &Node,
    ) {
        self.counted.update(metrics, status, node);
        let figures = Figures::of(status, known, node, self.started_millis);
        self.counts.ledger.record(self.group, Some(figures));
    }

    fn set_leader(&mut self, is_leader: bool) {
        set(&mut self.is_leader, is_leader, &self.counts.leaders);
    }
}

/// Sets the flag of one replica, and keeps `count` equal to the number of flags that are true.
fn set(flag: &mut bool, value: bool, count: &AtomicU64) {
    if std::mem::replace(flag, value) == value {
        return;
    }
    if value {
        count.fetch_add(1, Relaxed);
    } else {
        count.fetch_sub(1, Relaxed);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set_awake(false);
        self.set_leader(false);
        self.counts.ledger.record(self.group, None);
        self.counts.replicas.fetch_sub(1, Relaxed);
    }
}

/// The name and the help text of each gauge of the node, and of a kind.
const NODE: [(&str, &str); 5] = [
    ("raftline_ready", "1 if this node can serve"),
    ("raftline_store_disk_full", "1 if a disk of the Stores has too little space for commands"),
    ("raftline_shared_log_bytes", "Size of the log of all groups"),
    ("raftline_shared_log_live_bytes", "The part of it that a start needs"),
    ("raftline_shared_log_carried_bytes", "Copied to its end since the start"),
];
const KIND: [(&str, &str); 7] = [
    ("raftline_replicas", "Replicas of groups that run on this node"),
    ("raftline_replicas_awake", "Replicas that do not sleep"),
    ("raftline_replicas_leading", "Replicas that lead their group"),
    ("raftline_replicas_unhealthy", "Replicas whose group is not healthy, as seen from here"),
    ("raftline_replicas_failed", "Replicas that have stopped with an error"),
    ("raftline_groups", "Groups in the cluster"),
    ("raftline_groups_moving", "Groups in the cluster with a move in progress"),
];

impl Metrics {
    /// The metrics for the groups of a kind, which is their label.
    pub(crate) fn of_kind(&self, kind: &str) -> Self {
        let history = self.history.clone();
        Self { history, ..Self::with(&self.labels, self.labels.and("kind", kind)) }
    }

    /// Whether the node is ready, and its Stores lack space; total, live and carried bytes of its log.
    pub(crate) fn node_gauges(&self) -> Gauges<5> {
        Gauges::new(&self.labels, NODE)
    }

    /// Replicas that run, are awake, lead, are unhealthy and have failed; groups that exist and move.
    pub(crate) fn kind_gauges(&self) -> Gauges<7> {
        Gauges::new(&self.labels, KIND)
    }
}
