//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Groups_typed<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::Kind<M>>
where
    M: raftline::Queries,
{
    <raftline::Groups>::typed::<M>(a0, a1, a2).exactly()
}

fn Groups_stores(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl raftline::groups::StoreFactory,
) -> Is<raftline::Kind<raftline::groups::Raw>> {
    <raftline::Groups>::stores(a0, a1, a2).exactly()
}

fn Handle_path<M, C>(it: Is<raftline::typed::Handle<M, C>>) -> Is<raftline::Handle<M, C>> {
    it
}

fn Handle_defaults<M>(
    it: Is<raftline::Handle<M>>,
) -> Is<raftline::Handle<M, raftline::typed::MessagePack>> {
    it
}

fn Handle_serve_clients<M, C>(
    a0: &raftline::Handle<M, C>,
    a1: impl std::string::ToString,
    a2: raftline::ServeOptions,
) -> Is<raftline::Result<std::net::SocketAddr>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::Handle<M, C>>::serve_clients(a0, a1, a2).exactly()
}

async fn Handle_read<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::redb::Redb<M>, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::redb::Redb<M>, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::redb::Redb<M>, C>>::read_indexed::<R>(a0, a1).await.exactly()
}

fn Handle_read_indexed_is_send<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::redb::Redb<M>, C>>::read_indexed::<R>(a0, a1))
}

async fn Handle_peek<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

fn Handle_peek_is_send<M, C, R>(
    a0: &raftline::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1))
}

async fn Handle_read_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::read_indexed::<R>(a0, a1).await.exactly()
}

fn Handle_read_indexed_is_send_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::read_indexed::<R>(a0, a1))
}

async fn Handle_peek_2<M, C, R>(
    a0: &raftline::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::Handle<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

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

fn Health_traits_2(it: raftline::Health) -> impl From<raftline::HealthReport> {
    it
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
