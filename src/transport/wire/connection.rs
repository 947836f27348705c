//! Both ends of the exchange of frames over a byte stream.
//!
//! A program's own transport uses them over any socket: `Connection` on the connecting end, and
//! `serve` on the accepting end. The *hello* is the frame with which a member identifies itself.
//!
//! Each frame follows its length (u32, little endian). Invariants:
//! - Only requests reach the handler before it has admitted the sender's hello. Until then,
//!   the caller's size limit applies, and no other kind of frame is decoded.
//! - The hello is checked again before each batch, so a removed member learns of its removal.
//! - An end that has nothing to send pings, and an end that receives nothing gives up. So no call
//!   waits forever for a peer that has disappeared.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;
use std::{fmt, io};

use bytes::{BufMut, Bytes};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter,
};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Frame;
use crate::base::internal::Opening;
use crate::base::pb;
use crate::transport::convert::malformed;
use crate::transport::{
    Handler, Heard, Held, Refusal, SnapshotStream, TransportError, check_welcome, is_probe, shape,
};
use crate::types::Message;

/// The largest frame that [`Connection`] and [`serve`] send or accept, in bytes. It is enough for a
/// `Config::max_entry_size` of 256 MiB. Memory is allocated only as the bytes of a frame arrive.
pub const MAX_FRAME: usize = 260 << 20;
/// The lowest limit for a request, in bytes. The pieces of a restore must fit, whatever the
/// configured size of entries.
const MIN_REQUEST_LIMIT: u64 = 2 << 20;
/// Messages are added to a frame until it has this many bytes.
const BATCH: usize = 1 << 20;
/// How long an end may have nothing to send before it sends a ping.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// A connection fails if a read or a write makes no progress for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

type Reader = BufReader<Box<dyn AsyncRead + Send + Unpin>>;
type Writer = BufWriter<Box<dyn AsyncWrite + Send + Unpin>>;

/// The connecting end of a byte stream whose other end runs [`serve`].
///
/// A connection has one use: a lane of messages, a snapshot, or a request. Every call fails after
/// 10 s without a byte from the peer. Dropping a call closes the connection.
pub struct Connection {
    addr: String,
    reader: Reader,
    writer: Writer,
    /// Whether the other end has sent anything.
    has_answered: bool,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("addr", &self.addr).finish_non_exhaustive()
    }
}

impl Connection {
    /// Wraps a stream that is connected to `addr`. The address is used only in errors.
    pub fn new(addr: &str, io: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let (reader, writer) = split(io);
        Self { addr: addr.to_owned(), reader, writer, has_answered: false }
    }

    /// Sends a request and waits for its response. The caller applies its own timeout.
    ///
    /// # Errors
    /// `Lost` if the connection failed: the peer may have executed the request.
    /// A [probe](crate::transport::Transport::call) is `Refused` if the peer has sent anything.
    pub async fn call(mut self, request: pb::Request) -> Result<pb::Response, TransportError> {
        let is_probe = is_probe(&request);
        let error = match self.ask(Frame::Request(request)).await {
            Ok(Frame::Response(response)) => return Ok(response),
            Ok(_) => self.unexpected(),
            Err(error) => error,
        };
        Err(error.of_probe(Heard::rejection_if(is_probe && self.has_answered)))
    }

    /// Identifies this node with a hello from [`Handler::hello`], and verifies the peer's identity.
    /// Messages and snapshots need this first.
    ///
    /// # Errors
    /// `Refused` if either node refuses the other, `Lost` if the connection failed.
    pub async fn handshake(mut self, hello: pb::Hello) -> Result<Self, TransportError> {
        match self.ask(Frame::Hello(hello.clone())).await? {
            Frame::Hello(welcome) => {
                check_welcome(&hello, &welcome)?;
                Ok(self)
            }
            _ => Err(self.unexpected()),
        }
    }

    /// Sends the messages of a queue in order and in batches, until the queue is closed.
    ///
    /// # Errors
    /// `Refused` or `Lost` when the connection ends. Messages in transit may be lost.
    pub async fn send(self, queue: &mut mpsc::Receiver<Message>) -> Result<(), TransportError> {
        let batches = stream::unfold(queue, |queue| async {
            let first = queue.recv().await?;
            let mut size = first.size();
            let mut batch = vec![first];
            while size < BATCH
                && let Ok(message) = queue.try_recv()
            {
                size += message.size();
                batch.push(message);
            }
            Some((Ok(Frame::Messages(batch)), queue))
        });
        self.send_to_end(batches).await
    }

