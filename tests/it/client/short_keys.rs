//! The keys of a `Client` that last 15 minutes.

use raftline::TypedHandle;
use raftline::redb::{self, AnyTable, ReadTransaction, ReadableTable, TableDefinition};
use raftline::testing::advance_wall_clock;
use raftline::transport::PROTOCOL;
use raftline::typed::Queryable;
use tokio::task::spawn_blocking;

use super::keys::{Table, on_this_thread};
use super::*;

const MINUTE: Duration = Duration::from_secs(60);
/// The numbers that [`expired_keys`] proposes with short-lived keys.
pub(crate) const OWN_KEYS_EXPIRE: [u64; 4] = [1, 2, 3, 4];

/// Appends numbers to an empty list, by each sort of call. Returns those whose keys are forgotten
/// after 20 minutes.
pub(crate) async fn expired_keys<M, H>(list: &H) -> Vec<u64>
where
    M: Queryable<Command = u64, Reply = usize>,
    H: TypedHandle<State = M>,
{
    let (_, index) = list.propose_indexed(1).await.unwrap();
    let changes = list.changes(list.cursor(index - 1));
    assert!(list.propose_many(vec![2, 3]).await.iter().all(Result::is_ok));
    list.with_timeout(10 * MINUTE).propose(4).await.unwrap();
    let patient = list.with_timeout(20 * MINUTE);
    patient.propose(5).await.unwrap();
    assert!(patient.propose_many(vec![6, 7]).await.iter().all(Result::is_ok));
    list.propose_once("order", 8).await.unwrap();
    // A watcher may copy a command to another group, under the key that a client has generated.
    let copied = [&[0xff_u8, 0xc1, 0][..], &[9; 16][..]].concat();
    list.propose_once(copied, 9).await.unwrap();

    let keys = changes.take(9).map(|change| change.ok().and_then(|change| change.key).unwrap());
    let keys: Vec<Vec<u8>> = within_limit(keys.collect()).await;
    advance_wall_clock(20 * MINUTE);
    let mut expired = Vec::new();
    for (number, key) in (1..).zip(keys) {
        if list.propose_once(key, number).await.unwrap() as u64 != number {
            expired.push(number);
        }
    }
    expired
}

async fn alone(options: ServeOptions) -> Node {
    Node::alone(on_this_thread(volatile()), options).await
}

#[real(sockets)]
async fn r65_only_the_own_keys_of_ordinary_calls_are_short_lived() {
    let node = alone(trusting()).await;
    assert_eq!(expired_keys(&client_of(&node.addr)).await, OWN_KEYS_EXPIRE);
}

#[real(sockets)]
async fn r65_sqlite_forgets_only_short_lived_keys_early() {
    let dir = tempfile::tempdir().unwrap();
    let config = on_this_thread(on_disk(&dir));
    let (raft, table) = Raft::sqlite(ANY_PORT, Table, logger(), config).unwrap();
    let addr = table.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
    let running = raft.spawn_lead(1);
    running.until(|status| status.protocol == PROTOCOL).await;
    assert_eq!(expired_keys(&client_of(&addr)).await, OWN_KEYS_EXPIRE);
}

/// The length of a [`List`], in redb.
struct Length;

const LENGTH: TableDefinition<(), u32> = TableDefinition::new("length");

impl redb::StateMachine for Length {
    type Command = u32;
    type Reply = u32;
    const TABLES: &[&dyn AnyTable] = &[&LENGTH];

    fn apply(&self, tx: &redb::Transaction, _: u32, _: &Context) -> raftline::Result<u32> {
        let mut table = tx.open_table(LENGTH)?;
        let length = table.get(())?.map_or(0, |length| length.value()) + 1;
        table.insert((), length)?;
        Ok(length)
    }
}

impl redb::Queries for Length {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &ReadTransaction, (): ()) -> raftline::Result<()> {
        Ok(())
    }
}

#[real(sockets)]
async fn r65_redb_forgets_only_short_lived_keys_early() {
    let dir = tempfile::tempdir().unwrap();
    let config = on_this_thread(on_disk(&dir));
    let (raft, length) = Raft::redb(ANY_PORT, Length, logger(), config).unwrap();
    let addr = length.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
    let running = raft.spawn_lead(1);
    running.until(|status| status.protocol == PROTOCOL).await;
    assert_eq!(expired_keys(&client_of(&addr)).await, OWN_KEYS_EXPIRE);
}

#[real(sockets)]
async fn r65_a_late_retry_ends_as_unknown_only_if_its_key_is_short_lived() {
    for (timeout, expected) in [(10 * MINUTE, Err(Outcome::Unknown)), (60 * MINUTE, Ok(1))] {
        let proxy = Proxy::new().await;
        let node = alone(behind(&proxy)).await;
        proxy.lead_to(&node.addr);
        let client = client_of(&proxy.addr);
        let caller = client.with_timeout(timeout);
        let mut changes = node.handle.changes(0);
        client.query(Query::All).await.unwrap();
        proxy.set(Mode::LosesResponses);
        let call = tokio::spawn(async move { caller.propose(7).await });
        within_limit(changes.next()).await;
        proxy.set(Mode::Refuses);
        // The proxy must close the connection before it passes responses again.
        impatient(&client).query(Query::All).await.unwrap_err();
        advance_wall_clock(20 * MINUTE);
        proxy.set(Mode::Passes);
        assert_eq!(within_limit(call).await.unwrap().map_err(|error| error.outcome()), expected);
        assert_eq!(node.list().await, [7]);
    }
}

/// If the first attempt were refused and its response lost, the call would end as `Unknown`.
#[real(sockets)]
async fn r39_an_idle_client_renews_its_index_before_a_short_lived_key() {
    let node = alone(trusting()).await;
    let idle = client_of(&node.addr);
    // As in a synchronous program, the runtime of this client runs only during its calls.
    let first = spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(idle.propose(1)).unwrap();
        (runtime, idle)
    });
    let (runtime, idle) = first.await.unwrap();
    let (_, before) = client_of(&node.addr).propose_indexed(2).await.unwrap();
    // The node describes the index of its status, which follows the reply.
    node.running.until(|status| status.applied >= before).await;
    advance_wall_clock(20 * MINUTE);
    let second = spawn_blocking(move || {
        advance_wall_clock(20 * MINUTE);
        runtime.block_on(idle.propose_indexed(3)).unwrap()
    });
    assert_eq!(second.await.unwrap(), (3, before + 1), "no entry holds a refused attempt");
}
