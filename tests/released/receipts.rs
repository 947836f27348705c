//! A node for `chaos upgrade --example receipts`. It is built with today's crate, and by the script
//! `example` with the last release.
//!
//! Each command and each wake adds a row with its token and its seed, and in SQLite with random
//! bytes. So a release that applies an entry in another way has other rows.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use clap::Parser;
use raftline::groups::Kind;
use raftline::sqlite::{self, Transaction};
use raftline::typed::Queryable;
use raftline::{BoxError, Checks, Config, Context, Groups, Queries, Result, StateMachine};
use serde::{Deserialize, Serialize};
use slog::{Drain, Logger, o};

#[derive(Parser)]
enum Command {
    Node(Flags),
}

#[derive(clap::Args)]
struct Flags {
    #[arg(long)]
    id: u64,
    #[arg(long)]
    raft_addr: String,
    #[arg(long)]
    advertise_addr: String,
    #[arg(long)]
    http_addr: String,
    #[arg(long)]
    config: PathBuf,
    #[arg(long)]
    data_dir: PathBuf,
    #[arg(long)]
    peer: Vec<String>,
    #[arg(long)]
    max_protocol: Option<u32>,
}

fn row(what: &str, context: &Context) -> String {
    format!("{what} {} {}", context.token(), context.seed())
}

#[derive(Default, Serialize, Deserialize)]
struct InMemory {
    rows: Vec<String>,
    due: Option<SystemTime>,
}

impl StateMachine for InMemory {
    type Command = u64;
    type Reply = String;

    fn apply(&mut self, number: u64, context: &Context) -> String {
        let row = row(&number.to_string(), context);
        self.rows.push(row.clone());
        self.due = number.is_multiple_of(3).then_some(context.time);
        row
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.due
    }

    fn wake(&mut self, context: &Context) -> Option<String> {
        self.rows.push(row("wake", context));
        self.due = None;
        None
    }
}

impl Queries for InMemory {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, (): ()) -> Vec<String> {
        self.rows.clone()
    }
}

struct InSqlite;

impl sqlite::StateMachine for InSqlite {
    type Command = u64;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE lines(id INTEGER PRIMARY KEY, line)")];

    fn apply(&self, tx: &Transaction<'_>, number: u64, context: &Context) -> Result<String> {
        let sql = "INSERT INTO lines(line) VALUES(? || ' ' || hex(randomblob(16))) RETURNING line";
        Ok(tx.query_row(sql, [row(&number.to_string(), context)], |row| row.get(0))?)
    }
}

impl sqlite::Queries for InSqlite {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &Transaction<'_>, (): ()) -> Result<Vec<String>> {
        let mut select = tx.prepare("SELECT line FROM lines ORDER BY id")?;
        Ok(select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
    }
}

async fn respond<T>(
    call: impl Future<Output = Result<T>>,
) -> Result<Json<T>, (StatusCode, String)> {
    call.await.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
}

fn routes<M>(kind: Kind<M>) -> Router
where
    M: Queryable<Command = u64, Reply = String, Query = (), Answer = Vec<String>>,
{
    let write = |State(kind): State<Kind<M>>, Path((name, number)): Path<(String, u64)>| {
        respond(
            async move { kind.open(&name).await?.propose_once(number.to_string(), number).await },
        )
    };
    let read = |State(kind): State<Kind<M>>, Path(name): Path<String>| {
        respond(async move {
            let group = kind.open(&name).await?;
            let rows = group.query(()).await?;
            let protocol = group.mailbox()?.watch().borrow().protocol;
            Ok((group.id(), protocol, rows))
        })
    };
    let delete = |State(kind): State<Kind<M>>, Path(name): Path<String>| {
        respond(async move {
            match kind.delete(&name).await {
                // A retry may find the group gone.
                Err(raftline::Error::NoSuchGroup { .. }) => Ok(()),
                result => result,
            }
        })
    };
    let compare = |State(kind): State<Kind<M>>, Path(name): Path<String>| {
        respond(async move { Ok(kind.open(&name).await?.mailbox()?.compare().await?.groups) })
    };
    Router::new()
        .route("/{name}", get(read).delete(delete))
        .route("/{name}/rows/{number}", post(write))
        .route("/{name}/compare", post(compare))
        .with_state(kind)
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let Command::Node(flags) = Command::parse();
    let config = Config {
        data_dir: Some(flags.data_dir),
        advertise_addr: Some(flags.advertise_addr),
        max_protocol: flags.max_protocol,
        ..serde_json::from_slice(&std::fs::read(flags.config)?)?
    };
    let lines = slog_term::FullFormat::new(slog_term::PlainSyncDecorator::new(std::io::stderr()));
    let logger = Logger::root(lines.build().filter_level(slog::Level::Info).fuse(), o!());
    let checks = Checks::default().compare_every(Duration::from_secs(30));
    let mut node = Groups::new(flags.raft_addr, logger, config)?.with_checks(checks);
    let status = node.mailbox().watch();
    let routes = Router::new()
        .nest("/memory", routes(node.typed("memory", |_| InMemory::default())))
        .nest("/sqlite", routes(node.sqlite("sqlite", |_| InSqlite)))
        .route("/status", get(move || std::future::ready(Json(status.borrow().clone()))));
    #[cfg(unix)]
    let mut stop = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut stop = tokio::signal::windows::ctrl_c()?;
    let listener = tokio::net::TcpListener::bind(flags.http_addr).await?;
    tokio::spawn(axum::serve(listener, routes).into_future());
    node.start_with(flags.id, flags.peer, async { Ok(stop.recv().await) }).await?;
    Ok(())
}
