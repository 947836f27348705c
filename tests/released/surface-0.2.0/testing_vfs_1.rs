//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn FaultyVfs_leave_room(a0: &raftline::testing::vfs::FaultyVfs, a1: Option<u64>) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::leave_room(a0, a1).exactly()
}
