//! Moves a backup between `raftctl` and this node, one chunk per request, without a temporary file.
//!
//! Each *transfer* is a task with a random id, which `Transfers::begin` returns to raftctl. Every
//! later request names that id, and `Transfers::exchange` passes it to the task. The long commands
//! of the archive use `Transfers` in the same way.
//!
//! Invariants:
//! - The number of uploads and downloads is limited. A further upload cancels the oldest transfer.
//!   A further download is refused, or no backup that outlasts its schedule would ever complete.
//! - A transfer without a request for [`IDLE_TIMEOUT`] is cancelled, so that it holds no file.
//! - An upload replaces the state only after `raftctl` has sent the empty last chunk.

use std::io::Read;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::admin::chunks::Chunks;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::data_dir::random_number;
use crate::storage::snapshot::SnapshotReader;
use crate::types::commands::FORGOTTEN;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What `raftctl` has sent, and the channel for the reply.
type Request = (Bytes, oneshot::Sender<Result<Bytes>>);

/// The backup downloads or uploads in progress: the id of each, and the channel to its task.
#[derive(Debug)]
pub(crate) struct Transfers {
    running: Mutex<Vec<(u64, mpsc::Sender<Request>)>>,
    capacity: usize,
}

impl Transfers {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { running: Mutex::default(), capacity }
    }

    /// Starts `serve`, which is [`download`] or [`upload`], on the node of this Mailbox. Returns the
    /// id of the transfer.
    pub(crate) fn begin<F: Future<Output = ()> + Send + 'static>(
        &self,
        node: &Mailbox,
        serve: impl FnOnce(mpsc::Receiver<Request>) -> F,
    ) -> Result<u64> {
        self.add(lock(&self.running), node, serve)
    }

    /// As [`Transfers::begin`], but cancels no other transfer.
    ///
    /// # Errors
    /// `NotReady` if there is no room for another one.
    pub(crate) fn begin_if_free<F: Future<Output = ()> + Send + 'static>(
        &self,
        node: &Mailbox,
        serve: impl FnOnce(mpsc::Receiver<Request>) -> F,
    ) -> Result<u64> {
        let running = lock(&self.running);
        let count = running.iter().filter(|(_, task)| !task.is_closed()).count();
        if count >= self.capacity {
            let reason = format!(
                "this node is already moving {count} backups: wait for one of them, or ask another \
                 node. One whose raftctl was stopped ends after {} s",
                IDLE_TIMEOUT.as_secs()
            );
            return Err(Error::not_ready(reason));
        }
        self.add(running, node, serve)
    }

    fn add<F: Future<Output = ()> + Send + 'static>(
        &self,
        mut running: MutexGuard<'_, Vec<(u64, mpsc::Sender<Request>)>>,
        node: &Mailbox,
        serve: impl FnOnce(mpsc::Receiver<Request>) -> F,
    ) -> Result<u64> {
        let id = random_number()?;
        let (sender, requests) = mpsc::channel(1);

        // The newest transfer comes first. Dropping the channel of the oldest ends its task.
        running.retain(|(_, task)| !task.is_closed());
        running.insert(0, (id, sender));
        running.truncate(self.capacity);

        node.replica.host.caller().ok_or(Error::ShuttingDown)?.detach(serve(requests));
        Ok(id)
    }

    /// The next chunk of a download.
    pub(crate) async fn next_piece(&self, id: u64) -> Result<Bytes> {
        match self.exchange(id, Bytes::new()).await {
            // A download changes nothing, so its outcome is never unknown.
            Err(Error::Unknown { reason }) => Err(Error::Invalid(reason)),
            chunk => chunk,
        }
    }

    /// Passes one request to the transfer with this id, and returns its reply.
    pub(crate) async fn exchange(&self, id: u64, chunk: Bytes) -> Result<Bytes> {
        let ended = || Error::Invalid(FORGOTTEN.into());
        let running = lock(&self.running).iter().find(|(running, _)| *running == id).cloned();
        let (_, task) = running.ok_or_else(ended)?;

        let (reply, replied) = oneshot::channel();
        task.send((chunk, reply)).await.map_err(|_| ended())?;
        // The channel must close as soon as a newer transfer cancels this one.
        drop(task);
        replied.await.map_err(|_| Error::unknown("the transfer ended without a result"))?
    }
}

/// Replies to each request with the next chunk of a new backup. The last one is empty.
pub(crate) async fn download(
    open: impl Future<Output = Result<SnapshotReader>>,
    mut requests: mpsc::Receiver<Request>,
) {
    let mut open = pin!(open);
    let mut opened = None;
    while let Ok(Some((_, mut reply))) = timeout(IDLE_TIMEOUT, requests.recv()).await {
        let next = async {
            if let Some(chunks) = &mut opened {
                return Chunks::next(chunks).await;
            }
            let file = open.as_mut().await?.file_chunks();
            opened.insert(Chunks::read_ahead(file.map(|chunk| Ok(chunk?)))?).next().await
        };
        let chunk = tokio::select! {
            biased;
            chunk = next => chunk,
            () = reply.closed() => break,
        };

        let continues = chunk.as_ref().is_ok_and(|chunk| !chunk.is_empty());
        if reply.send(chunk).is_err() || !continues {
            break;
        }
    }
}

/// Passes a backup that `raftctl` uploads to `restore`, one chunk per request. The reply 0 asks for
/// the next chunk. The last reply is the result of `restore`, such as the index of its entry, which
/// is never 0.
pub(crate) async fn upload<F: Future<Output = Result<u64>> + Send>(
    restore: impl FnOnce(Box<dyn Read + Send>) -> F,
    mut requests: mpsc::Receiver<Request>,
) {
    let (sender, receiver) = mpsc::channel(1);
    let mut restore = restore(Box::new(Chunks(receiver).into_reader())).boxed();

    // The restore is polled only during a request, so that its error can be returned.
    while let Ok(Some((chunk, reply))) = timeout(IDLE_TIMEOUT, requests.recv()).await {
        let is_last = chunk.is_empty();
        let result = tokio::select! {
            biased;
            ended = &mut restore => ended,
            sent = sender.send(Ok(chunk)) => {
                let expects_more = sent.is_ok() && !is_last;
                if expects_more { Ok(0) } else { (&mut restore).await }
            }
        };

        let continues = matches!(result, Ok(0));
        if reply.send(result.map(|index| index.to_string().into())).is_err() || !continues {
            return;
        }
    }
}
