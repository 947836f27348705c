//! Reads the replicas in the data directory of a node with many groups, one at a time.
//!
//! `offline::inspect` and raftctl call this. All replicas share one log, which has an `About`
//! record with the kind and the name of each.
//!
//! A replica in a shared database has snapshot records, but no snapshot files. A replica that has
//! lost its snapshot directory looks the same, and only the kind of the group tells them apart. So
//! each start of the node lists the kinds that do have files in the file [`KINDS`].

use std::io::ErrorKind;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use prost::Message as _;

use super::entries::{Entries, inclusive};
use super::inspect::{self, require_dir};
use super::report::{GroupReport, LogReport, Report, SnapshotFile};
use super::{real, refuse, replace_file};
use crate::base::internal::groups::About;
use crate::error::{Result, StorageError};
use crate::storage::log::SnapshotRecord;
use crate::storage::log::shared::{Listed, Loaded, ReplicaId};
use crate::storage::log::wal::examine::{self, Examined};
use crate::storage::log::wal::stream::Stream;
use crate::storage::snapshot::dir::{SnapshotDir, recovery_point};
use crate::storage::snapshot::sequential::BackupReader;
use crate::storage::vfs::{self, Vfs, VfsLock};
use crate::types::{Identity, Index};

const KINDS: &str = "kinds-with-files";
/// No more of that file is read, in bytes. A kind beyond it counts as one in a shared database.
const MAX_KINDS: usize = 1 << 20;
const CATALOGUE: &str = "catalogue";

const REPLICA_REMEDY: &str = "The node starts, but not this replica. Put back an intact copy of the \
    file, or start the node and run `raftctl resync NODE --group` with the name of this group, \
    which needs a quorum of the other replicas. Without one, restore a backup of the group";

/// As [`inspect`](super::inspect()), for the replica of one group, which is named `KIND/NAME` or
/// `catalogue`. It verifies the whole log, and the snapshots of this group.
///
/// # Errors
/// `Storage` if a node is using the directory or the log is damaged, `DataDir` if the directory has
/// no replica of this group.
pub fn inspect_group(dir: impl AsRef<Path>, group: &str) -> Result<Report> {
    let vfs = real();
    let dir = dir.as_ref();
    let (_lock, log, _) = open(&*vfs, dir)?;
    if group == CATALOGUE {
        return inspect::inspect_locked(&vfs, dir, None).map(|(report, _)| report);
    }
    let (id, about) = find(dir, &log, group)?;
    let kinds = read_kinds(&*vfs, dir)?;
    Ok(Directory { vfs: &vfs, dir, log: &log, kinds }.inspect(id, &about))
}

/// As [`entries`](super::entries()), for the replica of one group, which is named `KIND/NAME` or
/// `catalogue`.
///
/// # Errors
/// As [`inspect_group`].
pub fn group_entries(
    dir: impl AsRef<Path>,
    group: &str,
    range: impl RangeBounds<Index>,
) -> Result<Entries> {
    let vfs = real();
    let dir = dir.as_ref();
    let (_lock, log, identity) = open(&*vfs, dir)?;
    let replica = match group {
        CATALOGUE => log.recovered,
        _ => log.load(&*vfs, find(dir, &log, group)?.0)?.recovered,
    };
    let stream = Stream::of_loaded(vfs, identity.incarnation, replica, inclusive(range));
    Ok(Entries { stream, _lock })
}

/// Inspects the catalogue, and adds a summary and the damage of every other replica.
pub(super) fn inspect_all(vfs: &Arc<dyn Vfs>, dir: &Path) -> Result<Report> {
    let _lock = examine::lock(&**vfs, dir)?;
    let (mut report, log) = inspect::inspect_locked(vfs, dir, None)?;
    let Some(log) = &log else { return Ok(report) };

    let kinds = match read_kinds(&**vfs, dir) {
        Ok(kinds) => kinds,
        Err(error) => {
            report.damage.push(error);
            Vec::new()
        }
    };
    let directory = Directory { vfs, dir, log, kinds };

    for Listed { replica, about, is_dropping } in log.listing() {
        let Ok(about) = About::decode(about) else {
            let reason = "the record of this replica was written by a newer release: use that one";
            report.damage.push(StorageError::foreign(&replica.dir(dir), reason));
            continue;
        };
        let name = name_of(&about);
        let is_dropped = is_dropping || about.is_void;
        let mut group = GroupReport { name, id: replica.group, is_dropped, ..Default::default() };
        if !is_dropped {
            let Report { log, in_store, differs, damage, .. } = directory.inspect(replica, &about);
            let is_damaged = !damage.is_empty();
            group = GroupReport { last: log.last, in_store, differs, is_damaged, ..group };
            report.damage.extend(damage);
        }
        report.groups.push(group);
    }
    Ok(report)
}

