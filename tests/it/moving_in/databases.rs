//! A state in memory moves into SQLite or redb.

use std::fs::File;
use std::time::{Duration, SystemTime};

use raftline::redb::{AnyTable, ReadableTable, TableDefinition};
use raftline::testing::advance_wall_clock;
use raftline::typed::{Codec, Machine, MessagePack, OldState, Replicated};
use raftline::{
    Config, Context, Error, Groups, Handle, Queries, Raft, StateMachine, Token, redb, sqlite,
};
use serde::{Deserialize, Serialize};

use super::*;

const TOTAL: TableDefinition<(), u32> = TableDefinition::new("total");
const KEYS: [&[u8]; 2] = [b"short", &[b'l'; 200]];

/// The total, and the token and the time of the command.
type Reply = (u32, Token, SystemTime);

#[derive(Default, Serialize, Deserialize)]
struct Sum {
    total: u32,
}

impl StateMachine for Sum {
    type Command = u32;
    type Reply = Reply;

    fn apply(&mut self, step: u32, context: &Context) -> Reply {
        self.total += step;
        (self.total, context.token(), context.time)
    }
}

impl Queries for Sum {
    type Query = ();
    type Answer = ();

    fn query(&self, (): ()) {}
}

struct Stored;

impl sqlite::StateMachine for Stored {
    type Command = u32;
    type Reply = Reply;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE steps(step NOT NULL)")];

    fn apply(&self, tx: &sqlite::Transaction<'_>, step: u32, context: &Context) -> Result<Reply> {
        tx.execute("INSERT INTO steps VALUES(?)", [step])?;
        let total = tx.query_row("SELECT sum(step) FROM steps", [], |row| row.get(0))?;
        Ok((total, context.token(), context.time))
    }
}

impl sqlite::Queries for Stored {
    type Query = ();
    type Answer = ();

    fn query(&self, _: &sqlite::Transaction<'_>, (): ()) -> Result<()> {
        Ok(())
    }
}

impl redb::StateMachine for Stored {
    type Command = u32;
    type Reply = Reply;
    const TABLES: &[&dyn AnyTable] = &[&TOTAL];

    fn apply(&self, tx: &redb::Transaction, step: u32, context: &Context) -> Result<Reply> {
        let mut table = tx.open_table(TOTAL)?;
        let total = table.get(())?.map_or(0, |total| total.value()) + step;
        table.insert((), total)?;
        Ok((total, context.token(), context.time))
    }
}

fn into_sqlite(old: &mut OldState, tx: &sqlite::Transaction<'_>) -> Result<()> {
    tx.execute("INSERT INTO steps VALUES(?)", [old.decode::<Sum>()?.total])?;
    Ok(())
}

fn into_redb(old: &mut OldState, tx: &redb::Transaction) -> Result<()> {
    tx.open_table(TOTAL)?.insert((), old.decode::<Sum>()?.total)?;
    Ok(())
}

/// Backs up a total of 10 in a cluster of program version 3, whose clock is an hour ahead. Returns
/// the replies for [`KEYS`]. Nodes with a thread of their own keep the right clock.
async fn back_up(path: &Path) -> [Reply; 2] {
    advance_wall_clock(Duration::from_secs(3600));
    let config = Config { own_thread: false, program_version: 3, ..volatile() };
    let (raft, sum) = Raft::typed(ANY_PORT, Sum::default(), logger(), config).unwrap();
    let node = raft.spawn_start(1, &[]);
    node.until(|status| status.program_version == 3).await;
    let replies = [sum.propose_once(KEYS[0], 5).await, sum.propose_once(KEYS[1], 5).await];
    node.backup(File::create(path).unwrap()).await.unwrap();
    node.stop().await;
    replies.map(Result::unwrap)
}

async fn continues<S: Store, M: Replicated<Command = u32, Reply = Reply>>(
    convert: impl FnOnce(&Path, &Path) -> Result<()>,
    open: impl Fn(Config) -> Result<(Raft<S>, Handle<M>)>,
) {
    let root = tempfile::tempdir().unwrap();
    let [from, to, dir] = ["from", "to", "1"].map(|name| root.path().join(name));
    let replies = back_up(&from).await;
    convert(&from, &to).unwrap();
    assert_eq!(fs::read_dir(&root).unwrap().count(), 2);
    restore(&to, &dir, "127.0.0.1:1").await;
    let start = |program_version| {
        let (raft, sum) =
            open(Config { own_thread: true, program_version, ..on_disk(&dir) }).unwrap();
        (raft.spawn_start(1, &[]), sum)
    };
    let (older, sum) = start(2);
    sum.propose(0).await.unwrap_err();
    assert_contains(older.error().await, &["program_version"]);
    sum.mailbox().shutdown().await.unwrap();

    let (node, sum) = start(3);
    for (key, reply) in KEYS.iter().zip(replies) {
        assert_eq!(sum.propose_once(key, 5).await.unwrap(), reply);
    }
    let (total, token, time) = sum.propose_once("new", 1).await.unwrap();
    assert_eq!((total, token > replies[1].1, time >= replies[1].2), (11, true, true));
    node.stop().await;
}

