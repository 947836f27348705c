//! Reassigns the data directory of a removed member to the new member that the node has become by
//! rejoining (R25).
//!
//! The file `identity.next` is the commit point. Until it is durable, the directory is intact and
//! belongs to the removed member. After that, any start completes the change. Invariants:
//! - the directory belongs to its cluster at every moment, so it never bootstraps another one;
//! - the file `identity` never exists together with only a part of the old log;
//! - `identity.first` is the directory's original identity, by which a durable Store recognises it.
//!
//! `raft::opening` calls `begin` when the node has rejoined, and `finish` before it opens the log.

use std::path::Path;

use super::identity::{self, FILE, Stored, TEMP};
use super::segment::slot_of;
use super::{StorageError, examine, io_error, sync_dir};
use crate::storage::vfs::{self, Vfs};
use crate::types::{Identity, Incarnation, NodeId};

const NEXT: &str = "identity.next";
const FIRST: &str = "identity.first";

/// Durably records that the directory will switch to the identity `new`, because its node rejoins
/// the cluster as a new member. [`finish`] completes the switch.
///
/// # Errors
/// `Locked` if another process runs there, or has run there since `old` was read; `Io`.
pub(crate) fn begin(
    vfs: &dyn Vfs,
    dir: &Path,
    old: &Identity,
    new: Identity,
) -> Result<(), StorageError> {
    let _lock = examine::lock(vfs, dir)?;
    let Some(stored) = identity::read(vfs, dir)?.filter(|stored| stored.identity == *old) else {
        return Err(StorageError::Locked(dir.to_path_buf()));
    };
    identity::write_spare(vfs, dir, &Stored { identity: new, has_log: false, ..stored })?;
    rename(vfs, dir, TEMP, NEXT)
}

/// If [`begin`] was called, removes the old log and the files in `snapshots`, and installs the new
/// identity.
///
/// # Errors
/// `Foreign` if the directory is another node's; `Locked`; `Io`.
pub(crate) fn finish(
    vfs: &dyn Vfs,
    dir: &Path,
    snapshots: &Path,
    node_id: NodeId,
) -> Result<(), StorageError> {
    // If the directory cannot be listed, opening the log reports the error.
    if !vfs.list(dir).is_ok_and(|names| names.iter().any(|name| name == NEXT)) {
        return Ok(());
    }

    let _lock = examine::lock(vfs, dir)?;
    let Some(next) = identity::read_file(vfs, &dir.join(NEXT))? else { return Ok(()) };
    if next.identity.node_id != node_id {
        let found = next.identity.node_id;
        let reason = format!("belongs to node {found}, not {node_id}; correct the id or the path");
        return Err(StorageError::Foreign { path: dir.to_path_buf(), reason });
    }

    // A process that was killed may not have synced its last rename.
    sync_dir(vfs, dir)?;
    // The old identity goes before the old log. At the first rejoin it is kept as `identity.first`.
    match first(vfs, dir)? {
        None => rename(vfs, dir, FILE, FIRST)?,
        Some(_) => remove(vfs, dir, |name| name == FILE)?,
    }
    remove(vfs, dir, |name| slot_of(name).is_some())?;
    remove(vfs, snapshots, |name| name.starts_with("snapshot-"))?;
    rename(vfs, dir, NEXT, FILE)
}

/// Undoes [`begin`], because the old log is needed after all. The caller holds the lock.
///
/// # Errors
/// `Io`.
pub(crate) fn cancel(vfs: &dyn Vfs, dir: &Path) -> Result<(), StorageError> {
    remove(vfs, dir, |name| name == NEXT)
}

/// The incarnation (random id) that the directory had before its node first rejoined the cluster.
/// None if it has never rejoined.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub(crate) fn first(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Incarnation>, StorageError> {
    Ok(identity::read_file(vfs, &dir.join(FIRST))?.map(|stored| stored.identity.incarnation))
}

fn rename(vfs: &dyn Vfs, dir: &Path, from: &str, to: &str) -> Result<(), StorageError> {
    let from = dir.join(from);
    vfs.rename(&from, &dir.join(to)).map_err(io_error("rename", &from))?;
    sync_dir(vfs, dir)
}

