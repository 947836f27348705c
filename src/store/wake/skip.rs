//! Identifies a wake that has panicked, so that an operator can skip it (R35).

use std::time::SystemTime;

use super::rounded_up;
use crate::types::Index;
use crate::types::digest::mix;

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
