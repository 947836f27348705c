//! The calls of the scenario, and the node that serves them.

use std::time::{Duration, SystemTime};

use axum::Router;
use axum::routing::post;
use raftline::archive::Point;
use raftline::typed::{Machine, Queryable};
use raftline::{
    Archive, Checks, Config, Group, Groups, Handle, Kind, Locator, Mailbox, Raft, Result, Store,
    TypedHandle, redb, sqlite,
};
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
const KIND: &str = "seats";
/// On a node with groups, this one has all seats.
const GROUP: &str = "hall";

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
    /// Returns the status of the replica that has the seats.
    Status,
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
            Self::Status => Ok(json!(mailbox.status().await?)),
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

/// Runs a node until SIGTERM.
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
    if flags.groups {
        let groups = Groups::new(flags.raft_addr.as_str(), logger, config)?;
        return serve_groups(flags, groups, build.release, database).await;
    }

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

/// They only declare the reworded reply.
fn checks() -> Checks {
    let is_reworded = BUILD.get().is_some_and(|build| build.release >= Release::RewordedReply);
    Checks::default().reply_format(is_reworded.into())
}

async fn serve<M>(flags: &Flags, raft: Raft<impl Store>, handle: Handle<M>) -> Result<(), Failure>
where
    M: Queryable<Command = Command, Reply = Receipt, Query = (), Answer = Sales>,
{
    let raft = raft.with_checks(checks());
    let replica = |handle: &Handle<M>| Ok(handle.mailbox().clone());
    let routes = routes::<Handle<M>, M>(handle, raft.mailbox(), replica);
    node::serve(flags, routes, raft.mailbox(), raft.start(flags.id, flags.peer.clone())).await
}

/// These nodes have no archive, because no cell with groups restores a time.
async fn serve_groups(
    flags: &Flags,
    groups: Groups,
    release: Release,
    database: Option<Database>,
) -> Result<(), Failure> {
    let mut groups = groups.with_checks(checks());
    let mailbox = groups.mailbox();
    let routes = match database {
        None => group_routes(groups.typed(KIND, |_| InMemory::default()), mailbox),
        Some(Database::Sqlite) if release < Release::NewField => {
            group_routes(groups.sqlite(KIND, |_| InSqlite::<false>), mailbox)
        }
        Some(Database::Sqlite) => group_routes(groups.sqlite(KIND, |_| InSqlite::<true>), mailbox),
        Some(Database::Redb) => return Err("no cell has groups in redb".into()),
    };
    node::serve(flags, routes, groups.mailbox(), groups.start(flags.id, flags.peer.clone())).await
}

fn group_routes<M>(kind: Kind<M>, node: Mailbox) -> Router
where
    M: Queryable<Command = Command, Reply = Receipt, Query = (), Answer = Sales>,
{
    routes::<Kind<M>, M>(kind, node, Group::<M>::mailbox)
}

/// `replica` gives the Mailbox of the seats, which with groups is not that of the `node`.
fn routes<L, M>(seats: L, node: Mailbox, replica: fn(&L::Handle) -> Result<Mailbox>) -> Router
where
    L: Locator<Handle: TypedHandle<State = M>>,
    M: Queryable<Command = Command, Reply = Receipt, Query = (), Answer = Sales>,
{
    let handler = move |body: String| async move {
        let answer = match serde_json::from_str(&body).map_err(raftline::Error::fatal)? {
            Call::Propose { key, command } => {
                json!(seats.open(GROUP).await?.propose_once(key, command).await?)
            }
            Call::ProposeGated(command) => {
                json!(seats.open(GROUP).await?.with_timeout(GATED).propose(command).await?)
            }
            Call::List => json!(seats.open(GROUP).await?.query(()).await?),
            Call::Admin(call @ (Admin::Status | Admin::Compare)) => {
                let handle = seats.open(GROUP).await?;
                let mailbox = replica(&handle)?;
                call.serve(&mailbox).await?
            }
            Call::Admin(call) => call.serve(&node).await?,
        };
        Ok::<_, raftline::Error>(answer.to_string())
    };
    Router::new().route("/seats", post(handler))
}