    /// Sends a snapshot, and returns when the peer has it on disk.
    ///
    /// # Errors
    /// `Refused` by the peer, or `Lost` if the connection or the body failed.
    pub async fn send_snapshot(
        self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let header = stream::iter([Ok(Frame::Snapshot(message))]);
        self.send_to_end(header.chain(body.map_ok(Frame::Chunk))).await
    }

    /// Asks how much of a snapshot file the peer has kept from an interrupted transfer.
    ///
    /// # Errors
    /// `Refused` by the peer, or `Lost` if the connection failed.
    pub async fn snapshot_held(mut self, file: u64) -> Result<Held, TransportError> {
        match self.ask(Frame::AskHeld(file)).await? {
            Frame::Held(held) => Ok(held),
            _ => Err(self.unexpected()),
        }
    }

    async fn send_to_end(
        mut self,
        frames: impl Stream<Item = io::Result<Frame>>,
    ) -> Result<(), TransportError> {
        match self.exchange(frames.chain(stream::iter([Ok(Frame::End)]))).await? {
            Frame::End => Ok(()),
            _ => Err(self.unexpected()),
        }
    }

    async fn ask(&mut self, frame: Frame) -> Result<Frame, TransportError> {
        self.exchange(stream::iter([Ok(frame)])).await
    }

    /// Sends frames and returns the answer. A refusal can arrive before all frames are sent.
    async fn exchange(
        &mut self,
        frames: impl Stream<Item = io::Result<Frame>>,
    ) -> Result<Frame, TransportError> {
        let reading = async {
            let first = in_time(self.reader.fill_buf()).await;
            self.has_answered |= match &first {
                Ok(bytes) => !bytes.is_empty(),
                // This is how a TLS stream reports an alert.
                Err(error) => error.kind() == io::ErrorKind::InvalidData,
            };
            first?;
            read(&mut self.reader).await
        };

        let answer = tokio::select! {
            biased;
            answer = reading => answer,
            Err(error) = write(&mut self.writer, frames) => Err(error),
        };
        match answer {
            Ok(Frame::Refused(refusal)) => Err(refusal.into()),
            Ok(frame) => Ok(frame),
            Err(error) => Err(TransportError::lost(&self.addr, error.to_string())),
        }
    }

    fn unexpected(&self) -> TransportError {
        TransportError::lost(&self.addr, "the peer sent an unexpected frame")
    }
}

/// Serves one accepted byte stream, whose other end is a [`Connection`], until it is done.
///
/// Run it in a task of its own, and abort the task to close the connection.
///
/// `max_request` limits the first frame in bytes, and so the memory that an unknown client can
/// take. Pass the node's `Config::message_size()`. A lower value than 2 MiB counts as 2 MiB. An
/// admitted member may send up to [`MAX_FRAME`].
///
/// # Errors
/// The connection failed, was silent for 10 s, or a member sent an invalid frame. The peer
/// reports the failure too, so logging the error is optional. A refusal is not an error here.
pub async fn serve(
    io: impl AsyncRead + AsyncWrite + Send + 'static,
    handler: &dyn Handler,
    max_request: u64,
) -> io::Result<()> {
    let (mut reader, mut writer) = split(io);
    let (answers, mut queue) = mpsc::channel(1);
    let max_request = max_request.max(MIN_REQUEST_LIMIT);

    let receiving = async move {
        let answer = receive(&mut reader, &answers, handler, max_request).await?;
        answers.send(answer.unwrap_or_else(Frame::Refused)).await.map_err(io::Error::other)?;
        drop(answers);
        // Closing a socket with unread bytes resets it, and the peer could lose the answer.
        let _ = timeout(STALL_TIMEOUT, tokio::io::copy(&mut reader, &mut tokio::io::sink())).await;
        Ok(())
    };
    let sending = write(&mut writer, stream::poll_fn(|cx| queue.poll_recv(cx)).map(Ok));
    tokio::try_join!(receiving, sending).map(drop)
}

