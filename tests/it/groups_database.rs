//! Many groups in one database.
//!
//! The tests run on one thread, which the Stores share. So a Store that blocked would stop them.

mod backups;
mod budget;
mod copies;
mod counters;
mod lists;
mod reads;
mod typed;
mod workers;

use std::path::Path;
use std::sync::Arc;

use futures::future::join_all;
use raftline::groups::{Group, Kind, Raw, SharedDatabase};
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Groups, Mailbox, Result};
use tokio::task::JoinHandle;

use crate::support::{Calls, addrs, assert_err, logger, number, on_disk, within_limit};
use lists::{Lists, Probe};

const FILE: &str = "lists.redb";
/// A command of this size makes a sync due.
const LARGE: usize = 64 << 10;

struct Node {
    lists: Kind<Raw>,
    mailbox: Mailbox,
    probe: Probe,
    task: JoinHandle<Result<()>>,
}

impl Node {
    fn alone(dir: &Path) -> Self {
        Self::start(&MemoryNetwork::new(1), 1, Vec::new(), dir, Probe::default())
    }

    fn start(on: &MemoryNetwork, id: u64, peers: Vec<String>, dir: &Path, probe: Probe) -> Self {
        let config = Config {
            snapshot_bytes: 4 * LARGE as u64,
            snapshot_trailing_entries: 0,
            ..on_disk(dir.join("raft"))
        };
        let transport = Arc::new(on.endpoint(addr(id)));
        let mut node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let lists = node.database("list", Lists::open(&dir.join(FILE), probe.clone()));
        Self { lists, mailbox: node.mailbox(), probe, task: tokio::spawn(node.start(id, peers)) }
    }

    /// Opens groups, and writes one command to each.
    async fn fill(&self, count: usize) -> Vec<Group<Raw>> {
        let fill = async |n: usize| {
            let group = self.lists.open(&n.to_string()).await.unwrap();
            put(&group, "first").await;
            group
        };
        join_all((0..count).map(fill)).await
    }

    /// Proposes a command to each group while the database is busy with another one, so that all
    /// are ready for its next transaction.
    async fn propose_together(
        &self,
        commands: impl IntoIterator<Item = (&Group<Raw>, &str)>,
    ) -> Vec<JoinHandle<Result<Vec<u8>>>> {
        let other = self.lists.open("other").await.unwrap();
        self.probe.reset();
        self.probe.hold("apply");
        let mut calls = Vec::new();
        let busy = tokio::spawn(async move { put(&other, "busy").await });
        self.probe.until(|seen| seen.count("apply") == 1).await;
        for (group, command) in commands {
            let mailbox = group.mailbox().unwrap();
            let before = mailbox.status().await.unwrap().last_index;
            calls.push(mailbox.spawn_propose(command));
            mailbox.until(|status| status.commit > before).await;
        }
        // A round through the event loop and this runtime, behind the last commit.
        self.mailbox.read_index().await.unwrap();
        self.probe.release("apply");
        busy.await.unwrap();
        calls
    }

    /// Returns the kind, which must not keep the database open.
    async fn stop(self) -> Kind<Raw> {
        self.mailbox.shutdown().await.unwrap();
        within_limit(self.task).await.unwrap().unwrap();
        self.lists
    }
}

/// Waits until a node that has joined runs a replica of this group, and that replica votes.
async fn repaired<T>(node: &Mailbox, kind: &Kind<T>, name: &str) -> Group<T> {
    node.voters(3).await;
    let group = kind.open(name).await.unwrap();
    let replica = async {
        loop {
            match group.mailbox() {
                Ok(replica) => return replica,
                Err(_) => drop(node.read_index().await),
            }
        }
    };
    let replica = within_limit(replica).await;
    replica.voters(3).await;
    replica.read_index().await.unwrap();
    group
}

async fn put(group: &Group<Raw>, command: &str) -> u64 {
    loop {
        match group.propose(command).await {
            Err(error) if error.is_retryable() => {}
            reply => return number(&reply.unwrap()),
        }
    }
}

async fn length(group: &Group<Raw>) -> u64 {
    number(&group.query("").await.unwrap())
}

fn stored(dir: &Path) -> Lists {
    Lists::open(&dir.join(FILE), Probe::default())
}

#[real(threads)]
async fn groups_that_are_ready_share_a_transaction_and_get_their_own_replies() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let groups = node.fill(40).await;
    put(&groups[1], "ahead").await;
    let command = |n| if n == 2 { "reject" } else { "second" };
    let calls = node.propose_together(groups.iter().zip((0..).map(command))).await;
    for (n, call) in calls.into_iter().enumerate() {
        match call.await.unwrap() {
            reply if n == 2 => drop(assert_err!(reply, Error::Rejected(_))),
            reply => assert_eq!(number(&reply.unwrap()), if n == 1 { 3 } else { 2 }),
        }
    }
    let seen = node.probe.seen();
    assert_eq!((seen.count("apply"), seen.count("sync"), seen.commands), (2, 0, 41));
    assert_err!(groups[0].propose("invalid").await, Error::Invalid(_));
    node.stop().await;
}

