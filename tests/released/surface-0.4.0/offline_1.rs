//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Backup_fields(it: raftline::offline::Backup) {
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::Position> = it.position.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<Option<String>> = it.group.exactly();
}

fn GroupReport_traits(
    it: raftline::offline::GroupReport,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn GroupReport_fields(it: raftline::offline::GroupReport) {
    let _: Is<String> = it.name.exactly();
    let _: Is<u64> = it.id.exactly();
    let _: Is<bool> = it.is_dropped.exactly();
    let _: Is<raftline::Position> = it.last.exactly();
    let _: Is<Option<raftline::Index>> = it.in_store.exactly();
    let _: Is<bool> = it.differs.exactly();
    let _: Is<bool> = it.is_damaged.exactly();
}

fn Report_fields(it: raftline::offline::Report) {
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<Option<raftline::Identity>> = it.identity.exactly();
    let _: Is<Option<raftline::Membership>> = it.membership.exactly();
    let _: Is<Option<raftline::Membership>> = it.agreed.exactly();
    let _: Is<raftline::offline::LogReport> = it.log.exactly();
    let _: Is<Vec<raftline::offline::SnapshotFile>> = it.snapshots.exactly();
    let _: Is<Option<raftline::Index>> = it.in_store.exactly();
    let _: Is<bool> = it.differs.exactly();
    let _: Is<Vec<raftline::offline::Moved>> = it.moved.exactly();
    let _: Is<Vec<raftline::offline::GroupReport>> = it.groups.exactly();
    let _: Is<Vec<raftline::StorageError>> = it.damage.exactly();
}

fn group_entries_call(
    a0: impl AsRef<std::path::Path>,
    a1: &str,
    a2: impl std::ops::RangeBounds<raftline::Index>,
) -> Is<raftline::Result<raftline::offline::Entries>> {
    raftline::offline::group_entries(a0, a1, a2).exactly()
}

fn inspect_group_call(
    a0: impl AsRef<std::path::Path>,
    a1: &str,
) -> Is<raftline::Result<raftline::offline::Report>> {
    raftline::offline::inspect_group(a0, a1).exactly()
}
