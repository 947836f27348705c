//! The state of a [`super::Raft`], and the steps that start the node.
//!
//! Nothing here depends on the type of the Store, and the futures leave this file boxed. So the
//! compiler builds them once with the library, and not with each build of a program.

use std::any::TypeId;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

use futures::FutureExt;
use futures::future::BoxFuture;
use slog::{Logger, error, info, warn};

use super::kept_state::{Start, initial_state};
use super::opening::{
    self, Given, canonical, listed, may_hold_data, open, own_addr, require_runtime,
};
use super::start;
use crate::admin::remote::Remote;
use crate::base::lock::lock;
use crate::base::logger;
use crate::base::pb::raft_server::RaftServer;
use crate::base::zoo::{self, Bug};
use crate::call::reply::clock;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::cluster::bootstrap::InitialState;
use crate::runtime::cluster::context::Context;
use crate::runtime::cluster::enter::{StartMode, enter};
use crate::runtime::cluster::{discovery, join, leave, rejoin};
use crate::runtime::driver::applier::reentry;
use crate::runtime::driver::applier::thread::lend;
use crate::runtime::driver::data_dir::{Opened, blocking};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::requests::handler::PeerHandler;
use crate::runtime::driver::{self, AbortOnDrop, Driver};
use crate::runtime::host::{Host, Phase};
use crate::storage::log::LogStorage;
use crate::storage::vfs::Vfs;
use crate::store::idempotency::{IdempotentStore, snapshot_check};
use crate::store::{SnapshotCheck, Store};
use crate::transport::Transport;
use crate::transport::grpc::{GrpcOptions, GrpcTransport, RaftService};
use crate::types::{Identity, Index, NodeId};

/// The parts of a node that the user's program supplies, whichever transport it uses.
pub(super) struct Program {
    store: Box<dyn Store>,
    store_type: TypeId,
    check: fn(&[u8]) -> Result<()>,
    check_snapshot: SnapshotCheck,
    logger: Logger,
    config: Config,
}

impl Program {
    pub(super) fn new<S: Store>(store: S, logger: Logger, config: Config) -> Self {
        let (store_type, check_snapshot) = (TypeId::of::<S>(), snapshot_check(&store));
        Self { store: Box::new(store), store_type, check: S::check, check_snapshot, logger, config }
    }

    fn grpc_options(&self) -> GrpcOptions {
        let mut options = GrpcOptions::from(&self.config);
        options.logger = self.logger.clone();
        options
    }
}

/// The mutex only makes `Raft` `Sync`, which a `LogStorage` need not be.
type SyncLog = Mutex<Box<dyn LogStorage>>;

/// A node before its start.
pub(super) struct Unstarted {
    store: IdempotentStore<dyn Store>,
    driver: Driver,
    /// The default address of this node; None if unknown.
    pub(super) listen: Option<String>,
    /// Whether peers may know this node's address from an earlier run.
    pub(super) is_known: bool,
    /// None: the default log.
    pub(super) log: Option<SyncLog>,
    /// The file layer of the data directory.
    pub(super) vfs: Arc<dyn Vfs>,
    asked: Mutex<Asked>,
}

/// What the calls of `find_leader_info` were given, and have found.
#[derive(Default)]
struct Asked {
    /// `lead` and `join` use these addresses, too.
    peers: Vec<String>,
    /// The last call has found no cluster. So a `lead` is the program's conclusion from that, and
    /// joins a cluster that has appeared since.
    found_none: bool,
}

impl fmt::Debug for Unstarted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { listen, driver: Driver { transport, .. }, .. } = self;
        let mut raft = f.debug_struct("Raft");
        raft.field("listen", listen).field("transport", transport).finish_non_exhaustive()
    }
}

impl Unstarted {
    /// A node that listens at the first of these addresses that it can bind.
    pub(super) fn listening(at: io::Result<Vec<SocketAddr>>, program: Program) -> Result<Self> {
        program.config.validate()?;
        let (transport, is_known) = opening::listen(at, &program.grpc_options())?;
        let listen = transport.local_addr().filter(|a| !a.ip().is_unspecified());
        let listen = listen.map(|a| a.to_string());
        Ok(Self { is_known, ..Self::new(Arc::new(transport), listen, true, program) })
    }

