//! Kinds of groups whose state is a typed state machine in SQLite or redb.
//!
//! Each replica has its own database, in its directory. A state machine names its tables itself, in
//! SQL or in a transaction of redb, so the library cannot keep two groups apart in one file.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;

use crate::base::tasks;
use crate::error::{Error, Result};
use crate::groups::factory::{Opened, Opener, Replica};
use crate::groups::{Groups, Kind};
use crate::runtime::driver::replica_handle::Check;
#[cfg(feature = "redb")]
use crate::state::redb::{self, Redb};
#[cfg(feature = "sqlite")]
use crate::state::sqlite::{self, Sqlite};
use crate::state::typed::database::{Answering, Database};
use crate::store::Store;
use crate::store::durable::Durable;

impl Groups {
    /// Registers a kind of groups whose state is a [`sqlite::StateMachine`]. `machine` gets the name
    /// of a group, on each node with a replica and at every start. The name of the kind is as for
    /// [`Groups::typed`].
    ///
    /// Each replica has its own database file, which stays open while the group sleeps. For
    /// thousands of groups on a node, use [`Groups::database`].
    ///
    /// Each group runs its migrations before the first call that follows the upgrade of the last
    /// node. For these groups, `Config::program_version` is raised to the last migration.
    #[cfg(feature = "sqlite")]
    pub fn sqlite<M: sqlite::Queries>(
        &mut self,
        kind: &str,
        machine: impl Fn(&str) -> M + Send + Sync + 'static,
    ) -> Kind<Sqlite<M>> {
        let open = move |dir: &Path, name: &str| sqlite::open(dir, machine(name));
        let last_migration = M::MIGRATIONS.last().map(|(version, _)| *version);
        self.register(kind, Arc::new(OwnFile { open: Arc::new(open), last_migration }))
    }

    /// Registers a kind of groups whose state is a [`redb::StateMachine`]. `machine` gets the name
    /// of a group, on each node with a replica and at every start. The name of the kind is as for
    /// [`Groups::typed`].
    ///
    /// Each replica has its own database file, which stays open while the group sleeps, and its own
    /// [`CACHE_BYTES`](redb::StateMachine::CACHE_BYTES). For thousands of groups on a node, use
    /// [`Groups::database`].
    #[cfg(feature = "redb")]
    pub fn redb<M: redb::Queries>(
        &mut self,
        kind: &str,
        machine: impl Fn(&str) -> M + Send + Sync + 'static,
    ) -> Kind<Redb<M>> {
        let open = move |dir: &Path, name: &str| redb::open(dir, machine(name));
        self.register(kind, Arc::new(OwnFile { open: Arc::new(open), last_migration: None }))
    }
}

/// Opens the database of the group with this name, in this directory. It blocks.
type Open<T> = dyn Fn(&Path, &str) -> Result<Durable<Database<T>>> + Send + Sync;

struct OwnFile<T: Answering> {
    open: Arc<Open<T>>,
    last_migration: Option<u32>,
}

#[async_trait]
impl<T: Answering> Opener for OwnFile<T> {
    fn check(&self) -> Check {
        Durable::<Database<T>>::check
    }

    #[cfg(feature = "client")]
    fn transcode(&self, command: &[u8]) -> Result<crate::state::typed::remote::Encoded> {
        crate::state::typed::remote::transcode::<T, crate::state::typed::MessagePack>(command)
    }

    fn may_keep_state(&self) -> bool {
        true
    }

    fn program_version(&self) -> u32 {
        self.last_migration.unwrap_or(0)
    }

    async fn open(&self, replica: &Replica) -> Result<Opened> {
        let (open, replica) = (self.open.clone(), replica.clone());
        let opened = tasks::blocking(move || open(replica.dir(), replica.name())).await;
        let store =
            opened.map_err(|why| Error::fatal(format!("cannot open the database: {why}")))??;
        let (reader, has_schema) = (store.reader(), self.last_migration.is_some());
        Ok(Opened::typed(store, has_schema, move |mailbox| reader.handle(mailbox)))
    }

    async fn delete(&self, _: &Replica) -> Result<()> {
        Ok(())
    }
}
