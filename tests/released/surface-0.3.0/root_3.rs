//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Groups_typed<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::groups::Kind<M>>
where
    M: raftline::Queries,
{
    <raftline::Groups>::typed::<M>(a0, a1, a2).exactly()
}

fn Groups_stores(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl raftline::groups::StoreFactory,
) -> Is<raftline::groups::Kind<raftline::groups::Raw>> {
    <raftline::Groups>::stores(a0, a1, a2).exactly()
}

fn Groups_listen_addr<'this>(a0: &'this raftline::Groups) -> Is<Option<&'this str>> {
    <raftline::Groups>::listen_addr(a0).exactly()
}

fn Groups_mailbox(a0: &raftline::Groups) -> Is<raftline::Mailbox> {
    <raftline::Groups>::mailbox(a0).exactly()
}

fn Groups_cluster(a0: &raftline::Groups) -> Is<raftline::groups::Cluster> {
    <raftline::Groups>::cluster(a0).exactly()
}

fn Groups_stats(a0: &raftline::Groups) -> Is<raftline::groups::Stats> {
    <raftline::Groups>::stats(a0).exactly()
}

fn Groups_start<A>(
    a0: raftline::Groups,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A>,
) -> Is<impl Future<Output = raftline::Result<()>> + Send + 'static>
where
    A: Into<String>,
{
    <raftline::Groups>::start::<A>(a0, a1, a2).exactly()
}

async fn Groups_start_with<T, A>(
    a0: raftline::Groups,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A>,
    a3: impl Future<Output = raftline::Result<T>>,
) -> Is<raftline::Result<T>>
where
    A: Into<String>,
{
    <raftline::Groups>::start_with::<T, A>(a0, a1, a2, a3).await.exactly()
}

fn Groups_start_with_is_send<T, A>(
    a0: raftline::Groups,
    a1: raftline::NodeId,
    a2: impl IntoIterator<Item = A> + Send,
    a3: impl Future<Output = raftline::Result<T>> + Send,
) where
    T: Send,
    A: Into<String> + Send,
{
    send(<raftline::Groups>::start_with::<T, A>(a0, a1, a2, a3))
}

fn Groups_traits(it: raftline::Groups) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn LeftOut_match(it: raftline::LeftOut) {
    match it {
        raftline::LeftOut::Unreachable { .. } => {}
        raftline::LeftOut::OlderRelease { .. } => {}
        raftline::LeftOut::OtherProgram { .. } => {}
        raftline::LeftOut::NoDigest { .. } => {}
        raftline::LeftOut::Missed { .. } => {}
        raftline::LeftOut::Failed { .. } => {}
        raftline::LeftOut::TooSlow { .. } => {}
        _ => {}
    }
}

fn LeftOut_variants() {
    let _: raftline::LeftOut = raftline::LeftOut::Unreachable;
    let _: raftline::LeftOut = raftline::LeftOut::OlderRelease;
    let _: raftline::LeftOut = raftline::LeftOut::OtherProgram;
    let _: raftline::LeftOut = raftline::LeftOut::NoDigest;
    let _: raftline::LeftOut = raftline::LeftOut::Missed;
    let _: raftline::LeftOut = raftline::LeftOut::Failed;
    let _: raftline::LeftOut = raftline::LeftOut::TooSlow;
}

fn LeftOut_traits(
    it: raftline::LeftOut,
) -> impl Clone
+ Copy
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

async fn Mailbox_backup_with_length<W>(
    a0: &raftline::Mailbox,
    a1: impl FnOnce(u64) -> W,
) -> Is<raftline::Result<raftline::offline::Backup>>
where
    W: std::io::Write + Send + 'static,
{
    <raftline::Mailbox>::backup_with_length::<W>(a0, a1).await.exactly()
}

