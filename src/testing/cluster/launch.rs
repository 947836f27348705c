//! Builds a node with one Raft group, for each sort of state.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use slog::Logger;

use super::addr;
use super::disk::Disk;
use crate::config::{Checks, Config};
use crate::error::Result;
use crate::mailbox::Mailbox;
use crate::raft::Raft;
#[cfg(feature = "redb")]
use crate::state::redb::{self, Redb};
#[cfg(feature = "sqlite")]
use crate::state::sqlite::{self, Sqlite};
#[cfg(feature = "typed")]
use crate::state::typed::{Handle, Machine, StateMachine};
use crate::store::Store;
use crate::transport::Transport;
use crate::types::NodeId;

/// Gives a node its archive, if the cluster has one.
pub(super) type Attach = Arc<dyn Fn(&Mailbox) + Send + Sync>;

/// What the cluster provides for one start of a node.
pub(super) struct Launch {
    pub(super) id: NodeId,
    /// Empty for the first node, which bootstraps the cluster.
    pub(super) others: Vec<NodeId>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) logger: Logger,
    pub(super) config: Config,
    pub(super) checks: Checks,
    pub(super) attach: Attach,
    /// None if the node has a directory, which is then `config.data_dir`.
    pub(super) memory: Option<Disk>,
}

/// A node that starts when `run` is polled.
pub(super) struct Unstarted<H> {
    pub(super) mailbox: Mailbox,
    pub(super) handle: H,
    #[cfg(feature = "groups")]
    pub(super) groups: Option<crate::groups::Cluster>,
    pub(super) run: BoxFuture<'static, Result<()>>,
}

impl Launch {
    pub(super) fn raft<H>(
        self,
        store: impl Store,
        handle: impl FnOnce(Mailbox) -> H,
    ) -> Result<Unstarted<H>> {
        let Self { id, others, transport, logger, config, checks, attach, memory } = self;
        let mut raft = Raft::with_transport(transport, addr(id), store, logger, config)?;
        if let Some(disk) = memory {
            raft = raft.with_log(Box::new(disk.log), Arc::new(disk.files));
        }
        let raft = raft.with_checks(checks);
        attach(&raft.mailbox());
        Ok(Unstarted {
            mailbox: raft.mailbox(),
            handle: handle(raft.mailbox()),
            #[cfg(feature = "groups")]
            groups: None,
            run: match others.first() {
                Some(first) => raft.join(id, addr(id), Some(*first), addr(*first)).boxed(),
                None => raft.lead(id).boxed(),
            },
        })
    }

    /// The directory of a database, where a real node has it.
    #[cfg(any(feature = "redb", feature = "sqlite"))]
    fn database_dir(&self, name: &str) -> std::path::PathBuf {
        let dir = self.config.data_dir.as_ref();
        dir.expect("invariant: a cluster with a database is on disk").join(name)
    }
}

#[cfg(feature = "typed")]
impl<M: StateMachine> super::Cluster<Machine<M>, Handle<M>> {
    /// As [`new`](Self::new), for a [`StateMachine`]. `state` returns the state before the first
    /// command, at each start of a node.
    pub fn typed(
        seed: u64,
        config: Config,
        state: impl Fn(NodeId) -> M + Send + Sync + 'static,
    ) -> Self {
        Self::of(seed, config, move |launch| {
            let machine = Machine::<M>::new(state(launch.id));
            launch.raft(machine.clone(), |mailbox| machine.handle(mailbox))
        })
    }
}

#[cfg(feature = "sqlite")]
impl<M: sqlite::StateMachine> super::Cluster<sqlite::Store<M>, Handle<Sqlite<M>>> {
    /// As [`new`](Self::new), for nodes like those of [`Raft::sqlite`], [on disk](Self::on_disk).
    pub fn sqlite(
        seed: u64,
        config: Config,
        machine: impl Fn(NodeId) -> M + Send + Sync + 'static,
    ) -> Self {
        let build = move |mut launch: Launch| {
            let newest = M::MIGRATIONS.last().map_or(0, |(version, _)| *version);
            launch.config.program_version = launch.config.program_version.max(newest);
            let store = sqlite::open(launch.database_dir("sqlite"), machine(launch.id))?;
            let reader = store.reader();
            launch.raft(store, |mailbox| reader.handle(mailbox))
        };
        Self::of(seed, config, build).on_disk()
    }
}

#[cfg(feature = "redb")]
impl<M: redb::StateMachine> super::Cluster<redb::Store<M>, Handle<Redb<M>>> {
    /// As [`new`](Self::new), for nodes like those of [`Raft::redb`], [on disk](Self::on_disk).
    pub fn redb(
        seed: u64,
        config: Config,
        machine: impl Fn(NodeId) -> M + Send + Sync + 'static,
    ) -> Self {
        let build = move |launch: Launch| {
            let store = redb::open(launch.database_dir("redb"), machine(launch.id))?;
            let reader = store.reader();
            launch.raft(store, |mailbox| reader.handle(mailbox))
        };
        Self::of(seed, config, build).on_disk()
    }
}

#[cfg(feature = "archive")]
impl<S: Store, H> super::Cluster<S, H> {
    /// Calls [`Raft::with_archive`] for each node that starts from now on.
    #[must_use]
    pub fn with_archive(
        mut self,
        archive: crate::archive::Archive,
        empty: impl Fn(&std::path::Path) -> Result<S> + Send + Sync + 'static,
    ) -> Self {
        let program = crate::archive::program::OneGroup::new(empty);
        self.attach = Arc::new(move |node| archive.clone().attach(node, Box::new(program.clone())));
        self
    }
}
