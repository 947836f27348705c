//! An open shared database, and the threads on which its methods are called.
//!
//! Invariant: no method that may block runs in the user's runtime, and the number of threads
//! grows only with the number of groups whose reads hang.
//!
//! The Stores of the groups (`member`) call it. A read runs on a blocking thread of the runtime, a
//! restore or removal on a thread of its own, and all writes and syncs on the one thread of
//! `writer`. Each call goes through the `Guard`, which holds the database and catches its panics.

use std::pin::pin;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::guard::{Called, Guard};
use super::writer::{self, Job, Write};
use super::{Replies, SharedDatabase};
use crate::base::lock::lock;
use crate::base::{system, tasks};
use crate::error::{Error, Result};
use crate::store::stream::BoxError;

/// How many reads of one database run at once. Further ones wait.
const MAX_READS: usize = 8;
/// How many of them one group may have, so that its slow queries leave room for the others.
pub(super) const MAX_READS_OF_A_GROUP: usize = MAX_READS / 2;
/// A read that takes longer no longer counts, so groups whose reads hang do not stop the others.
const SLOW_READ: Duration = Duration::from_secs(1);
/// How many restores and removals run at once. Further ones wait.
const MAX_REPLACEMENTS: usize = 4;

pub(crate) struct Access {
    pub(super) guard: Arc<Guard>,
    /// The queue of the writer, once that has started. The writer ends when this is dropped.
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    reads: Arc<Semaphore>,
    replacements: Arc<Semaphore>,
}

impl Access {
    pub(super) fn new(database: Box<dyn SharedDatabase>) -> Self {
        Self {
            guard: Arc::new(Guard::new(database)),
            jobs: Mutex::new(None),
            reads: Arc::new(Semaphore::new(MAX_READS)),
            replacements: Arc::new(Semaphore::new(MAX_REPLACEMENTS)),
        }
    }

    /// Returns when the running calls have returned, and the database has been dropped.
    pub(super) async fn close(self: Arc<Self>) {
        let mut open = self.guard.open.subscribe();
        // A database usually syncs when it closes. Without a thread, that happens here.
        drop(tasks::thread("raftline-database", move || drop(self)));
        // Nothing is sent on this channel, so the wait ends when the `Guard` is dropped.
        let _ = open.changed().await;
    }

    /// Makes a short call on a blocking thread of the runtime. `holds` is dropped when the call
    /// has returned, even if the future is dropped before.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        holds: impl Send + 'static,
        read: impl FnOnce(&dyn SharedDatabase) -> Result<T, BoxError> + Send + 'static,
    ) -> Result<Called<T>> {
        let permit = self.reads.clone().acquire_owned().await.map_err(internal)?;
        let guard = self.guard.clone();
        let read = move || {
            let _holds = holds;
            guard.call(read)
        };

        // A slow read gives up its permit, and goes on.
        let mut reading = pin!(tasks::blocking(read));
        if let Ok(read) = timeout(SLOW_READ, &mut reading).await {
            return read.map_err(internal);
        }
        drop(permit);
        reading.await.map_err(internal)
    }

    /// Makes a call that replaces or removes the rows of a group. The call borrows `lent`, which is
    /// returned with the result. The call may take long, so it gets its own thread: a blocking
    /// thread of the runtime would keep the program from exiting.
    pub(super) async fn replace<L: Send + 'static>(
        &self,
        mut lent: L,
        call: impl FnOnce(&dyn SharedDatabase, &mut L) -> Result<(), BoxError> + Send + 'static,
    ) -> Result<(L, Called<()>)> {
        let permit = self.replacements.clone().acquire_owned().await.map_err(internal)?;
        let guard = self.guard.clone();
        let runtime = Handle::current();
        let (reply, done) = oneshot::channel();

        let work = move || {
            let _runtime = runtime.enter();
            let called = guard.call(|database| call(database, &mut lent));
            // Released before the reply, because a stopping node may wait only for the caller.
            drop((guard, permit));
            drop(reply.send((lent, called)));
        };

        tasks::patient_thread("raftline-rows", tasks::boxed(work)).await.map_err(internal)?;
        done.await.map_err(internal)
    }

    /// Commits a write together with those of other groups, and then waits for a sync if asked to.
    pub(super) async fn write(&self, write: Option<Write>, needs_sync: bool) -> Result<Replies> {
        let (reply, done) = oneshot::channel();
        self.send(Job { write, needs_sync, reply }).await?;
        done.await.map_err(internal)?.raise()
    }

    /// Queues a job for the writer. The first job starts the writer's thread.
    async fn send(&self, job: Job) -> Result<()> {
        if system::is_simulated() {
            writer::run_here(&Arc::downgrade(&self.guard), job);
            return Ok(());
        }

        let start = || match &mut *lock(&self.jobs) {
            Some(jobs) => Ok(jobs.clone()),
            none @ None => Ok(none.insert(writer::start(Arc::downgrade(&self.guard))?).clone()),
        };
        let jobs = tasks::patiently(start).await.map_err(internal)?;
        jobs.send(job).map_err(internal)
    }
}

fn internal(reason: impl ToString) -> Error {
    Error::Internal { part: "thread of the shared database", reason: reason.to_string() }
}
