//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Status_traits_2<'de>(it: raftline::Status) -> impl serde::de::Deserialize<'de>
where
    raftline::Status: Default,
{
    it
}

fn Status_fields(it: raftline::Status) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.cluster_id.exactly();
    let _: Is<raftline::Role> = it.role.exactly();
    let _: Is<raftline::NodeId> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<u64> = it.up_ms.exactly();
    let _: Is<u64> = it.leader_ms.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
    let _: Is<raftline::Index> = it.applied.exactly();
    let _: Is<raftline::StoreState> = it.store.exactly();
    let _: Is<u64> = it.store_ms.exactly();
    let _: Is<raftline::Index> = it.last_index.exactly();
    let _: Is<raftline::Index> = it.snapshot.exactly();
    let _: Is<Option<u8>> = it.receives_percent.exactly();
    let _: Is<Option<raftline::Level>> = it.leader_says.exactly();
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<u32> = it.program_version.exactly();
    let _: Is<bool> = it.uses_keys.exactly();
    let _: Is<u64> = it.departed.exactly();
    let _: Is<Vec<raftline::MemberStatus>> = it.members.exactly();
    let _: Is<u64> = it.refused_messages.exactly();
    let _: Is<String> = it.dropped_tail.exactly();
    let _: Is<bool> = it.disk_stalled.exactly();
    let _: Is<Option<u64>> = it.disk_free.exactly();
    let _: Is<bool> = it.disk_short.exactly();
    let _: Is<u64> = it.disk_lacks.exactly();
    let _: Is<bool> = it.removed.exactly();
    let _: Is<String> = it.certificate.exactly();
    let _: Is<bool> = it.plain_unneeded.exactly();
    let _: Is<String> = it.snapshot_failure.exactly();
    let _: Is<usize> = it.awaits_members.exactly();
    let _: Is<String> = it.elsewhere.exactly();
    let _: Is<String> = it.waiting.exactly();
    let _: Is<String> = it.health.exactly();
}

fn Status_literal() -> raftline::Status {
    raftline::Status {
        id: any(),
        cluster_id: any(),
        role: any(),
        leader_id: any(),
        leader_addr: any(),
        up_ms: any(),
        leader_ms: any(),
        term: any(),
        commit: any(),
        applied: any(),
        store: any(),
        store_ms: any(),
        last_index: any(),
        snapshot: any(),
        receives_percent: any(),
        leader_says: any(),
        protocol: any(),
        program_version: any(),
        uses_keys: any(),
        departed: any(),
        members: any(),
        refused_messages: any(),
        dropped_tail: any(),
        disk_stalled: any(),
        disk_free: any(),
        disk_short: any(),
        disk_lacks: any(),
        removed: any(),
        certificate: any(),
        plain_unneeded: any(),
        snapshot_failure: any(),
        awaits_members: any(),
        elsewhere: any(),
        waiting: any(),
        health: any(),
    }
}

fn StatusPage_new(a0: raftline::Mailbox) -> Is<raftline::StatusPage> {
    <raftline::StatusPage>::new(a0).exactly()
}

fn StatusPage_saying(
    a0: raftline::StatusPage,
    a1: impl Into<String>,
    a2: impl Into<String>,
) -> Is<raftline::StatusPage> {
    <raftline::StatusPage>::saying(a0, a1, a2).exactly()
}

async fn StatusPage_respond(a0: &raftline::StatusPage, a1: &str) -> Is<(&'static str, String)> {
    <raftline::StatusPage>::respond(a0, a1).await.exactly()
}

fn StatusPage_respond_is_send(a0: &raftline::StatusPage, a1: &str) {
    send(<raftline::StatusPage>::respond(a0, a1))
}