#[real(threads)]
async fn one_sync_lets_many_groups_compact_their_logs_without_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let (groups, large) = (node.fill(40).await, "x".repeat(LARGE));
    node.probe.hold("sync");
    for call in node.propose_together(groups.iter().map(|group| (group, &*large))).await {
        call.await.unwrap().unwrap();
    }
    node.probe.until(|seen| seen.count("sync") == 1).await;
    for group in &groups {
        assert!(group.mailbox().unwrap().status().await.unwrap().snapshot < 2);
    }
    node.probe.release("sync");
    for group in &groups {
        group.mailbox().unwrap().until(|status| status.snapshot > 2).await;
    }
    // The first sync serves the groups that asked first, and the second all that asked meanwhile.
    let seen = node.probe.seen();
    assert!(seen.count("sync") <= 2 && seen.count("capture") == 0, "{seen:?}");
    node.stop().await;
    assert!(!dir.path().join("raft/groups").exists(), "a replica has synced a file of its own");
    let report = raftline::offline::inspect(dir.path().join("raft")).unwrap();
    assert!(report.is_sound() && report.groups[39].in_store.is_some(), "{report}");

    let node = Node::alone(dir.path());
    assert_eq!(length(&node.lists.open("39").await.unwrap()).await, 2);
    node.stop().await;
}

#[simulated]
async fn a_restart_replays_only_what_the_database_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let (file, copy) = (dir.path().join(FILE), dir.path().join("copy"));
    let node = Node::alone(dir.path());
    node.fill(5).await;
    let _handle = node.stop().await;
    std::fs::copy(&file, &copy).unwrap();

    let node = Node::alone(dir.path());
    node.fill(5).await;
    assert_eq!(node.probe.seen().commands, 5);
    node.stop().await;

    // As if a crash had undone the commits since the last sync.
    std::fs::copy(&copy, &file).unwrap();
    let node = Node::alone(dir.path());
    for name in node.lists.list().await.unwrap() {
        assert_eq!(length(&node.lists.open(&name).await.unwrap()).await, 2);
    }
    let seen = node.probe.seen();
    assert_eq!((seen.commands, seen.count("restore")), (5, 0));
    node.stop().await;
}

#[real(threads)]
async fn a_group_whose_command_fails_or_panics_stops_alone() {
    for (poison, cause) in [("fail", "failed as asked"), ("panic", "panicked as asked")] {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::alone(dir.path());
        let groups = node.fill(12).await;
        let command = |n| if n == 7 { poison } else { "second" };
        let calls = node.propose_together(groups.iter().zip((0..).map(command))).await;
        for (n, call) in calls.into_iter().enumerate() {
            let reply = call.await.unwrap();
            assert_eq!(reply.ok().map(|reply| number(&reply)), (n != 7).then_some(2), "{n}");
        }
        node.mailbox.reports(cause).await;
        assert_eq!(put(&groups[6], "third").await, 3);
        node.stop().await;
        assert_eq!(stored(dir.path()).length(groups[7].id()).unwrap(), 1);
    }
}

#[real(threads)]
async fn a_transaction_that_fails_after_its_commit_is_not_applied_again() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let groups = node.fill(2).await;
    for call in node.propose_together(groups.iter().zip(["second", "fail after the commit"])).await
    {
        call.await.unwrap().unwrap_err();
    }
    node.mailbox.reports("does not show that it was rolled back").await;
    node.stop().await;

    let node = Node::alone(dir.path());
    for name in ["0", "1"] {
        assert_eq!(length(&node.lists.open(name).await.unwrap()).await, 2);
    }
    node.stop().await;
}

#[simulated]
async fn r5_after_a_failed_sync_the_database_is_not_called_again() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let groups = node.fill(2).await;
    node.probe.0.send_modify(|seen| seen.sync_fails = true);
    put(&groups[0], &"x".repeat(LARGE)).await;
    node.mailbox.reports("a sync of the shared database has failed").await;
    node.probe.reset();
    groups[1].propose("second").await.unwrap_err();
    assert_eq!(node.probe.seen().calls, [""; 0]);
    node.stop().await;

    let node = Node::alone(dir.path());
    assert_eq!(length(&node.lists.open("1").await.unwrap()).await, 2);
    node.stop().await;
}

#[real(threads)]
async fn a_deleted_group_leaves_no_rows_and_its_name_starts_empty() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let groups = node.fill(2).await;
    node.probe.reset();
    node.probe.hold("remove");
    node.lists.delete("0").await.unwrap();
    node.probe.until(|seen| seen.count("remove") == 1).await;
    // The removal runs beside the writes, also those under the same name.
    assert_eq!(put(&groups[1], "second").await, 2);
    let new = node.lists.open("0").await.unwrap();
    assert_eq!(put(&new, "again").await, 1);
    assert_eq!(node.probe.seen().count("sync"), 0);
    node.probe.release("remove");
    node.probe.until(|seen| seen.count("sync") == 1).await;
    assert_eq!(length(&new).await, 1);
    node.stop().await;

    let stored = stored(dir.path());
    assert_eq!(stored.mark(groups[0].id()).unwrap(), None);
    let lengths = [&groups[0], &groups[1], &new].map(|group| stored.length(group.id()).unwrap());
    assert_eq!(lengths, [0, 2, 1]);
}

