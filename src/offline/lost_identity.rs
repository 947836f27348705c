//! Repairs a data directory whose identity file is lost. The operator supplies the node id, and the
//! rest is taken from the log.
//!
//! The membership in the log records to which cluster the node belongs, and the random id of its
//! data directory. That id is needed to read the log, so a wrong node id is detected. To get the
//! bytes of the new identity file, the log writes one in memory.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{listed, refuse};
use crate::error::{Result, StorageError};
use crate::log::wal::{Wal, WalOptions, examine};
use crate::log::{LogBatch, LogStorage};
use crate::types::{Identity, Membership, NodeId};
use crate::vfs::{MemVfs, OpenMode, Vfs, VfsFile, VfsLock, read_full};

const FILE: &str = "identity";
const TEMP: &str = "identity.tmp";
/// The new boot counter. It is higher than any that peers have seen.
const BOOT: u64 = 1 << 32;

/// A file system that shows the directory with an identity file. It does not write that file to
/// disk.
#[derive(Clone, Debug)]
pub(super) struct WithIdentity {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    /// Holds only the identity file, under the same path.
    memory: MemVfs,
}

/// Tries to read the directory as that of the node `node_id`. None if the directory has an
/// identity.
///
/// # Errors
/// `DataDir` if the directory belongs to another node, or if its log does not name this one.
pub(super) fn reconstruct(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    node_id: NodeId,
) -> Result<Option<WithIdentity>> {
    if let Ok(Some(known)) = examine::identity(&**vfs, dir) {
        let found = known.node_id;
        return match found == node_id {
            true => Ok(None),
            false => Err(refuse(dir, format!("it belongs to node {found}, not {node_id}"))),
        };
    }
    let record = examine::files(&**vfs, dir)?.membership.map(Membership::decode);
    let Some(Ok(membership)) = record else {
        return Err(refuse(dir, "its log names no members: there is nothing to recover"));
    };
    let ids = listed(membership.members.iter().map(|m| m.node_id));
    let Some(member) = membership.by_node(node_id) else {
        let reason = format!("node {node_id} is no member of its cluster; the members are {ids}");
        return Err(refuse(dir, reason));
    };
    let identity = Identity {
        node_id,
        incarnation: member.incarnation,
        cluster: Some((membership.cluster_id, member.raft_id)),
        boot: BOOT,
    };
    let named =
        WithIdentity { vfs: vfs.clone(), dir: dir.to_path_buf(), memory: write(dir, &identity)? };
    match examine::examine(&named, dir) {
        Err(StorageError::Foreign { .. }) => Err(refuse(
            dir,
            format!("its log was not written by node {node_id}; pass the right id, one of {ids}"),
        )),
        // Other damage is reported by the next step.
        _ => Ok(Some(named)),
    }
}

/// Writes an identity for a directory that has a log.
fn write(dir: &Path, identity: &Identity) -> Result<MemVfs, StorageError> {
    let memory = MemVfs::default();
    let options = WalOptions { segment_size: 1 << 10, prepare_ahead: false };
    let mut wal = Wal::open(Arc::new(memory.clone()), dir, options)?;
    wal.load()?;
    wal.identify(identity)?;
    wal.append(&[LogBatch::default()])?;
    Ok(memory)
}

impl WithIdentity {
    /// Writes the identity file to the directory. The caller must not hold the lock of the
    /// directory.
    ///
    /// # Errors
    /// `Locked`, `Io`.
    pub(super) fn persist(&self) -> Result<(), StorageError> {
        let (path, temp) = (self.dir.join(FILE), self.dir.join(TEMP));
        let _lock = examine::lock(&*self.vfs, &self.dir)?;
        let io = |op, path: &Path| {
            let path = path.to_path_buf();
            move |source| StorageError::Io { op, path, source }
        };
        let file = self.memory.open(&path, OpenMode::Read).map_err(io("open", &path))?;
        let length = file.len().map_err(io("read", &path))?;
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(0)];
        read_full(&*file, &mut bytes, 0).map_err(io("read", &path))?;
        // Errors are ignored: usually there is no such file, only sometimes one of an earlier
        // attempt.
        let _ = self.vfs.remove(&temp);
        let mut file = self.vfs.open(&temp, OpenMode::Create).map_err(io("create", &temp))?;
        file.write_all_at(&bytes, 0).map_err(io("write", &temp))?;
        file.sync_data().map_err(io("sync", &temp))?;
        drop(file);
        self.vfs.rename(&temp, &path).map_err(io("replace", &path))?;
        self.vfs.sync_dir(&self.dir).map_err(io("sync directory", &self.dir))
    }
}

impl Vfs for WithIdentity {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.vfs.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = self.vfs.list(dir)?;
        if dir == self.dir && !names.iter().any(|name| name == FILE) {
            names.push(FILE.to_owned());
        }
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        if path == self.dir.join(FILE) {
            return self.memory.open(path, mode);
        }
        self.vfs.open(path, mode)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.vfs.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.vfs.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.vfs.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        self.vfs.lock(path)
    }
}