fn StatusPage_traits(
    it: raftline::StatusPage,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn StatusPage_traits_2<B>(
    it: raftline::StatusPage,
) -> impl tonic::codegen::Service<
    tonic::codegen::http::Request<B>,
    Response = tonic::codegen::http::Response<String>,
    Error = std::convert::Infallible,
    Future = std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        <raftline::StatusPage as tonic::codegen::Service<
                            tonic::codegen::http::Request<B>,
                        >>::Response,
                        std::convert::Infallible,
                    >,
                > + Send,
        >,
    >,
> {
    it
}

fn StorageError_Io(it: raftline::StorageError) {
    if let raftline::StorageError::Io { op: a0, path: a1, source: a2, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<std::path::PathBuf> = a1.exactly();
        let _: Is<std::io::Error> = a2.exactly();
    }
}

fn StorageError_Corrupt(it: raftline::StorageError) {
    if let raftline::StorageError::Corrupt {
        path: a0, offset: a1, reason: a2, remedy: a3, ..
    } = it
    {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<u64> = a1.exactly();
        let _: Is<String> = a2.exactly();
        let _: Is<&'static str> = a3.exactly();
    }
}

fn StorageError_StoreLost(it: raftline::StorageError) {
    if let raftline::StorageError::StoreLost { held: a0, compacted: a1, remedy: a2, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
        let _: Is<raftline::Index> = a1.exactly();
        let _: Is<&'static str> = a2.exactly();
    }
}

fn StorageError_Locked(it: raftline::StorageError) {
    if let raftline::StorageError::Locked { 0: a0, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
    }
}

fn StorageError_Foreign(it: raftline::StorageError) {
    if let raftline::StorageError::Foreign { path: a0, reason: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn StorageError_Contract(it: raftline::StorageError) {
    if let raftline::StorageError::Contract { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn StorageError_match(it: raftline::StorageError) {
    match it {
        raftline::StorageError::Io { .. } => {}
        raftline::StorageError::Corrupt { .. } => {}
        raftline::StorageError::StoreLost { .. } => {}
        raftline::StorageError::Locked { .. } => {}
        raftline::StorageError::Foreign { .. } => {}
        raftline::StorageError::Poisoned { .. } => {}
        raftline::StorageError::Contract { .. } => {}
        _ => {}
    }
}

fn StorageError_variants() {
    let _: raftline::StorageError =
        raftline::StorageError::Io { op: any(), path: any(), source: any() };
    let _: raftline::StorageError = raftline::StorageError::Corrupt {
        path: any(),
        offset: any(),
        reason: any(),
        remedy: any(),
    };
    let _: raftline::StorageError =
        raftline::StorageError::StoreLost { held: any(), compacted: any(), remedy: any() };
    let _: raftline::StorageError = raftline::StorageError::Locked(any());
    let _: raftline::StorageError = raftline::StorageError::Foreign { path: any(), reason: any() };
    let _: raftline::StorageError = raftline::StorageError::Poisoned;
    let _: raftline::StorageError = raftline::StorageError::Contract(any());
}

fn StorageError_traits(
    it: raftline::StorageError,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn Store_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::Store
where
    This: raftline::Store,
{
    it
}

fn Store_object<This>(it: &This) -> &dyn raftline::Store
where
    This: raftline::Store,
{
    it
}

fn Store_apply<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::apply(a0, a1).exactly()
}

fn Store_query<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::query(a0, a1).exactly()
}

fn Store_snapshot<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::snapshot(a0).exactly()
}

fn Store_restore<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [u8],
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::restore(a0, a1).exactly()
}

fn Store_capture<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<
    std::pin::Pin<
        Box<dyn Future<Output = raftline::Result<raftline::Capture>> + Send + 'async_trait>,
    >,
>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::capture(a0).exactly()
}

fn Store_restore_from<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 mut raftline::Snapshot,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::Store>::restore_from(a0, a1).exactly()
}

fn Store_digest<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<Output = raftline::Result<Option<raftline::DigestView>>>
                + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::digest(a0).exactly()
}

fn Store_holds_no_data<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<bool>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::holds_no_data(a0).exactly()
}

fn Store_replies_are_comparable<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::replies_are_comparable(a0).exactly()
}

fn Store_allows_split_entries<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::allows_split_entries(a0).exactly()
}

fn Store_apply_commands<'life0, 'life1, 'life2, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [raftline::Command<'life2>],
) -> Is<std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
    'life2: 'async_trait,
{
    <This as raftline::Store>::apply_commands(a0, a1).exactly()
}

fn Store_apply_batch<'life0, 'life1, 'life2, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: &'life1 [raftline::Committed<'life2>],
) -> Is<std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
    'life2: 'async_trait,
{
    <This as raftline::Store>::apply_batch(a0, a1).exactly()
}

fn Store_applied<This>(a0: &This) -> Is<Option<raftline::Index>>
where
    This: raftline::Store,
{
    <This as raftline::Store>::applied(a0).exactly()
}

fn Store_sync_through<'life0, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: raftline::Index,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<bool>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::sync_through(a0, a1).exactly()
}

fn Store_restores_at_any_index<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::restores_at_any_index(a0).exactly()
}

fn Store_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::remembers_answers(a0).exactly()
}

fn Store_repeats_are_equal<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::repeats_are_equal(a0).exactly()
}

fn Store_belongs_to<'life0, 'async_trait, This>(
    a0: &'life0 mut This,
    a1: raftline::engine::Incarnation,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>>
where
    This: raftline::Store,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::Store>::belongs_to(a0, a1).exactly()
}

fn Store_blocks<This>(a0: &This) -> Is<bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::blocks(a0).exactly()
}

fn Store_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::Store,
{
    <This as raftline::Store>::disk_path(a0).exactly()
}

fn Store_frees_space<This>(a0: &This) -> Is<fn(&[u8]) -> bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::frees_space(a0).exactly()
}

fn Store_check<This>(a0: &[u8]) -> Is<raftline::Result<()>>
where
    This: raftline::Store,
    This: Sized,
{
    <This as raftline::Store>::check(a0).exactly()
}

fn Store_check_snapshot<This>(a0: &mut raftline::Snapshot) -> Is<raftline::Result<()>>
where
    This: raftline::Store,
    This: Sized,
{
    <This as raftline::Store>::check_snapshot(a0).exactly()
}

#[derive(Debug)]
struct Store_required<This>(This);
impl<This> raftline::Store for Store_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn query<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
}
