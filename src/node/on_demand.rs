//! Snapshots that callers ask for, such as for a backup.
//!
//! A caller gets the newest snapshot once it covers everything that this node had given to its Store when the
//! caller asked.

use super::Node;
use crate::error::Error;
use crate::reply::Reply;
use crate::types::{Index, SnapshotMeta};

/// Callers that wait for a snapshot, each with the index that the snapshot must reach.
#[derive(Debug, Default)]
pub(super) struct Asked(Vec<(Index, Reply<SnapshotMeta>)>);

impl Asked {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Node {
    /// A caller asks for a snapshot of this node's Store.
    pub(super) fn ask_for_snapshot(&mut self, reply: Reply<SnapshotMeta>) {
        self.snapshots.asked.0.push((self.emitted, reply));
    }

    /// Answers the callers whose snapshot is there, and forgets those that have given up.
    pub(super) fn answer_with_snapshot(&mut self) {
        if self.snapshots.asked.is_empty() {
            return;
        }
        self.use_file();
        let newest = self.cache().snapshot_meta().filter(|_| !self.cache().snapshot_is_lost());
        let newest = newest.cloned();
        for (index, reply) in std::mem::take(&mut self.snapshots.asked.0) {
            match &newest {
                Some(meta) if meta.position.index >= index => reply.send(Ok(meta.clone())),
                _ if reply.is_closed() => {}
                _ => self.snapshots.asked.0.push((index, reply)),
            }
        }
    }

    /// No snapshot could be taken.
    pub(super) fn refuse_snapshot(&mut self, reason: &str) {
        for (_, reply) in std::mem::take(&mut self.snapshots.asked.0) {
            let reason = format!("no snapshot could be taken: {reason}");
            reply.send(Err(Error::NotReady { reason }));
        }
    }
}
