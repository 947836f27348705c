//! Paces the thread that fills the next segment file with zeros.
//!
//! A write of the log waits for whatever the disk is doing, so the thread works in small steps and
//! pauses between them. This never decides what is written or whether it is synced.
//!
//! The `Pool` calls `follow` as the log is written, and the filling thread calls `next_step`. Bytes
//! are *due* if they should be filled by now. For example, with segments of 16 MiB, nothing is due
//! while the log has used 8 MiB of its segment, half of the next file is due at 11 MiB, and all of
//! it at 14 MiB.
//!
//! Invariant: the thread pauses only while it is ahead of the log. When it is behind, or a caller
//! waits for the file, it takes its largest steps.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::{self, Thread};
use std::time::Duration;

/// The bytes per sync while the thread is ahead of the log.
const MIN_STEP: u64 = 256 << 10;
/// The most bytes per sync.
pub(super) const MAX_STEP: u64 = 1 << 20;
/// The pause between two steps. A few writes of the log fit into it, so that a command, which may
/// need several of them, rarely meets two steps.
pub(super) const PAUSE: Duration = Duration::from_millis(4);

/// The progress of one file, shared by the log and the thread that fills it.
#[derive(Debug)]
pub(super) struct Preallocation {
    /// The length that the file will have.
    size: u64,
    pause: Duration,
    filled: AtomicU64,
    /// How many bytes should be filled by now.
    due: AtomicU64,
}

impl Preallocation {
    pub(super) fn new(size: u64, pause: Duration) -> Self {
        Self { size, pause, filled: AtomicU64::new(0), due: AtomicU64::new(0) }
    }

    /// How many bytes of the file are written and synced.
    pub(super) fn filled(&self) -> u64 {
        self.filled.load(Relaxed)
    }

    /// Records that the log has used `used` of the `length` bytes of its segment. The file is
    /// begun at one half, and is due at seven eighths.
    pub(super) fn follow(&self, used: u64, length: u64, filler: &Thread) {
        let passed = used.saturating_sub(length / 2);
        // From one half to seven eighths of the segment.
        let window = (length / 8 * 3).max(1);
        let due = u128::from(self.size) * u128::from(passed) / u128::from(window);
        self.require(u64::try_from(due).unwrap_or(u64::MAX), filler);
    }

    /// Makes the whole file due.
    pub(super) fn hurry(&self, filler: &Thread) {
        self.require(u64::MAX, filler);
    }

    fn require(&self, due: u64, filler: &Thread) {
        self.due.fetch_max(due, Relaxed);
        if due > self.filled() {
            filler.unpark();
        }
    }

    /// Pauses if `filled` bytes are enough for now, and returns the size of the next step.
    pub(super) fn next_step(&self, filled: u64) -> u64 {
        self.filled.store(filled, Relaxed);
        let behind = || self.due.load(Relaxed).saturating_sub(filled);
        if filled > 0 && behind() == 0 {
            thread::park_timeout(self.pause);
        }
        // The backlog, rounded down to whole small steps. It is read anew, after the pause.
        (behind() / MIN_STEP * MIN_STEP).clamp(MIN_STEP, MAX_STEP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_grow_when_the_log_gets_ahead() {
        const KIB: u64 = 1 << 10;
        let step = |used: u64, filled: u64| {
            let preallocation = Preallocation::new(16384 * KIB, Duration::ZERO);
            preallocation.follow(used * KIB, 16384 * KIB, &thread::current());
            preallocation.next_step(filled * KIB) / KIB
        };
        assert_eq!([step(8192, 0), step(8192, 256)], [256, 256]);
        assert_eq!([8192, 7680, 0].map(|filled| step(11264, filled)), [256, 512, 1024]);
        assert_eq!(step(14336, 15360), 1024);
    }
}
