//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_path<T>(it: Is<raftline::groups::Kind<T>>) -> Is<raftline::Kind<T>> {
    it
}

async fn Kind_create_from<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::create_from(a0, a1, a2).await.exactly()
}

fn Kind_create_from_is_send<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path> + Send,
) where
    T: Send,
{
    send(<raftline::Kind<T>>::create_from(a0, a1, a2))
}

async fn Kind_create_with<M>(
    a0: &raftline::Kind<M>,
    a1: &str,
    a2: M,
    a3: &raftline::groups::Origin,
) -> Is<raftline::Result<raftline::Group<M>>>
where
    M: raftline::StateMachine,
{
    <raftline::Kind<M>>::create_with(a0, a1, a2, a3).await.exactly()
}

fn Kind_create_with_is_send<M>(
    a0: &raftline::Kind<M>,
    a1: &str,
    a2: M,
    a3: &raftline::groups::Origin,
) where
    M: raftline::StateMachine + Send,
    M::Command: Send,
{
    send(<raftline::Kind<M>>::create_with(a0, a1, a2, a3))
}

fn Kind_with_timeout<T>(a0: &raftline::Kind<T>, a1: std::time::Duration) -> Is<raftline::Kind<T>> {
    <raftline::Kind<T>>::with_timeout(a0, a1).exactly()
}

async fn Kind_open<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::open(a0, a1).await.exactly()
}

fn Kind_open_is_send<T>(a0: &raftline::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::Kind<T>>::open(a0, a1))
}

async fn Kind_get<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
) -> Is<raftline::Result<Option<raftline::Group<T>>>> {
    <raftline::Kind<T>>::get(a0, a1).await.exactly()
}

fn Kind_get_is_send<T>(a0: &raftline::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::Kind<T>>::get(a0, a1))
}

async fn Kind_list<T>(a0: &raftline::Kind<T>) -> Is<raftline::Result<Vec<String>>> {
    <raftline::Kind<T>>::list(a0).await.exactly()
}

fn Kind_list_is_send<T>(a0: &raftline::Kind<T>)
where
    T: Send,
{
    send(<raftline::Kind<T>>::list(a0))
}

async fn Kind_delete<T>(a0: &raftline::Kind<T>, a1: &str) -> Is<raftline::Result<()>> {
    <raftline::Kind<T>>::delete(a0, a1).await.exactly()
}

fn Kind_delete_is_send<T>(a0: &raftline::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::Kind<T>>::delete(a0, a1))
}

fn Kind_shards<T>(a0: &raftline::Kind<T>, a1: u32) -> Is<raftline::Shards<T>> {
    <raftline::Kind<T>>::shards(a0, a1).exactly()
}

async fn Kind_while_leading<T, F>(
    a0: &raftline::Kind<T>,
    a1: impl Fn(raftline::groups::Leadership<T>) -> F,
) -> Is<()>
where
    F: Future<Output = ()>,
{
    <raftline::Kind<T>>::while_leading::<F>(a0, a1).await.exactly()
}

fn Kind_while_leading_is_send<T, F>(
    a0: &raftline::Kind<T>,
    a1: impl Fn(raftline::groups::Leadership<T>) -> F + Send + Sync,
) where
    T: Send + Sync,
    F: Future<Output = ()> + Send + Sync,
{
    send(<raftline::Kind<T>>::while_leading::<F>(a0, a1))
}

async fn Kind_restore<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::restore(a0, a1, a2).await.exactly()
}

fn Kind_restore_is_send<T>(a0: &raftline::Kind<T>, a1: &str, a2: impl AsRef<std::path::Path> + Send)
where
    T: Send,
{
    send(<raftline::Kind<T>>::restore(a0, a1, a2))
}

async fn Kind_restore_foreign<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::restore_foreign(a0, a1, a2).await.exactly()
}

fn Kind_restore_foreign_is_send<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path> + Send,
) where
    T: Send,
{
    send(<raftline::Kind<T>>::restore_foreign(a0, a1, a2))
}

async fn Kind_restore_from<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::restore_from(a0, a1, a2).await.exactly()
}

