//! A typed state machine in redb, and the layer that it shares with SQLite.

mod cluster;
mod keys;
mod kit;
mod refusals;

use std::collections::{BTreeMap, HashMap};
use std::io::Cursor;
use std::path::Path;
use std::time::{Duration, SystemTime};

use raftline::redb::{
    AnyTable, MultimapTableDefinition, Queries, ReadTransaction, ReadableMultimapTable,
    ReadableTable, StateMachine, TableDefinition, Transaction,
};
use raftline::typed::{Codec, MessagePack};
use raftline::{Context, Error, Incarnation, Index, Result, Snapshot, Store};
use serde::{Deserialize, Serialize};

use crate::support::{assert_err, assert_fails};

const ACCOUNTS: TableDefinition<u64, u64> = TableDefinition::new("accounts");
/// The accounts that are doubled, by the time of that in milliseconds.
const BONUSES: MultimapTableDefinition<u64, u64> = MultimapTableDefinition::new("bonuses");
const BLOBS: TableDefinition<u64, &[u8]> = TableDefinition::new("blobs");

const HOUR: u64 = 3_600_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Command {
    Deposit(u64, u64),
    /// Credits the second account before it checks the first.
    Transfer(u64, u64, u64),
    /// Closes all accounts, and is then refused.
    Raid,
    Bonus {
        account: u64,
        after_ms: u64,
    },
    /// Stores a row of this size.
    Blob(u64, usize),
    /// Replies with a `HashMap` of 50 items.
    Report,
    /// Opens a table that is not listed, and turns the error into a refusal.
    Stray,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Reply {
    Balance(u64),
    Report(HashMap<u64, u64>),
}

struct Bank;

fn millis(context: &Context) -> u64 {
    context.time.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() as u64
}

fn change(tx: &Transaction, account: u64, to: impl Fn(u64) -> Option<u64>) -> Result<Reply> {
    let mut accounts = tx.open_table(ACCOUNTS)?;
    let old = accounts.remove(account)?.map_or(0, |held| held.value());
    let new = to(old).ok_or("overdrawn")?;
    accounts.insert(account, new)?;
    Ok(Reply::Balance(new))
}

impl StateMachine for Bank {
    type Command = Command;
    type Reply = Reply;
    const TABLES: &[&dyn AnyTable] = &[&ACCOUNTS, &BONUSES, &BLOBS];

    fn apply(&self, tx: &Transaction, command: Command, context: &Context) -> Result<Reply> {
        match command {
            Command::Deposit(to, amount) => change(tx, to, |held| held.checked_add(amount)),
            Command::Transfer(from, to, amount) => {
                change(tx, to, |held| held.checked_add(amount))?;
                change(tx, from, |held| held.checked_sub(amount))
            }
            Command::Raid => {
                tx.open_table(ACCOUNTS)?.retain(|_, _| false)?;
                Err("caught")?
            }
            Command::Bonus { account, after_ms } => {
                tx.open_multimap_table(BONUSES)?.insert(millis(context) + after_ms, account)?;
                change(tx, account, Some)
            }
            Command::Blob(id, size) => {
                tx.open_table(BLOBS)?.insert(id, vec![7; size].as_slice())?;
                Ok(Reply::Balance(0))
            }
            Command::Report => Ok(Reply::Report((0..50).map(|n| (n, n)).collect())),
            Command::Stray => {
                tx.open_table(TableDefinition::<u64, u64>::new("stray")).map_err(Error::reject)?;
                Ok(Reply::Balance(0))
            }
        }
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        let bonuses = tx.open_multimap_table(BONUSES)?;
        let first = bonuses.iter()?.next().transpose()?;
        Ok(first.map(|(time, _)| SystemTime::UNIX_EPOCH + Duration::from_millis(time.value())))
    }

    fn wake(&self, tx: &Transaction, _: &Context) -> Result<Option<Reply>> {
        let mut bonuses = tx.open_multimap_table(BONUSES)?;
        let time = bonuses.iter()?.next().unwrap()?.0.value();
        let mut last = None;
        for account in bonuses.remove_all(time)? {
            last = Some(change(tx, account?.value(), |held| held.checked_mul(2))?);
        }
        Ok(last)
    }
}

fn balances(tx: &ReadTransaction) -> Result<BTreeMap<u64, u64>> {
    let accounts = tx.open_table(ACCOUNTS)?;
    accounts.iter()?.map(|row| Ok(row.map(|(id, held)| (id.value(), held.value()))?)).collect()
}

impl Queries for Bank {
    type Query = ();
    type Answer = BTreeMap<u64, u64>;

    fn query(&self, tx: &ReadTransaction, (): ()) -> Result<Self::Answer> {
        balances(tx)
    }
}

/// A program with other tables than [`Bank`].
struct Other<const KIND: u8>;

impl<const KIND: u8> StateMachine for Other<KIND> {
    type Command = ();
    type Reply = ();
    const TABLES: &[&dyn AnyTable] = match KIND {
        0 => &[&ACCOUNTS],
        _ => &[&TableDefinition::<u64, &str>::new("accounts"), &BLOBS],
    };

    fn apply(&self, _: &Transaction, (): (), _: &Context) -> Result<()> {
        Ok(())
    }
}

type Stored<M = Bank> = raftline::redb::Store<M>;

fn open(dir: &Path) -> Stored {
    raftline::redb::open(dir, Bank).unwrap().answering_queries()
}

fn snapshot(index: Index, bytes: &[u8]) -> Snapshot {
    Snapshot::new(index, bytes.len() as u64, Cursor::new(bytes.to_vec())).of_replica()
}

/// A Store without a node.
struct Replica {
    store: Stored,
    /// The agreed time in milliseconds.
    time: u64,
    dir: tempfile::TempDir,
}

impl Replica {
    async fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap(), 1000).await
    }

    async fn open(dir: tempfile::TempDir, time: u64) -> Self {
        let mut store = open(dir.path());
        store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
        Self { store, time, dir }
    }

    async fn restart(self) -> Self {
        drop(self.store);
        Self::open(self.dir, self.time).await
    }

    /// Applies an entry. An empty string stands for a command without an idempotency key.
    async fn entry(&mut self, commands: &[(&str, Command)]) -> Vec<Result<Reply>> {
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(self.time);
        let context = Context::new(self.store.applied().unwrap() + 1, time);
        let encoded: Vec<_> = commands.iter().map(|c| MessagePack::encode(&c.1).unwrap()).collect();
        let batch = commands.iter().zip(&encoded).map(|((key, _), data)| {
            let command = raftline::Command::new(data, context);
            if key.is_empty() { command } else { command.with_key(key.as_bytes()) }
        });
        let replies = self.store.apply_commands(&batch.collect::<Vec<_>>()).await;
        replies.into_iter().map(|reply| Ok(MessagePack::decode(&reply?).unwrap())).collect()
    }

    async fn run(&mut self, key: &str, command: Command) -> Result<Reply> {
        self.entry(&[(key, command)]).await.remove(0)
    }

    /// Adds 1 to account 0, and returns the balance in the reply.
    async fn count(&mut self, key: &str) -> u64 {
        match self.run(key, Command::Deposit(0, 1)).await {
            Ok(Reply::Balance(balance)) => balance,
            other => panic!("{other:?}"),
        }
    }

    async fn balances(&self) -> Vec<(u64, u64)> {
        let answer = self.store.query(&MessagePack::encode(&()).unwrap()).await.unwrap();
        MessagePack::decode::<BTreeMap<_, _>>(&answer).unwrap().into_iter().collect()
    }

    async fn capture(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.store.capture().await.unwrap().write_to(&mut bytes).unwrap();
        bytes
    }

    async fn digest(&self) -> u64 {
        self.store.digest().await.unwrap().unwrap().compute().unwrap()
    }
}

