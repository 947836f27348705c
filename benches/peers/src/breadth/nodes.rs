//! Starts nodes in this process, on loopback and with durable logs, and calls them.

use std::path::PathBuf;

use futures::{StreamExt, TryStreamExt, stream};
use peers::Result;
use raftline::{Checks, Config, Groups, Mailbox, Raft, Status, Store};
use tokio::task::JoinHandle;

use super::cell::{Cell, LIMIT};
use crate::ports::free_addr;

pub fn logger() -> slog::Logger {
    slog::Logger::root(slog::Discard, slog::o!())
}

/// A comparison has rows of its own, and would add to others at random moments.
fn checks() -> Checks {
    Checks::default().compare_every(None)
}

/// The id, address and directory of a node, which outlast a restart.
#[derive(Clone)]
pub struct Seat {
    pub id: u64,
    pub addr: String,
    pub dir: PathBuf,
}

/// A running node, and the handle of its state.
pub struct Node<H> {
    pub seat: Seat,
    pub handle: H,
    pub mailbox: Mailbox,
    task: JoinHandle<()>,
}

impl Seat {
    pub fn new(cell: &Cell, id: u64) -> Result<Self> {
        Ok(Self { id, addr: free_addr()?, dir: cell.dir.join(format!("node-{id}")) })
    }

    /// The seats of a whole cluster.
    pub fn many(cell: &Cell, count: u64) -> Result<Vec<Self>> {
        (1..=count).map(|id| Self::new(cell, id)).collect()
    }

    /// The defaults, except that a slow call is counted, and raftctl is admitted.
    pub fn config(&self) -> Config {
        Config {
            data_dir: Some(self.dir.clone()),
            request_timeout: LIMIT,
            admin_without_tls: true,
            ..Config::default()
        }
    }

    /// Starts a node that joins `first`. Without `first`, it founds the cluster.
    pub fn start<S: Store, H>(
        &self,
        (raft, handle): (Raft<S>, H),
        first: Option<&Self>,
    ) -> Node<H> {
        let mailbox = raft.mailbox();
        let raft = raft.with_checks(checks());
        let task = match first {
            Some(first) => spawn(raft.join(self.id, self.addr.clone(), None, first.addr.clone())),
            None => spawn(raft.lead(self.id)),
        };
        Node { seat: self.clone(), handle, mailbox, task }
    }
}

impl<H> Node<H> {
    pub async fn stop(self) -> Result<Seat> {
        self.mailbox.shutdown().await?;
        self.task.await?;
        Ok(self.seat)
    }
}

/// The process exits if the node fails, because its callers would only report that it has stopped.
fn spawn(node: impl Future<Output = raftline::Result<()>> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(async {
        if let Err(error) = node.await {
            eprintln!("a node has failed: {error}");
            std::process::exit(1);
        }
    })
}

/// Starts `count` voters. The first one leads.
pub async fn cluster<S: Store, H>(
    cell: &Cell,
    count: u64,
    open: impl Fn(&Seat) -> Result<(Raft<S>, H)>,
) -> Result<Vec<Node<H>>> {
    let mut nodes: Vec<Node<H>> = Vec::new();
    for seat in Seat::many(cell, count)? {
        let node = seat.start(open(&seat)?, nodes.first().map(|first| &first.seat));
        nodes.push(node);
    }
    await_voters(&nodes).await?;
    Ok(nodes)
}

/// Starts or restarts a node with many groups at each seat.
pub async fn groups<H>(
    seats: &[Seat],
    register: impl Fn(Groups) -> (Groups, H),
) -> Result<Vec<Node<H>>> {
    let mut nodes = Vec::new();
    for seat in seats {
        let groups = Groups::new(&seat.addr, logger(), seat.config())?.with_checks(checks());
        let (groups, handle) = register(groups);
        let mailbox = groups.mailbox();
        let peers = Vec::from_iter(seats.iter().map(|seat| seat.addr.clone()));
        let task = spawn(groups.start(seat.id, peers));
        nodes.push(Node { seat: seat.clone(), handle, mailbox, task });
    }
    await_voters(&nodes).await?;
    Ok(nodes)
}

pub async fn await_voters<H>(nodes: &[Node<H>]) -> Result<()> {
    let voters = |status: &Status| status.members.iter().filter(|member| member.voter).count();
    for node in nodes {
        node.mailbox
            .wait_for(|status| status.has_leader() && voters(status) == nodes.len())
            .await?;
    }
    Ok(())
}

/// Makes `count` numbered calls, of which `callers` are in progress at a time.
pub async fn drive(
    count: u64,
    callers: usize,
    call: impl AsyncFn(u64) -> Result<()>,
) -> Result<()> {
    stream::iter(0..count).map(|n| call(n)).buffer_unordered(callers).try_collect().await
}

/// Fails unless every command of a list was applied.
pub fn all_applied<T>(replies: Vec<raftline::Result<T>>) -> Result<()> {
    Ok(replies.into_iter().try_for_each(|reply| reply.map(drop))?)
}
