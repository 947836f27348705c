//! Backups over HTTP.
//!
//! ```text
//! GET  /backup       a backup of the whole state: `curl -f -o kv.backup.new http://127.0.0.1:8001/backup`
//! PUT  /backup       replaces the state of all nodes by it: `curl -T kv.backup http://127.0.0.1:8001/backup`
//! ```
//!
//! A download that breaks off is no backup. `raftctl verify kv.backup` tells, and `raftctl restore` founds a new
//! cluster from it.

use std::io::{self, Write};
use std::os::fd::AsRawFd;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::{StreamExt, stream};
use raftline::Mailbox;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;

use crate::answers::{Answer, Failed};

/// Pieces that may wait for a slow client.
const WAITING: usize = 16;

pub(crate) fn routes() -> Router<Mailbox> {
    Router::new().route("/backup", get(backup).put(restore))
}

async fn backup(State(mailbox): State<Mailbox>) -> Answer<Response> {
    // Without a leader, the client gets an error instead of a download that breaks off.
    mailbox.read_index().await?;
    let (pieces, received) = mpsc::channel(WAITING);
    let failed = pieces.clone();
    tokio::spawn(async move {
        if let Err(e) = mailbox.backup(Pipe(pieces)).await {
            // NB: a client that has gone needs no reason.
            let _ = failed.send(Err(io::Error::other(e.to_string()))).await;
        }
    });
    let next = |mut received: mpsc::Receiver<io::Result<Bytes>>| async move {
        received.recv().await.map(|piece| (piece, received))
    };
    Ok(Body::from_stream(stream::unfold(received, next)).into_response())
}

async fn restore(State(mailbox): State<Mailbox>, body: Body) -> Answer<String> {
    let file = save(body).await.map_err(|e| Failed::Bad(format!("the upload has failed: {e}")))?;
    let path = format!("/dev/fd/{}", file.as_raw_fd());
    Ok(format!("the state was replaced at index {}\n", mailbox.restore(path).await?))
}

/// Writes an upload to a file in `TMPDIR`. It has no name, so a crash leaves nothing behind.
async fn save(body: Body) -> io::Result<tokio::fs::File> {
    let (mut file, mut pieces) =
        (tokio::fs::File::from(tempfile::tempfile()?), body.into_data_stream());
    while let Some(piece) = pieces.next().await {
        file.write_all(&piece.map_err(io::Error::other)?).await?;
    }
    file.flush().await?;
    Ok(file)
}

/// Hands what is written to the download.
struct Pipe(mpsc::Sender<io::Result<Bytes>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client has gone");
        self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes))).map_err(gone)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