#[simulated]
async fn a_refused_command_is_undone_alone() {
    let mut bank = Replica::new().await;
    let entry = [
        ("first", Command::Deposit(1, 10)),
        ("", Command::Transfer(1, 2, 11)),
        ("", Command::Transfer(1, 3, 4)),
        ("raid", Command::Raid),
        ("", Command::Transfer(3, 1, 5)),
        ("", Command::Raid),
        ("first", Command::Deposit(1, 10)),
    ];
    for (replies, batch) in [(bank.entry(&entry[..4]).await, 0), (bank.entry(&entry[3..]).await, 1)]
    {
        let shown = replies.into_iter().map(|reply| match reply {
            Ok(Reply::Balance(balance)) => balance.to_string(),
            Err(Error::Rejected(reason)) => reason,
            other => panic!("{other:?}"),
        });
        let expected =
            [["10", "overdrawn", "6", "caught"], ["caught", "overdrawn", "caught", "10"]];
        assert_eq!(shown.collect::<Vec<_>>(), expected[batch]);
    }
    assert_eq!(bank.balances().await, [(1, 6), (3, 4)]);
}

#[simulated]
async fn r38_a_refused_wake_is_undone_and_runs_again() {
    let mut bank = Replica::new().await;
    let bonus = |account| ("", Command::Bonus { account, after_ms: 0 });
    let [small, large] = [(1, 1), (2, u64::MAX)].map(|(to, sum)| ("", Command::Deposit(to, sum)));
    bank.entry(&[small, large, bonus(1), bonus(2)]).await;
    bank.run("", Command::Transfer(2, 3, u64::MAX - 5)).await.unwrap();
    assert_eq!(bank.balances().await, [(1, 1), (2, 5), (3, u64::MAX - 5)]);
    bank.run("", Command::Report).await.unwrap();
    assert_eq!(bank.balances().await, [(1, 2), (2, 10), (3, u64::MAX - 5)]);
}

