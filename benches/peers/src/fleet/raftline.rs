//! A control plane on raftline, with default settings and limits.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command as Process;
use std::time::SystemTime;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use peers::Result;
use raftline::typed::Change;
use raftline::{
    Client, ClientCall, Config, Consistency, Context, Queries, Raft, ServeOptions, StateMachine,
};
use serde::{Deserialize, Serialize};

use crate::cluster::Killed;

/// The metadata in which a member names itself.
const MEMBER: &str = "member";

#[derive(Default, Serialize, Deserialize)]
struct Plane {
    last_beats: BTreeMap<u32, SystemTime>,
    assignments: BTreeMap<u32, u64>,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Beat { from: u32 },
    Assign { to: u32 },
}

impl StateMachine for Plane {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command, context: &Context) {
        match command {
            Command::Beat { from } => {
                self.last_beats.insert(from, context.time);
            }
            Command::Assign { to } => *self.assignments.entry(to).or_default() += 1,
        }
    }
}

impl Queries for Plane {
    type Query = u32;
    type Answer = Option<u64>;

    fn query(&self, member: u32) -> Option<u64> {
        self.assignments.get(&member).copied()
    }
}

fn own_assignment(call: &ClientCall, change: &Change<Plane>) -> Option<u32> {
    let Some(Command::Assign { to }) = change.command else { return None };
    let member: u32 = call.metadata.get(MEMBER)?.to_str().ok()?.parse().ok()?;
    (member == to).then_some(to)
}

/// The arguments of a node's process.
#[derive(Clone, Debug, clap::Args)]
pub struct NodeArgs {
    id: u64,
    client_addr: String,
    dir: PathBuf,
    addrs: Vec<String>,
}

/// Runs a node until its process is killed.
pub fn serve(NodeArgs { id, client_addr, dir, addrs }: NodeArgs) -> Result<()> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let addr = addrs.get(id as usize - 1).ok_or("no such node")?.clone();
        let config = Config { data_dir: Some(dir), ..Config::default() };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let (raft, plane) = Raft::typed(addr, Plane::default(), logger, config)?;
        plane.serve_clients(client_addr, ServeOptions::default().map_changes(own_assignment))?;
        Ok(raft.start(id, addrs).await?)
    })
}

#[derive(Clone)]
pub(super) struct Member {
    number: u32,
    client: Client<Plane>,
}

impl super::Member for Member {
    const SYSTEM: &str = "raftline";

    fn server(id: u64, addrs: &[String], clients: &[String], dir: &Path) -> Result<Killed> {
        let mut node = Process::new(std::env::current_exe()?);
        node.args(["fleet-node", &id.to_string(), &clients[id as usize - 1]]);
        Ok(Killed(node.arg(dir.join(id.to_string())).args(addrs).spawn()?))
    }

    async fn connect(number: u32, addrs: Vec<String>) -> Result<Self> {
        let client = Client::new(addrs, None)?;
        client.set_metadata(MEMBER, &number.to_string())?;
        Ok(Self { number, client })
    }

    async fn watch(&self) -> Result<BoxStream<'static, Result<u32>>> {
        let (_, index) = self.client.query_with(self.number, Consistency::Linearizable).await?;
        let events = self.client.events(self.client.cursor(index));
        Ok(events.map_ok(|(to, _)| to).err_into().boxed())
    }

    async fn beat(&self) -> Result<()> {
        Ok(self.client.propose(Command::Beat { from: self.number }).await?)
    }

    async fn assign(&self, to: u32) -> Result<()> {
        Ok(self.client.propose(Command::Assign { to }).await?)
    }
}