fn remove(vfs: &dyn Vfs, dir: &Path, matches: impl Fn(&str) -> bool) -> Result<(), StorageError> {
    vfs::remove_all(vfs, dir, matches).map_err(io_error("remove files in", dir))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::base::rng::sized;
    use crate::storage::vfs::OpenMode;
    use crate::testing::vfs::{CrashStyle, Fault, FaultyVfs};
    use crate::types::ClusterId;

    const OLD_FILES: [&str; 3] =
        ["/d/wal-00000001.seg", "/d/wal-00000002.seg", "/d/s/snapshot-7-2.snap"];

    fn dir() -> &'static Path {
        Path::new("/d")
    }

    fn member(raft_id: u64) -> Identity {
        let cluster = Some((ClusterId::from_u128(9), raft_id));
        let incarnation = Incarnation::from_u128(raft_id.into());
        Identity { node_id: 3, incarnation, cluster, boot: 1 }
    }

    fn hand_over(vfs: &FaultyVfs, old: u64) -> Result<(), StorageError> {
        begin(vfs, dir(), &member(old), member(old + 1))?;
        finish(vfs, dir(), Path::new("/d/s"), 3)
    }

    /// A directory that began with raft id 1, and has this one now.
    fn directory(raft_id: u64, empty: fn() -> FaultyVfs) -> FaultyVfs {
        let vfs = empty();
        vfs.create_dir_all(Path::new("/d/s")).unwrap();
        identity::write(
            &vfs,
            dir(),
            &Stored { identity: member(1), has_log: true, is_shared: false },
        )
        .unwrap();
        (1..raft_id).for_each(|old| hand_over(&vfs, old).unwrap());
        for path in OLD_FILES.iter().chain(&["/d/mine.db", "/d/LOCK"]) {
            vfs.open(Path::new(path), OpenMode::Create).unwrap();
        }
        vfs.crash(CrashStyle::KeepAll)
    }

    /// The identity, and how many files of the removed member are there.
    fn state_of(vfs: &FaultyVfs) -> (Option<Identity>, usize) {
        let left = OLD_FILES.iter().filter(|path| vfs.contents(Path::new(path)).is_some());
        (examine::identity(vfs, dir()).unwrap(), left.count())
    }

    #[test]
    fn r25_a_loss_of_power_leaves_the_removed_member_whole_or_the_new_one() {
        for (old, empty) in (1..=2).flat_map(|old| FaultyVfs::SYSTEMS.map(|empty| (old, empty))) {
            let (before, after) = ((Some(member(old)), 3), (Some(member(old + 1)), 0));
            let whole = directory(old, empty);
            hand_over(&whole, old).unwrap();
            assert_eq!(state_of(&whole.crash(CrashStyle::LoseAll)), after);
            for (call, seed) in
                (0..whole.calls()).flat_map(|c| (0..sized(4, 16)).map(move |s| (c, s)))
            {
                let vfs = directory(old, empty);
                vfs.fail_at(call, Fault::PowerOff);
                drop(hand_over(&vfs, old));
                let vfs = vfs.crash(CrashStyle::Seeded(seed));
                let at = format!("raft id {old}, call {call}, seed {seed}");
                let found = state_of(&vfs);
                assert!(found.0.is_none() || [before, after].contains(&found), "{at}: {found:?}");
                finish(&vfs, dir(), Path::new("/d/s"), 3).unwrap();
                if state_of(&vfs) != before {
                    assert_eq!(state_of(&vfs), after, "{at}");
                    assert_eq!(first(&vfs, dir()).unwrap(), Some(member(1).incarnation), "{at}");
                }
                assert!(vfs.contents(Path::new("/d/mine.db")).is_some(), "{at}");
            }
        }
    }

    #[test]
    fn r25_the_new_identity_waits_until_an_open_segment_is_really_gone() {
        let vfs = directory(1, FaultyVfs::windows);
        let scanner = vfs.open(Path::new(OLD_FILES[0]), OpenMode::Read).unwrap();
        let error = hand_over(&vfs, 1).unwrap_err().to_string();
        assert!(error.contains("still open (wal-00000001.seg"), "{error}");
        assert_eq!(state_of(&vfs), (None, 2));
        drop(scanner);
        finish(&vfs, dir(), Path::new("/d/s"), 3).unwrap();
        assert_eq!(state_of(&vfs.crash(CrashStyle::LoseAll)), (Some(member(2)), 0));
    }

    #[test]
    fn another_process_or_another_node_id_changes_nothing() {
        let vfs = directory(1, FaultyVfs::new);
        let earlier = Identity { boot: 0, ..member(1) };
        assert!(matches!(begin(&vfs, dir(), &earlier, member(2)), Err(StorageError::Locked(_))));
        begin(&vfs, dir(), &member(1), member(2)).unwrap();
        let error = finish(&vfs, dir(), Path::new("/d/s"), 4).unwrap_err().to_string();
        assert!(error.contains("belongs to node 3, not 4"), "{error}");
        assert_eq!(state_of(&vfs), (Some(member(1)), 3));
    }
}
