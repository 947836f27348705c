//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn ClientOperation_traits(
    it: raftline::ClientOperation,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ClientShards_traits_2<M>(
    it: raftline::ClientShards<M>,
) -> impl raftline::Locator<Handle = raftline::ClientGroup<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn Comparison_fields(it: raftline::Comparison) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.groups.exactly();
    let _: Is<Vec<(raftline::NodeId, raftline::LeftOut)>> = it.left_out.exactly();
    let _: Is<bool> = it.is_partial.exactly();
}

fn Context_with_group(a0: raftline::Context, a1: u64) -> Is<raftline::Context> {
    <raftline::Context>::with_group(a0, a1).exactly()
}

fn Context_group(a0: &raftline::Context) -> Is<u64> {
    <raftline::Context>::group(a0).exactly()
}

fn Context_next_probe(
    a0: &raftline::Context,
    a1: std::time::SystemTime,
) -> Is<Option<std::time::SystemTime>> {
    <raftline::Context>::next_probe(a0, a1).exactly()
}

fn Context_outage_since(
    a0: &raftline::Context,
    a1: std::time::SystemTime,
) -> Is<std::time::Duration> {
    <raftline::Context>::outage_since(a0, a1).exactly()
}

fn Difference_traits_2<'de>(it: raftline::Difference) -> impl serde::de::Deserialize<'de>
where
    raftline::Difference: Default,
{
    it
}

fn Difference_fields(it: raftline::Difference) {
    let _: Is<raftline::Index> = it.since.exactly();
    let _: Is<bool> = it.in_replies.exactly();
    let _: Is<raftline::Index> = it.equal_at.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.majority.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.others.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.copies.exactly();
}

fn Error_PermissionDenied(it: raftline::Error) {
    if let raftline::Error::PermissionDenied { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_match(it: raftline::Error) {
    match it {
        raftline::Error::Rejected { .. } => {}
        raftline::Error::Invalid { .. } => {}
        raftline::Error::Fatal { .. } => {}
        raftline::Error::NotLeader { .. } => {}
        raftline::Error::NoLeader { .. } => {}
        raftline::Error::NotReady { .. } => {}
        raftline::Error::Dropped { .. } => {}
        raftline::Error::Overloaded { .. } => {}
        raftline::Error::TooLarge { .. } => {}
        raftline::Error::DiskFull { .. } => {}
        raftline::Error::ShuttingDown { .. } => {}
        raftline::Error::Timeout { .. } => {}
        raftline::Error::Unknown { .. } => {}
        raftline::Error::ReplyLost { .. } => {}
        raftline::Error::Reentrant { .. } => {}
        raftline::Error::Membership { .. } => {}
        raftline::Error::NoSuchGroup { .. } => {}
        raftline::Error::NotHere { .. } => {}
        raftline::Error::Removed { .. } => {}
        raftline::Error::WrongCluster { .. } => {}
        raftline::Error::ClusterExists { .. } => {}
        raftline::Error::Config { .. } => {}
        raftline::Error::Listen { .. } => {}
        raftline::Error::DataDir { .. } => {}
        raftline::Error::Storage { .. } => {}
        raftline::Error::Unreachable { .. } => {}
        raftline::Error::StoreFailed { .. } => {}
        raftline::Error::Internal { .. } => {}
        raftline::Error::PermissionDenied { .. } => {}
        _ => {}
    }
}

fn Error_variants() {
    let _: raftline::Error = raftline::Error::Rejected(any());
    let _: raftline::Error = raftline::Error::Invalid(any());
    let _: raftline::Error = raftline::Error::Fatal(any());
    let _: raftline::Error = raftline::Error::NotLeader { leader: any() };
    let _: raftline::Error = raftline::Error::NoLeader;
    let _: raftline::Error = raftline::Error::NotReady { reason: any() };
    let _: raftline::Error = raftline::Error::Dropped;
    let _: raftline::Error = raftline::Error::Overloaded { what: any(), bound: any() };
    let _: raftline::Error = raftline::Error::TooLarge { size: any(), limit: any() };
    let _: raftline::Error = raftline::Error::DiskFull { node: any(), free: any(), reserve: any() };
    let _: raftline::Error = raftline::Error::ShuttingDown;
    let _: raftline::Error = raftline::Error::Timeout;
    let _: raftline::Error = raftline::Error::Unknown { reason: any() };
    let _: raftline::Error = raftline::Error::ReplyLost;
    let _: raftline::Error = raftline::Error::Reentrant;
    let _: raftline::Error = raftline::Error::Membership(any());
    let _: raftline::Error = raftline::Error::NoSuchGroup { name: any() };
    let _: raftline::Error = raftline::Error::NotHere { name: any() };
    let _: raftline::Error = raftline::Error::Removed { node: any() };
    let _: raftline::Error = raftline::Error::WrongCluster(any());
    let _: raftline::Error = raftline::Error::ClusterExists { addr: any(), cluster: any() };
    let _: raftline::Error = raftline::Error::Config { field: any(), reason: any() };
    let _: raftline::Error = raftline::Error::Listen { addr: any(), hint: any(), source: any() };
    let _: raftline::Error = raftline::Error::DataDir { dir: any(), reason: any() };
    let _: raftline::Error = raftline::Error::Storage(any());
    let _: raftline::Error = raftline::Error::Unreachable { addr: any(), reason: any() };
    let _: raftline::Error =
        raftline::Error::StoreFailed { index: any(), reason: any(), remedy: any() };
    let _: raftline::Error = raftline::Error::Internal { part: any(), reason: any() };
    let _: raftline::Error = raftline::Error::PermissionDenied(any());
}

fn Finding_traits(
    it: raftline::Finding,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Finding_fields(it: raftline::Finding) {
    let _: Is<raftline::Cause> = it.cause.exactly();
    let _: Is<raftline::NodeId> = it.node.exactly();
    let _: Is<String> = it.what.exactly();
    let _: Is<String> = it.remedy.exactly();
}

fn Group_path<T>(it: Is<raftline::groups::Group<T>>) -> Is<raftline::Group<T>> {
    it
}

fn Group_name<'this, T>(a0: &'this raftline::Group<T>) -> Is<&'this str> {
    <raftline::Group<T>>::name(a0).exactly()
}

fn Group_id<T>(a0: &raftline::Group<T>) -> Is<u64> {
    <raftline::Group<T>>::id(a0).exactly()
}

fn Group_cursor<T>(a0: &raftline::Group<T>, a1: raftline::Index) -> Is<raftline::Cursor> {
    <raftline::Group<T>>::cursor(a0, a1).exactly()
}

fn Group_with_timeout<T>(
    a0: &raftline::Group<T>,
    a1: std::time::Duration,
) -> Is<raftline::Group<T>> {
    <raftline::Group<T>>::with_timeout(a0, a1).exactly()
}

fn Group_mailbox<T>(a0: &raftline::Group<T>) -> Is<raftline::Result<raftline::Mailbox>> {
    <raftline::Group<T>>::mailbox(a0).exactly()
}

async fn Group_propose<M>(a0: &raftline::Group<M>, a1: M::Command) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::propose(a0, a1).await.exactly()
}

