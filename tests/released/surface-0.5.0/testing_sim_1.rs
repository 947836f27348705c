//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn FAULTS_value() -> Is<&'static [raftline::testing::sim::Knob]> {
    const { raftline::testing::sim::FAULTS }.exactly()
}

fn Failure_what(a0: &raftline::testing::sim::Failure) -> Is<String> {
    <raftline::testing::sim::Failure>::what(a0).exactly()
}

fn Failure_traits(
    it: raftline::testing::sim::Failure,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Failure_fields(it: raftline::testing::sim::Failure) {
    let _: Is<raftline::testing::sim::Plan> = it.plan.exactly();
    let _: Is<u64> = it.at.exactly();
    let _: Is<String> = it.reason.exactly();
    let _: Is<String> = it.place.exactly();
    let _: Is<String> = it.trace.exactly();
    let _: Is<bool> = it.hung.exactly();
    let _: Is<u64> = it.digest.exactly();
}

fn Failure_literal() -> raftline::testing::sim::Failure {
    raftline::testing::sim::Failure {
        plan: any(),
        at: any(),
        reason: any(),
        place: any(),
        trace: any(),
        hung: any(),
        digest: any(),
    }
}

const Knob_match: fn(raftline::testing::sim::Knob) = |it| match it {
    raftline::testing::sim::Knob::Nodes { .. } => {}
    raftline::testing::sim::Knob::Spares { .. } => {}
    raftline::testing::sim::Knob::Seconds { .. } => {}
    raftline::testing::sim::Knob::Clients { .. } => {}
    raftline::testing::sim::Knob::ThinkMs { .. } => {}
    raftline::testing::sim::Knob::Keys { .. } => {}
    raftline::testing::sim::Knob::Reads { .. } => {}
    raftline::testing::sim::Knob::TimeoutMs { .. } => {}
    raftline::testing::sim::Knob::SnapshotEntries { .. } => {}
    raftline::testing::sim::Knob::Trailing { .. } => {}
    raftline::testing::sim::Knob::SegmentKib { .. } => {}
    raftline::testing::sim::Knob::MessageBytes { .. } => {}
    raftline::testing::sim::Knob::Inflight { .. } => {}
    raftline::testing::sim::Knob::ApplyLag { .. } => {}
    raftline::testing::sim::Knob::LatencyUs { .. } => {}
    raftline::testing::sim::Knob::DiskUs { .. } => {}
    raftline::testing::sim::Knob::StoreUs { .. } => {}
    raftline::testing::sim::Knob::DurableStore { .. } => {}
    raftline::testing::sim::Knob::Loss { .. } => {}
    raftline::testing::sim::Knob::Duplicate { .. } => {}
    raftline::testing::sim::Knob::Reorder { .. } => {}
    raftline::testing::sim::Knob::SlowLink { .. } => {}
    raftline::testing::sim::Knob::Cut { .. } => {}
    raftline::testing::sim::Knob::OneWay { .. } => {}
    raftline::testing::sim::Knob::Bridge { .. } => {}
    raftline::testing::sim::Knob::Clog { .. } => {}
    raftline::testing::sim::Knob::Kill { .. } => {}
    raftline::testing::sim::Knob::Power { .. } => {}
    raftline::testing::sim::Knob::KillLeader { .. } => {}
    raftline::testing::sim::Knob::Blackout { .. } => {}
    raftline::testing::sim::Knob::Pause { .. } => {}
    raftline::testing::sim::Knob::Skew { .. } => {}
    raftline::testing::sim::Knob::Stall { .. } => {}
    raftline::testing::sim::Knob::DiskError { .. } => {}
    raftline::testing::sim::Knob::DiskFull { .. } => {}
    raftline::testing::sim::Knob::Rot { .. } => {}
    raftline::testing::sim::Knob::Wipe { .. } => {}
    raftline::testing::sim::Knob::Rollback { .. } => {}
    raftline::testing::sim::Knob::StoreError { .. } => {}
    raftline::testing::sim::Knob::StorePanic { .. } => {}
    raftline::testing::sim::Knob::StoreHang { .. } => {}
    raftline::testing::sim::Knob::Transfer { .. } => {}
    raftline::testing::sim::Knob::Join { .. } => {}
    raftline::testing::sim::Knob::Remove { .. } => {}
    raftline::testing::sim::Knob::RemoveLeader { .. } => {}
    raftline::testing::sim::Knob::Move { .. } => {}
    raftline::testing::sim::Knob::Add { .. } => {}
    raftline::testing::sim::Knob::Promote { .. } => {}
    raftline::testing::sim::Knob::Demote { .. } => {}
    raftline::testing::sim::Knob::Replace { .. } => {}
    raftline::testing::sim::Knob::Set { .. } => {}
    raftline::testing::sim::Knob::Swap { .. } => {}
    raftline::testing::sim::Knob::InChange { .. } => {}
    raftline::testing::sim::Knob::Burst { .. } => {}
    raftline::testing::sim::Knob::Shutdown { .. } => {}
    raftline::testing::sim::Knob::Silent { .. } => {}
    raftline::testing::sim::Knob::LongDeadlines { .. } => {}
    raftline::testing::sim::Knob::AddressBook { .. } => {}
    raftline::testing::sim::Knob::HealSome { .. } => {}
    raftline::testing::sim::Knob::Readmit { .. } => {}
    raftline::testing::sim::Knob::AutoPromote { .. } => {}
    raftline::testing::sim::Knob::RemoveDead { .. } => {}
    raftline::testing::sim::Knob::LittleRoom { .. } => {}
    raftline::testing::sim::Knob::Unequal { .. } => {}
    raftline::testing::sim::Knob::Old { .. } => {}
    raftline::testing::sim::Knob::Upgrade { .. } => {}
    raftline::testing::sim::Knob::Keyed { .. } => {}
    raftline::testing::sim::Knob::InboxBytes { .. } => {}
    raftline::testing::sim::Knob::Syncs { .. } => {}
    raftline::testing::sim::Knob::Restore { .. } => {}
    raftline::testing::sim::Knob::Oldest { .. } => {}
    raftline::testing::sim::Knob::StayMixed { .. } => {}
    raftline::testing::sim::Knob::WrongClock { .. } => {}
    raftline::testing::sim::Knob::Weights { .. } => {}
    raftline::testing::sim::Knob::Resync { .. } => {}
    raftline::testing::sim::Knob::Timers { .. } => {}
    raftline::testing::sim::Knob::SlowCapture { .. } => {}
    raftline::testing::sim::Knob::Failover { .. } => {}
    _ => {}
};

fn Knob_variants() {
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Nodes;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Spares;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Seconds;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Clients;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::ThinkMs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Keys;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Reads;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::TimeoutMs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::SnapshotEntries;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Trailing;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::SegmentKib;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::MessageBytes;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Inflight;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::ApplyLag;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::LatencyUs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::DiskUs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::StoreUs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::DurableStore;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Loss;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Duplicate;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Reorder;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::SlowLink;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Cut;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::OneWay;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Bridge;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Clog;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Kill;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Power;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::KillLeader;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Blackout;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Pause;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Skew;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Stall;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::DiskError;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::DiskFull;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Rot;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Wipe;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Rollback;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::StoreError;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::StorePanic;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::StoreHang;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Transfer;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Join;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Remove;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::RemoveLeader;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Move;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Add;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Promote;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Demote;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Replace;
}

fn Knob_variants_2() {
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Set;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Swap;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::InChange;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Burst;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Shutdown;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Silent;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::LongDeadlines;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::AddressBook;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::HealSome;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Readmit;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::AutoPromote;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::RemoveDead;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::LittleRoom;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Unequal;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Old;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Upgrade;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Keyed;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::InboxBytes;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Syncs;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Restore;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Oldest;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::StayMixed;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::WrongClock;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Weights;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Resync;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Timers;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::SlowCapture;
    let _: raftline::testing::sim::Knob = raftline::testing::sim::Knob::Failover;
}

fn Knob_ALL() -> Is<&'static [raftline::testing::sim::Knob]> {
    const { <raftline::testing::sim::Knob>::ALL }.exactly()
}

