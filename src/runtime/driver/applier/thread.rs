//! Runs a blocking Store on a dedicated thread.
//!
//! The Store's futures are polled there, but their timers and spawned tasks belong to the user's
//! runtime. The thread is not from that runtime's blocking pool, where a Store that hangs would
//! prevent the program from exiting. It may outlive the runtime, whose timers then panic, so the
//! apply task waits only with `reply::clock`.
//!
//! `holds` is a value, usually the sender of a channel, whose drop tells the node that the Store is
//! gone. The node counts as ended only then, so it must always be dropped after the Store.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::mpsc;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, block_in_place};

use crate::base::{system, tasks};
use crate::call::reply::clock;
use crate::error::{Error, Result};
use crate::runtime::host::fatal::FatalSink;
use crate::store::Store;

/// Whether the calls of this Store need a thread that may block. A simulation has only one thread,
/// and its clock stands still during a call.
pub(crate) fn needs_thread(store: &(impl Store + ?Sized)) -> bool {
    store.blocks() && !system::is_simulated()
}

/// Runs the apply task on a new thread, which then drops the Store and `holds`, in that order. The
/// returned handle resolves afterwards.
pub(super) fn spawn<S: Store>(
    task: BoxFuture<'static, Option<Box<S>>>,
    fatal: &FatalSink,
    holds: mpsc::Sender<()>,
) -> JoinHandle<Option<Box<S>>> {
    let (gone, ended) = oneshot::channel::<()>();
    // The task is sent through a channel, so that it is not dropped if the thread fails to start.
    let (give, take) = oneshot::channel();
    let runtime = Handle::current();
    let thread = tasks::thread("raftline-store", move || {
        if let Ok(task) = take.blocking_recv() {
            drop(wait_for(&runtime, task));
        }
        drop((holds, gone));
    });

    match thread {
        // The thread is waiting for the task, so the send cannot fail.
        Ok(_) => drop(give.send(task)),
        Err(error) => fatal.report(internal(error)),
    }
    // Nothing is ever sent: `ended` resolves when the thread drops the sender.
    tokio::spawn(ended.map(|_| None).boxed())
}

/// Runs a future on this thread, with the timers and tasks of `runtime`. The future may block, and
/// may call `Handle::block_on`, as database clients do.
fn wait_for<F: Future>(runtime: &Handle, future: F) -> F::Output {
    let mut future = pin!(future);
    runtime.block_on(poll_fn(|context| block_in_place(|| future.as_mut().poll(context))))
}

/// Runs `calls` on the Store, on a dedicated thread if it blocks. Returns the Store and the result.
///
/// # Errors
/// `Internal` if no thread can be started for a minute, or if `calls` panics on it.
///
/// # Cancel safety
/// Dropping the future drops the Store: immediately, or for a blocking Store once its calls have
/// returned. `holds` is kept until then.
pub(crate) async fn lend<S: Store, T: Send + 'static>(
    store: S,
    holds: impl Send + 'static,
    calls: impl for<'a> FnOnce(&'a mut S) -> BoxFuture<'a, T> + Send + 'static,
) -> Result<(S, T)> {
    let blocks = needs_thread(&store);
    let lent = async move {
        // Locals are dropped in reverse order, so the Store goes before `holds` if this future is
        // dropped during the calls.
        let held = holds;
        let mut store = store;
        let result = calls(&mut store).await;
        // If the caller has gone away, the tuple is dropped in order: first the Store, then
        // `holds`, which signals that the Store is gone.
        (store, result, held)
    }
    .boxed();

    let (store, result, _) = if blocks {
        let runtime = Handle::current();
        let (give, done) = oneshot::channel();
        // If the caller has gone away, the Store is dropped on that thread.
        let call = move || drop(give.send(wait_for(&runtime, lent)));
        let started = tasks::patient_thread("raftline-store", tasks::boxed(call));
        clock::with_timers(started).await.map_err(internal)?;
        done.await.map_err(|_| internal("it panicked"))?
    } else {
        lent.await
    };
    Ok((store, result))
}

pub(super) fn internal(reason: impl ToString) -> Error {
    Error::Internal { part: "thread of the Store", reason: reason.to_string() }
}
