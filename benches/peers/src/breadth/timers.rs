//! Timers on three nodes, and the passing of time in a simulation.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use peers::Result;
use raftline::testing::cluster::{Cluster, simulate};
use raftline::{Config, Context, Handle, Raft, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::cell::Cell;
use super::expect_count;
use super::meter::{Cost, Meter};
use super::nodes::{self, Node, Seat, all_applied, logger};

const PER_LIST: u64 = 1000;
/// The deadlines of a row are spread over this time.
const SPREAD: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(50);

#[derive(Default, Serialize, Deserialize)]
struct Alarms {
    /// The deadlines count from here, so that none passes while the others are set.
    start: Option<SystemTime>,
    delays: BTreeSet<Duration>,
    /// The commands `Count` and the timers that have fired.
    count: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Set(Duration),
    Count(Duration),
    StartIn(Duration),
}

impl StateMachine for Alarms {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command, context: &Context) {
        match command {
            Command::Set(delay) => self.delays.extend([delay]),
            Command::Count(_) => self.count += 1,
            Command::StartIn(delay) => self.start = Some(context.time + delay),
        }
    }

    fn next_wake(&self) -> Option<SystemTime> {
        Some(self.start? + *self.delays.first()?)
    }

    fn wake(&mut self, context: &Context) -> Option<()> {
        while self.next_wake().is_some_and(|due| due <= context.time) {
            self.delays.pop_first();
            self.count += 1;
        }
        None
    }
}

type Nodes = Vec<Node<Handle<Alarms>>>;

/// Sends as many commands as the cell's size, each with another delay.
async fn send(cell: &Cell, command: fn(Duration) -> Command) -> Result<(Cost, Nodes)> {
    let open =
        |seat: &Seat| Ok(Raft::typed(&seat.addr, Alarms::default(), logger(), seat.config())?);
    let nodes = nodes::cluster(cell, 3, open).await?;
    nodes[0].handle.propose(Command::StartIn(Duration::from_secs(24 * 3600))).await?;
    let delay = |number: u64| SPREAD.mul_f64(number as f64 / cell.size as f64);

    let meter = Meter::start();
    for first in (0..cell.size).step_by(PER_LIST as usize) {
        let list = (first..cell.size.min(first + PER_LIST)).map(delay).map(command);
        all_applied(nodes[0].handle.propose_many(list).await)?;
    }
    for node in &nodes {
        let applied = node.handle.read(|alarms| alarms.count + alarms.delays.len() as u64).await?;
        expect_count("commands", applied, cell.size)?;
    }
    Ok((meter.stop(), nodes))
}

pub async fn commands(cell: &Cell, command: fn(Duration) -> Command) -> Result<Cost> {
    Ok(send(cell, command).await?.0)
}

pub async fn fire(cell: &Cell) -> Result<Cost> {
    let (_, nodes) = send(cell, Command::Set).await?;
    // A read does not wait for the check of the state's types that may follow the last command.
    sleep(POLL).await;
    let meter = Meter::start();
    nodes[0].handle.propose(Command::StartIn(Duration::ZERO)).await?;
    for node in &nodes {
        while node.handle.peek(|alarms| alarms.count)? < cell.size {
            sleep(POLL).await;
        }
    }
    Ok(meter.stop())
}

/// Runs `work` outside of the runtime, which a simulation needs.
fn simulated<F: Future<Output = Result<Cost>>>(work: impl FnOnce() -> F + Send) -> Result<Cost> {
    let ended = std::thread::scope(|scope| scope.spawn(|| simulate(1, work())).join());
    ended.map_err(|_| "the simulation has panicked")?
}

/// How time passes in a simulation.
#[derive(Clone, Copy)]
pub enum Passing {
    Sleep,
    Advance,
}

/// Lets time pass in a cluster of three, and checks that a timer has fired meanwhile.
fn pass(seconds: u64, passing: Passing) -> Result<Cost> {
    let time = Duration::from_secs(seconds);
    simulated(move || async move {
        let mut cluster = Cluster::typed(1, Config::default(), |_| Alarms::default());
        cluster.start(3).await?;
        let alarms = cluster.handle(1)?;
        alarms.propose(Command::Set(time / 2)).await?;
        alarms.propose(Command::StartIn(Duration::ZERO)).await?;

        let meter = Meter::start();
        match passing {
            Passing::Sleep => sleep(time).await,
            Passing::Advance => cluster.advance(time).await.map(drop)?,
        }
        let cost = meter.stop();
        expect_count("timers that have fired", alarms.peek(|alarms| alarms.count)?, 1)?;
        Ok(cost)
    })
}

pub async fn simulation(cell: &Cell, passing: Passing) -> Result<Cost> {
    pass(cell.size, passing)
}

/// The floor of `advance`, which lets the nodes run for so long.
pub async fn election_timeout(_: &Cell) -> Result<Cost> {
    pass(Config::default().election_timeout().as_secs(), Passing::Sleep)
}

/// The floor of a sleep: three tasks that wake at each heartbeat.
pub async fn ticks(cell: &Cell) -> Result<Cost> {
    let heartbeat = Config::default().heartbeat;
    let count = Duration::from_secs(cell.size).as_millis() / heartbeat.as_millis();
    let tick = move || async move {
        for _ in 0..count {
            sleep(heartbeat).await;
        }
    };
    simulated(move || async move {
        let meter = Meter::start();
        futures::future::try_join_all([(); 3].map(|()| tokio::spawn(tick()))).await?;
        Ok(meter.stop())
    })
}
