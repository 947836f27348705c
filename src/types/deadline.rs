//! The time at which a caller gives up, in a form that the consensus core can compare.

use std::time::Duration;

/// An uptime of this node, in milliseconds. It means nothing on another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadline(u64);

impl Deadline {
    /// For a command that no caller waits for, or that was forwarded without its deadline.
    pub(crate) const UNKNOWN: Self = Self(u64::MAX);

    pub(crate) fn after(uptime: Duration, timeout: Duration) -> Self {
        u64::try_from(uptime.saturating_add(timeout).as_millis()).map_or(Self::UNKNOWN, Self)
    }

    /// The time that is left at this uptime. None if the deadline is unknown.
    pub(crate) fn left(self, uptime: Duration) -> Option<Duration> {
        (self != Self::UNKNOWN).then(|| Duration::from_millis(self.0).saturating_sub(uptime))
    }

    /// Whether the deadline is known, and has passed.
    pub(crate) fn has_passed(self, uptime: Duration) -> bool {
        self.left(uptime).is_some_and(|left| left.is_zero())
    }

    /// Whether the deadline is known, and has not passed.
    pub(crate) fn is_ahead(self, uptime: Duration) -> bool {
        self.left(uptime).is_some_and(|left| !left.is_zero())
    }
}
