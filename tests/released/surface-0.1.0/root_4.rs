//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Status_fields(it: raftline::Status) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.cluster_id.exactly();
    let _: Is<raftline::Role> = it.role.exactly();
    let _: Is<raftline::NodeId> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<u64> = it.leader_ms.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
    let _: Is<raftline::Index> = it.applied.exactly();
    let _: Is<raftline::Index> = it.last_index.exactly();
    let _: Is<raftline::Index> = it.snapshot.exactly();
    let _: Is<Vec<raftline::MemberStatus>> = it.members.exactly();
    let _: Is<u64> = it.refused_messages.exactly();
    let _: Is<String> = it.dropped_tail.exactly();
    let _: Is<bool> = it.disk_stalled.exactly();
    let _: Is<usize> = it.awaits_members.exactly();
    let _: Is<String> = it.elsewhere.exactly();
    let _: Is<String> = it.waiting.exactly();
    let _: Is<String> = it.health.exactly();
}

fn Status_literal() -> raftline::Status {
    raftline::Status {
        id: any(),
        cluster_id: any(),
        role: any(),
        leader_id: any(),
        leader_addr: any(),
        leader_ms: any(),
        term: any(),
        commit: any(),
        applied: any(),
        last_index: any(),
        snapshot: any(),
        members: any(),
        refused_messages: any(),
        dropped_tail: any(),
        disk_stalled: any(),
        awaits_members: any(),
        elsewhere: any(),
        waiting: any(),
        health: any(),
        ..Default::default()
    }
}

fn StorageError_Io(it: raftline::StorageError) {
    if let raftline::StorageError::Io { op: a0, path: a1, source: a2, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<std::path::PathBuf> = a1.exactly();
        let _: Is<std::io::Error> = a2.exactly();
    }
}

fn StorageError_Corrupt(it: raftline::StorageError) {
    if let raftline::StorageError::Corrupt {
        path: a0, offset: a1, reason: a2, remedy: a3, ..
    } = it
    {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<u64> = a1.exactly();
        let _: Is<String> = a2.exactly();
        let _: Is<&'static str> = a3.exactly();
    }
}

fn StorageError_Locked(it: raftline::StorageError) {
    if let raftline::StorageError::Locked { 0: a0, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
    }
}

fn StorageError_Foreign(it: raftline::StorageError) {
    if let raftline::StorageError::Foreign { path: a0, reason: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn StorageError_Contract(it: raftline::StorageError) {
    if let raftline::StorageError::Contract { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn StorageError_match(it: raftline::StorageError) {
    match it {
        raftline::StorageError::Io { .. } => {}
        raftline::StorageError::Corrupt { .. } => {}
        raftline::StorageError::Locked { .. } => {}
        raftline::StorageError::Foreign { .. } => {}
        raftline::StorageError::Poisoned { .. } => {}
        raftline::StorageError::Contract { .. } => {}
        _ => {}
    }
}

fn StorageError_variants() {
    let _: raftline::StorageError =
        raftline::StorageError::Io { op: any(), path: any(), source: any() };
    let _: raftline::StorageError = raftline::StorageError::Corrupt {
        path: any(),
        offset: any(),
        reason: any(),
        remedy: any(),
    };
    let _: raftline::StorageError = raftline::StorageError::Locked(any());
    let _: raftline::StorageError = raftline::StorageError::Foreign { path: any(), reason: any() };
    let _: raftline::StorageError = raftline::StorageError::Poisoned;
    let _: raftline::StorageError = raftline::StorageError::Contract(any());
}

fn StorageError_traits(
    it: raftline::StorageError,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn Store_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::Store
where
    This: raftline::Store,
{
    it
}

fn Store_object<This>(it: &This) -> &dyn raftline::Store
where
    This: raftline::Store,
{
    it
}

fn Store_apply<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::apply(a0, a1).exactly()
}

fn Store_query<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::query(a0, a1).exactly()
}

fn Store_snapshot<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::snapshot(a0).exactly()
}

fn Store_restore<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::restore(a0, a1).exactly()
}
