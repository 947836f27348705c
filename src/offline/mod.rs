//! Tools for data directories that no node is using: inspect them, recover after the loss of the
//! quorum, restore a backup, and set the members' addresses after all of them have changed.
//!
//! | call | what it does |
//! | --- | --- |
//! | [`inspect`] | reports what a directory holds, and verifies every checksum; changes nothing |
//! | [`entries`] | decodes the entries of its log; changes nothing |
//! | [`survey`] | compares several directories: which is most advanced, what may be lost; changes nothing |
//! | [`plan_recovery`] | reports what [`recover`] would do; changes nothing |
//! | [`recover`] | bootstraps a new cluster from one directory, if the quorum of the old one is permanently lost |
//! | [`plan_recovery_as`], [`recover_as`] | the same if the identity file is lost; the caller supplies the node id |
//! | [`inspect_backup`] | verifies a file that `Mailbox::backup` has written, and reports what it holds |
//! | [`restore_backup`] | bootstraps a new cluster from such a file, or from one of [`import`](crate::import()) |
//! | [`inspect_backup_from`], [`restore_backup_from`] | the same for a backup that comes from a reader |
//! | [`set_addresses`] | records the members' new addresses, for a cluster in which every address has changed |
//!
//! Each call locks every directory that it reads or writes, and refuses a directory that a node is
//! using. All calls block on the disk. `raftctl` is a program with these calls, and
//! [`manual::recovery`](crate::manual::recovery) explains when to use which.
//!
//! Only [`inspect`] and [`set_addresses`] accept the directory of a node with many groups. With the
//! feature `groups`, `inspect_group` and `group_entries` read one of its groups.
//!
//! Invariants:
//! - Calls that only read write nothing: they neither increment the boot counter nor drop an
//!   unfinished write.
//! - An interrupted recovery leaves either the old cluster or the new one. The two differ in
//!   cluster id and raft id. The directory keeps its incarnation, because that salts the checksum
//!   of every record in its log.

mod addresses;
mod backup;
mod entries;
#[cfg(feature = "groups")]
pub(crate) mod groups;
mod inspect;
mod lost_identity;
pub(crate) mod numbering;
mod recover;
mod report;
mod survey;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

pub use self::addresses::Moved;
pub(crate) use self::addresses::{check as check_addresses, live as live_addresses};
pub use self::backup::{Backup, Restored};
pub use self::entries::{Entries, LogCommand, LogEntry};
#[cfg(feature = "groups")]
pub use self::groups::{group_entries, inspect_group};
pub use self::recover::{Plan, RecoverOptions, Recovered};
pub(crate) use self::report::unfinished;
pub use self::report::{GroupReport, LogReport, Report, SnapshotFile, TermRange};
pub use self::survey::{Advice, Quorum, Survey};
use crate::error::{Error, Result, StorageError};
use crate::storage::log::wal::{WalOptions, examine};
use crate::storage::snapshot::sequential::BackupReader;
use crate::storage::vfs::{OpenMode, RealVfs, Vfs};
use crate::types::{Index, Member, Membership, NodeId, Position};

/// What error messages call a backup that is read from a stream and so has no path.
pub(crate) const STREAM: &str = "the input";

/// The log options of offline operations. Segments are small, because the disk may be full.
const WAL: WalOptions = WalOptions { segment_size: 64 << 10, prepare_ahead: false };

fn real() -> Arc<dyn Vfs> {
    Arc::new(RealVfs)
}

/// Inspects a data directory: identity, membership, log and snapshots. Verifies every checksum and
/// changes nothing. The report contains any damage, and everything that is still readable.
/// With many groups, it covers the replicas of all of them.
///
/// # Errors
/// `Storage` if a node is using the directory, `DataDir` if it holds no data of a node.
pub fn inspect(dir: impl AsRef<Path>) -> Result<Report> {
    #[cfg(feature = "groups")]
    if examine::is_shared(&RealVfs, dir.as_ref()) {
        return groups::inspect_all(&real(), dir.as_ref());
    }
    inspect::inspect(&real(), dir.as_ref(), None)
}

/// Returns the entries of a directory's log whose indices are in `range`. Changes nothing. It reads
/// and verifies the whole log, which takes as much memory as a start of the node.
///
/// # Errors
/// `Storage` if a node is using the directory or the log is damaged, `DataDir` if there is no log.
pub fn entries(dir: impl AsRef<Path>, range: impl RangeBounds<Index>) -> Result<Entries> {
    entries::read(real(), dir.as_ref(), range)
}

