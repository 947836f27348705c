//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Backup_fields(it: raftline::offline::Backup) {
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::engine::Position> = it.position.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<Option<String>> = it.group.exactly();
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

fn Plan_fields(it: raftline::offline::Plan) {
    let _: Is<std::path::PathBuf> = it.dir.exactly();
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::engine::Position> = it.last.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.dismissed.exactly();
    let _: Is<Vec<String>> = it.losses.exactly();
    let _: Is<bool> = it.unfinished.exactly();
}

fn Recovered_fields(it: raftline::offline::Recovered) {
    let _: Is<raftline::offline::Plan> = it.plan.exactly();
    let _: Is<raftline::ClusterId> = it.cluster.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
}

fn Report_place(
    a0: &raftline::offline::Report,
) -> Is<Option<(raftline::ClusterId, raftline::engine::RaftId)>> {
    <raftline::offline::Report>::place(a0).exactly()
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

fn SnapshotFile_fields(it: raftline::offline::SnapshotFile) {
    let _: Is<std::path::PathBuf> = it.path.exactly();
    let _: Is<raftline::engine::SnapshotMeta> = it.meta.exactly();
    let _: Is<bool> = it.relied.exactly();
}

fn Survey_fields(it: raftline::offline::Survey) {
    let _: Is<Vec<raftline::offline::Report>> = it.reports.exactly();
    let _: Is<Option<raftline::engine::Membership>> = it.membership.exactly();
    let _: Is<Vec<raftline::offline::Quorum>> = it.quorums.exactly();
    let _: Is<Option<usize>> = it.best.exactly();
    let _: Is<Vec<String>> = it.conflicts.exactly();
}
