//! A backup that `raftctl` fetches piece by piece.
//!
//! Invariants: one download runs at a time, and a new one ends the one before. If nobody asks for a piece for
//! [`SILENCE`], the download ends, so that it holds no file.

use std::io::{self, Write};
use std::sync::Mutex;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::{Mailbox, SILENCE};
use crate::driver::lifecycle::open::random_number;
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::tasks;

/// The most bytes of a piece.
const PIECE: usize = 256 << 10;

type Asker = oneshot::Sender<Result<Bytes>>;

/// The number of the running download, and the way to its task.
#[derive(Debug, Default)]
pub(super) struct Downloads(Mutex<Option<(u64, mpsc::Sender<Asker>)>>);

impl Downloads {
    /// Returns the number of the download.
    pub(super) fn begin(&self, mailbox: Mailbox) -> Result<u64> {
        let (number, (asks, askers)) = (random_number()?, mpsc::channel(1));
        *lock(&self.0) = Some((number, asks));
        mailbox.shared.caller().ok_or(Error::ShuttingDown)?.detach(serve(mailbox, askers));
        Ok(number)
    }

    /// The next piece. Empty: the backup is complete.
    pub(super) async fn next(&self, number: u64) -> Result<Bytes> {
        let ended = || {
            Error::Invalid("this backup has waited too long, or another one has begun".to_owned())
        };
        let running = lock(&self.0).clone().filter(|(running, _)| *running == number);
        let (asker, piece) = oneshot::channel();
        running.ok_or_else(ended)?.1.send(asker).await.map_err(|_| ended())?;
        piece.await.map_err(|_| ended())?
    }
}

async fn serve(mailbox: Mailbox, mut askers: mpsc::Receiver<Asker>) {
    let (written, mut pieces) = mpsc::channel(4);
    let writing = tasks::spawn(async move {
        let end = mailbox.backup(Pipe(written.clone())).await.map(|_| Bytes::new());
        // NB: if nobody asks any more, nobody needs the end.
        let _ = written.send(end).await;
    });
    while let Ok(Some(mut asker)) = tokio::time::timeout(SILENCE, askers.recv()).await {
        let piece = tokio::select! {
            piece = pieces.recv() => piece,
            () = asker.closed() => None,
        };
        if piece.is_none_or(|piece| asker.send(piece).is_err()) {
            break;
        }
    }
    writing.abort();
}

struct Pipe(mpsc::Sender<Result<Bytes>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(piece) = bytes.chunks(PIECE).next() else { return Ok(0) };
        self.0
            .blocking_send(Ok(Bytes::copy_from_slice(piece)))
            .map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
