//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Replication_traits_2<'de>(it: raftline::Replication) -> impl serde::de::Deserialize<'de> {
    it
}

fn Result_defaults<T>(it: Is<raftline::Result<T>>) -> Is<raftline::Result<T, raftline::Error>> {
    it
}

fn Result_alias<T, E>(it: Is<Box<raftline::Result<T, E>>>) -> Is<Box<std::result::Result<T, E>>> {
    it
}

fn Resynced_traits(
    it: raftline::Resynced,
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

fn Resynced_traits_2<'de>(it: raftline::Resynced) -> impl serde::de::Deserialize<'de>
where
    raftline::Resynced: Default,
{
    it
}

fn Resynced_fields(it: raftline::Resynced) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::NodeId> = it.source.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.backup.exactly();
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

fn Role_traits_2<'de>(it: raftline::Role) -> impl serde::de::Deserialize<'de> {
    it
}

fn ServeOptions_authorize<F>(
    a0: raftline::ServeOptions,
    a1: impl Fn(raftline::ClientCall) -> F + Send + Sync + 'static,
) -> Is<raftline::ServeOptions>
where
    F: Future<Output = raftline::Result<(), String>> + Send + 'static,
{
    <raftline::ServeOptions>::authorize::<F>(a0, a1).exactly()
}

fn ServeOptions_traits(
    it: raftline::ServeOptions,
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

fn ServeOptions_fields(it: raftline::ServeOptions) {
    let _: Is<Option<String>> = it.advertise_addr.exactly();
    let _: Is<usize> = it.max_connections.exactly();
    let _: Is<usize> = it.max_calls.exactly();
    let _: Is<usize> = it.max_paced_calls.exactly();
    let _: Is<usize> = it.max_watchers.exactly();
    let _: Is<usize> = it.max_message_size.exactly();
    let _: Is<usize> = it.max_request_bytes.exactly();
    let _: Is<usize> = it.max_response_bytes.exactly();
    let _: Is<std::time::Duration> = it.handshake_timeout.exactly();
    let _: Is<std::time::Duration> = it.idle_timeout.exactly();
}

fn Shards_path<T>(it: Is<raftline::groups::Shards<T>>) -> Is<raftline::Shards<T>> {
    it
}

async fn Shards_of<T>(
    a0: &raftline::Shards<T>,
    a1: impl AsRef<[u8]>,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Shards<T>>::of(a0, a1).await.exactly()
}

fn Shards_of_is_send<T>(a0: &raftline::Shards<T>, a1: impl AsRef<[u8]> + Send)
where
    T: Send,
{
    send(<raftline::Shards<T>>::of(a0, a1))
}

fn Shards_name_of<T>(a0: &raftline::Shards<T>, a1: impl AsRef<[u8]>) -> Is<String> {
    <raftline::Shards<T>>::name_of(a0, a1).exactly()
}

async fn Shards_shard<T>(
    a0: &raftline::Shards<T>,
    a1: u32,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Shards<T>>::shard(a0, a1).await.exactly()
}

fn Shards_shard_is_send<T>(a0: &raftline::Shards<T>, a1: u32)
where
    T: Send,
{
    send(<raftline::Shards<T>>::shard(a0, a1))
}

fn Shards_traits<T>(it: raftline::Shards<T>) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Snapshot_new(
    a0: raftline::Index,
    a1: u64,
    a2: impl std::io::Read + Send + 'static,
) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::new(a0, a1, a2).exactly()
}

fn Snapshot_of_replica(a0: raftline::Snapshot) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::of_replica(a0).exactly()
}

fn Snapshot_is_of_replica(a0: &raftline::Snapshot) -> Is<bool> {
    <raftline::Snapshot>::is_of_replica(a0).exactly()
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

fn StateHasher_serialize<T>(
    a0: &mut raftline::StateHasher<'_>,
    a1: &T,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    T: serde::Serialize + ?Sized,
{
    <raftline::StateHasher<'_>>::serialize::<T>(a0, a1).exactly()
}

fn StateHasher_unordered(
    a0: &mut raftline::StateHasher<'_>,
    a1: &[&[u8]],
) -> Is<std::io::Result<()>> {
    <raftline::StateHasher<'_>>::unordered(a0, a1).exactly()
}

fn StateHasher_traits<'a>(it: raftline::StateHasher<'a>) -> impl Unpin {
    it
}

fn StateHasher_traits_2(it: raftline::StateHasher<'_>) -> impl std::fmt::Debug + std::io::Write {
    it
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
