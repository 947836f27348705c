//! Translates the causes that earlier releases send only as text.
//!
//! Those releases also match these texts in what they receive, so the texts must never change.

use super::Error;

/// The rejection for a retried idempotency key whose cached reply was evicted. It is sent as a
/// rejection, because that is the only error of a Store with which the entry counts as applied.
pub(crate) const ANSWER_DROPPED: &str = "the command with this key was applied before, and its \
    answer is no longer known: read the state";

/// The start of the error with which a member refuses a backup that it has no disk space for.
pub(crate) const NO_SPACE_FOR_BACKUP: &str = "its disk lacks room for twice the backup";

/// For a proposal with an idempotency key: converts the rejection [`ANSWER_DROPPED`] to
/// `ReplyLost`.
pub(crate) fn keyed_error(error: Error) -> Error {
    match error {
        Error::Rejected(reason) if reason == ANSWER_DROPPED => Error::ReplyLost,
        other => other,
    }
}

/// Whether a member refused a backup for lack of space. Release 0.2 does not set `Refused::disk`.
pub(crate) fn is_no_space(refused: &crate::base::pb::Refused) -> bool {
    refused.disk.is_some() || refused.message.starts_with(NO_SPACE_FOR_BACKUP)
}
