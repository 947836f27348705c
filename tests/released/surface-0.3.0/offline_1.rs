//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Entries_held(a0: &raftline::offline::Entries) -> Is<std::ops::RangeInclusive<raftline::Index>> {
    <raftline::offline::Entries>::held(a0).exactly()
}

fn Entries_traits(it: raftline::offline::Entries) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Entries_traits_2(
    it: raftline::offline::Entries,
) -> impl Iterator<Item = std::result::Result<raftline::offline::LogEntry, raftline::Error>> {
    it
}

fn LogCommand_traits(
    it: raftline::offline::LogCommand,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn LogCommand_fields(it: raftline::offline::LogCommand) {
    let _: Is<usize> = it.position.exactly();
    let _: Is<Option<bytes::Bytes>> = it.key.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
}

fn LogEntry_to_json(a0: &raftline::offline::LogEntry) -> Is<String> {
    <raftline::offline::LogEntry>::to_json(a0).exactly()
}

fn LogEntry_traits(
    it: raftline::offline::LogEntry,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn LogEntry_fields(it: raftline::offline::LogEntry) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<&'static str> = it.kind.exactly();
    let _: Is<Option<std::time::SystemTime>> = it.time.exactly();
    let _: Is<bool> = it.is_committed.exactly();
    let _: Is<Vec<raftline::offline::LogCommand>> = it.commands.exactly();
}

fn LogReport_fields(it: raftline::offline::LogReport) {
    let _: Is<bool> = it.whole.exactly();
    let _: Is<raftline::HardState> = it.hard_state.exactly();
    let _: Is<raftline::Position> = it.compacted.exactly();
    let _: Is<raftline::Position> = it.last.exactly();
    let _: Is<Vec<raftline::offline::TermRange>> = it.terms.exactly();
    let _: Is<u64> = it.bytes.exactly();
    let _: Is<Vec<raftline::Index>> = it.pending_changes.exactly();
    let _: Is<Vec<raftline::Index>> = it.pending_restores.exactly();
    let _: Is<Option<raftline::log::SnapshotRecord>> = it.snapshot.exactly();
    let _: Is<bool> = it.sealed.exactly();
    let _: Is<Option<String>> = it.dropped_tail.exactly();
    let _: Is<Option<usize>> = it.replicas.exactly();
    let _: Is<Vec<raftline::log::wal::SegmentFile>> = it.segments.exactly();
}

fn entries_call(
    a0: impl AsRef<std::path::Path>,
    a1: impl std::ops::RangeBounds<raftline::Index>,
) -> Is<raftline::Result<raftline::offline::Entries>> {
    raftline::offline::entries(a0, a1).exactly()
}

fn inspect_backup_from_call(
    a0: impl std::io::Read,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    raftline::offline::inspect_backup_from(a0).exactly()
}

fn restore_backup_from_call(
    a0: impl std::io::Read,
    a1: impl AsRef<std::path::Path>,
    a2: raftline::NodeId,
    a3: &str,
) -> Is<raftline::Result<raftline::offline::Restored>> {
    raftline::offline::restore_backup_from(a0, a1, a2, a3).exactly()
}
