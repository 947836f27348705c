//! Inspects one data directory: reads everything, verifies every checksum, and changes nothing.
//!
//! Whatever cannot be read is reported as damage, and the rest is still shown.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::report::{LogReport, Report, SnapshotFile, TermRange};
use super::{addresses, refuse};
use crate::base::protocol::NEWEST;
use crate::consensus::node::envelope::{self, Envelope};
use crate::consensus::node::integrity::soundness;
use crate::error::{Result, StorageError};
use crate::storage::log::Recovered;
use crate::storage::log::wal::examine::{self, Examined, Salvaged};
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::{SnapshotDir, recovery_point};
use crate::storage::vfs::Vfs;
use crate::types::{Entry, EntryKind, Identity, Index, Membership, Position};

/// The remedy for a damaged snapshot that the node does not need for its start.
const SPARE_REMEDY: &str = "Nothing has to be done: at its next start the node uses the intact \
                            files, and takes a new snapshot";
const LOG_REMEDY: &str = "Restore the whole data directory from a single copy, or remove this node \
                          from the cluster and let it join again with an empty data directory";

/// Inspects a data directory, for [`super::inspect`]. `lost` is the identity to use if the identity
/// file is missing or damaged.
pub(super) fn inspect(vfs: &Arc<dyn Vfs>, dir: &Path, lost: Option<Identity>) -> Result<Report> {
    require_dir(&**vfs, dir)?;
    let _lock = examine::lock(&**vfs, dir)?;
    inspect_locked(vfs, dir, lost).map(|(report, _)| report)
}

/// As [`inspect`], for a caller that holds the lock. Also returns the log, if it can be read.
pub(super) fn inspect_locked(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    lost: Option<Identity>,
) -> Result<(Report, Option<Examined>)> {
    let mut report = Report::of(dir);
    let examined = inspect_log(&**vfs, &mut report, lost);
    match addresses::read(&**vfs, dir) {
        Ok(moved) => report.moved = moved,
        Err(e) => report.damage.push(e),
    }

    // The snapshots are checked against the log only if no damage was found so far.
    let log = examined.as_ref().map(|log| &log.recovered).filter(|_| report.damage.is_empty());
    report.has_log = log.is_some();
    let snapshots = SnapshotDir::peek(vfs.clone(), dir.join(SnapshotDir::NAME));
    let in_store = report.log.snapshot.filter(|record| snapshots.is_in_store(*record));
    report.in_store = in_store.map(|record| record.position.index);
    let raft_id = report.place().map_or(0, |(_, id)| id);
    let remedy = recovery_point::remedy(report.membership.as_ref(), raft_id).into();
    inspect_snapshots(&snapshots, &mut report, log, remedy);

    // `inspect_snapshots` has reported a directory that cannot be listed.
    let kept = snapshots.kept_contents().unwrap_or_default();
    report.kept_contents = kept.into_iter().map(|(path, _)| path).collect();
    report.undo_copy = snapshots.undo_copy().unwrap_or_default().map(|copy| copy.to_string());

    let empty = report.log.segments.is_empty() && report.snapshots.is_empty();
    if report.identity.is_none() && empty {
        // The error about unrelated files advises how to start a node there.
        let has_log = examine::exists(&**vfs, dir)?;
        let damage = report.damage.first().filter(|_| has_log);
        let why = damage.map_or_else(String::new, |e| format!(" ({e})"));
        return Err(refuse(dir, format!("it holds nothing of a node; check the path{why}")));
    }
    Ok((report, examined))
}

pub(super) fn require_dir(vfs: &dyn Vfs, dir: &Path) -> Result<()> {
    vfs.list(dir).map(drop).map_err(|e| match e.kind() {
        ErrorKind::NotFound => refuse(dir, "there is no such directory"),
        ErrorKind::NotADirectory => refuse(
            dir,
            "it is a file: name the data directory of a node. To check and describe a backup, use \
             `raftctl verify` or offline::inspect_backup; a backup holds no log entries",
        ),
        _ => StorageError::io("list", dir)(e).into(),
    })
}

/// Adds the log to the report, and returns it if it is intact.
fn inspect_log(vfs: &dyn Vfs, report: &mut Report, lost: Option<Identity>) -> Option<Examined> {
    let dir = report.dir.clone();
    // `salvaged` is what each file of the log holds on its own, which works in a damaged log too.
    // `examined` is the whole log as a start would load it.
    let salvaged = examine::files(vfs, &dir).unwrap_or_else(|e| {
        report.damage.push(e);
        Salvaged::default()
    });
    let mut record = salvaged.membership.clone();

    // Without an identity the log cannot be validated. `examine` returns the same error.
    report.identity = lost.or_else(|| examine::identity(vfs, &dir).ok().flatten());
    let examined = match lost {
        Some(identity) => examine::examine_as(vfs, &dir, identity).map(Some),
        None => examine::examine(vfs, &dir),
    };

    let mut log = None;
    match examined {
        Ok(Some(examined)) => {
            record.clone_from(&examined.recovered.membership);
            report.log = LogReport {
                sealed: examined.sealed,
                replicas: examined.replicas,
                segments: salvaged.files,
                ..whole(&examined.recovered)
            };
            log = Some(examined);
        }
        Ok(None) => report.log.segments = salvaged.files,
        Err(e) => {
            report.damage.push(e);
            report.log = partial(salvaged);
        }
    }

    inspect_membership(report, record);
    log
}