/// Records the kinds that are not in a shared database, unless they are unchanged.
///
/// # Errors
/// `Io`.
pub(crate) fn record_kinds(
    vfs: &dyn Vfs,
    dir: &Path,
    kinds: &[String],
) -> Result<(), StorageError> {
    if read_kinds(vfs, dir).is_ok_and(|known| known == kinds) {
        return Ok(());
    }
    let is_unfinished = |name: &str| name.strip_suffix(".tmp") == Some(KINDS);
    vfs::remove_all(vfs, dir, is_unfinished).map_err(StorageError::io("clean up", dir))?;
    replace_file(vfs, dir, KINDS, kinds.join("\n").as_bytes())
}

fn read_kinds(vfs: &dyn Vfs, dir: &Path) -> Result<Vec<String>, StorageError> {
    let path = dir.join(KINDS);
    match vfs.read_uncached(&path, 0, MAX_KINDS) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(StorageError::io("read", &path)(error)),
    }
}

type Lock = Option<Box<dyn VfsLock>>;

/// Locks the directory of a node with many groups, and verifies its log. The caller must keep the
/// lock for as long as it reads the directory.
fn open(vfs: &dyn Vfs, dir: &Path) -> Result<(Lock, Examined, Identity)> {
    require_dir(vfs, dir)?;
    let no_log = || refuse(dir, "it holds no log; check the path");
    if !examine::exists(vfs, dir)? {
        return Err(no_log());
    }
    let lock = examine::lock(vfs, dir)?;
    let log = examine::examine(vfs, dir)?.ok_or_else(no_log)?;
    if log.replicas.is_none() {
        return Err(refuse(dir, "it is the data directory of a `Raft`: name no group"));
    }
    let identity = log.recovered.identity.ok_or_else(no_log)?;
    Ok((lock, log, identity))
}

fn name_of(about: &About) -> String {
    format!("{}/{}", about.kind, about.name)
}

/// The newest replica with this name. An older one belongs to a group that was deleted.
fn find(dir: &Path, log: &Examined, group: &str) -> Result<(ReplicaId, About)> {
    let kept = log.listing().into_iter().rev().filter(|listed| !listed.is_dropping);
    let mut all = kept.filter_map(|l| Some((l.replica, About::decode(l.about).ok()?)));
    all.find(|(_, about)| !about.is_void && name_of(about) == group).ok_or_else(|| {
        refuse(dir, format!("it has no replica of {group:?}; `raftctl inspect` lists its groups"))
    })
}

/// A locked data directory whose log is intact.
struct Directory<'a> {
    vfs: &'a Arc<dyn Vfs>,
    dir: &'a Path,
    log: &'a Examined,
    /// The contents of [`KINDS`].
    kinds: Vec<String>,
}

impl Directory<'_> {
    fn inspect(&self, id: ReplicaId, about: &About) -> Report {
        let mut report = Report::of(self.dir);
        report.identity = self.log.recovered.identity.map(|node| Identity {
            cluster: node.cluster.map(|(cluster, _)| (cluster, id.raft_id)),
            ..node
        });
        if let Err(error) = self.verify(id, about, &mut report) {
            report.damage.push(recovery_point::with_remedy(error, REPLICA_REMEDY));
        }

        for damage in &mut report.damage {
            if let StorageError::Corrupt { reason, .. } | StorageError::Foreign { reason, .. } =
                damage
            {
                *reason = format!("in group {}, {reason}", name_of(about).escape_debug());
            }
        }
        report
    }

    fn verify(
        &self,
        id: ReplicaId,
        about: &About,
        report: &mut Report,
    ) -> Result<(), StorageError> {
        let Loaded { recovered, file } = self.log.load(&**self.vfs, id)?;
        let sealed = self.log.sealed;
        let dropped_tail = self.log.recovered.dropped_tail.clone();
        report.log = LogReport { sealed, dropped_tail, ..inspect::whole(&recovered) };
        inspect::inspect_membership(report, recovered.membership.clone());

        let snapshots = SnapshotDir::peek(self.vfs.clone(), id.dir(self.dir));
        let is_in_database = |SnapshotRecord { position, installing }| {
            let has_file = snapshots.positions().is_ok_and(|all| all.contains(&position));
            !self.kinds.contains(&about.kind) && !installing && !has_file
        };
        // `file` is a small snapshot that is stored in the log itself. `inspect_snapshots` below
        // checks the snapshots that are real files.
        match (recovered.snapshot, file) {
            (Some(_), Some(file)) => {
                let meta = BackupReader::new(&file[..], self.dir)?.verify()?;
                report.snapshots.push(SnapshotFile { path: self.dir.into(), meta, relied: true });
            }
            (Some(record), None) if snapshots.is_in_store(record) || is_in_database(record) => {
                report.in_store = Some(record.position.index);
            }
            (Some(_), None) | (None, _) => {}
        }

        inspect::inspect_snapshots(&snapshots, report, Some(&recovered), REPLICA_REMEDY);
        Ok(())
    }
}