fn Group_propose_is_send<M>(a0: &raftline::Group<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::propose(a0, a1))
}

async fn Group_propose_indexed<M>(
    a0: &raftline::Group<M>,
    a1: M::Command,
) -> Is<raftline::Result<(M::Reply, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::propose_indexed(a0, a1).await.exactly()
}

fn Group_propose_indexed_is_send<M>(a0: &raftline::Group<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::propose_indexed(a0, a1))
}

async fn Group_propose_many<M>(
    a0: &raftline::Group<M>,
    a1: impl IntoIterator<Item = M::Command>,
) -> Is<Vec<raftline::Result<M::Reply>>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::propose_many(a0, a1).await.exactly()
}

fn Group_propose_many_is_send<M>(
    a0: &raftline::Group<M>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::propose_many(a0, a1))
}

async fn Group_propose_once<M>(
    a0: &raftline::Group<M>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::propose_once(a0, a1, a2).await.exactly()
}

fn Group_propose_once_is_send<M>(
    a0: &raftline::Group<M>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::propose_once(a0, a1, a2))
}

async fn Group_query<M>(a0: &raftline::Group<M>, a1: M::Query) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::query(a0, a1).await.exactly()
}

fn Group_query_is_send<M>(a0: &raftline::Group<M>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::query(a0, a1))
}

async fn Group_query_with<M>(
    a0: &raftline::Group<M>,
    a1: M::Query,
    a2: raftline::Consistency,
) -> Is<raftline::Result<(M::Answer, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::query_with(a0, a1, a2).await.exactly()
}

fn Group_query_with_is_send<M>(a0: &raftline::Group<M>, a1: M::Query, a2: raftline::Consistency)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::Group<M>>::query_with(a0, a1, a2))
}

fn Group_changes<M, P>(
    a0: &raftline::Group<M>,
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
    <raftline::Group<M>>::changes::<P>(a0, a1).exactly()
}

fn Group_local<M>(a0: &raftline::Group<M>) -> Is<raftline::Result<raftline::Handle<M>>>
where
    M: raftline::typed::Queryable,
{
    <raftline::Group<M>>::local(a0).exactly()
}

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
