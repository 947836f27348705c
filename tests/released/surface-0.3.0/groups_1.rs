//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Batch_new<'a>(
    a0: u64,
    a1: &'a [raftline::Command<'a>],
    a2: raftline::Mark,
) -> Is<raftline::groups::Batch<'a>> {
    <raftline::groups::Batch<'a>>::new(a0, a1, a2).exactly()
}

fn Batch_traits<'a>(
    it: raftline::groups::Batch<'a>,
) -> impl Clone
+ Copy
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Batch_fields<'a>(it: raftline::groups::Batch<'a>) {
    let _: Is<u64> = it.group.exactly();
    let _: Is<&'a [raftline::Command<'a>]> = it.commands.exactly();
    let _: Is<raftline::Mark> = it.mark.exactly();
}

fn Cluster_path(it: Is<raftline::groups::cluster::Cluster>) -> Is<raftline::groups::Cluster> {
    it
}

async fn Cluster_retry(
    a0: &raftline::groups::Cluster,
    a1: &str,
    a2: &[raftline::Index],
) -> Is<raftline::Result<Vec<raftline::NodeId>>> {
    <raftline::groups::Cluster>::retry(a0, a1, a2).await.exactly()
}

fn Cluster_retry_is_send(a0: &raftline::groups::Cluster, a1: &str, a2: &[raftline::Index]) {
    send(<raftline::groups::Cluster>::retry(a0, a1, a2))
}

async fn Cluster_force_remove(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::force_remove(a0, a1).await.exactly()
}

fn Cluster_force_remove_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::force_remove(a0, a1))
}

async fn Cluster_recover(
    a0: &raftline::groups::Cluster,
    a1: &str,
) -> Is<raftline::Result<Option<raftline::NodeId>>> {
    <raftline::groups::Cluster>::recover(a0, a1).await.exactly()
}

fn Cluster_recover_is_send(a0: &raftline::groups::Cluster, a1: &str) {
    send(<raftline::groups::Cluster>::recover(a0, a1))
}

async fn Cluster_nodes(
    a0: &raftline::groups::Cluster,
) -> Is<Vec<raftline::groups::cluster::NodeStatus>> {
    <raftline::groups::Cluster>::nodes(a0).await.exactly()
}

fn Cluster_nodes_is_send(a0: &raftline::groups::Cluster) {
    send(<raftline::groups::Cluster>::nodes(a0))
}

async fn Cluster_groups(
    a0: &raftline::groups::Cluster,
    a1: raftline::groups::cluster::Selection,
    a2: &str,
    a3: usize,
) -> Is<Vec<raftline::groups::cluster::GroupStatus>> {
    <raftline::groups::Cluster>::groups(a0, a1, a2, a3).await.exactly()
}

fn Cluster_groups_is_send(
    a0: &raftline::groups::Cluster,
    a1: raftline::groups::cluster::Selection,
    a2: &str,
    a3: usize,
) {
    send(<raftline::groups::Cluster>::groups(a0, a1, a2, a3))
}

async fn Cluster_group(
    a0: &raftline::groups::Cluster,
    a1: &str,
) -> Is<raftline::Result<raftline::groups::cluster::GroupStatus>> {
    <raftline::groups::Cluster>::group(a0, a1).await.exactly()
}

fn Cluster_group_is_send(a0: &raftline::groups::Cluster, a1: &str) {
    send(<raftline::groups::Cluster>::group(a0, a1))
}

async fn Cluster_plan(
    a0: &raftline::groups::Cluster,
) -> Is<raftline::Result<raftline::groups::cluster::Plan>> {
    <raftline::groups::Cluster>::plan(a0).await.exactly()
}

fn Cluster_plan_is_send(a0: &raftline::groups::Cluster) {
    send(<raftline::groups::Cluster>::plan(a0))
}

fn Cluster_with_timeout(
    a0: &raftline::groups::Cluster,
    a1: std::time::Duration,
) -> Is<raftline::groups::Cluster> {
    <raftline::groups::Cluster>::with_timeout(a0, a1).exactly()
}

async fn Cluster_drain(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::drain(a0, a1).await.exactly()
}

fn Cluster_drain_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::drain(a0, a1))
}

async fn Cluster_undrain(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::undrain(a0, a1).await.exactly()
}

fn Cluster_undrain_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::undrain(a0, a1))
}

async fn Cluster_set_replicas(
    a0: &raftline::groups::Cluster,
    a1: &str,
    a2: u32,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::set_replicas(a0, a1, a2).await.exactly()
}

