//! Commands, replies and answers with one value, along each path that a call can take.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use peers::Result;
use raftline::typed::Machine;
use raftline::{
    Archive, Client, Config, Context, Handle, Queries, Raft, Secret, ServeOptions, StateMachine,
    Store, Tls, TypedHandle, async_trait,
};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::cell::Cell;
use super::floors::{SMALL, repeats};
use super::meter::{Cost, Meter};
use super::nodes::{self, Node, Seat, drive, logger};
use super::records::{Keys, NOTE_BYTES, RECORD_BYTES, Record};
use super::{ensure, expect_count, lifecycle};

/// Writes cycle through this many keys, so that the state stays small.
const KEYS: u64 = 4;
/// The callers of the rows with small writes.
const CALLERS: usize = 64;

/// The type in which a value travels.
#[derive(Clone, Copy)]
pub enum Form {
    /// A `Vec<u8>`, which serde treats as a list of numbers.
    List,
    /// Bytes that use `serialize_bytes`.
    Bytes,
    Structs,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    List(Vec<u8>),
    Bytes(ByteBuf),
    Structs(Vec<Record>),
}

impl Form {
    /// A value of about this many bytes.
    pub fn value(self, bytes: u64) -> Value {
        let all_bytes = || Vec::from_iter((0..bytes).map(|n| (n * 167) as u8));
        let record = |id| Record::new(id, Keys::Random, NOTE_BYTES);
        match self {
            Self::List => Value::List(all_bytes()),
            Self::Bytes => Value::Bytes(ByteBuf::from(all_bytes())),
            Self::Structs => Value::Structs((0..bytes / RECORD_BYTES).map(record).collect()),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Shelf {
    values: HashMap<u64, Value>,
    puts: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Put(u64, Value),
    Get(u64),
}

impl StateMachine for Shelf {
    type Command = Command;
    type Reply = Option<Value>;

    fn apply(&mut self, command: Command, _: &Context) -> Option<Value> {
        match command {
            Command::Put(key, value) => {
                self.values.insert(key, value);
                self.puts += 1;
                None
            }
            Command::Get(key) => self.values.get(&key).cloned(),
        }
    }
}

impl Queries for Shelf {
    type Query = Option<u64>;
    /// The number of puts so far, and the value of the key.
    type Answer = (u64, Option<Value>);

    fn query(&self, key: Option<u64>) -> Self::Answer {
        (self.puts, key.and_then(|key| self.values.get(&key).cloned()))
    }
}

type Opened = (Raft<Machine<Shelf>>, Handle<Shelf>);

fn open_with(seat: &Seat, config: Config) -> Result<Opened> {
    Ok(Raft::typed(&seat.addr, Shelf::default(), logger(), config)?)
}

fn open(seat: &Seat) -> Result<Opened> {
    open_with(seat, seat.config())
}

/// Starts nodes that serve clients. Also returns the address at which the leader does.
pub async fn serving(cell: &Cell, count: u64) -> Result<(Vec<Node<Handle<Shelf>>>, String)> {
    let addrs = crate::ports::free_addrs(count as usize)?;
    let nodes = nodes::cluster(cell, count, |seat| {
        let (raft, shelf) = open(seat)?;
        let mut options = ServeOptions::default().authorize(|_| async { Ok(()) });
        options.max_message_size = Config::default().max_entry_size as usize;
        shelf.serve_clients(&addrs[seat.id as usize - 1], options)?;
        Ok((raft, shelf))
    });
    Ok((nodes.await?, addrs[0].clone()))
}

fn handles<H: Clone>(nodes: &[Node<H>]) -> Vec<H> {
    nodes.iter().map(|node| node.handle.clone()).collect()
}

/// Waits until each replica has applied all writes, and checks their number.
pub async fn expect_puts(replicas: &[impl TypedHandle<State = Shelf>], count: u64) -> Result<()> {
    for replica in replicas {
        expect_count("puts", replica.query(None).await?.0, count)?;
    }
    Ok(())
}

/// The cost of one write of a lone caller.
pub async fn lone_write(
    cell: &Cell,
    form: Form,
    caller: &impl TypedHandle<State = Shelf>,
    replicas: &[impl TypedHandle<State = Shelf>],
) -> Result<Cost> {
    let value = form.value(cell.size);
    let count = repeats(cell.size);
    caller.propose(Command::Put(0, value.clone())).await?;

    let meter = Meter::start();
    for n in 0..count {
        caller.propose(Command::Put(n % KEYS, value.clone())).await?;
    }
    expect_puts(replicas, 1 + count).await?;
    Ok(meter.stop().per(count))
}

/// The cost of fetching a value once with `get`.
async fn fetch(
    cell: &Cell,
    form: Form,
    caller: &impl TypedHandle<State = Shelf>,
    get: impl AsyncFn() -> Result<Option<Value>>,
) -> Result<Cost> {
    let value = form.value(cell.size);
    let count = repeats(cell.size);
    caller.propose(Command::Put(0, value.clone())).await?;

    let meter = Meter::start();
    for _ in 0..count {
        ensure(get().await?.as_ref() == Some(&value), "another value has come back")?;
    }
    Ok(meter.stop().per(count))
}

pub async fn answer(
    cell: &Cell,
    form: Form,
    caller: &impl TypedHandle<State = Shelf>,
) -> Result<Cost> {
    fetch(cell, form, caller, async || Ok(caller.query(Some(0)).await?.1)).await
}

pub async fn client_answer(cell: &Cell, form: Form) -> Result<Cost> {
    let (_nodes, addr) = serving(cell, 3).await?;
    answer(cell, form, &Client::<Shelf>::new([addr], None)?).await
}

pub async fn reply(cell: &Cell, form: Form) -> Result<Cost> {
    let nodes = nodes::cluster(cell, 3, open).await?;
    let leader = &nodes[0].handle;
    fetch(cell, form, leader, async || Ok(leader.propose(Command::Get(0)).await?)).await
}

pub async fn client_write(cell: &Cell, form: Form) -> Result<Cost> {
    let (nodes, addr) = serving(cell, 3).await?;
    lone_write(cell, form, &Client::<Shelf>::new([addr], None)?, &handles(&nodes)).await
}

/// Where a write is made.
#[derive(Clone, Copy)]
pub enum Place {
    Leader,
    Follower,
    LeaderWithTls,
}

pub async fn write(cell: &Cell, place: Place) -> Result<Cost> {
    let (caller, tls) = match place {
        Place::Leader => (0, None),
        Place::Follower => (1, None),
        Place::LeaderWithTls => (0, Some(Tls::from_secret(Secret::generate()?))),
    };
    let open = |seat: &Seat| open_with(seat, Config { tls: tls.clone(), ..seat.config() });
    let replicas = handles(&nodes::cluster(cell, 3, open).await?);
    lone_write(cell, Form::List, &replicas[caller], &replicas).await
}

/// The cost for one replica of comparing a state with the cell's size in bytes.
pub async fn compare(cell: &Cell, form: Form) -> Result<Cost> {
    const VALUES: u64 = 100;
    let nodes = nodes::cluster(cell, 2, open).await?;
    let value = form.value(cell.size / VALUES);
    for key in 0..VALUES {
        nodes[0].handle.propose(Command::Put(key, value.clone())).await?;
    }
    expect_puts(&handles(&nodes), VALUES).await?;
    lifecycle::compare_all(&nodes).await
}

/// Makes as many small writes as the cell's size, from many callers.
async fn put_small(cell: &Cell, replicas: &[Handle<Shelf>], has_keys: bool) -> Result<()> {
    let value = Form::Bytes.value(SMALL);
    let (before, _) = replicas[0].query(None).await?;
    let put = async |n: u64| {
        let command = Command::Put(n % KEYS, value.clone());
        match has_keys {
            true => replicas[0].propose_once(n.to_le_bytes(), command).await?,
            false => replicas[0].propose(command).await?,
        };
        Ok(())
    };
    drive(cell.size, CALLERS, put).await?;
    expect_puts(replicas, before + cell.size).await
}

pub async fn small_writes(cell: &Cell, voters: u64, has_keys: bool) -> Result<Cost> {
    let replicas = handles(&nodes::cluster(cell, voters, open).await?);
    let meter = Meter::start();
    put_small(cell, &replicas, has_keys).await?;
    Ok(meter.stop())
}

/// The cost of small writes until they are archived, and that of their replay.
async fn archive(cell: &Cell) -> Result<(Cost, Cost)> {
    let url = format!("file://{}", cell.dir.join("archive").display());
    let nodes = nodes::cluster(cell, 3, |seat| {
        let (raft, shelf) = open(seat)?;
        let archive = Archive::new(&url, Duration::from_secs(24 * 3600))?;
        Ok((raft.with_archive(archive, |_| Ok(Machine::new(Shelf::default()))), shelf))
    });
    let replicas = handles(&nodes.await?);
    let history = replicas[0].mailbox().history();
    // The base must precede the writes, or there would be nothing to replay.
    replicas[0].propose(Command::Get(0)).await?;
    history.flush().await?;

    let meter = Meter::start();
    put_small(cell, &replicas, false).await?;
    history.flush().await?;
    let writes = meter.stop();

    let meter = Meter::start();
    let past = history.open::<Shelf>("latest".parse()?).await?;
    expect_count("puts in the archive", past.peek(|shelf| shelf.puts)?, cell.size)?;
    Ok((writes, meter.stop()))
}

pub async fn archived_writes(cell: &Cell) -> Result<Cost> {
    Ok(archive(cell).await?.0)
}

pub async fn replay(cell: &Cell) -> Result<Cost> {
    Ok(archive(cell).await?.1)
}

/// The floor of a replay.
pub async fn decode_and_apply(cell: &Cell) -> Result<Cost> {
    let command = rmp_serde::to_vec_named(&Command::Put(0, Form::Bytes.value(SMALL)))?;
    let context = Context::new(1, SystemTime::now());
    let mut shelf = Shelf::default();

    let meter = Meter::start();
    for _ in 0..cell.size {
        shelf.apply(rmp_serde::from_slice(&command)?, &context);
    }
    expect_count("puts", shelf.puts, cell.size)?;
    Ok(meter.stop())
}

/// A Store that counts the bytes of its commands.
struct Tally(u64);

#[async_trait]
impl Store for Tally {
    async fn apply(&mut self, command: &[u8]) -> raftline::Result<Vec<u8>> {
        self.0 += command.len() as u64;
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
        self.snapshot().await
    }

    async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
        Ok(self.0.to_le_bytes().to_vec())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> raftline::Result<()> {
        self.0 = u64::from_le_bytes(snapshot.try_into().map_err(raftline::Error::fatal)?);
        Ok(())
    }
}

pub async fn store_write(cell: &Cell) -> Result<Cost> {
    let open = |seat: &Seat| Ok((Raft::new(&seat.addr, Tally(0), logger(), seat.config())?, ()));
    let nodes = nodes::cluster(cell, 3, open).await?;
    let command = vec![b'x'; cell.size as usize];
    let count = repeats(cell.size);

    let meter = Meter::start();
    for _ in 0..count {
        nodes[0].mailbox.propose(command.clone()).await?;
    }
    for node in &nodes {
        let tally = node.mailbox.query(Vec::new()).await?;
        expect_count("bytes", u64::from_le_bytes(tally[..].try_into()?), count * cell.size)?;
    }
    Ok(meter.stop().per(count))
}
