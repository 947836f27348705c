//! Finds the recovery point: the state from which the Store starts. If no state fits the log, it
//! chooses a remedy.
//!
//! The log continues from some state. That is the Store's own state, if it is durable and recent
//! enough, or a snapshot, or the empty state at bootstrap. The snapshot that the log names is the
//! first choice. This code does not change the disk.
//!
//! The start of a node and `offline::inspect` call `find`, which tries these states in order:
//! 1. The snapshot that the log names, unless the record has no file because the Store keeps the
//!    state.
//! 2. The Store's own state, if the log continues from its applied index.
//! 3. Another intact snapshot from which the log continues.
//! 4. The empty state, if the log was never compacted. If the log names no unusable snapshot, this
//!    comes before the third choice.
//!
//! Invariants:
//! - A snapshot that will be restored has been read completely and is intact.
//! - Another snapshot may replace the one that the log names only if the log holds the entry at its
//!   index with the same term, or begins right above it. Then both belong to the same history.
//! - While a snapshot is being installed, the Store may be half restored. Its applied index is
//!   trusted again only when it is above that snapshot.

use std::fmt;
use std::io::ErrorKind;

use super::SnapshotDir;
use crate::error::StorageError;
use crate::storage::log::{Recovered, SnapshotRecord};
use crate::types::{Index, Membership, Position, RaftId, SnapshotMeta, Term};

/// The index of the bootstrap entry. It holds no commands.
const BOOTSTRAP_INDEX: Index = 1;

/// What to do about damaged data. An empty directory is right if other members can replace the
/// data, but destroys everything if this is the only member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// The node is the only member.
    Alone,
    /// The other members have no quorum without this node.
    Needed,
    /// The other members can replace the data.
    Replaceable,
    /// The membership is not known.
    Unknown,
}

impl From<Remedy> for &'static str {
    fn from(remedy: Remedy) -> Self {
        match remedy {
            Remedy::Alone => {
                "Do NOT empty the data directory: this node is the only member, so no other copy \
                 of its data exists. Put back an intact copy of the file, or of the whole \
                 directory, from a backup"
            }
            Remedy::Needed => {
                "Do NOT empty the data directory yet: the others cannot elect a leader without \
                 this node. Put back an intact copy of the file. If there is none, recreate the \
                 cluster from the directory of another member, with raftline::offline::recover or \
                 raftctl recover, and let this node join it with an empty directory"
            }
            Remedy::Replaceable => {
                "Put back an intact copy of the file, or start with an empty data directory, and \
                 an empty Store: then this node takes the state from the other members. Keep the \
                 old files until it has done so"
            }
            Remedy::Unknown => {
                "Put back an intact copy of the file, or of the whole directory. Only if other \
                 members of the cluster run, start with an empty data directory, and an empty \
                 Store: then this node takes the state from them"
            }
        }
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str((*self).into())
    }
}

/// The state from which the Store starts before the log is replayed.
#[derive(Debug, Default)]
pub(crate) struct RecoveryPoint {
    /// The intact snapshot that the node starts from. None: the node starts without a snapshot.
    pub(crate) snapshot: Option<(SnapshotRecord, SnapshotMeta)>,
    /// The error of the snapshot that the log names, if that cannot be used.
    pub(crate) lost: Option<StorageError>,
}

impl RecoveryPoint {
    /// Describes, for a log message, what the node starts from instead of an unusable snapshot.
    pub(crate) fn fallback(&self, held: Index) -> String {
        match self.snapshot.as_ref().map(|(_, meta)| meta.position.index) {
            Some(index) => format!("the older snapshot at index {index}, then the log"),
            None if held > BOOTSTRAP_INDEX => {
                format!("the Store's own state up to index {held}, then the log")
            }
            None => "the whole log, from its first entry".to_owned(),
        }
    }
}

