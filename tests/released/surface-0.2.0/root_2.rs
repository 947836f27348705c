//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
    let _: raftline::Error = raftline::Error::DiskFull { node: any(), free: any(), reserve: any() };
    let _: raftline::Error = raftline::Error::ShuttingDown;
    let _: raftline::Error = raftline::Error::Timeout;
    let _: raftline::Error = raftline::Error::Unknown { reason: any() };
    let _: raftline::Error = raftline::Error::ReplyLost;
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

fn Error_http_status(a0: &raftline::Error) -> Is<u16> {
    <raftline::Error>::http_status(a0).exactly()
}

fn Error_grpc_code(a0: &raftline::Error) -> Is<tonic::Code> {
    <raftline::Error>::grpc_code(a0).exactly()
}

fn HardState_literal() -> raftline::HardState {
    raftline::HardState { term: any(), vote: any(), commit: any() }
}

fn LeaderChange_literal() -> raftline::LeaderChange {
    raftline::LeaderChange { term: any(), leader_id: any(), leader_addr: any(), is_self: any() }
}

async fn Mailbox_snapshot_now(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::snapshot_now(a0).await.exactly()
}

fn Mailbox_snapshot_now_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::snapshot_now(a0))
}

async fn Mailbox_backup(
    a0: &raftline::Mailbox,
    a1: impl std::io::Write + Send + 'static,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    <raftline::Mailbox>::backup(a0, a1).await.exactly()
}

fn Mailbox_backup_is_send(a0: &raftline::Mailbox, a1: impl std::io::Write + Send + 'static) {
    send(<raftline::Mailbox>::backup(a0, a1))
}

fn Mailbox_members<'this>(a0: &'this raftline::Mailbox) -> Is<raftline::Members<'this>> {
    <raftline::Mailbox>::members(a0).exactly()
}

async fn Mailbox_set_leader_weight(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: u32,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::set_leader_weight(a0, a1, a2).await.exactly()
}

fn Mailbox_set_leader_weight_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: u32) {
    send(<raftline::Mailbox>::set_leader_weight(a0, a1, a2))
}

async fn Mailbox_restore(
    a0: &raftline::Mailbox,
    a1: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore(a0, a1).await.exactly()
}

fn Mailbox_restore_is_send(a0: &raftline::Mailbox, a1: impl AsRef<std::path::Path> + Send) {
    send(<raftline::Mailbox>::restore(a0, a1))
}

async fn Mailbox_restore_foreign(
    a0: &raftline::Mailbox,
    a1: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_foreign(a0, a1).await.exactly()
}

fn Mailbox_restore_foreign_is_send(a0: &raftline::Mailbox, a1: impl AsRef<std::path::Path> + Send) {
    send(<raftline::Mailbox>::restore_foreign(a0, a1))
}

async fn Mailbox_propose_once(
    a0: &raftline::Mailbox,
    a1: impl AsRef<[u8]>,
    a2: impl Into<bytes::Bytes>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Mailbox>::propose_once(a0, a1, a2).await.exactly()
}

fn Mailbox_propose_once_is_send(
    a0: &raftline::Mailbox,
    a1: impl AsRef<[u8]> + Send,
    a2: impl Into<bytes::Bytes> + Send,
) {
    send(<raftline::Mailbox>::propose_once(a0, a1, a2))
}

fn Mailbox_changes(
    a0: &raftline::Mailbox,
    a1: raftline::Index,
) -> Is<
    impl futures::stream::Stream<Item = raftline::Result<raftline::Change, raftline::Missed>>
    + Send
    + Unpin
    + use<>,
> {
    <raftline::Mailbox>::changes(a0, a1).exactly()
}

fn Mark_SIZE() -> Is<usize> {
    const { <raftline::Mark>::SIZE }.exactly()
}

fn Mark_index(a0: raftline::Mark) -> Is<raftline::Index> {
    <raftline::Mark>::index(a0).exactly()
}

fn Mark_to_bytes(a0: raftline::Mark) -> Is<[u8; 24]> {
    <raftline::Mark>::to_bytes(a0).exactly()
}

fn Mark_from_bytes(a0: &[u8]) -> Is<raftline::Result<raftline::Mark, raftline::BoxError>> {
    <raftline::Mark>::from_bytes(a0).exactly()
}

fn Mark_traits(
    it: raftline::Mark,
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

fn Member_leader_weight(a0: &raftline::Member) -> Is<u32> {
    <raftline::Member>::leader_weight(a0).exactly()
}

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

fn Position_literal() -> raftline::Position {
    raftline::Position { index: any(), term: any() }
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
