//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Client_propose_many_is_send<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose_many(a0, a1))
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

fn Client_traits_2<M, C>(it: raftline::Client<M, C>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn Client_traits_3<M, C>(
    it: raftline::Client<M, C>,
) -> impl raftline::Locator<Handle = raftline::Client<M, C>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn ClientCall_name<'this>(a0: &'this raftline::ClientCall) -> Is<Option<&'this str>> {
    <raftline::ClientCall>::name(a0).exactly()
}

fn ClientCall_traits(
    it: raftline::ClientCall,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ClientCall_fields(it: raftline::ClientCall) {
    let _: Is<Option<std::sync::Arc<raftline::ClientIdentity>>> = it.identity.exactly();
    let _: Is<tonic::metadata::MetadataMap> = it.metadata.exactly();
    let _: Is<raftline::ClientOperation> = it.operation.exactly();
    let _: Is<Option<String>> = it.kind.exactly();
    let _: Is<Option<String>> = it.group.exactly();
}

fn ClientGroup_name<'this, T>(a0: &'this raftline::ClientGroup<T>) -> Is<&'this str> {
    <raftline::ClientGroup<T>>::name(a0).exactly()
}

fn ClientGroup_id<T>(a0: &raftline::ClientGroup<T>) -> Is<u64> {
    <raftline::ClientGroup<T>>::id(a0).exactly()
}

fn ClientGroup_cursor<T>(
    a0: &raftline::ClientGroup<T>,
    a1: raftline::Index,
) -> Is<raftline::Cursor> {
    <raftline::ClientGroup<T>>::cursor(a0, a1).exactly()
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

async fn ClientGroup_propose_indexed<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Command,
) -> Is<raftline::Result<(M::Reply, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose_indexed(a0, a1).await.exactly()
}

fn ClientGroup_propose_indexed_is_send<M>(a0: &raftline::ClientGroup<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose_indexed(a0, a1))
}

async fn ClientGroup_propose_many<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl IntoIterator<Item = M::Command>,
) -> Is<Vec<raftline::Result<M::Reply>>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose_many(a0, a1).await.exactly()
}

fn ClientGroup_propose_many_is_send<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose_many(a0, a1))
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

async fn ClientGroup_query_with<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Query,
    a2: raftline::Consistency,
) -> Is<raftline::Result<(M::Answer, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::query_with(a0, a1, a2).await.exactly()
}

fn ClientGroup_query_with_is_send<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Query,
    a2: raftline::Consistency,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::query_with(a0, a1, a2))
}

fn ClientGroup_changes<M, P>(
    a0: &raftline::ClientGroup<M>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<
        Item = raftline::Result<raftline::typed::Change<M>, raftline::ChangesError>,
    > + Send
    + Unpin
    + use<M, P>,
>
where
    M: raftline::typed::Queryable,
    P: Into<raftline::Cursor>,
{
    <raftline::ClientGroup<M>>::changes::<P>(a0, a1).exactly()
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

async fn ClientGroup_propose_indexed_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose_indexed(a0, a1).await.exactly()
}

fn ClientGroup_propose_indexed_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose_indexed(a0, a1))
}

async fn ClientGroup_propose_many_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>>>,
) -> Is<Vec<raftline::Result<Vec<u8>>>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose_many(a0, a1).await.exactly()
}

fn ClientGroup_propose_many_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>> + Send> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose_many(a0, a1))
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

async fn ClientGroup_query_with_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
    a2: raftline::Consistency,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::query_with(a0, a1, a2).await.exactly()
}

fn ClientGroup_query_with_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
    a2: raftline::Consistency,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::query_with(a0, a1, a2))
}

fn ClientGroup_changes_2<P>(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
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
    <raftline::ClientGroup<raftline::groups::Raw>>::changes::<P>(a0, a1).exactly()
}

fn ClientGroup_traits<T>(
    it: raftline::ClientGroup<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn ClientGroup_traits_2<M>(it: raftline::ClientGroup<M>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn ClientIdentity_traits(
    it: raftline::ClientIdentity,
) -> impl Clone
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

fn ClientIdentity_fields(it: raftline::ClientIdentity) {
    let _: Is<Vec<String>> = it.common_names.exactly();
    let _: Is<Vec<String>> = it.dns_names.exactly();
    let _: Is<Vec<String>> = it.ip_addresses.exactly();
    let _: Is<Vec<String>> = it.uris.exactly();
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
