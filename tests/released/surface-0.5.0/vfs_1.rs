//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn MemVfs_fork(a0: &raftline::vfs::MemVfs) -> Is<raftline::vfs::MemVfs> {
    <raftline::vfs::MemVfs>::fork(a0).exactly()
}

fn MemVfs_traits(
    it: raftline::vfs::MemVfs,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ raftline::vfs::Vfs
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn OpenMode_match(it: raftline::vfs::OpenMode) {
    match it {
        raftline::vfs::OpenMode::Read { .. } => {}
        raftline::vfs::OpenMode::Write { .. } => {}
        raftline::vfs::OpenMode::Create { .. } => {}
    }
}

fn OpenMode_variants() {
    let _: raftline::vfs::OpenMode = raftline::vfs::OpenMode::Read;
    let _: raftline::vfs::OpenMode = raftline::vfs::OpenMode::Write;
    let _: raftline::vfs::OpenMode = raftline::vfs::OpenMode::Create;
}

fn OpenMode_traits(
    it: raftline::vfs::OpenMode,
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

fn RealVfs_traits(
    it: raftline::vfs::RealVfs,
) -> impl Clone
+ Copy
+ Default
+ Send
+ Sync
+ Unpin
+ raftline::vfs::Vfs
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn RealVfs_literal() -> raftline::vfs::RealVfs {
    raftline::vfs::RealVfs
}

fn Vfs_implies<This>(it: This) -> impl std::fmt::Debug + Send + Sync + 'static + raftline::vfs::Vfs
where
    This: raftline::vfs::Vfs,
{
    it
}

fn Vfs_object<This>(it: &This) -> &dyn raftline::vfs::Vfs
where
    This: raftline::vfs::Vfs,
{
    it
}

fn Vfs_create_dir_all<This>(a0: &This, a1: &std::path::Path) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::create_dir_all(a0, a1).exactly()
}

fn Vfs_list<This>(a0: &This, a1: &std::path::Path) -> Is<std::io::Result<Vec<String>>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::list(a0, a1).exactly()
}

fn Vfs_open<This>(
    a0: &This,
    a1: &std::path::Path,
    a2: raftline::vfs::OpenMode,
) -> Is<std::io::Result<Box<dyn raftline::vfs::VfsFile>>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::open(a0, a1, a2).exactly()
}

fn Vfs_rename<This>(
    a0: &This,
    a1: &std::path::Path,
    a2: &std::path::Path,
) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::rename(a0, a1, a2).exactly()
}

fn Vfs_remove<This>(a0: &This, a1: &std::path::Path) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::remove(a0, a1).exactly()
}

fn Vfs_sync_dir<This>(a0: &This, a1: &std::path::Path) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::sync_dir(a0, a1).exactly()
}

fn Vfs_lock<This>(
    a0: &This,
    a1: &std::path::Path,
) -> Is<std::io::Result<Option<Box<dyn raftline::vfs::VfsLock>>>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::lock(a0, a1).exactly()
}

fn Vfs_exchange<This>(
    a0: &This,
    a1: &std::path::Path,
    a2: &std::path::Path,
) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::exchange(a0, a1, a2).exactly()
}

fn Vfs_remove_dir<This>(a0: &This, a1: &std::path::Path) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::remove_dir(a0, a1).exactly()
}

fn Vfs_free_space<This>(a0: &This, a1: &std::path::Path) -> Is<Option<u64>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::free_space(a0, a1).exactly()
}

fn Vfs_read_uncached<This>(
    a0: &This,
    a1: &std::path::Path,
    a2: u64,
    a3: usize,
) -> Is<std::io::Result<Vec<u8>>>
where
    This: raftline::vfs::Vfs,
{
    <This as raftline::vfs::Vfs>::read_uncached(a0, a1, a2, a3).exactly()
}

