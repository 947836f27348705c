//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Handle_peek_is_send_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1))
}

async fn Handle_retry_migration<M, C>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
) -> Is<raftline::Result<()>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::retry_migration(a0).await.exactly()
}

fn Handle_retry_migration_is_send<M, C>(a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>)
where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
{
    send(<raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::retry_migration(a0))
}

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
    M: Sync + Send,
{
    it
}

fn Handle_traits_2<M, C>(it: raftline::Handle<M, C>) -> impl Sync
where
    C: Sync,
    M: Sync + Send,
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

fn HardState_traits(
    it: raftline::HardState,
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

fn HardState_fields(it: raftline::HardState) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::RaftId> = it.vote.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
}

fn HardState_literal() -> raftline::HardState {
    raftline::HardState { term: any(), vote: any(), commit: any() }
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

fn Identity_traits(
    it: raftline::Identity,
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

fn Identity_fields(it: raftline::Identity) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::Incarnation> = it.incarnation.exactly();
    let _: Is<Option<(raftline::ClusterId, raftline::RaftId)>> = it.cluster.exactly();
    let _: Is<u64> = it.boot.exactly();
}

fn Identity_literal() -> raftline::Identity {
    raftline::Identity { node_id: any(), incarnation: any(), cluster: any(), boot: any() }
}

fn Incarnation_random() -> Is<std::io::Result<raftline::Incarnation>> {
    <raftline::Incarnation>::random().exactly()
}

fn Incarnation_from_u128(a0: u128) -> Is<raftline::Incarnation> {
    <raftline::Incarnation>::from_u128(a0).exactly()
}

const fn Incarnation_from_u128_is_const(a0: u128) -> raftline::Incarnation {
    <raftline::Incarnation>::from_u128(a0)
}

fn Incarnation_to_bytes(a0: raftline::Incarnation) -> Is<[u8; 16]> {
    <raftline::Incarnation>::to_bytes(a0).exactly()
}

fn Incarnation_from_slice(a0: &[u8]) -> Is<Option<raftline::Incarnation>> {
    <raftline::Incarnation>::from_slice(a0).exactly()
}

fn Incarnation_traits(
    it: raftline::Incarnation,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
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
