//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Members_traits_3(it: raftline::Members<'_>) -> impl std::fmt::Debug {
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

fn OutOfSpace_needing(a0: u64) -> Is<raftline::OutOfSpace> {
    <raftline::OutOfSpace>::needing(a0).exactly()
}

fn OutOfSpace_traits(
    it: raftline::OutOfSpace,
) -> impl Clone
+ Default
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

fn Queries_runs_on_view<This>(a0: &This::Query) -> Is<bool>
where
    This: raftline::Queries,
{
    <This as raftline::Queries>::runs_on_view(a0).exactly()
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

#[derive(Debug)]
struct Queries_whole<This, Query, Answer>(This, fn() -> Query, fn() -> Answer);
impl<This, Query, Answer> raftline::Queries for Queries_whole<This, Query, Answer>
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
    fn runs_on_view(_: &Self::Query) -> bool {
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

fn Raft_listen_addr<'this, S>(a0: &'this raftline::Raft<S>) -> Is<Option<&'this str>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::listen_addr(a0).exactly()
}

fn Raft_mailbox<S>(a0: &raftline::Raft<S>) -> Is<raftline::Mailbox>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::mailbox(a0).exactly()
}

async fn Raft_find_leader_info<S>(
    a0: &raftline::Raft<S>,
    a1: Vec<String>,
) -> Is<raftline::Result<Option<(u64, String)>>>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::find_leader_info(a0, a1).await.exactly()
}

fn Raft_start<S, A>(
    a0: raftline::Raft<S>,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A>,
) -> Is<impl Future<Output = raftline::Result<()>> + Send + 'static>
where
    S: raftline::Store,
    A: Into<String>,
{
    <raftline::Raft<S>>::start::<A>(a0, a1, a2).exactly()
}

async fn Raft_start_with<S, T, A>(
    a0: raftline::Raft<S>,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A>,
    a3: impl Future<Output = raftline::Result<T>>,
) -> Is<raftline::Result<T>>
where
    S: raftline::Store,
    A: Into<String>,
{
    <raftline::Raft<S>>::start_with::<T, A>(a0, a1, a2, a3).await.exactly()
}

fn Raft_start_with_is_send<S, T, A>(
    a0: raftline::Raft<S>,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A> + Send,
    a3: impl Future<Output = raftline::Result<T>> + Send,
) where
    S: raftline::Store + Send,
    T: Send,
    A: Into<String> + Send,
{
    send(<raftline::Raft<S>>::start_with::<T, A>(a0, a1, a2, a3))
}

fn Raft_lead<S>(
    a0: raftline::Raft<S>,
    a1: raftline::NodeId,
) -> Is<impl Future<Output = raftline::Result<()>> + Send + 'static>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::lead(a0, a1).exactly()
}

fn Raft_join<S>(
    a0: raftline::Raft<S>,
    a1: raftline::NodeId,
    a2: String,
    a3: Option<raftline::NodeId>,
    a4: String,
) -> Is<impl Future<Output = raftline::Result<()>> + Send + 'static>
where
    S: raftline::Store,
{
    <raftline::Raft<S>>::join(a0, a1, a2, a3, a4).exactly()
}

fn Raft_redb<M, A>(
    a0: A,
    a1: M,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Raft<raftline::redb::Store<M>>,
        raftline::Handle<raftline::redb::Redb<M>>,
    )>,
>
where
    M: raftline::redb::StateMachine,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<raftline::redb::Store<M>>>::redb::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_sqlite<M, A>(
    a0: A,
    a1: M,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Raft<raftline::sqlite::Store<M>>,
        raftline::Handle<raftline::sqlite::Sqlite<M>>,
    )>,
>
where
    M: raftline::sqlite::StateMachine,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<raftline::sqlite::Store<M>>>::sqlite::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_typed<M, A>(
    a0: A,
    a1: M,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<raftline::Result<(raftline::Raft<raftline::typed::Machine<M>>, raftline::Handle<M>)>>
where
    M: raftline::StateMachine,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<raftline::typed::Machine<M>>>::typed::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_traits<S>(it: raftline::Raft<S>) -> impl Send + Sync + std::fmt::Debug
where
    S: raftline::Store,
{
    it
}

fn Raft_traits_2<S>(it: raftline::Raft<S>) -> impl Unpin
where
    S: Unpin,
    S: raftline::Store,
{
    it
}

fn Raft_traits_3<S>(it: raftline::service::Node) -> impl From<raftline::Raft<S>>
where
    S: raftline::Store,
{
    it
}

fn Replication_match(it: raftline::Replication) {
    match it {
        raftline::Replication::Probe { .. } => {}
        raftline::Replication::Replicate { .. } => {}
        raftline::Replication::Snapshot { .. } => {}
    }
}

fn Replication_variants() {
    let _: raftline::Replication = raftline::Replication::Probe;
    let _: raftline::Replication = raftline::Replication::Replicate;
    let _: raftline::Replication = raftline::Replication::Snapshot;
}
