//! Runs the event loop and the transport's tasks, on a dedicated thread or as one task of the
//! user's runtime.
//!
//! In this file, *the host* is that thread or task. It serves peers before the node exists, so that
//! they get responses during bootstrap and join.
//! Panics are caught and reported, and never reach the user's program.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::replica_handle::Lifetime;
use crate::base::system;
use crate::base::tasks::{self, TaskSet};
use crate::error::{Error, Result};
use crate::runtime::host::caller::Caller;
use crate::runtime::host::{Host, Phase};
use crate::store::panic_text;
use crate::transport::{Handler, Transport};

/// How long the transport may take to close its connections.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The parts of a started node that are handed to the host, the thread or task that runs them.
pub(crate) struct Launch {
    /// Creates and runs the event loop.
    pub(crate) main: BoxFuture<'static, Result<()>>,
    /// The log thread, which is joined at shutdown.
    pub(crate) log_thread: JoinHandle<()>,
    /// Disconnects once the apply task and its Store are dropped. The host waits for it last.
    pub(crate) store_gone: mpsc::Receiver<()>,
}

/// A handle to the thread or task. Dropping it before [`HostThread::run`] stops the host.
pub(crate) struct HostThread {
    launch: oneshot::Sender<Launch>,
    ended: oneshot::Receiver<()>,
}

impl HostThread {
    /// Starts serving peers. `holds` is dropped once the transport and the log are closed.
    ///
    /// # Errors
    /// If there is no thread or runtime, or the transport fails to start.
    pub(crate) fn start(
        name: &str,
        transport: Arc<dyn Transport>,
        handler: Arc<dyn Handler>,
        lifetime: Arc<Lifetime>,
        holds: mpsc::Sender<()>,
    ) -> Result<Self> {
        let (launch, launches) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let host = lifetime.replica.host.clone();
        let state = HostState {
            host: host.clone(),
            transport,
            launches,
            parts: None,
            holds,
            end,
            lifetime,
        };

        if host.config.own_thread {
            state.on_thread(name, handler)?;
        } else {
            state.in_runtime(handler)?;
        }
        Ok(Self { launch, ended })
    }

    /// Starts the node. The receiver resolves when event loop, transport and log have stopped.
    pub(crate) fn run(self, launch: Launch) -> oneshot::Receiver<()> {
        // If the host has already failed, it has reported why, and `ended` resolves immediately.
        let _ = self.launch.send(launch);
        self.ended
    }

    /// Stops a host that has no node, and waits for it.
    pub(crate) async fn cancel(self) {
        drop(self.launch);
        // An error also means that the host has stopped.
        let _ = self.ended.await;
    }
}

fn internal(reason: impl ToString) -> Error {
    Error::Internal { part: "node thread", reason: reason.to_string() }
}

fn needs_runtime(found: &str) -> Error {
    let reason = format!(
        "without its own thread, a node needs a tokio runtime that was built with enable_all() and outlives it: {found}"
    );
    Error::Config { field: "own_thread", reason }
}

/// The state that the host's thread or task owns.
struct HostState {
    host: Arc<Host>,
    transport: Arc<dyn Transport>,
    launches: oneshot::Receiver<Launch>,
    /// What the shutdown waits for: `log_thread` and `store_gone` of the [`Launch`].
    parts: Option<(JoinHandle<()>, mpsc::Receiver<()>)>,
    holds: mpsc::Sender<()>,
    end: oneshot::Sender<()>,
    lifetime: Arc<Lifetime>,
}

impl HostState {
    /// Starts the host on a new thread, and blocks until its transport has started or failed.
    fn on_thread(mut self, name: &str, handler: Arc<dyn Handler>) -> Result<()> {
        let (failed, failure) = mpsc::channel();
        let run = move || {
            let runtime = match Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => return drop(failed.send(internal(error))),
            };
            let inside = runtime.enter();
            let task_set = match self.serve(handler) {
                Ok(task_set) => task_set,
                Err(error) => return drop(failed.send(error)),
            };
            drop((failed, inside));

            runtime.block_on(task_set.run(self.run().boxed()));
            runtime.shutdown_timeout(CLOSE_TIMEOUT);
            let limit = super::shutdown_timeout(&self.host);
            self.wait_for_parts(limit);
        };

