//! A backup that `raftctl` sends piece by piece, to restore it into the running cluster.
//!
//! The pieces go straight to the members, so the node needs no space for the upload. Invariants:
//! - One upload runs at a time, and a new one ends the one before.
//! - The backup ends only when `raftctl` sends its end. If no piece comes for [`SILENCE`], nothing is replaced.

use std::io::{self, Read};
use std::sync::Mutex;

use bytes::{Buf, Bytes};
use futures::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::{Mailbox, SILENCE};
use crate::driver::lifecycle::open::random_number;
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::types::Index;

/// A piece, and where its answer goes. An empty piece is the end.
type Piece = (Bytes, oneshot::Sender<Result<Index>>);

/// The number of the running upload, and the channel to its task.
#[derive(Debug, Default)]
pub(super) struct Uploads(Mutex<Option<(u64, mpsc::Sender<Piece>)>>);

impl Uploads {
    /// Returns the number of the upload.
    pub(super) fn begin(&self, mailbox: Mailbox, foreign: bool) -> Result<u64> {
        let (number, (sender, pieces)) = (random_number()?, mpsc::channel(1));
        *lock(&self.0) = Some((number, sender));
        let caller = mailbox.shared.caller().ok_or(Error::ShuttingDown)?;
        caller.detach(serve(mailbox, foreign, pieces));
        Ok(number)
    }

    /// Takes the next piece and returns 0. After the empty last one, returns the log index of the replacement.
    pub(super) async fn take(&self, number: u64, piece: Bytes) -> Result<Index> {
        let ended = || {
            Error::Invalid("this restore has waited too long, or another one has begun".to_owned())
        };
        let running = lock(&self.0).clone().filter(|(running, _)| *running == number);
        let (answer, answered) = oneshot::channel();
        running.ok_or_else(ended)?.1.send((piece, answer)).await.map_err(|_| ended())?;
        answered.await.map_err(|_| Error::unknown("the restore has ended without a result"))?
    }
}

async fn serve(mailbox: Mailbox, foreign: bool, mut pieces: mpsc::Receiver<Piece>) {
    let (pipe, received) = mpsc::channel(1);
    let reader = Pipe { received, piece: Bytes::new(), has_ended: false };
    let mut restore = mailbox.restore_stream(reader, foreign).boxed();
    loop {
        // The restore is polled only while a piece is being handed over, so its error has a request to answer.
        let Ok(Some((piece, answer))) = timeout(SILENCE, pieces.recv()).await else { return };
        let is_last = piece.is_empty();
        let result = tokio::select! {
            ended = &mut restore => ended,
            sent = pipe.send(piece) => match sent.is_ok() && !is_last {
                true => Ok(0),
                false => (&mut restore).await,
            },
        };
        let goes_on = matches!(result, Ok(0));
        if answer.send(result).is_err() || !goes_on {
            return;
        }
    }
}

/// The upload as a stream of bytes.
struct Pipe {
    received: mpsc::Receiver<Bytes>,
    piece: Bytes,
    has_ended: bool,
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.piece.is_empty() && !self.has_ended {
            let piece = self.received.blocking_recv();
            self.piece = piece.ok_or_else(|| io::Error::other("the upload was interrupted"))?;
            self.has_ended = self.piece.is_empty();
        }
        (&mut self.piece).reader().read(buffer)
    }
}
