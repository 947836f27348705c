//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Advice_Recover(it: raftline::offline::Advice) {
    if let raftline::offline::Advice::Recover { 0: a0, .. } = it {
        let _: Is<usize> = a0.exactly();
    }
}

fn Advice_match(it: raftline::offline::Advice) {
    match it {
        raftline::offline::Advice::Start { .. } => {}
        raftline::offline::Advice::Recover { .. } => {}
        raftline::offline::Advice::Neither { .. } => {}
        _ => {}
    }
}

fn Advice_variants() {
    let _: raftline::offline::Advice = raftline::offline::Advice::Start;
    let _: raftline::offline::Advice = raftline::offline::Advice::Recover(any());
    let _: raftline::offline::Advice = raftline::offline::Advice::Neither;
}

fn Advice_traits(
    it: raftline::offline::Advice,
) -> impl Clone
+ Copy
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
    let _: Is<raftline::engine::Position> = it.position.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<Option<String>> = it.group.exactly();
}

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
    let _: Is<raftline::engine::Position> = it.last.exactly();
    let _: Is<Option<raftline::Index>> = it.in_store.exactly();
    let _: Is<bool> = it.differs.exactly();
    let _: Is<bool> = it.is_damaged.exactly();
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

fn LogReport_traits(
    it: raftline::offline::LogReport,
) -> impl Clone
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

