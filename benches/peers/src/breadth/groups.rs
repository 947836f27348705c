//! Groups with a state in memory: their calls, and the life of many of them.

use peers::Result;
use raftline::{Group, Groups, Kind};

use super::cell::Cell;
use super::floors::SMALL;
use super::meter::{Cost, Meter};
use super::nodes::{self, Node, Seat, drive};
use super::values::{self, Command, Form, Shelf};
use super::{ensure, expect_count};

/// This many groups are created or read at a time.
const CALLERS: usize = 16;
/// A list is too quick to be measured once.
const LISTS: u64 = 100;

async fn start(seats: &[Seat], replicas: usize) -> Result<Vec<Node<Kind<Shelf>>>> {
    let register = |groups: Groups| {
        let mut groups = groups.replicas(replicas);
        let kind = groups.typed("shelf", |_| Shelf::default());
        (groups, kind)
    };
    nodes::groups(seats, register).await
}

/// The handles of one group on each of `count` nodes.
async fn one_group(cell: &Cell, count: u64, replicas: usize) -> Result<Vec<Group<Shelf>>> {
    let mut handles = Vec::new();
    for node in start(&Seat::many(cell, count)?, replicas).await? {
        let group = node.handle.open("only").await?;
        group.query(None).await?;
        handles.push(group);
    }
    Ok(handles)
}

/// A write on the node that leads the group.
pub async fn write(cell: &Cell) -> Result<Cost> {
    let handles = one_group(cell, 3, 3).await?;
    for group in &handles {
        if group.mailbox()?.status().await?.is_leader() {
            return values::lone_write(cell, Form::List, group, &handles).await;
        }
    }
    Err("the group has no leader".into())
}

/// An answer on a node without a replica.
pub async fn remote_answer(cell: &Cell, form: Form) -> Result<Cost> {
    let handles = one_group(cell, 2, 1).await?;
    let remote = handles.iter().find(|group| group.local().is_err());
    let remote = remote.ok_or("both nodes have a replica")?;
    let cost = values::answer(cell, form, remote).await?;
    ensure(remote.local().is_err(), "the replica has moved to the caller")?;
    Ok(cost)
}

/// Creates as many groups as the cell's size, each with one write.
async fn populate(cell: &Cell, kind: &Kind<Shelf>) -> Result<()> {
    let create = async |number: u64| {
        let group = kind.open(&number.to_string()).await?;
        group.propose(Command::Put(0, Form::Bytes.value(SMALL))).await?;
        Ok(())
    };
    drive(cell.size, CALLERS, create).await
}

async fn read_each(cell: &Cell, kind: &Kind<Shelf>) -> Result<()> {
    let read = async |number: u64| {
        let group = kind.get(&number.to_string()).await?.ok_or("a group is missing")?;
        values::expect_puts(&[group], 1).await
    };
    drive(cell.size, CALLERS, read).await
}

pub async fn create(cell: &Cell) -> Result<Cost> {
    let nodes = start(&Seat::many(cell, 3)?, 3).await?;
    let meter = Meter::start();
    populate(cell, &nodes[0].handle).await?;
    let cost = meter.stop();
    read_each(cell, &nodes[1].handle).await?;
    Ok(cost)
}

/// A restart of all nodes, until each group has answered.
pub async fn restart(cell: &Cell) -> Result<Cost> {
    let nodes = start(&Seat::many(cell, 3)?, 3).await?;
    populate(cell, &nodes[0].handle).await?;
    let seats = futures::future::try_join_all(nodes.into_iter().map(Node::stop)).await?;

    let meter = Meter::start();
    let nodes = start(&seats, 3).await?;
    read_each(cell, &nodes[0].handle).await?;
    Ok(meter.stop())
}

/// A list on a lone node, on which new groups soon cause no other work.
pub async fn list(cell: &Cell) -> Result<Cost> {
    let nodes = start(&Seat::many(cell, 1)?, 1).await?;
    populate(cell, &nodes[0].handle).await?;
    let meter = Meter::start();
    for _ in 0..LISTS {
        expect_count("groups", nodes[0].handle.list().await?.len() as u64, cell.size)?;
    }
    Ok(meter.stop().per(LISTS))
}

/// The floor of a list.
pub async fn code_names(cell: &Cell) -> Result<Cost> {
    let names = Vec::from_iter((0..cell.size).map(|number| number.to_string()));
    let meter = Meter::start();
    for _ in 0..LISTS {
        let decoded: Vec<String> = rmp_serde::from_slice(&rmp_serde::to_vec(&names)?)?;
        expect_count("names", decoded.len() as u64, cell.size)?;
    }
    Ok(meter.stop().per(LISTS))
}
