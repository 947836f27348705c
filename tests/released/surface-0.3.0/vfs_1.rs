//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
