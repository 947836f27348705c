//! The routes that every service has, and errors as HTTP responses.

mod backup;

use std::convert::Infallible;

use axum::extract::{FromRequestParts, RawQuery, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::json;

use super::prometheus;
use crate::admin::status_page::StatusPage;
use crate::error::{Error, Outcome, Result};
use crate::mailbox::Mailbox;
use crate::status::public::without_reason;
use crate::status::{Audience, Cause, Level, Status};
pub use backup::backup_routes;

/// The header that reports whether a request took effect: `applied`, `not-applied` or `unknown`.
pub const OUTCOME_HEADER: &str = "x-raft-outcome";

/// The routes for monitors and operators. They change nothing, and have no authentication. So
/// they leave out the texts of the program's errors and panics, which `raftctl status` shows.
///
/// | `GET` | response |
/// | --- | --- |
/// | `/health` | [`Mailbox::health`] as text, or with `?json` as JSON; 503 if it is unavailable |
/// | `/ready` | for a load balancer: 503 with the reason while this node cannot serve, or is about to stop |
/// | `/metrics` | for Prometheus; it needs [`install_metrics`](super::install_metrics) |
/// | `/status` | [`Status`] as JSON |
/// | `/raft` | the [`StatusPage`] |
pub fn routes(mailbox: Mailbox) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .route("/status", get(status))
        .route_service("/raft", StatusPage::new(mailbox.clone()))
        .with_state(mailbox)
}

async fn health(State(mailbox): State<Mailbox>, RawQuery(query): RawQuery) -> Result<Response> {
    // This fails if the node no longer answers.
    let (_, health) = mailbox.replica.public(mailbox.status().await?, Audience::Program);
    let is_available = health.level != Level::Unavailable;
    let code = if is_available { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    if query.unwrap_or_default().split('&').any(|part| part == "json") {
        return Ok((code, Json(health)).into_response());
    }
    Ok((code, format!("{health}\n")).into_response())
}

async fn ready(State(mailbox): State<Mailbox>) -> (StatusCode, String) {
    match mailbox.ready() {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        // This reason may quote the error of a Store.
        Err(Error::NotReady { cause: Some(Cause::RestoreUnfinished), reason, .. }) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", without_reason(&reason)))
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")),
    }
}

async fn metrics() -> Result<String, (StatusCode, &'static str)> {
    let reason = "the program has a recorder of its own, or has not called install_metrics\n";
    prometheus::render().ok_or((StatusCode::NOT_FOUND, reason))
}

async fn status(State(mailbox): State<Mailbox>) -> Result<Json<Status>> {
    let (status, _) = mailbox.replica.public(mailbox.status().await?, Audience::Program);
    Ok(Json(status))
}

/// A response with the code of [`Error::http_status`], the header [`OUTCOME_HEADER`], and a JSON
/// object with `error`, `outcome`, `retryable` and `leader`.
impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let outcome = match self.outcome() {
            Outcome::Applied => "applied",
            Outcome::NotApplied => "not-applied",
            Outcome::Unknown => "unknown",
        };

        // Unlike a caller in the process, an HTTP client can retry on another node.
        let is_leaving = matches!(self, Self::ShuttingDown | Self::Removed { .. });
        let body = json!({
            "error": self.to_string(),
            "outcome": outcome,
            "retryable": self.is_retryable() || is_leaving,
            "leader": self.leader().map(|leader| json!({ "id": leader.id, "addr": leader.addr })),
        });
        let code = StatusCode::from_u16(self.http_status());
        let code = code.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (code, [(OUTCOME_HEADER, outcome)], Json(body)).into_response()
    }
}

/// Extracts the header `Idempotency-Key`, if present. Pass it to `propose_once`, so that a client
/// may retry after any error, on any node. If clients do not trust each other, prefix it with the
/// caller's name.
#[derive(Clone, Debug)]
pub struct IdempotencyKey(pub Option<Vec<u8>>);

impl<S: Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.headers.get("idempotency-key").map(|key| key.as_bytes().to_vec())))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_response_to_an_error_has_its_outcome() {
        for (error, code, outcome, retryable) in [
            (Error::ShuttingDown, 503, "not-applied", true),
            (Error::unknown("no answer"), 504, "unknown", false),
            (Error::reply_lost(), 500, "applied", false),
        ] {
            let response = error.into_response();
            assert_eq!(response.status().as_u16(), code);
            assert_eq!(response.headers()[OUTCOME_HEADER], outcome);
            let body = axum::body::to_bytes(response.into_body(), 4096).await.unwrap();
            let body: serde_json::Value = serde_json::from_slice(&body).unwrap();
            assert_eq!(body["outcome"], outcome);
            assert_eq!(body["retryable"], retryable);
        }
    }
}
