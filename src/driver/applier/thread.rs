//! A place for Stores that block: a thread that nothing else needs.
//!
//! Its futures run there, too. Their timers and the tasks that they spawn belong to the user's runtime.
//! It is no thread of that runtime's pool, because a Store that hangs would then hold up the end of the
//! whole program.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::mpsc;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, block_in_place};

use crate::driver::fatal::FatalSink;
use crate::error::{Error, Result};
use crate::store::Store;
use crate::tasks;

/// Runs the apply task on a thread, which also drops the Store, and then `holds`. The answer resolves after that.
pub(super) fn spawn<S: Store>(
    runtime: &Handle,
    task: BoxFuture<'static, Option<S>>,
    fatal: &FatalSink,
    holds: mpsc::Sender<()>,
) -> JoinHandle<Option<S>> {
    let (gone, ended) = oneshot::channel::<()>();
    // The task is only sent there, so that it is still here if there is no thread.
    let (give, take) = oneshot::channel();
    let within = runtime.clone();
    let thread = tasks::thread("raftline-store", move || {
        if let Ok(task) = take.blocking_recv() {
            drop(wait_for(&within, task));
        }
        drop((holds, gone));
    });
    match thread {
        // NB: it waits for this, and cannot be gone.
        Ok(_) => drop(give.send(task)),
        Err(e) => {
            fatal.report(Error::Internal { part: "thread of the Store", reason: e.to_string() });
        }
    }
    // NB: nothing is ever sent.
    runtime.spawn(ended.map(|_| None).boxed())
}

/// Runs a future on this thread, with the timers and tasks of a runtime. The future may block, and may wait for
/// other futures with `Handle::block_on`, as clients of databases do.
fn wait_for<F: Future>(runtime: &Handle, future: F) -> F::Output {
    let mut future = pin!(future);
    runtime.block_on(poll_fn(|context| block_in_place(|| future.as_mut().poll(context))))
}

/// Lends a Store to these calls where they may block, and gives it back with their result.
///
/// # Errors
/// `Internal` if there is no thread for them, or if they panic on it.
///
/// # Cancel safety
/// Dropping the future drops the Store: at once, or if it blocks, once its calls have ended. `holds` is kept
/// until then.
pub(crate) async fn lend<S: Store, T: Send + 'static>(
    store: S,
    holds: impl Send + 'static,
    calls: impl for<'a> FnOnce(&'a mut S) -> BoxFuture<'a, T> + Send + 'static,
) -> Result<(S, T)> {
    let blocks = store.blocks();
    let lent = async move {
        let (holds, mut store) = (holds, store);
        let result = calls(&mut store).await;
        // In the order in which they are dropped if nobody waits for them any more.
        (store, result, holds)
    }
    .boxed();
    let (store, result, _) = if blocks {
        let (runtime, (give, done)) = (Handle::current(), oneshot::channel());
        let internal = |reason: String| Error::Internal { part: "thread of the Store", reason };
        // NB: if nobody waits any more, the Store is dropped there.
        let call = move || drop(give.send(wait_for(&runtime, lent)));
        tasks::thread("raftline-store", call).map_err(|e| internal(e.to_string()))?;
        done.await.map_err(|_| internal("it panicked".to_owned()))?
    } else {
        lent.await
    };
    Ok((store, result))
}