#[simulated]
async fn sqlite_continues_with_the_keys_tokens_time_and_version() {
    let open = |config| Raft::sqlite(ANY_PORT, Stored, logger(), config);
    continues(|from, to| sqlite::convert(from, to, Stored, into_sqlite), open).await;
}

#[simulated]
async fn redb_continues_with_the_keys_tokens_time_and_version() {
    let open = |config| Raft::redb(ANY_PORT, Stored, logger(), config);
    continues(|from, to| redb::convert(from, to, Stored, into_redb), open).await;
}

#[simulated]
async fn an_imported_state_machine_and_a_converted_one_become_groups() {
    let root = tempfile::tempdir().unwrap();
    let [value, from, to, dir] = ["value", "from", "to", "1"].map(|name| root.path().join(name));
    import(&Machine::<Sum>::new(Sum { total: 7 }), &value).await.unwrap();
    let replies = back_up(&from).await;
    sqlite::convert(&from, &to, Stored, into_sqlite).unwrap();

    let mut node = Groups::new(ANY_PORT, logger(), on_disk(dir)).unwrap();
    let (sums, stored) = (node.typed("sum", |_| Sum::default()), node.sqlite("stored", |_| Stored));
    let (mailbox, task) = (node.mailbox(), tokio::spawn(node.start(1, Vec::<String>::new())));
    assert_eq!(sums.create_from("a", value).await.unwrap().propose(1).await.unwrap().0, 8);
    let group = stored.create_from("a", to).await.unwrap();
    assert_eq!(group.propose_once(KEYS[0], 5).await.unwrap(), replies[0]);
    let (total, token, _) = group.propose(1).await.unwrap();
    assert_eq!((total, token > replies[1].1), (11, true));
    mailbox.shutdown().await.unwrap();
    task.await.unwrap().unwrap();
}

#[simulated]
async fn the_replies_of_a_store_of_bytes_are_converted_or_dropped_and_its_keys_stay() {
    let root = tempfile::tempdir().unwrap();
    let from = root.path().join("from");
    let old = isolated(Journal::default(), volatile()).spawn_start(1, &[]);
    old.propose_once("applied", "a").await.unwrap();
    old.propose_once("rejected", "reject").await.unwrap_err();
    old.backup(File::create(&from).unwrap()).await.unwrap();
    old.stop().await;

    let (raft, sum) =
        Raft::redb(ANY_PORT, Stored, logger(), on_disk(root.path().join("1"))).unwrap();
    let node = raft.spawn_start(1, &[]);
    let (_, token, time) = sum.propose(100).await.unwrap();
    for converts in [false, true] {
        let to = root.path().join(converts.to_string());
        let fill = |old: &mut OldState, tx: &redb::Transaction| {
            let commands: Vec<Vec<u8>> = bincode::deserialize_from(&mut *old)?;
            tx.open_table(TOTAL)?.insert((), commands.len() as u32)?;
            let reply = |bytes: &[u8]| Ok(MessagePack::encode(&(number(bytes), token, time))?);
            if converts { old.convert_replies(reply) } else { Ok(()) }
        };
        redb::convert(&from, &to, Stored, fill).unwrap();
        node.restore_foreign(&to).await.unwrap();
        match sum.propose_once("applied", 1).await {
            retried if converts => assert_eq!(retried.unwrap(), (1, token, time)),
            retried => drop(assert_err!(retried, Error::ReplyLost { .. })),
        }
        assert_fails(sum.propose_once("rejected", 1).await, "rejected as asked");
        assert_eq!(sum.propose(0).await.unwrap().0, 1);
    }
    node.stop().await;
}

#[simulated]
async fn a_conversion_that_fails_leaves_only_its_source() {
    #[derive(Serialize, Deserialize)]
    struct Less {}
    type Fill = fn(&mut OldState, &sqlite::Transaction<'_>) -> Result<()>;
    let root = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| root.path().join(name));
    import(&Machine::<Sum>::new(Sum { total: 7 }), &from).await.unwrap();
    let source = fs::read(&from).unwrap();
    let cases: [(Fill, &str); 3] = [
        (|old, _| old.decode::<Less>().map(drop), "fields would be lost"),
        (|_, tx| Ok(tx.execute_batch("INSERT INTO steps VALUES(NULL)")?), "NOT NULL"),
        (|_, _| panic!("a bug"), "panicked: a bug"),
    ];
    for (fill, reason) in cases {
        assert_fails(sqlite::convert(&from, &to, Stored, fill), reason);
    }
    assert_fails(redb::convert(&from, &to, Stored, |_, _| panic!("a bug")), "panicked: a bug");
    assert_fails(redb::convert(&from, &from, Stored, into_redb), "that file exists");
    assert_eq!((fs::read_dir(&root).unwrap().count(), fs::read(from).unwrap()), (1, source));
}