#[simulated]
async fn an_unknown_command_or_table_is_fatal_and_its_batch_is_not_committed() {
    let mut bank = Replica::new().await;
    let mut replies = bank.entry(&[("", Command::Deposit(1, 1)), ("", Command::Stray)]).await;
    assert_fails(replies.remove(0), "the store failed: the table \"stray\" is not in");
    let mut bank = bank.restart().await;
    assert_eq!((bank.store.applied(), bank.balances().await), (Some(0), vec![]));

    let unknown = MessagePack::encode(&"Freeze").unwrap();
    assert_err!(<Stored>::check(&unknown), Error::Rejected(_));
    let command = raftline::Command::new(&unknown, Context::new(7, SystemTime::UNIX_EPOCH));
    let reply = bank.store.apply_commands(&[command]).await.remove(0);
    assert_err!(reply, Error::StoreFailed { index: 7, .. });
}

#[simulated]
async fn rows_in_a_table_that_is_not_listed_with_its_types_are_refused() {
    let mut bank = Replica::new().await;
    bank.count("").await;
    let bytes = bank.capture().await;
    Stored::<Other<0>>::check_snapshot(&mut snapshot(1, &bytes)).unwrap();
    let retyped = Stored::<Other<1>>::check_snapshot(&mut snapshot(1, &bytes));
    assert_fails(retyped, "maps u64 to u64 in the snapshot, and u64 to &str in this program");
    // The value of the only row is cut from eight bytes to seven.
    let short = [&bytes[..bytes.len() - 10], &[7; 8], &[0]].concat();
    assert_fails(<Stored>::check_snapshot(&mut snapshot(1, &short)), "does not decode");
    drop(bank.store);
    // Empty tables are no reason to refuse.
    raftline::redb::open(bank.dir.path(), Other::<0>).unwrap();
    assert_fails(raftline::redb::open(bank.dir.path(), Other::<1>), "accounts");

    let mut bank = Replica::open(bank.dir, 1000).await;
    bank.run("", Command::Blob(1, 1)).await.unwrap();
    let checked = Stored::<Other<0>>::check_snapshot(&mut snapshot(1, &bank.capture().await));
    assert_fails(checked, "\"blobs\" is not in StateMachine::TABLES");
    drop(bank.store);
    let opened = raftline::redb::open(bank.dir.path(), Other::<0>);
    assert_fails(opened, "\"blobs\" is not in StateMachine::TABLES");
}

