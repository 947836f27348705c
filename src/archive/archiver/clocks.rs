//! Compares the clocks of the members in each poll.
//!
//! Invariant (R55): the times of the archive follow the clocks of a quorum, as the times of commands
//! do. So a minority of wrong clocks moves no command to the other side of a point.

use std::collections::BTreeMap;

use crate::types::NodeId;

/// How far a clock is ahead of this node's, if it was read between `sent` and `received`. A slow
/// answer alone gives 0.
pub(super) fn offset(clock: u64, sent: u64, received: u64) -> i64 {
    let nearest = clock.max(sent).min(received);
    clock.wrapping_sub(nearest) as i64
}

/// The offset that a majority of the voters has reached. It stays as near to the `last` one as the
/// clocks of the silent voters could make it.
pub(super) fn quorum(offsets: &BTreeMap<NodeId, i64>, voters: &[NodeId], last: i64) -> i64 {
    let mut all = Vec::from_iter(voters.iter().map(|id| *offsets.get(id).unwrap_or(&last)));
    all.sort_unstable();
    all.into_iter().nth_back(voters.len() / 2).unwrap_or(last)
}

#[test]
fn r55_neither_a_slow_answer_nor_a_minority_moves_the_time() {
    assert_eq!([70, 150, 230].map(|clock| offset(clock, 100, 200)), [-30, 0, 30]);
    let offsets = [(1, 0), (2, -50), (3, 900)].into();
    assert_eq!(quorum(&offsets, &[1, 2, 3], 7), 0);
    assert_eq!(quorum(&offsets, &[1, 2], 0), -50);
    assert_eq!([7, 0, -20, -99].map(|last| quorum(&offsets, &[1, 2, 4], last)), [0, 0, -20, -50]);
}
