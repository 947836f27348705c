//! What remains of a stopped node: a disk in memory, or a directory.

use std::fs;
use std::path::PathBuf;

use crate::base::system::real_random;
use crate::error::{Result, StorageError};
use crate::storage::log::memory::MemoryLog;
use crate::storage::vfs::MemVfs;
use crate::types::NodeId;

/// A node that is ending may still create a file while its directory is removed. After this many
/// attempts, the rest stays.
const MAX_REMOVALS: usize = 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) log: MemoryLog,
    pub(super) files: MemVfs,
    wipes: u32,
}

impl Disk {
    pub(super) fn wipe(&mut self) {
        *self = Self { wipes: self.wipes + 1, ..Self::default() };
    }
}

/// The parent of the directories of all nodes.
#[derive(Debug)]
pub(super) struct Root {
    path: PathBuf,
    is_temporary: bool,
}

impl Root {
    /// Without a path, creates a temporary directory.
    pub(super) fn new(path: Option<PathBuf>) -> Result<Self> {
        if let Some(path) = path {
            return Ok(Self { path, is_temporary: false });
        }
        let parent = std::env::temp_dir();
        let number = real_random().map_err(StorageError::io("create", &parent))?;
        let path = parent.join(format!("raftline-test-{number:016x}"));
        fs::create_dir(&path).map_err(StorageError::io("create", &path))?;
        Ok(Self { path, is_temporary: true })
    }

    pub(super) fn dir(&self, id: NodeId, disk: &Disk) -> PathBuf {
        self.path.join(match disk.wipes {
            0 => id.to_string(),
            wipes => format!("{id}-{wipes}"),
        })
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        if self.is_temporary {
            let _ = (0..MAX_REMOVALS).any(|_| fs::remove_dir_all(&self.path).is_ok());
        }
    }
}