    /// A node without a listener, and the service that the program's server carries.
    pub(super) fn mounted(program: Program) -> Result<(Self, RaftServer<RaftService>)> {
        let Some(addr) = program.config.advertise_addr.clone() else {
            let reason = "a mounted node needs the address at which its server listens";
            return Err(opening::invalid("advertise_addr", reason));
        };
        program.config.validate()?;
        let transport = GrpcTransport::mounted(program.grpc_options());
        transport.check_tls()?;
        let service = transport.service();
        let node = Self::new(Arc::new(transport), Some(addr), false, program);
        Ok((Self { is_known: true, ..node }, service))
    }

    /// A node that its peers reach at `addr` of this transport.
    pub(super) fn over(
        transport: Arc<dyn Transport>,
        addr: String,
        program: Program,
    ) -> Result<Self> {
        program.config.validate()?;
        Ok(Self::new(transport, Some(addr), false, program))
    }

    fn new(
        transport: Arc<dyn Transport>,
        listen: Option<String>,
        own_listener: bool,
        program: Program,
    ) -> Self {
        let Program { store, store_type, check, check_snapshot, logger, config } = program;
        let host = Host::new(config.effective(), logger::harmless(logger));
        let mut group = ReplicaHandle::new(host, check);
        group.store_type = Some(store_type);
        let (group, store) = group.with_store(store, check_snapshot);
        let mut handler = PeerHandler::new(group.clone());
        handler.orders = Some(Box::new(Remote::new(Mailbox::new(group.clone()), own_listener)));
        let vfs = opening::file_layer(&group.config);
        let driver = Driver::new(group, transport, handler);
        Self { store, driver, listen, is_known: false, log: None, vfs, asked: Mutex::default() }
    }

    pub(super) fn mailbox(&self) -> Mailbox {
        Mailbox::new(self.driver.group.clone())
    }

