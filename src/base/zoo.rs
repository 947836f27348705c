//! The bug zoo: deliberate defects for mutation testing, which prove that the checks catch them.
//! Each is one line in the code that it breaks.
//!
//! Each line of the table below has the variant of `Bug`, its name, the rule that it breaks, the
//! `Layer` of checks that must catch it, and what is wrong.
//!
//! Only a build with `--cfg raftline_zoo` has them; no feature enables them. In any other build
//! [`has`] is a constant false, and the defects are compiled out. In a zoo build the environment
//! variable `RAFTLINE_BUG` chooses one by its name, once per process; without it there is none.
//!
//! This module only selects the defect. Each call site of [`has`] breaks a rule in one short `if`.

macro_rules! bugs {
    ($($bug:ident $name:literal $rule:literal $layer:expr, $what:literal;)*) => {
        /// A deliberate defect.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[cfg_attr(not(all(feature = "groups", feature = "archive")), allow(dead_code, reason = "some need these"))]
        pub(crate) enum Bug {
            $(#[doc = $what] $bug,)*
        }

        #[cfg(any(test, raftline_zoo))]
        impl Bug {
            const ALL: &'static [(Self, &'static str)] = &[$((Self::$bug, $name),)*];
        }

        /// Every defect, with what must catch it.
        #[cfg(any(test, feature = "internal"))]
        pub const ENTRIES: &[Entry] =
            &[$(Entry { name: $name, rule: $rule, layer: $layer, what: $what },)*];
    };
}

#[cfg(any(test, feature = "internal"))]
use Layer::{
    Archive, CrashStates, Deploys, Failures, Flawed, Flips, Groups, IoFaults, Leaders, Lean,
    Lifecycle, NoSpace, Plain, Planner, SharedLog, Sim, Skips, Tenants,
};

/// The knobs with which a run begins by killing its leader.
#[cfg(any(test, feature = "internal"))]
const FAILOVER: &str = "failover=1 nodes=5 seconds=5 latency_us=400 disk_us=300 loss=0 reorder=0 \
    duplicate=0 slow_link=0 silent=0 slow_capture=0 old=0";

/// The knobs with which callers have many calls in flight at Stores that take time.
#[cfg(any(test, feature = "internal"))]
const PIPELINES: &str = "pipelines=1 burst=4000 command_us=30000 transfer=3000 nodes=3 old=0";

/// The knobs with which leaders lose the entries of lists that they have begun.
#[cfg(any(test, feature = "internal"))]
const LOST_LISTS: &str = "pipelines=1 burst=1000 command_us=30000 cut=2000 nodes=3 old=0";

