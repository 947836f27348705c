//! Groups that are created from backups.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raftline::groups::{Group, Kind, Raw, Stats};
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    Config, Context, Error, Groups, Level, Mailbox, Queries, Raft, Result, StateMachine, Store,
    async_trait,
};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::groups_client::Clones;
use crate::support::*;

/// Above the size up to which a snapshot is a record of the log, and above one chunk.
const LARGE: usize = 300_000;

/// A command adds to the total. The reply is the total, and the index of the command.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Account {
    total: u64,
}

impl StateMachine for Account {
    type Command = u64;
    type Reply = (u64, u64);

    fn apply(&mut self, amount: u64, context: &Context) -> (u64, u64) {
        self.total += amount;
        (self.total, context.index)
    }
}

impl Queries for Account {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.total
    }
}

/// What the restores of a node do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Restores {
    Pass,
    Wait,
    /// One has begun to wait.
    AreWaiting,
    Fail,
}

/// A [`Journal`] whose restores a test controls.
#[derive(Clone, Debug)]
struct Gated(Journal, watch::Sender<Restores>);

#[async_trait]
impl Store for Gated {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        self.0.apply(command).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.0.query(query).await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        self.0.snapshot().await
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        if *self.1.borrow() == Restores::Wait {
            self.1.send_replace(Restores::AreWaiting);
        }
        let mode =
            *self.1.subscribe().wait_for(|mode| *mode != Restores::AreWaiting).await.unwrap();
        if mode == Restores::Fail {
            return Err(Error::fatal("failed as asked"));
        }
        self.0.restore(snapshot).await
    }
}

struct Node {
    running: Running,
    accounts: Kind<Account>,
    journals: Kind<Raw>,
    stats: Stats,
    restores: watch::Sender<Restores>,
}

impl Node {
    /// Begins to create the journal "a", and returns once the Store of this node restores it.
    async fn begin_and_hold(&self, backup: &Path) -> JoinHandle<Result<Group<Raw>>> {
        self.restores.send_replace(Restores::Wait);
        let (journals, backup) = (self.journals.clone(), backup.to_owned());
        let call = tokio::spawn(async move { journals.create_from("a", backup).await });
        let mut restores = self.restores.subscribe();
        within_limit(restores.wait_for(|mode| *mode == Restores::AreWaiting)).await.unwrap();
        call
    }

    async fn crash(self) {
        self.running.task.abort();
        let _ = self.running.task.await;
        self.restores.send_replace(Restores::Pass);
        self.running.mailbox.shutdown().await.unwrap();
    }

    async fn until_healthy(&self) {
        self.running.until(|status| status.health().level == Level::Healthy).await;
    }

    /// Asserts that this node's own replica has the state of [`Site::journal_backup`].
    async fn assert_holds(&self, name: &str, size: usize) {
        let group = self.journals.get(name).await.unwrap().unwrap();
        let replica = within_limit(async {
            loop {
                group.query("").await.unwrap();
                match group.mailbox() {
                    Ok(replica) => break replica,
                    Err(error) => assert!(matches!(error, Error::NotHere { .. })),
                }
            }
        });
        assert_eq!(replica.await.query(b"0".to_vec()).await.unwrap(), vec![7; size]);
    }
}

struct Site {
    dir: TempDir,
    network: MemoryNetwork,
    count: u64,
}

impl Site {
    async fn start(count: u64) -> (Self, Vec<Node>) {
        let site = Self { dir: TempDir::new().unwrap(), network: MemoryNetwork::new(1), count };
        let nodes: Vec<Node> = (1..=count).map(|id| site.node(id)).collect();
        one_cluster(nodes.iter().map(|node| &node.running), nodes.len()).await;
        for node in &nodes {
            node.until_healthy().await;
        }
        (site, nodes)
    }

    fn path(&self, name: impl ToString) -> PathBuf {
        self.dir.path().join(name.to_string())
    }

    fn node(&self, id: u64) -> Node {
        let transport = Arc::new(self.network.endpoint(addr(id)));
        let config = Config { snapshot_trailing_entries: 0, ..on_disk(self.path(id)) };
        let mut node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let restores = watch::Sender::new(Restores::Pass);
        let accounts = node.typed("account", |_| Account::default());
        let journals = node.stores("journal", Clones(Gated(Journal::default(), restores.clone())));
        let (mailbox, stats) = (node.mailbox(), node.stats());
        let task = tokio::spawn(node.start(id, addrs(self.count)));
        Node {
            running: Running { id, addr: addr(id), mailbox, task },
            accounts,
            journals,
            stats,
            restores,
        }
    }

    async fn backup(&self, of: &Mailbox, name: &str) -> PathBuf {
        of.backup(File::create(self.path(name)).unwrap()).await.unwrap();
        self.path(name)
    }

