//! Counts and times what passes through the event loop, because the node has no clock. It changes
//! nothing.
//!
//! The event loop shows the `Observer` each completion, each message and each effect. The commit
//! latency is the time from a leader's `Effect::Persist` to the `Job::Apply` of the same entries.
//! The round-trip time is that from a heartbeat to its response.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use litemap::LiteMap;

use super::Metrics;
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::{Event, SnapshotEvent, Transferred};
use crate::status::{Role, Status};
use crate::types::{Index, Message, NodeId, RaftId, Term};

/// Maximum number of uncommitted batches that are timed. Further ones are not.
const MOST_TIMED: usize = 1024;

/// Derives metrics from the events and effects of the event loop.
#[derive(Debug)]
pub(crate) struct Observer {
    metrics: Metrics,
    /// The last index of each batch that this leader has appended, and when it did.
    appended: VecDeque<(Index, Instant)>,
    /// For each peer, the context of the heartbeat that is being timed, and when it was sent.
    heartbeats: LiteMap<RaftId, (Bytes, Instant)>,
    counted: Counted,
}

/// What the counters already include of the status of one replica.
#[derive(Debug, Default)]
pub(super) struct Counted {
    term: Term,
    /// The last leader that was known.
    leader: NodeId,
    refused: u64,
    damaged_files: u64,
}

impl Counted {
    pub(super) fn update(&mut self, metrics: &Metrics, status: &Status, node: &Node) {
        metrics.refused.increment(status.refused_messages.saturating_sub(self.refused));
        metrics.damaged_files.increment(node.damaged_files() - self.damaged_files);
        self.damaged_files = node.damaged_files();
        metrics.elections.increment((self.term != 0 && status.term > self.term).into());
        self.refused = status.refused_messages;
        self.term = status.term;

        if status.leader_id != 0 {
            let has_changed = self.leader != 0 && status.leader_id != self.leader;
            metrics.leader_changes.increment(has_changed.into());
            self.leader = status.leader_id;
        }
    }
}

impl Metrics {
    pub(crate) fn completed(&self, event: &Event) {
        let [taken, synced, failed, sent, send_failed, restored] = &self.snapshots;
        match event {
            Event::Snapshot(SnapshotEvent::Built { .. }) => taken.increment(1),
            Event::Snapshot(SnapshotEvent::Synced { .. }) => synced.increment(1),
            Event::Snapshot(SnapshotEvent::Failed { .. }) => failed.increment(1),
            Event::Snapshot(SnapshotEvent::Sent { how: Transferred::Arrived, .. }) => {
                sent.increment(1)
            }
            Event::Snapshot(SnapshotEvent::Sent { .. }) => send_failed.increment(1),
            Event::Installed { .. } => restored.increment(1),
            // No other event is counted.
            _ => {}
        }
    }

    pub(super) fn committed(&self, appended: Instant) {
        let took = appended.elapsed();
        self.commit.record(took);
        self.history.committed(took);
    }
}

impl Observer {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self {
            metrics: metrics.clone(),
            appended: VecDeque::new(),
            heartbeats: LiteMap::new(),
            counted: Counted::default(),
        }
    }

    pub(crate) fn completed(&mut self, event: &Event) {
        self.metrics.completed(event);
        if let Event::Unreachable { peer } = event {
            self.heartbeats.remove(peer);
        }
    }

    /// Records the round-trip time if this message answers the heartbeat that is being timed.
    pub(crate) fn heard(&mut self, from: RaftId, message: &Message) {
        // A probe of a link has the same type, and no applied index.
        let is_probe = message.aside.applied == 0 && message.vitals.is_some();
        if message.answers_heartbeat()
            && !is_probe
            && let Some((context, left)) = self.heartbeats.get(&from)
            && *context == message.inner.context
        {
            self.metrics.round_trip.record(left.elapsed());
            self.heartbeats.remove(&from);
        }
    }

    /// Call it for each effect, before the effect is carried out.
    pub(crate) fn ordered(&mut self, effect: &Effect, node: &Node) {
        match effect {
            Effect::Send(messages) => {
                for heartbeat in messages.iter().filter(|message| message.is_heartbeat()) {
                    let timed = || (heartbeat.inner.context.clone(), Instant::now());
                    self.heartbeats.entry(heartbeat.to()).or_insert_with(timed);
                }
            }
            Effect::Persist { batch, .. }
                if node.is_leader() && self.appended.len() < MOST_TIMED =>
            {
                self.appended.extend(batch.entries.last().map(|e| (e.index, Instant::now())));
            }
            Effect::Store(Job::Apply(entries)) => {
                let last = entries.last().map_or(0, |entry| entry.index);
                let committed = self.appended.partition_point(|(index, _)| *index <= last);
                self.appended.drain(..committed).for_each(|(_, at)| self.metrics.committed(at));
            }
            Effect::Store(Job::Replace { .. }) => self.appended.clear(),
            Effect::Publish(status) => self.published(&status.facts, node),
            // No other effect is timed.
            _ => {}
        }
    }

    fn published(&mut self, status: &Status, node: &Node) {
        let metrics = &self.metrics;
        metrics.log_bytes.set(node.log_bytes() as f64);
        metrics.apply_lag.set(node.apply_lag() as f64);
        self.counted.update(metrics, status, node);

        // Treat older heartbeats as lost.
        self.heartbeats.retain(|_, (_, left)| left.elapsed().as_secs() < 5);
        if status.role != Role::Leader {
            self.appended.clear();
            self.heartbeats.clear();
        }
    }
}
