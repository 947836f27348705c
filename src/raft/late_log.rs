//! The default log, which does not modify its directory until there is something to write.
//!
//! A start that is refused must have changed nothing, however often a supervisor repeats it. So the
//! files are only read at first; the log is opened for writing, and locked permanently, by the
//! first change. Invariants:
//! - a node that has neither joined nor agreed to a bootstrap writes nothing, not even its
//!   identity, so it may have another incarnation at its next start;
//! - if another process starts on the directory between the read and the first write, that is
//!   detected.
//!
//! The log of a member is opened and locked at once, so that it is read only once: a second read
//! would hold it in memory twice. It does not change the directory before its first write either.
//!
//! `opening.rs` creates a `LateLog`, which wraps the real log, `Wal`. The *identity* is the file
//! that names the node, the directory and, once it has one, its cluster. The *incarnation* is the
//! random id of the directory in that file.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::protocol;
use crate::error::StorageError;
#[cfg(feature = "groups")]
use crate::storage::log::Shared;
use crate::storage::log::wal::{Wal, WalOptions, examine};
use crate::storage::log::{FileCheck, LogBatch, LogStorage, Overhead, ReadBack, Recovered, Repair};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::snapshot::dir::recovery_point::{self, Remedy};
use crate::storage::vfs::{Vfs, VfsLock};
use crate::types::{Identity, Index, Membership, NodeId, Position};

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
    /// The log, once it is open for writing.
    wal: Option<Wal>,
    /// The protocol version that the log is to use once it is opened.
    protocol: u32,
    /// Whether this is the log of many groups.
    is_shared: bool,
}

impl LateLog {
    pub(super) fn new(vfs: Arc<dyn Vfs>, dir: &Path, options: WalOptions, node_id: NodeId) -> Self {
        Self {
            vfs,
            dir: dir.to_path_buf(),
            options,
            node_id,
            seen: None,
            identity: None,
            lock: None,
            empty: None,
            wal: None,
            protocol: protocol::OLDEST,
            is_shared: false,
        }
    }

    /// Makes this the log of a node with many groups.
    #[cfg(feature = "groups")]
    pub(super) fn for_groups(self) -> Self {
        Self { is_shared: true, ..self }
    }

    fn open(&self) -> Result<Wal, StorageError> {
        let mut wal = Wal::open(self.vfs.clone(), &self.dir, self.options)?;
        wal.use_protocol(self.protocol);
        #[cfg(feature = "groups")]
        if self.is_shared {
            return Ok(wal.for_groups());
        }
        Ok(wal)
    }

    /// Reads a directory that is not empty. The log of a member is opened, and stays open. Any
    /// other directory is only locked and examined.
    fn read(&mut self) -> Result<Recovered, StorageError> {
        let is_member = |identity: Identity| identity.cluster.is_some();
        if Wal::peek(&*self.vfs, &self.dir).is_ok_and(|i| i.is_some_and(is_member)) {
            let mut wal = self.open()?;
            let recovered = wal.load()?;
            self.wal = Some(wal);
            return Ok(recovered);
        }

        self.lock = examine::lock(&*self.vfs, &self.dir)?;
        let examined = examine::examine_kind(&*self.vfs, &self.dir, Some(self.is_shared))?;
        Ok(examined.map(|found| found.recovered).unwrap_or_default())
    }

    /// Opens the log on first use.
    fn wal(&mut self) -> Result<&mut Wal, StorageError> {
        if self.wal.is_none() {
            // Release the lock before taking it again. The identity check below detects a process
            // that came in between.
            self.lock = None;
            // Reopen the log, because a volume may have been mounted here since.
            self.empty = None;
            let mut wal = self.open()?;
            if wal.identity() != self.seen {
                return Err(StorageError::Locked(self.dir.clone()));
            }
            wal.load()?;
            self.wal = Some(wal);
        }
        // The log is open by now, so this error never occurs.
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
                // The directory is empty or missing. If it is not writable, fail now, and not after
                // waiting for the other initial members. Otherwise a cluster would also keep
                // admitting a node that cannot start. This check leaves only the empty directory
                // behind. If that cannot be created, opening the log reports why.
                let _ = self.vfs.create_dir_all(&self.dir);
                let wal = Wal::open(self.vfs.clone(), &self.dir, self.options)?;
                wal.require_space()?;
                self.empty = Some(wal);
                return Ok(Recovered::default());
            }
        }

        let recovered = self.read().map_err(|error| match error {
            StorageError::Corrupt { .. } | StorageError::Foreign { .. } => {
                advise(&self.vfs, &self.dir, self.node_id, error)
            }
            other => other,
        })?;
        self.seen = recovered.identity;
        Ok(recovered)
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        // An identity without a cluster is only remembered. `append` writes it before the first
        // batch.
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

    #[cfg(feature = "groups")]
    fn shared(&mut self) -> Option<Shared<'_>> {
        self.wal.as_mut()?.shared()
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        self.wal()?.compact(through)
    }

    fn leave_free(&mut self, bytes: u64) {
        if let Some(wal) = &mut self.wal {
            wal.leave_free(bytes);
        }
    }

    fn take_overhead(&mut self) -> Overhead {
        self.wal.as_mut().map(LogStorage::take_overhead).unwrap_or_default()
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
        // Closing writes to the log, and a start that has written nothing must leave it as it was.
        if self.wal.as_ref().is_some_and(Wal::is_unchanged) {
            return Ok(());
        }
        self.wal.as_mut().map_or(Ok(()), LogStorage::close)
    }
}