    /// The backup of a `Raft` whose journal has one command of this size.
    async fn journal_backup(&self, size: usize) -> PathBuf {
        let running = isolated(Journal::default(), volatile()).spawn_lead(1);
        running.put(vec![7; size]).await;
        let backup = self.backup(&running, &format!("{size}.backup")).await;
        running.stop().await;
        backup
    }

    /// Waits until a node has this many replicas, and no directory of any other.
    async fn until_replicas(&self, node: &Node, count: usize) {
        let groups = self.path(node.running.id).join("groups");
        let directories = || fs::read_dir(&groups).map_or(0, Iterator::count);
        within_limit(async {
            while node.stats.replicas() != count as u64 || directories() > count {
                drop(node.running.read_index().await);
            }
        })
        .await;
    }
}

#[simulated]
async fn the_backup_of_a_raft_becomes_a_group_with_its_keys_and_higher_indices() {
    let (site, nodes) = Site::start(4).await;
    let (raft, old) = Raft::typed(ANY_PORT, Account::default(), logger(), volatile()).unwrap();
    let running = raft.spawn_lead(1);
    let first = old.propose_once("key", 5).await.unwrap();
    let backup = site.backup(&running, "raft").await;

    let shop = nodes[3].accounts.create_from("shop", &backup).await.unwrap();
    let status = shop.mailbox().unwrap().status().await.unwrap();
    assert_eq!(status.members.iter().filter(|member| member.voter).count(), 3);
    assert!(status.term > running.status().await.unwrap().term);
    assert_eq!(shop.propose_once("key", 5).await.unwrap(), first);
    let (total, index) = shop.propose_once("next", 1).await.unwrap();
    assert!(total == 6 && index > 1 << 40, "{total} at {index}");
    for node in &nodes {
        let again = node.accounts.create_from("shop", &backup).await.unwrap();
        assert_eq!((again.id(), again.query(()).await.unwrap()), (shop.id(), 6));
    }

    let of_group = site.backup(&shop.mailbox().unwrap(), "group").await;
    let copy = nodes[0].accounts.create_from("copy", &of_group).await.unwrap();
    assert_eq!(copy.propose_once("its own", 10).await.unwrap().0, 16);
    nodes[0].accounts.open("plain").await.unwrap();
    for name in ["shop", "plain"] {
        let refused = nodes[1].accounts.create_from(name, &of_group).await;
        assert_fails(refused, "exists, and was not created from this backup");
    }
    assert_eq!(shop.query(()).await.unwrap(), 6);
    nodes[1].accounts.delete("shop").await.unwrap();
    let anew = nodes[1].accounts.create_from("shop", &backup).await.unwrap();
    assert_eq!(anew.query(()).await.unwrap(), 5);
}

#[simulated]
async fn a_new_group_survives_the_loss_of_its_founder_and_a_crash_of_all() {
    let (site, nodes) = Site::start(3).await;
    let sizes = [("small", 10), ("large", LARGE)];
    for (name, size) in sizes {
        nodes[0].journals.create_from(name, site.journal_backup(size).await).await.unwrap();
    }
    for node in nodes {
        node.crash().await;
    }
    for node in &[2, 3].map(|id| site.node(id)) {
        for (name, size) in sizes {
            node.assert_holds(name, size).await;
        }
    }
}

#[simulated]
async fn the_only_replica_of_a_new_group_has_it_after_a_crash() {
    let (site, mut nodes) = Site::start(1).await;
    let sizes = [("small", 10), ("large", LARGE)];
    for (name, size) in sizes {
        nodes[0].journals.create_from(name, site.journal_backup(size).await).await.unwrap();
    }
    nodes.remove(0).crash().await;
    let node = site.node(1);
    for (name, size) in sizes {
        node.assert_holds(name, size).await;
    }
}

#[simulated]
async fn a_damaged_or_foreign_backup_leaves_nothing_behind() {
    let (site, nodes) = Site::start(3).await;
    let (journal, node) = (site.journal_backup(LARGE).await, &nodes[1]);
    let (intact, broken) = (fs::read(&journal).unwrap(), site.path("broken"));
    let mut flipped = intact.clone();
    flipped[LARGE / 2] ^= 1;
    for bytes in [&flipped[..], &intact[..LARGE / 2], b"text", b""] {
        fs::write(&broken, bytes).unwrap();
        assert_fails(node.journals.create_from("a", &broken).await, "the backup cannot be read");
    }
    assert_err!(node.journals.create_from("a", site.path("missing")).await, Error::Invalid(_));
    assert_err!(node.journals.create_from("#0-of-4", &journal).await, Error::Invalid(_));

    // A typed state checks a snapshot before it restores it. The journal does not.
    let other = "cannot restore the state in the backup";
    assert_fails(node.accounts.create_from("a", &journal).await, other);
    let account = node.accounts.open("b").await.unwrap();
    account.propose_once("key", u64::MAX).await.unwrap();
    let backup = site.backup(&account.mailbox().unwrap(), "account").await;
    assert_fails(node.journals.create_from("a", &backup).await, other);

    for node in &nodes {
        site.until_replicas(node, 1).await;
        node.until_healthy().await;
    }
    assert_eq!(node.accounts.list().await.unwrap(), ["b"]);
    node.journals.create_from("a", &journal).await.unwrap();
}

