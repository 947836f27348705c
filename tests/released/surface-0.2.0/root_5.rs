//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Raft_typed<M, A>(
    a0: A,
    a1: M,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<raftline::Result<(raftline::Raft<raftline::typed::Machine<M>>, raftline::typed::Handle<M>)>>
where
    M: raftline::StateMachine,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<raftline::typed::Machine<M>>>::typed::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_traits<S>(it: raftline::Raft<S>) -> impl Send + std::fmt::Debug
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

fn RaftId_alias(it: Is<Box<raftline::RaftId>>) -> Is<Box<u64>> {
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

fn Replication_traits(
    it: raftline::Replication,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Result_defaults<T>(it: Is<raftline::Result<T>>) -> Is<raftline::Result<T, raftline::Error>> {
    it
}

fn Result_alias<T, E>(it: Is<Box<raftline::Result<T, E>>>) -> Is<Box<std::result::Result<T, E>>> {
    it
}

fn Role_match(it: raftline::Role) {
    match it {
        raftline::Role::Starting { .. } => {}
        raftline::Role::Follower { .. } => {}
        raftline::Role::PreCandidate { .. } => {}
        raftline::Role::Candidate { .. } => {}
        raftline::Role::Leader { .. } => {}
        raftline::Role::Learner { .. } => {}
        raftline::Role::Stopped { .. } => {}
    }
}

fn Role_variants() {
    let _: raftline::Role = raftline::Role::Starting;
    let _: raftline::Role = raftline::Role::Follower;
    let _: raftline::Role = raftline::Role::PreCandidate;
    let _: raftline::Role = raftline::Role::Candidate;
    let _: raftline::Role = raftline::Role::Leader;
    let _: raftline::Role = raftline::Role::Learner;
    let _: raftline::Role = raftline::Role::Stopped;
}

fn Role_traits(
    it: raftline::Role,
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
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Snapshot_new(
    a0: raftline::Index,
    a1: u64,
    a2: impl std::io::Read + Send + 'static,
) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::new(a0, a1, a2).exactly()
}

fn Snapshot_index(a0: &raftline::Snapshot) -> Is<raftline::Index> {
    <raftline::Snapshot>::index(a0).exactly()
}

fn Snapshot_size(a0: &raftline::Snapshot) -> Is<u64> {
    <raftline::Snapshot>::size(a0).exactly()
}

async fn Snapshot_read_all(a0: &mut raftline::Snapshot) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Snapshot>::read_all(a0).await.exactly()
}

fn Snapshot_read_all_is_send(a0: &mut raftline::Snapshot) {
    send(<raftline::Snapshot>::read_all(a0))
}

fn Snapshot_traits(it: raftline::Snapshot) -> impl Send + Unpin + std::fmt::Debug + std::io::Read {
    it
}

fn SnapshotMeta_to_pb(a0: &raftline::SnapshotMeta) -> Is<raftline::pb::SnapshotHeader> {
    <raftline::SnapshotMeta>::to_pb(a0).exactly()
}

fn SnapshotMeta_from_pb(
    a0: raftline::pb::SnapshotHeader,
) -> Is<std::result::Result<raftline::SnapshotMeta, String>> {
    <raftline::SnapshotMeta>::from_pb(a0).exactly()
}

fn SnapshotMeta_traits(
    it: raftline::SnapshotMeta,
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

fn SnapshotMeta_fields(it: raftline::SnapshotMeta) {
    let _: Is<raftline::Position> = it.position.exactly();
    let _: Is<raftline::Membership> = it.membership.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<u32> = it.crc32.exactly();
}

fn SnapshotMeta_literal() -> raftline::SnapshotMeta {
    raftline::SnapshotMeta { position: any(), membership: any(), size: any(), crc32: any() }
}

fn StateMachine_implies<This>(
    it: This,
) -> impl serde::Serialize
+ serde::de::DeserializeOwned
+ Send
+ Sync
+ 'static
+ raftline::StateMachine
+ raftline::typed::StateMachine
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_Command<This>(
    it: This::Command,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_Reply<This>(
    it: This::Reply,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_apply<This>(
    a0: &mut This,
    a1: This::Command,
    a2: &raftline::Context,
) -> Is<This::Reply>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::apply(a0, a1, a2).exactly()
}

fn StateMachine_needs<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::needs(a0).exactly()
}

#[derive(Debug)]
struct StateMachine_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_required<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
}

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_whole<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
}

fn Status_health(a0: &raftline::Status) -> Is<raftline::Health> {
    <raftline::Status>::health(a0).exactly()
}

fn Status_traits(
    it: raftline::Status,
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
