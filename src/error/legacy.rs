//! Causes that are stored as the text of a rejection, so those texts must never change.
//!
//! A rejection is the only error of a Store with which the entry counts as applied. So a lost reply
//! is one in snapshots, in the feed and between nodes, and becomes `ReplyLost` on its way to the
//! caller.

use super::Error;

/// The rejection for a retried idempotency key whose cached reply was evicted.
pub(crate) const ANSWER_DROPPED: &str = "the command with this key was applied before, and its \
    answer is no longer known: read the state";

/// The beginning of the rejection that takes the place of a reply that cannot be encoded.
const UNENCODABLE: &str = "the command was applied, and its reply cannot be encoded: ";

/// The text of the rejection that takes the place of a reply that cannot be encoded.
#[cfg(feature = "typed")]
pub(crate) fn unencodable_reply(reason: &str) -> String {
    format!("{UNENCODABLE}{reason}")
}

/// Whether the text of a rejection stands for a reply that cannot be encoded.
pub(crate) fn is_unencodable_reply(rejection: &str) -> bool {
    rejection.starts_with(UNENCODABLE)
}

/// Converts the rejections that stand for a lost reply to `ReplyLost`.
pub(crate) fn for_caller(error: Error) -> Error {
    match error {
        Error::Rejected(reason) if reason == ANSWER_DROPPED => Error::reply_lost(),
        Error::Rejected(reason) if is_unencodable_reply(&reason) => Error::ReplyLost { reason },
        other => other,
    }
}
