//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Shards_traits<T>(
    it: raftline::groups::Shards<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn SharedDatabase_implies<This>(
    it: This,
) -> impl Send + Sync + 'static + raftline::groups::SharedDatabase
where
    This: raftline::groups::SharedDatabase,
{
    it
}

fn SharedDatabase_object<This>(it: &This) -> &dyn raftline::groups::SharedDatabase
where
    This: raftline::groups::SharedDatabase,
{
    it
}

fn SharedDatabase_mark<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<Option<raftline::Mark>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::mark(a0, a1).exactly()
}

fn SharedDatabase_apply<This>(
    a0: &This,
    a1: &[raftline::groups::Batch<'_>],
) -> Is<raftline::Result<Vec<raftline::groups::Replies>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::apply(a0, a1).exactly()
}

fn SharedDatabase_sync<This>(a0: &This) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::sync(a0).exactly()
}

fn SharedDatabase_query<This>(
    a0: &This,
    a1: u64,
    a2: &[u8],
) -> Is<raftline::Result<Vec<u8>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::query(a0, a1, a2).exactly()
}

fn SharedDatabase_capture<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<raftline::Capture, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::capture(a0, a1).exactly()
}

fn SharedDatabase_restore<This>(
    a0: &This,
    a1: u64,
    a2: &mut raftline::Snapshot,
    a3: raftline::Mark,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::restore(a0, a1, a2, a3).exactly()
}

fn SharedDatabase_remove<This>(a0: &This, a1: u64) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::remove(a0, a1).exactly()
}

fn SharedDatabase_digest<This>(
    a0: &This,
    a1: u64,
) -> Is<raftline::Result<Option<raftline::DigestView>, raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::digest(a0, a1).exactly()
}

fn SharedDatabase_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::remembers_answers(a0).exactly()
}

fn SharedDatabase_replies_are_comparable<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::replies_are_comparable(a0).exactly()
}

fn SharedDatabase_allows_split_entries<This>(a0: &This) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::allows_split_entries(a0).exactly()
}

fn SharedDatabase_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::groups::SharedDatabase,
{
    <This as raftline::groups::SharedDatabase>::disk_path(a0).exactly()
}

fn SharedDatabase_check<This>(a0: &[u8]) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::check(a0).exactly()
}

fn SharedDatabase_check_snapshot<This>(
    a0: &mut raftline::Snapshot,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::check_snapshot(a0).exactly()
}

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
