//! The first log index and term of a cluster that takes over the state of another one.
//!
//! Programs pass indices and terms to other systems, as positions of a feed, leases and fencing
//! tokens. A backup does not show how far its cluster has advanced since, or how often it was
//! restored before. So the numbers come from the clock: no cluster appends an entry every
//! microsecond, or holds an election every second.
//!
//! Suppose a backup ends in term 7, and its cluster reaches term 9 before it is lost. A restored
//! cluster that continued in term 8 would repeat tokens. If its clock reads 1,800,000,000 seconds,
//! it begins with that term instead (R61).

use std::ops::Range;
use std::time::Duration;

use crate::base::system::{self, wall_clock};
use crate::call::reply::clock;
use crate::types::{Index, Term};

/// The clock readings that are trusted, in seconds since 1970: the years 2020 to 2096. An index
/// derived from one fits into a JSON number (2^53), and a term derived from one is below the limit
/// that a node without data accepts (2^32).
const PLAUSIBLE: Range<u64> = 1_577_836_800..4_000_000_000;
/// The minimum increase of the term if the clock is wrong: twelve days of one election per second.
const TERM_STEP: Term = 1 << 20;
/// The minimum increase of the index if the clock is wrong: twelve days of one entry per
/// microsecond.
const INDEX_STEP: Index = 1 << 40;

/// How long a restore or a recovery waits before it returns. The new cluster's first term is the
/// clock in seconds, so the wait puts a later restore above this cluster's first few terms.
pub(crate) const PAUSE: Duration = Duration::from_secs(2);

/// A few quick elections put a term ahead of a correct clock, and a restore then waits for the
/// clock. A clock that would need longer than this to catch up counts as wrong, and is not awaited.
const MAX_WAIT: Duration = Duration::from_secs(8);

/// Waits for [`PAUSE`]. Each public call that has used [`next_term`] must do so before it returns.
pub(super) fn pause() {
    system::sleep(PAUSE);
}

/// The time until the clock is above this term; zero if that exceeds [`MAX_WAIT`].
fn time_to_pass(term: Term, now: Duration) -> Duration {
    let left = Duration::from_secs(term.saturating_add(1)).saturating_sub(now);
    if left <= MAX_WAIT { left } else { Duration::ZERO }
}

/// Waits until the clock is above this term, unless it is wrong.
pub(crate) async fn await_clock_above(term: Term) {
    let left = time_to_pass(term, wall_clock());
    if !left.is_zero() {
        clock::sleep(left).await;
    }
}

/// As [`term_above`], but it first waits for a clock that is only just behind `known`. Without the
/// wait, `TERM_STEP` would put the term days ahead of the clock, and so above the term of the next
/// restore (R61).
pub(super) fn next_term(known: Term) -> Term {
    system::sleep(time_to_pass(known, wall_clock()));
    term_above(known, wall_clock())
}

/// A term above all terms of a cluster that is known to have reached `known`. The caller should
/// first wait for a clock that is just behind `known`, as [`next_term`] does.
pub(crate) fn term_above(known: Term, now: Duration) -> Term {
    above(known, now, now.as_secs(), TERM_STEP)
}

/// The term that this time stands for; 0 if the clock is not trusted.
#[cfg(feature = "groups")]
pub(crate) fn term_of(now: Duration) -> Term {
    Some(now.as_secs()).filter(|seconds| PLAUSIBLE.contains(seconds)).unwrap_or(0)
}

/// An index above all indices of a cluster that is known to have reached `known`.
pub(crate) fn index_above(known: Index, now: Duration) -> Index {
    above(known, now, u64::try_from(now.as_micros()).unwrap_or(0), INDEX_STEP)
}

/// Whether this term is so high that the cluster must come from an offline restore or recovery.
/// Elections alone never reach such a term.
pub(crate) fn is_raised(term: Term) -> bool {
    term >= TERM_STEP
}

/// A number above `known`. `ticks` is the time `now` in the unit of that number: seconds for a
/// term, and microseconds for an index. It is the result if the clock is trusted and ahead of
/// `known`.
fn above(known: u64, now: Duration, ticks: u64, step: u64) -> u64 {
    if PLAUSIBLE.contains(&now.as_secs()) && ticks > known {
        return ticks;
    }
    // The clock is wrong, or was wrong at an earlier restore, so advance by a fixed step. Adding
    // `ticks % step` still gives two restores of the same backup different numbers.
    known.saturating_add(step + ticks % step)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1_800_000_000);
    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_later_restore_begins_above_an_earlier_one_whichever_backup_it_takes() {
        let (index, term) = (index_above(70, NOW), term_above(3, NOW));
        let (second_index, second_term) =
            (index_above(index + 9, NOW + MINUTE), term_above(term + 1, NOW + MINUTE));
        assert_eq!((second_index - index, second_term - term), (60_000_000, 60));
        for (known_index, known_term) in [(70, 3), (index + 9, term + 1)] {
            assert_eq!(index_above(known_index, NOW + 2 * MINUTE) - second_index, 60_000_000);
            assert_eq!(term_above(known_term, NOW + 2 * MINUTE) - second_term, 60);
        }
    }

    #[test]
    fn r61_a_term_just_ahead_of_the_clock_is_awaited_and_causes_no_step() {
        for known in NOW.as_secs()..(NOW + MAX_WAIT).as_secs() {
            assert_eq!(term_above(known, NOW + time_to_pass(known, NOW)), known + 1);
        }
        for known in [3, (NOW + MINUTE).as_secs(), Term::MAX] {
            assert_eq!(time_to_pass(known, NOW), Duration::ZERO);
        }
    }

    #[test]
    fn with_a_wrong_clock_the_numbers_still_rise_and_stay_in_range() {
        let (index, term) = (index_above(70, NOW), term_above(3, NOW));
        for now in [Duration::ZERO, MINUTE, NOW - MINUTE, NOW * 10, Duration::MAX] {
            assert!((index + INDEX_STEP..1 << 53).contains(&index_above(index, now)), "{now:?}");
            assert!((term + TERM_STEP..1 << 32).contains(&term_above(term, now)), "{now:?}");
            assert!(index_above(70, now) > INDEX_STEP && is_raised(term_above(3, now)), "{now:?}");
        }
    }
}
