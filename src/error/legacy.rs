//! A cause that is stored as the text of a rejection, so that text must never change.

use super::Error;

/// The rejection for a retried idempotency key whose cached reply was evicted. It is sent as a
/// rejection, because that is the only error of a Store with which the entry counts as applied.
pub(crate) const ANSWER_DROPPED: &str = "the command with this key was applied before, and its \
    answer is no longer known: read the state";

/// For a proposal with an idempotency key: converts the rejection [`ANSWER_DROPPED`] to
/// `ReplyLost`.
pub(crate) fn keyed_error(error: Error) -> Error {
    match error {
        Error::Rejected(reason) if reason == ANSWER_DROPPED => Error::ReplyLost,
        other => other,
    }
}
