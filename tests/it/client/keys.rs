//! Attempts that are applied after the cluster has forgotten their key.
//!
//! The event loops run on the thread of the test, so that it can advance their clocks.

use raftline::sqlite::{self, Transaction};
use raftline::testing::advance_wall_clock;
use raftline::typed::{Codec, MessagePack};

use super::limits::{append, connect, kind};
use super::*;
use wire::failure::Kind;

pub(super) fn on_this_thread(config: Config) -> Config {
    Config { own_thread: false, ..config }
}

/// Every key expires with the next command.
fn pass_a_day() {
    advance_wall_clock(Duration::from_secs(25 * 3600));
}

/// One attempt to append a number, which is also its key. Returns the length of the list.
async fn attempt(addr: &str, number: u64, since: u64) -> Result<usize, Kind> {
    let request = wire::ProposeRequest { since, timeout_ms: 60_000, ..append(number) };
    let response = connect(addr).await.propose(request).await.map_err(|status| kind(&status))?;
    Ok(MessagePack::decode(&response.into_inner().reply).unwrap())
}

/// Appends 7 to an empty list, and lets its key expire. Returns the `since` of that command.
async fn forget_a_key(running: &Running, addr: &str) -> u64 {
    let since = running.read_index().await.unwrap();
    assert_eq!([attempt(addr, 7, since).await, attempt(addr, 7, since).await], [Ok(1); 2]);
    pass_a_day();
    // The state that the node has before this entry shows no sign of the expiry.
    assert_eq!(attempt(addr, 7, since).await, Err(Kind::KeyExpired));
    since
}

#[real(sockets)]
async fn r39_every_replica_refuses_an_attempt_whose_key_may_be_forgotten() {
    let (network, dir) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let start = |id, config| Node::start(&network, id, 1, on_this_thread(config), trusting());
    let first = start(1, on_disk(&dir));
    first.running.voters(1).await;
    let since = forget_a_key(&first.running, &first.addr).await;
    // This snapshot has a horizon and no key.
    first.running.snapshot_now().await.unwrap();
    first.running.stop().await;
    let first = start(1, on_disk(&dir));
    first.running.voters(1).await;
    assert_eq!(attempt(&first.addr, 7, since).await, Err(Kind::KeyExpired));

    // The second node learns the index of this key from a snapshot.
    let later = first.running.read_index().await.unwrap();
    assert_eq!(attempt(&first.addr, 8, later).await, Ok(2));
    first.running.snapshot_now().await.unwrap();
    let second = start(2, volatile());
    one_cluster([&first.running, &second.running], 2).await;
    assert_eq!(attempt(&second.addr, 8, since).await, Ok(2), "a known key is never refused");
    let mut changes = second.handle.changes(second.running.read_index().await.unwrap());
    pass_a_day();
    // The agreed time follows once both nodes have reported their clocks.
    let refused = async { while attempt(&second.addr, 8, later).await != Err(Kind::KeyExpired) {} };
    within_limit(refused).await;
    assert_eq!(attempt(&second.addr, 9, later).await, Err(Kind::KeyExpired));
    let now = second.running.read_index().await.unwrap();
    assert_eq!(attempt(&second.addr, 9, now).await, Ok(3), "a refusal leaves no key");
    assert_eq!([first.list().await, second.list().await], [[7, 8, 9]; 2]);
    assert_eq!(changes.next().await.unwrap().unwrap().reply, Ok(3));
}

#[real(sockets)]
async fn r39_a_call_whose_key_is_forgotten_ends_as_unknown() {
    let proxy = Proxy::new().await;
    let node = Node::alone(on_this_thread(volatile()), behind(&proxy)).await;
    proxy.lead_to(&node.addr);
    let client = client_of(&proxy.addr);
    let lost = lose_a_reply(&client.with_timeout(Duration::MAX), &node, &proxy).await;
    // The proxy must close the connection before it passes responses again.
    impatient(&client).query(Query::All).await.unwrap_err();
    pass_a_day();
    proxy.set(Mode::Passes);
    let error = within_limit(lost).await.unwrap().unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    assert_eq!(node.list().await, [7]);
    assert_eq!(client.propose(8).await.unwrap(), 2, "a new command is not affected");
}

