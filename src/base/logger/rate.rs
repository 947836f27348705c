//! Limits the rate of log lines, so that a recurring fault does not flood the program's log.

use std::time::Duration;

use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(10);

/// Admits `LINES` log lines per [`PERIOD`], and counts the suppressed ones.
#[derive(Debug, Default)]
pub(crate) struct Throttle<const LINES: u64 = 1> {
    /// The start of the current period.
    start: Option<Instant>,
    /// Lines in this period, including the suppressed ones.
    count: u64,
}

impl<const LINES: u64> Throttle<LINES> {
    /// If the line may be logged, returns how many lines were suppressed before it.
    pub(crate) fn admit(&mut self) -> Option<u64> {
        let now = Instant::now();
        if self.start.is_none_or(|start| now.duration_since(start) >= PERIOD) {
            self.start = Some(now);
            // A new period begins with this line. The lines of the old one beyond `LINES` were
            // suppressed.
            return Some(std::mem::replace(&mut self.count, 1).saturating_sub(LINES));
        }
        self.count += 1;
        (self.count <= LINES).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_suppressed_and_counted() {
        let mut throttle = Throttle::<30>::default();
        assert_eq!((0..100).filter_map(|_| throttle.admit()).count(), 30);
        tokio::time::advance(PERIOD).await;
        assert_eq!([0; 2].map(|_| throttle.admit()), [Some(70), Some(0)]);
    }
}
