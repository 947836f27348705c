//! Estimates the free space of the log: polls it periodically, and subtracts queued bytes in
//! between.
//!
//! Queued bytes count as written, so that a fast leader never accepts more than fits while a write
//! is in progress. Writes of other programs are noticed at the next poll.
//!
//! Suppose a poll finds 200 MB free, and 30 MB are then queued. The estimate is 170 MB. If the next
//! poll finds 180 MB after 20 MB of them were written, the estimate stays at 170 MB. `LogQueue`
//! owns the `Gauge`, does the polls, and posts the estimates that the methods return to the node.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::base::system;
use crate::error::StorageError;
use crate::runtime::host::Host;
use crate::storage::log::{FreeSpace, LogStorage, MAX_WRITE_BYTES};

/// How often the free disk space is polled while the log is being written.
pub(super) const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The polling interval of an idle log. Other programs can fill the disk, and the node's health
/// must show that.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// Polls the free space of the log. Once a group has its state in a database, the log's files leave
/// `Config::disk_reserve` free for the databases.
pub(super) fn room(log: &mut dyn LogStorage, host: &Host) -> Result<Option<u64>, StorageError> {
    if host.has_databases.load(Ordering::Relaxed) {
        log.leave_free(host.config.disk_reserve);
    }
    log.room()
}

#[derive(Debug, Default)]
pub(super) struct Gauge {
    /// `Config::disk_reserve`; 0 disables polling.
    reserve: u64,
    polled_at: Option<Instant>,
    /// The free disk space at the last successful poll, in bytes. None: unknown.
    found: Option<u64>,
    /// Bytes queued for the log that the last measured free space (`found`) does not reflect yet.
    since: u64,
    /// The bytes of the write in progress, which the next poll will include.
    taken: u64,
    /// The estimate that the node was last given.
    reported: FreeSpace,
    /// Whether a Store writes to the log's disk, too. A Store has no preallocated space, so an
    /// idle log is then polled as often as a busy one.
    shared: bool,
    /// Whether the process had no free file descriptor at the last check.
    out_of_files: bool,
    /// In the simulator, the passing of real time makes no poll due. A task polls instead, by the
    /// simulated clock.
    is_simulated: bool,
}

impl Gauge {
    pub(super) fn new(reserve: u64, shared: bool) -> Self {
        Self { reserve, shared, is_simulated: system::is_simulated(), ..Self::default() }
    }

    /// Returns whether the process has just run out of file descriptors.
    pub(super) fn set_out_of_files(&mut self, out_of_files: bool) -> bool {
        let was_out_of_files = std::mem::replace(&mut self.out_of_files, out_of_files);
        out_of_files && !was_out_of_files
    }

    /// Whether the log has ever reported free space.
    pub(super) fn has_disk(&self) -> bool {
        self.found.is_some()
    }

    /// Subtracts newly queued bytes from the estimated free space. Returns the estimate if its
    /// level (normal, low or critical) differs from the last report.
    pub(super) fn queued(&mut self, bytes: u64) -> Option<FreeSpace> {
        self.since = self.since.saturating_add(bytes);
        let room = self.room()?;
        let level = |room: FreeSpace| (room.is_low(), room.is_critical());
        (level(self.reported) != level(room)).then(|| self.report(room))
    }

    /// Records that all queued bytes are being written.
    pub(super) fn taken(&mut self) {
        self.taken = self.since;
    }

    /// Whether to measure the free space of the log after the current write.
    pub(super) fn is_due(&self) -> bool {
        // Poll again after writing at most a quarter of the disk reserve, because other programs
        // may be filling the disk, too.
        let much = MAX_WRITE_BYTES.min(self.reserve / 4);
        let lately =
            |at: Instant| (self.is_simulated || at.elapsed() < BUSY_INTERVAL) && self.since < much;
        self.reserve > 0 && !self.polled_at.is_some_and(lately)
    }

    /// The time until the next poll of an idle log. None: never.
    pub(super) fn pause(&self) -> Option<Duration> {
        if self.reserve == 0 || self.is_simulated {
            return None;
        }
        let is_urgent = self.reported.is_low() || self.shared || self.out_of_files;
        let pause = if is_urgent { BUSY_INTERVAL } else { IDLE_INTERVAL };
        Some(self.polled_at.map_or(Duration::ZERO, |at| pause.saturating_sub(at.elapsed())))
    }

    /// Skips a poll because the log is busy. It is polled after a later write.
    pub(super) fn postpone(&mut self) {
        self.polled_at = Some(Instant::now());
    }

    /// Records the free space that was measured after a write. Returns the new estimate if it
    /// differs from the last report.
    pub(super) fn record_poll(&mut self, found: Option<u64>) -> Option<FreeSpace> {
        self.polled_at = Some(Instant::now());
        if found.is_some() {
            self.found = found;
            self.since = self.since.saturating_sub(std::mem::take(&mut self.taken));
        }
        let room = self.room().filter(|room| *room != self.reported)?;
        Some(self.report(room))
    }

    fn room(&self) -> Option<FreeSpace> {
        let free = self.found?.saturating_sub(self.since);
        Some(FreeSpace { free, reserve: self.reserve })
    }

    fn report(&mut self, room: FreeSpace) -> FreeSpace {
        self.reported = room;
        room
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// A leader at full speed must not run through its reserve between two polls.
    #[test]
    fn what_is_queued_counts_until_the_next_poll_has_counted_it() {
        let mut gauge = Gauge::new(100, false);
        assert!(gauge.is_due() && gauge.pause() == Some(Duration::ZERO));
        assert_eq!(gauge.queued(5), None, "not known");
        gauge.taken();
        assert_eq!(gauge.record_poll(Some(200)), Some(FreeSpace { free: 200, reserve: 100 }));
        assert_eq!(gauge.queued(100), None);
        gauge.taken();
        assert_eq!(gauge.queued(1), Some(FreeSpace { free: 99, reserve: 100 }));
        assert_eq!(gauge.queued(1), None, "told once");
        assert!(gauge.pause().unwrap() <= BUSY_INTERVAL);
        // The disk has the 100, and not yet the 2.
        assert_eq!(gauge.record_poll(Some(100)), Some(FreeSpace { free: 98, reserve: 100 }));
        assert_eq!(gauge.record_poll(None), None, "what was known stays");
        assert_eq!(gauge.record_poll(Some(400)), Some(FreeSpace { free: 398, reserve: 100 }));
    }

    #[test]
    fn without_a_reserve_nobody_asks() {
        let gauge = Gauge::new(0, false);
        assert!(!gauge.is_due() && gauge.pause().is_none());
    }
}
