//! Gives up a small request that gets no answer, as after the failover of a proxy, so that the
//! request is retried.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

/// A small request fails if its answer does not begin within this time.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// A larger body may still be on its way, so only the timeout of the whole attempt limits it.
const SMALL_BODY: usize = 1 << 20;

/// Waits for the start of the answer to a request with a body of `sent` bytes.
pub(super) async fn limit<T>(sent: usize, answer: impl Future<Output = T>) -> io::Result<T> {
    if sent > SMALL_BODY {
        return Ok(answer.await);
    }
    let silent = |_| io::Error::other(format!("no answer within {MAX_SILENCE:?}"));
    timeout(MAX_SILENCE, answer).await.map_err(silent)
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn only_a_small_request_fails_after_30_silent_seconds() {
    for (size, has_ended) in [(SMALL_BODY, true), (SMALL_BODY + 1, false)] {
        let call = limit(size, std::future::pending::<()>());
        assert_eq!(timeout(Duration::from_secs(31), call).await.is_ok(), has_ended);
    }
}
