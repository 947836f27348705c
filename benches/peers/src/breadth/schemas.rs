//! SQLite with many migrations: an upgrade of a large database, and a database for each tenant.
//!
//! Each cost is that of one node, beside one plain database for each of its own.

use std::path::Path;

use peers::Result;
use raftline::sqlite::{Queries, Sqlite, StateMachine, Transaction};
use raftline::{Context, Groups, Kind, Raft};
use rusqlite::Connection;

use super::cell::Cell;
use super::expect_count;
use super::meter::{Cost, Meter};
use super::nodes::{self, Node, Seat, logger};
use super::plain::open_sqlite;

type Migration = (u32, &'static str);

/// Ten migrations for each number. Each creates a table that refers to the first, and an index.
macro_rules! migrations {
    ($($tens:literal)*) => { [$(migrations!($tens: 0 1 2 3 4 5 6 7 8 9)),*] };
    ($tens:literal: $($ones:literal)*) => { [$((version($tens, $ones), concat!(
        "CREATE TABLE t", $tens, $ones, "(id INTEGER PRIMARY KEY, parent INTEGER REFERENCES t00, ",
        "label TEXT NOT NULL); CREATE INDEX i", $tens, $ones, " ON t", $tens, $ones, "(label)"
    ))),*] };
}

const fn version(tens: u32, ones: u32) -> u32 {
    10 * tens + ones + 1
}

const ALL: &[Migration] = migrations!(0 1 2 3 4 5 6 7 8 9 10 11).as_flattened();
const FEW: usize = ALL.len() / 10;
const MANY: usize = ALL.len();
const UPGRADED: usize = FEW + 3;

/// The first migrations, and three that concern only empty tables.
const UPGRADE: [Migration; UPGRADED] = {
    let mut all = *ALL.first_chunk().expect("invariant: `ALL` is the longer list");
    all[FEW].1 = "ALTER TABLE t02 ADD COLUMN rank INTEGER";
    all[FEW + 2].1 = "CREATE INDEX by_rank ON t02(rank)";
    all
};

const WRITE: &str = "INSERT INTO t02(label) VALUES('written')";
const WRITES: &str = "SELECT count(*) FROM t02";
const TABLES: &str = "SELECT count(*) FROM sqlite_master WHERE name GLOB 't[0-9]*'";

/// A state with `N` migrations, whose commands and queries are SQL.
struct Schema<const N: usize>;

impl<const N: usize> StateMachine for Schema<N> {
    type Command = String;
    type Reply = usize;
    const MIGRATIONS: &[Migration] = if N == UPGRADED { &UPGRADE } else { ALL.split_at(N).0 };

    fn apply(&self, tx: &Transaction<'_>, sql: String, _: &Context) -> raftline::Result<usize> {
        Ok(tx.execute(&sql, [])?)
    }
}

impl<const N: usize> Queries for Schema<N> {
    type Query = String;
    type Answer = u32;

    fn query(&self, tx: &Transaction<'_>, sql: String) -> raftline::Result<u32> {
        Ok(tx.query_row(&sql, [], |row| row.get(0))?)
    }
}

/// Statements that fill a database to the cell's size, with ten children for each parent.
fn filling(cell: &Cell) -> [String; 2] {
    let children = cell.size / 300;
    let parents = children / 10;
    let insert = |table: &str, rows: u64, parent: &str| {
        format!(
            "WITH RECURSIVE ids(id) AS (VALUES(0) UNION ALL SELECT id + 1 FROM ids LIMIT {rows}) \
             INSERT INTO {table} SELECT id, {parent}, printf('%0120d', id) FROM ids"
        )
    };
    [insert("t00", parents, "NULL"), insert("t01", children, &format!("id * 104729 % {parents}"))]
}

/// Three new migrations and the first write. They count from the election, because a start reads
/// the log whether or not there is a migration.
pub async fn upgrade(cell: &Cell) -> Result<Cost> {
    let seat = Seat::new(cell, 1)?;
    let old = seat.start(Raft::sqlite(&seat.addr, Schema::<FEW>, logger(), seat.config())?, None);
    for sql in filling(cell) {
        old.handle.propose(sql).await?;
    }
    old.stop().await?;

    let opened = Raft::sqlite(&seat.addr, Schema::<UPGRADED>, logger(), seat.config())?;
    let new = seat.start(opened, None);
    new.mailbox.wait_for(|status| status.is_leader()).await?;
    let meter = Meter::start();
    new.handle.propose(WRITE.into()).await?;
    let cost = meter.stop();

    let version = new.handle.read(|tx| Ok(tx.schema_version())).await?;
    expect_count("migrations", version.into(), UPGRADED as u64)?;
    Ok(cost)
}

/// Opens a plain database, runs each migration in a transaction, and writes a row.
fn plain_write(path: &Path, migrations: &[Migration]) -> Result<Connection> {
    let db = open_sqlite(path)?;
    for (_, sql) in migrations {
        db.execute_batch(&format!("BEGIN; {sql}; COMMIT"))?;
    }
    expect_count("new rows", db.execute(WRITE, [])? as u64, 1)?;
    Ok(db)
}

pub async fn plain_upgrade(cell: &Cell) -> Result<Cost> {
    let path = cell.dir.join("plain.db");
    plain_write(&path, &ALL[..FEW])?.execute_batch(&filling(cell).join(";"))?;
    let meter = Meter::start();
    let _db = plain_write(&path, &UPGRADE[FEW..])?;
    Ok(meter.stop())
}

type Tenants<const N: usize> = Node<Kind<Sqlite<Schema<N>>>>;

async fn start_tenants<const N: usize>(seat: Seat, max_open: usize) -> Result<Tenants<N>> {
    let register = |groups: Groups| {
        let mut groups = groups.max_open_databases(max_open);
        let kind = groups.sqlite("tenant", |_| Schema::<N>);
        (groups, kind)
    };
    Ok(nodes::groups(&[seat], register).await?.remove(0))
}

async fn write_each<const N: usize>(node: &Tenants<N>, count: u64) -> Result<()> {
    for number in 0..count {
        node.handle.open(&number.to_string()).await?.propose(WRITE.into()).await?;
    }
    Ok(())
}

async fn expect_each<const N: usize>(
    node: &Tenants<N>,
    count: u64,
    sql: &str,
    result: u64,
) -> Result<()> {
    for number in 0..count {
        let found = node.handle.open(&number.to_string()).await?.query(sql.into()).await?;
        expect_count(&format!("from `{sql}`"), found.into(), result)?;
    }
    Ok(())
}

/// The number of tenants over which the cost of a new one is averaged.
const NEW_TENANTS: u64 = 10;
/// More databases than any row has.
const ALL_OPEN: usize = 256;

/// A new tenant with as many migrations as the cell's size, up to its first write.
pub async fn new_tenant(cell: &Cell) -> Result<Cost> {
    match cell.size as usize {
        FEW => new_tenant_with::<FEW>(cell).await,
        MANY => new_tenant_with::<MANY>(cell).await,
        _ => Err(format!("a tenant has {FEW} or {MANY} migrations").into()),
    }
}

async fn new_tenant_with<const N: usize>(cell: &Cell) -> Result<Cost> {
    let node = start_tenants::<N>(Seat::new(cell, 1)?, ALL_OPEN).await?;
    // A process tries the migrations once, before its first group.
    node.handle.open("first").await?.propose(WRITE.into()).await?;
    let meter = Meter::start();
    write_each(&node, NEW_TENANTS).await?;
    let cost = meter.stop();
    expect_each(&node, NEW_TENANTS, TABLES, cell.size).await?;
    Ok(cost.per(NEW_TENANTS))
}

fn plain_write_each(cell: &Cell, count: u64, migrations: &[Migration]) -> Result<Cost> {
    let meter = Meter::start();
    for number in 0..count {
        plain_write(&cell.dir.join(number.to_string()), migrations)?;
    }
    Ok(meter.stop())
}

pub async fn plain_new_tenant(cell: &Cell) -> Result<Cost> {
    let migrations = ALL.get(..cell.size as usize).ok_or("there are fewer migrations")?;
    Ok(plain_write_each(cell, NEW_TENANTS, migrations)?.per(NEW_TENANTS))
}

/// A restart, and a write to each tenant.
pub async fn restart_tenants(cell: &Cell) -> Result<Cost> {
    let node = start_tenants::<FEW>(Seat::new(cell, 1)?, ALL_OPEN).await?;
    write_each(&node, cell.size).await?;
    let seat = node.stop().await?;

    let meter = Meter::start();
    let node = start_tenants::<FEW>(seat, ALL_OPEN).await?;
    write_each(&node, cell.size).await?;
    let cost = meter.stop();
    expect_each(&node, cell.size, WRITES, 2).await?;
    Ok(cost)
}

/// A write to each tenant, which opens its database and closes another.
pub async fn closed_tenants(cell: &Cell) -> Result<Cost> {
    let node = start_tenants::<FEW>(Seat::new(cell, 1)?, 2).await?;
    write_each(&node, cell.size).await?;
    let meter = Meter::start();
    write_each(&node, cell.size).await?;
    let cost = meter.stop();
    expect_each(&node, cell.size, WRITES, 2).await?;
    Ok(cost)
}

pub async fn plain_closed_tenants(cell: &Cell) -> Result<Cost> {
    plain_write_each(cell, cell.size, &ALL[..FEW])?;
    plain_write_each(cell, cell.size, &[])
}
