//! The timeout and the retries of a request, for every sort of destination.
//!
//! Every request may be repeated, because an object is only written again with the same bytes.

use std::io::{self, ErrorKind};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use crate::base::system;

/// An attempt that takes longer has failed.
const TIMEOUT: Duration = Duration::from_secs(60);
/// After this many, the request fails with its last error.
const MAX_RETRIES: usize = 10;
/// The pause before a retry doubles from the first to the longest. Jitter adds up to as much again.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_millis(7500);
/// Answers that a retry would only get again.
const FINAL: [ErrorKind; 12] = [
    ErrorKind::AlreadyExists,
    ErrorKind::DirectoryNotEmpty,
    ErrorKind::FileTooLarge,
    ErrorKind::InvalidFilename,
    ErrorKind::InvalidInput,
    ErrorKind::IsADirectory,
    ErrorKind::NotADirectory,
    ErrorKind::NotFound,
    ErrorKind::PermissionDenied,
    ErrorKind::QuotaExceeded,
    ErrorKind::ReadOnlyFilesystem,
    ErrorKind::StorageFull,
];

/// Makes a request. No retry begins later than `patience` after the first attempt.
pub(super) async fn retried<'a, T>(
    patience: Duration,
    request: impl Fn() -> BoxFuture<'a, io::Result<T>>,
) -> io::Result<T> {
    let pauses = ExponentialBuilder::default()
        .with_min_delay(FIRST_PAUSE)
        .with_max_delay(MAX_PAUSE)
        .with_max_times(MAX_RETRIES)
        .with_jitter()
        .with_jitter_seed(system::random()?);

    let began = Instant::now();
    for pause in pauses.build() {
        let error = match attempt(request()).await {
            Err(error) if !FINAL.contains(&error.kind()) => error,
            ended => return ended,
        };
        if began.elapsed() + pause > patience {
            return Err(error);
        }
        sleep(pause).await;
    }
    attempt(request()).await
}

/// Runs one attempt within `TIMEOUT`. A panic of the client becomes an error that is not retried.
async fn attempt<T>(request: BoxFuture<'_, io::Result<T>>) -> io::Result<T> {
    let Ok(ended) = timeout(TIMEOUT, AssertUnwindSafe(request).catch_unwind()).await else {
        return Err(io::Error::new(ErrorKind::TimedOut, format!("no answer within {TIMEOUT:?}")));
    };
    let panicked = "its client has panicked: check the settings";
    ended.map_err(|_| io::Error::new(ErrorKind::InvalidInput, panicked))?
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use super::*;

    /// Whether a request succeeds whose first attempts fail, or hang, and how many it makes.
    async fn outcome(seconds: u64, failures: u32, kind: Option<ErrorKind>) -> (bool, u32) {
        let attempts = Cell::new(0);
        let request = || match (attempts.replace(attempts.get() + 1) < failures, kind) {
            (false, _) => ready(Ok(())).boxed(),
            (true, Some(kind)) => ready(Err(io::Error::from(kind))).boxed(),
            (true, None) => pending().boxed(),
        };
        (retried(Duration::from_secs(seconds), request).await.is_ok(), attempts.get())
    }

    #[tokio::test(start_paused = true)]
    async fn failures_and_hangs_are_retried_within_bounds_and_refusals_are_not() {
        assert_eq!(outcome(180, 10, Some(ErrorKind::Other)).await, (true, 11));
        assert_eq!(outcome(180, 11, Some(ErrorKind::Other)).await, (false, 11));
        assert_eq!(outcome(180, 2, None).await, (true, 3));
        assert_eq!(outcome(180, 3, None).await, (false, 3));
        assert_eq!(outcome(1, 1, None).await, (false, 1));
        assert_eq!(outcome(180, 1, Some(ErrorKind::PermissionDenied)).await, (false, 1));
    }
}
