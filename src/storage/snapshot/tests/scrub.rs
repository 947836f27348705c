//! The background checks of snapshots and staged backups (R36).

use std::sync::Arc;

use super::*;
use crate::storage::log::FileCheck;
use crate::testing::vfs::FaultyVfs;
use crate::types::BackupId;

fn run(mut check: Box<dyn FileCheck>) -> Result<(), StorageError> {
    while check.step(7)? > 0 {}
    Ok(())
}

#[test]
fn r36_a_check_finds_every_flip_in_a_snapshot_and_in_a_backup() {
    let (vfs, backup) = (FaultyVfs::new(), BackupId { membership: 1, number: 5 });
    let dir = SnapshotDir::open(Arc::new(vfs.clone()), "/s").unwrap();
    write(&dir, 9, b"the state of the Store");
    let intact = vfs.contents(&dir.path(at(9))).unwrap();
    for flipped in (0..intact.len()).map(Some).chain([None]) {
        let mut bytes = intact.clone();
        flipped.into_iter().for_each(|at| bytes[at] ^= 1);
        vfs.set_contents(&dir.path(at(9)), bytes.clone());
        vfs.set_contents(Path::new("/s/backup-1-5.snap"), bytes);
        for check in [dir.snapshot_check(at(9)), dir.backup_check(backup)] {
            let found = run(check).map_err(|e| matches!(e, StorageError::Corrupt { .. }));
            assert_eq!(found, flipped.map_or(Ok(()), |_| Err(true)), "{flipped:?}");
        }
    }
}

#[test]
fn r36_a_snapshot_that_is_replaced_or_removed_during_its_check_is_not_damaged() {
    for new in FaultyVfs::SYSTEMS {
        let dir = SnapshotDir::open(Arc::new(new()), "/s").unwrap();
        let begun = || {
            let mut check = dir.snapshot_check(at(9));
            assert_eq!(check.step(7).unwrap(), 7);
            check
        };
        write(&dir, 9, b"one order of the records");
        let check = begun();
        write(&dir, 9, b"another order of them");
        assert_eq!(dir.body(at(9)), b"another order of them");
        run(check).unwrap();
        let check = begun();
        dir.retain(10, |_| false).unwrap();
        assert!(!dir.remains(at(9)).unwrap());
        run(check).unwrap();
    }
}
