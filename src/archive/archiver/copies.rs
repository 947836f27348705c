//! Tells an archiver from that of a copy of its cluster, which has the same folder.
//!
//! A copy that reaches its original stops (R56). Any other one elects a leader in a higher term,
//! which readers follow.

use crate::error::{Error, Result};
use crate::types::Term;

/// The error of an archiver that finds the ledger of a later term although it still leads.
pub(super) fn taken_over(term: Term) -> Error {
    let reason = format!(
        "a copy of this cluster has started with the same archive, and has taken over its history \
         in term {term}. Give this cluster another destination; or stop the copy, and restart this \
         leader until its term is higher"
    );
    Error::NotReady { reason }
}

/// Fails unless the leader of `term` may continue a history that was last `written` in that term.
/// `begun` is the last term in which this node has written.
pub(super) fn check_succession(written: Term, term: Term, begun: Term) -> Result<()> {
    if written < term || written == begun {
        return Ok(());
    }
    if begun == term {
        return Err(taken_over(written));
    }
    let reason = format!(
        "the archive is ahead of this cluster, in term {written}. Its data directories are older \
         copies, or a copy of them has written there: give it another destination"
    );
    Err(Error::NotReady { reason })
}