fn Cluster_set_replicas_is_send(a0: &raftline::groups::Cluster, a1: &str, a2: u32) {
    send(<raftline::groups::Cluster>::set_replicas(a0, a1, a2))
}

async fn Cluster_move_replica(
    a0: &raftline::groups::Cluster,
    a1: &str,
    a2: raftline::NodeId,
    a3: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::move_replica(a0, a1, a2, a3).await.exactly()
}

fn Cluster_move_replica_is_send(
    a0: &raftline::groups::Cluster,
    a1: &str,
    a2: raftline::NodeId,
    a3: raftline::NodeId,
) {
    send(<raftline::groups::Cluster>::move_replica(a0, a1, a2, a3))
}

async fn Cluster_prefer_leader(
    a0: &raftline::groups::Cluster,
    a1: &str,
    a2: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::prefer_leader(a0, a1, a2).await.exactly()
}

fn Cluster_prefer_leader_is_send(a0: &raftline::groups::Cluster, a1: &str, a2: raftline::NodeId) {
    send(<raftline::groups::Cluster>::prefer_leader(a0, a1, a2))
}

async fn Cluster_unpin(a0: &raftline::groups::Cluster, a1: &str) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::unpin(a0, a1).await.exactly()
}

fn Cluster_unpin_is_send(a0: &raftline::groups::Cluster, a1: &str) {
    send(<raftline::groups::Cluster>::unpin(a0, a1))
}

fn Cluster_traits(
    it: raftline::groups::Cluster,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Group_name<'this, T>(a0: &'this raftline::groups::Group<T>) -> Is<&'this str> {
    <raftline::groups::Group<T>>::name(a0).exactly()
}

fn Group_id<T>(a0: &raftline::groups::Group<T>) -> Is<u64> {
    <raftline::groups::Group<T>>::id(a0).exactly()
}

fn Group_with_timeout<T>(
    a0: &raftline::groups::Group<T>,
    a1: std::time::Duration,
) -> Is<raftline::groups::Group<T>> {
    <raftline::groups::Group<T>>::with_timeout(a0, a1).exactly()
}

fn Group_mailbox<T>(a0: &raftline::groups::Group<T>) -> Is<raftline::Result<raftline::Mailbox>> {
    <raftline::groups::Group<T>>::mailbox(a0).exactly()
}

async fn Group_propose<M>(
    a0: &raftline::groups::Group<M>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::groups::Group<M>>::propose(a0, a1).await.exactly()
}

fn Group_propose_is_send<M>(a0: &raftline::groups::Group<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::groups::Group<M>>::propose(a0, a1))
}

async fn Group_propose_once<M>(
    a0: &raftline::groups::Group<M>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::groups::Group<M>>::propose_once(a0, a1, a2).await.exactly()
}

fn Group_propose_once_is_send<M>(
    a0: &raftline::groups::Group<M>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::groups::Group<M>>::propose_once(a0, a1, a2))
}

async fn Group_query<M>(
    a0: &raftline::groups::Group<M>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
{
    <raftline::groups::Group<M>>::query(a0, a1).await.exactly()
}

fn Group_query_is_send<M>(a0: &raftline::groups::Group<M>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::groups::Group<M>>::query(a0, a1))
}

fn Group_local<M>(
    a0: &raftline::groups::Group<M>,
) -> Is<raftline::Result<raftline::typed::Handle<M>>>
where
    M: raftline::typed::Queryable,
{
    <raftline::groups::Group<M>>::local(a0).exactly()
}

async fn Group_propose_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::groups::Group<raftline::groups::Raw>>::propose(a0, a1).await.exactly()
}

fn Group_propose_is_send_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::groups::Group<raftline::groups::Raw>>::propose(a0, a1))
}

async fn Group_propose_once_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl AsRef<[u8]>,
    a2: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::groups::Group<raftline::groups::Raw>>::propose_once(a0, a1, a2).await.exactly()
}

fn Group_propose_once_is_send_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl AsRef<[u8]> + Send,
    a2: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::groups::Group<raftline::groups::Raw>>::propose_once(a0, a1, a2))
}

async fn Group_query_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::groups::Group<raftline::groups::Raw>>::query(a0, a1).await.exactly()
}

fn Group_query_is_send_2(
    a0: &raftline::groups::Group<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::groups::Group<raftline::groups::Raw>>::query(a0, a1))
}