/// Inspects the data directories that are left of one cluster, and compares them.
///
/// # Errors
/// The errors of [`inspect`] for each directory; `DataDir` if `dirs` is empty.
pub fn survey<P: AsRef<Path>>(dirs: &[P]) -> Result<Survey> {
    if dirs.is_empty() {
        return Err(refuse(Path::new("."), "name the data directories to survey; none was given"));
    }
    dirs.iter().try_for_each(|dir| require_one_group(&RealVfs, dir.as_ref()))?;
    dirs.iter().map(inspect).collect::<Result<_>>().map(Survey::of)
}

/// Reports what [`recover`] would do with this directory, and what may be lost. Changes nothing.
///
/// # Errors
/// The same as for [`recover`].
pub fn plan_recovery(dir: impl AsRef<Path>, options: &RecoverOptions) -> Result<Plan> {
    recover::plan(&real(), dir.as_ref(), None, options)
}

/// Bootstraps a new cluster from the directory of one member, if the majority of the old cluster is
/// permanently lost. The node becomes the only voter. It keeps its node id, its state and its log.
/// Others join it with empty directories.
///
/// **Writes may be lost, and others may take effect late.** Writes that only lost members had are
/// gone, even if they were acknowledged. Every entry in this directory's log counts as committed
/// from now on. So a command may take effect although its caller got an error or no response.
///
/// The new cluster has a new random id, so members of the old cluster cannot connect to it. Their
/// directories must be emptied before they join. The new term is far above the old ones, so fencing
/// tokens of lost leaders stay lower. Log indices continue after this directory's log, so those of
/// lost writes are reused. The call takes two seconds, so that the next recovery or restore gets a
/// higher term.
///
/// An interrupted recovery leaves either the old cluster or the new one. Another call, or the next
/// start of the node, completes it. Still, copy the directory first.
///
/// # Errors
/// `DataDir` if recovery from this directory is impossible or unnecessary. The message includes a
/// remedy. `Storage` for errors of the file system.
pub fn recover(dir: impl AsRef<Path>, options: &RecoverOptions) -> Result<Recovered> {
    let recovered = recover::recover(&real(), dir.as_ref(), options)?;
    numbering::pause();
    Ok(recovered)
}

/// Like [`plan_recovery`], for a directory whose identity file is missing or damaged. The caller
/// names the node to which the directory belongs.
///
/// # Errors
/// The same as for [`recover_as`].
pub fn plan_recovery_as(
    dir: impl AsRef<Path>,
    node_id: NodeId,
    options: &RecoverOptions,
) -> Result<Plan> {
    let lost = lost_identity::reconstruct(&RealVfs, dir.as_ref(), node_id)?;
    recover::plan(&real(), dir.as_ref(), lost, options)
}

/// Like [`recover`], for a directory whose identity file is missing or damaged. The caller names
/// the node to which the directory belongs, and the file is written again from the data in the log.
/// If there is an identity, it must be that of this node.
///
/// # Errors
/// The errors of [`recover`]; `DataDir` if another node wrote the log.
pub fn recover_as(
    dir: impl AsRef<Path>,
    node_id: NodeId,
    options: &RecoverOptions,
) -> Result<Recovered> {
    let recovered = recover_named(&real(), dir.as_ref(), node_id, options)?;
    numbering::pause();
    Ok(recovered)
}

/// [`recover_as`] on this file layer, without the pause at its end.
pub(crate) fn recover_named(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    node_id: NodeId,
    options: &RecoverOptions,
) -> Result<Recovered> {
    if let Some(identity) = lost_identity::reconstruct(&**vfs, dir, node_id)? {
        // Nothing is written before it is certain that the recovery can be completed.
        recover::plan(vfs, dir, Some(identity), options)?;
        lost_identity::persist(&**vfs, dir, identity)?;
    }
    recover::recover(vfs, dir, options)
}

/// Reads a backup that [`Mailbox::backup`](crate::Mailbox::backup) has written, and verifies every
/// checksum. The path may be that of a pipe.
///
/// # Errors
/// `Storage` if the file is damaged, incomplete, compressed, or not a backup.
pub fn inspect_backup(backup: impl AsRef<Path>) -> Result<Backup> {
    let path = backup.as_ref();
    let file = std::fs::File::open(path).map_err(StorageError::io("open", path))?;
    let mut reader = BackupReader::new(file, path)?;
    Ok(reader.verify().map(|_| Backup::of(&reader))?)
}

/// As [`inspect_backup`], for a backup that comes from a reader. Reads it to its end.
///
/// # Errors
/// As [`inspect_backup`].
pub fn inspect_backup_from(backup: impl Read) -> Result<Backup> {
    let mut reader = BackupReader::new(backup, Path::new(STREAM))?;
    Ok(reader.verify().map(|_| Backup::of(&reader))?)
}

