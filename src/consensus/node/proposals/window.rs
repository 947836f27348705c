//! Limits the bytes that wait for their commit to what the network and the disks can commit in time
//! (R69).
//!
//! A commit shows a speed: the bytes that were uncommitted up to the end of its entry, divided by the
//! time that it took. The *window* is what that speed commits within [`COMMIT_SHARE`] of the timeout.
//! If 2 MB took 0.5 s, it has 10 MB.
//!
//! A part of that time is the round trip and the sync, which more bytes do not prolong. So once a
//! commit fills the least window, the time of the quickest smaller one is subtracted. A distant quorum
//! on a wide link then gets a burst in two commits. Smaller commits would show only noise that way.

use std::time::Duration;

use super::factors::{COMMIT_SHARE, LEAST_WINDOW};
use super::pacing::share;
use crate::consensus::node::core::Core;

/// The resolution of the uptime, in seconds.
const SHORTEST_COMMIT: f64 = 1e-3;

/// The speed of the last commit.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The size of the commands that this node has appended since its start.
    appended: u64,
    /// In bytes per second.
    speed: f64,
    /// The time of that commit, in seconds.
    pub(super) took: f64,
    /// The shortest time of any commit below the least window.
    quickest: Option<f64>,
}

/// Where an entry stands among the bytes that this node has appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    start: u64,
    /// The uncommitted bytes up to its end, when it was appended.
    ahead: u64,
}

impl Window {
    /// An entry with commands of this size is appended. `oldest` is the first uncommitted entry.
    pub(super) fn on_appended(&mut self, bytes: u64, oldest: Option<Extent>) -> Extent {
        let extent = Extent { start: self.appended, ahead: self.used(oldest) + bytes };
        self.appended += bytes;
        extent
    }

    pub(super) fn on_committed(&mut self, entry: Extent, took: Duration) {
        let bytes = entry.ahead as f64;
        let took = took.as_secs_f64();
        let mut sending = took;
        if bytes < LEAST_WINDOW {
            self.quickest = Some(self.quickest.map_or(took, |quickest| quickest.min(took)));
        } else {
            sending -= self.quickest.unwrap_or(0.);
        }
        self.speed = bytes / sending.max(SHORTEST_COMMIT);
        self.took = took;
    }

    /// How many more bytes may be appended. It may be negative.
    pub(super) fn free(&self, core: &Core, oldest: Option<Extent>) -> f64 {
        self.size(core) - self.used(oldest) as f64
    }

    /// The time that a byte needs to be committed, in seconds.
    pub(super) fn per_byte(&self, core: &Core) -> f64 {
        share(core, COMMIT_SHARE) / self.size(core)
    }

    fn size(&self, core: &Core) -> f64 {
        (self.speed * share(core, COMMIT_SHARE)).max(LEAST_WINDOW)
    }

    fn used(&self, oldest: Option<Extent>) -> u64 {
        oldest.map_or(0, |oldest| self.appended - oldest.start)
    }
}