fn Mailbox_backup_with_length_is_send<W>(a0: &raftline::Mailbox, a1: impl FnOnce(u64) -> W + Send)
where
    W: std::io::Write + Send + 'static,
{
    send(<raftline::Mailbox>::backup_with_length::<W>(a0, a1))
}

async fn Mailbox_compare(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Comparison>> {
    <raftline::Mailbox>::compare(a0).await.exactly()
}

fn Mailbox_compare_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::compare(a0))
}

fn Mailbox_difference(a0: &raftline::Mailbox) -> Is<Option<raftline::Difference>> {
    <raftline::Mailbox>::difference(a0).exactly()
}

async fn Mailbox_restore_from(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_from(a0, a1).await.exactly()
}

fn Mailbox_restore_from_is_send(a0: &raftline::Mailbox, a1: impl std::io::Read + Send + 'static) {
    send(<raftline::Mailbox>::restore_from(a0, a1))
}

async fn Mailbox_restore_foreign_from(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_foreign_from(a0, a1).await.exactly()
}

fn Mailbox_restore_foreign_from_is_send(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) {
    send(<raftline::Mailbox>::restore_foreign_from(a0, a1))
}

async fn Mailbox_resync(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Resynced>> {
    <raftline::Mailbox>::resync(a0, a1).await.exactly()
}

fn Mailbox_resync_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::resync(a0, a1))
}

async fn Mailbox_resync_from(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: raftline::NodeId,
) -> Is<raftline::Result<raftline::Resynced>> {
    <raftline::Mailbox>::resync_from(a0, a1, a2).await.exactly()
}

fn Mailbox_resync_from_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: raftline::NodeId) {
    send(<raftline::Mailbox>::resync_from(a0, a1, a2))
}

fn Mailbox_keep_changes(a0: &raftline::Mailbox) -> Is<()> {
    <raftline::Mailbox>::keep_changes(a0).exactly()
}

async fn Mailbox_while_leading<F>(
    a0: &raftline::Mailbox,
    a1: impl FnMut(raftline::Term) -> F,
) -> Is<()>
where
    F: Future<Output = ()>,
{
    <raftline::Mailbox>::while_leading::<F>(a0, a1).await.exactly()
}

fn Mailbox_while_leading_is_send<F>(
    a0: &raftline::Mailbox,
    a1: impl FnMut(raftline::Term) -> F + Send,
) where
    F: Future<Output = ()> + Send,
{
    send(<raftline::Mailbox>::while_leading::<F>(a0, a1))
}

async fn Mailbox_reset_time(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::reset_time(a0).await.exactly()
}

fn Mailbox_reset_time_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::reset_time(a0))
}

fn Message_encode(a0: &raftline::Message) -> Is<bytes::Bytes> {
    <raftline::Message>::encode(a0).exactly()
}

fn Message_decode(
    a0: impl Into<bytes::Bytes>,
) -> Is<std::result::Result<raftline::Message, raftline::transport::wire::DecodeError>> {
    <raftline::Message>::decode(a0).exactly()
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

fn Raft_redb<M, A>(
    a0: A,
    a1: M,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Raft<raftline::redb::Store<M>>,
        raftline::typed::Handle<raftline::redb::Redb<M>>,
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
        raftline::typed::Handle<raftline::sqlite::Sqlite<M>>,
    )>,
>
where
    M: raftline::sqlite::StateMachine,
    A: std::net::ToSocketAddrs,
{
    <raftline::Raft<raftline::sqlite::Store<M>>>::sqlite::<A>(a0, a1, a2, a3).exactly()
}

fn Raft_traits<S>(it: raftline::Raft<S>) -> impl Send + Sync + std::fmt::Debug
where
    S: raftline::Store,
{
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

fn Snapshot_of_replica(a0: raftline::Snapshot) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::of_replica(a0).exactly()
}

fn Snapshot_is_of_replica(a0: &raftline::Snapshot) -> Is<bool> {
    <raftline::Snapshot>::is_of_replica(a0).exactly()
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