/// Bootstraps a new cluster from a backup. `dir` must be empty or missing; it becomes the data
/// directory of the node `node_id`, which is reached at `addr` and is the only member. Start this
/// node, then the others with empty data directories: they join it.
///
/// The new cluster has a new random id, so that members of the old one cannot connect to it. Its
/// first term and log index come from the clock. They lie above those of the old cluster and of
/// clusters that were restored earlier, so no fencing token and no index is used twice. For this,
/// the call takes at least two seconds. If it is interrupted, repeat it.
///
/// # Errors
/// `Storage` if the backup is damaged, or the directory cannot be written. `DataDir` if the
/// directory is in use or holds data of a node, or the address is not valid.
pub fn restore_backup(
    backup: impl AsRef<Path>,
    dir: impl AsRef<Path>,
    node_id: NodeId,
    addr: &str,
) -> Result<Restored> {
    let open = || BackupReader::open(backup.as_ref());
    let restored = backup::restore(&real(), open, dir.as_ref(), node_id, addr)?;
    numbering::pause();
    Ok(restored)
}

/// As [`restore_backup`], for a backup that comes from a reader. If it is damaged or truncated, no
/// node starts on `dir` until a repeated call has completed it.
///
/// # Errors
/// As [`restore_backup`].
pub fn restore_backup_from(
    backup: impl Read,
    dir: impl AsRef<Path>,
    node_id: NodeId,
    addr: &str,
) -> Result<Restored> {
    let open = || BackupReader::new(backup, Path::new(STREAM));
    let restored = backup::restore(&real(), open, dir.as_ref(), node_id, addr)?;
    numbering::pause();
    Ok(restored)
}

/// Records the members' new addresses in a data directory. This is for a cluster in which every
/// address has changed, so that its members cannot find each other. Call this for the directory of
/// each member, with the same list, then start the nodes at their new addresses. An empty list
/// removes these overrides.
///
/// The overrides are used until the cluster has recorded the new addresses: once there is a leader,
/// each node announces its own. The replicated membership is not changed. An override applies only
/// while the membership still has the old address of the member.
///
/// # Errors
/// `DataDir` if a node is not a member or an address is not valid. `Storage` if a node is using the
/// directory, or if it is damaged.
pub fn set_addresses(dir: impl AsRef<Path>, addresses: &[(NodeId, String)]) -> Result<Vec<Moved>> {
    addresses::set(&real(), dir.as_ref(), addresses)
}

/// Why the directory of many groups is refused by a tool that knows only one.
const ONLY_ONE_GROUP: &str = "it is the data directory of a `Groups` node, and this works only for \
    that of a `Raft`. Nothing was changed. If a majority of the nodes is lost, start the others, run \
    `raftctl backup DIR --survivors`, and restore DIR into a new cluster";

fn require_one_group(vfs: &dyn Vfs, dir: &Path) -> Result<()> {
    if examine::is_shared(vfs, dir) { Err(refuse(dir, ONLY_ONE_GROUP)) } else { Ok(()) }
}

fn refuse(dir: &Path, reason: impl Into<String>) -> Error {
    Error::DataDir { dir: dir.to_path_buf(), reason: reason.into() }
}

/// Formats items as an English list: `1`, `1 and 2`, `1, 2 and 3`, or `none`.
fn listed<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    let mut all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    match all.pop() {
        None => "none".to_owned(),
        Some(last) if all.is_empty() => last,
        Some(last) => format!("{} and {last}", all.join(", ")),
    }
}

/// Formats a log position for messages, as in `index 7 of term 2`.
fn described(Position { index, term }: Position) -> String {
    format!("index {index} of term {term}")
}

/// The member with this node id, or an error that lists the members.
fn member<'a>(dir: &Path, membership: &'a Membership, node_id: NodeId) -> Result<&'a Member> {
    membership.by_node(node_id).ok_or_else(|| {
        let ids = listed(membership.members.iter().map(|m| m.node_id));
        refuse(dir, format!("node {node_id} is no member of its cluster; the members are {ids}"))
    })
}

/// Replaces the file `name` atomically and durably, by way of `name.tmp`, which must not exist.
fn replace_file(vfs: &dyn Vfs, dir: &Path, name: &str, bytes: &[u8]) -> Result<(), StorageError> {
    let path = dir.join(name);
    let temp = dir.join(format!("{name}.tmp"));

    let mut file = vfs.open(&temp, OpenMode::Create).map_err(StorageError::io("create", &temp))?;
    file.write_all_at(bytes, 0).map_err(StorageError::io("write", &temp))?;
    file.sync_data().map_err(StorageError::io("sync", &temp))?;
    drop(file);

    vfs.rename(&temp, &path).map_err(StorageError::io("replace", &path))?;
    vfs.sync_dir(dir).map_err(StorageError::io("sync directory", dir))
}

/// The error for a failure of the random generator.
fn random(e: std::io::Error) -> Error {
    Error::Internal { part: "random generator", reason: e.to_string() }
}