#[simulated]
async fn an_unfinished_group_is_invisible_and_open_waits_for_it() {
    let (site, nodes) = Site::start(3).await;
    let call = nodes[0].begin_and_hold(&site.journal_backup(10).await).await;
    for node in &nodes {
        assert!(node.journals.get("a").await.unwrap().is_none());
        assert!(node.journals.list().await.unwrap().is_empty());
        assert_err!(node.journals.delete("a").await, Error::NoSuchGroup { .. });
    }
    let open = async |timeout| nodes[1].journals.with_timeout(timeout).open("a").await;
    assert_times_out(Duration::from_secs(2), open, "is being created from a backup").await;
    nodes[0].until_healthy().await;
    let release = async { nodes[0].restores.send_replace(Restores::Pass) };
    let (opened, _) = tokio::join!(nodes[1].journals.open("a"), release);
    assert_eq!(opened.unwrap().id(), call.await.unwrap().unwrap().id());
    nodes[1].assert_holds("a", 10).await;
}

#[simulated]
async fn a_dropped_call_frees_the_name() {
    let (site, nodes) = Site::start(3).await;
    nodes[0].begin_and_hold(&site.journal_backup(LARGE).await).await.abort();
    let empty = nodes[1].journals.open("a").await.unwrap();
    nodes[0].restores.send_replace(Restores::Pass);
    assert_eq!(number(&empty.query("").await.unwrap()), 0);
    for node in &nodes {
        site.until_replicas(node, 1).await;
    }
}

#[simulated]
async fn another_node_repeats_the_call_of_a_crashed_one() {
    let (site, mut nodes) = Site::start(3).await;
    let (crashed, backup) = (nodes.remove(0), site.journal_backup(LARGE).await);
    let call = crashed.begin_and_hold(&site.journal_backup(10).await).await;
    crashed.crash().await;
    call.await.unwrap().unwrap_err();
    nodes[0].journals.create_from("a", &backup).await.unwrap();
    nodes.push(site.node(1));
    for node in &nodes {
        node.assert_holds("a", LARGE).await;
        site.until_replicas(node, 1).await;
    }
}

#[simulated]
async fn a_restarted_founder_discards_its_unfinished_group() {
    let (site, mut nodes) = Site::start(1).await;
    let backup = site.journal_backup(LARGE).await;
    let call = nodes[0].begin_and_hold(&backup).await;
    nodes.remove(0).crash().await;
    call.await.unwrap().unwrap_err();
    let node = site.node(1);
    assert!(node.journals.get("a").await.unwrap().is_none());
    node.journals.create_from("a", &backup).await.unwrap();
    node.assert_holds("a", LARGE).await;
    site.until_replicas(&node, 1).await;
}

#[simulated]
async fn no_group_appears_while_only_its_founder_has_the_state() {
    let (site, nodes) = Site::start(3).await;
    let backup = site.journal_backup(10).await;
    nodes[1..].iter().for_each(|node| _ = node.restores.send_replace(Restores::Fail));
    let journals = &nodes[0].journals;
    let create = async |timeout| journals.with_timeout(timeout).create_from("a", &backup).await;
    assert_times_out(Duration::from_secs(3), create, "nodes [2, 3] have not restored").await;
    assert!(nodes[1].journals.get("a").await.unwrap().is_none());
}

#[simulated]
async fn a_node_with_many_groups_has_no_backup_of_its_own() {
    let (_site, nodes) = Site::start(1).await;
    let refusal = nodes[0].running.backup(Vec::new()).await.unwrap_err();
    assert_contains(refusal, &["raftctl backup DIR", "Kind::create_from"]);
}

#[simulated]
async fn a_restore_that_loses_the_race_for_a_new_name_can_be_repeated() {
    let (site, nodes) = Site::start(1).await;
    let (journals, backup) = (&nodes[0].journals, site.journal_backup(20).await);
    let creation = nodes[0].begin_and_hold(&site.journal_backup(10).await).await;
    let release = async {
        let open = async |timeout| journals.with_timeout(timeout).open("a").await;
        assert_times_out(Duration::from_millis(500), open, "is being created from a backup").await;
        nodes[0].restores.send_replace(Restores::Pass);
        creation.await.unwrap().unwrap();
    };
    // On a busy machine, the restore may begin only after the creation.
    if let (Err(error), ()) = tokio::join!(journals.restore_foreign("a", &backup), release) {
        assert!(error.is_retryable(), "{error}");
        journals.restore_foreign("a", &backup).await.unwrap();
    }
    nodes[0].assert_holds("a", 20).await;
}