        tasks::thread(name, run).map_err(internal)?;
        // After a successful start, the thread drops the sender without a message.
        failure.recv().map_or(Ok(()), Err)
    }

    /// Starts the host as a task of the current runtime.
    fn in_runtime(self, handler: Arc<dyn Handler>) -> Result<()> {
        let runtime =
            Handle::try_current().map_err(|_| needs_runtime("there is no current runtime"))?;
        let task_set = self.serve(handler)?;
        let mut guard = HostGuard(Some(self));
        let task = async move {
            if let Some(state) = &mut guard.0 {
                task_set.run(state.run().boxed()).await;
            }
            drop(guard);
        };
        runtime.spawn(task.boxed());
        Ok(())
    }

    /// Starts the transport. Its tasks make progress only while the returned set runs.
    fn serve(&self, handler: Arc<dyn Handler>) -> Result<TaskSet> {
        let task_set = TaskSet::new();
        let start = || task_set.spawner().enter(|| self.transport.start(handler));
        match catch_unwind(AssertUnwindSafe(start)) {
            Ok(started) => started.map_err(internal)?,
            Err(panic) if self.host.config.own_thread => {
                return Err(internal(panic_text(&*panic)));
            }
            Err(panic) => return Err(needs_runtime(&panic_text(&*panic))),
        }

        let spawner = task_set.spawner().clone();
        let transport = self.transport.clone();
        self.host.set_caller(Some(Caller::new(spawner, transport, self.host.mark())));
        Ok(task_set)
    }

    /// Waits for the [`Launch`], runs the event loop to its end, and then closes the transport.
    async fn run(&mut self) {
        if let Ok(launch) = (&mut self.launches).await {
            self.parts = Some((launch.log_thread, launch.store_gone));
            contain(&self.host, "event loop", launch.main).await;
        }

        self.host.enter(Phase::Stopping);
        self.lifetime.replica.inbox.close();
        self.host.set_caller(None);

        let transport = &self.transport;
        let close = async {
            // If the transport does not close in time, the task set drops its remaining tasks.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, transport.close()).await;
            Ok(())
        };
        contain(&self.host, "transport", close.boxed()).await;
    }

    /// In a simulated test, lets a task do the second wait of [`Self::wait_for_parts`].
    #[cfg(any(test, feature = "testing"))]
    fn await_store_in_task(mut self) -> Self {
        const POLL: Duration = Duration::from_millis(1);

        let parts = self.parts.as_mut().filter(|_| system::simulation::runs_test());
        let (Some((_, store_gone)), Ok(runtime)) = (parts, Handle::try_current()) else {
            return self;
        };
        let store_gone = std::mem::replace(store_gone, mpsc::channel().1);
        let gone = async move {
            while store_gone.try_recv() == Err(mpsc::TryRecvError::Empty) {
                tokio::time::sleep(POLL).await;
            }
        };

        // The node has ended once the last `Lifetime` is dropped.
        let lifetime = self.lifetime.clone();
        let waited = tokio::time::timeout(super::shutdown_timeout(&self.host), gone);
        runtime.spawn(waited.map(|_| drop(lifetime)).boxed());
        self
    }

    /// Blocks until the log thread is gone, and then up to `limit` until the Store is.
    fn wait_for_parts(mut self, limit: Duration) {
        // The user's runtime may have shut down before the `Launch` was received.
        let untaken =
            self.launches.try_recv().ok().map(|launch| (launch.log_thread, launch.store_gone));
        drop(self.transport);
        let Some((log_thread, store_gone)) = self.parts.or(untaken) else { return };

        // The log thread holds the directory's lock. It reports its own panic.
        let _ = log_thread.join();
        drop((self.holds, self.end));
        // Nothing is ever sent. A Store that hangs is abandoned after the timeout.
        let _ = store_gone.recv_timeout(limit);
    }
}

/// Runs a component, and reports its error or panic as fatal.
async fn contain(host: &Host, part: &'static str, work: BoxFuture<'_, Result<()>>) {
    match AssertUnwindSafe(work).catch_unwind().await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => host.fatal.report(error),
        Err(panic) => host.fatal.report(Error::Internal { part, reason: panic_text(&*panic) }),
    }
}

/// Cleans up a host that runs in the user's runtime. That runtime may drop it at any time and must
/// not block on the disk, so the cleanup runs on a new thread.
struct HostGuard(Option<HostState>);

impl Drop for HostGuard {
    fn drop(&mut self) {
        let Some(state) = self.0.take() else { return };
        let host = state.host.clone();
        if host.caller().is_some() {
            host.set_caller(None);
            host.fatal.report(needs_runtime("the runtime was shut down"));
        }
        #[cfg(any(test, feature = "testing"))]
        let state = state.await_store_in_task();
        // In a simulation, that thread must not wait for the Store to be dropped: its task runs on
        // this thread, so it could not finish meanwhile.
        let limit =
            if system::is_simulated() { Duration::ZERO } else { super::shutdown_timeout(&host) };
        if let Err(error) = tasks::thread("raftline-end", move || state.wait_for_parts(limit)) {
            host.fatal.report(internal(error));
        }
    }
}
