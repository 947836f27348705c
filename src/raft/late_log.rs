//! The default log, which does not modify its directory until there is something to write.
//!
//! A start that is refused must have changed nothing, however often a supervisor repeats it. So the
//! files are only read at first; the log is opened for writing, and locked permanently, by the
//! first change. Invariants:
//! - a node that has neither joined nor agreed to a bootstrap writes nothing, not even its
//!   identity, so it may have another incarnation at its next start;
//! - if another process starts on the directory between the read and the first write, that is
//!   detected.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::StorageError;
use crate::log::wal::{Wal, WalOptions, examine};
use crate::log::{FileCheck, LogBatch, LogStorage, ReadBack, Recovered, Repair};
use crate::protocol;
use crate::snapshot::dir::SnapshotDir;
use crate::snapshot::dir::recovery_point::{self, Remedy};
use crate::types::{Identity, Index, Membership, NodeId, Position};
use crate::vfs::{Vfs, VfsLock};

/// A write-ahead log that is opened for writing on first use.
#[derive(Debug)]
pub(super) struct LateLog {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    options: WalOptions,
    node_id: NodeId,
    /// The identity of the directory when it was read.
    seen: Option<Identity>,
    /// The identity to store with the first write.
    identity: Option<Identity>,
    /// The directory lock, held until the log is opened for writing. None if no node has ever run
    /// in the directory.
    lock: Option<Box<dyn VfsLock>>,
    /// If the directory was empty: its log, kept open only to hold the lock, so that no other
    /// process joins a cluster with the same directory.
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

    /// Opens the log on first use.
    fn wal(&mut self) -> Result<&mut Wal, StorageError> {
        if self.wal.is_none() {
            // Release the lock before taking it again. The identity check below detects a process
            // that came in between.
            self.lock = None;
            // Reopen the log, because a volume may have been mounted here since.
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
                // The directory cannot be listed. Try to open the log, whose error includes a
                // remedy.
                Wal::open(self.vfs.clone(), &self.dir, self.options)?;
            }
            _ => {
                // Fail now if the directory is not writable, not after waiting for the other
                // initial members. Otherwise a cluster would also keep admitting a node that cannot
                // start. This leaves only the directory behind, as a mount point. If it cannot be
                // created, opening the log reports why.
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

    fn file_checks(&mut self) -> Vec<(u64, Box<dyn FileCheck>)> {
        self.wal.as_mut().map_or_else(Vec::new, LogStorage::file_checks)
    }

    fn repair(&mut self, file: u64) -> Result<Repair, StorageError> {
        self.wal()?.repair(file)
    }

    fn room(&mut self) -> Result<Option<u64>, StorageError> {
        self.wal.as_mut().map_or(Ok(None), LogStorage::room)
    }

    fn close(&mut self) -> Result<(), StorageError> {
        self.wal.as_mut().map_or(Ok(()), LogStorage::close)
    }
}

/// Adds the remedy to an error. It depends on whether other members have this node's data.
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
            if identity.is_none() && member.is_some() && remedy != Remedy::Replaceable =>
        {
            lost_identity(dir, node_id)
        }
        other => other,
    }
}

/// The error for a missing or damaged identity file, if the other members cannot replace this node.
fn lost_identity(dir: &Path, node_id: NodeId) -> StorageError {
    StorageError::Foreign {
        path: dir.join("identity"),
        reason: format!(
            "this file, which identifies the data directory, is missing or damaged, and the other \
             members cannot replace this node. Do NOT empty the directory: put back a copy of the \
             file, or create a new cluster from the remaining data with \
             raftline::offline::recover_as, or raftctl recover --node, and node id {node_id}. \
             Nothing was changed"
        ),
    }
}
