//! For tests with paused time: polls for the work of other tasks and threads, with a timeout.

use std::time::Duration;

use tokio::time::Instant;

/// In paused time, which does not advance while a blocking thread works. Longer than any timeout
/// under test.
const LIMIT: Duration = Duration::from_secs(100);

/// Polls `found` until it returns a value.
pub(crate) async fn wait_for<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(started.elapsed() < LIMIT, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
