//! Asks a Store when it must be woken (R38).
//!
//! A *wake* is the call of a typed state's `wake` before an entry whose agreed time has reached its
//! deadline. Only the library's own Stores, which run a typed state, have a deadline.

pub(crate) mod skip;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::SystemTime;

use super::{Store, panic_text};
use crate::base::text::one_line;
use crate::error::{Error, Result};
use crate::types::Index;

/// The deadline of a Store that has applied the log up to `index`, in milliseconds since 1970. It
/// is rounded up, so that an agreed time that reaches it has reached the exact one.
///
/// # Errors
/// `StoreFailed`, which stops the node.
pub(crate) fn deadline(store: &dyn Store, index: Index) -> Result<Option<u64>> {
    let Some(typed) = store.internals() else { return Ok(None) };
    let reason = match catch_unwind(AssertUnwindSafe(|| typed.next_wake())) {
        Ok(Ok(deadline)) => return Ok(deadline.map(rounded_up)),
        Ok(Err(error)) => format!("next_wake failed: {error}"),
        Err(panic) => format!("next_wake panicked: {}", panic_text(&*panic)),
    };
    Err(Error::StoreFailed {
        index,
        reason: one_line(&reason),
        remedy: "Fix `next_wake` or its database, and restart",
    })
}

/// The time in milliseconds since 1970, rounded up.
fn rounded_up(time: SystemTime) -> u64 {
    let nanos = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos();
    u64::try_from(nanos.div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