#[simulated]
async fn a_key_counts_for_a_day_and_is_then_removed() {
    let mut bank = Replica::new().await;
    let long = "k".repeat(1000);
    assert_eq!([bank.count("a").await, bank.count(&long).await], [1, 2]);
    let size = bank.capture().await.len();
    bank.time += 24 * HOUR;
    let mut bank = bank.restart().await;
    assert_eq!([bank.count(&long).await, bank.count("a").await], [2, 1]);
    assert_fails(bank.run("a", Command::Raid).await, "another command");
    bank.time += 1;
    assert_eq!([bank.count(&long).await, bank.count("b").await], [3, 4]);
    assert_eq!(bank.count(&long).await, 3);
    assert_eq!(bank.capture().await.len(), size);
}

#[simulated]
async fn a_key_counts_from_the_moment_at_which_the_time_was_set_back() {
    let mut bank = Replica::new().await;
    bank.time = 1000 * HOUR;
    assert_eq!(bank.count("future").await, 1);
    bank.time = HOUR;
    assert_eq!([bank.count("now").await, bank.count("future").await], [2, 1]);
    bank.time += 24 * HOUR + 1;
    assert_eq!(bank.count("future").await, 3);
}

#[simulated]
async fn the_digest_covers_rows_and_keys_but_not_the_order_in_a_stored_reply() {
    let (mut a, mut b) = (Replica::new().await, Replica::new().await);
    for bank in [&mut a, &mut b] {
        bank.run("report", Command::Report).await.unwrap();
    }
    assert_ne!(a.capture().await, b.capture().await);
    assert_eq!(a.digest().await, b.digest().await);
    let bonus = Command::Bonus { account: 0, after_ms: 9 };
    for (key, command) in [("", Command::Deposit(0, 1)), ("", bonus), ("key", Command::Report)] {
        let before = a.digest().await;
        a.run(key, command).await.unwrap();
        assert_ne!(a.digest().await, before);
    }
}

#[simulated]
async fn a_restore_replaces_everything_or_nothing() {
    let (mut from, mut to) = (Replica::new().await, Replica::new().await);
    // The rows need several transactions.
    for id in 0..2 {
        from.run("", Command::Blob(id, 1 << 21)).await.unwrap();
    }
    let large = from.capture().await;
    to.run("old", Command::Deposit(5, 5)).await.unwrap();
    let before = to.digest().await;
    let longer = [&large[..], &[0]].concat();
    for wrong in [&large[..large.len() - 1], &large[..1000], &longer, b"", b"{}"] {
        <Stored>::check_snapshot(&mut snapshot(9, wrong)).unwrap_err();
    }
    to.store.restore_from(&mut snapshot(9, &large[..large.len() - 1])).await.unwrap_err();
    let mut to = to.restart().await;
    assert_eq!((to.store.applied(), to.digest().await), (Some(1), before));

    // No row of the interrupted restore is left for the next one.
    let mut from = Replica::new().await;
    from.count("new").await;
    from.run("", Command::Bonus { account: 0, after_ms: 5 }).await.unwrap();
    to.store.restore_from(&mut snapshot(9, &from.capture().await)).await.unwrap();
    assert_eq!((to.store.applied(), to.digest().await), (Some(9), from.digest().await));
    to.time += 5;
    assert_eq!([to.count("old").await, to.count("new").await], [3, 1]);
}