fn Knob_name(a0: raftline::testing::sim::Knob) -> Is<&'static str> {
    <raftline::testing::sim::Knob>::name(a0).exactly()
}

fn Knob_calm(a0: raftline::testing::sim::Knob) -> Is<u64> {
    <raftline::testing::sim::Knob>::calm(a0).exactly()
}

fn Knob_traits(
    it: raftline::testing::sim::Knob,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

const Mark_match: fn(raftline::testing::sim::Mark) = |it| match it {
    raftline::testing::sim::Mark::CrashBeforeWrite { .. } => {}
    raftline::testing::sim::Mark::CrashInWrite { .. } => {}
    raftline::testing::sim::Mark::CrashAfterWrite { .. } => {}
    raftline::testing::sim::Mark::CrashAfterSend { .. } => {}
    raftline::testing::sim::Mark::CrashInApply { .. } => {}
    raftline::testing::sim::Mark::CrashBeforeApply { .. } => {}
    raftline::testing::sim::Mark::CrashInCapture { .. } => {}
    raftline::testing::sim::Mark::CrashInTransfer { .. } => {}
    raftline::testing::sim::Mark::CrashBeforeRecord { .. } => {}
    raftline::testing::sim::Mark::CrashBeforeRestore { .. } => {}
    raftline::testing::sim::Mark::CrashInRestore { .. } => {}
    raftline::testing::sim::Mark::CrashAfterRestore { .. } => {}
    raftline::testing::sim::Mark::LeaderKilled { .. } => {}
    raftline::testing::sim::Mark::ExitReported { .. } => {}
    raftline::testing::sim::Mark::FailedOverAtOnce { .. } => {}
    raftline::testing::sim::Mark::ExitMisreported { .. } => {}
    raftline::testing::sim::Mark::Blackout { .. } => {}
    raftline::testing::sim::Mark::TornTail { .. } => {}
    raftline::testing::sim::Mark::UnsyncedKept { .. } => {}
    raftline::testing::sim::Mark::Truncated { .. } => {}
    raftline::testing::sim::Mark::SlowSnapshot { .. } => {}
    raftline::testing::sim::Mark::SnapshotSent { .. } => {}
    raftline::testing::sim::Mark::SnapshotInstalled { .. } => {}
    raftline::testing::sim::Mark::SnapshotOverTail { .. } => {}
    raftline::testing::sim::Mark::SnapshotLost { .. } => {}
    raftline::testing::sim::Mark::TransferBroken { .. } => {}
    raftline::testing::sim::Mark::StartsWithout { .. } => {}
    raftline::testing::sim::Mark::InstallResumed { .. } => {}
    raftline::testing::sim::Mark::DurableBehind { .. } => {}
    raftline::testing::sim::Mark::DurableAhead { .. } => {}
    raftline::testing::sim::Mark::StartsFromStore { .. } => {}
    raftline::testing::sim::Mark::CrashInSync { .. } => {}
    raftline::testing::sim::Mark::StateReplaced { .. } => {}
    raftline::testing::sim::Mark::CrashInReplacement { .. } => {}
    raftline::testing::sim::Mark::TransferResumed { .. } => {}
    raftline::testing::sim::Mark::Joined { .. } => {}
    raftline::testing::sim::Mark::Promoted { .. } => {}
    raftline::testing::sim::Mark::VoterRemoved { .. } => {}
    raftline::testing::sim::Mark::LeaderRemoved { .. } => {}
    raftline::testing::sim::Mark::LastVoter { .. } => {}
    raftline::testing::sim::Mark::Replaced { .. } => {}
    raftline::testing::sim::Mark::JointEntered { .. } => {}
    raftline::testing::sim::Mark::JointLeft { .. } => {}
    raftline::testing::sim::Mark::JointInherited { .. } => {}
    raftline::testing::sim::Mark::ReplacedJointly { .. } => {}
    raftline::testing::sim::Mark::Readmitted { .. } => {}
    raftline::testing::sim::Mark::RefusedAlive { .. } => {}
    raftline::testing::sim::Mark::ExpectedJoins { .. } => {}
    raftline::testing::sim::Mark::AutoPromoted { .. } => {}
    raftline::testing::sim::Mark::DeadRemoved { .. } => {}
    raftline::testing::sim::Mark::LeaderDemoted { .. } => {}
    raftline::testing::sim::Mark::MembersSet { .. } => {}
    raftline::testing::sim::Mark::FoundElsewhere { .. } => {}
    raftline::testing::sim::Mark::AddressesSwapped { .. } => {}
    raftline::testing::sim::Mark::CrashInChange { .. } => {}
    raftline::testing::sim::Mark::ExpectedHeard { .. } => {}
    raftline::testing::sim::Mark::RemovedTold { .. } => {}
    raftline::testing::sim::Mark::RemovedRuns { .. } => {}
    raftline::testing::sim::Mark::LingersForOthers { .. } => {}
    raftline::testing::sim::Mark::LeavesBeforeAll { .. } => {}
    raftline::testing::sim::Mark::AddressChanged { .. } => {}
    raftline::testing::sim::Mark::TransferDone { .. } => {}
    raftline::testing::sim::Mark::StepsDown { .. } => {}
    raftline::testing::sim::Mark::TwoLeaders { .. } => {}
    raftline::testing::sim::Mark::Contested { .. } => {}
    raftline::testing::sim::Mark::ForwardedWrite { .. } => {}
    raftline::testing::sim::Mark::ForwardLost { .. } => {}
    raftline::testing::sim::Mark::ReadOnFollower { .. } => {}
    raftline::testing::sim::Mark::ReadOnLeader { .. } => {}
    raftline::testing::sim::Mark::CameAgain { .. } => {}
    raftline::testing::sim::Mark::KeyAgain { .. } => {}
    raftline::testing::sim::Mark::ReplyLost { .. } => {}
    raftline::testing::sim::Mark::OutcomeDropped { .. } => {}
    raftline::testing::sim::Mark::OutcomeTimeout { .. } => {}
    raftline::testing::sim::Mark::OutcomeUnknown { .. } => {}
    raftline::testing::sim::Mark::UnknownHappened { .. } => {}
    raftline::testing::sim::Mark::UnknownNever { .. } => {}
    raftline::testing::sim::Mark::Overloaded { .. } => {}
    raftline::testing::sim::Mark::NoRoom { .. } => {}
    raftline::testing::sim::Mark::Packed { .. } => {}
    raftline::testing::sim::Mark::Rejected { .. } => {}
    raftline::testing::sim::Mark::DiskErrorStops { .. } => {}
    raftline::testing::sim::Mark::DiskFullStops { .. } => {}
    raftline::testing::sim::Mark::StartsOnFullDisk { .. } => {}
    raftline::testing::sim::Mark::SnapshotFailed { .. } => {}
    raftline::testing::sim::Mark::StallDeposes { .. } => {}
    raftline::testing::sim::Mark::RollbackRefused { .. } => {}
    raftline::testing::sim::Mark::RotRefused { .. } => {}
    raftline::testing::sim::Mark::RotCostsLast { .. } => {}
    raftline::testing::sim::Mark::RotHarmless { .. } => {}
    raftline::testing::sim::Mark::StoreErrorStops { .. } => {}
    raftline::testing::sim::Mark::StorePanicStops { .. } => {}
    raftline::testing::sim::Mark::StoreHangs { .. } => {}
    raftline::testing::sim::Mark::SoleVoter { .. } => {}
    raftline::testing::sim::Mark::OneWayCut { .. } => {}
    raftline::testing::sim::Mark::Bridged { .. } => {}
    raftline::testing::sim::Mark::ShutDownLeader { .. } => {}
    raftline::testing::sim::Mark::ShutDownFollower { .. } => {}
    raftline::testing::sim::Mark::ShutDownBusy { .. } => {}
    raftline::testing::sim::Mark::SaysWhere { .. } => {}
    raftline::testing::sim::Mark::SealedReopened { .. } => {}
    raftline::testing::sim::Mark::SilentLoss { .. } => {}
    raftline::testing::sim::Mark::Refused { .. } => {}
    raftline::testing::sim::Mark::RefusedStale { .. } => {}
    raftline::testing::sim::Mark::LongWait { .. } => {}
    raftline::testing::sim::Mark::CoveredWait { .. } => {}
    raftline::testing::sim::Mark::InboxFull { .. } => {}
    raftline::testing::sim::Mark::HealedSome { .. } => {}
    raftline::testing::sim::Mark::OldRefused { .. } => {}
    raftline::testing::sim::Mark::OldStops { .. } => {}
    raftline::testing::sim::Mark::VersionRaised { .. } => {}
    raftline::testing::sim::Mark::PausedLeader { .. } => {}
    raftline::testing::sim::Mark::ReadBack { .. } => {}
    raftline::testing::sim::Mark::DurableKeyAgain { .. } => {}
    raftline::testing::sim::Mark::KeyEarly { .. } => {}
    raftline::testing::sim::Mark::MixedAtOne { .. } => {}
    raftline::testing::sim::Mark::MixedAtTwo { .. } => {}
    raftline::testing::sim::Mark::ThreeReleases { .. } => {}
    raftline::testing::sim::Mark::FastClockLeads { .. } => {}
    raftline::testing::sim::Mark::HandedToHeavier { .. } => {}
    raftline::testing::sim::Mark::ForwardAbandoned { .. } => {}
    raftline::testing::sim::Mark::OrderedInParts { .. } => {}
    raftline::testing::sim::Mark::JobsSuperseded { .. } => {}
    raftline::testing::sim::Mark::RestoreSuperseded { .. } => {}
    raftline::testing::sim::Mark::Resynced { .. } => {}
    raftline::testing::sim::Mark::ResyncAbandoned { .. } => {}
    raftline::testing::sim::Mark::SkipAdvised { .. } => {}
    raftline::testing::sim::Mark::StatesCompared { .. } => {}
    raftline::testing::sim::Mark::NothingToCompare { .. } => {}
    raftline::testing::sim::Mark::DivergenceNamed { .. } => {}
    _ => {}
};

fn Mark_variants() {
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashBeforeWrite;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInWrite;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashAfterWrite;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashAfterSend;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInApply;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashBeforeApply;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInCapture;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInTransfer;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashBeforeRecord;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashBeforeRestore;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInRestore;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashAfterRestore;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LeaderKilled;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ExitReported;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::FailedOverAtOnce;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ExitMisreported;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Blackout;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::TornTail;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::UnsyncedKept;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Truncated;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SlowSnapshot;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SnapshotSent;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SnapshotInstalled;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SnapshotOverTail;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SnapshotLost;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::TransferBroken;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StartsWithout;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::InstallResumed;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DurableBehind;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DurableAhead;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StartsFromStore;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInSync;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StateReplaced;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInReplacement;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::TransferResumed;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Joined;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Promoted;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::VoterRemoved;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LeaderRemoved;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LastVoter;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Replaced;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::JointEntered;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::JointLeft;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::JointInherited;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ReplacedJointly;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Readmitted;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RefusedAlive;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ExpectedJoins;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::AutoPromoted;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DeadRemoved;
}

fn Mark_variants_2() {
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LeaderDemoted;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::MembersSet;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::FoundElsewhere;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::AddressesSwapped;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CrashInChange;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ExpectedHeard;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RemovedTold;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RemovedRuns;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LingersForOthers;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LeavesBeforeAll;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::AddressChanged;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::TransferDone;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StepsDown;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::TwoLeaders;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Contested;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ForwardedWrite;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ForwardLost;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ReadOnFollower;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ReadOnLeader;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CameAgain;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::KeyAgain;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ReplyLost;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OutcomeDropped;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OutcomeTimeout;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OutcomeUnknown;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::UnknownHappened;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::UnknownNever;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Overloaded;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::NoRoom;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Packed;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Rejected;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DiskErrorStops;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DiskFullStops;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StartsOnFullDisk;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SnapshotFailed;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StallDeposes;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RollbackRefused;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RotRefused;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RotCostsLast;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RotHarmless;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StoreErrorStops;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StorePanicStops;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StoreHangs;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SoleVoter;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OneWayCut;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Bridged;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ShutDownLeader;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ShutDownFollower;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ShutDownBusy;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SaysWhere;
}