    pub(super) fn find_leader(
        &self,
        peers: Vec<String>,
    ) -> BoxFuture<'_, Result<Option<(u64, String)>>> {
        let Self { driver, asked, vfs, log, .. } = self;
        Box::pin(async move {
            let host = &driver.group.host;
            let peers = listed(&*driver.transport, peers);
            let may_hold_data = log.is_some() || may_hold_data(&host.config, &**vfs);
            host.update_view(|view| {
                let known = &mut lock(asked).peers;
                for addr in &peers {
                    if !known.contains(addr) {
                        known.push(addr.clone());
                    }
                }
                (view.seeds, view.entering.may_hold_data) = (known.clone(), may_hold_data);
            });
            let cx = Context { caller: driver.serve("raftline")?, group: driver.group.clone() };
            let found = clock::with_timers(join::find_leader(&cx, &peers)).await;
            lock(asked).found_none = found.is_none();
            Ok(found)
        })
    }

    /// How `lead` starts this node.
    pub(super) fn lead_mode(&self) -> StartMode {
        let has_searched = lock(&self.asked).found_none && !zoo::has(Bug::LeadRefusesLate);
        StartMode::Lead { has_searched }
    }

    /// Runs the node and logs how it ended, because the future is often spawned and its result read
    /// late.
    pub(super) fn run(
        self,
        id: NodeId,
        addr: Option<String>,
        mode: StartMode,
    ) -> BoxFuture<'static, Result<()>> {
        #[cfg(feature = "archive")]
        let archive =
            self.driver.group.archive.get().map(|archive| (archive.clone(), self.vfs.clone()));
        let node = Box::pin(async move {
            let logger = self.driver.group.logger.clone();
            let ended = self.run_to_end(id, addr, mode).await;
            match &ended {
                Ok(()) => info!(logger, "ended"; "node" => id),
                Err(e @ Error::Removed { .. }) => {
                    warn!(logger, "stopped: no longer a member"; "node" => id, "reason" => %e);
                }
                Err(e) => error!(logger, "ended by a failure"; "node" => id, "error" => %e),
            }
            ended
        });
        #[cfg(feature = "archive")]
        if let Some((archive, vfs)) = archive {
            return archive.beside(node, vfs);
        }
        node
    }

    async fn run_to_end(self, id: NodeId, addr: Option<String>, mode: StartMode) -> Result<()> {
        let Self { store, driver, listen, is_known, log, vfs, asked } = self;
        let group = driver.group.clone();
        let _abort = AbortOnDrop(group.clone());
        if group.phase() >= Phase::Stopping {
            return Ok(());
        }
        group.start();
        require_runtime()?;
        if id == 0 {
            return Err(opening::invalid("id", "a node id must not be 0"));
        }
        group.metrics.get_or_init(|| driver::metrics::Metrics::register(id));
        let transport = driver.transport.clone();
        let mode = mode.map(|addr| canonical(&*transport, addr));
        let addr = own_addr(&*transport, &group.config, (addr, listen), mode.given()).await?;
        let peers = listed(&*transport, group.config.peers.clone());
        let known = [lock(&asked).peers.clone(), peers].concat();
        let seeds = [mode.given(), &known].concat();
        let others = seeds.iter().any(|other| *other != addr);
        let store_applied = store.applied();
        let given = Given { id, store_applied, others };
        let log = log.map(|log| log.into_inner().unwrap_or_else(PoisonError::into_inner));
        let (opening, files, lifetime) = (group.host.clone(), vfs.clone(), driver.lifetime.clone());
        let opened = blocking(move || open(&opening, log, files, given, Some(&lifetime))).await?;
        group.status.send_modify(|s| s.id = id);
        group.update_view(|view| {
            view.addr.clone_from(&addr);
            view.is_known = is_known;
            view.may_rejoin = group.config.rejoin;
            view.seeds = if zoo::has(Bug::AskedForgotten) { mode.given().to_vec() } else { seeds };
        });
        group.set_identity(opened.identity, opened.membership()?);
        let cx = Context { caller: driver.serve(&format!("raftline-{id}"))?, group: group.clone() };
        let entering = async {
            let may_bootstrap = opened.identity.cluster.is_none()
                && matches!(&mode, StartMode::Start { given } if !given.is_empty());
            let (store, state) = state_to_compare(&driver, store, may_bootstrap).await?;
            let opened = match group.config.rejoin {
                true => {
                    let reopen = opening::reopen(group.clone(), vfs.clone(), given);
                    rejoin::enter_again(&cx, opened, mode, known, state, reopen).await?
                }
                false => enter(&cx, opened, mode, known, state).await?,
            };
            make_ready(&driver, opened, vfs, store, store_applied).await
        };
        let entered = tokio::select! {
            biased;
            () = group.reached(Phase::Stopping) => Ok(None),
            entered = entering => entered.map(Some),
        };
        cx.caller.detach(leave::end_when_removed(group.clone()));
        let Ok(Some(start)) = entered else {
            return driver.cancel().map(|()| entered.map(drop)).await;
        };
        let Identity { cluster, boot, .. } = start.boot.identity;
        info!(group.logger, "starts"; "node" => id, "addr" => &addr,
            "cluster" => cluster.map(|(c, _)| c.to_string()), "boot" => boot);
        tokio::join!(biased; driver.run(start), discovery::run(&group, &addr)).0
    }
}

/// The state with which the Store begins, if this node may become one of several initial members
/// (R48). That of a durable Store may be the only copy of real data, and so is never replaced.
async fn state_to_compare(
    driver: &Driver,
    store: IdempotentStore<dyn Store>,
    may_bootstrap: bool,
) -> Result<(IdempotentStore<dyn Store>, Option<InitialState>)> {
    if !may_bootstrap || store.applied().is_some() {
        return Ok((store, None));
    }
    let (inbox, lifetime) = (driver.group.inbox.clone(), driver.lifetime.clone());
    let version = driver.group.config.program_version;
    lend(store, lifetime, move |store| reentry::scope(inbox, initial_state(store, version)).boxed())
        .await
}

/// Prepares the directory and the Store of a node that belongs to a cluster.
async fn make_ready(
    driver: &Driver,
    opened: Opened,
    vfs: Arc<dyn Vfs>,
    store: IdempotentStore<dyn Store>,
    store_applied: Option<Index>,
) -> Result<driver::Start> {
    let (directory, lifetime) = (opened.known_as(), driver.lifetime.clone());
    let group = driver.group.clone();
    // NB: `lifetime` comes last, so that if the start is cancelled, `storage` releases the
    // directory lock before the node counts as stopped.
    let read = move || Ok((start::read(opened, store_applied, vfs, &group)?, lifetime));
    let ((boot, storage, origin), lifetime) = blocking(read).await?;
    let kept =
        Start::new(&boot, (&storage.dir, &storage.snapshots), directory, &driver.group.logger);
    let store = start::prepare(&driver.group, store, &origin, Some(kept), lifetime).await?;
    Ok(driver::Start { store, boot, storage, origin })
}
