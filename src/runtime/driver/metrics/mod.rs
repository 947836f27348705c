//! Names the metrics of a node, and counts the calls of its mailbox. [`manual::monitoring`](crate::manual::monitoring) explains
//! each.
//!
//! All metrics go to the recorder of the crate `metrics`. Invariant: a handle is registered once,
//! so a call costs one atomic addition and no lookup. Durations are recorded for each batch, not
//! for each call.

pub(crate) mod gauges;
#[cfg(feature = "groups")]
pub(crate) mod groups;
mod history;
#[cfg(feature = "groups")]
pub(crate) mod ledger;
pub(crate) mod observer;
mod replicas;

use std::sync::{Arc, LazyLock};

use metrics::{Counter, Gauge, Histogram, Label, NoopRecorder, Unit};

use crate::error::{Error, Outcome};
use crate::types::NodeId;
use history::History;

/// Registers metrics with these labels.
#[derive(Clone, Debug, Default)]
struct Labels(Vec<Label>);

impl Labels {
    fn and(&self, key: &'static str, value: impl ToString) -> Self {
        Self([&self.0[..], &[Label::new(key, value.to_string())]].concat())
    }

    fn counter(&self, name: &'static str, help: &'static str) -> Counter {
        metrics::describe_counter!(name, help);
        metrics::counter!(name, self.0.clone())
    }

    fn gauge(&self, name: &'static str, help: &'static str) -> Gauge {
        metrics::describe_gauge!(name, help);
        metrics::gauge!(name, self.0.clone())
    }

    fn proposals(&self) -> [Counter; 3] {
        ["applied", "not_applied", "unknown"].map(|outcome| {
            self.and("outcome", outcome)
                .counter("raftline_proposals_total", "Proposals made on this node, by outcome")
        })
    }

    fn reads(&self) -> [Counter; 2] {
        ["answered", "failed"].map(|outcome| {
            self.and("outcome", outcome)
                .counter("raftline_reads_total", "Reads made on this node, by outcome")
        })
    }

    fn seconds(&self, name: &'static str, help: &'static str) -> Histogram {
        metrics::describe_histogram!(name, Unit::Seconds, help);
        metrics::histogram!(name, self.0.clone())
    }
}

/// The registered metric handles of one node.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    labels: Labels,
    proposals: [Counter; 3],
    reads: [Counter; 2],
    shed_commands: Counter,
    pub(crate) shed_queries: Counter,
    health: Gauge,
    commit: Histogram,
    round_trip: Histogram,
    snapshots: [Counter; 6],
    elections: Counter,
    leader_changes: Counter,
    refused: Counter,
    damaged_files: Counter,
    log_bytes: Gauge,
    apply_lag: Gauge,
    pub(crate) log_write: Histogram,
    pub(crate) apply: Histogram,
    pub(crate) history: Arc<History>,
}

#[cfg(feature = "archive")]
impl Metrics {
    pub(crate) fn gauge(&self, name: &'static str, help: &'static str) -> Gauge {
        self.labels.gauge(name, help)
    }

    pub(crate) fn counter(&self, name: &'static str, help: &'static str) -> Counter {
        self.labels.counter(name, help)
    }
}

impl Metrics {
    /// Registers the metrics of a node with the recorder that is installed now.
    pub(crate) fn register(node: NodeId) -> Self {
        let labels = Labels::default().and("node", node);
        let metrics = Self::with(&labels.clone(), labels);
        metrics.health.set(gauges::UNAVAILABLE);
        metrics
    }

    /// Registers the handles. The metrics that all groups share get the labels `node`, and the
    /// others get the labels `l`.
    fn with(node: &Labels, l: Labels) -> Self {
        let proposals = l.proposals();
        let reads = l.reads();
        let snapshots =
            ["taken", "synced", "failed", "sent", "send_failed", "restored"].map(|event| {
                l.and("event", event).counter("raftline_snapshots_total", "Snapshot events by kind")
            });
        let [shed_commands, shed_queries] = ["command", "query"].map(|call| {
            l.and("call", call).counter(
                "raftline_shed_total",
                "Calls refused after a wait, because of an overload",
            )
        });
        let health =
            node.gauge("raftline_health", "0 healthy, 1 degraded, 2 at risk, 3 unavailable");
        Self {
            proposals,
            reads,
            shed_commands,
            shed_queries,
            health,
            commit: l.seconds("raftline_commit_seconds", "Time from leader append to commit"),
            round_trip: node.seconds("raftline_round_trip_seconds", "Heartbeat round-trip time"),
            snapshots,
            elections: l.counter("raftline_elections_total", "New terms that this node has seen"),
            leader_changes: l.counter("raftline_leader_changes_total", "Changes of the leader"),
            refused: l.counter("raftline_refused_messages_total", "Invalid messages from peers"),
            damaged_files: l.counter("raftline_damaged_files_total", "Damaged files found"),
            log_bytes: l.gauge("raftline_log_bytes", "Size of the entries in the log"),
            apply_lag: l.gauge("raftline_apply_lag_bytes", "Size of the unapplied entries"),
            log_write: node.seconds("raftline_log_write_seconds", "Time to write and sync the log"),
            apply: l.seconds("raftline_apply_seconds", "Time the Store takes to apply a batch"),
            history: Arc::default(),
            labels: l,
        }
    }

    /// Metrics that record nothing.
    pub(crate) fn off() -> &'static Self {
        static OFF: LazyLock<Metrics> =
            LazyLock::new(|| metrics::with_local_recorder(&NoopRecorder, || Metrics::register(0)));
        &OFF
    }

    pub(crate) fn proposal_ended(&self, error: Option<&Error>) {
        let [applied, not_applied, unknown] = &self.proposals;
        match error.map_or(Outcome::Applied, Error::outcome) {
            Outcome::Applied => applied.increment(1),
            Outcome::NotApplied => not_applied.increment(1),
            Outcome::Unknown => unknown.increment(1),
        }
        if error.is_some_and(Error::is_shed) {
            self.shed_commands.increment(1);
        }
    }

    pub(crate) fn read_ended(&self, error: Option<&Error>) {
        let [answered, failed] = &self.reads;
        match error {
            None | Some(Error::Rejected(_)) => answered.increment(1),
            Some(_) => failed.increment(1),
        }
    }
}
