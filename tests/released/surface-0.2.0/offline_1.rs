//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Backup_traits(
    it: raftline::offline::Backup,
) -> impl Clone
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

fn Backup_fields(it: raftline::offline::Backup) {
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::Position> = it.position.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<u64> = it.size.exactly();
}

fn RecoverOptions_literal() -> raftline::offline::RecoverOptions {
    raftline::offline::RecoverOptions { others: any(), addr: any(), force: any() }
}

fn Report_fields(it: raftline::offline::Report) {
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<Option<raftline::Identity>> = it.identity.exactly();
    let _: Is<Option<raftline::Membership>> = it.membership.exactly();
    let _: Is<Option<raftline::Membership>> = it.agreed.exactly();
    let _: Is<raftline::offline::LogReport> = it.log.exactly();
    let _: Is<Vec<raftline::offline::SnapshotFile>> = it.snapshots.exactly();
    let _: Is<Option<raftline::Index>> = it.in_store.exactly();
    let _: Is<Vec<raftline::offline::Moved>> = it.moved.exactly();
    let _: Is<Vec<raftline::StorageError>> = it.damage.exactly();
}

fn Restored_traits(
    it: raftline::offline::Restored,
) -> impl Clone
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

fn Restored_fields(it: raftline::offline::Restored) {
    let _: Is<raftline::offline::Backup> = it.backup.exactly();
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::NodeId> = it.node_id.exactly();
}

fn inspect_backup_call(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    raftline::offline::inspect_backup(a0).exactly()
}

fn plan_recovery_as_call(
    a0: impl AsRef<std::path::Path>,
    a1: raftline::NodeId,
    a2: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Plan>> {
    raftline::offline::plan_recovery_as(a0, a1, a2).exactly()
}

fn recover_as_call(
    a0: impl AsRef<std::path::Path>,
    a1: raftline::NodeId,
    a2: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Recovered>> {
    raftline::offline::recover_as(a0, a1, a2).exactly()
}

fn restore_backup_call(
    a0: impl AsRef<std::path::Path>,
    a1: impl AsRef<std::path::Path>,
    a2: raftline::NodeId,
    a3: &str,
) -> Is<raftline::Result<raftline::offline::Restored>> {
    raftline::offline::restore_backup(a0, a1, a2, a3).exactly()
}