bugs! {
    // What leaves, and when.
    SendBeforeDurable "send-before-durable" "R2" Sim(100), "everything of a Ready leaves before its batch is durable";
    VoteBeforeDurable "vote-before-durable" "R2" Sim(100), "a vote leaves before it is durable";
    AckBeforeDurable "ack-before-durable" "R2" Sim(100), "entries are acknowledged before they are durable";
    OvertakeVote "overtake-vote" "R2" Sim(500), "a heartbeat response overtakes the write of a vote";
    NewTermAtOnce "new-term-at-once" "H6" Lean(500, "disk_us=30000 latency_us=100"), "messages of a term leave before the term is durable";
    CountUnsynced "count-unsynced" "R2" Sim(100), "a leader counts its own entries before they are durable";

    // Terms and roles.
    LeadWithoutVote "lead-without-vote" "H1" Lean(1500, "remove_leader=4000 join=3000 spares=3"), "a leader that was removed goes on to lead";
    VoteForgotten "vote-forgotten" "I2" Sim(500), "a start forgets whom the node has voted for";
    SendWhileStalled "send-while-stalled" "R12" Sim(500), "a leader goes on sending behind a stalled disk";
    BlockedLeaderStays "blocked-leader-stays" "R72" Lean(300, "lasting=1 hangs_at=300 nodes=3"), "a leader whose entries keep getting lost goes on to lead";
    SlowMeansBlocked "slow-means-blocked" "R72" Lean(300, "lasting=1 hangs_at=0 bandwidth=1000 nodes=3"), "a leader steps down because its entries take long";
    CommitBelowApplied "commit-below-applied" "H8" Lean(500, "durable_store=1 power=4000 disk_us=30000"), "a start takes the commit index of the log, however far the Store is";
    CommitAhead "commit-ahead" "H8" Sim(1000), "a commit index reaches the disk before the entries that it speaks of";

    LeaseOutlivesLeader "lease-outlives-leader" "R40" Lean(300, FAILOVER), "a follower ignores requests for votes although its leader has exited";
    EarlyPreVoteLost "early-pre-vote-lost" "R40" Lean(500, FAILOVER), "a pre-vote that arrives just before the leader's exit is known stays unanswered";
    AllCampaignAtOnce "all-campaign-at-once" "R40" Lean(300, FAILOVER), "all survivors campaign at the same time";
    FailoverWithoutPreVote "failover-without-pre-vote" "R40" Lean(300, FAILOVER), "a follower that takes its leader for dead raises the term without asking";

    VoteForAnyLog "vote-for-any-log" "I4" Sim(500), "a vote is given whatever the candidate's log lacks";
    CandidateWaits "candidate-waits" "I15" Lean(500, "nodes=3 cut=3000 kill_leader=3000"), "a candidate waits for its votes for ever";
    StaleIsHostile "stale-is-hostile" "gate" Sim(100), "a message that comes late counts as an attack";
    TickAlways "tick-always" "R11" Lean(1500, "nodes=3 stall=3000 kill_leader=3000 snapshot_entries=4 trailing=0 cut=4000 disk_us=30000 join=3000 remove=4000 spares=3"), "a node campaigns while its disk holds up what it knows";

    ClockUnchecked "clock-unchecked" "R29" Lean(200, "wrong_clock=1 old=0"), "a leader stamps its own clock, however wrong";
    OldClocksTrusted "old-clocks-trusted" "R29" Lean(100, "freezes=1 pause=3000 wrong_clock=0 nodes=3"), "a leader stamps commands by the reports from before a stall";

    // Timers.
    WakeOnlyByCalls "wake-only-by-calls" "R38" Lean(100, "timers=1 old=0"), "a due deadline waits for the next command";
    WakeEarly "wake-early" "R38" Lean(100, "timers=1 old=0"), "a leader appends no-ops for a deadline that is not due";

    // Comparing replicas.
    RepliesUncompared "replies-uncompared" "R33" Sim(100), "replicas compare which commands were rejected, but not the replies";
    HistoryFromZero "history-from-zero" "R33" Sim(300), "a node answers for replies that its Store gave in an earlier run";
    HistoryOutlivesRestore "history-outlives-restore" "R33" Sim(300), "a node answers for replies that a snapshot has replaced";
    DigestLate "digest-late" "R33" Sim(1000), "a Store that is past the index of a comparison takes part in it";
    ProgramsCompared "programs-compared" "R33" Sim(1000), "the digests of different programs are taken for a difference";

    // The life of a cluster.
    BootstrapWithoutAll "bootstrap-without-all" "L1" Lifecycle(300), "nodes bootstrap a cluster without those that do not answer";
    FoundersDiffer "founders-differ" "R48" Lifecycle(100), "initial members whose Stores differ all vote from the beginning";
    ClaimIgnored "claim-ignored" "R47" Plain(100), "nodes that call lead together each bootstrap a cluster";
    LeadRefusesLate "lead-refuses-late" "L2" Plain(100), "lead fails if a cluster has appeared since find_leader_info";
    UnopenedIsEmpty "unopened-is-empty" "R47" Plain(500), "a peer that has not opened its directory counts as empty";
    AskedForgotten "asked-forgotten" "L3" Plain(100), "members are not looked for at the addresses of find_leader_info";
    SplitUnreported "split-unreported" "L7" Plain(100), "two clusters do not report each other";
    JoinForEver "join-for-ever" "L3" Plain(200), "empty nodes keep trying to join a cluster that is gone";
    PromoteUnrestored "promote-unrestored" "R17" Plain(100), "a learner is promoted before its Store has restored";
    EndsAtRemoval "ends-at-removal" "R17" Lifecycle(3000), "a removed node ends before the others know of its removal";
    ResyncCoversLater "resync-covers-later" "R34" Lean(200, "nodes=3 resync=2000"), "the snapshot of a resync also replaces the entries above it";
    ResyncDropsJobs "resync-drops-jobs" "R34" Lean(200, "nodes=3 resync=2000"), "an abandoned resync never gives the Store the entries that it has held back";
    BrokenLinkCounts "broken-link-counts" "R62" Lifecycle(500), "voters that do not reach each other count as a quorum";
    LaggardCounts "laggard-counts" "R62" Groups(500), "a replica that has not caught up counts towards a quorum";
    StoppingCounts "stopping-counts" "R62" Lifecycle(500), "a voter that is about to stop counts towards the quorum that a removal leaves";
    MoveUnannounced "move-unannounced" "L3" Lifecycle(100), "a node does not announce its new address";
    CopyDisplaces "copy-displaces" "R56" Plain(200), "a copy of a directory takes the place of a member that still answers";
    JoinsAnyCaller "joins-any-caller" "R56" Plain(200), "an empty node joins a cluster that calls it, although its own peers are outside that one";
    StrayServes "stray-serves" "R56" Plain(300), "a node that has bootstrapped alone serves beside the cluster that has it as a member";
    ForkServes "fork-serves" "R92" Plain(300), "the gate lets the calls to a fork pass, so only the core refuses them";
    RestartedForkServes "restarted-fork-serves" "R56" Plain(500), "the only voter of a fork with a read replica takes writes after a restart";
    ForkConfirmsReads "fork-confirms-reads" "R56" Plain(500), "a node that refuses calls still gives the read index to its read replica";
    AheadServesReads "ahead-serves-reads" "R74" Plain(500), "a node that has committed other entries than its leader answers linearizable reads";
    RefusalIsSilence "refusal-is-silence" "R47" Plain(200), "a node that its peers refuse bootstraps a cluster";
    LeadsBesideSilence "leads-beside-silence" "R47" Plain(200), "lead creates a cluster while a listed peer does not answer";
    FirstLeads "first-leads" "R48" Plain(300), "the first node that calls lead bootstraps, although a peer has larger contents";
    ContentsUnkept "contents-unkept" "R48" Plain(200), "a join replaces the contents of a Store without a backup";
    RecoveredServes "recovered-serves" "L5" Lifecycle(300), "a recovered node serves although its list names another cluster";
    DamagedSegmentKept "damaged-segment-kept" "R36" Lifecycle(300), "a damaged segment counts as repaired while it is still written";

    // Refusing a command for lack of space.
    RefusedWithoutAll "refused-without-all" "R58" NoSpace(1000), "a command is refused although a member does not answer";
    ReportNotBinding "report-not-binding" "R58" NoSpace(1000), "a member that has reported tries again before the log has decided";
    ReplayRefused "replay-refused" "R58" NoSpace(1000), "a member reports an entry that it may have applied before a crash";
    SilentLeftOut "silent-left-out" "R58" Failures(200), "the apply task forgets the members that have not answered its question";
    RefusalUnrecorded "refusal-unrecorded" "R58" Failures(200), "a refusal is not recorded, so a replay applies the command";
    RefusalAsRejection "refusal-as-rejection" "R58" Failures(200), "the caller of a refused command gets the rejection of a skipped one";

    // Skipping a command.
    SkipUnrecorded "skip-unrecorded" "R32" Failures(200), "a skip is not recorded, so a replay without the setting applies the command";
    NeighboursSkipped "neighbours-skipped" "R35" Failures(200), "the whole entry of a failing command is skipped";
    SkipWithoutQuorum "skip-without-quorum" "R35" Skips(500), "a command is skipped although only a minority has failed at it";
    AppliedSkipped "applied-skipped" "R35" Skips(5000), "a command is skipped that a running member has applied";
    FailedAppliesAtOnce "failed-applies-at-once" "R35" Skips(500), "a node that has failed at an entry applies it without waiting for the members";

    // Reads.
    ReadContextReused "read-context-reused" "H3" Sim(1000), "all ReadIndex rounds share a context";
    ReadContextOfAsker "read-context-of-asker" "H3" Lean(1500, "nodes=5 duplicate=700 cut=4000 reads=60"), "a request that arrives twice starts two rounds with one context";
    ReadWithLearner "read-with-learner" "R71" Sim(500), "a leader takes a learner's request for a confirmation";
    ReadWithOneOfFive "read-with-one-of-five" "R71" Sim(100), "a leader of five voters takes the request of one for a confirmation";
    ReadWithHalfOfJoint "read-with-half-of-joint" "R71" Sim(1000), "a leader and the asker are a majority of the incoming voters only";
    ReadBeforeFirstCommit "read-before-first-commit" "H4" Sim(100), "a leader answers a request before it has committed an entry of its term";
    ReadAtCommit "read-at-commit" "R15" Sim(500), "a read is served at the engine's commit index, ahead of the Store";
    ReadUnconfirmed "read-unconfirmed" "R15" Lean(500, "nodes=3 cut=4000 reads=60"), "a leader answers reads without asking whether it still leads";
    ReadByLease "read-by-lease" "R15" Lean(500, "transfer=2000 pause=3000 cut=4000 skew=30"), "a leader answers reads by a lease";
    ReadTooEarly "read-too-early" "R15" Sim(500), "a read that is to see an index is served below it";
    CountUncommitted "count-uncommitted" "R15" Sim(100), "what is in the log counts as given to the Store";
    ReadAskedOnce "read-asked-once" "H4" Sim(500), "a read whose round was lost is not asked again";
    ReadBeforeInstall "read-before-install" "R15" Lean(1500, "nodes=3 reads=70 store_hang=2000 cut=3000 snapshot_entries=4 trailing=0"), "a read stays ahead of the snapshot that replaces the entries before it";
    ReadOvertakes "read-overtakes" "R7" Sim(500), "a read overtakes the entries that wait for a membership record";

    // Outcomes.
    AnswerByIndex "answer-by-index" "R14" Sim(1000), "a proposal is answered by whatever entry stands at its index";
    OverwriteMeansDropped "overwrite-means-dropped" "R14" Sim(1000), "an overwritten tail tells every proposer that nothing happened";
    DeposedMeansDropped "deposed-means-dropped" "R14" Sim(500), "a leader that is deposed tells every proposer that nothing happened";
    CoveredMeansDropped "covered-means-dropped" "R14" Lean(1000, "nodes=3 timeout_ms=30000 snapshot_entries=4 trailing=0 cut=4000 burst=4000"), "a snapshot over a proposal tells its proposer that nothing happened";
    TimeoutMeansNever "timeout-means-never" "R14" Sim(500), "a deadline after the append is told as not applied";
    ProposeAbandoned "propose-abandoned" "R14" Sim(500), "a proposal is appended whose caller was told that it is not";
    RetryUnknown "retry-unknown" "R14" Sim(500), "a forwarded proposal of unknown outcome is sent again";
    OrderIgnored "order-ignored" "R14" Lean(500, "nodes=3 burst=2000 message_bytes=1 reorder=100"), "ordered commands are forwarded in concurrent requests";
    UnknownMeansNever "unknown-means-never" "R14" Lean(500, "kill=4000 burst=4000"), "an unknown outcome becomes certain on the wire";
    LoserUntold "loser-untold" "I14" Sim(500), "whoever waits for an entry that another one took the place of is told nothing";
    StaleHint "stale-hint" "I15" Sim(100), "a node names the first leader that it heard of for ever";
    RoleUntold "role-untold" "I15" Sim(100), "a node that comes to lead goes on refusing requests";
    ListGoesLast "list-goes-last" "R69" Lean(300, PIPELINES), "a long list moves behind the later lists of its caller";
    RestOfListOvertakes "rest-of-list-overtakes" "R14" Lean(1000, LOST_LISTS), "a former leader forwards the rest of a list before it knows the outcome of its beginning";
    DroppedForgotten "dropped-forgotten" "R69" Lean(300, PIPELINES), "a follower forgets a command as soon as its future is dropped";
    ShedAppended "shed-appended" "R69" Lean(300, "nodes=3 command_us=20000 burst=2000 transfer=4000 disk_us=30000"), "an overloaded leader also refuses late commands that are in its log";
    AnswersSwapped "answers-swapped" "R14" Sim(500), "the answers of a packed entry go to its proposers in the wrong order";
    StoreErrorIgnored "store-error-ignored" "R3" Sim(500), "a Store that failed is given the next entries";

    // Commands that come again.
    SessionsLeftOut "sessions-left-out" "R23" Sim(1000), "snapshots and logs do not say which commands they hold";
    ForgottenTooEarly "forgotten-too-early" "R23" Sim(1000), "a replica forgets a command that may come again";
    AnswersLeftOut "answers-left-out" "R23" Sim(1000), "a snapshot does not hold the answers to commands with a key";
    TokenFromSeed "token-from-seed" "R23" Lean(5000, "nodes=3 rollback=500 kill=2000 think_ms=300 reads=0 snapshot_entries=1000 old=0 cut=0 one_way=0 bridge=0 clog=0 power=0 kill_leader=0 blackout=0 pause=0 stall=0 disk_error=0 disk_full=0 rot=0 wipe=0 store_error=0 store_panic=0 store_hang=0 join=0 remove=0 remove_leader=0 demote=0 replace=0 set=0"), "a start from a copy of the directory takes the commands of the lost start for its own";
    SessionGoesOn "session-goes-on" "R23" Sim(500), "the commands of a new start are taken for those of the one before";

    // Membership.
    MembershipUnrecorded "membership-unrecorded" "R7" Sim(500), "a membership change is not written";
    TellStoreFirst "tell-store-first" "R7" Sim(500), "the Store hears of an index before its membership record is durable";
    TellPeersFirst "tell-peers-first" "R7" Sim(500), "others are told of a membership before its record is durable";
    ChangeTwice "change-twice" "R7" Sim(500), "a start applies membership changes that its record holds already";
    RaftIdReused "raft-id-reused" "R17" Sim(500), "a joiner gets the raft id of a removed member";
    ReadmitUnderOldId "readmit-under-old-id" "R17" Sim(500), "an empty disk under a known node id gets the raft id of the lost one";
    JointForEver "joint-for-ever" "R17" Sim(500), "a joint configuration is never left";
    JointOrphaned "joint-orphaned" "R17" Lean(500, "in_change=1500 set=3000 kill_leader=3000"), "a joint configuration is left by the leader that has entered it, and by no other";
    AnswerInJoint "answer-in-joint" "R17" Sim(500), "a change is answered once its joint configuration is entered";
    ExpectedRefused "expected-refused" "I15" Lean(1000, "nodes=3 spares=3 add=3000 replace=4000 latency_us=20000"), "a node turns away a member whose joining it has not heard of";
    PromoteUncaught "promote-uncaught" "R17" Sim(500), "a learner is promoted before it has caught up";
    QuorumIgnored "quorum-ignored" "R17" Sim(1000), "a removal is proposed that leaves voters of whom no majority is reachable";
    RollCallSkipped "roll-call-skipped" "R17" Lean(1000, "nodes=3 kill=1500 demote=1000 remove=2000 join=1500 promote=1000 spares=3 pause=0 remove_dead=0"), "a vote is taken away although a voter that is needed has crashed just before the request";

    // Releases beside each other.
    RaisedTooEarly "raised-too-early" "R22" Sim(500), "the protocol version rises although a member cannot read it";
    OwnVersionApplied "own-version-applied" "R22" Sim(100), "a Store sees the program version of its node instead of that of the entry";
    SpokenTooEarly "spoken-too-early" "R22" Sim(500), "a leader writes entries of a version that the cluster does not use yet";
    CommandBeforeRise "command-before-rise" "R22" Lean(200, "old=100 oldest=4"), "a leader appends a command before an old cluster has risen to the lowest version that it may write";
    LogVersionUntold "log-version-untold" "R22" Sim(500), "a log holds what an older release misreads, and does not say so";
    UnknownFrameEndsLog "unknown-frame-ends-log" "R22" Flips, "a record of a newer release is taken for the end of the log";

    // The Store and its snapshots.
    ApplyAgain "apply-again" "R8" Sim(500), "a durable Store is given entries that it holds";
    SnapshotIndexLow "snapshot-index-low" "I5" Sim(500), "a snapshot holds an entry above its index";
    SnapshotIndexHigh "snapshot-index-high" "I5" Sim(500), "a snapshot lacks the entry at its index";
    CompactUnrecorded "compact-unrecorded" "R10" Sim(100), "the log is compacted before the snapshot's record is durable";
    CompactToApplied "compact-to-applied" "R10" Sim(500), "the log is compacted beyond the snapshot";
    RestoreUnrecorded "restore-unrecorded" "R11" Sim(500), "a snapshot is restored before its record is durable";
    InstallUncounted "install-uncounted" "I8" Sim(500), "what a snapshot brings does not count as given to the Store";
    SnapshotDoubled "snapshot-doubled" "I5" Sim(500), "a snapshot's file holds its data twice";
    StoreBelowLog "store-below-log" "R8" Sim(500), "a start lets a Store go on from below the log";
    HalfView "half-view" "R20" Sim(500), "a view that failed while it was written counts as a snapshot";
    SlowSnapshotOnLeader "slow-snapshot-on-leader" "R41" Lean(300, "slow_capture=800 snapshot_entries=20 durable_store=0"), "a leader takes a slow snapshot without a transfer";
    SlowSnapshotUnreported "slow-snapshot-unreported" "R41" Lean(300, "slow_capture=800 snapshot_entries=20 durable_store=0"), "a leader does not learn that its successor takes a slow snapshot";
    ReplayUnchecked "replay-unchecked" "R57" Sim(300), "a replay is not compared with the replies of the last run";
    ReplayServed "replay-served" "R77" Deploys(100), "a replica serves although its new program has changed a replay";
    UpgradesOutvote "upgrades-outvote" "R77" Deploys(100), "upgraded members that follow another rule outvote the old one";
    BarrierBeforeApply "barrier-before-apply" "R15" Deploys(100), "the event loop answers a barrier although the Store has entries to apply";
    StateUnchecked "state-unchecked" "R57" Deploys(100), "a replay is not compared with the state that the last stop has kept";
    FieldsIgnored "fields-ignored" "R77" Deploys(100), "a Store drops a field that holds a value, without consent";
    MinorityServes "minority-serves" "R49" Deploys(100), "a replica that differs from a quorum keeps answering";
    BoundForwarded "bound-forwarded" "R78" Leaders(100), "a deposed leader sends the command of its task to its successor";
    AnyDirectory "any-directory" "R21" Sim(500), "a Store is used beside the log of another data directory";
    RestoreForgotten "restore-forgotten" "R11" Lean(500, "snapshot_entries=4 trailing=0 power=4000"), "a start forgets that a restore was interrupted";
    TransferUnreported "transfer-unreported" "H7" Sim(500), "the engine never hears how a snapshot's transfer ended";
    ProbeStaysEmpty "probe-stays-empty" "H17" Sim(500), "the entries of a probe that was lost are never sent again";
    SnapshotWithoutReceiver "snapshot-without-receiver" "H13" Sim(500), "a snapshot is sent whose membership lacks its receiver";
    ResumedUnchecked "resumed-unchecked" "R24" Sim(500), "a sender that resumes forgets the checksum of the bytes before";
    UnloadUnapplied "unload-unapplied" "R28" Sim(500), "an entry leaves the memory before the Store was given it";
    StoreUnsynced "store-unsynced" "R26" Sim(500), "the log is compacted behind a Store that was not synced";
    BackupForOthers "backup-for-others" "R27" Lean(500, "restore=2000 join=3000 spares=3"), "the state is replaced although the members changed after the backup was sent";
    BackupDroppedEarly "backup-dropped-early" "R27" Lean(500, "restore=2000 power=3000 disk_us=30000"), "a backup is removed while the log still holds its entry";
    BackupNotReplayed "backup-not-replayed" "R27" Lean(500, "restore=2000 power=3000 disk_us=30000"), "a start passes over an entry that replaces the state";

    // The files.
    NoteUnlisted "note-unlisted" "R26" CrashStates(100_000), "the directory of the note that the Store keeps the state is not synced";
    SkipSync "skip-sync" "R1" CrashStates(10_000), "a write of the log is not synced";
    SegmentUnlisted "segment-unlisted" "R1" CrashStates(10_000), "the directory of a new segment is not synced";
    PayloadUnchecked "payload-unchecked" "I3" CrashStates(10_000), "a payload with a wrong checksum is believed";
    OldFrames "old-frames" "I3" CrashStates(100_000), "frames of an earlier use of the file are believed";
    StateWithoutVote "state-without-vote" "I2" CrashStates(10_000), "a new segment does not repeat the vote";
    SplitBatch "split-batch" "R1" CrashStates(20_000), "a batch is two records, which a crash tears apart";
    TakeOverAnew "take-over-anew" "I10" CrashStates(100_000), "a start takes the last write over under a new number";
    FreeFirst "free-first" "R10" CrashStates(10_000), "segments are freed before the record that makes them unnecessary";
    ReplayUntruncated "replay-untruncated" "I3" CrashStates(20_000), "recovery forgets truncations";
    ReplayUncompacted "replay-uncompacted" "I3" CrashStates(100_000), "recovery forgets compactions";
    IdentityUnsynced "identity-unsynced" "R18" CrashStates(10_000), "the identity is renamed before it is synced";
    SnapshotUnsynced "snapshot-unsynced" "R1" CrashStates(20_000), "a snapshot is renamed before it is synced";
    CutFirst "cut-first" "I10" CrashStates(100_000), "an old segment is cut before the new one is durable";
    GoOnAfterError "go-on-after-error" "R5" IoFaults, "the log goes on after an error";
    LaterIgnored "later-ignored" "I10" Flips, "damage before acknowledged writes is taken for an unsynced tail";
    SealUnsynced "seal-unsynced" "I10" Lean(500, "shutdown=2000 segment_kib=64"), "the frame that seals a log is not synced";
    ErrorReworded "error-reworded" "R5" Sim(500), "an error of the disk is passed on without its cause";
    LostEndUnnoticed "lost-end-unnoticed" "R73" Flips, "a log whose newest segment is gone is taken for a shorter one";
    EndMarkedEarly "end-marked-early" "R73" CrashStates(20_000), "the end of the log is marked before its write is synced";
    CloseUnsealed "close-unsealed" "I10" Flips, "a clean shutdown does not seal the log";

    // The log of many groups.
    CarriedTruncates "carried-truncates" "I10" SharedLog(50), "a carried entry replaces the entries above it";
    FreeUncarried "free-uncarried" "R10" SharedLog(50), "the oldest segment is freed while something in it is live";
    FileNotCarried "file-not-carried" "I10" SharedLog(50), "a replica's state is carried without its small snapshot";
    DroppingNotCarried "dropping-not-carried" "I10" SharedLog(50), "a replica that is being dropped runs again once it is carried";
    CatalogueForgotten "catalogue-forgotten" "I10" SharedLog(50), "the index of the catalogue is lost with the records that named it";
    SlotUnchecked "slot-unchecked" "I10" SharedLog(50), "what is read for a replica or for carrying is not verified";

    // Many groups.
    SharedAckEarly "shared-ack-early" "R42" Groups(1000), "a replica takes its batch for durable before the shared log has written it";
    AckBeforeWrite "ack-before-write" "R42" Groups(1000), "a follower among many acknowledges entries before the shared log has written them";
    StaleCatalogue "stale-catalogue" "R42" Groups(1000), "a node creates and drops replicas by a catalogue that it is still replaying";
    DeleteEarly "delete-early" "R42" Groups(1000), "a delete returns before a majority of the replicas has stopped";
    RequestRepeated "request-repeated" "R42" Groups(1000), "a request is handled twice if the transport repeats its bundle";
    FailureUnreported "failure-unreported" "R42" Groups(200), "a node stays healthy although one of its replicas has failed";
    SilenceUnnoticed "silence-unnoticed" "R43" Groups(200), "followers sleep on although the node of their leader is silent";
    RestartUnnoticed "restart-unnoticed" "R43" Groups(200), "followers sleep on although the process of their leader has exited, or has restarted";
    AbsenceUntold "absence-untold" "R43" Groups(200), "the sleeping followers of a leader that has failed are not told";
    AbdicationUntold "abdication-untold" "R43" Groups(1000), "the sleeping followers of a leader that has stepped down are not told";
    ReturnUnnoticed "return-unnoticed" "R43" Groups(200), "replicas sleep on although a node has come back";
    MinorityLeads "minority-leads" "R43" Groups(200), "a leader sleeps on although a majority is silent";
    MessageUnnoticed "message-unnoticed" "R43" Groups(1000), "a leader sleeps on although a member sends to it";
    BriefWakeIgnored "brief-wake-ignored" "R43" Groups(1000), "a follower that wakes and sleeps again in one step keeps the health of that moment";
    QuorumOutlivesSleep "quorum-outlives-sleep" "R43" Groups(1500), "a leader that wakes counts the answers from before its sleep as a quorum";
    AlarmLost "alarm-lost" "R43" Groups(200), "a leader sleeps through a timer of its state";
    SilentAwaited "silent-awaited" "R43" Groups(200), "a leader stays awake until a silent member accepts its offer";

    // Moves, and the planner.
    UnlistEarly "unlist-early" "R44" Groups(4000), "a replica is dropped after one voter has recorded its removal";
    RemoveBeforeAdd "remove-before-add" "R44" Groups(200), "a move removes the old replica before the new one votes";
    ReplacementForgotten "replacement-forgotten" "R44" Groups(1000), "a node that is still dropping a replica never creates the next one of that group";
    StalePlan "stale-plan" "R45" Planner(1000), "the catalogue follows the plan of a deposed planner";
    MovesUnbounded "moves-unbounded" "R45" Planner(1000), "all repairs begin at once";
    MoveForEver "move-for-ever" "R45" Planner(1000), "a move to a node that is lost is never cancelled";
    StuckMovesCount "stuck-moves-count" "R45" Planner(1000), "moves that never end keep all others from beginning";
    RashRepair "rash-repair" "R45" Planner(1000), "replicas are replaced while more than a third of the nodes are silent";
    RashBalance "rash-balance" "R45" Planner(1000), "replicas are balanced while a node is silent";
    ZonesIgnored "zones-ignored" "R45" Planner(1000), "placement ignores the zones";
    BalanceUndone "balance-undone" "R45" Planner(1000), "a replica moves between nodes that differ by one";
    MovedBack "moved-back" "R45" Planner(1000), "balancing moves a group back to a node that it has just left";
    FlawsUnasked "flaws-unasked" "R49" Flawed(200), "placement knows the nodes, and not the states of their replicas";
    MinorityIsSource "minority-is-source" "R49" Flawed(200), "a leader that differs stays, and sends snapshots";
    LastCopyRemoved "last-copy-removed" "R49" Flawed(200), "a move removes a replica whatever its state";
    MoveUnchecked "move-unchecked" "R49" Flawed(200), "a move ends without a comparison of the states";
    FailedMoveStays "failed-move-stays" "R49" Flawed(200), "a move whose new replica has failed is never cancelled";
    CopyCounts "copy-counts" "R49" Flawed(200), "a copy of a state counts as a second opinion";
    VerdictForgotten "verdict-forgotten" "R49" Flawed(200), "a restart of all nodes forgets a difference";
    SleeperUncompared "sleeper-uncompared" "R33" Flawed(200), "a group that sleeps is never compared";
    RestartUnchecked "restart-unchecked" "R33" Flawed(200), "a replica is not compared after its restart";
    CommittedMeansApplied "committed-means-applied" "R3" Flawed(200), "a command is reported as applied once it is committed";
    PinIgnored "pin-ignored" "R45" Planner(1000), "the planner balances a group that was placed by hand";
    LeaderStays "leader-stays" "R45" Groups(200), "leadership never returns to the preferred leader";
    StopWithoutHandover "stop-without-handover" "R45" Groups(200), "a node shuts down while it still leads groups";
    CommitUnlogged "commit-unlogged" "R46" Groups(500), "a replica sleeps without its commit index in the log";
    RecoveryDropsTail "recovery-drops-tail" "R46" Groups(1000), "a recovery takes a survivor with a shorter log";
    TokenWithoutGroup "token-without-group" "R50" Tenants(50), "all groups hand out the same tokens";
    LastTermForgotten "last-term-forgotten" "R50" Tenants(200), "a new group begins below the last term of a deleted one";
    FloorNotRaised "floor-not-raised" "R61" Tenants(200), "a restore into a new cluster raises only the term of its own group";
    GroupIgnoresClock "group-ignores-clock" "R61" Tenants(200), "until a restore, a new cluster hands out the tokens of the old one";
    StaleLookupFinal "stale-lookup-final" "R50" Tenants(500), "a handle from a stale catalogue does not look its name up again";
    GoneWhileDeleting "gone-while-deleting" "R50" Tenants(2000), "a group counts as gone while its replicas still take calls";
    GroupRunsAhead "group-runs-ahead" "R51" Tenants(200), "a group raises its program version as soon as its own replicas have it";
    KindUnagreed "kind-unagreed" "R51" Tenants(200), "the first group of a kind is created before all nodes have that kind";
    LackIgnored "lack-ignored" "R51" Tenants(500), "a node gets replicas of a kind that it lacks";
    NeverRereads "never-rereads" "R59" Archive(300), "the archiver never rereads what a restore needs";
    IdleTimeClaimed "idle-time-claimed" "R59" Archive(300), "health calls a time restorable that the destination does not record";
    OriginUnchecked "origin-unchecked" "R52" Tenants(200), "a group is restored from the backup of another name";
    HalfRestoreSilent "half-restore-silent" "R60" Archive(500), "a restore of all groups stops halfway, and no node reports that";
    HalfRestoreServes "half-restore-serves" "R86" Archive(500), "groups take writes while a restore of all groups is unfinished";
    FullNodeChosen "full-node-chosen" "R45" Tenants(1000), "a new group gets a replica on a full disk";
}

