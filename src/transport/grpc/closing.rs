//! The shutdown signal for all streams and connections of a transport.

use tokio::sync::watch;

/// Sends the signal, at the latest when it is dropped.
#[derive(Debug)]
pub(super) struct Closer(watch::Sender<bool>);

/// Receives the signal.
#[derive(Clone, Debug)]
pub(super) struct Closing(watch::Receiver<bool>);

pub(super) fn closing() -> (Closer, Closing) {
    let (sender, receiver) = watch::channel(false);
    (Closer(sender), Closing(receiver))
}

impl Closer {
    pub(super) fn close(&self) {
        self.0.send_replace(true);
    }
}

impl Closing {
    /// Waits for the signal.
    pub(super) async fn closed(mut self) {
        // An error means that the transport is gone.
        let _ = self.0.wait_for(|closed| *closed).await;
    }
}
