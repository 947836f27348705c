//! Limits how often one place in the code may write a line, so that a fault does not flood the log of the program.

use litemap::LiteMap;

use std::time::{Duration, Instant};

/// So many lines of one place pass in one period.
const MOST: u64 = 30;
const PERIOD: Duration = Duration::from_secs(10);

/// For each file and line, when its period began, and how many lines it has had since.
#[derive(Debug, Default)]
pub(super) struct Rate(LiteMap<(&'static str, u32), (Instant, u64)>);

impl Rate {
    /// If the line may pass, how many were left out before it.
    pub(super) fn admit(&mut self, place: (&'static str, u32), now: Instant) -> Option<u64> {
        let (began, count) = self.0.entry(place).or_insert((now, 0));
        if now.duration_since(*began) >= PERIOD {
            *began = now;
            return Some(std::mem::replace(count, 1).saturating_sub(MOST));
        }
        *count += 1;
        (*count <= MOST).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_cut_and_counted_and_other_places_go_on() {
        let (mut rate, now) = (Rate::default(), Instant::now());
        assert_eq!((0..100).filter_map(|_| rate.admit(("a", 1), now)).count(), 30);
        assert_eq!(rate.admit(("a", 2), now), Some(0));
        assert_eq!([0; 2].map(|_| rate.admit(("a", 1), now + PERIOD)), [Some(70), Some(0)]);
    }
}
