//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn Group_propose_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Group<raftline::groups::Raw>>::propose(a0, a1).await.exactly()
}

fn Group_propose_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::Group<raftline::groups::Raw>>::propose(a0, a1))
}

async fn Group_propose_indexed_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Group<raftline::groups::Raw>>::propose_indexed(a0, a1).await.exactly()
}

fn Group_propose_indexed_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::Group<raftline::groups::Raw>>::propose_indexed(a0, a1))
}

async fn Group_propose_many_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>>>,
) -> Is<Vec<raftline::Result<Vec<u8>>>> {
    <raftline::Group<raftline::groups::Raw>>::propose_many(a0, a1).await.exactly()
}

fn Group_propose_many_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>> + Send> + Send,
) {
    send(<raftline::Group<raftline::groups::Raw>>::propose_many(a0, a1))
}

async fn Group_propose_once_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl AsRef<[u8]>,
    a2: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Group<raftline::groups::Raw>>::propose_once(a0, a1, a2).await.exactly()
}

fn Group_propose_once_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl AsRef<[u8]> + Send,
    a2: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::Group<raftline::groups::Raw>>::propose_once(a0, a1, a2))
}

async fn Group_query_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Group<raftline::groups::Raw>>::query(a0, a1).await.exactly()
}

fn Group_query_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::Group<raftline::groups::Raw>>::query(a0, a1))
}

async fn Group_query_with_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
    a2: raftline::Consistency,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Group<raftline::groups::Raw>>::query_with(a0, a1, a2).await.exactly()
}

fn Group_query_with_is_send_2(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
    a2: raftline::Consistency,
) {
    send(<raftline::Group<raftline::groups::Raw>>::query_with(a0, a1, a2))
}

fn Group_changes_2<P>(
    a0: &raftline::Group<raftline::groups::Raw>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<Item = raftline::Result<raftline::Change, raftline::ChangesError>>
    + Send
    + Unpin
    + use<P>,
>
where
    P: Into<raftline::Cursor>,
{
    <raftline::Group<raftline::groups::Raw>>::changes::<P>(a0, a1).exactly()
}

fn Group_traits<T>(it: raftline::Group<T>) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Group_traits_2<M>(it: raftline::Group<M>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn Groups_path(it: Is<raftline::groups::Groups>) -> Is<raftline::Groups> {
    it
}

fn Groups_serve_clients<K>(
    a0: &raftline::Groups,
    a1: impl std::string::ToString,
    a2: impl IntoIterator<Item = K>,
    a3: raftline::ServeOptions,
) -> Is<raftline::Result<std::net::SocketAddr>>
where
    K: AsRef<str>,
{
    <raftline::Groups>::serve_clients::<K>(a0, a1, a2, a3).exactly()
}

fn Groups_with_archive(a0: raftline::Groups, a1: raftline::Archive) -> Is<raftline::Groups> {
    <raftline::Groups>::with_archive(a0, a1).exactly()
}

fn Groups_max_open_databases(a0: raftline::Groups, a1: usize) -> Is<raftline::Groups> {
    <raftline::Groups>::max_open_databases(a0, a1).exactly()
}

fn Groups_sqlite<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::Kind<raftline::sqlite::Sqlite<M>>>
where
    M: raftline::sqlite::Queries,
{
    <raftline::Groups>::sqlite::<M>(a0, a1, a2).exactly()
}

fn Groups_redb<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::Kind<raftline::redb::Redb<M>>>
where
    M: raftline::redb::Queries,
{
    <raftline::Groups>::redb::<M>(a0, a1, a2).exactly()
}

fn Groups_database<D>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: D,
) -> Is<raftline::Kind<raftline::groups::Raw>>
where
    D: raftline::groups::SharedDatabase,
{
    <raftline::Groups>::database::<D>(a0, a1, a2).exactly()
}

fn Groups_erase_within(a0: raftline::Groups, a1: std::time::Duration) -> Is<raftline::Groups> {
    <raftline::Groups>::erase_within(a0, a1).exactly()
}

fn Groups_new<A>(
    a0: A,
    a1: slog::Logger,
    a2: raftline::Config,
) -> Is<raftline::Result<raftline::Groups>>
where
    A: std::net::ToSocketAddrs,
{
    <raftline::Groups>::new::<A>(a0, a1, a2).exactly()
}

fn Groups_mounted(
    a0: slog::Logger,
    a1: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Groups,
        raftline::pb::raft_server::RaftServer<raftline::transport::grpc::RaftService>,
    )>,
> {
    <raftline::Groups>::mounted(a0, a1).exactly()
}

fn Groups_with_transport(
    a0: std::sync::Arc<dyn raftline::transport::Transport>,
    a1: impl Into<String>,
    a2: slog::Logger,
    a3: raftline::Config,
) -> Is<raftline::Result<raftline::Groups>> {
    <raftline::Groups>::with_transport(a0, a1, a2, a3).exactly()
}

fn Groups_replicas(a0: raftline::Groups, a1: usize) -> Is<raftline::Groups> {
    <raftline::Groups>::replicas(a0, a1).exactly()
}

fn Groups_max_replicas(a0: raftline::Groups, a1: usize) -> Is<raftline::Groups> {
    <raftline::Groups>::max_replicas(a0, a1).exactly()
}

fn Groups_zone(a0: raftline::Groups, a1: &str) -> Is<raftline::Groups> {
    <raftline::Groups>::zone(a0, a1).exactly()
}

fn Groups_repair_after(a0: raftline::Groups, a1: std::time::Duration) -> Is<raftline::Groups> {
    <raftline::Groups>::repair_after(a0, a1).exactly()
}

fn Groups_with_checks(a0: raftline::Groups, a1: raftline::Checks) -> Is<raftline::Groups> {
    <raftline::Groups>::with_checks(a0, a1).exactly()
}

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

fn Groups_traits_2(it: raftline::service::Node) -> impl From<raftline::Groups> {
    it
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
