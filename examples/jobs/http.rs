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

use axum::Router;
use axum::extract::{Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use raftline::service::{IdempotencyKey, backup_routes};
use raftline::{Error, Mailbox, Result};
use serde::Deserialize;

use crate::common::client::OUTCOME;
use crate::common::members;
use crate::queue::Command;
use crate::upgrade;

pub(crate) fn routes(mailbox: Mailbox) -> Router {
    Router::new()
        .route("/jobs", get(list).post(enqueue))
        .route("/jobs/take", post(take))
        .route("/jobs/finish", post(finish))
        .with_state(mailbox.clone())
        .merge(members::views(mailbox))
}

pub(crate) fn admin_routes(mailbox: Mailbox) -> Router {
    members::admin_routes(mailbox.clone()).merge(backup_routes(mailbox))
}

const JSON: (axum::http::HeaderName, &str) = (CONTENT_TYPE, "application/json");

async fn run(mailbox: &Mailbox, key: IdempotencyKey, command: Command) -> Result<Response> {
    upgrade::before_command(mailbox).await?;
    let command = serde_json::to_vec(&command).map_err(|e| Error::Invalid(e.to_string()))?;
    let answer = match key.0 {
        Some(key) => mailbox.propose_once(key, command).await?,
        None => mailbox.propose_indexed(command).await?,
    };
    Ok(([JSON], [(OUTCOME, "applied")], answer.data).into_response())
}

async fn enqueue(
    State(mailbox): State<Mailbox>,
    key: IdempotencyKey,
    text: String,
) -> Result<Response> {
    run(&mailbox, key, Command::Enqueue { text }).await
}

#[derive(Debug, Deserialize)]
struct Take {
    seconds: u64,
}

async fn take(
    State(mailbox): State<Mailbox>,
    key: IdempotencyKey,
    Query(asked): Query<Take>,
) -> Result<Response> {
    run(&mailbox, key, Command::Take { seconds: asked.seconds }).await
}

#[derive(Debug, Deserialize)]
struct Finish {
    id: u64,
    lease: u64,
}

async fn finish(
    State(mailbox): State<Mailbox>,
    key: IdempotencyKey,
    Query(asked): Query<Finish>,
) -> Result<Response> {
    run(&mailbox, key, Command::Finish { id: asked.id, lease: asked.lease }).await
}

#[derive(Debug, Deserialize)]
struct List {
    #[serde(default)]
    above: u64,
}

async fn list(State(mailbox): State<Mailbox>, Query(asked): Query<List>) -> Result<Response> {
    let jobs = mailbox.query(asked.above.to_string().into_bytes()).await?;
    Ok(([JSON], jobs).into_response())
}
