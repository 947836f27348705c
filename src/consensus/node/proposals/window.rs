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
//!
//! The round trip grows when a near voter stops. So two *light* commits in a row, with few bytes
//! ahead of them or behind them, replace all earlier times. One alone may have met a pause.

use std::time::Duration;

use super::factors::{COMMIT_SHARE, LEAST_WINDOW, LIGHT_COMMIT};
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
    /// The shortest time of a commit below the least window, since the last light commit but one.
    quickest: Option<f64>,
    /// The same since the last light commit.
    quickest_lately: Option<f64>,
    /// `appended` at the last light commit. The entries before it may have met the same pause.
    after_light: u64,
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
            // The bytes behind an entry count too, because they may have shared its message.
            let bytes_around = entry.ahead.max(self.used(Some(entry)));
            if bytes_around < LIGHT_COMMIT && entry.start >= self.after_light {
                self.after_light = self.appended;
                self.quickest = self.quickest_lately.take();
            }
            for quickest in [&mut self.quickest, &mut self.quickest_lately] {
                *quickest = Some(quickest.map_or(took, |quickest| quickest.min(took)));
            }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits entries of these sizes together, after this many milliseconds.
    fn commit(window: &mut Window, sizes: &[u64], millis: u64) {
        let mut entries = Vec::new();
        for size in sizes {
            entries.push(window.on_appended(*size, entries.first().copied()));
        }
        for entry in entries {
            window.on_committed(entry, Duration::from_millis(millis));
        }
    }

    /// The speed that a megabyte in 502 ms shows, after a round trip of 2 ms and these commits.
    fn speed_after(commits: &[(&[u64], u64)]) -> f64 {
        let mut window = Window::default();
        commit(&mut window, &[100], 2);
        for (sizes, millis) in commits {
            commit(&mut window, sizes, *millis);
        }
        commit(&mut window, &[1_000_000], 502);
        window.speed.round()
    }

    #[test]
    fn r69_the_time_of_many_bytes_is_not_taken_for_the_round_trip() {
        assert_eq!(speed_after(&[(&[900_000], 452), (&[900_000], 452)]), 2e6);
        assert_eq!(speed_after(&[(&[100, 100, 900_000], 452)]), 2e6);
    }

    #[test]
    fn r69_only_a_second_slow_commit_shows_a_longer_round_trip() {
        assert_eq!(speed_after(&[(&[100], 402)]), 2e6);
        assert_eq!(speed_after(&[(&[100, 100], 402)]), 2e6);
        assert_eq!(speed_after(&[(&[100], 402), (&[100], 402)]), 10e6);
        assert_eq!(speed_after(&[(&[100], 402), (&[100], 402), (&[100], 2)]), 2e6);
    }
}
