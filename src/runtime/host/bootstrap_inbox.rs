//! Passes the bootstrap requests of peers to the bootstrap task. That task alone owns the data
//! directory, so its answers and its next steps never contradict each other.

use std::sync::{Arc, PoisonError, RwLock};

use tokio::sync::{mpsc, oneshot};

use crate::base::pb;

/// The queue limit. Above it, a peer gets a plain `Info` answer, and retries.
const MAX_WAITING: usize = 64;

/// A peer's bootstrap request, and the channel for its answer.
#[derive(Debug)]
pub(crate) struct BootstrapRequest {
    pub(crate) found: pb::Found,
    pub(crate) reply: oneshot::Sender<pb::InfoAnswer>,
}

/// The sending side of the queue of bootstrap requests; cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootstrapInbox {
    open: Arc<RwLock<Option<mpsc::Sender<BootstrapRequest>>>>,
}

/// The receiving side of the queue of bootstrap requests. Dropping it closes the inbox.
#[derive(Debug)]
pub(crate) struct BootstrapRequests {
    inbox: BootstrapInbox,
    receiver: mpsc::Receiver<BootstrapRequest>,
}

impl BootstrapInbox {
    /// Opens the inbox.
    pub(crate) fn open(&self) -> BootstrapRequests {
        let (sender, receiver) = mpsc::channel(MAX_WAITING);
        self.set(Some(sender));
        BootstrapRequests { inbox: self.clone(), receiver }
    }

    /// Passes a peer's request to the bootstrap task, and waits for its answer. None if the inbox
    /// is closed or full.
    pub(crate) async fn ask(&self, found: pb::Found) -> Option<pb::InfoAnswer> {
        let sender = self.open.read().unwrap_or_else(PoisonError::into_inner).clone()?;
        let (reply, answer) = oneshot::channel();
        sender.try_send(BootstrapRequest { found, reply }).ok()?;
        answer.await.ok()
    }

    fn set(&self, sender: Option<mpsc::Sender<BootstrapRequest>>) {
        *self.open.write().unwrap_or_else(PoisonError::into_inner) = sender;
    }
}

impl BootstrapRequests {
    /// The next request.
    ///
    /// # Cancel safety
    /// No request is lost when the future is dropped.
    pub(crate) async fn next(&mut self) -> Option<BootstrapRequest> {
        self.receiver.recv().await
    }
}

impl Drop for BootstrapRequests {
    fn drop(&mut self) {
        self.inbox.set(None);
    }
}
