//! Builds a node for each sort of state, with the checks and the archive of the settings.

use std::fmt;
use std::path::Path;

use futures::FutureExt;
use futures::future::BoxFuture;
use slog::{Logger, warn};

use super::{Service, Settings, SettingsError};
use crate::base::lock::lock;
use crate::config::Config;
use crate::error::{Error, Result};
#[cfg(feature = "groups")]
use crate::groups::Groups;
use crate::mailbox::Mailbox;
use crate::raft::Raft;
#[cfg(feature = "redb")]
use crate::state::redb;
#[cfg(feature = "sqlite")]
use crate::state::sqlite;
#[cfg(feature = "typed")]
use crate::state::typed::{Handle, Machine, StateMachine};
use crate::store::Store;
use crate::store::stream::BoxError;
use crate::types::NodeId;

#[cfg(feature = "typed")]
type WithHandle<S, M> = Result<(Raft<S>, Handle<M>), BoxError>;
/// Calls `start` of the `Raft` or the `Groups`, with the node id and the peers.
type Start = dyn FnOnce(NodeId, Vec<String>) -> BoxFuture<'static, Result<()>> + Send;

/// What [`Service::run`] starts: a [`Raft`] or a `Groups` converts into it.
///
/// If you build one yourself, such as a mounted one, give it the configuration and the archive of
/// [`Service::settings`]. It gets the checks of the settings when it is run.
pub struct Node {
    pub(super) mailbox: Mailbox,
    /// False for a node that is mounted in the program's server, or has a transport of the program.
    pub(super) has_own_listener: bool,
    pub(super) start: Box<Start>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").finish_non_exhaustive()
    }
}

impl<S: Store> From<Raft<S>> for Node {
    fn from(raft: Raft<S>) -> Self {
        let mailbox = raft.mailbox();
        let has_own_listener = raft.has_own_listener();
        let start = move |id: NodeId, peers: Vec<String>| raft.start(id, peers).boxed();
        Self { mailbox, has_own_listener, start: Box::new(start) }
    }
}

#[cfg(feature = "groups")]
impl From<Groups> for Node {
    fn from(groups: Groups) -> Self {
        let mailbox = groups.mailbox();
        let has_own_listener = groups.has_own_listener();
        let start = move |id: NodeId, peers: Vec<String>| groups.start(id, peers).boxed();
        Self { mailbox, has_own_listener, start: Box::new(start) }
    }
}

impl Node {
    /// Refuses a node that ignores a setting on which security, data or clients depend.
    pub(super) fn check(&self, settings: &Settings) -> Result<(), SettingsError> {
        let wanted = &settings.config;
        let used = &self.mailbox.replica.config;
        // A node with a durable Store has made its directory absolute.
        let [wanted_dir, used_dir] = [&wanted.data_dir, &used.data_dir]
            .map(|dir| dir.clone().map(|dir| std::path::absolute(&dir).unwrap_or(dir)));
        let reason = if wanted.tls.is_some() && wanted.tls != used.tls {
            "tls is set, but the node does not use it: build it with Settings::config"
        } else if wanted_dir.is_some() && wanted_dir != used_dir {
            "data_dir is set, but the node does not use it: build it with Settings::config"
        } else if settings.archive.is_some() && !self.has_archive() {
            "archive is set, but the node has none: build with --features archive, or s3, and \
             call with_archive if Service did not build the node"
        } else if settings.client_addr.is_some() && self.mailbox.replica.client_port.get().is_none()
        {
            "client_addr is set, but the node serves no clients: remove it, or pass \
             Service::client_addr to serve_clients before the node runs"
        } else {
            return Ok(());
        };
        Err(SettingsError::new(reason))
    }

    /// Gives the node the checks that the settings set. The program may have built the node without
    /// them, or have replaced them by a call of `with_checks`.
    pub(super) fn adopt_checks(&self, settings: &Settings, logger: &Logger) {
        let of_node = &self.mailbox.replica.checks;
        let (checks, replaced) = settings.checks_over(*lock(of_node));
        *lock(of_node) = checks;

        for key in replaced {
            warn!(logger, "a setting replaces a value of the program";
                "reason" => format!("checks.{key} is set, and with_checks has another value"),
                "remedy" => "remove the setting, if the value of the program should apply");
        }
    }

    #[cfg(feature = "archive")]
    fn has_archive(&self) -> bool {
        self.mailbox.replica.archive.get().is_some()
    }

