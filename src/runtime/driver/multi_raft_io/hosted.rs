//! Builds the parts of one replica of a further group, starts it, and stops it.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::files::Files;
use super::{Attached, Hub, Order};
use crate::base::lock::lock;
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::event::Applied;
use crate::consensus::node::{Boot, Node};
use crate::consensus::replica::Replica;
use crate::error::{Error, Result};
use crate::runtime::driver::WINDOW;
use crate::runtime::driver::applier::{Applier, Origin, notes};
use crate::runtime::driver::data_dir::random_number;
use crate::runtime::driver::metrics::groups::KindCounts;
use crate::runtime::driver::replica_handle::{Lifetime, ReplicaHandle};
use crate::runtime::driver::requests::forwarder::Forwarder;
use crate::runtime::driver::requests::handler::PeerHandler;
use crate::runtime::driver::resources::StoreDisk;
use crate::runtime::driver::snapshot_transfer::Snapshotter;
use crate::runtime::host::Phase;
use crate::storage::log::shared::ReplicaId;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::idempotency::IdempotentStore;
use crate::store::{Store, digest, panic_text};
use crate::transport::{Handler, Refusal, SnapshotStream, Transport};
use crate::types::{Message, RaftId};

/// What a replica does for callers on nodes that have none. The layers above the driver provide it.
#[async_trait]
pub(crate) trait Service: Any + Send + Sync {
    /// Answers a query linearizably.
    async fn query(&self, query: Vec<u8>) -> Result<Applied>;

    /// Waits until every member can apply a command that needs this version of the program, and
    /// runs the migrations that are due.
    ///
    /// # Errors
    /// `Invalid` if a migration has failed, so that a retry is useless.
    async fn await_program(&self, program: u32, has_key: bool) -> Result<()>;

    /// Runs the migrations that are due. None if the state has no schema.
    fn migration(&self, _timeout: Duration) -> Option<BoxFuture<'static, Result<()>>> {
        None
    }
}

/// A replica that runs on this node, as callers and peers see it.
pub(crate) struct Hosted {
    pub(crate) group: Arc<ReplicaHandle>,
    pub(crate) service: Box<dyn Service>,
    pub(crate) raft_id: RaftId,
    /// A move adds or removes it, so the calls of this node go to the leader directly.
    pub(crate) is_moving: AtomicBool,
    pub(super) handler: PeerHandler,
}

impl Hosted {
    pub(super) async fn receive_snapshot(
        &self,
        node: RaftId,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), Refusal> {
        if node_of(message.from()) != node || message.to() != self.raft_id {
            return Err(Refusal::Busy("the snapshot is for another replica".to_owned()));
        }
        self.handler.snapshot(message.from(), message, body).await
    }
}

/// What carries out the effects of a replica. Dropping it fails the callers, and ends the apply
/// task after the jobs that it has.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) group: Arc<ReplicaHandle>,
    pub(super) apply: Arc<Applier>,
    pub(super) forwarder: Forwarder,
    pub(super) snapshotter: Arc<Snapshotter>,
    pub(super) files: Arc<Files>,
}

impl Drop for Parts {
    fn drop(&mut self) {
        self.group.host.enter(Phase::Stopping);
        self.group.inbox.close();
        self.apply.finish();
    }
}

/// A replica on its way into the event loop.
pub(super) struct Launch {
    pub(super) id: ReplicaId,
    pub(super) replica: Replica,
    pub(super) parts: Parts,
    pub(super) counts: Arc<KindCounts>,
}

/// What a replica is started from.
pub(crate) struct Start {
    pub(crate) id: ReplicaId,
    /// The voter that campaigns first.
    pub(crate) first: RaftId,
    /// Carries its requests and its snapshots.
    pub(crate) lane: Arc<dyn Transport>,
    pub(crate) group: Arc<ReplicaHandle>,
    pub(crate) service: Box<dyn Service>,
    pub(crate) store: IdempotentStore<dyn Store>,
    pub(crate) boot: Boot,
    pub(crate) origin: Origin,
    pub(crate) files: Arc<Files>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) counts: Arc<KindCounts>,
}

/// A replica that was started. Dropping it hides the replica from callers and peers.
pub(crate) struct Running {
    hub: Arc<Hub>,
    id: ReplicaId,
    pub(crate) group: Arc<ReplicaHandle>,
    snapshotter: Arc<Snapshotter>,
    /// Ends when the Store has been dropped. None after that.
    applying: Option<JoinHandle<()>>,
    _lifetime: Lifetime,
}

