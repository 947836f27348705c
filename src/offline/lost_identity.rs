//! Repairs a data directory whose identity file is lost. The operator supplies the node id, and the
//! rest is taken from the log.
//!
//! The membership in the log records to which cluster the node belongs, and the random id of its
//! data directory. That id is needed to read the log, so a wrong node id is detected.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{listed, member, refuse, replace_file};
use crate::error::{Result, StorageError};
use crate::log::wal::examine;
use crate::log::wal::identity::{FILE, TEMP, encode_with_log};
use crate::types::{Identity, Membership, NodeId};
use crate::vfs::{MemVfs, OpenMode, Vfs, VfsFile, VfsLock};

/// The new boot counter. It is higher than any that peers have seen.
const BOOT: u64 = 1 << 32;

/// A file system that shows the directory with an identity file. It does not write that file to
/// disk.
#[derive(Clone, Debug)]
pub(super) struct WithIdentity {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    identity: Identity,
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
    let member = member(dir, &membership, node_id)?;
    let ids = listed(membership.members.iter().map(|m| m.node_id));
    let identity = Identity {
        node_id,
        incarnation: member.incarnation,
        cluster: Some((membership.cluster_id, member.raft_id)),
        boot: BOOT,
    };
    let named = WithIdentity { vfs: vfs.clone(), dir: dir.to_path_buf(), identity };
    match examine::examine(&named, dir) {
        Err(StorageError::Foreign { .. }) => Err(refuse(
            dir,
            format!("its log was not written by node {node_id}; pass the right id, one of {ids}"),
        )),
        // Other damage is reported by the next step.
        _ => Ok(Some(named)),
    }
}

impl WithIdentity {
    /// Writes the identity file to the directory. The caller must not hold the lock of the
    /// directory.
    ///
    /// # Errors
    /// `Locked`, `Io`.
    pub(super) fn persist(&self) -> Result<(), StorageError> {
        let _lock = examine::lock(&*self.vfs, &self.dir)?;

        // Errors are ignored: usually there is no such file, only sometimes one of an earlier
        // attempt.
        let _ = self.vfs.remove(&self.dir.join(TEMP));
        replace_file(&*self.vfs, &self.dir, FILE, &encode_with_log(self.identity))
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
            let mut file = MemVfs::default().open(Path::new(FILE), OpenMode::Create)?;
            file.write_all_at(&encode_with_log(self.identity), 0)?;
            return Ok(file);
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
