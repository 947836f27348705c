//! The random numbers of SQL hold a secret, which every replica and every replay knows (R80).

use std::path::Path;
use std::time::{Duration, SystemTime};

use futures::StreamExt;
use raftline::archive::Point;
use raftline::sqlite::{self, Sqlite, StateMachine, Transaction};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Change, Codec, MessagePack};
use raftline::{
    Archive, Command, Config, Context, Groups, Handle, Incarnation, Raft, Result, Store,
};

use super::encode;
use crate::support::*;

/// Makes a key at each command, and one more in a wake if the command is "timer".
struct Keys;

const NEW_KEY: &str = "INSERT INTO keys VALUES(hex(randomblob(16))) RETURNING key";

impl StateMachine for Keys {
    type Command = String;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE keys(key); CREATE TABLE timers(due)")];

    fn apply(&self, tx: &Transaction, command: String, _: &Context) -> Result<String> {
        if command == "timer" {
            tx.execute("INSERT INTO timers VALUES(1)", [])?;
        }
        Ok(tx.query_row(NEW_KEY, [], |row| row.get(0))?)
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        let count: u32 = tx.query_row("SELECT count(*) FROM timers", [], |row| row.get(0))?;
        Ok((count > 0).then_some(SystemTime::UNIX_EPOCH))
    }

    fn wake(&self, tx: &Transaction, _: &Context) -> Result<Option<String>> {
        tx.execute("DELETE FROM timers", [])?;
        Ok(tx.query_row(NEW_KEY, [], |row| row.get(0))?)
    }
}

impl sqlite::Queries for Keys {
    type Query = ();
    type Answer = String;

    fn query(&self, tx: &Transaction, (): ()) -> Result<String> {
        Ok(tx.query_row("SELECT group_concat(key) FROM keys", [], |row| row.get(0))?)
    }
}

/// Whether a watcher can compute the key of a change from its context.
async fn is_predictable(change: Change<Sqlite<Keys>>) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let mut store = sqlite::open_migrated(dir.path(), Keys).unwrap();
    store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    let guess = store.apply_commands(&[Command::new(&encode(""), change.context)]).await.remove(0);
    MessagePack::decode::<String>(&guess.unwrap()).unwrap() == change.reply.unwrap()
}

fn member(on: &MemoryNetwork, root: &Path, id: u64) -> (Running, Handle<Sqlite<Keys>>) {
    let dir = root.join(id.to_string());
    let store = sqlite::open(dir.join("sqlite"), Keys).unwrap();
    let reader = store.reader();
    let raft = in_memory(on, id, store, Config { program_version: 1, ..on_disk(dir) });
    let handle = reader.handle(raft.mailbox());
    (raft.spawn_start(id, &addrs(3)), handle)
}

#[simulated(multi_thread)]
async fn r80_replicas_agree_on_keys_that_a_watcher_cannot_compute() {
    let (network, root) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let nodes = [1, 2, 3].map(|id| member(&network, root.path(), id));
    let mut changes = nodes[0].1.changes(0);
    nodes[0].1.propose("timer".to_owned()).await.unwrap();
    for is_wake in [false, true] {
        let change = changes.next().await.unwrap().unwrap();
        assert_eq!(change.command.is_none(), is_wake);
        assert!(!is_predictable(change).await, "wake: {is_wake}");
    }

    let keys = nodes[0].1.query(()).await.unwrap();
    for (_, handle) in &nodes {
        assert_eq!(handle.query(()).await.unwrap(), keys);
    }
    stop_all(nodes.map(|(node, _)| node)).await;
}

#[simulated(multi_thread)]
async fn r80_the_keys_of_a_group_hold_a_secret() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap();
    let kind = node.sqlite("keys", |_| Keys);
    let mailbox = node.mailbox();
    mailbox.keep_changes();
    tokio::spawn(node.start(1, [""; 0]));
    let group = kind.open("a").await.unwrap();
    let (_, index) = group.propose_indexed(String::new()).await.unwrap();
    assert!(!is_predictable(group.changes(index - 1).next().await.unwrap().unwrap()).await);
    mailbox.shutdown().await.unwrap();
}

#[simulated(multi_thread)]
async fn r80_a_restore_from_the_archive_makes_the_same_keys() {
    let root = tempfile::tempdir().unwrap();
    let archive = root.path().join("archive");
    let archive = Archive::new(archive.to_str().unwrap(), Duration::from_secs(86_400)).unwrap();
    let config = Config { request_timeout: DEADLINE, ..on_disk(root.path().join("1")) };
    let (raft, keys) = Raft::sqlite(ANY_PORT, Keys, logger(), config).unwrap();
    let node = raft.with_archive(archive, |dir| sqlite::open(dir, Keys)).spawn_lead(1);
    node.history().flush().await.unwrap();

    let mut changes = keys.changes(0);
    keys.propose("timer".to_owned()).await.unwrap();
    changes.by_ref().take(2).count().await;
    let before = keys.query(()).await.unwrap();
    let point = Point::Time(node.history().flush().await.unwrap());
    keys.propose(String::new()).await.unwrap();
    node.history().restore(point).await.unwrap();
    assert_eq!(keys.query(()).await.unwrap(), before);
}