/// Adds the membership record to a report that has its log, and checks the commit index.
pub(super) fn inspect_membership(report: &mut Report, record: Option<Bytes>) {
    let dir = report.dir.clone();
    let own = report.identity.and_then(|identity| identity.cluster).map_or(0, |(_, id)| id);
    let extension = soundness::extension(record.as_deref().unwrap_or_default());
    // The record also says whether this replica differs. The *verdict* is the result of the
    // leader's last comparison. `changed_replay` is the replica's own report that a replay has
    // changed its replies. Both are read, because the verdict may lack that report, or still hold
    // one that has ended (R57).
    report.changed_replay = extension.changed_replay.map(|replay| replay.given_by);
    report.differs =
        report.changed_replay.is_some() || extension.verdict.is_some_and(|v| v.outvotes(own));

    // An empty record means that the node withdrew from a bootstrap. Index 0 marks a bootstrap to
    // which it has agreed, and that it has not seen complete.
    match record.filter(|r| !r.is_empty()).map(Membership::decode) {
        None => {}
        Some(Ok(agreed)) if agreed.index == 0 => report.agreed = Some(agreed),
        Some(Ok(membership)) => report.membership = Some(membership),
        Some(Err(reason)) => report.damage.push(StorageError::Foreign {
            path: dir.clone(),
            reason: format!(
                "its membership record does not decode ({reason}); it was written by a newer \
                 release: use that one"
            ),
        }),
    }

    let known = report.membership.as_ref().map_or(0, |m| m.index);
    report.log.pending_changes.retain(|index| *index > known);

    let commit = report.log.hard_state.commit;
    let last = report.log.last.index;
    if report.log.whole && commit > last {
        report.damage.push(StorageError::Corrupt {
            path: dir,
            offset: 0,
            reason: format!("the log ends at index {last}, but {commit} is known to be committed"),
            remedy: LOG_REMEDY,
        });
    }
}

/// The report about an intact log, as a start would load it.
pub(super) fn whole(recovered: &Recovered) -> LogReport {
    let entries = &recovered.entries;
    let changes = entries.iter().filter(|e| e.kind != EntryKind::Normal);
    LogReport {
        whole: true,
        hard_state: recovered.hard_state,
        compacted: recovered.compacted,
        last: recovered.last_position(),
        terms: entries.chunk_by(|a, b| a.term == b.term).filter_map(term_range).collect(),
        bytes: entries.iter().map(|e| e.size() as u64).sum(),
        pending_changes: changes.map(|e| e.index).collect(),
        pending_restores: restores(entries, recovered.hard_state.commit),
        snapshot: recovered.snapshot,
        dropped_tail: recovered.dropped_tail.clone(),
        ..LogReport::default()
    }
}

/// The report about a damaged log, from what each file holds on its own.
fn partial(salvaged: Salvaged) -> LogReport {
    let last = salvaged.files.iter().filter_map(|f| f.entries).map(|(_, last)| last).max();
    LogReport {
        hard_state: salvaged.hard_state.unwrap_or_default(),
        last: Position { index: last.unwrap_or(0), term: 0 },
        snapshot: salvaged.snapshot,
        segments: salvaged.files,
        ..LogReport::default()
    }
}

/// The range of consecutive entries that have the same term.
fn term_range(entries: &[Entry]) -> Option<TermRange> {
    let first = entries.first()?;
    let last = entries.last()?;
    Some(TermRange { term: first.term, first: first.index, last: last.index })
}

/// The indices of the entries above `commit` that restore a backup.
fn restores(entries: &[Entry], commit: Index) -> Vec<Index> {
    let names_a_backup = |entry: &&Entry| {
        let content = envelope::read(&entry.data, NEWEST);
        matches!(content, Ok(Envelope::Replace(id)) if id.names_a_file())
    };
    let pending = entries.iter().filter(|e| e.index > commit && e.kind == EntryKind::Normal);
    pending.filter(names_a_backup).map(|e| e.index).collect()
}

/// Checks every snapshot, and whether the log continues from one of them. `remedy` is for the case
/// that it does not. If the snapshot is a record of the log, as the small one of a group is, the
/// caller must have added it to the report.
pub(super) fn inspect_snapshots(
    snapshots: &SnapshotDir,
    report: &mut Report,
    log: Option<&Recovered>,
    remedy: &'static str,
) {
    let is_in_log = !report.snapshots.is_empty();
    // The Store is not available here, so it is assumed to hold everything up to its last sync.
    let reaches = |log| recovery_point::find(snapshots, log, report.in_store.unwrap_or(0)).is_ok();
    report.starts = is_in_log || log.is_some_and(reaches);

    let remedy = if report.starts { SPARE_REMEDY } else { remedy };
    let mut damaged = |e| report.damage.push(recovery_point::with_remedy(e, remedy));
    let positions = match snapshots.positions() {
        Ok(positions) => positions,
        Err(StorageError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Vec::new(),
        Err(e) => return damaged(e),
    };

    let needs_file = report.in_store.is_none() && !is_in_log;
    let relied = report.log.snapshot.filter(|_| needs_file).map(|record| record.position);
    for position in &positions {
        let path = snapshots.path(*position);
        let relied = relied == Some(*position);
        let verify = |mut reader: SnapshotReader| reader.verify().map(|_| reader.meta().clone());
        match snapshots.open_snapshot(*position).and_then(verify) {
            Ok(meta) => report.snapshots.push(SnapshotFile { path, meta, relied }),
            Err(e) => damaged(e),
        }
    }

    if let Some(missing) = relied.filter(|relied| !positions.contains(relied)) {
        damaged(StorageError::Corrupt {
            path: snapshots.path(missing),
            offset: 0,
            reason: "the log relies on this snapshot, and it is missing".to_owned(),
            remedy,
        });
    }
}
