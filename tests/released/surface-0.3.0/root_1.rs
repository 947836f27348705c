//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Capture_traits_2(it: raftline::DigestView) -> impl From<raftline::Capture> {
    it
}

fn ChangesError_Missed(it: raftline::ChangesError) {
    if let raftline::ChangesError::Missed { 0: a0, .. } = it {
        let _: Is<raftline::Missed> = a0.exactly();
    }
}

fn ChangesError_Failed(it: raftline::ChangesError) {
    if let raftline::ChangesError::Failed { 0: a0, .. } = it {
        let _: Is<raftline::Error> = a0.exactly();
    }
}

fn ChangesError_match(it: raftline::ChangesError) {
    match it {
        raftline::ChangesError::Missed { .. } => {}
        raftline::ChangesError::Failed { .. } => {}
        _ => {}
    }
}

fn ChangesError_variants() {
    let _: raftline::ChangesError = raftline::ChangesError::Missed(any());
    let _: raftline::ChangesError = raftline::ChangesError::Failed(any());
}

fn ChangesError_traits(
    it: raftline::ChangesError,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn ChangesError_traits_2(it: raftline::ChangesError) -> impl From<raftline::Missed> {
    it
}

fn ChangesError_traits_3(it: raftline::ChangesError) -> impl From<raftline::Error> {
    it
}

fn Checks_compare_every(
    a0: raftline::Checks,
    a1: impl Into<Option<std::time::Duration>>,
) -> Is<raftline::Checks> {
    <raftline::Checks>::compare_every(a0, a1).exactly()
}

fn Checks_compare_rate(a0: raftline::Checks, a1: u64) -> Is<raftline::Checks> {
    <raftline::Checks>::compare_rate(a0, a1).exactly()
}

fn Checks_isolate_minority(a0: raftline::Checks, a1: bool) -> Is<raftline::Checks> {
    <raftline::Checks>::isolate_minority(a0, a1).exactly()
}

fn Checks_scrub_every(
    a0: raftline::Checks,
    a1: impl Into<Option<std::time::Duration>>,
) -> Is<raftline::Checks> {
    <raftline::Checks>::scrub_every(a0, a1).exactly()
}

fn Checks_scrub_rate(a0: raftline::Checks, a1: u64) -> Is<raftline::Checks> {
    <raftline::Checks>::scrub_rate(a0, a1).exactly()
}

fn Checks_traits(
    it: raftline::Checks,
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

fn Checks_traits_2<'de>(it: raftline::Checks) -> impl serde::de::Deserialize<'de>
where
    raftline::Checks: Default,
{
    it
}

fn Client_defaults<M>(
    it: Is<raftline::Client<M>>,
) -> Is<raftline::Client<M, raftline::typed::MessagePack>> {
    it
}

fn Client_kind<T>(
    a0: &raftline::Client<raftline::Groups>,
    a1: &str,
) -> Is<raftline::ClientKind<T>> {
    <raftline::Client<raftline::Groups>>::kind::<T>(a0, a1).exactly()
}

fn Client_new<M, C, A>(
    a0: impl IntoIterator<Item = A>,
    a1: Option<raftline::Tls>,
) -> Is<raftline::Result<raftline::Client<M, C>>>
where
    A: Into<String>,
{
    <raftline::Client<M, C>>::new::<A>(a0, a1).exactly()
}

fn Client_with_timeout<M, C>(
    a0: &raftline::Client<M, C>,
    a1: std::time::Duration,
) -> Is<raftline::Client<M, C>> {
    <raftline::Client<M, C>>::with_timeout(a0, a1).exactly()
}

fn Client_for_cluster<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl Into<String>,
) -> Is<raftline::Client<M, C>> {
    <raftline::Client<M, C>>::for_cluster(a0, a1).exactly()
}

async fn Client_members<M, C>(
    a0: &raftline::Client<M, C>,
) -> Is<raftline::Result<Vec<(raftline::NodeId, String)>>> {
    <raftline::Client<M, C>>::members(a0).await.exactly()
}

fn Client_members_is_send<M, C>(a0: &raftline::Client<M, C>)
where
    M: Send,
    C: Send,
{
    send(<raftline::Client<M, C>>::members(a0))
}

async fn Client_propose<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::propose(a0, a1).await.exactly()
}

fn Client_propose_is_send<M, C>(a0: &raftline::Client<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose(a0, a1))
}

async fn Client_propose_once<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::propose_once(a0, a1, a2).await.exactly()
}

fn Client_propose_once_is_send<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose_once(a0, a1, a2))
}

fn Client_last_index<M, C>(a0: &raftline::Client<M, C>) -> Is<raftline::Index>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::last_index(a0).exactly()
}

fn Client_changes<M, C, P>(
    a0: &raftline::Client<M, C>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<
        Item = raftline::Result<raftline::typed::Change<M>, raftline::ChangesError>,
    > + Send
    + Unpin
    + use<M, C, P>,
>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
    P: Into<raftline::Cursor>,
{
    <raftline::Client<M, C>>::changes::<P>(a0, a1).exactly()
}

async fn Client_query<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::query(a0, a1).await.exactly()
}

fn Client_query_is_send<M, C>(a0: &raftline::Client<M, C>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::query(a0, a1))
}

