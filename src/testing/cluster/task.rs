//! The task that runs the `lead`, `join` or `start` of a node.
//!
//! Invariant: the failure of a node is returned by [`NodeTask::join`], or else causes a panic when
//! the task's handle is dropped.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};

use futures::FutureExt;
use futures::future::{AbortHandle, BoxFuture, Shared};
use tokio::sync::oneshot;

use crate::base::lock::lock;
use crate::base::tasks;
use crate::error::{Error, Result};
use crate::store::panic_text;
use crate::types::NodeId;

pub(super) struct NodeTask {
    id: NodeId,
    abort: AbortHandle,
    /// None until the node has ended, and again once `join` has taken it.
    result: Arc<Mutex<Option<Result<()>>>>,
    /// It completes once the task has ended or has been dropped.
    end: Shared<oneshot::Receiver<()>>,
}

impl NodeTask {
    /// Takes a boxed future, so that the code of a task is not compiled for each type of cluster.
    pub(super) fn spawn(id: NodeId, run: BoxFuture<'static, Result<()>>) -> Self {
        let result = Arc::new(Mutex::new(None));
        let place = result.clone();
        let run = AssertUnwindSafe(run).catch_unwind().map(move |ended| {
            *lock(&place) = Some(ended.unwrap_or_else(|panic| Err(broken(panic_text(&*panic)))));
        });
        let (task, end) = tasks::with_result(run);
        // In a simulation, this becomes a task of the simulation's task set.
        Self { id, abort: tasks::spawn(task), result, end: end.shared() }
    }

    /// Drops the node's future, and waits until that has happened.
    pub(super) async fn abort(&self) {
        self.abort.abort();
        self.ended().await;
    }

    pub(super) async fn ended(&self) {
        // An aborted task has no result.
        let _ = self.end.clone().await;
    }

    pub(super) fn has_ended(&self) -> bool {
        lock(&self.result).is_some()
    }

    pub(super) async fn join(self) -> Result<()> {
        self.ended().await;
        lock(&self.result).take().unwrap_or_else(|| Err(broken("its runtime has ended".to_owned())))
    }

    /// Fails if the node has failed.
    pub(super) fn check(&self) -> Result<()> {
        self.failure().map_or(Ok(()), |failure| Err(Error::fatal(failure)))
    }

    fn failure(&self) -> Option<String> {
        match &*lock(&self.result) {
            // A removal is an order of the test, and no fault of the node.
            None | Some(Ok(()) | Err(Error::Removed { .. })) => None,
            Some(Err(error)) => Some(format!(
                "node {id} has failed: {error}\n  If the test expects that, take the error with \
                 Cluster::ended({id})",
                id = self.id
            )),
        }
    }
}

impl Drop for NodeTask {
    #[expect(clippy::panic, clippy::print_stderr, reason = "this is how a test fails")]
    fn drop(&mut self) {
        let Some(failure) = self.failure() else { return };
        if !std::thread::panicking() {
            panic!("{failure}");
        }
        // A second panic would abort the process. This failure is the likely cause of the first.
        eprintln!("{failure}");
    }
}

fn broken(reason: String) -> Error {
    Error::Internal { part: "node task", reason }
}
