//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Wal_peek(
    a0: &dyn raftline::vfs::Vfs,
    a1: &std::path::Path,
) -> Is<std::result::Result<Option<raftline::engine::Identity>, raftline::StorageError>> {
    <raftline::log::wal::Wal>::peek(a0, a1).exactly()
}

fn Wal_identity(a0: &raftline::log::wal::Wal) -> Is<Option<raftline::engine::Identity>> {
    <raftline::log::wal::Wal>::identity(a0).exactly()
}
