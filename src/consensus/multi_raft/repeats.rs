//! Delivers each request of another node at most once (R42).
//!
//! Requests travel in bundles, which a transport may repeat like any Raft message. The refusal of a
//! second copy could overtake the answer to the first. The caller would then take an applied command
//! for refused, and might send it again.
//!
//! A node sends its requests in the order of their ids, which begin at a random number in each run.
//! So one id for each node is enough. A request that a later one has overtaken is lost.

use std::collections::BTreeMap;

use crate::base::zoo::{self, Bug};
use crate::types::RaftId;

/// An id that is further below the last one belongs to another run of its node.
const WINDOW: u64 = 1 << 32;

/// The id of the last request of each node, by its raft id in group 0.
#[derive(Debug, Default)]
pub(super) struct Repeats(BTreeMap<RaftId, u64>);

impl Repeats {
    /// Records a request. Returns false if it may have been delivered before.
    pub(super) fn admit(&mut self, node: RaftId, id: u64) -> bool {
        // The ids may wrap around. An id is old if it is the last one, or less than `WINDOW` below
        // it. For a higher id the subtraction wraps, and gives a large number.
        let is_new = self.0.get(&node).is_none_or(|last| last.wrapping_sub(id) >= WINDOW);
        if is_new {
            self.0.insert(node, id);
        }
        is_new || zoo::has(Bug::RequestRepeated)
    }
}

#[test]
fn a_request_passes_once_also_when_the_ids_wrap_or_begin_anew() {
    let mut repeats = Repeats::default();
    let ids = [u64::MAX - 1, u64::MAX - 1, 1, u64::MAX, 1, 2, u64::MAX - WINDOW];
    assert_eq!(ids.map(|id| repeats.admit(1, id)), [true, false, true, false, false, true, true]);
    assert!(repeats.admit(2, 1), "each node has its own ids");
}
