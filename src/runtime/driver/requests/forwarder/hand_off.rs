//! Answers the callers of a large batch from the program's runtime, where they usually wait.
//!
//! From the node's thread, each answer would lock the queue of that runtime and may wake one of its
//! threads, and each command and reply would be freed on another thread than the one that made it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use tokio::runtime::Handle;

use crate::base::lock::lock;
use crate::base::tasks;

/// For a smaller batch, the task costs more than it saves.
pub(super) const MIN_COMMANDS: usize = 16;

/// After this time, the node does the work itself: a blocked runtime must not hold up callers on
/// other threads.
const MAX_DELAY: Duration = Duration::from_millis(10);

/// Runs `work` once: in `runtime` if that is responsive, otherwise in a task of the node.
pub(super) fn run(runtime: &Handle, work: impl FnOnce() + Send + 'static) {
    let work = Arc::new(Mutex::new(Some(work)));
    let once = move || {
        let work = lock(&work).take();
        work.into_iter().for_each(|work| work());
    };
    let fallback = once.clone();
    runtime.spawn(async move { once() }.boxed());
    tasks::spawn(tokio::time::sleep(MAX_DELAY).map(move |()| fallback()));
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;
    use tokio::sync::oneshot;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_work_waits_only_briefly_for_a_blocked_runtime() {
        let blocked = Builder::new_current_thread().build().expect("a runtime");
        for (runtime, delay) in
            [(&Handle::current(), Duration::ZERO), (blocked.handle(), MAX_DELAY)]
        {
            let (done, ended) = oneshot::channel();
            let began = Instant::now();
            run(runtime, move || _ = done.send(began.elapsed()));
            assert_eq!(tokio::time::timeout(9 * MAX_DELAY, ended).await, Ok(Ok(delay)));
        }
        blocked.shutdown_background();
    }
}
