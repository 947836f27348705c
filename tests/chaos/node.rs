//! A node whose state is in a database, or in many groups. This program starts itself as one, with
//! the flags and the routes of the kv example that the scenarios use.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use raftline::redb::Redb;
use raftline::sqlite::Sqlite;
use raftline::typed::{Handle, Replicated};
use raftline::{Checks, Config, Groups, Index, Mailbox, Raft, Result, Store};
use serde_json::json;
use slog::{Drain, Logger, o};
use support::client::{INDEX, OUTCOME};
use tokio::signal::unix::{SignalKind, signal};

use crate::cluster::TIMEOUT;
use crate::deploys::calls::run_node;
use crate::deploys::seats::{Build, Release};
use crate::full_disks::calls;
use crate::full_disks::load::BUSY_GROUPS;
use crate::full_disks::rows::Rows;
use crate::machine::{Change, Database, Kv, Written, get_redb, get_sqlite};
use crate::{Failure, group_node};

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Flags {
    #[arg(long)]
    pub(crate) id: u64,
    #[arg(long)]
    pub(crate) raft_addr: String,
    #[arg(long)]
    advertise_addr: String,
    #[arg(long)]
    http_addr: String,
    #[arg(long)]
    config: PathBuf,
    #[arg(long)]
    pub(crate) data_dir: PathBuf,
    #[arg(long)]
    pub(crate) peer: Vec<String>,
    #[arg(long, default_value = "1h")]
    compare_every: String,
    #[arg(long)]
    shared_runtime: bool,
    #[arg(long)]
    pub(crate) groups: bool,
    /// Serves the table of `full-disks` instead of the map. It ignores `--compare-every`, because
    /// each comparison reads the whole table.
    #[arg(long)]
    rows: bool,
    /// Runs this release of the program of `deploys` instead.
    #[arg(long)]
    seats: Option<Release>,
    #[arg(long)]
    forget_if: bool,
    #[arg(long, default_value = "default")]
    zone: String,
    #[arg(long, default_value_t = 300)]
    repair_after_seconds: u64,
    #[arg(long, default_value_t = 0)]
    program_version: u32,
    #[arg(long)]
    max_program_version: Option<u32>,
}

/// The reads of [`Kv`], whose transaction has another type in each database.
trait Map: Replicated<Command = (String, Change), Reply = Written> + Sized {
    /// Returns the value and the index of the state that was read, which is 0 for a stale read.
    fn get(
        handle: &Handle<Self>,
        key: String,
        stale: bool,
    ) -> impl Future<Output = Result<(Option<String>, Index)>> + Send;
}

impl Map for Sqlite<Kv> {
    async fn get(db: &Handle<Self>, key: String, stale: bool) -> Result<(Option<String>, Index)> {
        match stale {
            true => Ok((db.peek(move |tx| get_sqlite(tx, &key)).await?, 0)),
            false => db.read_indexed(move |tx| get_sqlite(tx, &key)).await,
        }
    }
}

impl Map for Redb<Kv> {
    async fn get(db: &Handle<Self>, key: String, stale: bool) -> Result<(Option<String>, Index)> {
        match stale {
            true => Ok((db.peek(move |tx| get_redb(tx, &key)).await?, 0)),
            false => db.read_indexed(move |tx| get_redb(tx, &key)).await,
        }
    }
}

/// Runs the node until SIGTERM.
///
/// # Errors
/// If it cannot start, or fails.
pub(crate) async fn run(flags: &Flags, database: Option<Database>) -> Result<(), Failure> {
    let config = Config {
        data_dir: Some(flags.data_dir.clone()),
        advertise_addr: Some(flags.advertise_addr.clone()),
        own_thread: !flags.shared_runtime,
        program_version: flags.program_version,
        max_program_version: flags.max_program_version,
        ..serde_json::from_slice(&std::fs::read(&flags.config)?)?
    };
    let lines = slog_term::FullFormat::new(slog_term::PlainSyncDecorator::new(std::io::stderr()));
    let logger = Logger::root(lines.build().filter_level(slog::Level::Info).fuse(), o!());
    if let Some(release) = flags.seats {
        let build = Build { release, forgets_if: flags.forget_if };
        return run_node(flags, build, database, logger, config).await;
    }
    let checks: Checks = serde_json::from_value(json!({ "compare_every": flags.compare_every }))?;
    let listen = flags.raft_addr.as_str();
    match database {
        Some(database) if flags.rows && flags.groups => {
            let mut node = Groups::new(listen, logger, config)?.max_open_databases(BUSY_GROUPS);
            let routes = match database {
                Database::Sqlite => calls::in_groups(node.sqlite("rows", |_| Rows)),
                Database::Redb => calls::in_groups(node.redb("rows", |_| Rows)),
            };
            serve(flags, routes, node.mailbox(), node.start(flags.id, flags.peer.clone())).await
        }
        Some(Database::Sqlite) if flags.rows => {
            serve_rows(flags, Raft::sqlite(listen, Rows, logger, config)?).await
        }
        Some(Database::Redb) if flags.rows => {
            serve_rows(flags, Raft::redb(listen, Rows, logger, config)?).await
        }
        Some(Database::Sqlite) => {
            serve_map(flags, checks, Raft::sqlite(listen, Kv, logger, config)?).await
        }
        Some(Database::Redb) => {
            serve_map(flags, checks, Raft::redb(listen, Kv, logger, config)?).await
        }
        None if flags.groups => {
            let node = Groups::new(listen, logger, config)?.with_checks(checks).zone(&flags.zone);
            let mut node = node.repair_after(Duration::from_secs(flags.repair_after_seconds));
            let (routes, mailbox) = (group_node::routes(&mut node), node.mailbox());
            serve(flags, routes, mailbox, node.start(flags.id, flags.peer.clone())).await
        }
        None => Err("give --state sqlite, --state redb or --groups".into()),
    }
}

