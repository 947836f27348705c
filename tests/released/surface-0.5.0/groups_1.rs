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

async fn Cluster_may_stop(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::may_stop(a0, a1).await.exactly()
}

fn Cluster_may_stop_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::may_stop(a0, a1))
}

async fn Cluster_may_restart(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::may_restart(a0, a1).await.exactly()
}

fn Cluster_may_restart_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::may_restart(a0, a1))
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

fn Leadership_group<'this, T>(
    a0: &'this raftline::groups::Leadership<T>,
) -> Is<&'this raftline::Group<T>> {
    <raftline::groups::Leadership<T>>::group(a0).exactly()
}

fn Leadership_term<T>(a0: &raftline::groups::Leadership<T>) -> Is<raftline::Term> {
    <raftline::groups::Leadership<T>>::term(a0).exactly()
}

async fn Leadership_changed<T>(
    a0: &raftline::groups::Leadership<T>,
    a1: raftline::Index,
) -> Is<()> {
    <raftline::groups::Leadership<T>>::changed(a0, a1).await.exactly()
}

fn Leadership_changed_is_send<T>(a0: &raftline::groups::Leadership<T>, a1: raftline::Index)
where
    T: Send,
{
    send(<raftline::groups::Leadership<T>>::changed(a0, a1))
}

fn Leadership_traits<T>(
    it: raftline::groups::Leadership<T>,
) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Origin_assign_keys(
    a0: raftline::groups::Origin,
    a1: impl FnMut(&[u8]) -> Option<String>,
) -> Is<raftline::groups::Origin> {
    <raftline::groups::Origin>::assign_keys(a0, a1).exactly()
}

fn Origin_traits(
    it: raftline::groups::Origin,
) -> impl Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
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

fn SharedDatabase_implies<This>(
    it: This,
) -> impl Send + Sync + 'static + raftline::groups::SharedDatabase
where
    This: raftline::groups::SharedDatabase,
{
    it
}

fn SharedDatabase_object<This>(it: &This) -> &dyn raftline::groups::SharedDatabase
where
    This: raftline::groups::SharedDatabase,
{
    it
}

fn SharedDatabase_mark<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<Option<raftline::Mark>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::mark(a0, a1).exactly()
}

fn SharedDatabase_apply<This>(
    a0: &This,
    a1: &[raftline::groups::Batch<'_>],
) -> Is<raftline::Result<Vec<raftline::groups::Replies>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::apply(a0, a1).exactly()
}

fn SharedDatabase_sync<This>(a0: &This) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::sync(a0).exactly()
}

fn SharedDatabase_query<This>(
    a0: &This,
    a1: u64,
    a2: &[u8],
) -> Is<raftline::Result<Vec<u8>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::query(a0, a1, a2).exactly()
}

fn SharedDatabase_capture<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<raftline::Capture, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::capture(a0, a1).exactly()
}

fn SharedDatabase_restore<This>(
    a0: &This,
    a1: u64,
    a2: &mut raftline::Snapshot,
    a3: raftline::Mark,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::restore(a0, a1, a2, a3).exactly()
}

fn SharedDatabase_remove<This>(a0: &This, a1: u64) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::remove(a0, a1).exactly()
}

fn SharedDatabase_digest<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<Option<raftline::DigestView>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::digest(a0, a1).exactly()
}

fn SharedDatabase_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::remembers_answers(a0).exactly()
}

fn SharedDatabase_replies_are_comparable<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::replies_are_comparable(a0).exactly()
}

fn SharedDatabase_allows_split_entries<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::allows_split_entries(a0).exactly()
}

fn SharedDatabase_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::disk_path(a0).exactly()
}

fn SharedDatabase_frees_space<This>(a0: &[u8]) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::frees_space(a0).exactly()
}

fn SharedDatabase_check<This>(a0: &[u8]) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::check(a0).exactly()
}

fn SharedDatabase_check_snapshot<This>(
    a0: &mut raftline::Snapshot,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::check_snapshot(a0).exactly()
}
