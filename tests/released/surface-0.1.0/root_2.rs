//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Error_Storage(it: raftline::Error) {
    if let raftline::Error::Storage { 0: a0, .. } = it {
        let _: Is<raftline::StorageError> = a0.exactly();
    }
}

fn Error_Unreachable(it: raftline::Error) {
    if let raftline::Error::Unreachable { addr: a0, reason: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_StoreFailed(it: raftline::Error) {
    if let raftline::Error::StoreFailed { index: a0, reason: a1, remedy: a2, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
        let _: Is<String> = a1.exactly();
        let _: Is<&'static str> = a2.exactly();
    }
}

fn Error_Internal(it: raftline::Error) {
    if let raftline::Error::Internal { part: a0, reason: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_match(it: raftline::Error) {
    match it {
        raftline::Error::Rejected { .. } => {}
        raftline::Error::Invalid { .. } => {}
        raftline::Error::Fatal { .. } => {}
        raftline::Error::NotLeader { .. } => {}
        raftline::Error::NoLeader { .. } => {}
        raftline::Error::NotReady { .. } => {}
        raftline::Error::Dropped { .. } => {}
        raftline::Error::Overloaded { .. } => {}
        raftline::Error::TooLarge { .. } => {}
        raftline::Error::ShuttingDown { .. } => {}
        raftline::Error::Timeout { .. } => {}
        raftline::Error::Unknown { .. } => {}
        raftline::Error::Membership { .. } => {}
        raftline::Error::Removed { .. } => {}
        raftline::Error::WrongCluster { .. } => {}
        raftline::Error::ClusterExists { .. } => {}
        raftline::Error::Config { .. } => {}
        raftline::Error::Listen { .. } => {}
        raftline::Error::DataDir { .. } => {}
        raftline::Error::Storage { .. } => {}
        raftline::Error::Unreachable { .. } => {}
        raftline::Error::StoreFailed { .. } => {}
        raftline::Error::Internal { .. } => {}
        _ => {}
    }
}

fn Error_variants() {
    let _: raftline::Error = raftline::Error::Rejected(any());
    let _: raftline::Error = raftline::Error::Invalid(any());
    let _: raftline::Error = raftline::Error::Fatal(any());
    let _: raftline::Error = raftline::Error::NotLeader { leader: any() };
    let _: raftline::Error = raftline::Error::NoLeader;
    let _: raftline::Error = raftline::Error::NotReady { reason: any() };
    let _: raftline::Error = raftline::Error::Dropped;
    let _: raftline::Error = raftline::Error::Overloaded { what: any(), bound: any() };
    let _: raftline::Error = raftline::Error::TooLarge { size: any(), limit: any() };
    let _: raftline::Error = raftline::Error::ShuttingDown;
    let _: raftline::Error = raftline::Error::Timeout;
    let _: raftline::Error = raftline::Error::Unknown { reason: any() };
    let _: raftline::Error = raftline::Error::Membership(any());
    let _: raftline::Error = raftline::Error::Removed { node: any() };
    let _: raftline::Error = raftline::Error::WrongCluster(any());
    let _: raftline::Error = raftline::Error::ClusterExists { addr: any(), cluster: any() };
    let _: raftline::Error = raftline::Error::Config { field: any(), reason: any() };
    let _: raftline::Error = raftline::Error::Listen { addr: any(), hint: any(), source: any() };
    let _: raftline::Error = raftline::Error::DataDir { dir: any(), reason: any() };
    let _: raftline::Error = raftline::Error::Storage(any());
    let _: raftline::Error = raftline::Error::Unreachable { addr: any(), reason: any() };
    let _: raftline::Error =
        raftline::Error::StoreFailed { index: any(), reason: any(), remedy: any() };
    let _: raftline::Error = raftline::Error::Internal { part: any(), reason: any() };
}

fn Error_rejected(a0: impl Into<String>) -> Is<raftline::Error> {
    <raftline::Error>::rejected(a0).exactly()
}

fn Error_fatal(a0: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Is<raftline::Error> {
    <raftline::Error>::fatal(a0).exactly()
}

fn Error_outcome(a0: &raftline::Error) -> Is<raftline::Outcome> {
    <raftline::Error>::outcome(a0).exactly()
}

fn Error_outcome_unknown(a0: &raftline::Error) -> Is<bool> {
    <raftline::Error>::outcome_unknown(a0).exactly()
}

fn Error_is_retryable(a0: &raftline::Error) -> Is<bool> {
    <raftline::Error>::is_retryable(a0).exactly()
}

fn Error_leader<'this>(a0: &'this raftline::Error) -> Is<Option<&'this raftline::Leader>> {
    <raftline::Error>::leader(a0).exactly()
}

fn Error_traits(
    it: raftline::Error,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn Error_traits_2(it: raftline::Error) -> impl From<raftline::StorageError> {
    it
}

fn Error_traits_3(it: raftline::Error) -> impl From<Box<bincode::ErrorKind>> {
    it
}

fn Error_traits_4(it: raftline::Error) -> impl From<String> {
    it
}

fn Error_traits_5(it: raftline::Error) -> impl for<'any> From<&'any str> {
    it
}

fn Error_traits_6(it: raftline::Error) -> impl From<std::io::Error> {
    it
}

fn Error_traits_7(it: raftline::Error) -> impl From<Box<dyn std::error::Error + Sync + Send>> {
    it
}

fn HardState_traits(
    it: raftline::HardState,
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

fn HardState_fields(it: raftline::HardState) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::RaftId> = it.vote.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
}

fn HardState_literal() -> raftline::HardState {
    raftline::HardState { term: any(), vote: any(), commit: any(), ..Default::default() }
}

fn Health_traits(
    it: raftline::Health,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Health_fields(it: raftline::Health) {
    let _: Is<raftline::Level> = it.level.exactly();
    let _: Is<Option<usize>> = it.spare.exactly();
    let _: Is<String> = it.summary.exactly();
    let _: Is<Vec<raftline::Problem>> = it.problems.exactly();
}

fn Health_literal() -> raftline::Health {
    raftline::Health { level: any(), spare: any(), summary: any(), problems: any() }
}

fn Identity_traits(
    it: raftline::Identity,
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

fn Identity_fields(it: raftline::Identity) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::Incarnation> = it.incarnation.exactly();
    let _: Is<Option<(raftline::ClusterId, raftline::RaftId)>> = it.cluster.exactly();
    let _: Is<u64> = it.boot.exactly();
}

fn Identity_literal() -> raftline::Identity {
    raftline::Identity { node_id: any(), incarnation: any(), cluster: any(), boot: any() }
}

fn Incarnation_random() -> Is<std::io::Result<raftline::Incarnation>> {
    <raftline::Incarnation>::random().exactly()
}

fn Incarnation_from_u128(a0: u128) -> Is<raftline::Incarnation> {
    <raftline::Incarnation>::from_u128(a0).exactly()
}

const fn Incarnation_from_u128_is_const(a0: u128) -> raftline::Incarnation {
    <raftline::Incarnation>::from_u128(a0)
}

fn Incarnation_to_bytes(a0: raftline::Incarnation) -> Is<[u8; 16]> {
    <raftline::Incarnation>::to_bytes(a0).exactly()
}

fn Incarnation_from_slice(a0: &[u8]) -> Is<Option<raftline::Incarnation>> {
    <raftline::Incarnation>::from_slice(a0).exactly()
}

fn Incarnation_traits(
    it: raftline::Incarnation,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Index_alias(it: Is<Box<raftline::Index>>) -> Is<Box<u64>> {
    it
}

fn Leader_traits(
    it: raftline::Leader,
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

fn Leader_fields(it: raftline::Leader) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.addr.exactly();
}

fn Leader_literal() -> raftline::Leader {
    raftline::Leader { id: any(), addr: any() }
}

fn LeaderChange_traits(
    it: raftline::LeaderChange,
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

fn LeaderChange_fields(it: raftline::LeaderChange) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::NodeId> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<bool> = it.is_self.exactly();
}

fn LeaderChange_literal() -> raftline::LeaderChange {
    raftline::LeaderChange {
        term: any(),
        leader_id: any(),
        leader_addr: any(),
        is_self: any(),
        ..Default::default()
    }
}

fn Level_match(it: raftline::Level) {
    match it {
        raftline::Level::Healthy { .. } => {}
        raftline::Level::Degraded { .. } => {}
        raftline::Level::AtRisk { .. } => {}
        raftline::Level::Unavailable { .. } => {}
    }
}

fn Level_variants() {
    let _: raftline::Level = raftline::Level::Healthy;
    let _: raftline::Level = raftline::Level::Degraded;
    let _: raftline::Level = raftline::Level::AtRisk;
    let _: raftline::Level = raftline::Level::Unavailable;
}

fn Level_traits(
    it: raftline::Level,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

async fn Mailbox_members(a0: &raftline::Mailbox) -> Is<raftline::Result<Vec<raftline::Member>>> {
    <raftline::Mailbox>::members(a0).await.exactly()
}

fn Mailbox_members_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::members(a0))
}

async fn Mailbox_add_learner(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_learner(a0, a1, a2).await.exactly()
}

fn Mailbox_add_learner_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
) {
    send(<raftline::Mailbox>::add_learner(a0, a1, a2))
}

async fn Mailbox_add_voter(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_voter(a0, a1, a2).await.exactly()
}

fn Mailbox_add_voter_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
) {
    send(<raftline::Mailbox>::add_voter(a0, a1, a2))
}

async fn Mailbox_add_voter_with(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
    a3: impl FnMut(raftline::Progress) + Send,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_voter_with(a0, a1, a2, a3).await.exactly()
}

fn Mailbox_add_voter_with_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
    a3: impl FnMut(raftline::Progress) + Send,
) {
    send(<raftline::Mailbox>::add_voter_with(a0, a1, a2, a3))
}

async fn Mailbox_promote(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::promote(a0, a1).await.exactly()
}

fn Mailbox_promote_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::promote(a0, a1))
}

