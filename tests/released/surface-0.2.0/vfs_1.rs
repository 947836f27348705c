//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
