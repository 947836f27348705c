//! Bounds how far the cluster has moved towards forgetting the idempotency keys that came after a
//! log index (R39).
//!
//! Invariant: the result is never too low. Repeats count as new keys, and an entry that this node
//! has not seen counts as a full one.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use super::Command;
use crate::types::Index;

/// Every Store remembers a key for at least this long, unless this many newer keys evict it.
pub(crate) const KEY_TTL: Duration = Duration::from_secs(24 * 3600);
pub(crate) const MAX_KEYS: usize = 500_000;
/// An entry with several commands has at most 64 KiB, and a command with a key at least 7 bytes.
const MAX_KEYS_PER_ENTRY: u64 = (64 << 10) / 7;
/// A new span begins after this share of the limits, so the result is too high by at most that.
const SPANS_PER_WINDOW: u32 = 50;

/// Counts the commands with a key that this node has applied since its start or its last restore.
#[derive(Debug, Default)]
pub(crate) struct KeyWindow {
    /// Consecutive parts of the log, oldest first. Those that are surely forgotten are dropped.
    spans: VecDeque<Span>,
    /// The index of the last command, or of the restored state.
    index: Index,
    keys: u64,
    /// The agreed time of the last command.
    time: Option<SystemTime>,
}

#[derive(Clone, Copy, Debug)]
struct Span {
    /// The span has the commands above this index.
    after: Index,
    keys_before: u64,
    /// The earliest agreed time of its commands and of all later ones.
    time: SystemTime,
}

impl KeyWindow {
    /// For a state that was restored at `index`.
    pub(super) fn starting_at(index: Index) -> Self {
        Self { index, ..Self::default() }
    }

    pub(super) fn record(&mut self, batch: &[Command<'_>]) {
        for entry in batch.chunk_by(|a, b| a.context.index == b.context.index) {
            let Some(context) = entry.first().map(|command| command.context) else { continue };
            if self.time.is_some_and(|time| context.time < time) {
                // The agreed time was set back, and the keys with it.
                self.spans.iter_mut().for_each(|span| span.time = span.time.min(context.time));
            }
            self.time = Some(context.time);
            let is_full = |span: &Span| self.used(span, 0) * f64::from(SPANS_PER_WINDOW) >= 1.0;
            if self.spans.back().is_none_or(is_full) {
                let (after, keys_before) = (self.index, self.keys);
                self.spans.push_back(Span { after, keys_before, time: context.time });
            }
            self.keys += entry.iter().filter(|command| command.key.is_some()).count() as u64;
            self.index = context.index;
            // Keep one span beyond the limits, which stands for everything before it.
            while self.spans.get(1).is_some_and(|span| self.used(span, 0) >= 1.0) {
                self.spans.pop_front();
            }
        }
    }

    /// The share of the limits on the number and the age of keys that was used up after this index.
    /// Below 1, the cluster remembers every key that came after it.
    pub(crate) fn used_since(&self, index: Index) -> f64 {
        let unseen = |until: Index| until.saturating_sub(index).saturating_mul(MAX_KEYS_PER_ENTRY);
        if index >= self.index {
            return 0.0;
        }
        match self.spans.iter().rfind(|span| span.after <= index).or(self.spans.front()) {
            Some(span) => self.used(span, unseen(span.after)),
            None => unseen(self.index) as f64 / MAX_KEYS as f64,
        }
    }

    fn used(&self, span: &Span, more_keys: u64) -> f64 {
        let keys = (self.keys - span.keys_before).saturating_add(more_keys);
        let age = self.time.and_then(|time| time.duration_since(span.time).ok());
        (keys as f64 / MAX_KEYS as f64).max(age.unwrap_or(Duration::ZERO).div_duration_f64(KEY_TTL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Context;

    fn apply(window: &mut KeyWindow, index: Index, hours: u64, keys: usize) {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(hours * 3600);
        window.record(&vec![Command::new(b"", Context::new(index, time)).with_key(b"k"); keys]);
    }

    #[test]
    fn r39_keys_and_time_use_up_the_window() {
        let mut window = KeyWindow::default();
        (1..=200).for_each(|index| apply(&mut window, index, 0, 5000));
        assert_eq!([200, 150, 100].map(|index| window.used_since(index)), [0.0, 0.5, 1.0]);
        assert!(window.used_since(1) > 1.0 && window.spans.len() <= 52);
        // Idle time before the first attempt does not count.
        apply(&mut window, 205, 100, 1);
        assert!(window.used_since(200) < 0.001 && window.used_since(199) > 1.0);
        apply(&mut window, 206, 112, 1);
        assert_eq!(window.used_since(200), 0.5);
    }

    #[test]
    fn r39_entries_before_a_restore_count_as_full() {
        let mut window = KeyWindow::starting_at(100);
        for _ in 0..2 {
            assert!(window.used_since(99) < 0.02 && window.used_since(46) > 1.0);
            apply(&mut window, 101, 0, 1);
        }
    }
}
