//! The shutdown signal for all streams and connections of a transport.

use tokio::sync::watch;

/// Receives the transport's shutdown signal: the value `true`, or the drop of the sender.
#[derive(Clone, Debug)]
pub(super) struct Closing(pub(super) watch::Receiver<bool>);

impl Closing {
    /// Runs `work`, and returns `None` if the transport closes first. A result that is ready wins.
    pub(super) async fn interrupt<T>(self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.closed() => None,
        }
    }

    /// Waits until the transport closes.
    pub(super) async fn closed(mut self) {
        // An error means that the transport is gone.
        let _ = self.0.wait_for(|closed| *closed).await;
    }
}
