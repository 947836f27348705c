//! Causes that are stored as the text of a rejection, so those texts must never change.
//!
//! A rejection is the only error of a Store with which the entry counts as applied. So a lost reply
//! is one in snapshots, in the feed and between nodes, and becomes `ReplyLost` on its way to the
//! caller.

use super::Error;

/// The rejection for a retried idempotency key whose cached reply was evicted.
pub(crate) const ANSWER_DROPPED: &str = "the command with this key was applied before, and its \
    answer is no longer known: read the state";

/// The rejection for a known key that comes with another command.
pub(crate) const KEY_REUSED: &str = "this idempotency key came before with another command, which \
    was applied. If that command was yours, read the state; otherwise use a new key";

/// The rejection for a known key that comes from another caller, or with another command of another
/// program. That may still be a retry, so the caller gets an unknown outcome.
pub(crate) const KEY_DISPUTED: &str = "this idempotency key came before from another client, or \
    with another command under another version of the program, and that command was applied. If it \
    was yours, read the state; otherwise use a new key";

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

/// Converts the rejections that stand for a lost or a withheld reply.
pub(crate) fn for_caller(error: Error) -> Error {
    match error {
        Error::Rejected(reason) if reason == ANSWER_DROPPED => Error::reply_lost(),
        Error::Rejected(reason) if reason == KEY_DISPUTED => Error::Unknown { reason },
        Error::Rejected(reason) if is_unencodable_reply(&reason) => Error::ReplyLost { reason },
        other => other,
    }
}