/// The layer of checks that must catch a defect, and its budget.
#[cfg(any(test, feature = "internal"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    /// The simulator, within so many seeds.
    Sim(u64),
    /// Likewise, with these knobs of every plan turned: what breaks is rare.
    Lean(u64, &'static str),
    /// The simulation of whole nodes, within so many seeds.
    Lifecycle(u64),
    /// Likewise, with the program that calls `find_leader_info`, and then `join` or `lead`.
    Plain(u64),
    /// Likewise, with Stores that fail at a command or lack the space for it.
    Failures(u64),
    /// Likewise, with the deploy of a correct or a faulty release.
    Deploys(u64),
    /// Likewise, with tasks that run on the leader.
    Leaders(u64),
    /// The simulation of nodes with many groups, within so many seeds.
    Groups(u64),
    /// Likewise, with Stores that differ, fail and hang.
    Flawed(u64),
    /// Likewise, judged by name, with rollouts, restores and full disks.
    Tenants(u64),
    /// Likewise, with an archive.
    Archive(u64),
    /// The model of the planner, within so many seeds.
    Planner(u64),
    /// The simulation of skips, within so many seeds.
    Skips(u64),
    /// The simulation of an entry that does not fit, within so many seeds.
    NoSpace(u64),
    /// Crash states of the files, within so many.
    CrashStates(u64),
    /// Every failing call of the file layer.
    IoFaults,
    /// Every flipped bit.
    Flips,
    /// The checks of the log of many groups, within so many cases.
    SharedLog(u64),
}