fn Group_traits<T>(
    it: raftline::groups::Group<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

async fn Kind_create_from<T>(
    a0: &raftline::groups::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::groups::Group<T>>> {
    <raftline::groups::Kind<T>>::create_from(a0, a1, a2).await.exactly()
}

fn Kind_create_from_is_send<T>(
    a0: &raftline::groups::Kind<T>,
    a1: &str,
    a2: impl AsRef<std::path::Path> + Send,
) where
    T: Send,
{
    send(<raftline::groups::Kind<T>>::create_from(a0, a1, a2))
}

fn Kind_with_timeout<T>(
    a0: &raftline::groups::Kind<T>,
    a1: std::time::Duration,
) -> Is<raftline::groups::Kind<T>> {
    <raftline::groups::Kind<T>>::with_timeout(a0, a1).exactly()
}

async fn Kind_open<T>(
    a0: &raftline::groups::Kind<T>,
    a1: &str,
) -> Is<raftline::Result<raftline::groups::Group<T>>> {
    <raftline::groups::Kind<T>>::open(a0, a1).await.exactly()
}

fn Kind_open_is_send<T>(a0: &raftline::groups::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::groups::Kind<T>>::open(a0, a1))
}

async fn Kind_get<T>(
    a0: &raftline::groups::Kind<T>,
    a1: &str,
) -> Is<raftline::Result<Option<raftline::groups::Group<T>>>> {
    <raftline::groups::Kind<T>>::get(a0, a1).await.exactly()
}

fn Kind_get_is_send<T>(a0: &raftline::groups::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::groups::Kind<T>>::get(a0, a1))
}

async fn Kind_list<T>(a0: &raftline::groups::Kind<T>) -> Is<raftline::Result<Vec<String>>> {
    <raftline::groups::Kind<T>>::list(a0).await.exactly()
}

fn Kind_list_is_send<T>(a0: &raftline::groups::Kind<T>)
where
    T: Send,
{
    send(<raftline::groups::Kind<T>>::list(a0))
}

async fn Kind_delete<T>(a0: &raftline::groups::Kind<T>, a1: &str) -> Is<raftline::Result<()>> {
    <raftline::groups::Kind<T>>::delete(a0, a1).await.exactly()
}

fn Kind_delete_is_send<T>(a0: &raftline::groups::Kind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::groups::Kind<T>>::delete(a0, a1))
}

fn Kind_shards<T>(a0: &raftline::groups::Kind<T>, a1: u32) -> Is<raftline::groups::Shards<T>> {
    <raftline::groups::Kind<T>>::shards(a0, a1).exactly()
}

fn Kind_traits<T>(
    it: raftline::groups::Kind<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Raw_match(it: raftline::groups::Raw) {
    match it {}
}

fn Raw_traits(
    it: raftline::groups::Raw,
) -> impl Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe
{
    it
}

fn Replica_name<'this>(a0: &'this raftline::groups::Replica) -> Is<&'this str> {
    <raftline::groups::Replica>::name(a0).exactly()
}

fn Replica_id(a0: &raftline::groups::Replica) -> Is<u64> {
    <raftline::groups::Replica>::id(a0).exactly()
}

fn Replica_dir<'this>(a0: &'this raftline::groups::Replica) -> Is<&'this std::path::Path> {
    <raftline::groups::Replica>::dir(a0).exactly()
}

fn Replica_traits(
    it: raftline::groups::Replica,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Replies_alias(
    it: Is<Box<raftline::groups::Replies>>,
) -> Is<Box<Vec<raftline::Result<Vec<u8>, String>>>> {
    it
}

async fn Shards_of<T>(
    a0: &raftline::groups::Shards<T>,
    a1: impl AsRef<[u8]>,
) -> Is<raftline::Result<raftline::groups::Group<T>>> {
    <raftline::groups::Shards<T>>::of(a0, a1).await.exactly()
}

fn Shards_of_is_send<T>(a0: &raftline::groups::Shards<T>, a1: impl AsRef<[u8]> + Send)
where
    T: Send,
{
    send(<raftline::groups::Shards<T>>::of(a0, a1))
}

async fn Shards_shard<T>(
    a0: &raftline::groups::Shards<T>,
    a1: u32,
) -> Is<raftline::Result<raftline::groups::Group<T>>> {
    <raftline::groups::Shards<T>>::shard(a0, a1).await.exactly()
}

fn Shards_shard_is_send<T>(a0: &raftline::groups::Shards<T>, a1: u32)
where
    T: Send,
{
    send(<raftline::groups::Shards<T>>::shard(a0, a1))
}