    #[cfg(not(feature = "archive"))]
    fn has_archive(&self) -> bool {
        false
    }
}

/// With an archive, the closure of each of these methods also makes the states in which the node
/// rebuilds the past. So its results must share nothing: no `Arc`, file or table.
impl Service {
    /// A node for a [`StateMachine`] in memory, and its handle.
    ///
    /// # Errors
    /// Those of [`Raft::typed`].
    #[cfg(feature = "typed")]
    pub fn typed<M: StateMachine>(
        &self,
        initial: impl Fn() -> M + Send + Sync + 'static,
    ) -> WithHandle<Machine<M>, M> {
        let (raft, handle) =
            self.bind(|addr, logger, config| Raft::typed(addr, initial(), logger, config))?;
        Ok((self.complete(raft, move |_| Ok(Machine::new(initial())))?, handle))
    }

    /// A node for a state machine in SQLite, and its handle.
    ///
    /// # Errors
    /// Those of [`Raft::sqlite`].
    #[cfg(feature = "sqlite")]
    pub fn sqlite<M: sqlite::StateMachine>(
        &self,
        machine: impl Fn() -> M + Send + Sync + 'static,
    ) -> WithHandle<sqlite::Store<M>, sqlite::Sqlite<M>> {
        let (raft, handle) =
            self.bind(|addr, logger, config| Raft::sqlite(addr, machine(), logger, config))?;
        Ok((self.complete(raft, move |dir| sqlite::open(dir, machine()))?, handle))
    }

    /// A node for a state machine in redb, and its handle.
    ///
    /// # Errors
    /// Those of [`Raft::redb`].
    #[cfg(feature = "redb")]
    pub fn redb<M: redb::StateMachine>(
        &self,
        machine: impl Fn() -> M + Send + Sync + 'static,
    ) -> WithHandle<redb::Store<M>, redb::Redb<M>> {
        let (raft, handle) =
            self.bind(|addr, logger, config| Raft::redb(addr, machine(), logger, config))?;
        Ok((self.complete(raft, move |dir| redb::open(dir, machine()))?, handle))
    }

    /// A node for any [`Store`]. `open` gets the absolute path of the data directory, which may not
    /// exist yet. A Store with files keeps them in a subdirectory, so that they are lost or kept
    /// with the log.
    ///
    /// The first call of `open` makes the live Store. With an archive, the node calls it again, with
    /// another directory, whenever it rebuilds a past state. **Each call must return a new Store**,
    /// never a clone of the live one. A restore or a rehearsal refuses a clone of the live `Machine`,
    /// but cannot see what a Store of your own shares. For a handle, keep a clone of the first
    /// result, for example in a `OnceLock`.
    ///
    /// # Errors
    /// Those of `open` and of [`Raft::new`].
    pub fn store<S: Store>(
        &self,
        open: impl Fn(&Path) -> Result<S, BoxError> + Send + Sync + 'static,
    ) -> Result<Raft<S>, BoxError> {
        let dir = self.settings.config.data_dir.clone();
        let dir = dir.unwrap_or_else(|| format!("raftline-{}", self.settings.id).into());
        // The program may change its working directory later.
        let dir = std::path::absolute(&dir).unwrap_or(dir);
        let store = open(&dir)?;

        let raft = self.bind(|addr, logger, mut config| {
            config.data_dir = config.data_dir.and(Some(dir));
            Raft::new(addr, store, logger, config)
        })?;
        let Config { data_dir, durability, .. } = &self.settings.config;
        if let Some(written) =
            data_dir.as_ref().filter(|_| *durability == crate::config::Durability::Fsync)
        {
            raft.mailbox().replica.host.note_path("data_dir", written);
        }
        self.complete(raft, move |dir| open(dir).map_err(Error::fatal))
    }

    /// A node for many groups. Register its kinds before you run it.
    ///
    /// # Errors
    /// Those of [`Groups::new`].
    #[cfg(feature = "groups")]
    pub fn groups(&self) -> Result<Groups, BoxError> {
        let groups = self.bind(Groups::new)?.with_checks(self.settings.checks);
        #[cfg(feature = "archive")]
        if let Some(archive) = self.settings.open_archive()? {
            return Ok(groups.with_archive(archive));
        }
        Ok(groups)
    }

