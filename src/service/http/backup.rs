//! Backups over HTTP.
//!
//! A download has a `Content-Length`, so a client detects a truncated one, also through a proxy. An
//! upload goes straight to the data directories of the members, and needs no temporary file.
//!
//! The Mailbox writes and reads a backup through blocking `Write` and `Read`. `Download` and
//! `Upload` connect those to the async body through a channel.

use std::collections::HashMap;
use std::io::{self, Read, Write};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Buf;
use futures::{StreamExt, stream};
use tokio::sync::mpsc;

use crate::error::{Error, Result};
use crate::mailbox::Mailbox;

/// How many chunks are buffered between the client and the node.
const WAITING: usize = 16;

/// Routes that download and restore backups. **They have no authentication**, and let a caller read
/// and replace the whole state: put them behind your own, or use `raftctl` instead.
///
/// | request | effect |
/// | --- | --- |
/// | `GET /backup` | a backup of this mailbox's state: `umask 077; curl -f -o backup.new HOST:PORT/backup` |
/// | `PUT /backup` | replaces that state on all nodes: `curl -T backup HOST:PORT/backup` |
/// | `PUT /backup?foreign` | the same with a backup of another cluster |
pub fn backup_routes(mailbox: Mailbox) -> Router {
    Router::new().route("/backup", get(backup).put(restore)).with_state(mailbox)
}

async fn backup(State(mailbox): State<Mailbox>) -> Result<Response> {
    let (chunks, mut received) = mpsc::channel(WAITING);
    let (begun, mut begin) = mpsc::channel(2);

    // `begun` carries the length of the backup, or the error, to this handler, which reads only the
    // first message. An error after the length cannot change the HTTP status. The body then stays
    // shorter than its `Content-Length`, which the client reports as an error.
    tokio::spawn(async move {
        let open = |length| {
            let _ = begun.try_send(Ok(length));
            Download(chunks)
        };
        if let Err(error) = mailbox.backup_with_length(open).await {
            let _ = begun.try_send(Err(error));
        }
    });

    // The status is sent only when the snapshot exists.
    let length = begin.recv().await.ok_or(Error::ShuttingDown)??;
    let chunks = stream::poll_fn(move |context| received.poll_recv(context)).map(io::Result::Ok);
    let headers = [
        (header::CONTENT_LENGTH, length.to_string()),
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

async fn restore(
    State(mailbox): State<Mailbox>,
    Query(flags): Query<HashMap<String, String>>,
    body: Body,
) -> Result<String> {
    let (chunks, received) = mpsc::channel(WAITING);
    let upload = Upload { received, chunk: Bytes::new() };

    let receive = async move {
        let mut body = body.into_data_stream();
        while let Some(chunk) = body.next().await {
            // After a refusal the rest is discarded: many clients read the answer only when they
            // have sent everything.
            let _ = chunks.send(chunk.map_err(io::Error::other)).await;
        }
    };
    let restore = async {
        match flags.get("foreign").map(String::as_str) {
            None | Some("false" | "0") => mailbox.restore_from(upload).await,
            Some(_) => mailbox.restore_foreign_from(upload).await,
        }
    };

    let ((), index) = tokio::join!(receive, restore);
    Ok(format!("the state was replaced at index {}\n", index?))
}

/// A blocking reader of the request body.
struct Upload {
    received: mpsc::Receiver<io::Result<Bytes>>,
    chunk: Bytes,
}

impl Read for Upload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(chunk) = self.received.blocking_recv() else { return Ok(0) };
            self.chunk = chunk?;
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

/// A blocking writer of the response body.
struct Download(mpsc::Sender<Bytes>);

impl Write for Download {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client has gone");
        self.0.blocking_send(Bytes::copy_from_slice(bytes)).map_err(gone)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
