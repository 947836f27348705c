//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn MemberStatus_fields(it: raftline::MemberStatus) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<String> = it.incarnation.exactly();
    let _: Is<raftline::VotingRole> = it.role.exactly();
    let _: Is<bool> = it.voter.exactly();
    let _: Is<Option<raftline::Index>> = it.matched.exactly();
    let _: Is<Option<u64>> = it.lag.exactly();
    let _: Is<Option<raftline::Index>> = it.applied.exactly();
    let _: Is<bool> = it.store_lags.exactly();
    let _: Is<bool> = it.disk_short.exactly();
    let _: Is<Option<raftline::Replication>> = it.replication.exactly();
    let _: Is<Option<u8>> = it.snapshot_percent.exactly();
    let _: Is<Option<u64>> = it.last_contact_ms.exactly();
    let _: Is<Option<bool>> = it.reachable.exactly();
    let _: Is<Option<bool>> = it.acknowledges.exactly();
    let _: Is<Option<u32>> = it.protocol.exactly();
    let _: Is<Option<u32>> = it.program_version.exactly();
    let _: Is<String> = it.refusal.exactly();
    let _: Is<String> = it.unreachable.exactly();
}

fn MemberStatus_literal() -> raftline::MemberStatus {
    raftline::MemberStatus {
        id: any(),
        addr: any(),
        incarnation: any(),
        role: any(),
        voter: any(),
        matched: any(),
        lag: any(),
        applied: any(),
        store_lags: any(),
        disk_short: any(),
        replication: any(),
        snapshot_percent: any(),
        last_contact_ms: any(),
        reachable: any(),
        acknowledges: any(),
        protocol: any(),
        program_version: any(),
        refusal: any(),
        unreachable: any(),
    }
}

async fn Members_with_versions(
    a0: raftline::Members<'_>,
) -> Is<raftline::Result<Vec<(raftline::Member, raftline::Versions)>>> {
    <raftline::Members<'_>>::with_versions(a0).await.exactly()
}

fn Members_with_versions_is_send(a0: raftline::Members<'_>) {
    send(<raftline::Members<'_>>::with_versions(a0))
}

fn Members_traits<'a>(it: raftline::Members<'a>) -> impl Send + Sync + Unpin {
    it
}

fn Members_traits_2(
    it: raftline::Members<'_>,
) -> impl Future<Output = std::result::Result<Vec<raftline::Member>, raftline::Error>> {
    it
}

fn Members_traits_3(it: raftline::Members<'_>) -> impl std::fmt::Debug {
    it
}

fn Membership_by_node<'this>(
    a0: &'this raftline::Membership,
    a1: raftline::NodeId,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::Membership>::by_node(a0, a1).exactly()
}

fn Membership_by_incarnation<'this>(
    a0: &'this raftline::Membership,
    a1: raftline::NodeId,
    a2: raftline::Incarnation,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::Membership>::by_incarnation(a0, a1, a2).exactly()
}

fn Membership_is_joint(a0: &raftline::Membership) -> Is<bool> {
    <raftline::Membership>::is_joint(a0).exactly()
}

fn Membership_by_raft<'this>(
    a0: &'this raftline::Membership,
    a1: raftline::RaftId,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::Membership>::by_raft(a0, a1).exactly()
}

fn Membership_was_removed(a0: &raftline::Membership, a1: raftline::RaftId) -> Is<bool> {
    <raftline::Membership>::was_removed(a0, a1).exactly()
}

fn Membership_role(
    a0: &raftline::Membership,
    a1: raftline::RaftId,
) -> Is<Option<raftline::MemberRole>> {
    <raftline::Membership>::role(a0, a1).exactly()
}

fn Membership_to_pb(a0: &raftline::Membership) -> Is<raftline::pb::Membership> {
    <raftline::Membership>::to_pb(a0).exactly()
}

fn Membership_from_pb(
    a0: raftline::pb::Membership,
) -> Is<std::result::Result<raftline::Membership, String>> {
    <raftline::Membership>::from_pb(a0).exactly()
}

fn Membership_encode(a0: &raftline::Membership) -> Is<bytes::Bytes> {
    <raftline::Membership>::encode(a0).exactly()
}

fn Membership_decode(a0: bytes::Bytes) -> Is<std::result::Result<raftline::Membership, String>> {
    <raftline::Membership>::decode(a0).exactly()
}

