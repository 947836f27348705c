//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
    fn digest<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<
        Box<
            dyn Future<Output = raftline::Result<Option<raftline::DigestView>>>
                + Send
                + 'async_trait,
        >,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn holds_no_data<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<bool>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn replies_are_comparable(self: &Self) -> bool {
        any()
    }
    fn allows_split_entries(self: &Self) -> bool {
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
        _: raftline::engine::Incarnation,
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
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
        any()
    }
    fn frees_space(self: &Self) -> fn(&[u8]) -> bool {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<()>
    where
        Self: Sized,
    {
        any()
    }
    fn check_snapshot(_: &mut raftline::Snapshot) -> raftline::Result<()>
    where
        Self: Sized,
    {
        any()
    }
}

fn Store_traits<M, C>(it: raftline::typed::Machine<M, C>) -> impl raftline::Store
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    it
}

fn Store_traits_2(it: ()) -> impl raftline::Store {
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

fn StoreState_traits_2<'de>(it: raftline::StoreState) -> impl serde::de::Deserialize<'de> {
    it
}

fn Term_alias(it: Is<Box<raftline::Term>>) -> Is<Box<u64>> {
    it
}

fn Tls_from_secret(a0: raftline::Secret) -> Is<raftline::Tls> {
    <raftline::Tls>::from_secret(a0).exactly()
}

fn Tls_from_secret_file(a0: impl Into<std::path::PathBuf>) -> Is<raftline::Tls> {
    <raftline::Tls>::from_secret_file(a0).exactly()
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
    let _: Is<Option<std::path::PathBuf>> = it.client_ca.exactly();
    let _: Is<Option<raftline::Secret>> = it.secret.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.secret_file.exactly();
}

fn Token_SIZE() -> Is<usize> {
    const { <raftline::Token>::SIZE }.exactly()
}

fn Token_to_bytes(a0: raftline::Token) -> Is<[u8; 20]> {
    <raftline::Token>::to_bytes(a0).exactly()
}

fn Token_from_bytes(a0: [u8; 20]) -> Is<raftline::Token> {
    <raftline::Token>::from_bytes(a0).exactly()
}

fn Token_traits(
    it: raftline::Token,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ rusqlite::types::FromSql
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Token_traits_2<'de>(it: raftline::Token) -> impl serde::de::Deserialize<'de> {
    it
}

fn Token_traits_3(it: raftline::Token) -> impl std::str::FromStr<Err = raftline::Error> {
    it
}

fn Token_traits_4(it: String) -> impl From<raftline::Token> {
    it
}

fn Token_traits_5(it: raftline::Token) -> impl TryFrom<String, Error = raftline::Error> {
    it
}

fn TypedHandle_implies<This>(
    it: This,
) -> impl Clone + Send + Sync + 'static + raftline::TypedHandle + raftline::typed::TypedHandle
where
    This: raftline::TypedHandle,
{
    it
}

fn TypedHandle_State<This>(
    it: This::State,
) -> impl raftline::typed::Queryable<Command: Send, Reply: Send> + Sized
where
    This: raftline::TypedHandle,
{
    it
}

fn TypedHandle_with_timeout<This>(a0: &This, a1: std::time::Duration) -> Is<This>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::with_timeout(a0, a1).exactly()
}

fn TypedHandle_propose<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose(a0, a1).exactly()
}

fn TypedHandle_propose_once<This>(
    a0: &This,
    a1: impl AsRef<[u8]> + Send,
    a2: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_once(a0, a1, a2).exactly()
}

fn TypedHandle_propose_indexed<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command,
) -> Is<
    impl Future<
        Output = raftline::Result<(
            <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            raftline::Index,
        )>,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_indexed(a0, a1).exactly()
}

fn TypedHandle_propose_many<This>(
    a0: &This,
    a1: Vec<<<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Command>,
) -> Is<
    impl Future<
        Output = Vec<
            raftline::Result<
                <<This as raftline::TypedHandle>::State as raftline::typed::Replicated>::Reply,
            >,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::propose_many(a0, a1).exactly()
}

fn TypedHandle_query<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
) -> Is<
    impl Future<
        Output = raftline::Result<
            <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
        >,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::query(a0, a1).exactly()
}

fn TypedHandle_query_with<This>(
    a0: &This,
    a1: <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Query,
    a2: raftline::Consistency,
) -> Is<
    impl Future<
        Output = raftline::Result<(
            <<This as raftline::TypedHandle>::State as raftline::typed::Queryable>::Answer,
            raftline::Index,
        )>,
    > + Send,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::query_with(a0, a1, a2).exactly()
}

fn TypedHandle_cursor<This>(a0: &This, a1: raftline::Index) -> Is<raftline::Cursor>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::cursor(a0, a1).exactly()
}

fn TypedHandle_changes<This>(
    a0: &This,
    a1: impl Into<raftline::Cursor>,
) -> Is<
    futures::stream::BoxStream<
        'static,
        raftline::Result<raftline::typed::Change<This::State>, raftline::ChangesError>,
    >,
>
where
    This: raftline::TypedHandle,
{
    <This as raftline::TypedHandle>::changes(a0, a1).exactly()
}