#[derive(Debug)]
struct Vfs_required<This>(This);
impl<This> raftline::vfs::Vfs for Vfs_required<This>
where
    This: std::fmt::Debug + Send + Sync + 'static + Sized,
{
    fn create_dir_all(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn list(self: &Self, _: &std::path::Path) -> std::io::Result<Vec<String>> {
        any()
    }
    fn open(
        self: &Self,
        _: &std::path::Path,
        _: raftline::vfs::OpenMode,
    ) -> std::io::Result<Box<dyn raftline::vfs::VfsFile>> {
        any()
    }
    fn rename(self: &Self, _: &std::path::Path, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn remove(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn sync_dir(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn lock(
        self: &Self,
        _: &std::path::Path,
    ) -> std::io::Result<Option<Box<dyn raftline::vfs::VfsLock>>> {
        any()
    }
}

#[derive(Debug)]
struct Vfs_whole<This>(This);
impl<This> raftline::vfs::Vfs for Vfs_whole<This>
where
    This: std::fmt::Debug + Send + Sync + 'static + Sized,
{
    fn create_dir_all(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn list(self: &Self, _: &std::path::Path) -> std::io::Result<Vec<String>> {
        any()
    }
    fn open(
        self: &Self,
        _: &std::path::Path,
        _: raftline::vfs::OpenMode,
    ) -> std::io::Result<Box<dyn raftline::vfs::VfsFile>> {
        any()
    }
    fn rename(self: &Self, _: &std::path::Path, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn remove(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn sync_dir(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn lock(
        self: &Self,
        _: &std::path::Path,
    ) -> std::io::Result<Option<Box<dyn raftline::vfs::VfsLock>>> {
        any()
    }
    fn exchange(self: &Self, _: &std::path::Path, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn remove_dir(self: &Self, _: &std::path::Path) -> std::io::Result<()> {
        any()
    }
    fn free_space(self: &Self, _: &std::path::Path) -> Option<u64> {
        any()
    }
    fn read_uncached(
        self: &Self,
        _: &std::path::Path,
        _: u64,
        _: usize,
    ) -> std::io::Result<Vec<u8>> {
        any()
    }
}

fn VfsFile_implies<This>(it: This) -> impl std::fmt::Debug + Send + raftline::vfs::VfsFile
where
    This: raftline::vfs::VfsFile,
{
    it
}

fn VfsFile_object<This>(it: &This) -> &dyn raftline::vfs::VfsFile
where
    This: raftline::vfs::VfsFile,
{
    it
}

fn VfsFile_read_at<This>(a0: &This, a1: &mut [u8], a2: u64) -> Is<std::io::Result<usize>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::read_at(a0, a1, a2).exactly()
}

fn VfsFile_write_all_at<This>(a0: &mut This, a1: &[u8], a2: u64) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::write_all_at(a0, a1, a2).exactly()
}

fn VfsFile_sync_data<This>(a0: &mut This) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::sync_data(a0).exactly()
}

fn VfsFile_len<This>(a0: &This) -> Is<std::io::Result<u64>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::len(a0).exactly()
}

fn VfsFile_set_len<This>(a0: &mut This, a1: u64) -> Is<std::io::Result<()>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::set_len(a0, a1).exactly()
}

fn VfsFile_held<This>(a0: &This) -> Is<Option<u64>>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::held(a0).exactly()
}

fn VfsFile_is_deleted<This>(a0: &This) -> Is<bool>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::is_deleted(a0).exactly()
}

fn VfsFile_prefetch<This>(a0: &This, a1: std::ops::Range<u64>) -> Is<()>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::prefetch(a0, a1).exactly()
}

fn VfsFile_evict<This>(a0: &This, a1: std::ops::Range<u64>) -> Is<()>
where
    This: raftline::vfs::VfsFile,
{
    <This as raftline::vfs::VfsFile>::evict(a0, a1).exactly()
}

#[derive(Debug)]
struct VfsFile_required<This>(This);
impl<This> raftline::vfs::VfsFile for VfsFile_required<This>
where
    This: std::fmt::Debug + Send + Sized,
{
    fn read_at(self: &Self, _: &mut [u8], _: u64) -> std::io::Result<usize> {
        any()
    }
    fn write_all_at(self: &mut Self, _: &[u8], _: u64) -> std::io::Result<()> {
        any()
    }
    fn sync_data(self: &mut Self) -> std::io::Result<()> {
        any()
    }
    fn len(self: &Self) -> std::io::Result<u64> {
        any()
    }
    fn set_len(self: &mut Self, _: u64) -> std::io::Result<()> {
        any()
    }
}

#[derive(Debug)]
struct VfsFile_whole<This>(This);
impl<This> raftline::vfs::VfsFile for VfsFile_whole<This>
where
    This: std::fmt::Debug + Send + Sized,
{
    fn read_at(self: &Self, _: &mut [u8], _: u64) -> std::io::Result<usize> {
        any()
    }
    fn write_all_at(self: &mut Self, _: &[u8], _: u64) -> std::io::Result<()> {
        any()
    }
    fn sync_data(self: &mut Self) -> std::io::Result<()> {
        any()
    }
    fn len(self: &Self) -> std::io::Result<u64> {
        any()
    }
    fn set_len(self: &mut Self, _: u64) -> std::io::Result<()> {
        any()
    }
    fn held(self: &Self) -> Option<u64> {
        any()
    }
    fn is_deleted(self: &Self) -> bool {
        any()
    }
    fn prefetch(self: &Self, _: std::ops::Range<u64>) -> () {
        any()
    }
    fn evict(self: &Self, _: std::ops::Range<u64>) -> () {
        any()
    }
}

fn VfsLock_implies<This>(it: This) -> impl std::fmt::Debug + Send + Sync + raftline::vfs::VfsLock
where
    This: raftline::vfs::VfsLock,
{
    it
}

fn VfsLock_object<This>(it: &This) -> &dyn raftline::vfs::VfsLock
where
    This: raftline::vfs::VfsLock,
{
    it
}

#[derive(Debug)]
struct VfsLock_required<This>(This);
impl<This> raftline::vfs::VfsLock for VfsLock_required<This> where
    This: std::fmt::Debug + Send + Sync + Sized
{
}

fn read_full_call(
    a0: &dyn raftline::vfs::VfsFile,
    a1: &mut [u8],
    a2: u64,
) -> Is<std::io::Result<usize>> {
    raftline::vfs::read_full(a0, a1, a2).exactly()
}
