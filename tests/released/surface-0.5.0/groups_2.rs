//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct SharedDatabase_required<This>(This);
impl<This> raftline::groups::SharedDatabase for SharedDatabase_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self, _: u64) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &Self,
        _: &[raftline::groups::Batch<'_>],
    ) -> raftline::Result<Vec<raftline::groups::Replies>, raftline::BoxError> {
        any()
    }
    fn sync(self: &Self) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: u64, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self, _: u64) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &Self,
        _: u64,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn remove(self: &Self, _: u64) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
}

#[derive(Debug)]
struct SharedDatabase_whole<This>(This);
impl<This> raftline::groups::SharedDatabase for SharedDatabase_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self, _: u64) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &Self,
        _: &[raftline::groups::Batch<'_>],
    ) -> raftline::Result<Vec<raftline::groups::Replies>, raftline::BoxError> {
        any()
    }
    fn sync(self: &Self) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: u64, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self, _: u64) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &Self,
        _: u64,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn remove(self: &Self, _: u64) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn digest(
        self: &Self,
        _: u64,
    ) -> raftline::Result<Option<raftline::DigestView>, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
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
    fn frees_space(_: &[u8]) -> bool
    where
        Self: Sized,
    {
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

fn Stats_replicas(a0: &raftline::groups::Stats) -> Is<u64> {
    <raftline::groups::Stats>::replicas(a0).exactly()
}

fn Stats_awake(a0: &raftline::groups::Stats) -> Is<u64> {
    <raftline::groups::Stats>::awake(a0).exactly()
}

fn Stats_log_bytes(a0: &raftline::groups::Stats) -> Is<u64> {
    <raftline::groups::Stats>::log_bytes(a0).exactly()
}

fn Stats_live_log_bytes(a0: &raftline::groups::Stats) -> Is<u64> {
    <raftline::groups::Stats>::live_log_bytes(a0).exactly()
}

fn Stats_carried_bytes(a0: &raftline::groups::Stats) -> Is<u64> {
    <raftline::groups::Stats>::carried_bytes(a0).exactly()
}

fn Stats_traits(it: raftline::groups::Stats) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn StoreFactory_implies<This>(
    it: This,
) -> impl Send + Sync + 'static + raftline::groups::StoreFactory
where
    This: raftline::groups::StoreFactory,
{
    it
}

fn StoreFactory_object<This>(it: &This) -> &dyn raftline::groups::StoreFactory<Store = This::Store>
where
    This: raftline::groups::StoreFactory,
{
    it
}

fn StoreFactory_Store<This>(it: This::Store) -> impl raftline::Store + Sized
where
    This: raftline::groups::StoreFactory,
{
    it
}

fn StoreFactory_open<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 raftline::groups::Replica,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<This::Store>> + Send + 'async_trait>>>
where
    This: raftline::groups::StoreFactory,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::groups::StoreFactory>::open(a0, a1).exactly()
}

fn StoreFactory_delete<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 raftline::groups::Replica,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>>
where
    This: raftline::groups::StoreFactory,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::groups::StoreFactory>::delete(a0, a1).exactly()
}

#[derive(Debug)]
struct StoreFactory_required<This, Store>(This, fn() -> Store);
impl<This, Store> raftline::groups::StoreFactory for StoreFactory_required<This, Store>
where
    This: Send + Sync + 'static + Sized,
    Store: raftline::Store + Sized,
    Self: Send + Sync + 'static,
{
    type Store = Store;
    fn open<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 raftline::groups::Replica,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Self::Store>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
}

#[derive(Debug)]
struct StoreFactory_whole<This, Store>(This, fn() -> Store);
impl<This, Store> raftline::groups::StoreFactory for StoreFactory_whole<This, Store>
where
    This: Send + Sync + 'static + Sized,
    Store: raftline::Store + Sized,
    Self: Send + Sync + 'static,
{
    type Store = Store;
    fn open<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 raftline::groups::Replica,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<Self::Store>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn delete<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 raftline::groups::Replica,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::Result<()>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
}

fn read_backup_call<T>(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<(T, raftline::groups::Origin)>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
{
    raftline::groups::read_backup::<T>(a0).exactly()
}

fn read_backup_with_codec_call<T, C>(
    a0: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<(T, raftline::groups::Origin)>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
    C: raftline::typed::Codec,
{
    raftline::groups::read_backup_with_codec::<T, C>(a0).exactly()
}
