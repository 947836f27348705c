//! Moves a backup between `raftctl` and this node, one chunk per request, without a temporary file.
//!
//! Invariants:
//! - One upload and one download run at a time. A new one cancels the previous one.
//! - A transfer without a request for [`IDLE_TIMEOUT`] is cancelled, so that it holds no file.
//! - An upload replaces the state only after `raftctl` has sent the empty last chunk.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::admin::chunks::Chunks;
use crate::driver::data_dir::random_number;
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::mailbox::Mailbox;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What `raftctl` has sent, and the channel for the reply.
type Request = (Bytes, oneshot::Sender<Result<Bytes>>);

/// The backup download or upload in progress, if any: its id, and the channel to its task.
#[derive(Debug, Default)]
pub(super) struct Transfer(Mutex<Option<(u64, mpsc::Sender<Request>)>>);

impl Transfer {
    /// Starts `serve`, which is [`download`] or [`upload`]. Returns the id of the transfer.
    pub(super) fn begin<F: Future<Output = ()> + Send + 'static>(
        &self,
        mailbox: Mailbox,
        serve: impl FnOnce(Mailbox, mpsc::Receiver<Request>) -> F,
    ) -> Result<u64> {
        let (id, (sender, requests)) = (random_number()?, mpsc::channel(1));
        *lock(&self.0) = Some((id, sender));
        mailbox.group.host.caller().ok_or(Error::ShuttingDown)?.detach(serve(mailbox, requests));
        Ok(id)
    }

    /// Passes one request to the transfer with this id, and returns its reply.
    pub(super) async fn exchange(&self, id: u64, chunk: Bytes) -> Result<Bytes> {
        let ended = || Error::Invalid("the transfer timed out, or a newer one replaced it".into());
        let running = lock(&self.0).clone().filter(|(running, _)| *running == id);
        let (reply, replied) = oneshot::channel();
        running.ok_or_else(ended)?.1.send((chunk, reply)).await.map_err(|_| ended())?;
        replied.await.map_err(|_| Error::unknown("the transfer ended without a result"))?
    }
}

/// Replies to each request with the next chunk of a new backup. The last one is empty.
pub(super) async fn download(mailbox: Mailbox, mut requests: mpsc::Receiver<Request>) {
    let mut opened = None;
    while let Ok(Some((_, mut reply))) = timeout(IDLE_TIMEOUT, requests.recv()).await {
        let next = async {
            if let Some(chunks) = &mut opened {
                return Chunks::next(chunks).await;
            }
            let file = mailbox.open_backup().await?.file_chunks();
            opened.insert(Chunks::read_ahead(file.map(|chunk| Ok(chunk?)))?).next().await
        };
        let chunk = tokio::select! {
            biased;
            chunk = next => chunk,
            () = reply.closed() => break,
        };
        let failed = chunk.is_err();
        if reply.send(chunk).is_err() || failed {
            break;
        }
    }
}

/// Restores a backup that `raftctl` uploads, one chunk per request. Replies to each request with 0,
/// and to the last one with the log index of the restore.
pub(super) async fn upload(mailbox: Mailbox, mut requests: mpsc::Receiver<Request>, foreign: bool) {
    let (sender, receiver) = mpsc::channel(1);
    let mut restore = mailbox.restore_stream(Chunks(receiver).into_reader(), foreign).boxed();
    // The restore is polled only during a request, so that its error can be returned.
    while let Ok(Some((chunk, reply))) = timeout(IDLE_TIMEOUT, requests.recv()).await {
        let is_last = chunk.is_empty();
        let result = tokio::select! {
            biased;
            ended = &mut restore => ended,
            sent = sender.send(Ok(chunk)) => match sent.is_ok() && !is_last {
                true => Ok(0),
                false => (&mut restore).await,
            },
        };
        let continues = matches!(result, Ok(0));
        if reply.send(result.map(|index| index.to_string().into())).is_err() || !continues {
            return;
        }
    }
}
