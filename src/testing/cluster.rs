//! A cluster in one process, over a network in memory. It is for the tests of programs that embed
//! this crate. Nodes can be started, crashed, restarted and cut off from each other.
//!
//! The nodes are real, with event loop, log thread, apply task and real time. Only their disks and
//! their network are in memory. A crashed node keeps what it had synced and finds that again when
//! it is restarted. It then gets a new Store from the closure, which is filled from the snapshot
//! and the log.
//!
//! A fault lasts until it is ended: [`Cluster::partition`] until [`Cluster::heal`],
//! [`Cluster::crash`] until [`Cluster::restart`]. Requests made before the fault are not cancelled:
//! a proposal to a leader in the minority waits for its deadline, and its outcome is then unknown.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use slog::Logger;
use tokio::task::JoinHandle;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::raft::Raft;
use crate::status::{Role, Status};
use crate::storage::log::memory::MemoryLog;
use crate::storage::vfs::MemVfs;
use crate::store::Store;
use crate::transport::memory::MemoryNetwork;
use crate::types::NodeId;

/// What remains of a crashed node.
#[derive(Clone, Debug, Default)]
struct Disk {
    log: MemoryLog,
    files: MemVfs,
}

/// A node of a [`Cluster`], which may be stopped.
#[derive(Debug)]
struct Slot {
    disk: Disk,
    running: Option<Running>,
}

#[derive(Debug)]
struct Running {
    mailbox: Mailbox,
    task: JoinHandle<Result<()>>,
}

/// Nodes in one process, by node id.
pub struct Cluster<S: Store> {
    network: MemoryNetwork,
    config: Config,
    logger: Logger,
    store: Box<dyn Fn(NodeId) -> S + Send + Sync>,
    nodes: BTreeMap<NodeId, Slot>,
}

impl<S: Store> fmt::Debug for Cluster<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("network", &self.network)
            .field("nodes", &self.nodes)
            .finish_non_exhaustive()
    }
}

impl<S: Store> Cluster<S> {
    /// A cluster without nodes. `seed` determines the faults of the network. `store` creates the
    /// Store of a node at each of its starts.
    pub fn new(
        seed: u64,
        config: Config,
        store: impl Fn(NodeId) -> S + Send + Sync + 'static,
    ) -> Self {
        Self {
            network: MemoryNetwork::new(seed),
            config,
            logger: Logger::root(slog::Discard, slog::o!()),
            store: Box::new(store),
            nodes: BTreeMap::new(),
        }
    }

    /// Sets the logger of all nodes that are started later.
    #[must_use]
    pub fn with_logger(mut self, logger: Logger) -> Self {
        self.logger = logger;
        self
    }

    /// Starts nodes 1 to `count` and waits until each of them knows that all are voters.
    ///
    /// # Errors
    /// If that takes longer than `Config::request_timeout`.
    pub async fn start(&mut self, count: u64) -> Result<()> {
        for id in 1..=count {
            self.add(id)?;
            if id == 1 {
                self.leader().await?;
            }
        }
        let voters = |s: &Status| s.members.iter().filter(|m| m.voter).count() as u64;
        for id in 1..=count {
            self.mailbox(id)?.wait_for(|s| voters(s) == count && s.leader_id != 0).await?;
        }
        Ok(())
    }

    /// Starts a node with an empty disk. The first node bootstraps the cluster, and others join it.
    ///
    /// # Errors
    /// If the node was added before, or the configuration is invalid.
    pub fn add(&mut self, id: NodeId) -> Result<Mailbox> {
        if self.nodes.contains_key(&id) {
            return Err(Error::Membership(format!("node {id} was added before; restart it")));
        }
        self.nodes.insert(id, Slot { disk: Disk::default(), running: None });
        self.restart(id)
    }

    /// Starts a stopped node again, with its old disk.
    ///
    /// # Errors
    /// If the node is unknown or running, or the configuration is invalid.
    pub fn restart(&mut self, id: NodeId) -> Result<Mailbox> {
        let first = self.nodes.keys().copied().find(|n| *n != id);
        let slot = self.nodes.get_mut(&id).ok_or_else(|| unknown(id))?;
        if slot.running.is_some() {
            return Err(Error::Membership(format!("node {id} runs already")));
        }
        let raft = Raft::with_transport(
            Arc::new(self.network.endpoint(addr(id))),
            addr(id),
            (self.store)(id),
            self.logger.new(slog::o!("node" => id)),
            self.config.clone(),
        )?
        .with_log(Box::new(slot.disk.log.clone()), Arc::new(slot.disk.files.clone()));
        let mailbox = raft.mailbox();
        let task = match first {
            Some(first) => tokio::spawn(raft.join(id, addr(id), Some(first), addr(first))),
            None => tokio::spawn(raft.lead(id)),
        };
        slot.running = Some(Running { mailbox: mailbox.clone(), task });
        Ok(mailbox)
    }

