//! Evicts a large snapshot from the page cache while it is written or read.
//!
//! Otherwise its gigabytes would push the log and the Store's database out of that cache.

use std::ops::Range;

/// This many bytes at the start of a snapshot file are never evicted from the page cache, so that a
/// small snapshot is sent and restored without reading the disk.
const KEPT: u64 = 256 << 20;
/// How many bytes are evicted from the page cache at a time. Ranges are aligned to this size,
/// because the kernel does not evict a large page that is only partly inside the range.
const STEP: u64 = 4 << 20;

/// The range to evict when the reader or writer of a file has passed these bytes. It stays a step
/// behind, because the last bytes may not be synced yet.
///
/// Only a call that crosses a multiple of `STEP` returns a range. For example, passing from 299.9
/// MiB to 300.1 MiB evicts the bytes from 292 MiB to 296 MiB.
pub(super) fn evictable(passed: Range<u64>) -> Option<Range<u64>> {
    let step_behind = |at: u64| (at - at % STEP).saturating_sub(STEP).max(KEPT);
    let start = step_behind(passed.start);
    let end = step_behind(passed.end);
    (start < end).then_some(start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_between_the_kept_ones_and_the_last_step_is_dropped_once() {
        const MIB: u64 = 1 << 20;
        let dropped = |piece: u64| -> Vec<_> {
            let passed = (0..270 * MIB / piece).map(|n| n * piece..(n + 1) * piece);
            passed.filter_map(evictable).map(|bytes| [bytes.start / MIB, bytes.end / MIB]).collect()
        };
        assert_eq!(dropped(100_003), [[256, 260], [260, 264]]);
        assert_eq!(dropped(270 * MIB), [[256, 264]]);
    }
}
