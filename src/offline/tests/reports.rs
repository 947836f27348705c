//! What `inspect` reports, and that it changes nothing.

use super::*;
use crate::base::internal::{ChangedReplay, RecordExtension, Verdict};

#[test]
fn a_report_tells_who_whom_and_what() {
    let disk = cluster();
    let report = report_of(&disk, 1);
    assert!(report.is_sound() && report.log.whole && !report.log.sealed, "{report}");
    assert_eq!((report.log.compacted, report.log.last), (at(5, 1), at(15, 2)));
    assert_eq!(report.log.pending_changes, [15]);
    assert_eq!(report.place(), Some((OLD, 1)));
    assert_eq!((report.snapshots.len(), report.snapshots[0].relied), (1, true));
    let words = [
        "/data/n1",
        "node 1 of cluster 0000000000000000000000000000001d, raft id 1",
        "started 3 times",
        "members as of index 4:",
        "node 2    voter    raft id 2    old-2:1",
        "<- this directory",
        "changes that this node has not applied yet: at index 15",
        "log: entries 6 to 15, 10 of them",
        "term 1: 6 to 12",
        "term 2: 13 to 15",
        "term 2, voted for node 1; known to be committed up to index 12",
        "not closed cleanly; nothing is torn",
        "snapshot at index 6 of term 1, 17 bytes, membership of index 4: the log relies on it",
        "Every checksum is right.",
    ];
    has(report, &words);
    open(&disk, 1).close().unwrap();
    assert!(report_of(&disk, 1).log.sealed);
}

#[test]
fn what_was_agreed_to_and_never_founded_is_no_membership() {
    let disk = FaultyVfs::new();
    open(&disk, 1).identify(&Identity { cluster: None, ..identity(1) }).unwrap();
    let agreed = membership(&[1, 2, 3], 0);
    for record in [agreed.encode(), Bytes::new()] {
        record_membership(&disk, 1, record.clone());
        let report = report_of(&disk, 1);
        assert_eq!((&report.membership, report.damage.len()), (&None, 0));
        assert_eq!(report.agreed, Some(agreed.clone()).filter(|_| !record.is_empty()));
        let said = report.to_string();
        assert_eq!(said.contains("with nodes 1, 2 and 3, and does not know"), !record.is_empty());
        has(recover_alone(&disk, 1).unwrap_err(), &["nothing to recover"]);
    }
}

#[test]
fn a_look_changes_nothing_and_a_torn_end_stays() {
    let disk = FaultyVfs::new();
    make(&disk, 1, &membership(&[1, 2, 3], 4), at(15, 2));
    let mut wal = open(&disk, 1);
    wal.identify(&identity(1)).unwrap();
    disk.fail_at(1, Fault::Short);
    let entries = vec![command(16, 2), command(17, 2)];
    wal.append(&[LogBatch { entries, ..LogBatch::default() }]).unwrap_err();
    drop(wal);
    let disk = disk.crash(CrashStyle::KeepAll);
    let before = image(&disk, &dir(1));
    for _ in 0..2 {
        let report = report_of(&disk, 1);
        assert_eq!(report.log.last, at(15, 2));
        assert!(report.to_string().contains("the next start drops the unfinished end"), "{report}");
        plan(&shared(&disk), &dir(1), None, &options(&[], false)).unwrap();
        survey_of(&disk, &[1]);
    }
    assert_eq!(image(&disk, &dir(1)), before);
}

#[test]
fn a_copy_without_a_lock_file_is_looked_at_and_gets_none() {
    let disk = cluster();
    disk.remove(&dir(1).join("LOCK")).unwrap();
    report_of(&disk, 1);
    assert!(!disk.list(&dir(1)).unwrap().contains(&"LOCK".to_owned()));
}

/// The first file of a log that has several.
fn first_segment(disk: &FaultyVfs, id: NodeId) -> PathBuf {
    let report = report_of(disk, id);
    report.log.segments.iter().find(|s| s.generation.is_some()).unwrap().path.clone()
}

#[test]
fn damage_is_told_with_file_offset_and_remedy_and_the_rest_is_shown() {
    let disk = cluster();
    let segment = first_segment(&disk, 1);
    flip(&disk, &segment, 300);
    let report = report_of(&disk, 1);
    assert!(!report.is_sound() && !report.log.whole);
    assert_eq!(report.membership, Some(membership(&[1, 2, 3], 4)));
    assert_eq!(report.log.hard_state.term, 2);
    let name = segment.file_name().unwrap().to_str().unwrap();
    has(&report, &["DAMAGED:", name, "is damaged at offset", "let it join again", "log: damaged"]);
    has(&report, &["node 2    voter", "snapshot at index 6"]);
    flip(&disk, &dir(1).join("identity"), 20);
    let report = report_of(&disk, 1);
    assert!(report.identity.is_none() && report.membership.is_some());
    assert!(report.to_string().contains("its checksum is wrong"), "{report}");
}