async fn Client_query_with<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Query,
    a2: raftline::Consistency,
) -> Is<raftline::Result<(M::Answer, raftline::Index)>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::query_with(a0, a1, a2).await.exactly()
}

fn Client_query_with_is_send<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Query,
    a2: raftline::Consistency,
) where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::query_with(a0, a1, a2))
}

fn Client_traits<M, C>(
    it: raftline::Client<M, C>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn ClientGroup_name<'this, T>(a0: &'this raftline::ClientGroup<T>) -> Is<&'this str> {
    <raftline::ClientGroup<T>>::name(a0).exactly()
}

fn ClientGroup_id<T>(a0: &raftline::ClientGroup<T>) -> Is<u64> {
    <raftline::ClientGroup<T>>::id(a0).exactly()
}

fn ClientGroup_with_timeout<T>(
    a0: &raftline::ClientGroup<T>,
    a1: std::time::Duration,
) -> Is<raftline::ClientGroup<T>> {
    <raftline::ClientGroup<T>>::with_timeout(a0, a1).exactly()
}

async fn ClientGroup_propose<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose(a0, a1).await.exactly()
}

fn ClientGroup_propose_is_send<M>(a0: &raftline::ClientGroup<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose(a0, a1))
}

async fn ClientGroup_propose_once<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose_once(a0, a1, a2).await.exactly()
}

fn ClientGroup_propose_once_is_send<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose_once(a0, a1, a2))
}

async fn ClientGroup_query<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::query(a0, a1).await.exactly()
}

fn ClientGroup_query_is_send<M>(a0: &raftline::ClientGroup<M>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::query(a0, a1))
}

async fn ClientGroup_propose_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose(a0, a1).await.exactly()
}

fn ClientGroup_propose_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose(a0, a1))
}

async fn ClientGroup_propose_once_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl AsRef<[u8]>,
    a2: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose_once(a0, a1, a2).await.exactly()
}

fn ClientGroup_propose_once_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl AsRef<[u8]> + Send,
    a2: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose_once(a0, a1, a2))
}

async fn ClientGroup_query_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::query(a0, a1).await.exactly()
}

fn ClientGroup_query_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::query(a0, a1))
}

fn ClientGroup_traits<T>(
    it: raftline::ClientGroup<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

async fn ClientKind_open<T>(
    a0: &raftline::ClientKind<T>,
    a1: &str,
) -> Is<raftline::Result<raftline::ClientGroup<T>>> {
    <raftline::ClientKind<T>>::open(a0, a1).await.exactly()
}

fn ClientKind_open_is_send<T>(a0: &raftline::ClientKind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::ClientKind<T>>::open(a0, a1))
}

async fn ClientKind_get<T>(
    a0: &raftline::ClientKind<T>,
    a1: &str,
) -> Is<raftline::Result<Option<raftline::ClientGroup<T>>>> {
    <raftline::ClientKind<T>>::get(a0, a1).await.exactly()
}

fn ClientKind_get_is_send<T>(a0: &raftline::ClientKind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::ClientKind<T>>::get(a0, a1))
}

async fn ClientKind_list<T>(a0: &raftline::ClientKind<T>) -> Is<raftline::Result<Vec<String>>> {
    <raftline::ClientKind<T>>::list(a0).await.exactly()
}

fn ClientKind_list_is_send<T>(a0: &raftline::ClientKind<T>)
where
    T: Send,
{
    send(<raftline::ClientKind<T>>::list(a0))
}

async fn ClientKind_delete<T>(a0: &raftline::ClientKind<T>, a1: &str) -> Is<raftline::Result<()>> {
    <raftline::ClientKind<T>>::delete(a0, a1).await.exactly()
}

fn ClientKind_delete_is_send<T>(a0: &raftline::ClientKind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::ClientKind<T>>::delete(a0, a1))
}

fn ClientKind_shards<T>(a0: &raftline::ClientKind<T>, a1: u32) -> Is<raftline::ClientShards<T>> {
    <raftline::ClientKind<T>>::shards(a0, a1).exactly()
}

fn ClientKind_traits<T>(
    it: raftline::ClientKind<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

async fn ClientShards_of<T>(
    a0: &raftline::ClientShards<T>,
    a1: impl AsRef<[u8]>,
) -> Is<raftline::Result<raftline::ClientGroup<T>>> {
    <raftline::ClientShards<T>>::of(a0, a1).await.exactly()
}

fn ClientShards_of_is_send<T>(a0: &raftline::ClientShards<T>, a1: impl AsRef<[u8]> + Send)
where
    T: Send,
{
    send(<raftline::ClientShards<T>>::of(a0, a1))
}

async fn ClientShards_shard<T>(
    a0: &raftline::ClientShards<T>,
    a1: u32,
) -> Is<raftline::Result<raftline::ClientGroup<T>>> {
    <raftline::ClientShards<T>>::shard(a0, a1).await.exactly()
}

fn ClientShards_shard_is_send<T>(a0: &raftline::ClientShards<T>, a1: u32)
where
    T: Send,
{
    send(<raftline::ClientShards<T>>::shard(a0, a1))
}

fn ClientShards_traits<T>(
    it: raftline::ClientShards<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Comparison_all_agree(a0: &raftline::Comparison) -> Is<bool> {
    <raftline::Comparison>::all_agree(a0).exactly()
}
