//! A cluster in one process, over a network in memory. It is for the tests of programs that embed
//! this crate. Nodes can be started, crashed, restarted and cut off from each other.
//!
//! | constructor | [`Cluster::handle`] returns | the disks are |
//! | --- | --- | --- |
//! | `Cluster::typed` | the `Handle` of a `StateMachine` | in memory |
//! | `Cluster::sqlite`, `Cluster::redb` | the `Handle` of a database | directories |
//! | `Cluster::groups` | what you have registered, such as a `Kind` | directories |
//! | [`Cluster::new`] | the [`Mailbox`] of a [`Store`] | in memory |
//!
//! The nodes are real, with event loop, log and apply task. They run on their own threads and in
//! real time, or inside [`simulate`] on one thread and in simulated time.
//!
//! A crashed node keeps what it had synced to a disk in memory, or written to a
//! [directory](Cluster::on_disk), and finds that again when it is restarted. It then gets a new
//! state from the closure, which is filled from the snapshot and the log.
//!
//! A fault lasts until it is ended: [`Cluster::partition`] until [`Cluster::heal`],
//! [`Cluster::crash`] until [`Cluster::restart`]. Requests made before the fault are not cancelled:
//! a proposal to a leader in the minority waits for its deadline, and its outcome is then unknown.
//!
//! A node that fails also fails the test: dropping the cluster panics, unless the test has taken the
//! error with [`Cluster::ended`] or [`Cluster::stop`]. End a test with [`Cluster::check`], which also
//! compares the replicas.

mod check;
mod disk;
#[cfg(feature = "groups")]
mod groups;
mod launch;
mod simulation;
mod task;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;

use futures::FutureExt;
use slog::Logger;

use crate::config::{Checks, Config};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::{Role, Status};
use crate::store::Store;
use crate::transport::memory::MemoryNetwork;
use crate::types::NodeId;
use disk::{Disk, Root};
use launch::{Launch, Unstarted};
pub use simulation::simulate;
use task::NodeTask;

/// A node of a [`Cluster`], which may be stopped.
struct Slot<H> {
    disk: Disk,
    running: Option<Running<H>>,
}

impl<H> Slot<H> {
    /// Forgets a node that has ended by itself, unless it has failed. Returns whether the slot is
    /// free.
    fn vacate(&mut self) -> Result<bool> {
        let Some(node) = &self.running else { return Ok(true) };
        let has_ended = node.task.has_ended();
        node.task.check()?;
        Ok(self.running.take_if(|_| has_ended).is_some())
    }
}

/// A node that was started. It stays in its slot after it has ended by itself, with its result.
struct Running<H> {
    mailbox: Mailbox,
    handle: H,
    #[cfg(feature = "groups")]
    groups: Option<crate::groups::Cluster>,
    task: NodeTask,
}

type Build<H> = dyn Fn(Launch) -> Result<Unstarted<H>> + Send + Sync;
type Setup<H> = dyn Fn(NodeId, &H) -> Result<()> + Send + Sync;

/// Nodes in one process, by node id. `S` is their Store, or `Groups`. `H` is the handle through
/// which a test calls a node.
///
/// # Panics
/// When it is dropped, if a node has failed and the test has not taken that error with
/// [`Cluster::ended`] or [`Cluster::stop`].
pub struct Cluster<S, H = Mailbox> {
    network: MemoryNetwork,
    config: Config,
    checks: Checks,
    attach: launch::Attach,
    logger: Logger,
    build: Box<Build<H>>,
    setup: Option<Box<Setup<H>>>,
    is_on_disk: bool,
    /// Created for the first node that needs a directory.
    root: Option<Arc<Root>>,
    nodes: BTreeMap<NodeId, Slot<H>>,
    state: PhantomData<fn() -> S>,
}

impl<S, H> fmt::Debug for Cluster<S, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("network", &self.network)
            .field("nodes", &self.nodes.keys())
            .field("running", &self.running())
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
        Self::of(seed, config, move |launch| {
            let store = store(launch.id);
            launch.raft(store, |mailbox| mailbox)
        })
    }
}

