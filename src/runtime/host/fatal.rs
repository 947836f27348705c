//! Carries the first fatal error of any component to the supervisor.
//!
//! The components decide what is fatal, and the supervisor stops the node.

use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::base::lock::lock;
use crate::error::Error;

/// Receives fatal errors. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct FatalSink {
    slot: Arc<Slot>,
}

#[derive(Debug, Default)]
struct Slot {
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct State {
    reported: bool,
    error: Option<Error>,
}

impl FatalSink {
    /// Keeps the first error and drops later ones, which are its consequences. Never blocks, and
    /// may be called from any thread.
    pub(crate) fn report(&self, error: Error) {
        let mut state = lock(&self.slot.state);
        if !state.reported {
            state.reported = true;
            state.error = Some(error);
            self.slot.wake.notify_one();
        }
    }

    /// Whether a fatal error was reported.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn is_reported(&self) -> bool {
        lock(&self.slot.state).reported
    }

    /// Waits for the error and takes it, so only one waiter gets it.
    ///
    /// # Cancel safety
    /// The error is not lost when the future is dropped.
    pub(crate) async fn wait(&self) -> Error {
        loop {
            let woken = self.slot.wake.notified();
            let error = {
                let mut state = lock(&self.slot.state);
                state.error.take()
            };
            if let Some(error) = error {
                return error;
            }
            woken.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_report_wins_and_is_not_lost() {
        let sink = FatalSink::default();
        assert!(!sink.is_reported());
        let waiter = tokio::spawn({
            let sink = sink.clone();
            async move { sink.wait().await }
        });
        tokio::task::yield_now().await;
        waiter.abort();
        let _ = waiter.await;
        sink.report(Error::NoLeader);
        sink.report(Error::Dropped);
        assert!(sink.is_reported());
        assert!(matches!(sink.wait().await, Error::NoLeader));
    }
}
