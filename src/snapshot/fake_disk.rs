//! Shorthands for tests that keep a snapshot directory on the faulty file system.

use std::path::Path;

pub(crate) use crate::testing::vfs::FaultyVfs as FakeDisk;
pub(crate) use crate::testing::vfs::state::Failing;

impl FakeDisk {
    /// An empty disk whose reads are short, so that no caller relies on long ones.
    pub(crate) fn with_short_reads() -> Self {
        let disk = Self::new();
        disk.state().max_read = Some(1000);
        disk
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