#[simulated]
async fn r21_the_rows_of_another_directory_are_refused_and_kept() {
    for (foreign, own) in [(1, 5), (20, 1)] {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut id = 0;
        for (dir, writes) in dirs.iter().zip([foreign, own]) {
            let node = Node::alone(dir.path());
            for _ in 0..writes {
                id = node.fill(1).await[0].id();
            }
            node.stop().await;
        }
        std::fs::copy(dirs[0].path().join(FILE), dirs[1].path().join(FILE)).unwrap();
        let node = Node::alone(dirs[1].path());
        node.mailbox.reports("belongs to another data directory").await;
        node.lists.delete("0").await.unwrap();
        node.mailbox.until(|status| status.health().level == raftline::Level::Healthy).await;
        node.stop().await;
        assert_eq!(stored(dirs[1].path()).length(id).unwrap(), foreign);
    }
}

#[real(threads)]
async fn a_replica_behind_the_log_is_restored_while_the_other_groups_go_on() {
    let (network, dirs) = (MemoryNetwork::new(1), [(); 3].map(|()| tempfile::tempdir().unwrap()));
    let start =
        |id, probe| Node::start(&network, id, addrs(3), dirs[id as usize - 1].path(), probe);
    let [first, second, third] = [1, 2, 3].map(|id| start(id, Probe::default()));
    first.mailbox.voters(3).await;
    first.fill(2).await;
    third.probe.until(|seen| seen.commands == 2).await;
    third.stop().await;
    let [behind, other] =
        [first.lists.open("0").await.unwrap(), first.lists.open("1").await.unwrap()];
    let mut count = 1;
    for node in [&first, &second] {
        let mailbox = node.lists.open("0").await.unwrap().mailbox().unwrap();
        // The second compaction also drops what the first has kept for a member that was just heard.
        for _ in 0..2 {
            let before = mailbox.read_index().await.unwrap();
            count = put(&behind, &"x".repeat(LARGE)).await;
            mailbox.until(|status| status.snapshot > before).await;
        }
    }

    let probe = Probe::default();
    probe.hold("restore");
    let third = start(3, probe);
    third.probe.until(|seen| seen.count("restore") == 1).await;
    put(&other, "second").await;
    third.probe.until(|seen| seen.commands == 1).await;
    third.probe.release("restore");
    let restored = third.lists.open("0").await.unwrap();
    assert_eq!(put(&restored, "last").await, count + 1);
    let comparison = behind.mailbox().unwrap().compare().await.unwrap();
    assert!(comparison.all_agree(), "{comparison:?}");
    join_all([first, second, third].map(Node::stop)).await;
    assert_eq!(stored(dirs[2].path()).length(behind.id()).unwrap(), count + 1);
}

#[simulated]
async fn a_wiped_node_gets_the_rows_of_every_group_back() {
    let (network, dirs) = (MemoryNetwork::new(1), [(); 4].map(|()| tempfile::tempdir().unwrap()));
    let start =
        |id, dir: usize| Node::start(&network, id, addrs(3), dirs[dir].path(), Probe::default());
    let [first, second, third] = [start(1, 0), start(2, 1), start(3, 2)];
    first.mailbox.voters(3).await;
    let groups = first.fill(6).await;
    put(&groups[2], "second").await;
    third.stop().await;

    let third = start(3, 3);
    for group in &groups {
        repaired(&third.mailbox, &third.lists, group.name()).await;
    }
    join_all([first, second, third].map(Node::stop)).await;
    let stored = stored(dirs[3].path());
    let lengths: Vec<u64> = groups.iter().map(|group| stored.length(group.id()).unwrap()).collect();
    assert_eq!(lengths, [1, 1, 2, 1, 1, 1]);
}

#[real(threads)]
async fn a_removal_that_a_shutdown_interrupts_is_finished_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path());
    let id = node.fill(1).await[0].id();
    let probe = node.probe.clone();
    probe.hold("remove");
    node.lists.delete("0").await.unwrap();
    probe.until(|seen| seen.count("remove") == 1).await;
    node.mailbox.shutdown().await.unwrap();
    probe.release("remove");
    within_limit(node.task).await.unwrap().unwrap();
    assert_eq!(probe.seen().count("sync"), 0);

    let node = Node::alone(dir.path());
    node.probe.until(|seen| seen.calls == ["remove", "sync"]).await;
    node.stop().await;
    assert_eq!(stored(dir.path()).mark(id).unwrap(), None);
}
