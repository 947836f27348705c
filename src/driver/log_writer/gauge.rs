//! How much the log can still write: asked now and then, counted in between.
//!
//! What is queued counts as written, so that a leader does not accept more than there is room for
//! while its disk works, however fast it is. Who else writes to the disk is noticed at the next look.

use std::time::{Duration, Instant};

use crate::log::{MUCH_TO_WRITE, Room};

/// A log that writes is asked so often.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// An idle one: what others write to its disk shows in the health of the node all the same.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Gauge {
    /// `Config::disk_reserve`; 0: nobody wants to know.
    reserve: u64,
    polled_at: Option<Instant>,
    /// What the log said then; None: it does not know.
    found: Option<u64>,
    /// Bytes queued since that are not in it.
    since: u64,
    /// Bytes taken for the write that is under way, which the next look will have counted.
    taken: u64,
    reported: Room,
    /// Whether a Store writes to the disk, too.
    shared: bool,
    out_of_files: bool,
}

impl Gauge {
    pub(super) fn new(reserve: u64) -> Self {
        Self { reserve, ..Self::default() }
    }

    /// A Store has no space of its own to fall back on, so an idle log is asked as often as a busy one.
    pub(super) fn share_with_store(&mut self) {
        self.shared = true;
    }

    /// Returns whether the process has just run out of file descriptors.
    pub(super) fn set_out_of_files(&mut self, out_of_files: bool) -> bool {
        !std::mem::replace(&mut self.out_of_files, out_of_files) && out_of_files
    }

    /// Whether the log has ever reported free space.
    pub(super) fn has_disk(&self) -> bool {
        self.found.is_some()
    }

    /// Counts what was queued. What to tell, if it makes a difference to the node.
    pub(super) fn queued(&mut self, bytes: u64) -> Option<Room> {
        self.since = self.since.saturating_add(bytes);
        let room = self.room()?;
        let (was, is) = (self.reported, room);
        let changed = (was.is_short(), was.is_spent()) != (is.is_short(), is.is_spent());
        changed.then(|| self.report(room))
    }

    /// All that was queued is being written.
    pub(super) fn taken(&mut self) {
        self.taken = self.since;
    }

    /// Whether to ask the log now that it has written something.
    pub(super) fn is_due(&self) -> bool {
        // Others may have filled the disk meanwhile: the reserve must outlast several looks.
        let much = MUCH_TO_WRITE.min(self.reserve / 4);
        let lately = |at: Instant| at.elapsed() < BUSY_INTERVAL && self.since < much;
        self.reserve > 0 && !self.polled_at.is_some_and(lately)
    }

    /// How long an idle log is left alone; None: for ever.
    pub(super) fn pause(&self) -> Option<Duration> {
        if self.reserve == 0 {
            return None;
        }
        let pause = if self.reported.is_short() || self.shared || self.out_of_files {
            BUSY_INTERVAL
        } else {
            IDLE_INTERVAL
        };
        Some(self.polled_at.map_or(Duration::ZERO, |at| pause.saturating_sub(at.elapsed())))
    }

    /// The log is busy: it is asked behind its next write.
    pub(super) fn postpone(&mut self) {
        self.polled_at = Some(Instant::now());
    }

    /// What the log said, once it had written what was taken. What to tell, if that is new.
    pub(super) fn record_poll(&mut self, found: Option<u64>) -> Option<Room> {
        self.polled_at = Some(Instant::now());
        if found.is_some() {
            self.found = found;
            self.since = self.since.saturating_sub(std::mem::take(&mut self.taken));
        }
        let room = self.room().filter(|room| *room != self.reported)?;
        Some(self.report(room))
    }

    fn room(&self) -> Option<Room> {
        let free = self.found?.saturating_sub(self.since);
        Some(Room { free, reserve: self.reserve })
    }

    fn report(&mut self, room: Room) -> Room {
        self.reported = room;
        room
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// A leader at full speed must not run through its reserve between two looks.
    #[test]
    fn what_is_queued_counts_until_the_next_poll_has_counted_it() {
        let mut gauge = Gauge::new(100);
        assert!(gauge.is_due() && gauge.pause() == Some(Duration::ZERO));
        assert_eq!(gauge.queued(5), None, "not known");
        gauge.taken();
        assert_eq!(gauge.record_poll(Some(200)), Some(Room { free: 200, reserve: 100 }));
        assert_eq!(gauge.queued(100), None);
        gauge.taken();
        assert_eq!(gauge.queued(1), Some(Room { free: 99, reserve: 100 }));
        assert_eq!(gauge.queued(1), None, "told once");
        assert!(gauge.pause().unwrap() <= BUSY_INTERVAL);
        // The disk has the 100, and not yet the 2.
        assert_eq!(gauge.record_poll(Some(100)), Some(Room { free: 98, reserve: 100 }));
        assert_eq!(gauge.record_poll(None), None, "what was known stays");
        assert_eq!(gauge.record_poll(Some(400)), Some(Room { free: 398, reserve: 100 }));
    }

    #[test]
    fn without_a_reserve_nobody_asks() {
        let gauge = Gauge::new(0);
        assert!(!gauge.is_due() && gauge.pause().is_none());
    }
}
