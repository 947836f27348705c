//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn AlarmKind_match(it: raftline::AlarmKind) {
    match it {
        raftline::AlarmKind::CallsFail { .. } => {}
        raftline::AlarmKind::MemberCallsFail { .. } => {}
        raftline::AlarmKind::ClockSkew { .. } => {}
        raftline::AlarmKind::TimeAhead { .. } => {}
        raftline::AlarmKind::OutOfFiles { .. } => {}
        raftline::AlarmKind::RestoredAlone { .. } => {}
        raftline::AlarmKind::PeersSilent { .. } => {}
        raftline::AlarmKind::StoreDiskFull { .. } => {}
        raftline::AlarmKind::StoreDiskLow { .. } => {}
        raftline::AlarmKind::VolatileNoQuorum { .. } => {}
        raftline::AlarmKind::CatalogueNoQuorum { .. } => {}
        raftline::AlarmKind::GroupNoQuorum { .. } => {}
        raftline::AlarmKind::ReplicaDiffers { .. } => {}
        raftline::AlarmKind::NoQuorumAgrees { .. } => {}
        raftline::AlarmKind::Isolated { .. } => {}
        raftline::AlarmKind::DigestFails { .. } => {}
        raftline::AlarmKind::FieldsDropped { .. } => {}
        raftline::AlarmKind::TimerOverdue { .. } => {}
        raftline::AlarmKind::WakeRefused { .. } => {}
        raftline::AlarmKind::MigrationFailed { .. } => {}
        raftline::AlarmKind::GroupsDegraded { .. } => {}
        raftline::AlarmKind::GroupsAtRisk { .. } => {}
        raftline::AlarmKind::GroupsUnavailable { .. } => {}
        raftline::AlarmKind::FileDamaged { .. } => {}
        raftline::AlarmKind::NoSchema { .. } => {}
        raftline::AlarmKind::OlderSqlite { .. } => {}
        raftline::AlarmKind::CommandHangs { .. } => {}
        raftline::AlarmKind::ArchiveFails { .. } => {}
        raftline::AlarmKind::RestoreUnfinished { .. } => {}
        raftline::AlarmKind::FormerHistory { .. } => {}
        raftline::AlarmKind::ContentsKept { .. } => {}
        raftline::AlarmKind::ContentsReplaced { .. } => {}
        raftline::AlarmKind::LinkBroken { .. } => {}
        raftline::AlarmKind::SnapshotWithheld { .. } => {}
        raftline::AlarmKind::SnapshotRefused { .. } => {}
        raftline::AlarmKind::MemberElsewhere { .. } => {}
        raftline::AlarmKind::CopyRuns { .. } => {}
        raftline::AlarmKind::ReplayDiffers { .. } => {}
        raftline::AlarmKind::StoreOverloaded { .. } => {}
        _ => {}
    }
}

fn AlarmKind_variants() {
    let _: raftline::AlarmKind = raftline::AlarmKind::CallsFail;
    let _: raftline::AlarmKind = raftline::AlarmKind::MemberCallsFail;
    let _: raftline::AlarmKind = raftline::AlarmKind::ClockSkew;
    let _: raftline::AlarmKind = raftline::AlarmKind::TimeAhead;
    let _: raftline::AlarmKind = raftline::AlarmKind::OutOfFiles;
    let _: raftline::AlarmKind = raftline::AlarmKind::RestoredAlone;
    let _: raftline::AlarmKind = raftline::AlarmKind::PeersSilent;
    let _: raftline::AlarmKind = raftline::AlarmKind::StoreDiskFull;
    let _: raftline::AlarmKind = raftline::AlarmKind::StoreDiskLow;
    let _: raftline::AlarmKind = raftline::AlarmKind::VolatileNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::CatalogueNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::ReplicaDiffers;
    let _: raftline::AlarmKind = raftline::AlarmKind::NoQuorumAgrees;
    let _: raftline::AlarmKind = raftline::AlarmKind::Isolated;
    let _: raftline::AlarmKind = raftline::AlarmKind::DigestFails;
    let _: raftline::AlarmKind = raftline::AlarmKind::FieldsDropped;
    let _: raftline::AlarmKind = raftline::AlarmKind::TimerOverdue;
    let _: raftline::AlarmKind = raftline::AlarmKind::WakeRefused;
    let _: raftline::AlarmKind = raftline::AlarmKind::MigrationFailed;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsDegraded;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsAtRisk;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsUnavailable;
    let _: raftline::AlarmKind = raftline::AlarmKind::FileDamaged;
    let _: raftline::AlarmKind = raftline::AlarmKind::NoSchema;
    let _: raftline::AlarmKind = raftline::AlarmKind::OlderSqlite;
    let _: raftline::AlarmKind = raftline::AlarmKind::CommandHangs;
    let _: raftline::AlarmKind = raftline::AlarmKind::ArchiveFails;
    let _: raftline::AlarmKind = raftline::AlarmKind::RestoreUnfinished;
    let _: raftline::AlarmKind = raftline::AlarmKind::FormerHistory;
    let _: raftline::AlarmKind = raftline::AlarmKind::ContentsKept;
    let _: raftline::AlarmKind = raftline::AlarmKind::ContentsReplaced;
    let _: raftline::AlarmKind = raftline::AlarmKind::LinkBroken;
    let _: raftline::AlarmKind = raftline::AlarmKind::SnapshotWithheld;
    let _: raftline::AlarmKind = raftline::AlarmKind::SnapshotRefused;
    let _: raftline::AlarmKind = raftline::AlarmKind::MemberElsewhere;
    let _: raftline::AlarmKind = raftline::AlarmKind::CopyRuns;
    let _: raftline::AlarmKind = raftline::AlarmKind::ReplayDiffers;
    let _: raftline::AlarmKind = raftline::AlarmKind::StoreOverloaded;
}
