//! The kinds of health problems. docs/troubleshooting.md explains each under its code.
//!
//! Some problems follow from the public fields of a status. The others are *alarms*, which the node
//! or the driver raises, and which have a row in `status/alarm/wording.rs`. Programs see both as a [`Cause`].

use serde::Serialize;

/// Declares [`Cause`] with the variants of both lists, and [`Kind`] with those of the second.
macro_rules! causes {
    (
        $(#[$doc:meta])*
        from_fields { $($(#[$field_doc:meta])* $field:ident,)* }
        alarms { $($(#[$alarm_doc:meta])* $alarm:ident,)* }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[cfg_attr(any(feature = "client", feature = "groups"), derive(serde::Deserialize))]
        #[serde(rename_all = "kebab-case")]
        #[non_exhaustive]
        pub enum Cause {
            $($(#[$field_doc])* $field,)*
            $($(#[$alarm_doc])* $alarm,)*
        }

        /// The causes that an alarm can have.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "kebab-case")]
        #[cfg_attr(feature = "cli", derive(serde::Deserialize))]
        pub(crate) enum Kind {
            $($alarm,)*
        }

        impl Kind {
            pub(crate) const COUNT: usize = [$(Self::$alarm),*].len();

            pub(crate) fn cause(self) -> Cause {
                match self {
                    $(Self::$alarm => Cause::$alarm,)*
                }
            }
        }
    };
}

impl Cause {
    /// The code under which it travels, such as `restored-alone`.
    pub(crate) fn to_code(self) -> String {
        struct Code(Cause);
        impl std::fmt::Display for Code {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.serialize(f)
            }
        }
        Code(self).to_string()
    }

    /// None for the code of a later release.
    #[cfg(any(feature = "client", feature = "groups"))]
    pub(crate) fn from_code(code: &str) -> Option<Self> {
        let code = serde::de::value::StrDeserializer::<serde::de::value::Error>::new(code);
        serde::Deserialize::deserialize(code).ok()
    }
}

causes! {
    /// The kind of a [`Finding`](crate::Finding). It serializes as its code, such as `clock-skew`.
    ///
    /// The level is *unavailable* for a missing quorum or leader, `calls-fail`, `store-disk-full`,
    /// `out-of-files`, `restored-alone`, `member-elsewhere`, `copy-runs`, `isolated`, `held`,
    /// `groups-unavailable`, `no-schema`, `awaits-restore` and `restore-unfinished`.
    /// It is *at risk* while replicas or a replay differ, and stays *healthy* with `peers-silent`,
    /// `contents-kept`, `former-history`, `older-sqlite` and `keys-evicted`. For a problem of a member
    /// or a Store, it depends on how many voters are left. Most others are *degraded*.
    ///
    /// An idle node probes its leader every three election timeouts, so `calls-fail` needs no traffic.
    /// It appears once calls have failed for `Config::request_timeout`, or for ten seconds if that is
    /// less.
    ///
    /// `command-hangs` appears after an election timeout, and at least a second. `former-history` ends
    /// with a restore, or once the cluster has writes and is a day old.
    from_fields {
        /// Too few voters answer.
        NoQuorum,
        /// No leader is known, although a quorum may be running.
        NoLeader,
        /// The cluster has shrunk to fewer than three voters.
        FewVoters,
        /// A member does not answer.
        MemberSilent,
        /// A member refuses connections from this node.
        MemberRejects,
        /// A member was added, or has a new data directory, and has not joined yet.
        MemberJoining,
        /// A member lacks entries, or does not acknowledge them.
        MemberBehind,
        /// Two members run at one address.
        SharedAddress,
        /// A member advertises a loopback address to members on other machines.
        LoopbackAddress,
        /// A Store restores, replays, lags or hangs.
        StoreBehind,
        /// The disk of this node is nearly full.
        DiskFull,
        /// The disk of this node does not finish a write.
        DiskStalled,
        /// This node cannot take a snapshot.
        SnapshotFailed,
        /// The certificate of this node must be renewed, or it still accepts connections without TLS.
        Tls,
        /// This node has found a second cluster.
        SecondCluster,
        /// This node was removed from its cluster.
        Removed,
        /// A member is about to stop.
        MemberStopping,
        /// Commands wait, because the cluster has not risen to the protocol version that this release
        /// writes. Only an error has this cause.
        OldProtocol,
    }
    alarms {
        /// Writes or reads through this node do not reach the leader.
        CallsFail,
        /// A member reports that its calls do not reach this leader.
        MemberCallsFail,
        /// The clock of a member differs from that of the quorum.
        ClockSkew,
        /// The agreed time is ahead of the clocks of the quorum.
        TimeAhead,
        /// The process has no free file descriptors.
        OutOfFiles,
        /// This node was restored or recovered, is the only member of its cluster, and has found
        /// another cluster.
        RestoredAlone,
        /// This node is the only member of its cluster, and a listed peer does not answer.
        PeersSilent,
        /// The Store has no free disk space.
        StoreDiskFull,
        /// A disk that the Stores of many groups write to has less free space than the reserve.
        StoreDiskLow,
        /// A node with `Durability::Volatile` lacks a quorum.
        VolatileNoQuorum,
        /// The catalogue of many groups lacks a quorum.
        CatalogueNoQuorum,
        /// One of many groups lacks a quorum.
        GroupNoQuorum,
        /// Some replicas differ from a quorum.
        ReplicaDiffers,
        /// Replicas differ, and no quorum of them agrees.
        NoQuorumAgrees,
        /// This node answers nothing from its state, because it differs from the others.
        Isolated,
        /// This node answers nothing from its state, because its program changes earlier results.
        Held,
        /// The Store has failed to compute the digest of its state.
        DigestFails,
        /// The program has dropped fields of a snapshot.
        FieldsDropped,
        /// The deadline of a typed state has passed, and stays due.
        TimerOverdue,
        /// The last `wake` of a state in a database was refused, and its deadline stays due.
        WakeRefused,
        /// A migration of the SQLite schema has failed, so the commands that need it are refused.
        MigrationFailed,
        /// Some of the many groups of this node are degraded.
        GroupsDegraded,
        /// Some of them are at risk.
        GroupsAtRisk,
        /// Some of them are unavailable.
        GroupsUnavailable,
        /// A file in the data directory is damaged, and is not replaced yet.
        FileDamaged,
        /// The first migrations of a SQLite database have failed, so this node refuses calls.
        NoSchema,
        /// A member runs an older SQLite than another one.
        OlderSqlite,
        /// A command, a migration or a wake of a state in SQLite has not returned.
        CommandHangs,
        /// The archive is behind, has just got a gap, or lacks an object.
        ArchiveFails,
        /// A restore of many groups is running, or has stopped before its last group.
        RestoreUnfinished,
        /// The cluster has begun empty, and serves no calls until an operator restores the history
        /// in its archive, or declines to.
        AwaitsRestore,
        /// The cluster has begun empty, and its archive has the history of a former one.
        FormerHistory,
        /// The state of the cluster has replaced the contents of the Store, which are kept as a backup.
        ContentsKept,
        /// The same, and they were larger than the initial contents of the cluster.
        ContentsReplaced,
        /// Two voters reach the leader, but not each other.
        LinkBroken,
        /// A member needs a snapshot, and the leader sends none because its own state differs.
        SnapshotWithheld,
        /// A member that differs needs a snapshot, and has not written the backup of its state yet.
        SnapshotRefused,
        /// This node has bootstrapped a cluster alone, and has then found one that has it as a member.
        MemberElsewhere,
        /// This node is the only voter, and a copy of its data directory runs at a listed address.
        CopyRuns,
        /// A member has replayed its log to other replies than it gave before its restart.
        ReplayDiffers,
        /// More commands or queries arrive than the Store can take, so some are refused.
        StoreOverloaded,
        /// The leader refuses commands, because the network or the disks cannot commit them in time.
        LogOverloaded,
        /// So many idempotency keys are in use that they are forgotten within ten minutes.
        KeysEvicted,
    }
}
