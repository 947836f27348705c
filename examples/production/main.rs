//! The replicated counter of `docs/production.md`. Its image and its Kubernetes manifest are beside
//! this file.

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::map_request;
use axum::routing::{get, post};
use axum::{Json, Router};
use raftline::service::{self, Flags, IdempotencyKey, Service};
use raftline::{BoxError, Context, Handle, Result, StateMachine};
use serde::{Deserialize, Serialize};

/// Raise it whenever you change `apply` or its types.
const PROGRAM_VERSION: u32 = 1;

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, step: u64, _: &Context) -> u64 {
        self.0 = self.0.saturating_add(step);
        self.0
    }
}

async fn add(
    State(counter): State<Handle<Counter>>,
    Path(step): Path<u64>,
    IdempotencyKey(key): IdempotencyKey,
) -> Result<Json<u64>> {
    Ok(Json(match key {
        Some(key) => counter.propose_once(key, step).await?,
        None => counter.propose(step).await?,
    }))
}

async fn total(State(counter): State<Handle<Counter>>) -> Result<Json<u64>> {
    Ok(Json(counter.read(|state| state.0).await?))
}

/// The routes have no login, so a page of another site must not reach them through a browser.
async fn same_site(request: Request) -> Result<Request, StatusCode> {
    let site = request.headers().get("sec-fetch-site");
    let is_foreign = site.is_some_and(|site| site != "same-origin" && site != "none");
    if is_foreign { Err(StatusCode::FORBIDDEN) } else { Ok(request) }
}

async fn run() -> Result<(), BoxError> {
    let mut settings = Flags::from_args().settings()?;
    settings.config.program_version = PROGRAM_VERSION;
    let service = Service::new(settings)?;
    let (node, counter) = service.typed(Counter::default)?;
    let api = Router::new().route("/add/{step}", post(add)).route("/total", get(total));
    service.run(node, api.layer(map_request(same_site)).with_state(counter)).await
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    service::exit_code(run().await)
}
