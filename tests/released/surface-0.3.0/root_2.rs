//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Comparison_traits(
    it: raftline::Comparison,
) -> impl Clone
+ Default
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

fn Comparison_fields(it: raftline::Comparison) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.groups.exactly();
    let _: Is<Vec<(raftline::NodeId, raftline::LeftOut)>> = it.left_out.exactly();
}

fn Context_token(a0: &raftline::Context) -> Is<raftline::Token> {
    <raftline::Context>::token(a0).exactly()
}

fn Context_seed(a0: &raftline::Context) -> Is<u64> {
    <raftline::Context>::seed(a0).exactly()
}

fn Cursor_SIZE() -> Is<usize> {
    const { <raftline::Cursor>::SIZE }.exactly()
}

fn Cursor_index(a0: raftline::Cursor) -> Is<raftline::Index> {
    <raftline::Cursor>::index(a0).exactly()
}

fn Cursor_to_bytes(a0: raftline::Cursor) -> Is<[u8; 20]> {
    <raftline::Cursor>::to_bytes(a0).exactly()
}

fn Cursor_from_bytes(a0: [u8; 20]) -> Is<raftline::Cursor> {
    <raftline::Cursor>::from_bytes(a0).exactly()
}

fn Cursor_traits(
    it: raftline::Cursor,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Cursor_traits_2<'de>(it: raftline::Cursor) -> impl serde::de::Deserialize<'de> {
    it
}

fn Cursor_traits_3(it: raftline::Cursor) -> impl From<u64> {
    it
}

fn Cursor_traits_4(it: raftline::Cursor) -> impl std::str::FromStr<Err = raftline::Error> {
    it
}

fn Cursor_traits_5(it: String) -> impl From<raftline::Cursor> {
    it
}

fn Cursor_traits_6(it: raftline::Cursor) -> impl TryFrom<String, Error = raftline::Error> {
    it
}

fn Difference_is_in_minority(a0: &raftline::Difference, a1: raftline::NodeId) -> Is<bool> {
    <raftline::Difference>::is_in_minority(a0, a1).exactly()
}

fn Difference_traits(
    it: raftline::Difference,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Difference_fields(it: raftline::Difference) {
    let _: Is<raftline::Index> = it.since.exactly();
    let _: Is<bool> = it.in_replies.exactly();
    let _: Is<raftline::Index> = it.equal_at.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.majority.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.others.exactly();
}

fn DigestView_new(
    a0: impl FnOnce(&mut raftline::StateHasher<'_>) -> raftline::Result<(), raftline::BoxError>
    + Send
    + 'static,
) -> Is<raftline::DigestView> {
    <raftline::DigestView>::new(a0).exactly()
}

fn DigestView_compute(a0: raftline::DigestView) -> Is<raftline::Result<u64, raftline::BoxError>> {
    <raftline::DigestView>::compute(a0).exactly()
}

fn DigestView_traits(it: raftline::DigestView) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Durable_reader<T, C>(
    a0: &raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>,
) -> Is<raftline::typed::Reader<raftline::redb::Redb<T>, C>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>::reader(a0).exactly()
}

fn Durable_answering_queries<T, C>(
    a0: raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>,
) -> Is<raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    T: raftline::redb::Queries,
{
    <raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>::answering_queries(
        a0,
    )
    .exactly()
}

fn Durable_reader_2<T, C>(
    a0: &raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>,
) -> Is<raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>::reader(a0)
        .exactly()
}

fn Durable_answering_queries_2<T, C>(
    a0: raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>,
) -> Is<raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    T: raftline::sqlite::Queries,
{
    <raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>::answering_queries(a0).exactly()
}

fn DurableStore_digest<This>(
    a0: &This,
) -> Is<raftline::Result<Option<raftline::DigestView>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::digest(a0).exactly()
}

fn DurableStore_replies_are_comparable<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::replies_are_comparable(a0).exactly()
}

fn DurableStore_allows_split_entries<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::allows_split_entries(a0).exactly()
}

fn DurableStore_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::disk_path(a0).exactly()
}

fn DurableStore_check_snapshot<This>(
    a0: &mut raftline::Snapshot,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::check_snapshot(a0).exactly()
}

#[derive(Debug)]
struct DurableStore_whole<This>(This);
impl<This> raftline::DurableStore for DurableStore_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn sync_through(
        self: &mut Self,
        _: raftline::Mark,
    ) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn digest(self: &Self) -> raftline::Result<Option<raftline::DigestView>, raftline::BoxError> {
        any()
    }
    fn replies_are_comparable(self: &Self) -> bool {
        any()
    }
    fn allows_split_entries(self: &Self) -> bool {
        any()
    }
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
    fn check_snapshot(_: &mut raftline::Snapshot) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}

fn DurableStore_traits<T, C>(
    it: raftline::typed::Database<raftline::redb::Redb<T>, C>,
) -> impl raftline::DurableStore
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    it
}

fn DurableStore_traits_2<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl raftline::DurableStore
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    it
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

fn Error_reject(a0: impl std::fmt::Display) -> Is<raftline::Error> {
    <raftline::Error>::reject(a0).exactly()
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
