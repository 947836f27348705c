//! The header `Idempotency-Key`: a repeated write with the same key changes nothing, and gets the
//! same response. So a client may retry after any error, on any node.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use raftline::{Answer, Mailbox, Result};

/// The value of the header, if present.
pub(crate) struct Key(pub(crate) Option<Vec<u8>>);

impl<S: Sync> FromRequestParts<S> for Key {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.headers.get("idempotency-key").map(|key| key.as_bytes().to_vec())))
    }
}

/// Proposes a command. With a key, it is applied at most once.
pub(crate) async fn propose(mailbox: &Mailbox, key: Key, command: Vec<u8>) -> Result<Answer> {
    match key.0 {
        Some(key) => mailbox.propose_once(key, command).await,
        None => mailbox.propose_indexed(command).await,
    }
}