async fn Mailbox_demote(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::demote(a0, a1).await.exactly()
}

fn Mailbox_demote_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::demote(a0, a1))
}

async fn Mailbox_remove(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::remove(a0, a1).await.exactly()
}

fn Mailbox_remove_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::remove(a0, a1))
}

async fn Mailbox_replace(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::replace(a0, a1, a2).await.exactly()
}

fn Mailbox_replace_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: raftline::NodeId) {
    send(<raftline::Mailbox>::replace(a0, a1, a2))
}

async fn Mailbox_change_membership(
    a0: &raftline::Mailbox,
    a1: &[raftline::NodeId],
    a2: &[raftline::NodeId],
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::change_membership(a0, a1, a2).await.exactly()
}

fn Mailbox_change_membership_is_send(
    a0: &raftline::Mailbox,
    a1: &[raftline::NodeId],
    a2: &[raftline::NodeId],
) {
    send(<raftline::Mailbox>::change_membership(a0, a1, a2))
}

async fn Mailbox_update_member(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: Option<String>,
    a3: Option<bytes::Bytes>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::update_member(a0, a1, a2, a3).await.exactly()
}

fn Mailbox_update_member_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: Option<String>,
    a3: Option<bytes::Bytes>,
) {
    send(<raftline::Mailbox>::update_member(a0, a1, a2, a3))
}

async fn Mailbox_leave(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::leave(a0).await.exactly()
}

fn Mailbox_leave_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::leave(a0))
}

fn Mailbox_with_timeout(a0: &raftline::Mailbox, a1: std::time::Duration) -> Is<raftline::Mailbox> {
    <raftline::Mailbox>::with_timeout(a0, a1).exactly()
}