fn Kind_restore_from_is_send<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl std::io::Read + Send + 'static,
) where
    T: Send,
{
    send(<raftline::Kind<T>>::restore_from(a0, a1, a2))
}

fn Kind_traits<T>(it: raftline::Kind<T>) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Kind_traits_2<M>(it: raftline::Kind<M>) -> impl raftline::Locator<Handle = raftline::Group<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn LeftOut_traits_2<'de>(it: raftline::LeftOut) -> impl serde::de::Deserialize<'de> {
    it
}

fn Level_traits(
    it: raftline::Level,
) -> impl Clone
+ Copy
+ Default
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

fn Level_traits_2<'de>(it: raftline::Level) -> impl serde::de::Deserialize<'de> {
    it
}

fn Locator_implies<This>(
    it: This,
) -> impl Clone + Send + Sync + 'static + raftline::Locator + raftline::typed::Locator
where
    This: raftline::Locator,
{
    it
}

fn Locator_Handle<This>(it: This::Handle) -> impl raftline::TypedHandle + Sized
where
    This: raftline::Locator,
{
    it
}

fn Locator_open<This>(
    a0: &This,
    a1: &str,
) -> Is<impl Future<Output = raftline::Result<This::Handle>> + Send>
where
    This: raftline::Locator,
{
    <This as raftline::Locator>::open(a0, a1).exactly()
}

fn Locator_get<This>(
    a0: &This,
    a1: &str,
) -> Is<impl Future<Output = raftline::Result<Option<This::Handle>>> + Send>
where
    This: raftline::Locator,
{
    <This as raftline::Locator>::get(a0, a1).exactly()
}

#[derive(Debug)]
struct Locator_required<This, Handle>(This, fn() -> Handle);
impl<This, Handle> raftline::Locator for Locator_required<This, Handle>
where
    This: Clone + Send + Sync + 'static + Sized,
    Handle: raftline::TypedHandle + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type Handle = Handle;
    fn open(self: &Self, _: &str) -> impl Future<Output = raftline::Result<Self::Handle>> + Send {
        async { any() }
    }
}

#[derive(Debug)]
struct Locator_whole<This, Handle>(This, fn() -> Handle);
impl<This, Handle> raftline::Locator for Locator_whole<This, Handle>
where
    This: Clone + Send + Sync + 'static + Sized,
    Handle: raftline::TypedHandle + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type Handle = Handle;
    fn open(self: &Self, _: &str) -> impl Future<Output = raftline::Result<Self::Handle>> + Send {
        async { any() }
    }
    fn get(
        self: &Self,
        _: &str,
    ) -> impl Future<Output = raftline::Result<Option<Self::Handle>>> + Send {
        async { any() }
    }
}

fn Locator_traits<M>(it: raftline::Shards<M>) -> impl raftline::Locator<Handle = raftline::Group<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn Mailbox_history(a0: &raftline::Mailbox) -> Is<raftline::archive::History> {
    <raftline::Mailbox>::history(a0).exactly()
}

fn Mailbox_cursor(a0: &raftline::Mailbox, a1: raftline::Index) -> Is<raftline::Cursor> {
    <raftline::Mailbox>::cursor(a0, a1).exactly()
}

fn Mailbox_while_leading_is_send<F>(
    a0: &raftline::Mailbox,
    a1: impl FnMut(raftline::Term) -> F + Send + Sync,
) where
    F: Future<Output = ()> + Send + Sync,
{
    send(<raftline::Mailbox>::while_leading::<F>(a0, a1))
}

fn Mailbox_health(a0: &raftline::Mailbox) -> Is<raftline::HealthReport> {
    <raftline::Mailbox>::health(a0).exactly()
}

fn Mailbox_ready(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::ready(a0).exactly()
}

fn MemberStatus_traits_2<'de>(it: raftline::MemberStatus) -> impl serde::de::Deserialize<'de>
where
    raftline::MemberStatus: Default,
{
    it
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

fn Replication_traits_2<'de>(it: raftline::Replication) -> impl serde::de::Deserialize<'de> {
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

fn StateMachine_feed_digest<This>(
    a0: &This,
    a1: &mut raftline::StateHasher<'_>,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::feed_digest(a0, a1).exactly()
}
