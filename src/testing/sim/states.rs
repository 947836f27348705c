//! The digests of a user's Store (I5). Nodes are compared with each other whenever their state
//! changes, and with the reference replica at the end of the run.

use super::caller::store_name;
use super::world::World;
use crate::store::Store;
use crate::testing::canonical::digest_of;
use crate::types::{Index, NodeId};

/// The digest of a node's state at some moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeenState {
    node: NodeId,
    digest: u64,
    /// For example "after a start".
    when: &'static str,
}

impl World {
    /// Compares the digest of a running node's Store, if it has one, with the first that was seen
    /// at its index. The simulator's own Store is compared by its snapshots and replies.
    pub(super) fn compare_state(&mut self, node: NodeId, when: &'static str) {
        let running = self.machines.get(&node).and_then(|m| m.process());
        let Some(r) = running.filter(|_| !self.subject.mixed) else { return };
        let Some(digest) = self.digest_of(node, &*r.store) else { return };
        let command = self.oracle.log.range(..=r.applied).next_back().map(|(index, _)| *index);
        let backup = self.oracle.restores.range(..=r.applied).next_back().map(|(index, _)| *index);
        let index = command.max(backup).unwrap_or(0);
        let seen = SeenState { node, digest, when };
        let first = *self.oracle.seen_states.entry(index).or_insert(seen);
        let other = || format!("that of node {} {}", first.node, first.when);
        self.assert_same_state(index, seen, Some(first.digest), other);
    }

    /// Compares the nodes with `replica`, which has applied the log up to `index`.
    pub(super) fn compare_with_reference(&self, replica: &dyn Store, index: Index) {
        let Some(seen) = self.oracle.seen_states.get(&index) else { return };
        let other = || "a Store that applies the log, one entry after the other".to_owned();
        self.assert_same_state(index, *seen, self.digest_of(0, replica), other);
    }

    fn assert_same_state(
        &self,
        index: Index,
        SeenState { node, digest, when }: SeenState,
        expected: Option<u64>,
        other: impl FnOnce() -> String,
    ) {
        if let Some(text) = self.subject.canonical.difference(expected, Some(digest)) {
            let other = other();
            panic!(
                "I5: at index {index}, the Store of node {node} {when} differs from {other}: {text}"
            );
        }
    }

    pub(super) fn digest_of(&self, id: NodeId, store: &dyn Store) -> Option<u64> {
        let digest = self.caller.must(id, "digest", None, digest_of(store));
        digest.unwrap_or_else(|e| panic!("{} fails in digest: {e}", store_name(id)))
    }
}
