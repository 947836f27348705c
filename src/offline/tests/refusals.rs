//! Every refusal names a remedy and changes nothing.

use super::*;

/// Returns the text of a refusal, and checks that the directory is unchanged.
fn refused(disk: &FaultyVfs, id: NodeId, others: &[NodeId]) -> String {
    let before = image(disk, &dir(id));
    let error = recover(&shared(disk), &dir(id), &options(others, false)).unwrap_err();
    assert_eq!(image(disk, &dir(id)), before, "{error}");
    assert_eq!(error.outcome(), crate::error::Outcome::NotApplied, "{error}");
    error.to_string()
}

#[test]
fn a_directory_in_use_is_refused_by_every_call() {
    let tmp = tempfile::tempdir().unwrap();
    let mut wal = Wal::open(Arc::new(RealVfs), tmp.path(), WAL).unwrap();
    wal.load().unwrap();
    wal.identify(&identity(1)).unwrap();
    let all = [
        inspect(tmp.path()).map(drop),
        survey(&[tmp.path()]).map(drop),
        super::super::recover(tmp.path(), &RecoverOptions::default()).map(drop),
        set_addresses(tmp.path(), &[]).map(drop),
    ];
    for result in all {
        has(result.unwrap_err().to_string(), &["locked by another process; stop it"]);
    }
}

#[test]
fn a_path_without_a_node_is_refused_and_left_alone() {
    let tmp = tempfile::tempdir().unwrap();
    let nowhere = tmp.path().join("nowhere");
    has(inspect(&nowhere).unwrap_err(), &["there is no such directory"]);
    has(set_addresses(&nowhere, &[]).unwrap_err(), &["check the path"]);
    assert!(!nowhere.exists());
    std::fs::write(tmp.path().join("notes.txt"), "mine").unwrap();
    has(inspect(tmp.path()).unwrap_err(), &["holds nothing of a node", "check the path"]);
    assert_eq!(std::fs::read_dir(tmp.path()).unwrap().count(), 1);
    let none: [&Path; 0] = [];
    has(survey(&none).unwrap_err().to_string(), &["name the data directories"]);
}

#[test]
fn with_a_majority_at_hand_nobody_recovers_unless_forced() {
    let disk = cluster();
    let text = refused(&disk, 1, &[2]);
    has(&text, &["/data/n1", "nodes 1 and 2 can elect a leader", "start them", "force"]);
    let done = recover(&shared(&disk), &dir(1), &options(&[2], true)).unwrap();
    assert_ne!(done.cluster, OLD);
    // After the recovery, node 1 needs no other node.
    has(refused(&disk, 1, &[]), &["node 1 can elect a leader", "start it"]);
}

#[test]
fn the_most_advanced_directory_is_asked_for_unless_forced() {
    let disk = FaultyVfs::new();
    let members = membership(&[1, 2, 3, 4, 5], 4);
    make(&disk, 1, &members, at(15, 2));
    make(&disk, 3, &members, at(12, 1));
    let text = refused(&disk, 3, &[1]);
    has(&text, &["/data/n1 is more advanced", "index 15 of term 2", "Recover from that one"]);
    let done = recover(&shared(&disk), &dir(3), &options(&[1], true)).unwrap();
    let text = done.to_string();
    has(&text, &["WHAT MAY BE LOST", "/data/n1 is more advanced", "only voter of cluster"]);
    has(&text, &["Not part of it: nodes 1, 2, 4 and 5", "empty data directories"]);
}

#[test]
fn damage_is_no_ground_to_build_on() {
    let disk = cluster();
    let path = report_of(&disk, 3).snapshots[0].path.clone();
    flip(&disk, &path, 40);
    let text = refused(&disk, 3, &[]);
    has(&text, &["recover from another directory", "damaged at offset", "put back an intact copy"]);
    // Damage in another directory counts as a loss, and its node as missing.
    let survey = survey_of(&disk, &[1, 3]);
    assert_eq!(survey.advice(), Advice::Recover(0));
    has(survey.losses(0).join("\n"), &["/data/n3 is damaged"]);
}

