//! The code, level and texts of each kind of alarm.

use super::Kind;
use crate::status::Level;

const GROUPS_REMEDY: &str = "if this persists, list the groups with `raftctl groups --unhealthy`; \
    `raftctl status --group KIND/NAME` shows how to fix a group. If all nodes run and replicas do \
    not catch up, check whether the network loses large packets (MTU)";

/// How the health report shows one kind of alarm.
pub(super) struct Wording {
    pub(super) kind: Kind,
    /// The name of the alarm in the health text, such as `clock-skew`.
    pub(super) code: &'static str,
    /// The health is at least this bad while the alarm is raised. `Healthy` makes it a mere hint.
    pub(super) level: Level,
    /// It replaces the summary of the report, if this alarm makes the level worse.
    pub(super) summary: &'static str,
    /// What to do.
    pub(super) remedy: &'static str,
    /// The remedy for an operator, if it differs from that for a program.
    pub(super) command: Option<&'static str>,
}

/// One row for each [`Kind`], in the order of its variants.
pub(super) static WORDINGS: [Wording; Kind::COUNT] = [
    Wording {
        kind: Kind::CallsFail,
        code: "calls-fail",
        level: Level::Unavailable,
        summary: "calls through this node fail",
        remedy: "send calls to another node; if no other problem explains the failures, check \
            firewalls, certificates and DNS between this node and the leader, and whether the network \
            loses large packets (MTU)",
        command: None,
    },
    Wording {
        kind: Kind::MemberCallsFail,
        code: "member-calls-fail",
        level: Level::Degraded,
        summary: "calls through a member fail",
        remedy: "see the health of that node for the reason",
        command: None,
    },
    Wording {
        kind: Kind::ClockSkew,
        code: "clock-skew",
        level: Level::Degraded,
        summary: "the clocks of the members differ",
        remedy: "synchronize the clocks of all machines, for example with NTP",
        command: None,
    },
    Wording {
        kind: Kind::TimeAhead,
        code: "time-ahead",
        level: Level::Degraded,
        summary: "the agreed time is ahead of the clocks, and does not advance",
        remedy: "if the clocks are correct, call Mailbox::reset_time",
        command: Some("if the clocks are correct, run raftctl reset-time"),
    },
    Wording {
        kind: Kind::OutOfFiles,
        code: "out-of-files",
        level: Level::Unavailable,
        summary: "this process has no free file descriptors",
        remedy: "close connections, or raise the limit of open files with ulimit -n; the node \
            recovers by itself",
        command: None,
    },
    Wording {
        kind: Kind::RestoredAlone,
        code: "restored-alone",
        level: Level::Unavailable,
        summary: "this node was restored or recovered, and has found another cluster",
        remedy: "recover or restore on one node only; stop the other nodes, and start them with \
            empty data directories. If several nodes were restored, keep the one that has taken \
            writes. See docs/not-serving.md#a-node-is-a-fork",
        command: None,
    },
    Wording {
        kind: Kind::PeersSilent,
        code: "peers-silent",
        level: Level::Healthy,
        summary: "this node is the only member, and listed peers do not answer",
        remedy: "start the peers, or correct the peer list. If an address is mistyped, this node \
            may have created a second cluster. See docs/bootstrap.md#two-clusters",
        command: None,
    },
    Wording {
        kind: Kind::StoreDiskFull,
        code: "store-disk-full",
        level: Level::Unavailable,
        summary: "the disk of the Store is full",
        remedy: "free some space on that disk, or enlarge it; a restart does not help. See \
            docs/operations.md#a-disk-is-nearly-full",
        command: None,
    },
    Wording {
        kind: Kind::StoreDiskLow,
        code: "store-disk-low",
        level: Level::AtRisk,
        summary: "the disk of some groups is nearly full",
        remedy: "free some space on that disk, enlarge it, or delete groups",
        command: None,
    },
    Wording {
        kind: Kind::VolatileNoQuorum,
        code: "volatile-no-quorum",
        level: Level::Unavailable,
        summary: "no quorum is reachable",
        remedy: "only if a quorum of the voters has stopped or restarted, stop all nodes, then \
            start them again; the new cluster is empty",
        command: None,
    },
    Wording {
        kind: Kind::CatalogueNoQuorum,
        code: "catalogue-no-quorum",
        level: Level::Unavailable,
        summary: "no quorum is reachable",
        remedy: "start the missing nodes; only if a quorum is permanently lost, stop the clients, \
            keep the other nodes running, and move the groups into a new cluster with raftctl \
            backup DIR --survivors. See docs/groups-operations.md#most-nodes-are-lost",
        command: None,
    },
    Wording {
        kind: Kind::GroupNoQuorum,
        code: "group-no-quorum",
        level: Level::Unavailable,
        summary: "no quorum is reachable",
        remedy: "start the missing nodes; only if most replicas are permanently lost while most \
            nodes are still up, run raftctl remove ID --force for each lost node, then raftctl \
            recover-groups, which can lose acknowledged writes. See \
            docs/groups-operations.md#a-group-has-lost-its-majority",
        command: None,
    },
    Wording {
        kind: Kind::ReplicaDiffers,
        code: "replica-differs",
        level: Level::AtRisk,
        summary: "the replicas differ",
        remedy: "find the cause first, because the quorum can be wrong; if the quorum is right, \
            call Mailbox::resync for each node that has diverged. See \
            docs/comparing.md#when-replicas-differ",
        command: Some(
            "find the cause first, because the quorum can be wrong; if the quorum is right, run \
            raftctl resync for each node that has diverged. See \
            docs/comparing.md#when-replicas-differ",
        ),
    },
    Wording {
        kind: Kind::NoQuorumAgrees,
        code: "no-quorum-agrees",
        level: Level::AtRisk,
        summary: "the replicas differ, and no quorum agrees",
        remedy: "if a member is down, start it and call Mailbox::compare. Otherwise the usual \
            cause is that apply is not deterministic: fix apply, choose the node whose state is \
            right, and call Mailbox::resync_from for each other node. See \
            docs/comparing.md#when-replicas-differ",
        command: Some(
            "if a member is down, start it and run raftctl compare. Otherwise the usual cause is \
            that apply is not deterministic: fix apply, choose the node whose state is right, and \
            run raftctl resync --from for each other node. See \
            docs/comparing.md#when-replicas-differ",
        ),
    },
    Wording {
        kind: Kind::Isolated,
        code: "isolated",
        level: Level::Unavailable,
        summary: "this node differs from the others, and refuses calls",
        remedy: "send calls to another node, and call Mailbox::resync for this node",
        command: Some("send calls to another node, and run raftctl resync for this node"),
    },
    Wording {
        kind: Kind::Held,
        code: "held",
        level: Level::Unavailable,
        summary: "this program changes what callers were told, so this node refuses calls",
        remedy: "if this node runs the old program and a newer one has written a field, upgrade \
            it. Otherwise stop the rollout. See docs/not-serving.md#a-node-is-held",
        command: None,
    },
    Wording {
        kind: Kind::DigestFails,
        code: "digest-fails",
        level: Level::Degraded,
        summary: "this replica cannot be compared with the others",
        remedy: "fix Store::digest or its database; the next comparison clears this problem",
        command: None,
    },
    Wording {
        kind: Kind::FieldsDropped,
        code: "fields-dropped",
        level: Level::Degraded,
        summary: "this program has dropped fields of its snapshot",
        remedy: "after a rollback, or if the field was removed on purpose, take a snapshot on \
            this node and restart the node. If the field was renamed, give it its old name, and \
            restart before the next snapshot. See \
            docs/troubleshooting.md#fields-are-dropped",
        command: None,
    },
    Wording {
        kind: Kind::TimerOverdue,
        code: "timer-overdue",
        level: Level::Degraded,
        summary: "a timer of the state machine is overdue",
        remedy: "fix that cause; the timer then runs automatically. See \
            docs/timers.md#when-a-timer-is-overdue",
        command: None,
    },
    Wording {
        kind: Kind::WakeRefused,
        code: "wake-refused",
        level: Level::Degraded,
        summary: "the state machine has rejected its wake, so no timer runs",
        remedy: "propose a command that removes the cause; the wake then runs again. See \
            docs/timers.md#when-a-wake-is-rejected",
        command: None,
    },
    Wording {
        kind: Kind::MigrationFailed,
        code: "migration-failed",
        level: Level::Degraded,
        summary: "a migration has failed, so the commands that need it are refused",
        remedy: "repair the rows and call Handle::retry_migration, or deploy a fixed migration, \
            or roll back to the previous version. See docs/recovery.md#a-migration-has-failed",
        command: Some(
            "repair the rows and run raftctl retry, with --group for a group; or deploy a fixed \
            migration, or roll back to the previous version. See \
            docs/recovery.md#a-migration-has-failed",
        ),
    },
    Wording {
        kind: Kind::GroupsDegraded,
        code: "groups-degraded",
        level: Level::Degraded,
        summary: "groups on this node are degraded",
        remedy: GROUPS_REMEDY,
        command: None,
    },
    Wording {
        kind: Kind::GroupsAtRisk,
        code: "groups-at-risk",
        level: Level::AtRisk,
        summary: "groups on this node are at risk",
        remedy: GROUPS_REMEDY,
        command: None,
    },
    Wording {
        kind: Kind::GroupsUnavailable,
        code: "groups-unavailable",
        level: Level::Unavailable,
        summary: "groups on this node are unavailable",
        remedy: GROUPS_REMEDY,
        command: None,
    },
    Wording {
        kind: Kind::FileDamaged,
        code: "file-damaged",
        level: Level::Degraded,
        summary: "a file in the data directory is damaged",
        remedy: "check the disk. The node replaces the corrupt file automatically, so do not \
            restart the node until it has finished",
        command: None,
    },
    Wording {
        kind: Kind::NoSchema,
        code: "no-schema",
        level: Level::Unavailable,
        summary: "the first migrations have failed, so this node refuses calls",
        remedy: "fix the migration, and deploy the fixed version on every node",
        command: None,
    },
    Wording {
        kind: Kind::OlderSqlite,
        code: "older-sqlite",
        // A rolling upgrade waits for a healthy cluster before it replaces the next node. This
        // alarm is normal during such an upgrade, so a worse level would block it.
        level: Level::Healthy,
        summary: "a member runs an older SQLite than another member",
        remedy: "finish the rollout before you use newer SQL, or SQL that computes with floats or \
            turns them into text, because those results differ between versions. Build every node \
            with the `bundled` feature of rusqlite",
        command: None,
    },
    Wording {
        kind: Kind::CommandHangs,
        code: "command-hangs",
        level: Level::Degraded,
        summary: "a call of the state machine has not returned",
        remedy: "wait if the call is only slow, as a migration can be. A restart alone does not \
            help, because it runs the call again. See docs/recovery.md#a-command-never-ends",
        command: None,
    },
    Wording {
        kind: Kind::ArchiveFails,
        code: "archive-fails",
        level: Level::Degraded,
        summary: "the archive cannot restore every recent time",
        remedy: "check the destination of the archive and the credentials; archiving then \
            continues automatically. If an object is corrupt or missing, run `raftctl verify`. \
            See docs/archive.md#know-that-it-works",
        command: None,
    },
    Wording {
        kind: Kind::RestoreUnfinished,
        code: "restore-unfinished",
        level: Level::Unavailable,
        summary: "a restore has not finished all its groups",
        remedy: "no group serves calls until then. If the restore \
            is still in progress, wait; otherwise fix the cause, and resume or undo it. `raftctl \
            restore --abandon --yes` stops the restore, and leaves the groups as they are. See \
            docs/groups-operations.md#an-unfinished-restore",
        command: None,
    },
    Wording {
        kind: Kind::AwaitsRestore,
        code: "awaits-restore",
        level: Level::Unavailable,
        summary: "this cluster started empty, and serves no calls that a restore would undo",
        remedy: "restore the history of the former cluster, or run `raftctl restore --abandon --yes` if \
            this cluster is meant to be new. See docs/archive.md#after-all-disks-are-lost",
        command: None,
    },
    Wording {
        kind: Kind::FormerHistory,
        code: "former-history",
        // This may be no fault, because clusters may share an archive.
        level: Level::Healthy,
        summary: "this cluster started empty, but its archive has the history of a former cluster",
        remedy: "restore that history if it has your data, which undoes every write to this \
            cluster. See docs/archive.md#after-all-disks-are-lost",
        command: None,
    },
    Wording {
        kind: Kind::ContentsKept,
        code: "contents-kept",
        level: Level::Healthy,
        summary: "the former contents of the Store are kept as a backup",
        remedy: "move or delete the file when you no longer need it",
        command: None,
    },
    Wording {
        kind: Kind::ContentsReplaced,
        code: "contents-replaced",
        level: Level::Degraded,
        summary: "this node has brought data that the cluster does not have",
        remedy: "move the file out of the data directory, because it may be the only copy. If the \
            cluster should have that data, back the cluster up, then replace its whole state with \
            Mailbox::restore. See docs/bootstrap.md#initial-contents",
        command: Some(
            "move the file out of the data directory, because it may be the only copy. If the \
            cluster should have that data, back the cluster up, then replace its whole state with \
            `raftctl restore`. See docs/bootstrap.md#initial-contents",
        ),
    },
    Wording {
        kind: Kind::LinkBroken,
        code: "link-broken",
        level: Level::Degraded,
        summary: "two voters do not reach each other",
        remedy: "fix the network between these nodes, and call Mailbox::may_stop before you stop \
            a node",
        command: Some(
            "fix the network between these nodes, and run raftctl may-stop before you stop a node",
        ),
    },
    Wording {
        kind: Kind::SnapshotWithheld,
        code: "snapshot-withheld",
        level: Level::AtRisk,
        summary: "the leader differs, and sends no snapshot",
        remedy: "start a voter that agrees with the quorum. If no such voter can come back, \
            follow the advice for the member that needs the snapshot",
        command: None,
    },
    Wording {
        kind: Kind::SnapshotRefused,
        code: "snapshot-refused",
        level: Level::AtRisk,
        summary: "a diverged member accepts no snapshot until it has backed up its state",
        remedy: "wait for the backup. If the log of that node says that the backup fails, free \
            disk space there or fix its Store. If writes fail meanwhile, start the missing voters",
        command: None,
    },
    Wording {
        kind: Kind::MemberElsewhere,
        code: "member-elsewhere",
        level: Level::Unavailable,
        summary: "this node is in a second cluster, which a member of another has bootstrapped",
        remedy: "restart this node: it joins the other cluster if it is alone and has taken no \
            write. Otherwise move its data directory and its Store away first. If the other \
            cluster is obsolete, stop that cluster before the restart. See \
            docs/bootstrap.md#two-clusters",
        command: None,
    },
    Wording {
        kind: Kind::CopyRuns,
        code: "copy-runs",
        level: Level::Unavailable,
        summary: "two nodes run on copies of one data directory",
        remedy: "keep the node that has taken writes. Stop the other node, and start it with an \
            empty data directory and its own node id. See \
            docs/recovery.md#copied-data-directories",
        command: None,
    },
    Wording {
        kind: Kind::ReplayDiffers,
        code: "replay-differs",
        level: Level::AtRisk,
        summary: "a program has changed what callers were told",
        remedy: "if that node runs the old program and a newer one has written a field, upgrade \
            it. Otherwise stop the rollout: start the old program on that node, resync the node if \
            it has a database, and make the change depend on Context::program_version. To keep the \
            new results instead, check the data, and run raftctl accept-replay or restart with \
            Checks::accept_changed_replay. See docs/not-serving.md#a-node-is-held",
        command: None,
    },
    Wording {
        kind: Kind::StoreOverloaded,
        code: "store-overloaded",
        level: Level::Degraded,
        summary: "the Store is overloaded, so some calls are refused",
        remedy: "send fewer calls, or make Store::apply and Store::query faster. See \
            docs/overload.md#capacity",
        command: None,
    },
    Wording {
        kind: Kind::LogOverloaded,
        code: "log-overloaded",
        level: Level::Degraded,
        summary: "the network or the disks are overloaded, so some writes are refused",
        remedy: "write less, or check the bandwidth between the voters and of their disks. See \
            docs/overload.md#capacity",
        command: None,
    },
    Wording {
        kind: Kind::KeysEvicted,
        code: "keys-evicted",
        // This lasts as long as the load, and is harmless if callers retry soon. A rolling upgrade
        // waits for a healthy cluster, so a worse level would block that of a busy one.
        level: Level::Healthy,
        summary: "idempotency keys are forgotten within minutes",
        remedy: "end all retries within the time that raftline_oldest_key_age_seconds shows, send \
            keys only with the commands that need them, or spread the commands over more groups. \
            See docs/guarantees.md#repeat-a-command-yourself",
        command: None,
    },
];