    /// Calls the constructor of a node with the address, the logger and the `Config` of the settings.
    fn bind<N>(
        &self,
        new: impl FnOnce(String, Logger, Config) -> Result<N>,
    ) -> Result<N, BoxError> {
        let addr = &self.settings.raft_addr;
        match new(addr.clone(), self.logger.clone(), self.settings.config.clone()) {
            Ok(node) => Ok(node),
            // The node knows only the resolved address, so add the one that was written.
            Err(error @ Error::Listen { .. }) => {
                Err(format!("raft_addr or --raft-addr {addr}: {error}").into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Adds the checks and the archive of the settings. `empty` creates the Stores in which the node
    /// rebuilds past states.
    #[cfg_attr(not(feature = "archive"), expect(unused_variables, reason = "only for an archive"))]
    fn complete<S: Store>(
        &self,
        raft: Raft<S>,
        empty: impl Fn(&Path) -> Result<S> + Send + Sync + 'static,
    ) -> Result<Raft<S>, BoxError> {
        let raft = raft.with_checks(self.settings.checks);
        #[cfg(feature = "archive")]
        if let Some(archive) = self.settings.open_archive()? {
            return Ok(raft.with_archive(archive, empty));
        }
        Ok(raft)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::config::{Checks, Durability, Tls};
    use crate::service::log::tests::recorded;
    use crate::transport::memory::MemoryNetwork;

    /// Runs a node that the program has built with these checks, and stops it at once. Returns the
    /// checks that it then has, and the log of the service.
    async fn run_with_checks(of_settings: Checks, of_program: Checks) -> (Checks, String) {
        let mut settings = Settings::new(1, "n1:1");
        settings.checks = of_settings;
        let (logger, text) = recorded();
        let signal = std::future::ready(()).boxed();
        let service = Service { settings, logger, has_own_logger: false, signal };

        let transport = std::sync::Arc::new(MemoryNetwork::new(1).endpoint("n1:1"));
        let config = Config { durability: Durability::Volatile, ..Config::default() };
        let raft = Raft::with_transport(transport, "n1:1", (), crate::tracing_logger(), config);
        let raft = raft.unwrap().with_checks(of_program);
        let mailbox = raft.mailbox();

        service.run_with(raft, |stop| stop.map(Ok::<_, BoxError>)).await.unwrap();
        (*lock(&mailbox.replica.checks), text())
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_runs_with_the_checks_of_the_settings_and_those_of_the_program() {
        let isolating = Checks::default().isolate_minority(true);
        let (checks, log) = run_with_checks(isolating, Checks::default().reply_format(2)).await;
        assert_eq!(checks, isolating.reply_format(2));
        assert!(!log.contains("WARN"), "{log}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_setting_that_replaces_a_check_of_the_program_gets_a_warning() {
        let format = |number| Checks::default().reply_format(number);
        let (checks, log) = run_with_checks(format(3), format(2)).await;
        assert_eq!(checks, format(3));
        assert!(
            log.contains("WARN a setting replaces") && log.contains("checks.reply_format"),
            "{log}"
        );
    }

    #[test]
    fn a_store_gets_an_absolute_directory() {
        let settings = Settings::new(1, "127.0.0.1:0");
        let signal = std::future::pending().boxed();
        let service =
            Service { settings, logger: crate::tracing_logger(), has_own_logger: false, signal };
        let given = service.store::<()>(|dir| Err(dir.display().to_string().into())).err().unwrap();
        let expected = std::env::current_dir().unwrap().join("raftline-1");
        assert_eq!(given.to_string(), expected.display().to_string());
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_node_that_ignores_its_settings_is_refused() {
        let raft = Raft::election("127.0.0.1:0", crate::tracing_logger(), Config::default());
        let node = Node::from(raft.unwrap());
        let refusal = |settings: &Settings| node.check(settings).unwrap_err().to_string();
        let mut settings = Settings::new(1, "127.0.0.1:0");
        node.check(&settings).unwrap();
        settings.client_addr = Some("127.0.0.1:0".to_owned());
        assert!(refusal(&settings).starts_with("client_addr"));
        node.mailbox.replica.client_port.set(":1".to_owned()).unwrap();
        node.check(&settings).unwrap();
        settings.archive = Some("archive".to_owned());
        assert!(refusal(&settings).starts_with("archive"));
        settings.config.data_dir = Some("data".into());
        assert!(refusal(&settings).starts_with("data_dir"));
        settings.config.tls = Some(Tls::from_secret_file("secret"));
        assert!(refusal(&settings).starts_with("tls"));
    }
}
