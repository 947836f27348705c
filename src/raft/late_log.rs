//! The default log, which leaves its directory as it is until there is something to write.
//!
//! A start that is refused must have changed nothing, however often a supervisor repeats it. So the
//! files are only read at first; the log is opened to be written, and locked for good, by the first
//! change. Invariants:
//! - what has neither joined nor agreed to found a cluster writes nothing, its identity included:
//!   it holds nothing yet, and may have another incarnation at its next start;
//! - what was read is what is written on: a start of another process in between is noticed.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::StorageError;
use crate::log::wal::{Wal, WalOptions, examine};
use crate::log::{LogBatch, LogStorage, ReadBack, Recovered};
use crate::protocol;
use crate::snapshot::dir::{SnapshotDir, recovery_point};
use crate::types::{Identity, Index, Membership, NodeId, Position};
use crate::vfs::{Vfs, VfsLock};

/// See the module.
#[derive(Debug)]
pub(super) struct LateLog {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    options: WalOptions,
    node_id: NodeId,
    /// Who the directory was when it was read.
    seen: Option<Identity>,
    /// Who it is to be once anything is written.
    identity: Option<Identity>,
    /// Held while the directory is only read, if a node has ever run there.
    lock: Option<Box<dyn VfsLock>>,
    /// The log of a directory that was empty, opened and locked: nobody else may join with it.
    empty: Option<Wal>,
    wal: Option<Wal>,
    /// The protocol version that the log is to use once it is opened.
    protocol: u32,
}

impl LateLog {
    pub(super) fn new(vfs: Arc<dyn Vfs>, dir: &Path, options: WalOptions, node_id: NodeId) -> Self {
        let dir = dir.to_path_buf();
        let (seen, identity, lock, empty, wal) = (None, None, None, None, None);
        let protocol = protocol::OLDEST;
        Self { vfs, dir, options, node_id, seen, identity, lock, empty, wal, protocol }
    }

    /// The log, opened by the first that needs it.
    fn wal(&mut self) -> Result<&mut Wal, StorageError> {
        if self.wal.is_none() {
            // One lock at a time: the next lines see whether another process came between.
            self.lock = None;
            // Opened anew: a volume may have been mounted here since.
            self.empty = None;
            let mut wal = Wal::open(self.vfs.clone(), &self.dir, self.options)?;
            if wal.identity() != self.seen {
                return Err(StorageError::Locked(self.dir.clone()));
            }
            wal.load()?;
            wal.use_protocol(self.protocol);
            self.wal = Some(wal);
        }
        self.wal.as_mut().ok_or(StorageError::Poisoned)
    }
}

impl LogStorage for LateLog {
    fn is_local(&self) -> bool {
        true
    }

    fn load(&mut self) -> Result<Recovered, StorageError> {
        match self.vfs.list(&self.dir) {
            Ok(names) if !names.is_empty() => {}
            Err(e) if e.kind() != ErrorKind::NotFound => {
                // The log says what to do about it.
                Wal::open(self.vfs.clone(), &self.dir, self.options)?;
            }
            _ => {
                // Who is told only once all founding members are there that the directory cannot be
                // written has waited in vain; and a cluster must not let in again and again a node that
                // cannot begin. The log leaves no trace of it but the directory, as a place for a volume;
                // if that cannot be made, the log says why.
                let _ = self.vfs.create_dir_all(&self.dir);
                let wal = Wal::open(self.vfs.clone(), &self.dir, self.options)?;
                wal.require_space()?;
                self.empty = Some(wal);
                return Ok(Recovered::default());
            }
        }
        self.lock = examine::lock(&*self.vfs, &self.dir)?;
        let examined = examine::examine(&*self.vfs, &self.dir);
        let examined = examined.map_err(|e| advise(&self.vfs, &self.dir, self.node_id, e))?;
        let recovered = examined.map(|found| found.recovered).unwrap_or_default();
        self.seen = recovered.identity;
        Ok(recovered)
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        if self.wal.is_none() && identity.cluster.is_none() {
            self.identity = Some(*identity);
            return Ok(());
        }
        self.identity = None;
        self.wal()?.identify(identity)
    }

    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
        if let Some(identity) = self.identity.take() {
            self.wal()?.identify(&identity)?;
        }
        self.wal()?.append(batches)
    }

    fn use_protocol(&mut self, version: u32) {
        self.protocol = self.protocol.max(version);
        if let Some(wal) = &mut self.wal {
            wal.use_protocol(version);
        }
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        self.wal()?.compact(through)
    }

    fn leave_free(&mut self, bytes: u64) {
        self.wal.iter_mut().for_each(|wal| wal.leave_free(bytes));
    }

    fn reads_back(&self) -> bool {
        self.options.reads_back()
    }

    fn read_back(&mut self, from: Index) -> Option<ReadBack> {
        self.wal.as_mut()?.read_back(from)
    }

    fn room(&mut self) -> Result<Option<u64>, StorageError> {
        self.wal.as_mut().map_or(Ok(None), LogStorage::room)
    }

    fn close(&mut self) -> Result<(), StorageError> {
        match &mut self.wal {
            Some(wal) => wal.close(),
            None => Ok(()),
        }
    }
}

/// The same refusal, with what is right for this node: others may have its data, or nobody.
fn advise(vfs: &Arc<dyn Vfs>, dir: &Path, node_id: NodeId, error: StorageError) -> StorageError {
    let identity = examine::identity(&**vfs, dir).ok().flatten();
    let salvaged = examine::files(&**vfs, dir).ok().and_then(|found| found.membership);
    let snapshots = || SnapshotDir::peek(vfs.clone(), dir.join(SnapshotDir::NAME));
    let membership = salvaged.and_then(|record| Membership::decode(record).ok());
    let membership = membership.or_else(|| recovery_point::last_membership(&snapshots()));
    let id = identity.map_or(node_id, |identity| identity.node_id);
    let member = membership.as_ref().and_then(|m| m.by_node(id));
    let remedy = recovery_point::remedy(
        membership.as_ref().filter(|_| member.is_some()),
        member.map_or(0, |member| member.raft_id),
    );
    match error {
        damage @ StorageError::Corrupt { .. } if identity.is_some() => {
            recovery_point::with_remedy(damage, remedy)
        }
        StorageError::Corrupt { .. } | StorageError::Foreign { .. }
            if identity.is_none()
                && member.is_some()
                && !recovery_point::is_replaceable(remedy) =>
        {
            lost_identity(dir, node_id)
        }
        other => other,
    }
}

/// The identity is lost, of a node that the others cannot do without.
fn lost_identity(dir: &Path, node_id: NodeId) -> StorageError {
    StorageError::Foreign {
        path: dir.join("identity"),
        reason: format!(
            "this file, which says whose data directory it is, is missing or damaged, and the other \
             members cannot replace this node. Do NOT empty the directory: put back a copy of the \
             file, or found the cluster anew from what is there with raftline::offline::recover_as \
             and node id {node_id}. Nothing was changed"
        ),
    }
}
