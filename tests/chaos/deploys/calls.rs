//! The calls of the scenario, and the node that serves them.

use std::time::{Duration, SystemTime};

use axum::Router;
use axum::routing::post;
use raftline::archive::Point;
use raftline::typed::{Machine, Queryable};
use raftline::{Archive, Checks, Config, Handle, Mailbox, Raft, Result, Store, redb, sqlite};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use slog::Logger;
use support::client::Client;

use super::seats::{BUILD, Build, Command, InMemory, InRedb, InSqlite, Receipt, Release, Sales};
use crate::Failure;
use crate::cluster::TIMEOUT;
use crate::machine::Database;
use crate::node::{self, Flags};

/// The timeout of a command that is expected to wait at its gate.
const GATED: Duration = Duration::from_millis(300);

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Propose {
        key: String,
        command: Command,
    },
    ProposeGated(Command),
    /// A linearizable read of the node's own replica.
    List,
    Admin(Admin),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Admin {
    Ready,
    MayRestart(u64),
    /// Returns the groups of equal replicas.
    Compare,
    /// Returns a time that can be restored.
    Flush,
    Restore {
        to: SystemTime,
        accepts_changed_replies: bool,
    },
}

impl Call {
    /// Makes one attempt.
    pub(super) async fn send<T: DeserializeOwned>(&self, http: &str) -> Result<T, Failure> {
        let mut client = Client::new(http);
        client.timeout = TIMEOUT;
        let response = client.request("POST", "/seats", &serde_json::to_vec(self)?).await?;
        if response.status != 200 {
            return Err(format!("{self:?} at {http}: {}", response.text()).into());
        }
        Ok(serde_json::from_slice(&response.body)?)
    }
}

impl Admin {
    pub(super) async fn send<T: DeserializeOwned>(self, http: &str) -> Result<T, Failure> {
        Call::Admin(self).send(http).await
    }

    async fn serve(self, mailbox: &Mailbox) -> Result<Value> {
        let mailbox = mailbox.with_timeout(TIMEOUT / 2);
        let mut history = mailbox.history();
        match self {
            Self::Ready => mailbox.ready().map(|()| Value::Null),
            Self::MayRestart(id) => mailbox.may_restart(id).await.map(|()| Value::Null),
            Self::Compare => Ok(json!(mailbox.compare().await?.groups)),
            Self::Flush => Ok(json!(history.flush().await?)),
            Self::Restore { to, accepts_changed_replies } => {
                if accepts_changed_replies {
                    history = history.accept_changed_replies();
                }
                history.restore(Point::Time(to)).await.map(|_| Value::Null)
            }
        }
    }
}

/// Runs a node until SIGTERM. Its `Checks` only declare the reworded reply.
///
/// # Errors
/// If it cannot start, or fails.
pub(crate) async fn run_node(
    flags: &Flags,
    build: Build,
    database: Option<Database>,
    logger: Logger,
    config: Config,
) -> Result<(), Failure> {
    BUILD.get_or_init(|| build);
    let config = Config { program_version: build.release.version(), ..config };
    let url = format!(
        "file://{}",
        std::path::absolute(flags.data_dir.with_file_name("archive"))?.display()
    );
    let archive =
        Archive::new(&url, Duration::from_secs(86_400))?.interval(Duration::from_millis(200));
    let listen = flags.raft_addr.as_str();
    match database {
        None => {
            let (raft, handle) = Raft::typed(listen, InMemory::default(), logger, config)?;
            let raft = raft.with_archive(archive, |_| Ok(Machine::new(InMemory::default())));
            serve(flags, raft, handle).await
        }
        Some(Database::Sqlite) if build.release < Release::NewField => {
            let (raft, handle) = Raft::sqlite(listen, InSqlite::<false>, logger, config)?;
            let raft = raft.with_archive(archive, |dir| sqlite::open(dir, InSqlite::<false>));
            serve(flags, raft, handle).await
        }
        Some(Database::Sqlite) => {
            let (raft, handle) = Raft::sqlite(listen, InSqlite::<true>, logger, config)?;
            let raft = raft.with_archive(archive, |dir| sqlite::open(dir, InSqlite::<true>));
            serve(flags, raft, handle).await
        }
        Some(Database::Redb) => {
            let (raft, handle) = Raft::redb(listen, InRedb, logger, config)?;
            let raft = raft.with_archive(archive, |dir| redb::open(dir, InRedb));
            serve(flags, raft, handle).await
        }
    }
}

async fn serve<M>(flags: &Flags, raft: Raft<impl Store>, handle: Handle<M>) -> Result<(), Failure>
where
    M: Queryable<Command = Command, Reply = Receipt, Query = (), Answer = Sales>,
{
    let handler = move |body: String| async move {
        let answer = match serde_json::from_str(&body).map_err(raftline::Error::fatal)? {
            Call::Propose { key, command } => json!(handle.propose_once(key, command).await?),
            Call::ProposeGated(command) => {
                json!(handle.with_timeout(GATED).propose(command).await?)
            }
            Call::List => json!(handle.query(()).await?),
            Call::Admin(call) => call.serve(handle.mailbox()).await?,
        };
        Ok::<_, raftline::Error>(answer.to_string())
    };
    let routes = Router::new().route("/seats", post(handler));
    let is_reworded = BUILD.get().is_some_and(|build| build.release >= Release::RewordedReply);
    let raft = raft.with_checks(Checks::default().reply_format(is_reworded.into()));
    node::serve(flags, routes, raft.mailbox(), raft.start(flags.id, flags.peer.clone())).await
}
