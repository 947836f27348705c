//! Compares the clocks of the members in each poll.
//!
//! `Archiver::poll` calls `offset` for each answer, and then `quorum`. An *offset* is how many
//! milliseconds a member's clock is ahead of the archiver's own clock. It is negative for a clock
//! that is behind.
//!
//! Invariant (R55): the times of the archive follow the clocks of a quorum, as the times of commands
//! do. So a minority of wrong clocks moves no command to the other side of a point.

use std::collections::BTreeMap;

use crate::types::NodeId;

/// How far a member's `clock` is at least ahead of this node's. The member has read it between the
/// times `sent` and `received` of this node, so only the distance to that interval counts. With 100
/// and 200, the clocks 70, 150 and 230 have the offsets -30, 0 and 30.
pub(super) fn offset(clock: u64, sent: u64, received: u64) -> i64 {
    let nearest = clock.max(sent).min(received);
    // The wrapped difference becomes a negative number if the clock is behind.
    clock.wrapping_sub(nearest) as i64
}

/// The highest offset that a majority of the voters has reached: for -50, 0 and 900, that is 0. A
/// voter that has not answered counts with `last`, the previous result, so that its silence moves
/// the time as little as possible.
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
