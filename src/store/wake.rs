//! What a typed layer reports besides its replies: its deadline, its wakes, and the repeats of a
//! key (R38).
//!
//! A *wake* is the call of a typed state's `wake` before an entry whose agreed time has reached its
//! deadline. A *repeat* is a command that is answered from its idempotency key.
//!
//! A *typed layer* is one of the library's own Stores, which run a typed state in memory or in a
//! database. The apply task calls `deadline`, and the change feed reads the `Journal`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::SystemTime;

use super::token::Token;
use super::{Context, Store, panic_text};
use crate::base::text::one_line;
use crate::error::{Error, Result};
use crate::types::Index;
use crate::types::digest::mix;

/// The wakes and the repeats in the last batch. The calls of a split entry count as one batch.
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "it is a part of `Internals`")]
pub struct Journal {
    /// The last entry of which the Store has been given a command.
    #[cfg_attr(not(feature = "typed"), expect(dead_code, reason = "only typed layers wake"))]
    pub(crate) entry: Index,
    /// The wakes that have replied, in order, each with its encoded reply or why that is lost.
    pub(crate) wakes: Vec<(Context, Result<Vec<u8>, String>)>,
    /// The commands that were answered by their idempotency key and not applied, in order.
    pub(crate) repeats: Vec<Token>,
}

impl Journal {
    pub(crate) const NONE: &Self = &Self { entry: 0, wakes: Vec::new(), repeats: Vec::new() };
}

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

/// A panic in the wake before this entry, which an operator may skip (R35).
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
#[cfg_attr(not(feature = "typed"), allow(dead_code, reason = "only typed layers wake"))]
pub(crate) struct WakePanicked {
    pub(crate) index: Index,
    pub(crate) reason: String,
}

/// Identifies a wake by its deadline and the agreed version of the program, as an idempotency key
/// identifies a command. If an operator skips a wake, later wakes with the same fingerprint are
/// skipped too, so the skip lasts until one of the two values changes. The result is never 0, which
/// stands for no skipped wake. Snapshots hold it.
pub(crate) fn fingerprint(deadline: SystemTime, program: u32) -> u32 {
    ((mix(mix(0, rounded_up(deadline)), program.into()) >> 32) as u32).max(1)
}

/// The time in milliseconds since 1970, rounded up.
fn rounded_up(time: SystemTime) -> u64 {
    let nanos = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos();
    u64::try_from(nanos.div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