fn Membership_traits(
    it: raftline::Membership,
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

fn Membership_fields(it: raftline::Membership) {
    let _: Is<raftline::ClusterId> = it.cluster_id.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::ConfState> = it.conf_state.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<raftline::RaftId> = it.next_raft_id.exactly();
    let _: Is<u32> = it.protocol.exactly();
}

fn Membership_literal() -> raftline::Membership {
    raftline::Membership {
        cluster_id: any(),
        index: any(),
        conf_state: any(),
        members: any(),
        next_raft_id: any(),
        protocol: any(),
    }
}

fn Message_encode(a0: &raftline::Message) -> Is<bytes::Bytes> {
    <raftline::Message>::encode(a0).exactly()
}

fn Message_decode(
    a0: impl Into<bytes::Bytes>,
) -> Is<std::result::Result<raftline::Message, raftline::transport::wire::DecodeError>> {
    <raftline::Message>::decode(a0).exactly()
}

fn Message_to(a0: &raftline::Message) -> Is<raftline::RaftId> {
    <raftline::Message>::to(a0).exactly()
}

fn Message_from(a0: &raftline::Message) -> Is<raftline::RaftId> {
    <raftline::Message>::from(a0).exactly()
}

fn Message_term(a0: &raftline::Message) -> Is<raftline::Term> {
    <raftline::Message>::term(a0).exactly()
}

fn Message_size(a0: &raftline::Message) -> Is<usize> {
    <raftline::Message>::size(a0).exactly()
}

fn Message_is_bulk(a0: &raftline::Message) -> Is<bool> {
    <raftline::Message>::is_bulk(a0).exactly()
}

fn Message_traits(
    it: raftline::Message,
) -> impl Clone
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Missed_traits(
    it: raftline::Missed,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Missed_fields(it: raftline::Missed) {
    let _: Is<raftline::Index> = it.through.exactly();
}

fn Missed_literal() -> raftline::Missed {
    raftline::Missed { through: any() }
}

fn NodeId_alias(it: Is<Box<raftline::NodeId>>) -> Is<Box<u64>> {
    it
}

fn Outcome_match(it: raftline::Outcome) {
    match it {
        raftline::Outcome::Applied { .. } => {}
        raftline::Outcome::NotApplied { .. } => {}
        raftline::Outcome::Unknown { .. } => {}
    }
}

fn Outcome_variants() {
    let _: raftline::Outcome = raftline::Outcome::Applied;
    let _: raftline::Outcome = raftline::Outcome::NotApplied;
    let _: raftline::Outcome = raftline::Outcome::Unknown;
}

fn Outcome_traits(
    it: raftline::Outcome,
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

fn Position_traits(
    it: raftline::Position,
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

fn Position_fields(it: raftline::Position) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
}

fn Position_literal() -> raftline::Position {
    raftline::Position { index: any(), term: any() }
}

fn Problem_traits(
    it: raftline::Problem,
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

fn Problem_fields(it: raftline::Problem) {
    let _: Is<raftline::NodeId> = it.node.exactly();
    let _: Is<String> = it.what.exactly();
    let _: Is<String> = it.remedy.exactly();
}

fn Problem_literal() -> raftline::Problem {
    raftline::Problem { node: any(), what: any(), remedy: any() }
}

fn Progress_CatchingUp(it: raftline::Progress) {
    if let raftline::Progress::CatchingUp { matched: a0, last: a1, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
        let _: Is<raftline::Index> = a1.exactly();
    }
}

fn Progress_match(it: raftline::Progress) {
    match it {
        raftline::Progress::Expected { .. } => {}
        raftline::Progress::CatchingUp { .. } => {}
        raftline::Progress::Done { .. } => {}
    }
}

fn Progress_variants() {
    let _: raftline::Progress = raftline::Progress::Expected;
    let _: raftline::Progress = raftline::Progress::CatchingUp { matched: any(), last: any() };
    let _: raftline::Progress = raftline::Progress::Done;
}

fn Progress_traits(
    it: raftline::Progress,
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

fn Queries_implies<This>(
    it: This,
) -> impl raftline::StateMachine + raftline::Queries + raftline::typed::Queries
where
    This: raftline::Queries,
{
    it
}

fn Queries_Query<This>(
    it: This::Query,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::Queries,
{
    it
}

fn Queries_Answer<This>(
    it: This::Answer,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::Queries,
{
    it
}

fn Queries_query<This>(a0: &This, a1: This::Query) -> Is<This::Answer>
where
    This: raftline::Queries,
{
    <This as raftline::Queries>::query(a0, a1).exactly()
}

#[derive(Debug)]
struct Queries_required<This, Query, Answer>(This, fn() -> Query, fn() -> Answer);
impl<This, Query, Answer> raftline::Queries for Queries_required<This, Query, Answer>
where
    This: raftline::StateMachine + Sized,
    Query: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Answer: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Self: raftline::StateMachine,
{
    type Query = Query;
    type Answer = Answer;
    fn query(self: &Self, _: Self::Query) -> Self::Answer {
        any()
    }
}

fn Raft_with_archive<S>(
    a0: raftline::Raft<S>,
    a1: raftline::Archive,
    a2: impl Fn(&std::path::Path) -> raftline::Result<S> + Send + Sync + 'static,
) -> Is<raftline::Raft<S>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::with_archive(a0, a1, a2).exactly()
}

fn Raft_election<A>(
    a0: A,
    a1: slog::Logger,
    a2: raftline::Config,
) -> Is<raftline::Result<raftline::Raft<()>>>
where
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<()>>::election::<A>(a0, a1, a2).exactly()
}

fn Raft_new<S, A>(
    a0: A,
    a1: S,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<raftline::Result<raftline::Raft<S>>>
where
    S: raftline::Store,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<S>>::new::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_mounted<S>(
    a0: S,
    a1: slog::Logger,
    a2: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Raft<S>,
        raftline::pb::raft_server::RaftServer<raftline::transport::grpc::RaftService>,
    )>,
>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::mounted(a0, a1, a2).exactly()
}

fn Raft_with_transport<S>(
    a0: std::sync::Arc<dyn raftline::transport::Transport>,
    a1: impl Into<String>,
    a2: S,
    a3: slog::Logger,
    a4: raftline::Config,
) -> Is<raftline::Result<raftline::Raft<S>>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::with_transport(a0, a1, a2, a3, a4).exactly()
}

fn Raft_with_log<S>(
    a0: raftline::Raft<S>,
    a1: Box<dyn raftline::log::LogStorage>,
    a2: std::sync::Arc<dyn raftline::vfs::Vfs>,
) -> Is<raftline::Raft<S>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::with_log(a0, a1, a2).exactly()
}

fn Raft_with_checks<S>(a0: raftline::Raft<S>, a1: raftline::Checks) -> Is<raftline::Raft<S>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::with_checks(a0, a1).exactly()
}

fn Raft_with_snapshot_handover<S>(a0: raftline::Raft<S>, a1: bool) -> Is<raftline::Raft<S>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::with_snapshot_handover(a0, a1).exactly()
}