/// An entry of the zoo.
#[cfg(any(test, feature = "internal"))]
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// What `RAFTLINE_BUG` calls it.
    pub name: &'static str,
    /// The rule that it breaks.
    pub rule: &'static str,
    /// What must catch it.
    pub layer: Layer,
    /// What is wrong.
    pub what: &'static str,
}

/// Whether this build has the defects.
#[cfg(any(test, feature = "internal"))]
pub const BUILT: bool = cfg!(raftline_zoo);

/// Whether this defect was chosen.
#[cfg(not(raftline_zoo))]
pub(crate) const fn has(_: Bug) -> bool {
    false
}

/// Whether this defect was chosen.
#[cfg(raftline_zoo)]
pub(crate) fn has(bug: Bug) -> bool {
    use std::sync::OnceLock;
    static CHOSEN: OnceLock<Option<Bug>> = OnceLock::new();
    let chosen = CHOSEN.get_or_init(|| {
        let name = std::env::var("RAFTLINE_BUG").ok()?;
        Bug::ALL.iter().find(|(_, known)| *known == name).map(|(bug, _)| *bug)
    });
    *chosen == Some(bug)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn there_are_many_and_each_has_its_name() {
        let names: BTreeSet<&str> = ENTRIES.iter().map(|e| e.name).collect();
        assert!(names.len() >= 30, "{} defects", names.len());
        assert_eq!(names.len(), ENTRIES.len(), "a name is used twice");
        let plain = |c: char| c.is_ascii_lowercase() || c == '-';
        assert!(ENTRIES.iter().all(|e| e.name.chars().all(plain)));
    }

    #[cfg(not(raftline_zoo))]
    #[test]
    fn a_normal_build_has_none() {
        const { assert!(!has(Bug::SendBeforeDurable) && !BUILT) };
        assert!(Bug::ALL.iter().all(|(bug, _)| !has(*bug)));
    }
}
