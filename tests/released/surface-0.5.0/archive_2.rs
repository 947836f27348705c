//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Rehearsed_traits(
    it: raftline::archive::Rehearsed,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Rehearsed_fields(it: raftline::archive::Rehearsed) {
    let _: Is<u64> = it.rebuilt.exactly();
    let _: Is<u64> = it.compared.exactly();
    let _: Is<Vec<String>> = it.problems.exactly();
}

fn Restored_traits(
    it: raftline::archive::Restored,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Restored_fields(it: raftline::archive::Restored) {
    let _: Is<Vec<raftline::archive::RestoredState>> = it.states.exactly();
    let _: Is<Vec<String>> = it.left_out.exactly();
    let _: Is<Option<raftline::archive::Point>> = it.undo.exactly();
    let _: Is<bool> = it.is_archived.exactly();
}

fn RestoredState_traits(
    it: raftline::archive::RestoredState,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn RestoredState_fields(it: raftline::archive::RestoredState) {
    let _: Is<Option<String>> = it.group.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<std::time::SystemTime> = it.time.exactly();
    let _: Is<Option<raftline::Index>> = it.undo.exactly();
}

fn Verified_traits(
    it: raftline::archive::Verified,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Verified_fields(it: raftline::archive::Verified) {
    let _: Is<String> = it.cluster.exactly();
    let _: Is<std::time::SystemTime> = it.newest.exactly();
    let _: Is<u64> = it.bytes.exactly();
    let _: Is<u64> = it.gaps.exactly();
    let _: Is<Vec<raftline::archive::Gap>> = it.all_gaps.exactly();
    let _: Is<Vec<String>> = it.problems.exactly();
}
