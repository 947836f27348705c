//! Timeouts that tolerate a busy machine.

use std::time::{Duration, Instant};

/// The most time that one poll counts towards the timeout. A longer gap means that the machine
/// stalled, which stalled the nodes too.
const LOOK: Duration = Duration::from_secs(1);

/// A timeout that discounts stalls of this process. It only distinguishes "late" from "never", so
/// limits are many times what a healthy cluster needs. Actual durations are reported, but time
/// bounds are checked in the simulator, whose clock does not depend on the machine.
#[derive(Debug)]
pub(crate) struct Patience {
    limit: Duration,
    spent: Duration,
    last: Instant,
}

impl Patience {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, spent: Duration::ZERO, last: Instant::now() }
    }

    /// Whether the timeout has expired. Call this at every poll.
    pub(crate) fn is_over(&mut self) -> bool {
        let now = Instant::now();
        self.spent += now.saturating_duration_since(self.last).min(LOOK);
        self.last = now;
        self.spent > self.limit
    }

    /// Restarts the timeout after progress.
    pub(crate) fn renew(&mut self) {
        *self = Self::new(self.limit);
    }
}