/// Finds the state from which the Store starts. `held` is the index that the Store reports as
/// applied.
///
/// # Errors
/// The error of the snapshot that the log names, if no other state fits the log.
pub(crate) fn find(
    snapshots: &SnapshotDir,
    log: &Recovered,
    held: Index,
) -> Result<RecoveryPoint, StorageError> {
    let in_store = log.snapshot.is_some_and(|record| snapshots.is_in_store(record));
    let mut lost = None;
    if !in_store && let Some(record) = log.snapshot {
        let will_restore = record.is_needed(held, log.compacted);
        match checked_meta(snapshots, record.position, will_restore) {
            Ok(meta) => return Ok(RecoveryPoint { snapshot: Some((record, meta)), lost }),
            // A lack of file descriptors does not show that the snapshot is unusable.
            Err(e) if e.is_out_of_files() => return Err(e),
            Err(e) => lost = Some(e),
        }
    }

    // While a snapshot is being installed, the Store may be half restored.
    let from = log.compacted.index;
    let installing = log.snapshot.filter(|record| record.installing);
    let is_store_trusted = installing.is_none_or(|record| held > record.position.index);
    let continues_from_store = is_store_trusted && held > BOOTSTRAP_INDEX && held >= from;
    let from_bootstrap = is_store_trusted && from <= BOOTSTRAP_INDEX;
    if continues_from_store || (from_bootstrap && lost.is_none()) {
        return Ok(RecoveryPoint { snapshot: None, lost });
    }

    if let Some(meta) = older(snapshots, log) {
        let record = SnapshotRecord { position: meta.position, installing: false };
        return Ok(RecoveryPoint { snapshot: Some((record, meta)), lost });
    }
    if from_bootstrap {
        return Ok(RecoveryPoint { snapshot: None, lost });
    }

    let remedy = Remedy::Unknown.into();
    if in_store {
        return Err(StorageError::StoreLost { held, compacted: from, remedy });
    }
    Err(lost.unwrap_or_else(|| StorageError::Corrupt {
        path: snapshots.shared.dir.clone(),
        offset: 0,
        reason: format!("the log begins above index {from}, and no snapshot covers that index"),
        remedy,
    }))
}

/// The metadata of a snapshot. If the snapshot will be restored, its whole body is checked.
fn checked_meta(
    snapshots: &SnapshotDir,
    position: Position,
    restored: bool,
) -> Result<SnapshotMeta, StorageError> {
    let mut reader = snapshots.open_snapshot(position)?;
    if restored { reader.verify() } else { Ok(reader.meta().clone()) }
}

/// The newest intact snapshot from which the log continues, other than the one that the log names.
fn older(snapshots: &SnapshotDir, log: &Recovered) -> Option<SnapshotMeta> {
    let named = log.snapshot.map(|record| record.position);
    // If the directory cannot be listed, no snapshot in it can be read.
    let positions = snapshots.positions().unwrap_or_default();
    let fits = |p: &Position| p.index > BOOTSTRAP_INDEX && term_at(log, p.index) == Some(p.term);
    let mut others = positions.into_iter().filter(|p| Some(*p) != named && fits(p));
    others.find_map(|p| checked_meta(snapshots, p, true).ok())
}

/// The term of an entry, or of the compaction point. None for any other index.
fn term_at(log: &Recovered, index: Index) -> Option<Term> {
    let above = index.checked_sub(log.compacted.index)?;
    match above.checked_sub(1) {
        None => Some(log.compacted.term),
        Some(at) => log.entries.get(usize::try_from(at).ok()?).map(|e| e.term),
    }
}

/// The remedy for damaged data of the node with this raft id.
pub(crate) fn remedy(membership: Option<&Membership>, raft_id: RaftId) -> Remedy {
    let Some(m) = membership else { return Remedy::Unknown };
    let others_have_quorum = |group: &[RaftId]| {
        let others = group.iter().filter(|id| **id != raft_id).count();
        group.is_empty() || others > group.len() / 2
    };
    if m.members.iter().all(|member| member.raft_id == raft_id) {
        Remedy::Alone
    } else if others_have_quorum(&m.conf_state.voters)
        && others_have_quorum(&m.conf_state.voters_outgoing)
    {
        Remedy::Replaceable
    } else {
        Remedy::Needed
    }
}

/// The membership of the newest snapshot whose head is readable. The caller needs it if the log has
/// no membership.
pub(crate) fn last_membership(snapshots: &SnapshotDir) -> Option<Membership> {
    let mut positions = snapshots.positions().ok()?.into_iter();
    positions.find_map(|p| Some(checked_meta(snapshots, p, false).ok()?.membership))
}

/// The same error with another remedy. An IO error has no remedy, so it becomes `Corrupt`. A lack
/// of file descriptors is no damage, and stays as it is.
pub(crate) fn with_remedy(damage: StorageError, remedy: impl Into<&'static str>) -> StorageError {
    let remedy = remedy.into();
    match damage {
        intact if intact.is_out_of_files() => intact,
        StorageError::Corrupt { path, offset, reason, .. } => {
            StorageError::Corrupt { path, offset, reason, remedy }
        }
        StorageError::StoreLost { held, compacted, .. } => {
            StorageError::StoreLost { held, compacted, remedy }
        }
        StorageError::Io { path, source, .. } => {
            let reason = match source.kind() {
                ErrorKind::NotFound => "the log relies on this file, and it is missing".to_owned(),
                _ => format!("the log relies on this file, and it cannot be read ({source})"),
            };
            StorageError::Corrupt { path, offset: 0, reason, remedy }
        }
        other => other,
    }
}
