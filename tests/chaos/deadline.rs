//! Timeouts that tolerate a busy machine.

use std::fmt::Display;
use std::time::{Duration, Instant};

use crate::Failure;

/// The most time that one poll counts towards the timeout. A longer gap means that the machine
/// stalled, which stalled the nodes too.
const MAX_STEP: Duration = Duration::from_secs(1);

/// A timeout that discounts stalls of this process. It only distinguishes "late" from "never", so
/// limits are many times what a healthy cluster needs. Actual durations are reported, but time
/// bounds are checked in the simulator, whose clock does not depend on the machine.
#[derive(Debug)]
pub(crate) struct Deadline {
    limit: Duration,
    spent: Duration,
    last: Instant,
}

impl Deadline {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, spent: Duration::ZERO, last: Instant::now() }
    }

    /// Whether the timeout has expired. Call this at every poll.
    pub(crate) fn is_over(&mut self) -> bool {
        let now = Instant::now();
        self.spent += now.saturating_duration_since(self.last).min(MAX_STEP);
        self.last = now;
        self.spent > self.limit
    }

    /// Call this at every poll, or [`Self::is_over`].
    ///
    /// # Errors
    /// With this message, if the timeout has expired.
    pub(crate) fn check(&mut self, message: impl Display) -> Result<(), Failure> {
        if self.is_over() { Err(message.to_string().into()) } else { Ok(()) }
    }

    /// Restarts the timeout after progress.
    pub(crate) fn renew(&mut self) {
        *self = Self::new(self.limit);
    }
}
