//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn SegmentFile_traits(
    it: raftline::log::wal::SegmentFile,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn SegmentFile_fields(it: raftline::log::wal::SegmentFile) {
    let _: Is<std::path::PathBuf> = it.path.exactly();
    let _: Is<u64> = it.length.exactly();
    let _: Is<Option<u64>> = it.generation.exactly();
    let _: Is<u64> = it.end.exactly();
    let _: Is<usize> = it.records.exactly();
    let _: Is<Option<(raftline::Index, raftline::Index)>> = it.entries.exactly();
}

fn Wal_open(
    a0: std::sync::Arc<dyn raftline::vfs::Vfs>,
    a1: &std::path::Path,
    a2: raftline::log::wal::WalOptions,
) -> Is<std::result::Result<raftline::log::wal::Wal, raftline::StorageError>> {
    <raftline::log::wal::Wal>::open(a0, a1, a2).exactly()
}

fn Wal_peek(
    a0: &dyn raftline::vfs::Vfs,
    a1: &std::path::Path,
) -> Is<std::result::Result<Option<raftline::engine::Identity>, raftline::StorageError>> {
    <raftline::log::wal::Wal>::peek(a0, a1).exactly()
}

fn Wal_identity(a0: &raftline::log::wal::Wal) -> Is<Option<raftline::engine::Identity>> {
    <raftline::log::wal::Wal>::identity(a0).exactly()
}

fn Wal_traits(it: raftline::log::wal::Wal) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn WalOptions_traits(
    it: raftline::log::wal::WalOptions,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn WalOptions_fields(it: raftline::log::wal::WalOptions) {
    let _: Is<u64> = it.segment_size.exactly();
    let _: Is<bool> = it.prepare_ahead.exactly();
}

fn WalOptions_literal() -> raftline::log::wal::WalOptions {
    raftline::log::wal::WalOptions { segment_size: any(), prepare_ahead: any() }
}