/// The lost reply may be the refusal of a forgotten key, so `ReplyLost` would claim too much.
#[real(sockets, multi_thread)]
async fn r39_an_attempt_whose_entry_arrives_in_a_snapshot_is_retried() {
    let (network, root) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let [one, two, three] = [1, 2, 3].map(|id: u64| {
        let config = on_disk(root.path().join(id.to_string()));
        let config = Config { snapshot_trailing_entries: 0, election_tick: 300, ..config };
        Node::start(&network, id, 1, config, trusting())
    });
    one_cluster([&one.running, &two.running, &three.running], 3).await;
    let since = three.running.read_index().await.unwrap();
    assert_eq!(attempt(&three.addr, 6, since).await, Ok(1));
    for (number, length) in (7..27).zip(2..) {
        three.running.read_index().await.unwrap();
        let mut changes = one.handle.changes(one.running.read_index().await.unwrap());
        network.cut_one_way(&addr(1), &addr(3));
        let (first, ()) = tokio::join!(attempt(&three.addr, number, since), async {
            within_limit(changes.next()).await;
            one.running.snapshot_now().await.unwrap();
            network.heal();
        });
        // On a busy machine, the leader's reply can still be on its way when the link heals.
        if first != Ok(length) {
            assert_eq!(first, Err(Kind::Unknown));
            assert_eq!(attempt(&three.addr, number, since).await, Ok(length));
            return;
        }
    }
    panic!("no reply was lost");
}

#[real(sockets)]
async fn r39_the_horizon_in_a_backup_of_a_longer_log_refuses_nothing() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let start = |dir| Node::alone(on_this_thread(on_disk(dir)), trusting());
    let (longer, node, file) = (start(&dirs[0]).await, start(&dirs[1]).await, dirs[2].path());
    for number in 100..150 {
        longer.handle.propose(number).await.unwrap();
    }
    client_of(&longer.addr).propose(1).await.unwrap();
    pass_a_day();
    client_of(&longer.addr).propose(2).await.unwrap();
    let file = file.join("backup");
    longer.running.backup(std::fs::File::create(&file).unwrap()).await.unwrap();
    let since = node.running.restore_foreign(&file).await.unwrap();
    assert_eq!(attempt(&node.addr, 7, since).await, Ok(53));
    pass_a_day();
    assert_eq!(attempt(&node.addr, 7, since).await, Err(Kind::KeyExpired));
    assert_eq!(attempt(&node.addr, 8, node.running.read_index().await.unwrap()).await, Ok(54));
}

/// As [`List`], in SQLite.
pub(super) struct Table;

impl sqlite::StateMachine for Table {
    type Command = u32;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE list(number)")];

    fn apply(&self, tx: &Transaction, number: u32, _: &Context) -> raftline::Result<u32> {
        tx.execute("INSERT INTO list VALUES(?)", [number])?;
        sqlite::Queries::query(self, tx, ())
    }
}

impl sqlite::Queries for Table {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &Transaction, (): ()) -> raftline::Result<u32> {
        Ok(tx.query_row("SELECT count(*) FROM list", [], |row| row.get(0))?)
    }
}

#[real(sockets)]
async fn r39_a_database_refuses_an_attempt_whose_key_may_be_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let start = async || {
        let config = on_this_thread(on_disk(&dir));
        let (raft, table) = Raft::sqlite(ANY_PORT, Table, logger(), config).unwrap();
        let addr = table.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
        let running = raft.spawn_lead(1);
        running.voters(1).await;
        (running, addr)
    };
    let (running, addr) = start().await;
    let since = forget_a_key(&running, &addr).await;
    // Only a new key removes the expired one from the database.
    assert_eq!(attempt(&addr, 8, running.read_index().await.unwrap()).await, Ok(2));
    running.snapshot_now().await.unwrap();
    running.stop().await;
    let (running, addr) = start().await;
    assert_eq!(attempt(&addr, 7, since).await, Err(Kind::KeyExpired));
    assert_eq!(attempt(&addr, 8, since).await, Ok(2), "a known key is never refused");
    assert_eq!(attempt(&addr, 7, running.read_index().await.unwrap()).await, Ok(3));
}
