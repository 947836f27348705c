//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Cluster_new<S>(
    a0: u64,
    a1: raftline::Config,
    a2: impl Fn(raftline::NodeId) -> S + Send + Sync + 'static,
) -> Is<raftline::testing::cluster::Cluster<S>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::new(a0, a1, a2).exactly()
}

fn Cluster_with_logger<S>(
    a0: raftline::testing::cluster::Cluster<S>,
    a1: slog::Logger,
) -> Is<raftline::testing::cluster::Cluster<S>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::with_logger(a0, a1).exactly()
}

async fn Cluster_start<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: u64,
) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::start(a0, a1).await.exactly()
}

fn Cluster_start_is_send<S>(a0: &mut raftline::testing::cluster::Cluster<S>, a1: u64)
where
    S: raftline::Store + Send,
{
    send(<raftline::testing::cluster::Cluster<S>>::start(a0, a1))
}

fn Cluster_add<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::add(a0, a1).exactly()
}

fn Cluster_restart<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::restart(a0, a1).exactly()
}

fn Cluster_wipe<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::wipe(a0, a1).exactly()
}

async fn Cluster_crash<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::crash(a0, a1).await.exactly()
}

fn Cluster_crash_is_send<S>(a0: &mut raftline::testing::cluster::Cluster<S>, a1: raftline::NodeId)
where
    S: raftline::Store + Send,
{
    send(<raftline::testing::cluster::Cluster<S>>::crash(a0, a1))
}

async fn Cluster_stop<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::stop(a0, a1).await.exactly()
}

fn Cluster_stop_is_send<S>(a0: &mut raftline::testing::cluster::Cluster<S>, a1: raftline::NodeId)
where
    S: raftline::Store + Send,
{
    send(<raftline::testing::cluster::Cluster<S>>::stop(a0, a1))
}

async fn Cluster_ended<S>(
    a0: &mut raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::ended(a0, a1).await.exactly()
}

fn Cluster_ended_is_send<S>(a0: &mut raftline::testing::cluster::Cluster<S>, a1: raftline::NodeId)
where
    S: raftline::Store + Send,
{
    send(<raftline::testing::cluster::Cluster<S>>::ended(a0, a1))
}

fn Cluster_mailbox<S>(
    a0: &raftline::testing::cluster::Cluster<S>,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Mailbox>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::mailbox(a0, a1).exactly()
}

fn Cluster_running<S>(a0: &raftline::testing::cluster::Cluster<S>) -> Is<Vec<raftline::NodeId>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::running(a0).exactly()
}

async fn Cluster_leader<S>(
    a0: &raftline::testing::cluster::Cluster<S>,
) -> Is<raftline::Result<raftline::NodeId>>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::leader(a0).await.exactly()
}

fn Cluster_leader_is_send<S>(a0: &raftline::testing::cluster::Cluster<S>)
where
    S: raftline::Store + Send,
{
    send(<raftline::testing::cluster::Cluster<S>>::leader(a0))
}

fn Cluster_partition<S>(
    a0: &raftline::testing::cluster::Cluster<S>,
    a1: &[&[raftline::NodeId]],
) -> Is<()>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::partition(a0, a1).exactly()
}

fn Cluster_heal<S>(a0: &raftline::testing::cluster::Cluster<S>) -> Is<()>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::heal(a0).exactly()
}

fn Cluster_network<'this, S>(
    a0: &'this raftline::testing::cluster::Cluster<S>,
) -> Is<&'this raftline::transport::memory::MemoryNetwork>
where
    S: raftline::Store,
{
    <raftline::testing::cluster::Cluster<S>>::network(a0).exactly()
}

fn Cluster_traits<S>(
    it: raftline::testing::cluster::Cluster<S>,
) -> impl Send + Sync + Unpin + std::fmt::Debug
where
    S: raftline::Store,
{
    it
}

fn addr_call(a0: raftline::NodeId) -> Is<String> {
    raftline::testing::cluster::addr(a0).exactly()
}
