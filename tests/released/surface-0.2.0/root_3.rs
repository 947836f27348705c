//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn StorageError_StoreLost(it: raftline::StorageError) {
    if let raftline::StorageError::StoreLost { held: a0, compacted: a1, remedy: a2, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
        let _: Is<raftline::Index> = a1.exactly();
        let _: Is<&'static str> = a2.exactly();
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
    a1: raftline::Incarnation,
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

#[derive(Debug)]
struct Store_whole<This>(This);
impl<This> raftline::Store for Store_whole<This>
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
    fn apply<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Vec<u8>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn restore<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [u8],
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn capture<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<
        Box<dyn Future<Output = raftline::Result<raftline::Capture>> + Send + 'async_trait>,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn restore_from<'life0, 'life1, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 mut raftline::Snapshot,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn apply_commands<'life0, 'life1, 'life2, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [raftline::Command<'life2>],
    ) -> std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
        'life2: 'async_trait,
    {
        any()
    }
    fn apply_batch<'life0, 'life1, 'life2, 'async_trait>(
        self: &'life0 mut Self,
        _: &'life1 [raftline::Committed<'life2>],
    ) -> std::pin::Pin<Box<dyn Future<Output = Vec<raftline::Result<Vec<u8>>>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
        'life2: 'async_trait,
    {
        any()
    }
    fn applied(self: &Self) -> Option<raftline::Index> {
        any()
    }
    fn sync_through<'life0, 'async_trait>(
        self: &'life0 mut Self,
        _: raftline::Index,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<bool>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn restores_at_any_index(self: &Self) -> bool {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn repeats_are_equal(self: &Self) -> bool {
        any()
    }
    fn belongs_to<'life0, 'async_trait>(
        self: &'life0 mut Self,
        _: raftline::Incarnation,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn blocks(self: &Self) -> bool {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<()>
    where
        Self: Sized,
    {
        any()
    }
}

fn Store_traits_2<M, C>(it: raftline::typed::Machine<M, C>) -> impl raftline::Store
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    it
}

fn StoreState_match(it: raftline::StoreState) {
    match it {
        raftline::StoreState::Current { .. } => {}
        raftline::StoreState::Restoring { .. } => {}
        raftline::StoreState::Replaying { .. } => {}
        raftline::StoreState::Behind { .. } => {}
        raftline::StoreState::Hanging { .. } => {}
    }
}

fn StoreState_variants() {
    let _: raftline::StoreState = raftline::StoreState::Current;
    let _: raftline::StoreState = raftline::StoreState::Restoring;
    let _: raftline::StoreState = raftline::StoreState::Replaying;
    let _: raftline::StoreState = raftline::StoreState::Behind;
    let _: raftline::StoreState = raftline::StoreState::Hanging;
}

fn StoreState_traits(
    it: raftline::StoreState,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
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

fn Tls_new(
    a0: impl Into<std::path::PathBuf>,
    a1: impl Into<std::path::PathBuf>,
    a2: impl Into<std::path::PathBuf>,
) -> Is<raftline::Tls> {
    <raftline::Tls>::new(a0, a1, a2).exactly()
}

fn Tls_traits(
    it: raftline::Tls,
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

fn Tls_traits_2<'de>(it: raftline::Tls) -> impl serde::de::Deserialize<'de>
where
    raftline::Tls: Default,
{
    it
}

fn Tls_fields(it: raftline::Tls) {
    let _: Is<std::path::PathBuf> = it.cert.exactly();
    let _: Is<std::path::PathBuf> = it.key.exactly();
    let _: Is<std::path::PathBuf> = it.ca.exactly();
    let _: Is<bool> = it.allow_plain.exactly();
    let _: Is<std::collections::BTreeMap<raftline::NodeId, String>> = it.names.exactly();
    let _: Is<Vec<String>> = it.operators.exactly();
}

fn Versions_traits(
    it: raftline::Versions,
) -> impl Clone
+ Copy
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

fn Versions_fields(it: raftline::Versions) {
    let _: Is<u32> = it.used.exactly();
    let _: Is<Option<u32>> = it.allowed.exactly();
}

fn tracing_logger_call() -> Is<slog::Logger> {
    raftline::tracing_logger().exactly()
}
