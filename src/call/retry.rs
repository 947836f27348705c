//! Paces the attempts of a loop that retries: a pause between them, and optionally a time limit.
//!
//! The loop decides which errors to retry, because that depends on what a repeated request does.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use tokio::time::{Instant, sleep};

use crate::base::system;
use crate::call::reply::clock::{self, Time};

const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// The schedule of one retry loop.
#[derive(Debug)]
pub(crate) struct Retry {
    /// None: the pause is always `pause`.
    backoff: Option<ExponentialBackoff>,
    pause: Duration,
    /// No attempt begins later than this after the start. `Duration::MAX` means no limit.
    limit: Duration,
    started: Started,
}

/// When the loop started, on the clock that it uses.
#[derive(Debug)]
enum Started {
    /// The clock of the tokio runtime, which a test may pause.
    Runtime(Instant),
    /// The clock of the process, which needs no runtime.
    Process(Time),
}

impl Retry {
    /// A constant pause, without a time limit. It needs a tokio runtime with timers.
    pub(crate) fn every(pause: Duration) -> Self {
        let started = Started::Runtime(Instant::now());
        Self { backoff: None, pause, limit: Duration::MAX, started }
    }

    /// As [`Retry::every`], for a call of the `Mailbox`, which may run on any executor.
    pub(crate) fn on_any_executor(pause: Duration) -> Self {
        Self { started: Started::Process(Time::now()), ..Self::every(pause) }
    }

    /// Exponential backoff with jitter, without a time limit.
    pub(crate) fn with_backoff() -> Self {
        let builder = ExponentialBuilder::default()
            .with_min_delay(MIN_BACKOFF)
            .with_max_delay(MAX_BACKOFF)
            .with_jitter()
            .with_jitter_seed(system::random().unwrap_or_default())
            .without_max_times();
        Self { backoff: Some(builder.build()), ..Self::every(MAX_BACKOFF) }
    }

    /// Allows no attempt later than `limit` after the start.
    pub(crate) fn within(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        match self.started {
            Started::Runtime(at) => at.elapsed(),
            Started::Process(at) => at.elapsed(),
        }
    }

    /// The time until the limit.
    pub(crate) fn remaining(&self) -> Duration {
        self.limit.saturating_sub(self.elapsed())
    }

    /// Waits for the next attempt. Returns false, at once, if it would come after the limit.
    pub(crate) async fn wait(&mut self) -> bool {
        let pause = self.backoff.as_mut().and_then(Iterator::next).unwrap_or(self.pause);
        if pause >= self.remaining() {
            return false;
        }
        match self.started {
            Started::Runtime(_) => sleep(pause).await,
            Started::Process(_) => clock::sleep(pause).await,
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_attempt_comes_after_the_limit() {
        let mut retry = Retry::every(Duration::from_secs(2)).within(Duration::from_secs(5));
        assert_eq!(
            [retry.wait().await, retry.wait().await, retry.wait().await],
            [true, true, false]
        );
        assert_eq!(retry.remaining(), Duration::from_secs(1));
    }
}
