//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Store_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::Store,
{
    <This as raftline::Store>::disk_path(a0).exactly()
}

fn Store_check_snapshot<This>(a0: &mut raftline::Snapshot) -> Is<raftline::Result<()>>
where
    This: raftline::Store,
    This: Sized,
{
    <This as raftline::Store>::check_snapshot(a0).exactly()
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
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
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

fn Tls_fields(it: raftline::Tls) {
    let _: Is<std::path::PathBuf> = it.cert.exactly();
    let _: Is<std::path::PathBuf> = it.key.exactly();
    let _: Is<std::path::PathBuf> = it.ca.exactly();
    let _: Is<bool> = it.allow_plain.exactly();
    let _: Is<std::collections::BTreeMap<raftline::NodeId, String>> = it.names.exactly();
    let _: Is<Vec<String>> = it.operators.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.client_ca.exactly();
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
