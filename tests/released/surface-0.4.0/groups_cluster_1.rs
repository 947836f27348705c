//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn GroupStatus_traits(
    it: raftline::groups::cluster::GroupStatus,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn GroupStatus_traits_2<'de>(
    it: raftline::groups::cluster::GroupStatus,
) -> impl serde::de::Deserialize<'de>
where
    raftline::groups::cluster::GroupStatus: Default,
{
    it
}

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
    let _: Is<bool> = it.is_disputed.exactly();
    let _: Is<bool> = it.is_deleting.exactly();
    let _: Is<Vec<raftline::groups::cluster::ReplicaStatus>> = it.replicas.exactly();
}

fn NodeStatus_traits(
    it: raftline::groups::cluster::NodeStatus,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn NodeStatus_traits_2<'de>(
    it: raftline::groups::cluster::NodeStatus,
) -> impl serde::de::Deserialize<'de>
where
    raftline::groups::cluster::NodeStatus: Default,
{
    it
}

fn ReplicaState_traits(
    it: raftline::groups::cluster::ReplicaState,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ReplicaState_traits_2<'de>(
    it: raftline::groups::cluster::ReplicaState,
) -> impl serde::de::Deserialize<'de> {
    it
}

fn ReplicaStatus_traits(
    it: raftline::groups::cluster::ReplicaStatus,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ReplicaStatus_traits_2<'de>(
    it: raftline::groups::cluster::ReplicaStatus,
) -> impl serde::de::Deserialize<'de>
where
    raftline::groups::cluster::ReplicaStatus: Default,
{
    it
}

fn ReplicaStatus_fields(it: raftline::groups::cluster::ReplicaStatus) {
    let _: Is<raftline::NodeId> = it.node.exactly();
    let _: Is<raftline::groups::cluster::ReplicaState> = it.state.exactly();
    let _: Is<bool> = it.differs.exactly();
    let _: Is<raftline::Index> = it.applied.exactly();
    let _: Is<raftline::Index> = it.last_index.exactly();
}
