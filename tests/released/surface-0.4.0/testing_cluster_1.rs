//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Cluster_defaults<S>(
    it: Is<raftline::testing::cluster::Cluster<S>>,
) -> Is<raftline::testing::cluster::Cluster<S, raftline::Mailbox>> {
    it
}

fn Cluster_groups<H>(
    a0: u64,
    a1: raftline::Config,
    a2: impl Fn(raftline::NodeId, raftline::Groups) -> (raftline::Groups, H) + Send + Sync + 'static,
) -> Is<raftline::testing::cluster::Cluster<raftline::Groups, H>> {
    <raftline::testing::cluster::Cluster<raftline::Groups, H>>::groups(a0, a1, a2).exactly()
}

async fn Cluster_group_leader<H>(
    a0: &raftline::testing::cluster::Cluster<raftline::Groups, H>,
    a1: &str,
) -> Is<raftline::Result<raftline::NodeId>> {
    <raftline::testing::cluster::Cluster<raftline::Groups, H>>::group_leader(a0, a1).await.exactly()
}

fn Cluster_group_leader_is_send<H>(
    a0: &raftline::testing::cluster::Cluster<raftline::Groups, H>,
    a1: &str,
) where
    H: Send + Sync,
{
    send(<raftline::testing::cluster::Cluster<raftline::Groups, H>>::group_leader(a0, a1))
}

fn Cluster_typed<M>(
    a0: u64,
    a1: raftline::Config,
    a2: impl Fn(raftline::NodeId) -> M + Send + Sync + 'static,
) -> Is<raftline::testing::cluster::Cluster<raftline::typed::Machine<M>, raftline::Handle<M>>>
where
    M: raftline::StateMachine,
{
    <raftline::testing::cluster::Cluster<raftline::typed::Machine<M>, raftline::Handle<M>>>::typed(
        a0, a1, a2,
    )
    .exactly()
}

fn Cluster_sqlite<M>(
    a0: u64,
    a1: raftline::Config,
    a2: impl Fn(raftline::NodeId) -> M + Send + Sync + 'static,
) -> Is<
    raftline::testing::cluster::Cluster<
        raftline::sqlite::Store<M>,
        raftline::Handle<raftline::sqlite::Sqlite<M>>,
    >,
>
where
    M: raftline::sqlite::StateMachine,
{
    <raftline::testing::cluster::Cluster<
        raftline::sqlite::Store<M>,
        raftline::Handle<raftline::sqlite::Sqlite<M>>,
    >>::sqlite(a0, a1, a2)
    .exactly()
}

fn Cluster_redb<M>(
    a0: u64,
    a1: raftline::Config,
    a2: impl Fn(raftline::NodeId) -> M + Send + Sync + 'static,
) -> Is<
    raftline::testing::cluster::Cluster<
        raftline::redb::Store<M>,
        raftline::Handle<raftline::redb::Redb<M>>,
    >,
>
where
    M: raftline::redb::StateMachine,
{
    <raftline::testing::cluster::Cluster<
        raftline::redb::Store<M>,
        raftline::Handle<raftline::redb::Redb<M>>,
    >>::redb(a0, a1, a2)
    .exactly()
}

fn Cluster_with_archive<S, H>(
    a0: raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::Archive,
    a2: impl Fn(&std::path::Path) -> raftline::Result<S> + Send + Sync + 'static,
) -> Is<raftline::testing::cluster::Cluster<S, H>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S, H>>::with_archive(a0, a1, a2).exactly()
}

fn Cluster_with_logger<S, H>(
    a0: raftline::testing::cluster::Cluster<S, H>,
    a1: slog::Logger,
) -> Is<raftline::testing::cluster::Cluster<S, H>> {
    <raftline::testing::cluster::Cluster<S, H>>::with_logger(a0, a1).exactly()
}

fn Cluster_with_checks<S, H>(
    a0: raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::Checks,
) -> Is<raftline::testing::cluster::Cluster<S, H>> {
    <raftline::testing::cluster::Cluster<S, H>>::with_checks(a0, a1).exactly()
}

fn Cluster_with_setup<S, H>(
    a0: raftline::testing::cluster::Cluster<S, H>,
    a1: impl Fn(raftline::NodeId, &H) -> raftline::Result<()> + Send + Sync + 'static,
) -> Is<raftline::testing::cluster::Cluster<S, H>> {
    <raftline::testing::cluster::Cluster<S, H>>::with_setup(a0, a1).exactly()
}

fn Cluster_on_disk<S, H>(
    a0: raftline::testing::cluster::Cluster<S, H>,
) -> Is<raftline::testing::cluster::Cluster<S, H>> {
    <raftline::testing::cluster::Cluster<S, H>>::on_disk(a0).exactly()
}