#[test]
fn the_body_of_every_snapshot_is_verified_and_a_missing_one_is_missed() {
    let disk = cluster();
    let path = report_of(&disk, 2).snapshots[0].path.clone();
    let size = disk.contents(&path).unwrap().len();
    flip(&disk, &path, size - 1);
    has(report_of(&disk, 2), &["checksum of the body is"]);
    disk.remove(&path).unwrap();
    let report = report_of(&disk, 2);
    assert!(!report.is_sound());
    has(report, &["relies on this snapshot, and it is missing", "Put back an intact copy"]);
}

#[test]
fn the_longest_log_of_the_highest_term_is_the_one_to_recover_from() {
    let disk = cluster();
    make(&disk, 4, &membership(&[1, 2, 3, 4, 5, 6, 7], 5), at(12, 1));
    let survey = survey_of(&disk, &[3, 2, 1]);
    assert_eq!((survey.best, survey.advice()), (Some(2), Advice::Start));
    assert!(survey.to_string().contains("They are a majority: start these nodes"), "{survey}");
    // The newest membership counts, whichever directory holds it.
    let survey = survey_of(&disk, &[3, 4, 2]);
    assert_eq!((survey.best, survey.advice()), (Some(2), Advice::Recover(2)));
    assert_eq!(survey.quorums[0].missing, [1, 5, 6, 7]);
    has(&survey, &["Found 3 of 7 voters, 4 are needed; nodes 1, 5, 6 and 7 are missing."]);
    has(
        &survey,
        &["recover from /data/n2, the most advanced (its log ends at index 14 of term 2)"],
    );
    has(&survey, &["What only nodes 1, 5, 6 and 7 had beyond index 14 (term 2) is lost for good"]);
    has(&survey, &["Entries 13 to 14 of this directory are not known to be committed"]);
}

#[test]
fn in_the_middle_of_a_change_both_majorities_count() {
    let disk = FaultyVfs::new();
    let mut joint = membership(&[1, 2, 3, 4, 5], 4);
    joint.conf_state.voters = vec![1, 2, 3];
    joint.conf_state.voters_outgoing = vec![3, 4, 5];
    for id in 1..=4 {
        make(&disk, id, &joint, at(12, 1));
    }
    let half = survey_of(&disk, &[1, 2]);
    assert_eq!(half.advice(), Advice::Recover(0), "{half}");
    assert!(half.quorums[0].is_met() && !half.quorums[1].is_met());
    assert!(half.to_string().contains("Found 0 of 3 voters, 2 are needed"), "{half}");
    has(report_of(&disk, 1), &["majorities both of node 3, node 4 and node 5"]);
    assert_eq!(survey_of(&disk, &[1, 3, 4]).advice(), Advice::Start);
    let done = recover(&shared(&disk), &dir(1), &options(&[2], false)).unwrap();
    assert_eq!(done.plan.dismissed, [2, 3, 4, 5]);
    let membership = report_of(&disk, 1).membership.unwrap();
    assert!(membership.conf_state.voters_outgoing.is_empty());
}

#[test]
fn the_plan_names_an_uncommitted_entry_that_restores_a_backup() {
    let disk = cluster();
    let entry = |index, number| {
        let data = crate::consensus::node::envelope::replace(crate::types::BackupId {
            membership: 4,
            number,
        });
        Entry { term: 2, index, data, ..Entry::default() }
    };
    // The first one only removes files.
    let entries = vec![entry(16, 0), entry(17, 9)];
    open(&disk, 1).append(&[LogBatch { entries, ..LogBatch::default() }]).unwrap();
    let text = plan(&shared(&disk), &dir(1), None, &options(&[], false)).unwrap().to_string();
    assert!(text.contains("Entry 17 restores a backup") && !text.contains("Entry 16"), "{text}");
}

#[test]
fn r57_a_directory_differs_while_it_reports_a_changed_replay() {
    let disk = cluster();
    let record = |extension: RecordExtension| {
        let members = membership(&[1, 2, 3], 4).encode();
        record_membership(&disk, 1, [&members[..], &extension.encode_to_vec()].concat().into());
    };
    let replay = ChangedReplay { id: 1, given_by: 6, replayed_by: 7, ..Default::default() };
    record(RecordExtension { changed_replay: Some(replay.clone()), ..Default::default() });
    has(report_of(&disk, 1), &["ITS STATE DIFFERS", "replies of program version 6"]);
    assert_eq!(survey_of(&disk, &[1, 2]).best, Some(1));

    // The old program is back, and the leader does not know that yet.
    let verdict = Verdict { changed_replays: vec![replay], ..Default::default() };
    record(RecordExtension { verdict: Some(verdict), ..Default::default() });
    assert!(!report_of(&disk, 1).differs);
}