/// Adds the remedy to an error about a damaged or foreign directory. The remedy depends on whether
/// other members have this node's data, so this reads the membership from whatever is still intact:
/// the log, or else a snapshot.
fn advise(vfs: &Arc<dyn Vfs>, dir: &Path, node_id: NodeId, error: StorageError) -> StorageError {
    let identity = examine::identity(&**vfs, dir).ok().flatten();
    let salvaged = examine::files(&**vfs, dir).ok().and_then(|found| found.membership);
    let snapshots = || SnapshotDir::peek(vfs.clone(), dir.join(SnapshotDir::NAME));
    let membership = salvaged.and_then(|record| Membership::decode(record).ok());
    let membership = membership.or_else(|| recovery_point::last_membership(&snapshots()));

    let id = identity.map_or(node_id, |identity| identity.node_id);
    let member = membership.as_ref().and_then(|m| m.by_node(id));
    // If this node is not found among the members, the membership is passed as unknown, and the
    // raft id 0 is a placeholder.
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

#[cfg(test)]
#[cfg(feature = "groups")]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::storage::log::shared::{Record, ReplicaId};
    use crate::testing::crash_states::script::{entries, identity};
    use crate::testing::log_suite;
    use crate::testing::vfs::FaultyVfs;

    const REPLICA: ReplicaId = ReplicaId { group: 1, raft_id: 1 };

    fn late(vfs: &FaultyVfs, is_shared: bool) -> LateLog {
        let options = WalOptions { segment_size: 1024, prepare_ahead: false };
        let log = LateLog::new(Arc::new(vfs.clone()), Path::new("/d"), options, 1);
        if is_shared { log.for_groups() } else { log }
    }

    /// The disk of a member that was killed. From now on it records its changes.
    fn member(is_shared: bool) -> FaultyVfs {
        let vfs = FaultyVfs::new();
        let mut log = late(&vfs, is_shared);
        log.load().unwrap();
        log.identify(&Identity { cluster: None, ..identity(1) }).unwrap();
        log.append(&[entries(1, 2, 1, 10)]).unwrap();
        assert!(log.shared().is_none());
        log.identify(&identity(1)).unwrap();
        assert_eq!(log.shared().is_some(), is_shared);
        if let Some(Shared(shared)) = log.shared() {
            let (about, first) = ("about".into(), entries(1, 3, 1, 10));
            let create = Record::Create { replica: REPLICA, catalogue: 5, about, first };
            shared.append_all(&[], &[create]).unwrap();
        }
        drop(log);
        vfs.state().ops = Some(Vec::new());
        vfs
    }

    #[test]
    fn each_kind_refuses_the_directory_of_the_other_and_changes_nothing() {
        for (is_shared, words) in [(true, "of a `Groups` node, not"), (false, "of a `Raft`, not")] {
            let vfs = member(is_shared);
            let error = late(&vfs, !is_shared).load().unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
            assert!(vfs.take_ops().is_empty());
        }
    }

    #[test]
    fn replicas_are_loaded_before_the_first_change() {
        let vfs = member(true);
        let mut log = late(&vfs, true);
        assert_eq!(log.load().unwrap().entries, entries(1, 2, 1, 10).entries);
        let Shared(shared) = log.shared().unwrap();
        assert_eq!(shared.listing().catalogue, 5);
        assert_eq!(shared.load_replica(REPLICA).unwrap().recovered.entries.len(), 3);
        assert!(!shared.carry().unwrap());
        log.close().unwrap();
        assert!(vfs.take_ops().is_empty());
    }

    #[test]
    fn a_member_reads_its_log_only_once() {
        let calls_of_first_change = |vfs: &FaultyVfs, log: &mut dyn LogStorage| {
            log.load().unwrap();
            let before = vfs.calls();
            log.identify(&identity(1)).unwrap();
            vfs.calls() - before
        };
        let one = member(false);
        let other = member(false);
        assert_eq!(
            calls_of_first_change(&one, &mut late(&one, false)),
            calls_of_first_change(&other, &mut late(&other, false).open().unwrap())
        );
    }

    #[test]
    fn a_member_that_only_loads_its_log_changes_nothing() {
        let vfs = member(false);
        let mut log = late(&vfs, false);
        log.load().unwrap();
        log.close().unwrap();
        drop(log);
        assert!(vfs.take_ops().is_empty());
    }

    /// The suite expects that every identity is durable, also one without a cluster.
    #[derive(Debug)]
    struct Eager(LateLog);

    impl LogStorage for Eager {
        fn load(&mut self) -> Result<Recovered, StorageError> {
            self.0.load()
        }
        fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
            self.0.identify(identity).and_then(|()| self.0.append(&[]))
        }
        fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
            self.0.append(batches)
        }
        fn compact(&mut self, through: Position) -> Result<(), StorageError> {
            self.0.compact(through)
        }
        fn close(&mut self) -> Result<(), StorageError> {
            self.0.close()
        }
    }

    #[test]
    fn group_0_of_many_passes_the_suite_of_every_log() {
        let vfs = FaultyVfs::new();
        log_suite::run(|| Box::new(Eager(late(&vfs, true))));
    }
}
