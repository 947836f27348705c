//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Handle_changes<M, C, P>(
    a0: &raftline::Handle<M, C>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<
        Item = std::result::Result<raftline::typed::Change<M>, raftline::Missed>,
    > + Send
    + Unpin
    + use<M, C, P>,
>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
    P: Into<raftline::Cursor>,
{
    <raftline::Handle<M, C>>::changes::<P>(a0, a1).exactly()
}

async fn Handle_propose<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::propose(a0, a1).await.exactly()
}

fn Handle_propose_is_send<M, C>(a0: &raftline::Handle<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::propose(a0, a1))
}

async fn Handle_propose_indexed<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<(M::Reply, raftline::Index)>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::propose_indexed(a0, a1).await.exactly()
}

fn Handle_propose_indexed_is_send<M, C>(a0: &raftline::Handle<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::propose_indexed(a0, a1))
}

async fn Handle_propose_many<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: impl IntoIterator<Item = M::Command>,
) -> Is<Vec<raftline::Result<M::Reply>>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::propose_many(a0, a1).await.exactly()
}

fn Handle_propose_many_is_send<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::propose_many(a0, a1))
}

async fn Handle_propose_once<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::propose_once(a0, a1, a2).await.exactly()
}

fn Handle_propose_once_is_send<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::propose_once(a0, a1, a2))
}

fn Handle_mailbox<'this, M, C>(a0: &'this raftline::Handle<M, C>) -> Is<&'this raftline::Mailbox>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::mailbox(a0).exactly()
}

fn Handle_with_timeout<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: std::time::Duration,
) -> Is<raftline::Handle<M, C>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::with_timeout(a0, a1).exactly()
}

async fn Handle_read_3<M, C, R>(
    a0: &raftline::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<R>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send_3<M, C, R>(a0: &raftline::Handle<M, C>, a1: impl FnOnce(&M) -> R + Send)
where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed_3<M, C, R>(
    a0: &raftline::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::read_indexed::<R>(a0, a1).await.exactly()
}

fn Handle_read_indexed_is_send_3<M, C, R>(
    a0: &raftline::Handle<M, C>,
    a1: impl FnOnce(&M) -> R + Send,
) where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::read_indexed::<R>(a0, a1))
}

fn Handle_peek_3<M, C, R>(
    a0: &raftline::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<R>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::peek::<R>(a0, a1).exactly()
}

async fn Handle_query<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::query(a0, a1).await.exactly()
}

fn Handle_query_is_send<M, C>(a0: &raftline::Handle<M, C>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::query(a0, a1))
}

async fn Handle_query_with<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: M::Query,
    a2: raftline::Consistency,
) -> Is<raftline::Result<(M::Answer, raftline::Index)>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::query_with(a0, a1, a2).await.exactly()
}

fn Handle_query_with_is_send<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: M::Query,
    a2: raftline::Consistency,
) where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Handle<M, C>>::query_with(a0, a1, a2))
}

fn Handle_traits<M, C>(it: raftline::Handle<M, C>) -> impl Send
where
    C: Send,
    M: Send + Sync,
{
    it
}

fn Handle_traits_2<M, C>(it: raftline::Handle<M, C>) -> impl Sync
where
    C: Sync,
    M: Send + Sync,
{
    it
}

fn Handle_traits_3<M, C>(it: raftline::Handle<M, C>) -> impl Unpin
where
    C: Unpin,
{
    it
}

fn Handle_traits_4<M, C>(it: raftline::Handle<M, C>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn Handle_traits_5<M, C>(
    it: raftline::Handle<M, C>,
) -> impl raftline::Locator<Handle = raftline::Handle<M, C>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn Handle_traits_6<M, C>(it: raftline::Handle<M, C>) -> impl Clone + std::fmt::Debug {
    it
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

fn Health_traits_2(it: raftline::Health) -> impl From<raftline::HealthReport> {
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

fn HealthReport_traits(
    it: raftline::HealthReport,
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

fn HealthReport_fields(it: raftline::HealthReport) {
    let _: Is<raftline::Level> = it.level.exactly();
    let _: Is<Option<usize>> = it.spare.exactly();
    let _: Is<String> = it.summary.exactly();
    let _: Is<Vec<raftline::Finding>> = it.problems.exactly();
    let _: Is<Option<u64>> = it.restorable_until_ms.exactly();
}

fn Index_alias(it: Is<Box<raftline::Index>>) -> Is<Box<u64>> {
    it
}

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