#[test]
fn copies_and_other_clusters_are_told_apart() {
    let disk = cluster();
    for (path, bytes) in image(&disk, &dir(2)) {
        let inside = path.strip_prefix(dir(2)).unwrap();
        disk.create_dir_all(&dir(9).join(SnapshotDir::NAME)).unwrap();
        disk.set_contents(&dir(9).join(inside), bytes);
    }
    has(refused(&disk, 2, &[9]), &["copies of one directory", "only the newer one"]);
    recover_alone(&disk, 3).unwrap();
    let text = refused(&disk, 1, &[3]);
    has(&text, &["/data/n1 belongs to cluster", "directories of one cluster only"]);
    assert_eq!(survey_of(&disk, &[1, 3]).advice(), Advice::Neither);
}

#[test]
fn a_directory_without_a_cluster_or_without_data_is_refused() {
    let disk = FaultyVfs::new();
    disk.create_dir_all(&dir(1).join(SnapshotDir::NAME)).unwrap();
    open(&disk, 1).identify(&Identity { cluster: None, ..identity(1) }).unwrap();
    has(refused(&disk, 1, &[]), &["belongs to no cluster yet", "nothing to recover"]);
    open(&disk, 1).identify(&identity(1)).unwrap();
    has(refused(&disk, 1, &[]), &["received nothing of it yet", "another member"]);
}

#[test]
fn one_that_was_removed_does_not_bring_the_cluster_back() {
    let disk = cluster();
    record_membership(&disk, 3, membership(&[1, 2], 12).encode());
    has(refused(&disk, 3, &[]), &["no member of the cluster any more", "of a member"]);
}

#[test]
fn a_new_address_must_be_one() {
    let disk = cluster();
    let with = |addr: &str| RecoverOptions { addr: Some(addr.to_owned()), ..options(&[], false) };
    for addr in ["nowhere", "0.0.0.0:1", "host:0", "http://h:1", "a:1,b:2", "a\u{1b}[2J:1"] {
        let error = recover(&shared(&disk), &dir(1), &with(addr)).unwrap_err().to_string();
        has(&error, &[&addr.escape_debug().to_string()]);
    }
    recover(&shared(&disk), &dir(1), &with("new:1")).unwrap();
    assert_eq!(report_of(&disk, 1).membership.unwrap().members[0].addr, "new:1");
}

#[test]
#[cfg(feature = "groups")]
fn the_directory_of_many_groups_is_inspected_and_otherwise_refused() {
    use crate::storage::log::shared::{Record, ReplicaId, SharedLog};

    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let mut wal = Wal::open(Arc::new(RealVfs), dir, WAL).unwrap().for_groups();
    wal.load().unwrap();
    wal.identify(&identity(1)).unwrap();
    let own = LogBatch { membership: Some(membership(&[1, 2], 1).encode()), ..LogBatch::default() };
    let (replica, first) = (ReplicaId { group: 7, raft_id: 1 }, LogBatch::default());
    let create = Record::Create { replica, catalogue: 1, about: Bytes::new(), first };
    wal.append_all(&[own], &[create]).unwrap();
    drop(wal);
    has(inspect(dir).unwrap(), &["`Groups`. Replicas of other groups: 1"]);
    let forced = options(&[], true);
    let no_backup = std::io::empty();
    let all = [
        survey(&[dir]).map(drop),
        super::super::recover(dir, &forced).map(drop),
        restore_backup_from(no_backup, dir, 1, "new:1").map(drop),
        std::fs::remove_file(dir.join("identity"))
            .map(|()| recover_as(dir, 1, &forced).map(drop))
            .unwrap(),
    ];
    for result in all {
        has(result.unwrap_err(), &["a `Groups` node", "`Raft`", "Nothing was changed"]);
    }
    assert!(!dir.join("identity").exists());
    assert_eq!(inspect(dir).unwrap().membership, Some(membership(&[1, 2], 1)));
}
