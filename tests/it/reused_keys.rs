//! Another command under a used idempotency key, and keys that are evicted early. The case `keys`
//! of `tests/conformance` has the plain refusal for each sort of state and each way to reach it.

use std::collections::HashSet;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use raftline::redb::{self, AnyTable};
use raftline::typed::{Codec, MessagePack, Replicated};
use raftline::{
    Cause, Client, Config, Context, Error, Groups, Handle, Level, Queries, Raft, Result,
    ServeOptions, StateMachine, Status, TypedHandle, sqlite,
};
use serde::{Deserialize, Serialize};

use crate::support::{ANY_PORT, DEADLINE, Spawn, assert_contains, assert_err, logger, on_disk};

/// How many keys a queue holds.
const MAX_KEYS: u64 = 500_000;

#[derive(Serialize, Deserialize)]
struct Total(usize);

impl StateMachine for Total {
    type Command = HashSet<u32>;
    type Reply = usize;

    fn apply(&mut self, items: HashSet<u32>, _: &Context) -> usize {
        self.0 += items.len();
        self.0
    }
}

impl Queries for Total {
    type Query = ();
    type Answer = usize;

    fn query(&self, (): ()) -> usize {
        self.0
    }
}

fn items(count: u32) -> HashSet<u32> {
    (0..count).collect()
}

async fn assert_compares(total: &impl TypedHandle<State = Total>) {
    assert_eq!(total.propose_once("key", items(20)).await.unwrap(), 20);
    let error = assert_err!(total.propose_once("key", items(21)).await, Error::Rejected(_));
    assert_contains(error, &["another command"]);
    assert_eq!(total.propose_once("key", items(20)).await.unwrap(), 20);
    assert_eq!(total.query(()).await.unwrap(), 20);
}

#[real(sockets, multi_thread)]
async fn a_handle_and_a_client_refuse_a_reused_key_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let (raft, total) = Raft::typed(ANY_PORT, Total(0), logger(), on_disk(&dir)).unwrap();
        let addr = total.serve_clients(ANY_PORT, ServeOptions::default()).unwrap();
        let node = raft.spawn_lead(1);
        assert_compares(&total).await;
        let client = Client::<Total>::new([addr.to_string()], None).unwrap();
        assert_compares(&client.with_timeout(DEADLINE)).await;
        node.snapshot_now().await.unwrap();
        node.stop().await;
    }
}

