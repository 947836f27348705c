//! A bounded pipe that carries a backup in chunks, between a task and a thread that may block.
//!
//! Invariant: only an empty chunk ends the stream. If the sender is dropped before that, the
//! receiver gets an error, so an interrupted transfer never looks complete.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};
use tokio::sync::mpsc;

use crate::error::{Error, Result};
use crate::snapshot::CHUNK;

/// A pipe in which the sender waits while `capacity` chunks are unread.
pub(crate) fn pipe(capacity: usize) -> (Sender, Receiver) {
    let (sender, chunks) = mpsc::channel(capacity);
    (Sender(sender), Receiver { chunks, unread: Bytes::new(), has_ended: false })
}

#[derive(Clone)]
pub(crate) struct Sender(mpsc::Sender<Result<Bytes>>);

impl Sender {
    /// Sends a chunk, or the error that ends the stream. Returns false if the receiver is gone.
    pub(crate) async fn send(&self, chunk: Result<Bytes>) -> bool {
        self.0.send(chunk).await.is_ok()
    }

    /// As [`Sender::send`], on a thread outside the runtime.
    pub(crate) fn blocking_send(&self, chunk: Result<Bytes>) -> bool {
        self.0.blocking_send(chunk).is_ok()
    }
}

impl Write for Sender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(chunk) = bytes.chunks(CHUNK).next() else { return Ok(0) };
        let sent = self.blocking_send(Ok(Bytes::copy_from_slice(chunk)));
        sent.then_some(chunk.len()).ok_or(io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) struct Receiver {
    chunks: mpsc::Receiver<Result<Bytes>>,
    unread: Bytes,
    has_ended: bool,
}

impl Receiver {
    /// The next chunk; empty at the end.
    pub(crate) async fn next(&mut self) -> Result<Bytes> {
        self.chunks.recv().await.unwrap_or_else(interrupted)
    }
}

impl Read for Receiver {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() && !self.has_ended {
            let chunk = self.chunks.blocking_recv().unwrap_or_else(interrupted);
            self.unread = chunk.map_err(io::Error::other)?;
            self.has_ended = self.unread.is_empty();
        }
        (&mut self.unread).reader().read(buffer)
    }
}

fn interrupted() -> Result<Bytes> {
    Err(Error::Invalid("the transfer of the backup was interrupted".to_owned()))
}