/// Passes the frames of a connection to the handler. Returns the final answer or the refusal that
/// the caller must send. The outer error means that the connection has failed.
async fn receive(
    reader: &mut Reader,
    answers: &mpsc::Sender<Frame>,
    handler: &dyn Handler,
    max_request: u64,
) -> io::Result<Result<Frame, Refusal>> {
    let length = in_time(reader.read_u32_le()).await?;
    if u64::from(length) > max_request {
        let reason = format!("a request of {length} bytes exceeds the limit of {max_request}");
        return Ok(Err(malformed(reason)));
    }

    let hello = match shape::decode(read_body(reader, length).await?) {
        Ok(Opening { hello: Some(hello), request: None }) => hello,
        Ok(Opening { hello: None, request: Some(request) }) => {
            return Ok(Ok(Frame::Response(handler.call(request).await)));
        }
        Ok(_) => return Ok(Err(malformed("a connection must begin with a hello or a request"))),
        Err(refusal) => return Ok(Err(refusal)),
    };

    match handler.admit(&hello) {
        Ok(welcome) => answers.send(Frame::Hello(welcome)).await.map_err(io::Error::other)?,
        Err(refusal) => return Ok(Err(refusal)),
    }

    let fits = |m: &Message, is_snapshot: bool| {
        (m.from(), m.to(), m.snapshot.is_some()) == (hello.from, hello.to, is_snapshot)
    };
    loop {
        let frame = read(reader).await?;
        if let Err(refusal) = handler.admit(&hello) {
            return Ok(Err(refusal));
        }
        let answer = match frame {
            Frame::Messages(messages) if messages.iter().all(|m| fits(m, false)) => {
                handler.messages(hello.from, messages);
                continue;
            }
            Frame::Snapshot(message) if fits(&message, true) => {
                receive_snapshot(reader, message, handler).await.map(|()| Frame::End)
            }
            Frame::AskHeld(file) => handler.snapshot_held(hello.from, file).map(Frame::Held),
            Frame::End => Ok(Frame::End),
            _ => Err(malformed("an unexpected frame, or a message that does not match the hello")),
        };
        return Ok(answer);
    }
}

/// Passes a snapshot to the handler, and feeds its body from the frames that follow.
async fn receive_snapshot(
    reader: &mut Reader,
    message: Message,
    handler: &dyn Handler,
) -> Result<(), Refusal> {
    let (chunks, mut queue) = mpsc::channel(1);
    let feed = async move {
        loop {
            let chunk = match read(reader).await {
                Ok(Frame::Chunk(bytes)) => Ok(bytes),
                Ok(Frame::End) => break,
                Ok(_) => Err(invalid("an unexpected frame inside a snapshot")),
                Err(error) => Err(error),
            };
            let failed = chunk.is_err();
            if chunks.send(chunk).await.is_err() || failed {
                break;
            }
        }
        drop(chunks);
        // Only the handler's result ends the `select!` below.
        pending().await
    };

    let body = stream::poll_fn(move |cx| queue.poll_recv(cx)).boxed();
    tokio::select! {
        result = handler.snapshot(message.from(), message, body) => result,
        never = feed => never,
    }
}

fn split(io: impl AsyncRead + AsyncWrite + Send + 'static) -> (Reader, Writer) {
    let (reader, writer) = tokio::io::split(io);
    (BufReader::new(Box::new(reader)), BufWriter::new(Box::new(writer)))
}

/// Reads the next frame other than a ping.
async fn read(reader: &mut Reader) -> io::Result<Frame> {
    loop {
        let length = in_time(reader.read_u32_le()).await?;
        match Frame::decode(read_body(reader, length).await?).map_err(invalid)? {
            Frame::Ping => {}
            frame => return Ok(frame),
        }
    }
}

async fn read_body(reader: &mut Reader, length: u32) -> io::Result<Bytes> {
    let length = check_length(length as usize)?;
    let mut bytes = Vec::new();
    while let missing @ 1.. = length - bytes.len() {
        // The announced length is untrusted, so grow the buffer only as bytes arrive, at most
        // doubling it each time.
        if bytes.len() == bytes.capacity() {
            bytes.reserve_exact(missing.min(bytes.len().max(64 << 10)));
        }
        if in_time(reader.read_buf(&mut (&mut bytes).limit(missing))).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(bytes.into())
}

/// Writes all frames, and pings while it waits for the next one.
async fn write(
    writer: &mut Writer,
    frames: impl Stream<Item = io::Result<Frame>>,
) -> io::Result<()> {
    let mut frames = pin!(frames);
    while let Some(frame) =
        timeout(PING_INTERVAL, frames.next()).await.unwrap_or(Some(Ok(Frame::Ping)))
    {
        let mut bytes: Bytes = frame?.encode();
        in_time(writer.write_u32_le(check_length(bytes.len())? as u32)).await?;
        while !bytes.is_empty() {
            if in_time(writer.write_buf(&mut bytes)).await? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        in_time(writer.flush()).await?;
    }
    Ok(())
}

fn check_length(length: usize) -> io::Result<usize> {
    if length > MAX_FRAME {
        return Err(invalid(format!("a frame of {length} bytes exceeds the limit of {MAX_FRAME}")));
    }
    Ok(length)
}

/// Fails a read or a write that takes longer than [`STALL_TIMEOUT`].
async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(STALL_TIMEOUT, step).await.unwrap_or_else(|_| {
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("no progress for {STALL_TIMEOUT:?}")))
    })
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}
