//! Counts and times what passes through the event loop, because the node has no clock. It changes
//! nothing.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use litemap::LiteMap;

use super::Metrics;
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::{Event, Transferred};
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
    term: Term,
    /// The last leader that was known.
    leader: NodeId,
    refused: u64,
    damaged_files: u64,
}

impl Observer {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let (appended, heartbeats) = Default::default();
        let metrics = metrics.clone();
        Self { metrics, appended, heartbeats, term: 0, leader: 0, refused: 0, damaged_files: 0 }
    }

    pub(crate) fn completed(&mut self, event: &Event) {
        let [taken, synced, failed, sent, send_failed, restored] = &self.metrics.snapshots;
        match event {
            Event::SnapshotBuilt { .. } => taken.increment(1),
            Event::Synced { .. } => synced.increment(1),
            Event::SnapshotFailed { .. } => failed.increment(1),
            Event::SnapshotSent { how: Transferred::Arrived, .. } => sent.increment(1),
            Event::SnapshotSent { .. } => send_failed.increment(1),
            Event::Installed { .. } => restored.increment(1),
            Event::Unreachable { peer } => drop(self.heartbeats.remove(peer)),
            // No other event is counted.
            _ => {}
        }
    }

    pub(crate) fn heard(&mut self, from: RaftId, message: &Message) {
        if message.answers_heartbeat()
            && let Some((context, left)) = self.heartbeats.get(&from)
            && *context == message.inner.context
        {
            self.metrics.round_trip.record(left.elapsed());
            self.heartbeats.remove(&from);
        }
    }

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
                for (_, at) in self.appended.drain(..committed) {
                    let took = at.elapsed();
                    self.metrics.commit.record(took);
                    self.metrics.history.committed(took);
                }
            }
            Effect::Store(Job::Replace { .. }) => self.appended.clear(),
            Effect::Publish(status) => self.published(&status.facts, node),
            // No other effect is timed.
            _ => {}
        }
    }

    fn published(&mut self, status: &Status, node: &Node) {
        let h = &self.metrics;
        h.log_bytes.set(node.log_bytes() as f64);
        h.apply_lag.set(node.apply_lag() as f64);
        h.refused.increment(status.refused_messages.saturating_sub(self.refused));
        h.damaged_files.increment(node.damaged_files() - self.damaged_files);
        self.damaged_files = node.damaged_files();
        h.elections.increment((self.term != 0 && status.term > self.term).into());
        (self.refused, self.term) = (status.refused_messages, status.term);
        if status.leader_id != 0 {
            h.leader_changes
                .increment((self.leader != 0 && status.leader_id != self.leader).into());
            self.leader = status.leader_id;
        }
        // Treat older heartbeats as lost.
        self.heartbeats.retain(|_, (_, left)| left.elapsed().as_secs() < 5);
        if status.role != Role::Leader {
            self.appended.clear();
            self.heartbeats.clear();
        }
    }
}