impl<S, H> Cluster<S, H> {
    fn of(
        seed: u64,
        config: Config,
        build: impl Fn(Launch) -> Result<Unstarted<H>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            network: MemoryNetwork::new(seed),
            config,
            checks: Checks::default(),
            attach: Arc::new(|_| ()),
            logger: Logger::root(slog::Discard, slog::o!()),
            build: Box::new(build),
            setup: None,
            is_on_disk: false,
            root: None,
            nodes: BTreeMap::new(),
            state: PhantomData,
        }
    }

    /// Sets the logger of all nodes that are started later.
    #[must_use]
    pub fn with_logger(mut self, logger: Logger) -> Self {
        self.logger = logger;
        self
    }

    /// Sets the [`Checks`] of all nodes that are started later.
    #[must_use]
    pub fn with_checks(mut self, checks: Checks) -> Self {
        self.checks = checks;
        self
    }

    /// Calls `setup` before each start of a node, for calls such as [`Mailbox::keep_changes`] and
    /// `Handle::serve_clients`. If it fails, the node is not started.
    #[must_use]
    pub fn with_setup(
        mut self,
        setup: impl Fn(NodeId, &H) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.setup = Some(Box::new(setup));
        self
    }

    /// Gives each node a real directory in place of a disk in memory. Call it before the first
    /// node is added. The directories are in `Config::data_dir`. Without one, they are in a temporary
    /// directory, which is removed when the cluster is dropped and its nodes have ended.
    #[must_use]
    pub fn on_disk(mut self) -> Self {
        self.is_on_disk = true;
        self
    }

    /// The configuration of all nodes that are started later. For a rolling upgrade, raise its
    /// `program_version`, and stop and restart each node.
    pub fn config_mut(&mut self) -> &mut Config {
        &mut self.config
    }

    /// Starts nodes 1 to `count` and waits until each of them knows that all are voters. With
    /// `Groups`, a group that is opened next gets all its replicas at once.
    ///
    /// # Errors
    /// If that takes longer than `Config::request_timeout`, or a node fails.
    pub async fn start(&mut self, count: u64) -> Result<()> {
        let started = self.start_voters(count).await;
        self.check_nodes().await.and(started)
    }

    async fn start_voters(&mut self, count: u64) -> Result<()> {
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
        #[cfg(feature = "groups")]
        self.await_catalogue(count).await?;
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
    /// If the node is unknown, runs or has failed, or the configuration is invalid.
    pub fn restart(&mut self, id: NodeId) -> Result<Mailbox> {
        let others = self.nodes.keys().copied().filter(|n| *n != id).collect();
        let slot = self.nodes.get_mut(&id).ok_or_else(|| unknown(id))?;
        if !slot.vacate()? {
            return Err(Error::Membership(format!("node {id} runs already")));
        }
        if self.is_on_disk && self.root.is_none() {
            self.root = Some(Arc::new(Root::new(self.config.data_dir.clone())?));
        }
        let (root, mut config) = (self.root.clone(), self.config.clone());
        if let Some(root) = &root {
            config.data_dir = Some(root.dir(id, &slot.disk));
        }
        let node = (self.build)(Launch {
            id,
            others,
            transport: Arc::new(self.network.endpoint(addr(id))),
            logger: self.logger.new(slog::o!("node" => id)),
            config,
            checks: self.checks,
            attach: self.attach.clone(),
            memory: root.is_none().then(|| slot.disk.clone()),
        })?;
        if let Some(setup) = &self.setup {
            setup(id, &node.handle)?;
        }
        let run = node.run;
        let run = async move {
            // A node outlives a cluster that is dropped, and so must its directory.
            let _root = root;
            run.await
        };
        let task = NodeTask::spawn(id, run.boxed());
        slot.running = Some(Running {
            mailbox: node.mailbox.clone(),
            handle: node.handle,
            #[cfg(feature = "groups")]
            groups: node.groups,
            task,
        });
        Ok(node.mailbox)
    }

    /// Erases the disk of a stopped node, as if its machine were replaced. After a restart, the
    /// node rejoins under its id once the others have not heard from it for an election timeout.
    ///
    /// # Errors
    /// If the node is unknown, runs or has failed.
    pub fn wipe(&mut self, id: NodeId) -> Result<()> {
        let slot = self.nodes.get_mut(&id).ok_or_else(|| unknown(id))?;
        if !slot.vacate()? {
            return Err(Error::Membership(format!("node {id} runs; crash or stop it first")));
        }
        slot.disk.wipe();
        Ok(())
    }

    /// Crashes a node and waits until it has stopped. A disk in memory loses all unsynced data.
    ///
    /// # Errors
    /// If the node is not running, or had failed.
    pub async fn crash(&mut self, id: NodeId) -> Result<()> {
        // The abort would discard the error of a node that is failing.
        self.check_node(self.node(id)?).await?;
        let running = self.take(id)?;
        running.task.abort().await;
        running.mailbox.shutdown().await
    }

    /// Shuts a node down cleanly. Returns the result of its `lead` or `join`.
    ///
    /// # Errors
    /// If the node is not running, or had failed.
    pub async fn stop(&mut self, id: NodeId) -> Result<()> {
        let running = self.take(id)?;
        running.mailbox.shutdown().await?;
        running.task.join().await
    }

    /// Waits until a node stops by itself, after a `leave` or a failure. Returns the result of its
    /// `lead` or `join`.
    ///
    /// # Errors
    /// If the node is not running, or fails.
    pub async fn ended(&mut self, id: NodeId) -> Result<()> {
        let running = self.take(id)?;
        running.task.join().await
    }

    /// The `Mailbox` of a running node.
    ///
    /// # Errors
    /// If the node is not running. For one that has failed, the error has the cause.
    pub fn mailbox(&self, id: NodeId) -> Result<Mailbox> {
        Ok(self.node(id)?.mailbox.clone())
    }

    /// The handle of a running node. After a restart, the node has a new one.
    ///
    /// # Errors
    /// As [`Cluster::mailbox`].
    pub fn handle(&self, id: NodeId) -> Result<H>
    where
        H: Clone,
    {
        Ok(self.node(id)?.handle.clone())
    }

    /// The data directory of a node. None if the node is unknown, or its disk is in memory. A
    /// wiped node has a new one.
    pub fn dir(&self, id: NodeId) -> Option<PathBuf> {
        Some(self.root.as_ref()?.dir(id, &self.nodes.get(&id)?.disk))
    }

    /// The ids of the running nodes. A node that has failed, has left or was removed is not listed.
    pub fn running(&self) -> Vec<NodeId> {
        let runs = |slot: &Slot<H>| slot.running.as_ref().is_some_and(Running::is_running);
        self.nodes.iter().filter(|(_, slot)| runs(slot)).map(|(id, _)| *id).collect()
    }

    /// Waits until one of the running nodes is the leader. Returns its id. With `Groups`, that is
    /// the leader of the catalogue; `group_leader` finds that of a group.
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

    fn node(&self, id: NodeId) -> Result<&Running<H>> {
        let node = self.nodes.get(&id).and_then(|slot| slot.running.as_ref());
        let node = node.ok_or_else(|| unknown(id))?;
        node.task.check().map(|()| node)
    }

    fn take(&mut self, id: NodeId) -> Result<Running<H>> {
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
