//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Error_Rejected(it: raftline::Error) {
    if let raftline::Error::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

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
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn Error_traits_2(it: raftline::Error) -> impl From<raftline::StorageError> {
    it
}

fn Error_traits_3(it: raftline::Error) -> impl From<Box<bincode::ErrorKind>> {
    it
}

fn Error_traits_4(it: raftline::Error) -> impl From<String> {
    it
}

fn Error_traits_5(it: raftline::Error) -> impl for<'any> From<&'any str> {
    it
}

fn Error_traits_6(it: raftline::Error) -> impl From<std::io::Error> {
    it
}

fn Error_traits_7(it: raftline::Error) -> impl From<Box<dyn std::error::Error + Sync + Send>> {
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

fn Groups_sqlite<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::groups::Kind<raftline::sqlite::Sqlite<M>>>
where
    M: raftline::sqlite::Queries,
{
    <raftline::Groups>::sqlite::<M>(a0, a1, a2).exactly()
}

fn Groups_redb<M>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl Fn(&str) -> M + Send + Sync + 'static,
) -> Is<raftline::groups::Kind<raftline::redb::Redb<M>>>
where
    M: raftline::redb::Queries,
{
    <raftline::Groups>::redb::<M>(a0, a1, a2).exactly()
}

fn Groups_database<D>(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: D,
) -> Is<raftline::groups::Kind<raftline::groups::Raw>>
where
    D: raftline::groups::SharedDatabase,
{
    <raftline::Groups>::database::<D>(a0, a1, a2).exactly()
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
) -> Is<raftline::groups::Kind<M>>
where
    M: raftline::Queries,
{
    <raftline::Groups>::typed::<M>(a0, a1, a2).exactly()
}

fn Groups_stores(
    a0: &mut raftline::Groups,
    a1: &str,
    a2: impl raftline::groups::StoreFactory,
) -> Is<raftline::groups::Kind<raftline::groups::Raw>> {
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

fn HardState_traits(
    it: raftline::HardState,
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

fn HardState_fields(it: raftline::HardState) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::RaftId> = it.vote.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
}

fn HardState_literal() -> raftline::HardState {
    raftline::HardState { term: any(), vote: any(), commit: any() }
}
