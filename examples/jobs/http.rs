//! The HTTP API of a node.
//!
//! ```text
//! POST /jobs                        the body is the text of a new job
//! POST /jobs/take?seconds=30        leases the next job; null if there is none
//! POST /jobs/finish?id=7&lease=1    the job is done; 422 if another worker has taken it meanwhile
//! GET  /jobs?above=0                the first 100 jobs above this id
//! ```
//!
//! A request with the header `Idempotency-Key` is applied only once. Jobs are returned as JSON.
//! The routes for members, backups and metrics are those of the kv example.

use axum::extract::{Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use raftline::Mailbox;
use serde::Deserialize;
use tokio::net::TcpListener;

use crate::common::answers::{Answer, Failed};
use crate::common::client::OUTCOME;
use crate::common::key::{Key, propose};
use crate::common::{backup, members, metrics};
use crate::queue::Command;
use crate::upgrade;

/// Serves until `stop` resolves.
pub(crate) async fn serve(
    listener: TcpListener,
    mailbox: Mailbox,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let upgrading = tokio::spawn(upgrade::when_possible(mailbox.clone()));
    let app = Router::new()
        .route_service("/", members::page(mailbox.clone()))
        .route("/jobs", get(list).post(enqueue))
        .route("/jobs/take", post(take))
        .route("/jobs/finish", post(finish))
        .route("/status", get(status))
        .merge(members::routes())
        .merge(backup::routes())
        .route("/metrics", get(metrics::render))
        .with_state(mailbox);
    let served = axum::serve(listener, app).with_graceful_shutdown(stop).await;
    upgrading.abort();
    served
}

const JSON: (axum::http::HeaderName, &str) = (CONTENT_TYPE, "application/json");

async fn run(mailbox: &Mailbox, key: Key, command: Command) -> Answer<Response> {
    upgrade::before_command(mailbox).await?;
    let command = serde_json::to_vec(&command).map_err(|e| Failed::Bad(e.to_string()))?;
    let answer = propose(mailbox, key, command).await?;
    Ok(([JSON], [(OUTCOME, "applied")], answer.data).into_response())
}

async fn enqueue(State(mailbox): State<Mailbox>, key: Key, text: String) -> Answer<Response> {
    run(&mailbox, key, Command::Enqueue { text }).await
}

#[derive(Debug, Deserialize)]
struct Take {
    seconds: u64,
}

async fn take(
    State(mailbox): State<Mailbox>,
    key: Key,
    Query(asked): Query<Take>,
) -> Answer<Response> {
    run(&mailbox, key, Command::Take { seconds: asked.seconds }).await
}

#[derive(Debug, Deserialize)]
struct Finish {
    id: u64,
    lease: u64,
}

async fn finish(
    State(mailbox): State<Mailbox>,
    key: Key,
    Query(asked): Query<Finish>,
) -> Answer<Response> {
    run(&mailbox, key, Command::Finish { id: asked.id, lease: asked.lease }).await
}

#[derive(Debug, Deserialize)]
struct List {
    #[serde(default)]
    above: u64,
}

async fn list(State(mailbox): State<Mailbox>, Query(asked): Query<List>) -> Answer<Response> {
    let jobs = mailbox.query(asked.above.to_string().into_bytes()).await?;
    Ok(([JSON], jobs).into_response())
}

async fn status(State(mailbox): State<Mailbox>) -> Answer<Response> {
    Ok(Json(mailbox.status().await?).into_response())
}
