//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn DurableStore_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_object<This>(it: &This) -> &dyn raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_mark<This>(
    a0: &This,
) -> Is<raftline::Result<Option<raftline::Mark>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::mark(a0).exactly()
}

fn DurableStore_apply<This>(
    a0: &mut This,
    a1: &[raftline::Command<'_>],
    a2: raftline::Mark,
) -> Is<raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::apply(a0, a1, a2).exactly()
}

fn DurableStore_query<This>(
    a0: &This,
    a1: &[u8],
) -> Is<raftline::Result<Vec<u8>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::query(a0, a1).exactly()
}

fn DurableStore_capture<This>(
    a0: &This,
) -> Is<raftline::Result<raftline::Capture, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::capture(a0).exactly()
}

fn DurableStore_restore<This>(
    a0: &mut This,
    a1: &mut raftline::Snapshot,
    a2: raftline::Mark,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::restore(a0, a1, a2).exactly()
}

fn DurableStore_sync_through<This>(
    a0: &mut This,
    a1: raftline::Mark,
) -> Is<raftline::Result<bool, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::sync_through(a0, a1).exactly()
}

fn DurableStore_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::remembers_answers(a0).exactly()
}

fn DurableStore_check<This>(a0: &[u8]) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::check(a0).exactly()
}

#[derive(Debug)]
struct DurableStore_required<This>(This);
impl<This> raftline::DurableStore for DurableStore_required<This>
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
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}

fn Entry_size(a0: &raftline::Entry) -> Is<usize> {
    <raftline::Entry>::size(a0).exactly()
}

fn Entry_traits(
    it: raftline::Entry,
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

fn Entry_traits_2(it: raftline::Entry) -> impl for<'any> From<&'any raft_rs::eraftpb::Entry> {
    it
}

fn Entry_traits_3(it: raft_rs::eraftpb::Entry) -> impl From<raftline::Entry> {
    it
}

fn Entry_fields(it: raftline::Entry) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::EntryKind> = it.kind.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
}

fn Entry_literal() -> raftline::Entry {
    raftline::Entry { term: any(), index: any(), kind: any(), data: any(), context: any() }
}

fn EntryKind_match(it: raftline::EntryKind) {
    match it {
        raftline::EntryKind::Normal { .. } => {}
        raftline::EntryKind::ConfChange { .. } => {}
        raftline::EntryKind::ConfChangeV2 { .. } => {}
    }
}

fn EntryKind_variants() {
    let _: raftline::EntryKind = raftline::EntryKind::Normal;
    let _: raftline::EntryKind = raftline::EntryKind::ConfChange;
    let _: raftline::EntryKind = raftline::EntryKind::ConfChangeV2;
}

fn EntryKind_traits(
    it: raftline::EntryKind,
) -> impl Clone
+ Copy
+ Default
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
        raftline::Error::Membership { .. } => {}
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
    let _: raftline::Error = raftline::Error::Membership(any());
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
