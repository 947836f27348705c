//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Resynced_traits(
    it: raftline::Resynced,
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
    let _: Is<usize> = it.max_watchers.exactly();
    let _: Is<usize> = it.max_message_size.exactly();
    let _: Is<usize> = it.max_request_bytes.exactly();
    let _: Is<usize> = it.max_response_bytes.exactly();
    let _: Is<std::time::Duration> = it.handshake_timeout.exactly();
    let _: Is<std::time::Duration> = it.idle_timeout.exactly();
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

fn StateHasher_unordered(
    a0: &mut raftline::StateHasher<'_>,
    a1: &[&[u8]],
) -> Is<std::io::Result<()>> {
    <raftline::StateHasher<'_>>::unordered(a0, a1).exactly()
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

fn StateMachine_needs<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::needs(a0).exactly()
}

fn StateMachine_next_wake<This>(a0: &This) -> Is<Option<std::time::SystemTime>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::next_wake(a0).exactly()
}

fn StateMachine_wake<This>(a0: &mut This, a1: &raftline::Context) -> Is<Option<This::Reply>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::wake(a0, a1).exactly()
}

fn StateMachine_view<This>(a0: &This) -> Is<Option<This>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::view(a0).exactly()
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
    fn next_wake(self: &Self) -> Option<std::time::SystemTime> {
        any()
    }
    fn wake(self: &mut Self, _: &raftline::Context) -> Option<Self::Reply> {
        any()
    }
    fn view(self: &Self) -> Option<Self> {
        any()
    }
}

fn Status_is_leader(a0: &raftline::Status) -> Is<bool> {
    <raftline::Status>::is_leader(a0).exactly()
}

fn Status_has_leader(a0: &raftline::Status) -> Is<bool> {
    <raftline::Status>::has_leader(a0).exactly()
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
    let _: Is<u64> = it.up_ms.exactly();
    let _: Is<u64> = it.leader_ms.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
    let _: Is<raftline::Index> = it.applied.exactly();
    let _: Is<raftline::StoreState> = it.store.exactly();
    let _: Is<u64> = it.store_ms.exactly();
    let _: Is<raftline::Index> = it.last_index.exactly();
    let _: Is<raftline::Index> = it.snapshot.exactly();
    let _: Is<Option<u8>> = it.receives_percent.exactly();
    let _: Is<Option<raftline::Level>> = it.leader_says.exactly();
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<u32> = it.program_version.exactly();
    let _: Is<bool> = it.uses_keys.exactly();
    let _: Is<u64> = it.departed.exactly();
    let _: Is<Vec<raftline::MemberStatus>> = it.members.exactly();
    let _: Is<u64> = it.refused_messages.exactly();
    let _: Is<String> = it.dropped_tail.exactly();
    let _: Is<bool> = it.disk_stalled.exactly();
    let _: Is<Option<u64>> = it.disk_free.exactly();
    let _: Is<bool> = it.disk_short.exactly();
    let _: Is<u64> = it.disk_lacks.exactly();
    let _: Is<bool> = it.removed.exactly();
    let _: Is<String> = it.certificate.exactly();
    let _: Is<bool> = it.plain_unneeded.exactly();
    let _: Is<String> = it.snapshot_failure.exactly();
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
        up_ms: any(),
        leader_ms: any(),
        term: any(),
        commit: any(),
        applied: any(),
        store: any(),
        store_ms: any(),
        last_index: any(),
        snapshot: any(),
        receives_percent: any(),
        leader_says: any(),
        protocol: any(),
        program_version: any(),
        uses_keys: any(),
        departed: any(),
        members: any(),
        refused_messages: any(),
        dropped_tail: any(),
        disk_stalled: any(),
        disk_free: any(),
        disk_short: any(),
        disk_lacks: any(),
        removed: any(),
        certificate: any(),
        plain_unneeded: any(),
        snapshot_failure: any(),
        awaits_members: any(),
        elsewhere: any(),
        waiting: any(),
        health: any(),
    }
}

fn StatusPage_new(a0: raftline::Mailbox) -> Is<raftline::StatusPage> {
    <raftline::StatusPage>::new(a0).exactly()
}

fn StatusPage_saying(
    a0: raftline::StatusPage,
    a1: impl Into<String>,
    a2: impl Into<String>,
) -> Is<raftline::StatusPage> {
    <raftline::StatusPage>::saying(a0, a1, a2).exactly()
}

async fn StatusPage_respond(a0: &raftline::StatusPage, a1: &str) -> Is<(&'static str, String)> {
    <raftline::StatusPage>::respond(a0, a1).await.exactly()
}

fn StatusPage_respond_is_send(a0: &raftline::StatusPage, a1: &str) {
    send(<raftline::StatusPage>::respond(a0, a1))
}

fn StatusPage_traits(
    it: raftline::StatusPage,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn StatusPage_traits_2<B>(
    it: raftline::StatusPage,
) -> impl tonic::codegen::Service<
    tonic::codegen::http::Request<B>,
    Response = tonic::codegen::http::Response<String>,
    Error = std::convert::Infallible,
    Future = std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        <raftline::StatusPage as tonic::codegen::Service<
                            tonic::codegen::http::Request<B>,
                        >>::Response,
                        std::convert::Infallible,
                    >,
                > + Send,
        >,
    >,
> {
    it
}