fn LogReport_fields(it: raftline::offline::LogReport) {
    let _: Is<bool> = it.whole.exactly();
    let _: Is<raftline::engine::HardState> = it.hard_state.exactly();
    let _: Is<raftline::engine::Position> = it.compacted.exactly();
    let _: Is<raftline::engine::Position> = it.last.exactly();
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

fn Moved_traits(
    it: raftline::offline::Moved,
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

fn Moved_fields(it: raftline::offline::Moved) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<String> = it.recorded.exactly();
    let _: Is<String> = it.current.exactly();
}

fn Plan_traits(
    it: raftline::offline::Plan,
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

fn Plan_fields(it: raftline::offline::Plan) {
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::engine::Position> = it.last.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.dismissed.exactly();
    let _: Is<Vec<String>> = it.losses.exactly();
    let _: Is<bool> = it.unfinished.exactly();
}

fn Quorum_needed(a0: &raftline::offline::Quorum) -> Is<usize> {
    <raftline::offline::Quorum>::needed(a0).exactly()
}

fn Quorum_is_met(a0: &raftline::offline::Quorum) -> Is<bool> {
    <raftline::offline::Quorum>::is_met(a0).exactly()
}

fn Quorum_traits(
    it: raftline::offline::Quorum,
) -> impl Clone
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

fn Quorum_fields(it: raftline::offline::Quorum) {
    let _: Is<Vec<raftline::NodeId>> = it.present.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.missing.exactly();
}

fn RecoverOptions_traits(
    it: raftline::offline::RecoverOptions,
) -> impl Clone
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

fn RecoverOptions_fields(it: raftline::offline::RecoverOptions) {
    let _: Is<Vec<std::path::PathBuf>> = it.others.exactly();
    let _: Is<Option<String>> = it.addr.exactly();
    let _: Is<bool> = it.force.exactly();
}

fn RecoverOptions_literal() -> raftline::offline::RecoverOptions {
    raftline::offline::RecoverOptions { others: any(), addr: any(), force: any() }
}

fn Recovered_traits(
    it: raftline::offline::Recovered,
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

fn Recovered_fields(it: raftline::offline::Recovered) {
    let _: Is<raftline::offline::Plan> = it.plan.exactly();
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
}

fn Report_is_sound(a0: &raftline::offline::Report) -> Is<bool> {
    <raftline::offline::Report>::is_sound(a0).exactly()
}

fn Report_place(
    a0: &raftline::offline::Report,
) -> Is<Option<(raftline::ClusterId, raftline::engine::RaftId)>> {
    <raftline::offline::Report>::place(a0).exactly()
}

fn Report_traits(
    it: raftline::offline::Report,
) -> impl Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

fn Report_fields(it: raftline::offline::Report) {
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<Option<raftline::engine::Identity>> = it.identity.exactly();
    let _: Is<Option<raftline::engine::Membership>> = it.membership.exactly();
    let _: Is<Option<raftline::engine::Membership>> = it.agreed.exactly();
    let _: Is<raftline::offline::LogReport> = it.log.exactly();
    let _: Is<Vec<raftline::offline::SnapshotFile>> = it.snapshots.exactly();
    let _: Is<Vec<std::path::PathBuf>> = it.kept_contents.exactly();
    let _: Is<Option<raftline::Index>> = it.in_store.exactly();
    let _: Is<bool> = it.differs.exactly();
    let _: Is<Vec<raftline::offline::Moved>> = it.moved.exactly();
    let _: Is<Vec<raftline::offline::GroupReport>> = it.groups.exactly();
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

fn SnapshotFile_traits(
    it: raftline::offline::SnapshotFile,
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

fn SnapshotFile_fields(it: raftline::offline::SnapshotFile) {
    let _: Is<std::path::PathBuf> = it.path.exactly();
    let _: Is<raftline::engine::SnapshotMeta> = it.meta.exactly();
    let _: Is<bool> = it.relied.exactly();
}

fn Survey_has_majority(a0: &raftline::offline::Survey) -> Is<bool> {
    <raftline::offline::Survey>::has_majority(a0).exactly()
}

fn Survey_advice(a0: &raftline::offline::Survey) -> Is<raftline::offline::Advice> {
    <raftline::offline::Survey>::advice(a0).exactly()
}

fn Survey_losses(a0: &raftline::offline::Survey, a1: usize) -> Is<Vec<String>> {
    <raftline::offline::Survey>::losses(a0, a1).exactly()
}

fn Survey_traits(
    it: raftline::offline::Survey,
) -> impl Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

fn Survey_fields(it: raftline::offline::Survey) {
    let _: Is<Vec<raftline::offline::Report>> = it.reports.exactly();
    let _: Is<Option<raftline::engine::Membership>> = it.membership.exactly();
    let _: Is<Vec<raftline::offline::Quorum>> = it.quorums.exactly();
    let _: Is<Option<usize>> = it.best.exactly();
    let _: Is<Vec<String>> = it.conflicts.exactly();
}

fn TermRange_traits(
    it: raftline::offline::TermRange,
) -> impl Clone
+ Copy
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

fn TermRange_fields(it: raftline::offline::TermRange) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.first.exactly();
    let _: Is<raftline::Index> = it.last.exactly();
}

fn entries_call(
    a0: impl AsRef<std::path::Path>,
    a1: impl std::ops::RangeBounds<raftline::Index>,
) -> Is<raftline::Result<raftline::offline::Entries>> {
    raftline::offline::entries(a0, a1).exactly()
}

fn group_entries_call(
    a0: impl AsRef<std::path::Path>,
    a1: &str,
    a2: impl std::ops::RangeBounds<raftline::Index>,
) -> Is<raftline::Result<raftline::offline::Entries>> {
    raftline::offline::group_entries(a0, a1, a2).exactly()
}

fn inspect_call(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::offline::Report>> {
    raftline::offline::inspect(a0).exactly()
}

fn inspect_backup_call(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    raftline::offline::inspect_backup(a0).exactly()
}

fn inspect_backup_from_call(
    a0: impl std::io::Read,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    raftline::offline::inspect_backup_from(a0).exactly()
}

fn inspect_group_call(
    a0: impl AsRef<std::path::Path>,
    a1: &str,
) -> Is<raftline::Result<raftline::offline::Report>> {
    raftline::offline::inspect_group(a0, a1).exactly()
}

fn plan_recovery_call(
    a0: impl AsRef<std::path::Path>,
    a1: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Plan>> {
    raftline::offline::plan_recovery(a0, a1).exactly()
}

fn plan_recovery_as_call(
    a0: impl AsRef<std::path::Path>,
    a1: raftline::NodeId,
    a2: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Plan>> {
    raftline::offline::plan_recovery_as(a0, a1, a2).exactly()
}

fn recover_call(
    a0: impl AsRef<std::path::Path>,
    a1: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Recovered>> {
    raftline::offline::recover(a0, a1).exactly()
}

fn recover_as_call(
    a0: impl AsRef<std::path::Path>,
    a1: raftline::NodeId,
    a2: &raftline::offline::RecoverOptions,
) -> Is<raftline::Result<raftline::offline::Recovered>> {
    raftline::offline::recover_as(a0, a1, a2).exactly()
}