impl fmt::Debug for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Hub {
    /// Starts a replica, with its apply task in the current runtime.
    ///
    /// # Errors
    /// If its state is inconsistent; `ShuttingDown`.
    pub(crate) fn start(self: &Arc<Self>, attached: &Attached, start: Start) -> Result<Running> {
        let Start {
            id,
            first,
            lane,
            group,
            service,
            store,
            boot,
            origin,
            files,
            snapshots,
            counts,
        } = start;
        let lifetime = Lifetime { group: group.clone() };
        let (host, caller) = (&group.host, self.host.caller().ok_or(Error::ShuttingDown)?);
        let seed = host.config.seed.map_or_else(random_number, |seed| Ok(seed ^ id.group))?;
        host.set_identity(boot.identity, boot.membership.clone());
        let mut config = host.config.clone();
        config.skip_apply.extend(notes::skipped(&origin.found));
        let node = catch_unwind(AssertUnwindSafe(|| Node::new(&config, boot, seed, &host.logger)));
        let mut node =
            node.map_err(|e| Error::Internal { part: "node", reason: panic_text(&*e) })??;
        let program = digest::program(host.config.program_version, &store);
        node.set_hosted(first, id.group);
        let node = node.with_window(attached.reads_back.then_some(WINDOW));
        let replica = Replica::new(node.with_checks(*lock(&group.checks), program), &host.config);

        host.set_caller(Some(caller.over(lane.clone())));
        group.snapshots.get_or_init(|| snapshots.clone());
        let disk = StoreDisk::of(&store, &snapshots, host.config.disk_reserve);
        let apply = Applier::new(group.clone(), snapshots.clone(), disk);
        let applying = apply.start_in(&self.stores, store, origin, attached.holds.clone());
        let snapshotter =
            Snapshotter::sharing(group.clone(), snapshots, lane.clone(), self.turns.clone());
        let handler = PeerHandler::new(group.clone());
        handler.snapshots.get_or_init(|| snapshotter.clone());
        let forwarder = Forwarder { group: group.clone(), transport: lane };
        group.start();

        let parts = Parts {
            group: group.clone(),
            apply,
            forwarder,
            snapshotter: snapshotter.clone(),
            files,
        };
        self.order(Order::Start(Box::new(Launch { id, replica, parts, counts })));
        let (raft_id, is_moving) = (id.raft_id, AtomicBool::new(false));
        let hosted = Hosted { group: group.clone(), service, raft_id, is_moving, handler };
        self.hosted.write().unwrap_or_else(PoisonError::into_inner).insert(id.group, hosted.into());
        let (hub, applying) = (self.clone(), Some(applying));
        Ok(Running { hub, id, group, snapshotter, applying, _lifetime: lifetime })
    }
}

impl Running {
    /// Waits until the replica has failed, and returns why. None if the node has stopped it.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(crate) async fn ended(&mut self) -> Option<Error> {
        let fatal = &self.group.host.fatal;
        if let Some(applying) = &mut self.applying {
            tokio::select! {
                biased;
                error = fatal.wait() => return Some(error),
                // The apply task reports its own panic.
                _ = applying => self.applying = None,
            }
        }
        fatal.wait().now_or_never()
    }

    /// Takes the replica out of the event loop. When this returns, it neither writes nor sends.
    pub(crate) async fn stop(&self) {
        self.hide();
        let (done, stopped) = oneshot::channel();
        self.hub.order(Order::Stop(self.id.group, done));
        // An error means that the event loop has ended, and with it every replica.
        let _ = stopped.await;
    }

    /// After [`Running::stop`], waits until the Store is dropped and no file is being written.
    pub(crate) async fn close(mut self) {
        self.snapshotter.close().await;
        if let Some(applying) = self.applying.take() {
            // The apply task reports its own panic.
            let _ = applying.await;
        }
    }

    fn hide(&self) {
        let mut all = self.hub.hosted.write().unwrap_or_else(PoisonError::into_inner);
        let hidden = all.remove(&self.id.group);
        // It may hold the last reference to the user's state, whose drop can take long.
        drop(all);
        drop(hidden);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.hide();
        self.group.host.set_caller(None);
    }
}