    /// Erases the disk of a stopped node, as if its machine were replaced. After a restart, the
    /// node rejoins under its id once the others have not heard from it for an election timeout.
    ///
    /// # Errors
    /// If the node is unknown or running.
    pub fn wipe(&mut self, id: NodeId) -> Result<()> {
        let slot = self.nodes.get_mut(&id).ok_or_else(|| unknown(id))?;
        if slot.running.is_some() {
            return Err(Error::Membership(format!("node {id} runs; crash or stop it first")));
        }
        slot.disk = Disk::default();
        Ok(())
    }

    /// Crashes a node and waits until it has stopped. All unsynced data is lost.
    ///
    /// # Errors
    /// If the node is not running.
    pub async fn crash(&mut self, id: NodeId) -> Result<()> {
        let running = self.take(id)?;
        running.task.abort();
        // An aborted task has no result.
        let _ = running.task.await;
        running.mailbox.shutdown().await
    }

    /// Shuts a node down cleanly. Returns the result of its `lead` or `join`.
    ///
    /// # Errors
    /// If the node is not running, or had failed.
    pub async fn stop(&mut self, id: NodeId) -> Result<()> {
        let running = self.take(id)?;
        running.mailbox.shutdown().await?;
        joined(running.task.await)
    }

    /// Waits until a node stops by itself, after a `leave` or a failure. Returns the result of its
    /// `lead` or `join`.
    ///
    /// # Errors
    /// If the node is not running, or fails.
    pub async fn ended(&mut self, id: NodeId) -> Result<()> {
        let running = self.take(id)?;
        joined(running.task.await)
    }

    /// The `Mailbox` of a running node.
    ///
    /// # Errors
    /// If the node is not running.
    pub fn mailbox(&self, id: NodeId) -> Result<Mailbox> {
        let running = self.nodes.get(&id).and_then(|slot| slot.running.as_ref());
        running.map(|r| r.mailbox.clone()).ok_or_else(|| unknown(id))
    }

    /// The ids of the running nodes.
    pub fn running(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, slot)| slot.running.is_some()).map(|(id, _)| *id).collect()
    }

    /// Waits until one of the running nodes is the leader. Returns its id.
    ///
    /// # Errors
    /// `NoLeader` if none leads within `Config::request_timeout`.
    pub async fn leader(&self) -> Result<NodeId> {
        if self.running().is_empty() {
            return Err(Error::NoLeader);
        }
        let waits = self.nodes.iter().filter_map(|(id, slot)| {
            let mailbox = slot.running.as_ref()?.mailbox.clone();
            Some(Box::pin(async move {
                mailbox.wait_for(|s| s.role == Role::Leader).await.map(|_| *id)
            }))
        });
        match futures::future::select_ok(waits).await {
            Ok((id, _)) => Ok(id),
            Err(_) => Err(Error::NoLeader),
        }
    }

    /// Cuts the connections between these groups in both directions. Messages in flight between
    /// them are lost.
    ///
    /// Nodes that are in no group keep all their connections. Another partition adds to the first,
    /// until [`Cluster::heal`]. A cut applies to the addresses, so it also affects a node that is
    /// restarted or added later. Clients are not cut off: a [`Mailbox`] always reaches its node,
    /// because both are in this process.
    pub fn partition(&self, groups: &[&[NodeId]]) {
        for (i, group) in groups.iter().enumerate() {
            for other in groups.iter().skip(i + 1) {
                for (a, b) in group.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
                    self.network.cut(&addr(a), &addr(b));
                }
            }
        }
    }

    /// Restores every connection and ends every fault of [`Cluster::network`]. It returns at once.
    /// To wait for the effect, use [`Cluster::leader`], for example.
    pub fn heal(&self) {
        self.network.heal();
    }

    /// The network, for other faults: cuts in one direction (`cut_one_way`), delay, loss and
    /// duplication (`set_faults`), and repairs of single connections (`mend`). Node `n` has the
    /// address [`addr`]`(n)`.
    pub fn network(&self) -> &MemoryNetwork {
        &self.network
    }

    fn take(&mut self, id: NodeId) -> Result<Running> {
        let slot = self.nodes.get_mut(&id).ok_or_else(|| unknown(id))?;
        slot.running.take().ok_or_else(|| unknown(id))
    }
}

/// The address of a node in a [`Cluster`].
pub fn addr(id: NodeId) -> String {
    format!("n{id}:1")
}

fn unknown(id: NodeId) -> Error {
    Error::Membership(format!("node {id} does not run in this cluster"))
}

fn joined(ended: std::result::Result<Result<()>, tokio::task::JoinError>) -> Result<()> {
    match ended {
        Ok(result) => result,
        Err(e) => Err(Error::Internal { part: "node task", reason: e.to_string() }),
    }
}
