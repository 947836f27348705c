//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Error_Invalid(it: raftline::Error) {
    if let raftline::Error::Invalid { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Fatal(it: raftline::Error) {
    if let raftline::Error::Fatal { 0: a0, .. } = it {
        let _: Is<Box<dyn std::error::Error + Send + Sync>> = a0.exactly();
    }
}

fn Error_NotLeader(it: raftline::Error) {
    if let raftline::Error::NotLeader { leader: a0, .. } = it {
        let _: Is<Option<raftline::Leader>> = a0.exactly();
    }
}

fn Error_NotReady(it: raftline::Error) {
    if let raftline::Error::NotReady { reason: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Overloaded(it: raftline::Error) {
    if let raftline::Error::Overloaded { what: a0, bound: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<u64> = a1.exactly();
    }
}

fn Error_TooLarge(it: raftline::Error) {
    if let raftline::Error::TooLarge { size: a0, limit: a1, .. } = it {
        let _: Is<u64> = a0.exactly();
        let _: Is<u64> = a1.exactly();
    }
}

fn Error_DiskFull(it: raftline::Error) {
    if let raftline::Error::DiskFull { node: a0, free: a1, reserve: a2, .. } = it {
        let _: Is<raftline::NodeId> = a0.exactly();
        let _: Is<u64> = a1.exactly();
        let _: Is<u64> = a2.exactly();
    }
}

fn Error_Unknown(it: raftline::Error) {
    if let raftline::Error::Unknown { reason: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Membership(it: raftline::Error) {
    if let raftline::Error::Membership { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_NoSuchGroup(it: raftline::Error) {
    if let raftline::Error::NoSuchGroup { name: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_NotHere(it: raftline::Error) {
    if let raftline::Error::NotHere { name: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Removed(it: raftline::Error) {
    if let raftline::Error::Removed { node: a0, .. } = it {
        let _: Is<raftline::NodeId> = a0.exactly();
    }
}

fn Error_WrongCluster(it: raftline::Error) {
    if let raftline::Error::WrongCluster { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_ClusterExists(it: raftline::Error) {
    if let raftline::Error::ClusterExists { addr: a0, cluster: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<raftline::ClusterId> = a1.exactly();
    }
}

fn Error_Config(it: raftline::Error) {
    if let raftline::Error::Config { field: a0, reason: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_Listen(it: raftline::Error) {
    if let raftline::Error::Listen { addr: a0, hint: a1, source: a2, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<&'static str> = a1.exactly();
        let _: Is<std::io::Error> = a2.exactly();
    }
}

fn Error_DataDir(it: raftline::Error) {
    if let raftline::Error::DataDir { dir: a0, reason: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_Storage(it: raftline::Error) {
    if let raftline::Error::Storage { 0: a0, .. } = it {
        let _: Is<raftline::StorageError> = a0.exactly();
    }
}

fn Error_Unreachable(it: raftline::Error) {
    if let raftline::Error::Unreachable { addr: a0, reason: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_StoreFailed(it: raftline::Error) {
    if let raftline::Error::StoreFailed { index: a0, reason: a1, remedy: a2, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
        let _: Is<String> = a1.exactly();
        let _: Is<&'static str> = a2.exactly();
    }
}

fn Error_Internal(it: raftline::Error) {
    if let raftline::Error::Internal { part: a0, reason: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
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

fn Error_http_status(a0: &raftline::Error) -> Is<u16> {
    <raftline::Error>::http_status(a0).exactly()
}

fn Error_grpc_code(a0: &raftline::Error) -> Is<tonic::Code> {
    <raftline::Error>::grpc_code(a0).exactly()
}

fn Error_rejected(a0: impl Into<String>) -> Is<raftline::Error> {
    <raftline::Error>::rejected(a0).exactly()
}

fn Error_reject(a0: impl std::fmt::Display) -> Is<raftline::Error> {
    <raftline::Error>::reject(a0).exactly()
}

fn Error_fatal(a0: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Is<raftline::Error> {
    <raftline::Error>::fatal(a0).exactly()
}

fn Error_outcome(a0: &raftline::Error) -> Is<raftline::Outcome> {
    <raftline::Error>::outcome(a0).exactly()
}

fn Error_outcome_unknown(a0: &raftline::Error) -> Is<bool> {
    <raftline::Error>::outcome_unknown(a0).exactly()
}

fn Error_is_retryable(a0: &raftline::Error) -> Is<bool> {
    <raftline::Error>::is_retryable(a0).exactly()
}

fn Error_leader<'this>(a0: &'this raftline::Error) -> Is<Option<&'this raftline::Leader>> {
    <raftline::Error>::leader(a0).exactly()
}

fn Error_traits(
    it: raftline::Error,
) -> impl Send
+ Sync
+ Unpin
+ axum::response::IntoResponse
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display {
    it
}

fn Error_traits_2(it: raftline::Error) -> impl From<String> {
    it
}

fn Error_traits_3(it: raftline::Error) -> impl for<'any> From<&'any str> {
    it
}

fn Error_traits_4(it: raftline::Error) -> impl From<std::io::Error> {
    it
}

fn Error_traits_5(it: raftline::Error) -> impl From<Box<dyn std::error::Error + Sync + Send>> {
    it
}

fn Error_traits_6(it: raftline::Error) -> impl From<raftline::StorageError> {
    it
}

fn Error_traits_7(it: raftline::Error) -> impl From<Box<bincode::ErrorKind>> {
    it
}

fn Error_traits_8(it: raftline::Error) -> impl From<redb::Error> {
    it
}

fn Error_traits_9(it: raftline::Error) -> impl From<redb::StorageError> {
    it
}

fn Error_traits_10(it: raftline::Error) -> impl From<redb::TableError> {
    it
}

fn Error_traits_11(it: raftline::Error) -> impl From<redb::CursorError> {
    it
}

fn Error_traits_12(it: raftline::Error) -> impl From<rusqlite::Error> {
    it
}

fn Error_traits_13(it: raftline::Error) -> impl From<raftline::OutOfSpace> {
    it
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
