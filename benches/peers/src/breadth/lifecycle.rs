//! Work on a whole state: snapshots, restarts, new members, comparisons, backups and restores.
//!
//! Each cost is that of one replica, because every replica does the same work. That of a new member
//! includes the node that sends the state.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use peers::Result;
use raftline::{Handle, offline};

use super::cell::{Cell, Missing, finish};
use super::meter::{Cost, Meter};
use super::nodes::{Node, Seat, await_voters};
use super::records::{self, InMemory, InSqlite, Keys, NOTE_BYTES, Record, Sort};
use super::{ensure, expect_count, plain};

/// A node has settled after its start if it appends nothing for so many heartbeats.
const QUIET_HEARTBEATS: u32 = 3;

/// What asks for a backup or a restore.
#[derive(Clone, Copy)]
pub enum Via {
    Library,
    Raftctl,
}

/// A backup with the records of the cell. The first row that needs it writes it.
async fn source<S: Sort>(cell: &Cell, keys: Keys) -> Result<PathBuf> {
    let name = format!("{}-{keys:?}-{}.backup", S::NAME, cell.size);
    let path = cell.shared.join(&name);
    if !path.exists() {
        let unfinished = cell.dir.join(name);
        S::write_backup(cell, keys, &unfinished).await?;
        fs::rename(unfinished, &path)?;
    }
    Ok(path)
}

fn restored_seat(cell: &Cell, backup: &Path) -> Result<Seat> {
    let seat = Seat::new(cell, 1)?;
    offline::restore_backup(backup, &seat.dir, seat.id, &seat.addr)?;
    Ok(seat)
}

/// Starts a node, and waits until its state answers.
async fn serve<S: Sort>(seat: &Seat, first: Option<&Seat>) -> Result<Node<Handle<S>>> {
    let node = seat.start(S::open(seat)?, first);
    node.handle.query(0..0).await?;
    Ok(node)
}

/// A node with the records of the cell and one more, so that no snapshot has its state yet.
async fn filled<S: Sort>(cell: &Cell, keys: Keys) -> Result<Node<Handle<S>>> {
    let node = serve::<S>(&restored_seat(cell, &source::<S>(cell, keys).await?)?, None).await?;
    node.handle.propose(vec![Record::new(S::count(cell), keys, NOTE_BYTES)]).await?;

    // The leader soon raises the protocol version, which would make it refuse a running restore.
    loop {
        let before = node.mailbox.status().await?.last_index;
        tokio::time::sleep(QUIET_HEARTBEATS * node.seat.config().heartbeat).await;
        if node.mailbox.status().await?.applied == before {
            return Ok(node);
        }
    }
}

/// Checks that the state has exactly the first `count` records.
async fn expect_records<S: Sort>(node: &Node<Handle<S>>, count: u64) -> Result<()> {
    expect_count("bytes of notes", node.handle.query(0..count + 1).await?, count * NOTE_BYTES)
}

fn expect_size(bytes: u64, records: u64) -> Result<()> {
    ensure(bytes > records * NOTE_BYTES, &format!("{bytes} bytes cannot hold {records} records"))
}

pub async fn snapshot(cell: &Cell) -> Result<Cost> {
    let node = filled::<InMemory>(cell, Keys::Random).await?;
    let meter = Meter::start();
    node.mailbox.snapshot_now().await?;
    let cost = meter.stop();
    expect_size(cost.io_bytes as u64, cell.size)?;
    Ok(cost)
}

pub async fn restart(cell: &Cell) -> Result<Cost> {
    let node = filled::<InMemory>(cell, Keys::Random).await?;
    // The allocator would defer the work of freeing the old state into the measurement.
    let _old_state = node.handle.clone();
    let seat = node.stop().await?;

    let meter = Meter::start();
    let node = serve::<InMemory>(&seat, None).await?;
    let cost = meter.stop();
    expect_records(&node, cell.size + 1).await?;
    Ok(cost)
}

/// The first node of a new cluster starts from a backup.
pub async fn bootstrap<S: Sort>(cell: &Cell, keys: Keys) -> Result<Cost> {
    let backup = source::<S>(cell, keys).await?;
    let meter = Meter::start();
    let node = serve::<S>(&restored_seat(cell, &backup)?, None).await?;
    let cost = meter.stop();
    expect_records(&node, S::count(cell)).await?;
    Ok(cost)
}

