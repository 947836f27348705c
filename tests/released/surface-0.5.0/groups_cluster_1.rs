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
    let _: Is<bool> = it.is_never_compared.exactly();
    let _: Is<raftline::Index> = it.restored_at.exactly();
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

fn NodeStatus_fields(it: raftline::groups::cluster::NodeStatus) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<String> = it.zone.exactly();
    let _: Is<bool> = it.is_heard.exactly();
    let _: Is<bool> = it.is_draining.exactly();
    let _: Is<bool> = it.is_full.exactly();
    let _: Is<u64> = it.replicas.exactly();
    let _: Is<u64> = it.awake.exactly();
    let _: Is<u64> = it.leaders.exactly();
}

fn Plan_traits(
    it: raftline::groups::cluster::Plan,
) -> impl Clone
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

fn Plan_fields(it: raftline::groups::cluster::Plan) {
    let _: Is<Vec<raftline::groups::cluster::Step>> = it.moving.exactly();
    let _: Is<Vec<raftline::groups::cluster::Step>> = it.steps.exactly();
    let _: Is<Vec<String>> = it.waiting.exactly();
}

fn ReplicaState_match(it: raftline::groups::cluster::ReplicaState) {
    match it {
        raftline::groups::cluster::ReplicaState::Voter { .. } => {}
        raftline::groups::cluster::ReplicaState::Joining { .. } => {}
        raftline::groups::cluster::ReplicaState::Leaving { .. } => {}
        raftline::groups::cluster::ReplicaState::Starting { .. } => {}
        raftline::groups::cluster::ReplicaState::Failed { .. } => {}
        raftline::groups::cluster::ReplicaState::Silent { .. } => {}
        _ => {}
    }
}

fn ReplicaState_variants() {
    let _: raftline::groups::cluster::ReplicaState = raftline::groups::cluster::ReplicaState::Voter;
    let _: raftline::groups::cluster::ReplicaState =
        raftline::groups::cluster::ReplicaState::Joining;
    let _: raftline::groups::cluster::ReplicaState =
        raftline::groups::cluster::ReplicaState::Leaving;
    let _: raftline::groups::cluster::ReplicaState =
        raftline::groups::cluster::ReplicaState::Starting;
    let _: raftline::groups::cluster::ReplicaState =
        raftline::groups::cluster::ReplicaState::Failed;
    let _: raftline::groups::cluster::ReplicaState =
        raftline::groups::cluster::ReplicaState::Silent;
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

fn Selection_match(it: raftline::groups::cluster::Selection) {
    match it {
        raftline::groups::cluster::Selection::All { .. } => {}
        raftline::groups::cluster::Selection::Unhealthy { .. } => {}
        raftline::groups::cluster::Selection::Moving { .. } => {}
        raftline::groups::cluster::Selection::Busiest { .. } => {}
        _ => {}
    }
}

fn Selection_variants() {
    let _: raftline::groups::cluster::Selection = raftline::groups::cluster::Selection::All;
    let _: raftline::groups::cluster::Selection = raftline::groups::cluster::Selection::Unhealthy;
    let _: raftline::groups::cluster::Selection = raftline::groups::cluster::Selection::Moving;
    let _: raftline::groups::cluster::Selection = raftline::groups::cluster::Selection::Busiest;
}

fn Selection_traits(
    it: raftline::groups::cluster::Selection,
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

fn Step_traits(
    it: raftline::groups::cluster::Step,
) -> impl Clone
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

fn Step_fields(it: raftline::groups::cluster::Step) {
    let _: Is<String> = it.group.exactly();
    let _: Is<Option<raftline::NodeId>> = it.from.exactly();
    let _: Is<Option<raftline::NodeId>> = it.to.exactly();
    let _: Is<&'static str> = it.reason.exactly();
}