async fn serve_map<M: Map>(
    flags: &Flags,
    checks: Checks,
    (raft, handle): (Raft<impl Store>, Handle<M>),
) -> Result<(), Failure> {
    let mailbox = handle.mailbox().clone();
    let routes = Router::new()
        .route("/kv/{key}", get(read::<M>).put(write::<M>).post(write::<M>).delete(write::<M>))
        .with_state(handle);
    serve(flags, routes, mailbox, raft.with_checks(checks).start(flags.id, flags.peer.clone()))
        .await
}

async fn serve_rows(
    flags: &Flags,
    (raft, handle): (Raft<impl Store>, Handle<impl calls::Table>),
) -> Result<(), Failure> {
    let mailbox = handle.mailbox().clone();
    serve(flags, calls::alone(handle), mailbox, raft.start(flags.id, flags.peer.clone())).await
}

pub(crate) async fn serve(
    flags: &Flags,
    routes: Router,
    mailbox: Mailbox,
    node: impl Future<Output = Result<()>> + Send + 'static,
) -> Result<(), Failure> {
    let mut terminate = signal(SignalKind::terminate())?;
    let admin = Router::new().route("/status", get(status)).route("/compare", post(compare));
    let backups = raftline::service::backup_routes(mailbox.clone());
    let routes = routes.merge(admin.with_state(mailbox.clone())).merge(backups);
    let listener = tokio::net::TcpListener::bind(&flags.http_addr).await?;
    tokio::spawn(axum::serve(listener, routes).into_future());
    let mut running = tokio::spawn(node);
    tokio::select! {
        ended = &mut running => return Ok(ended??),
        _ = terminate.recv() => mailbox.shutdown().await?,
    }
    Ok(running.await??)
}

async fn write<M: Map>(
    State(handle): State<Handle<M>>,
    method: Method,
    Path(key): Path<String>,
    Query(flags): Query<HashMap<String, String>>,
    headers: HeaderMap,
    value: String,
) -> Result<Response> {
    let change = change_of(method, &flags, value);
    Ok(write_response(match headers.get("idempotency-key") {
        Some(once) => handle.propose_once(once, (key, change)).await?,
        None => handle.propose((key, change)).await?,
    }))
}

pub(crate) fn change_of(method: Method, flags: &HashMap<String, String>, value: String) -> Change {
    match method {
        Method::DELETE => Change::Delete,
        Method::POST => Change::Append(value),
        _ if flags.is_empty() => Change::Put(value),
        _ => Change::CompareAndSet { expected: flags.get("if").cloned(), value },
    }
}

pub(crate) fn write_response(Written { index, existed, changed }: Written) -> Response {
    let headers = [(OUTCOME, "applied".to_owned()), (INDEX, index.to_string())];
    (headers, Json(json!({ "existed": existed, "changed": changed }))).into_response()
}

async fn read<M: Map>(
    State(handle): State<Handle<M>>,
    Path(key): Path<String>,
    Query(flags): Query<HashMap<String, String>>,
) -> Result<Response> {
    Ok(read_response(M::get(&handle, key, flags.contains_key("stale")).await?))
}

pub(crate) fn read_response((value, index): (Option<String>, Index)) -> Response {
    let code = if value.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND };
    (code, [(INDEX, index.to_string())], value.unwrap_or_default()).into_response()
}

async fn status(State(mailbox): State<Mailbox>) -> Result<Response> {
    Ok(Json(mailbox.status().await?).into_response())
}

async fn compare(State(mailbox): State<Mailbox>) -> Result<Response> {
    Ok(Json(mailbox.with_timeout(TIMEOUT).compare().await?).into_response())
}