fn Cluster_config_mut<'this, S, H>(
    a0: &'this mut raftline::testing::cluster::Cluster<S, H>,
) -> Is<&'this mut raftline::Config> {
    <raftline::testing::cluster::Cluster<S, H>>::config_mut(a0).exactly()
}

async fn Cluster_start<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: u64,
) -> Is<raftline::Result<()>> {
    <raftline::testing::cluster::Cluster<S, H>>::start(a0, a1).await.exactly()
}

fn Cluster_start_is_send<S, H>(a0: &mut raftline::testing::cluster::Cluster<S, H>, a1: u64)
where
    S: Send + Sync,
    H: Send + Sync,
{
    send(<raftline::testing::cluster::Cluster<S, H>>::start(a0, a1))
}

fn Cluster_add<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>> {
    <raftline::testing::cluster::Cluster<S, H>>::add(a0, a1).exactly()
}

fn Cluster_restart<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>> {
    <raftline::testing::cluster::Cluster<S, H>>::restart(a0, a1).exactly()
}

fn Cluster_wipe<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::testing::cluster::Cluster<S, H>>::wipe(a0, a1).exactly()
}

async fn Cluster_crash<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::testing::cluster::Cluster<S, H>>::crash(a0, a1).await.exactly()
}

fn Cluster_crash_is_send<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) where
    S: Send,
    H: Send,
{
    send(<raftline::testing::cluster::Cluster<S, H>>::crash(a0, a1))
}

async fn Cluster_stop<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::testing::cluster::Cluster<S, H>>::stop(a0, a1).await.exactly()
}

fn Cluster_stop_is_send<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) where
    S: Send,
    H: Send,
{
    send(<raftline::testing::cluster::Cluster<S, H>>::stop(a0, a1))
}

async fn Cluster_ended<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::testing::cluster::Cluster<S, H>>::ended(a0, a1).await.exactly()
}

fn Cluster_ended_is_send<S, H>(
    a0: &mut raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) where
    S: Send,
    H: Send,
{
    send(<raftline::testing::cluster::Cluster<S, H>>::ended(a0, a1))
}

fn Cluster_mailbox<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>> {
    <raftline::testing::cluster::Cluster<S, H>>::mailbox(a0, a1).exactly()
}

fn Cluster_handle<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<H>>
where
    H: Clone,
{
    <raftline::testing::cluster::Cluster<S, H>>::handle(a0, a1).exactly()
}

fn Cluster_dir<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
    a1: raftline::NodeId,
) -> Is<Option<std::path::PathBuf>> {
    <raftline::testing::cluster::Cluster<S, H>>::dir(a0, a1).exactly()
}

fn Cluster_running<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
) -> Is<Vec<raftline::NodeId>> {
    <raftline::testing::cluster::Cluster<S, H>>::running(a0).exactly()
}

async fn Cluster_leader<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
) -> Is<raftline::Result<raftline::NodeId>> {
    <raftline::testing::cluster::Cluster<S, H>>::leader(a0).await.exactly()
}

fn Cluster_leader_is_send<S, H>(a0: &raftline::testing::cluster::Cluster<S, H>)
where
    S: Send + Sync,
    H: Send + Sync,
{
    send(<raftline::testing::cluster::Cluster<S, H>>::leader(a0))
}

fn Cluster_partition<S, H>(
    a0: &raftline::testing::cluster::Cluster<S, H>,
    a1: &[&[raftline::NodeId]],
) -> Is<()> {
    <raftline::testing::cluster::Cluster<S, H>>::partition(a0, a1).exactly()
}

fn Cluster_heal<S, H>(a0: &raftline::testing::cluster::Cluster<S, H>) -> Is<()> {
    <raftline::testing::cluster::Cluster<S, H>>::heal(a0).exactly()
}

fn Cluster_network<'this, S, H>(
    a0: &'this raftline::testing::cluster::Cluster<S, H>,
) -> Is<&'this raftline::transport::memory::MemoryNetwork> {
    <raftline::testing::cluster::Cluster<S, H>>::network(a0).exactly()
}

fn Cluster_traits<S, H>(it: raftline::testing::cluster::Cluster<S, H>) -> impl Send
where
    H: Send,
{
    it
}

fn Cluster_traits_2<S, H>(it: raftline::testing::cluster::Cluster<S, H>) -> impl Sync
where
    H: Sync,
{
    it
}

fn Cluster_traits_3<S, H>(
    it: raftline::testing::cluster::Cluster<S, H>,
) -> impl Unpin + std::fmt::Debug {
    it
}
