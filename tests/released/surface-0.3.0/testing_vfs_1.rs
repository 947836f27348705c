//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn FaultyVfs_windows() -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::windows().exactly()
}

fn FaultyVfs_set_out_of_files(a0: &raftline::testing::vfs::FaultyVfs, a1: bool) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::set_out_of_files(a0, a1).exactly()
}
