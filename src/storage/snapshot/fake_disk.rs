//! Shorthands for tests that keep a snapshot directory on the faulty file system.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::sync::Arc;

use super::dir::SnapshotDir;
pub(crate) use crate::testing::vfs::FaultyVfs as FakeDisk;
pub(crate) use crate::testing::vfs::state::Failing;
use crate::types::{Membership, Position, SnapshotMeta};

impl FakeDisk {
    /// An empty snapshot directory. Its reads are short, so that no caller relies on long ones.
    pub(crate) fn with_snapshots() -> (Self, SnapshotDir) {
        let disk = Self::new();
        disk.state().max_read = Some(1000);
        (disk.clone(), disk.snapshots())
    }

    /// Opens the snapshot directory, as a start does.
    pub(crate) fn snapshots(&self) -> SnapshotDir {
        SnapshotDir::open(Arc::new(self.clone()), "/snap").unwrap()
    }

    /// Flips a bit of the byte at this offset, or of the last one.
    pub(crate) fn damage(&self, path: &Path, offset: Option<usize>) {
        let mut bytes = self.contents(path).unwrap();
        let offset = offset.unwrap_or(bytes.len() - 1);
        bytes[offset] ^= 1;
        self.put(path, bytes);
    }

    /// Limits the size of all files together, in bytes.
    pub(crate) fn set_capacity(&self, bytes: Option<usize>) {
        self.state().capacity = bytes.map(|bytes| bytes as u64);
    }

    /// Makes every call of this kind fail from now on.
    pub(crate) fn fail(&self, kind: Option<Failing>) {
        self.state().failing = kind;
    }

    /// Blocks all writes, or lets them continue.
    pub(crate) fn hold(&self, blocked: bool) {
        self.state().writes_blocked = blocked;
        self.unblocked.notify_all();
    }

    /// The file names in alphabetical order.
    pub(crate) fn names(&self) -> Vec<String> {
        self.state().disk.paths().filter_map(|p| Some(p.file_name()?.to_str()?.into())).collect()
    }

    /// The bytes of the file with this name, in any directory.
    pub(crate) fn bytes(&self, name: &str) -> Vec<u8> {
        let path = self.state().disk.paths().find(|path| path.ends_with(name)).cloned();
        path.and_then(|path| self.contents(&path)).unwrap_or_default()
    }

    pub(crate) fn put(&self, path: impl AsRef<Path>, bytes: Vec<u8>) {
        self.set_contents(path.as_ref(), bytes);
    }
}

impl SnapshotDir {
    /// Writes a whole snapshot.
    pub(crate) fn put(&self, at: Position, membership: Membership, body: &[u8]) -> SnapshotMeta {
        let mut writer = self.create(at, membership).unwrap();
        writer.write(body).unwrap();
        writer.finish().unwrap()
    }

    /// The indices of all snapshots, newest first. Each must have a valid head.
    pub(crate) fn indices(&self) -> Vec<u64> {
        self.metas().unwrap().into_iter().map(|meta| meta.unwrap().position.index).collect()
    }

    /// The verified body of a snapshot.
    pub(crate) fn body(&self, at: Position) -> Vec<u8> {
        self.open_snapshot(at).unwrap().read_all().unwrap()
    }
}
