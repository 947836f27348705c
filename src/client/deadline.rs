//! A deadline for a step that is nearly always ready at once.

use futures::FutureExt;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

/// As `timeout_at`, but it makes the timer only if the future has to wait. A timer costs more than
/// such a step, and would enlarge the future of every call.
pub(super) async fn ready_by<F: Future + Unpin>(
    deadline: Instant,
    mut future: F,
) -> Result<F::Output, Elapsed> {
    match (&mut future).now_or_never() {
        Some(output) => Ok(output),
        None => Box::pin(timeout_at(deadline, future)).await,
    }
}