/// Adds a second voter. The log of the first begins after its backup, so it sends a snapshot.
async fn grow<S: Sort>(cell: &Cell, first: Node<Handle<S>>) -> Result<[Node<Handle<S>>; 2]> {
    let second = serve::<S>(&Seat::new(cell, 2)?, Some(&first.seat)).await?;
    let nodes = [first, second];
    await_voters(&nodes).await?;
    Ok(nodes)
}

pub async fn member<S: Sort>(cell: &Cell, keys: Keys) -> Result<Cost> {
    let first = filled::<S>(cell, keys).await?;
    let meter = Meter::start();
    let [_, second] = grow(cell, first).await?;
    let cost = meter.stop();
    expect_records(&second, S::count(cell) + 1).await?;
    Ok(cost)
}

pub async fn compare(cell: &Cell) -> Result<Cost> {
    compare_all(&grow(cell, filled::<InMemory>(cell, Keys::Random).await?).await?).await
}

pub async fn compare_all<H>(nodes: &[Node<H>]) -> Result<Cost> {
    let count = nodes.len() as u64;
    let meter = Meter::start();
    let comparison = nodes[0].mailbox.compare().await?;
    let cost = meter.stop();
    let equal = comparison.groups.first().map_or(0, Vec::len);
    expect_count("equal replicas", equal as u64, count)?;
    Ok(cost.per(count))
}

/// The command for raftctl, or None for the library.
fn raftctl(cell: &Cell, via: Via) -> Result<Option<Command>> {
    match (via, &cell.programs.raftctl) {
        (Via::Library, _) => Ok(None),
        (Via::Raftctl, Some(path)) => Ok(Some(Command::new(path))),
        (Via::Raftctl, None) => Err(Missing("it needs --raftctl".into()).into()),
    }
}

pub async fn backup<S: Sort>(cell: &Cell, via: Via) -> Result<Cost> {
    let raftctl = raftctl(cell, via)?;
    let node = filled::<S>(cell, Keys::Random).await?;
    let path = cell.dir.join("backup");

    let meter = Meter::start();
    if let Some(mut raftctl) = raftctl {
        finish(raftctl.args(["--at", &node.seat.addr, "backup"]).arg(&path))?;
    } else {
        let file = File::create(&path)?;
        node.mailbox.backup(file.try_clone()?).await?;
        file.sync_all()?;
    }
    let cost = meter.stop();

    expect_size(offline::inspect_backup(&path)?.size, S::count(cell))?;
    Ok(cost)
}

/// Restores into a running node, which loses its last record by that.
pub async fn restore<S: Sort>(cell: &Cell, keys: Keys, via: Via) -> Result<Cost> {
    let raftctl = raftctl(cell, via)?;
    let node = filled::<S>(cell, keys).await?;
    let backup = source::<S>(cell, keys).await?;

    let meter = Meter::start();
    if let Some(mut raftctl) = raftctl {
        finish(
            raftctl.args(["--at", &node.seat.addr, "restore", "--foreign", "--yes"]).arg(backup),
        )?;
    } else {
        node.mailbox.restore_foreign(backup).await?;
    }
    node.handle.query(0..0).await?;
    let cost = meter.stop();

    expect_records(&node, S::count(cell)).await?;
    Ok(cost)
}

pub async fn import(cell: &Cell, keys: Keys) -> Result<Cost> {
    let database = plain::load_sqlite(cell, keys)?;
    let backup = cell.dir.join("backup");
    let meter = Meter::start();
    records::import(&database, &backup)?;
    let cost = meter.stop();
    expect_size(offline::inspect_backup(backup)?.size, InSqlite::count(cell))?;
    Ok(cost)
}

pub async fn inspect(cell: &Cell) -> Result<Cost> {
    let seat = restored_seat(cell, &source::<InMemory>(cell, Keys::Random).await?)?;
    let meter = Meter::start();
    let report = offline::inspect(&seat.dir)?;
    let cost = meter.stop();
    ensure(report.is_sound(), "the directory is damaged")?;
    expect_count("snapshots", report.snapshots.len() as u64, 1)?;
    Ok(cost)
}

pub async fn inspect_backup(cell: &Cell) -> Result<Cost> {
    let path = source::<InMemory>(cell, Keys::Random).await?;
    let meter = Meter::start();
    let backup = offline::inspect_backup(path)?;
    let cost = meter.stop();
    expect_size(backup.size, cell.size)?;
    Ok(cost)
}