#[real(sockets, multi_thread)]
async fn a_group_and_its_client_refuse_a_reused_key() {
    let dir = tempfile::tempdir().unwrap();
    // The first command of a new group already has the agreed version, under which it is compared.
    let config = Config { program_version: 3, ..on_disk(&dir) };
    let mut node = Groups::new(ANY_PORT, logger(), config).unwrap();
    let totals = node.typed("total", |_| Total(0));
    let addr = node.serve_clients(ANY_PORT, ["total"], ServeOptions::default()).unwrap();
    let client = Client::<Groups>::new([addr.to_string()], None).unwrap().with_timeout(DEADLINE);
    let program = async {
        assert_compares(&totals.open("a").await?).await;
        assert_compares(&client.kind::<Total>("total").open("a").await?).await;
        Ok::<(), Error>(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}

/// Replies with the index of its command, and stores nothing.
struct Indices<const REFUSES: bool>;

/// A set, whose order differs between attempts, and bytes that are long enough to be packed.
type Order = (HashSet<u32>, Vec<u8>);

fn order(byte: u8) -> Order {
    (items(20), vec![byte; 2048])
}

impl<const REFUSES: bool> sqlite::StateMachine for Indices<REFUSES> {
    type Command = Order;
    type Reply = u64;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE unused(id INTEGER PRIMARY KEY)")];
    const REFUSES_REUSED_KEYS: bool = REFUSES;

    fn apply(&self, _: &sqlite::Transaction<'_>, _: Order, context: &Context) -> Result<u64> {
        Ok(context.index)
    }
}

impl<const REFUSES: bool> redb::StateMachine for Indices<REFUSES> {
    type Command = Order;
    type Reply = u64;
    const TABLES: &[&dyn AnyTable] = &[];
    const REFUSES_REUSED_KEYS: bool = REFUSES;

    fn apply(&self, _: &redb::Transaction, _: Order, context: &Context) -> Result<u64> {
        Ok(context.index)
    }
}

/// Whether another command under `key` is refused. Retries never are, whatever their bytes.
async fn refuses(
    handle: &Handle<impl Replicated<Command = Order, Reply = u64>>,
    key: &str,
) -> bool {
    let first = handle.propose_once(key, order(200)).await.unwrap();
    assert_eq!(handle.propose_once(key, order(200)).await.unwrap(), first);
    let unpacked = MessagePack::encode(&order(200)).unwrap();
    let answer = handle.mailbox().propose_once(key, unpacked).await.unwrap();
    assert_eq!(MessagePack::decode(&answer.data), Ok(first));

    let reused = handle.propose_once(key, order(201)).await;
    let is_refused =
        matches!(&reused, Err(Error::Rejected(why)) if why.contains("another command"));
    assert!(is_refused || reused.is_ok_and(|reply| reply == first));
    is_refused
}

/// Takes a database through restarts: with the same program, and with another one.
macro_rules! assert_compares_across_restarts {
    ($open:path) => {
        let dir = tempfile::tempdir().unwrap();
        for _ in 0..2 {
            let (raft, handle) = $open(ANY_PORT, Indices::<true>, logger(), on_disk(&dir)).unwrap();
            let node = raft.spawn_lead(1);
            assert!(refuses(&handle, "new").await);
            node.stop().await;
        }

        let (raft, handle) = $open(ANY_PORT, Indices::<false>, logger(), on_disk(&dir)).unwrap();
        let node = raft.spawn_lead(1);
        assert!(!refuses(&handle, "new").await);
        node.stop().await;
    };
}

#[simulated]
async fn sqlite_compares_its_keys_across_restarts() {
    assert_compares_across_restarts!(Raft::sqlite);
}

#[simulated]
async fn redb_compares_its_keys_across_restarts() {
    assert_compares_across_restarts!(Raft::redb);
}

fn evicts_early(status: &Status) -> bool {
    status.health().problems.iter().any(|problem| problem.cause == Cause::KeysEvicted)
}

#[simulated]
async fn health_reports_keys_that_are_evicted_early() {
    let dir = tempfile::tempdir().unwrap();
    let (raft, total) = Raft::typed(ANY_PORT, Total(0), logger(), on_disk(&dir)).unwrap();
    let node = raft.spawn_lead(1);
    let calls = (1..MAX_KEYS).map(|key| total.propose_once(key.to_string(), items(0)));
    stream::iter(calls).buffer_unordered(1000).try_for_each(async |_| Ok(())).await.unwrap();
    assert!(!evicts_early(&node.status().await.unwrap()));

    total.propose_once("last", items(0)).await.unwrap();
    node.wait_for(evicts_early).await.unwrap();
    assert_eq!(node.health().level, Level::Healthy, "it must not block a rollout");
    node.stop().await;
}

/// Makes each database below `dir` count one key less than a queue holds. Really using that many
/// keys takes over a minute.
fn nearly_fill_the_queues(dir: &Path) {
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            nearly_fill_the_queues(&path);
        } else if path.ends_with("state.db") {
            // The head of the keys is the record `h`. Its second number is that of the next key.
            let db = rusqlite::Connection::open(path).unwrap();
            let select = "SELECT value FROM raftline_records WHERE key = x'68'";
            let mut head: Vec<u8> = db.query_row(select, [], |row| row.get(0)).unwrap();
            head[8..16].copy_from_slice(&(MAX_KEYS - 1).to_be_bytes());
            db.execute("UPDATE raftline_records SET value = ? WHERE key = x'68'", [head]).unwrap();
        }
    }
}

#[simulated]
async fn health_reports_the_keys_of_a_group_in_a_database() {
    let dir = tempfile::tempdir().unwrap();
    for key in ["first", "last"] {
        let mut node = Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap();
        let (orders, mailbox) = (node.sqlite("order", |_| Indices::<true>), node.mailbox());
        let program = async {
            orders.open("a").await?.propose_once(key, order(0)).await?;
            if key == "last" {
                let status = mailbox.wait_for(evicts_early).await?;
                assert_contains(status.health, &["in a group of the kind order"]);
            }
            Ok::<(), Error>(())
        };
        node.start_with(1, [""; 0], program).await.unwrap();
        nearly_fill_the_queues(dir.path());
    }
}

impl sqlite::Queries for Indices<true> {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &sqlite::Transaction<'_>, (): ()) -> Result<()> {
        Ok(())
    }
}
