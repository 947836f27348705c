//! The task that runs the `lead`, `join` or `start` of a node.

use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use futures::future::{AbortHandle, BoxFuture};
use tokio::sync::oneshot;

use crate::base::tasks;
use crate::error::{Error, Result};
use crate::store::panic_text;

pub(super) struct NodeTask {
    abort: AbortHandle,
    /// It closes once the task has been dropped without a result.
    result: oneshot::Receiver<Result<()>>,
}

impl NodeTask {
    /// Takes a boxed future, so that the code of a task is not compiled for each type of cluster.
    pub(super) fn spawn(run: BoxFuture<'static, Result<()>>) -> Self {
        let run = AssertUnwindSafe(run).catch_unwind();
        let run = run.map(|ended| ended.unwrap_or_else(|panic| Err(failed(panic_text(&*panic)))));
        let (task, result) = tasks::with_result(run);
        // In a simulation, this becomes a task of the simulation's task set.
        Self { abort: tasks::spawn(task), result }
    }

    /// Drops the node's future, and waits until that has happened.
    pub(super) async fn abort(self) {
        self.abort.abort();
        // An aborted task has no result.
        let _ = self.result.await;
    }

    pub(super) async fn join(self) -> Result<()> {
        self.result.await.unwrap_or_else(|_| Err(failed("its runtime has ended".to_owned())))
    }
}

fn failed(reason: String) -> Error {
    Error::Internal { part: "node task", reason }
}
