//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_whole<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
    const REFUSES_REUSED_KEYS: bool = loop {};
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
    fn frees_space(_: &Self::Command) -> bool {
        any()
    }
    fn next_wake(self: &Self) -> Option<std::time::SystemTime> {
        any()
    }
    fn wake(self: &mut Self, _: &raftline::Context) -> Option<Self::Reply> {
        any()
    }
    fn view(self: &Self) -> Option<Self> {
        any()
    }
    fn feed_digest(
        self: &Self,
        _: &mut raftline::StateHasher<'_>,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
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

fn Store_frees_space<This>(a0: &This) -> Is<fn(&[u8]) -> bool>
where
    This: raftline::Store,
{
    <This as raftline::Store>::frees_space(a0).exactly()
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

fn Tls_from_secret(a0: raftline::Secret) -> Is<raftline::Tls> {
    <raftline::Tls>::from_secret(a0).exactly()
}

fn Tls_from_secret_file(a0: impl Into<std::path::PathBuf>) -> Is<raftline::Tls> {
    <raftline::Tls>::from_secret_file(a0).exactly()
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

async fn import_call<S>(a0: &S, a1: impl AsRef<std::path::Path>) -> Is<raftline::Result<()>>
where
    S: raftline::Store,
{
    raftline::import::<S>(a0, a1).await.exactly()
}

fn import_call_is_send<S>(a0: &S, a1: impl AsRef<std::path::Path> + Send)
where
    S: raftline::Store + Send,
{
    send(raftline::import::<S>(a0, a1))
}
