//! Converts errors to HTTP responses, with a status code and whether the request took effect.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use raftline::{Error, Outcome};
use serde_json::json;

use super::client::OUTCOME;

/// The error of a handler.
pub enum Failed {
    /// An error of the library.
    Raft(Error),
    /// An invalid request. The text explains how to correct it.
    Bad(String),
}

impl From<Error> for Failed {
    fn from(e: Error) -> Self {
        Self::Raft(e)
    }
}

impl IntoResponse for Failed {
    fn into_response(self) -> Response {
        let e = match self {
            Self::Raft(e) => e,
            Self::Bad(reason) => {
                let outcome = outcome_name(Outcome::NotApplied);
                let body = json!({ "error": reason, "outcome": outcome, "retryable": false });
                return (StatusCode::BAD_REQUEST, [(OUTCOME, outcome)], Json(body)).into_response();
            }
        };
        let outcome = outcome_name(e.outcome());
        let body = json!({
            "error": e.to_string(),
            "outcome": outcome,
            // If this node is stopping or was removed, clients can retry on another.
            "retryable": e.is_retryable() || matches!(e, Error::ShuttingDown | Error::Removed { .. }),
            "leader": e.leader().map(|l| json!({ "id": l.id, "addr": l.addr })),
        });
        (status_of(&e), [(OUTCOME, outcome)], Json(body)).into_response()
    }
}

fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Applied => "applied",
        Outcome::NotApplied => "not-applied",
        Outcome::Unknown => "unknown",
    }
}

fn status_of(e: &Error) -> StatusCode {
    StatusCode::from_u16(e.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// The result of a handler.
pub type Answer<T> = Result<T, Failed>;
