//! The errors of handlers that also refuse requests themselves.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};

use super::client::OUTCOME;

pub(crate) type Answer<T> = Result<T, Failed>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failed {
    #[error(transparent)]
    Raft(#[from] raftline::Error),
    /// An invalid request. The text explains how to correct it.
    #[error("{0}")]
    Bad(String),
}

impl IntoResponse for Failed {
    fn into_response(self) -> Response {
        let reason = match self {
            Self::Raft(error) => return error.into_response(),
            Self::Bad(reason) => reason,
        };
        let outcome = "not-applied";
        let body = serde_json::json!({ "error": reason, "outcome": outcome, "retryable": false });
        (StatusCode::BAD_REQUEST, [(OUTCOME, outcome)], Json(body)).into_response()
    }
}
