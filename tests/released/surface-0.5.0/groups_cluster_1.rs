//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn GroupStatus_fields(it: raftline::groups::cluster::GroupStatus) {
    let _: Is<String> = it.name.exactly();
    let _: Is<u64> = it.id.exactly();
    let _: Is<raftline::Level> = it.level.exactly();
    let _: Is<String> = it.cause.exactly();
    let _: Is<String> = it.remedy.exactly();
    let _: Is<Option<raftline::NodeId>> = it.leader.exactly();
    let _: Is<raftline::NodeId> = it.preferred.exactly();
    let _: Is<bool> = it.is_pinned.exactly();
    let _: Is<u64> = it.rate.exactly();
    let _: Is<raftline::Index> = it.compared_at.exactly();
    let _: Is<bool> = it.is_partly_compared.exactly();
    let _: Is<bool> = it.is_never_compared.exactly();
    let _: Is<raftline::Index> = it.restored_at.exactly();
    let _: Is<bool> = it.is_disputed.exactly();
    let _: Is<bool> = it.is_deleting.exactly();
    let _: Is<Vec<raftline::groups::cluster::ReplicaStatus>> = it.replicas.exactly();
}
