//! The same small changes, sent to as many watchers as the cell's size by one node.

use std::io::{Read, Write};

use bytes::Bytes;
use futures::StreamExt;
use peers::Result;
use raftline::{Client, TypedHandle};
use tokio::sync::broadcast;
use tokio::task::JoinSet;

use super::cell::Cell;
use super::floors::{self, SMALL};
use super::meter::{Cost, Meter};
use super::nodes::all_applied;
use super::values::{self, Command, Form, Shelf};
use super::{ensure, expect_count};

/// The changes come in this many lists.
const LISTS: u64 = 100;
const PER_LIST: u64 = 10;
const CHANGES: u64 = LISTS * PER_LIST;

fn put(number: u64) -> Command {
    Command::Put(number, Form::Bytes.value(SMALL))
}

fn expect_put(command: Option<Command>, number: u64) -> Result<()> {
    let is_next = matches!(command, Some(Command::Put(key, _)) if key == number);
    ensure(is_next, "a watcher has missed a change")
}

async fn watch(
    leader: &raftline::Handle<Shelf>,
    watchers: Vec<impl TypedHandle<State = Shelf>>,
) -> Result<Cost> {
    leader.mailbox().keep_changes();
    let (_, index) = leader.propose_indexed(Command::Get(0)).await?;
    leader.propose(put(0)).await?;
    let mut tasks = JoinSet::<Result<()>>::new();
    for watcher in &watchers {
        // The first change shows that the subscription stands.
        let mut changes = watcher.changes(index);
        expect_put(changes.next().await.ok_or("a stream has ended")??.command, 0)?;
        tasks.spawn(async move {
            for number in 0..CHANGES {
                expect_put(changes.next().await.ok_or("a stream has ended")??.command, number)?;
            }
            Ok(())
        });
    }

    let meter = Meter::start();
    for list in 0..LISTS {
        all_applied(leader.propose_many((list * PER_LIST..(list + 1) * PER_LIST).map(put)).await)?;
    }
    tasks.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(meter.stop())
}

pub async fn local(cell: &Cell) -> Result<Cost> {
    let (nodes, _) = values::serving(cell, 1).await?;
    watch(&nodes[0].handle, vec![nodes[0].handle.clone(); cell.size as usize]).await
}

pub async fn clients(cell: &Cell) -> Result<Cost> {
    let (nodes, addr) = values::serving(cell, 1).await?;
    let clients = (0..cell.size).map(|_| Client::<Shelf>::new([&addr], None));
    watch(&nodes[0].handle, clients.collect::<raftline::Result<_>>()?).await
}

/// A task for each watcher receives the changes from a channel, and decodes them.
pub async fn channel(cell: &Cell) -> Result<Cost> {
    let sender = broadcast::Sender::<Bytes>::new(CHANGES as usize);
    let mut tasks = JoinSet::<Result<()>>::new();
    for _ in 0..cell.size {
        let mut changes = sender.subscribe();
        tasks.spawn(async move {
            for number in 0..CHANGES {
                expect_put(Some(rmp_serde::from_slice(&changes.recv().await?)?), number)?;
            }
            Ok(())
        });
    }

    let meter = Meter::start();
    for number in 0..CHANGES {
        let receivers = sender.send(rmp_serde::to_vec_named(&put(number))?.into())?;
        expect_count("watchers", receivers as u64, cell.size)?;
    }
    tasks.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(meter.stop())
}

/// Each list goes through a socket for each watcher, and is decoded.
pub async fn sockets(cell: &Cell) -> Result<Cost> {
    let mut sockets = (0..cell.size).map(|_| floors::connection()).collect::<Result<Vec<_>>>()?;
    let list = rmp_serde::to_vec_named(&Vec::from_iter((0..PER_LIST).map(put)))?;
    let mut buffer = vec![0; list.len()];

    let meter = Meter::start();
    for _ in 0..LISTS {
        for (near, far) in &mut sockets {
            near.write_all(&list)?;
            far.read_exact(&mut buffer)?;
            expect_put(rmp_serde::from_slice::<Vec<Command>>(&buffer)?.pop(), PER_LIST - 1)?;
        }
    }
    Ok(meter.stop())
}
