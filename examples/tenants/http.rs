//! The HTTP API of a node. Every node serves every tenant, with or without a replica of its group.
//!
//! ```text
//! POST   /tenants/NAME/METER?add=5   returns the new total; creates the tenant if it is new
//! GET    /tenants/NAME               the totals of its meters; 404 if there is no such tenant
//! DELETE /tenants/NAME               deletes the tenant with all its data
//! GET    /tenants                    the names of all tenants
//! GET    /stats                      the replicas on this node, and how many are awake
//! ```
//!
//! A `POST` with the header `Idempotency-Key` is applied only once. Responses are JSON. The routes
//! for the status, members and metrics are those of the kv example.

use axum::extract::{Path, Query, State};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use axum::{Json, Router};
use raftline::groups::{Kind, Stats};
use raftline::service::IdempotencyKey;
use raftline::{Error, Mailbox, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::client::OUTCOME;
use crate::common::members;
use crate::usage::{Add, Usage};

type Tenants = Kind<Usage>;

pub(crate) fn routes(tenants: Tenants, stats: Stats, mailbox: Mailbox) -> Router {
    Router::new()
        .route("/tenants", get(list))
        .route("/tenants/{name}", get(read).delete(delete))
        .route("/tenants/{name}/{meter}", post(add))
        .with_state(tenants)
        .route("/stats", get(counts).with_state(stats))
        .merge(members::views(mailbox))
}

#[derive(Debug, Deserialize)]
struct Amount {
    add: u64,
}

async fn add(
    State(tenants): State<Tenants>,
    Path((name, meter)): Path<(String, String)>,
    Query(Amount { add: amount }): Query<Amount>,
    IdempotencyKey(key): IdempotencyKey,
) -> Result<impl IntoResponse> {
    // Opening a known group is a local look-up, so no handles are kept.
    let tenant = tenants.open(&name).await?;
    let total = match key {
        Some(key) => tenant.propose_once(key, Add { meter, amount }).await?,
        None => tenant.propose(Add { meter, amount }).await?,
    };
    let total = total.ok_or_else(|| Error::Invalid("the total would overflow: add less".into()))?;
    Ok(([(OUTCOME, "applied")], Json(total)))
}

async fn read(State(tenants): State<Tenants>, Path(name): Path<String>) -> Result<Json<Usage>> {
    // Unlike `open`, `get` creates nothing.
    let tenant = tenants.get(&name).await?.ok_or(Error::NoSuchGroup { name })?;
    Ok(Json(tenant.query(()).await?))
}

async fn delete(State(tenants): State<Tenants>, Path(name): Path<String>) -> Result<()> {
    tenants.delete(&name).await
}

async fn list(State(tenants): State<Tenants>) -> Result<Json<Vec<String>>> {
    Ok(Json(tenants.list().await?))
}

async fn counts(State(stats): State<Stats>) -> Json<Value> {
    let (replicas, awake, log_bytes) = (stats.replicas(), stats.awake(), stats.log_bytes());
    Json(json!({ "replicas": replicas, "awake": awake, "log_bytes": log_bytes }))
}
