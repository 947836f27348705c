//! Each call of the file layer fails in turn. The log then stops, and nothing acknowledged is lost
//! (R5).

use super::*;
use crate::testing::vfs::Fault;

#[test]
fn after_any_failed_call_the_log_stops_and_loses_nothing() {
    for (name, steps, empty) in scripts_on_both_systems() {
        for fault in [Fault::Io, Fault::Full, Fault::Short] {
            let mut call = 1;
            while fails_cleanly(empty(), name, &steps, call, fault) {
                call += 1;
            }
            assert!(call > 30, "{name}: only {call} calls");
        }
    }
}

/// Returns whether the workload reached the fault.
fn fails_cleanly(vfs: FaultyVfs, name: &str, steps: &[Step], call: u64, fault: Fault) -> bool {
    let what = format!("{name}: {fault:?} at call {call}");
    vfs.fail_at(call, fault);
    let Ok(mut wal) = open(&vfs) else { return true };
    let (allowed, error) = match wal.load() {
        Ok(_) => run_script(&mut wal, steps),
        Err(error) => (vec![Recovered::default()], Some(error)),
    };
    error.iter().for_each(|error| require_poisoned(&mut wal, &vfs, error, &what));
    // On a full disk, the log may succeed in another way.
    let met = vfs.calls() >= call;
    drop(wal);
    require_allowed(load(&vfs.fork()), &allowed, &what);
    error.is_some() || met
}

fn require_poisoned(wal: &mut Wal, vfs: &FaultyVfs, error: &StorageError, what: &str) {
    assert!(matches!(error, StorageError::Io { .. }), "{what}: {error}");
    assert!(error.to_string().contains("/data/log"), "{what}: {error}");
    if error.lacks_file() {
        return assert!(matches!(
            error,
            StorageError::Io { op: "create segment" | "fill segment", .. }
        ));
    }
    let calls = vfs.calls();
    let results = [
        wal.append(&[vote(9, 9)]),
        wal.compact(at(1, 1)),
        wal.identify(&identity(9)),
        wal.close(),
        wal.load().map(drop),
    ];
    for result in results {
        assert!(matches!(result, Err(StorageError::Poisoned)), "{what}: {result:?}");
    }
    assert_eq!(vfs.calls(), calls, "{what}: the files were touched after the failure");
}

/// If the thread cannot prepare a segment, the log creates another file. It fails only if that
/// fails, too.
#[test]
fn a_failed_preparation_is_tried_again_with_another_file() {
    let vfs = FaultyVfs::new();
    let options = WalOptions { segment_size: SEGMENT, prepare_ahead: true };
    let mut wal = written(&vfs, options, [entries(1, 1, 1, 100)]);
    // Write and sync of this append, then the creation of the next segment's file.
    vfs.fail_at(3, Fault::Full);
    wal.append(&[entries(2, 2, 1, 1200)]).unwrap();
    wal.append(&[entries(3, 3, 1, 1200)]).unwrap();
    drop(wal);
    assert_eq!(load(&vfs).unwrap().1.entries.len(), 3);
}

/// A nearly full disk must not fill up with remains of unused files, start after start.
#[test]
fn a_segment_that_could_not_be_made_leaves_nothing_behind() {
    // Creation, filling, sync, and sync of the directory, in this order.
    for call in 1..=4 {
        let (vfs, mut wal) = new_log(SEGMENT, [entries(1, 1, 1, 1200)]);
        let before = image(&vfs);
        vfs.fail_at(call, Fault::Full);
        let error = wal.append(&[entries(2, 2, 1, 1200)]).unwrap_err();
        assert!(error.to_string().contains("wal-00000002.seg") || call == 4, "{call}: {error}");
        drop(wal);
        assert_eq!(image(&vfs), before, "call {call}");
    }
}
