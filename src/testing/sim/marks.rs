//! Counts the situations that the runs of a test must have met.

macro_rules! marks {
    ($($mark:ident $text:literal;)*) => {
        /// A situation that the simulator recognises.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[cfg_attr(not(any(test, feature = "internal")), expect(unnameable_types, reason = "not for users"))]
        pub enum Mark {
            $(#[doc = $text] $mark,)*
        }

        impl Mark {
            /// All marks.
            pub const ALL: &'static [Self] = &[$(Self::$mark,)*];

            /// A short description.
            pub fn text(self) -> &'static str {
                match self { $(Self::$mark => $text,)* }
            }
        }
    };
}

marks! {
    CrashBeforeWrite "crash with a batch queued and nothing of it written";
    CrashInWrite "power lost inside a write";
    CrashAfterWrite "crash after a sync that the node has not heard of";
    CrashAfterSend "crash right after persisted messages left";
    CrashInApply "crash while the Store applies";
    CrashBeforeApply "crash with a membership record durable and its entry not yet given to the Store";
    CrashInCapture "crash while a snapshot is being written";
    CrashInTransfer "crash while a snapshot is being received";
    CrashBeforeRecord "crash with a received snapshot whose record is not durable";
    CrashBeforeRestore "crash with an installing record durable and nothing restored";
    CrashInRestore "crash while the Store restores";
    CrashAfterRestore "crash after a restore that the log has not noted";
    LeaderKilled "the leader is killed";
    ExitReported "a node sees that the process of a peer has exited";
    FailedOverAtOnce "a killed leader has a successor within half a heartbeat interval";
    ExitMisreported "a node takes a broken connection for the exit of a peer";
    Blackout "all machines lose power at once";
    TornTail "recovery drops a torn tail";
    UnsyncedKept "a write that was never acknowledged survives";
    Truncated "a follower overwrites a conflicting tail";
    SlowSnapshot "a follower takes a snapshot that its Store had declined";
    SnapshotSent "a snapshot is sent";
    SnapshotInstalled "a snapshot from a peer is installed";
    SnapshotOverTail "a snapshot replaces a log that reaches above it or conflicts";
    SnapshotLost "a snapshot that is to be sent cannot be read any more";
    TransferBroken "a snapshot's transfer breaks off";
    StartsWithout "a start does without the snapshot that its log names";
    InstallResumed "a start restores a snapshot whose install was interrupted";
    DurableBehind "a durable Store comes back behind the newest snapshot";
    DurableAhead "a durable Store comes back above the snapshot, and is not given its entries again";
    StartsFromStore "a node starts from a synced Store, without the file of a snapshot";
    CrashInSync "crash while the Store is synced";
    StateReplaced "a Store reaches the entry that names a backup";
    CrashInReplacement "crash between the commit of a backup and its restore";
    TransferResumed "a transfer goes on where it broke off";
    Joined "a machine joins";
    Promoted "a learner becomes a voter";
    VoterRemoved "a voter is removed";
    LeaderRemoved "the removal of the leader is asked for, and happens";
    LastVoter "the removal of the last voter is refused";
    Replaced "a machine whose disk was lost comes back under a new incarnation";
    JointEntered "a joint configuration is entered";
    JointLeft "a joint configuration is left";
    JointInherited "a leader crashes in a joint configuration, and the next one leaves it";
    ReplacedJointly "one member takes another's place in one change";
    Readmitted "an empty disk takes the place of the lost one in one change";
    RefusedAlive "an empty disk is refused while the member whose node id it has is heard";
    ExpectedJoins "a member that was added before joins";
    AutoPromoted "a learner that nobody asked to promote becomes a voter";
    DeadRemoved "a voter that was silent for long is removed";
    LeaderDemoted "the demotion of the leader is asked for, and happens";
    MembersSet "all members are set by one request";
    FoundElsewhere "a node that misses a member finds it by asking who is where";
    AddressesSwapped "two machines exchange their addresses, and all is recorded";
    CrashInChange "crash with a membership change committed and not yet applied";
    ExpectedHeard "a member that has joined is heard by one that still expects it";
    RemovedTold "a removed node that was away is told by a peer";
    RemovedRuns "a removed node runs on";
    LingersForOthers "a removed node stays because too few know of it";
    LeavesBeforeAll "a removed node ends although not all others know of it";
    AddressChanged "an address changes";
    TransferDone "leadership is transferred";
    StepsDown "a leader that hears no quorum steps down";
    TwoLeaders "two nodes lead at once, in different terms";
    Contested "two candidates of one term";
    ForwardedWrite "a follower's proposal is applied";
    ForwardLost "a forwarded proposal is lost on the way";
    ReadOnFollower "a linearizable read is served by a follower";
    ReadOnLeader "a linearizable read is served by the leader";
    CameAgain "a command that was sent again had been applied before";
    KeyAgain "a command with a key is answered twice";
    ReplyLost "a command was applied, and its reply is lost behind a snapshot";
    OutcomeDropped "a proposal is told that another entry took its place";
    OutcomeTimeout "a deadline passes before the append";
    OutcomeUnknown "an outcome is unknown";
    UnknownHappened "an unknown outcome turns out to have happened";
    UnknownNever "an unknown outcome turns out never to have happened";
    Overloaded "a proposal is refused because too much waits";
    NoRoom "a proposal is refused because the leader's disk is nearly full";
    Packed "one entry carries several proposals";
    Rejected "the Store rejects a proposal";
    DiskErrorStops "an IO error stops a node";
    DiskFullStops "a full disk stops a node";
    StartsOnFullDisk "a node starts with 0 bytes free";
    SnapshotFailed "a snapshot cannot be written";
    StallDeposes "a leader whose disk stalls loses its leadership";
    RollbackRefused "a disk that was put back from a copy is refused at first contact";
    RotRefused "a damaged disk is refused at the start";
    RotCostsLast "a flipped bit costs what was written last, as a torn write would";
    RotHarmless "a bit flips where nothing is read";
    StoreErrorStops "a failing Store stops its node";
    StorePanicStops "a panic of the Store stops its node";
    StoreHangs "a Store hangs while others go on";
    SoleVoter "a cluster of one voter writes";
    OneWayCut "a link is cut in one direction";
    Bridged "two nodes see each other only through a third";
    ShutDownLeader "a leader is shut down cleanly";
    ShutDownFollower "a follower is shut down cleanly";
    ShutDownBusy "a shutdown's deadline passes before everything is answered";
    SaysWhere "a peer says that it is elsewhere than its receiver knows, and is answered there";
    SealedReopened "a sealed log is opened again, and all of it is there";
    SilentLoss "something is lost, and its sender hears nothing";
    Refused "a request reaches a node that does not lead, and is refused";
    RefusedStale "a request is refused with the name of a leader that was deposed";
    LongWait "an operation is answered after more than ten seconds";
    CoveredWait "a snapshot covers an operation that waits, and ends its wait";
    InboxFull "a message is dropped because too many wait";
    HealedSome "members come and go, and only a majority of them is healed";
    OldRefused "an old release is refused by a disk, or by peers, that use a newer protocol version";
    OldStops "a node that went back to the old release stops at the entry that raises the protocol version";
    VersionRaised "the protocol version rises while the cluster runs";
    PausedLeader "a leader is paused for longer than an election takes";
    ReadBack "a leader reads entries back from its log for a peer";
    DurableKeyAgain "a durable Store answers a command with a key twice";
    KeyEarly "a command with a key is proposed before an old cluster has risen, and is applied";
    CrashInRise "a node crashes when the rise of an old cluster is committed, and not recorded";
    Mixed "a healed cluster of different releases works";
    Frozen "all processes are paused at once";
    FastClockLeads "a node whose clock is an hour ahead leads other voters";
    HandedToHeavier "a leader hands over to a voter with a higher weight";
    ForwardAbandoned "a follower stops waiting for a leader that was replaced";
    OrderedInParts "ordered commands are forwarded in several requests";
    JobsSuperseded "a snapshot from a peer replaces jobs that the Store has not begun";
    RestoreSuperseded "a snapshot from a peer replaces the restore of an older one";
    Resynced "a node installs the snapshot of a resync";
    ResyncAbandoned "a resync ends after its pause, without a snapshot";
    SkipAdvised "a failure of a Store names an entry that may be skipped";
    StatesCompared "the states of two or more members are compared while faults go on";
    NothingToCompare "a run ends with fewer than two running members, so no Store goes wrong";
    DivergenceNamed "every member names the node and the entry at which a Store has gone wrong";
    EarlierProgram "a Store applies an entry of an earlier program version than the cluster has reached";
    Shed "a held proposal is refused near its deadline, because the Stores are overloaded";
    ServedDuringFaults "a sound majority serves while the faults last";
    FaultyLeaderReplaced "a sound majority replaces a leader whose fault lasts";
    ListsOutliveLeader "lists that a leader has taken are applied in their order under the next one";
    DroppedOutlivesLeader "a command whose future was dropped is applied under a later leader";
}

/// How often each situation occurred.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(any(test, feature = "internal")),
    expect(unnameable_types, reason = "not for users")
)]
pub struct Marks(Vec<u64>);

impl Default for Marks {
    fn default() -> Self {
        Self(vec![0; Mark::ALL.len()])
    }
}

impl Marks {
    pub(super) fn hit(&mut self, mark: Mark) {
        self.0[mark as usize] += 1;
    }

    pub(super) fn hit_if(&mut self, mark: Mark, seen: bool) {
        if seen {
            self.hit(mark);
        }
    }

    /// How often this situation occurred.
    pub fn count(&self, mark: Mark) -> u64 {
        self.0.get(mark as usize).copied().unwrap_or(0)
    }

    /// The situations that never occurred.
    pub fn missing(&self) -> Vec<Mark> {
        Mark::ALL.iter().copied().filter(|m| self.count(*m) == 0).collect()
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.0.iter_mut().zip(&other.0) {
            *count += more;
        }
    }
}
