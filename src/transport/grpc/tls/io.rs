//! A connection with or without TLS. An accepted connection detects TLS by its first byte.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::Accept;
use tokio_rustls::{TlsAcceptor, TlsStream};

use super::chain::{self, Role, Time};
use super::files::Loaded;
use super::open::Grant;
use super::{PeerCertificate, Security, messages};

/// The first byte of every TLS connection: a handshake record (RFC 8446, section 5.1).
const HANDSHAKE: u8 = 0x16;

/// An established connection, plain or encrypted.
pub(in crate::transport::grpc) enum Io {
    Plain(TcpStream),
    Tls(Box<Encrypted>),
}

/// A TLS connection that fails once its certificates no longer verify.
pub(in crate::transport::grpc) struct Encrypted {
    pub(super) stream: TlsStream<TcpStream>,
    pub(super) grant: Arc<Grant>,
}

/// The time until a certificate of a new connection expires, or `None` without TLS.
pub(in crate::transport::grpc) fn time_left(io: &Io) -> Option<Duration> {
    match io {
        Io::Plain(_) => None,
        Io::Tls(io) => io.grant.time_left(),
    }
}

/// Calls the same method of whichever stream it is.
macro_rules! either {
    ($self:ident, $cx:ident, $io:ident => $call:expr) => {
        match $self.get_mut() {
            Io::Plain($io) => $call,
            Io::Tls(encrypted) => {
                encrypted.grant.check($cx)?;
                let $io = &mut encrypted.stream;
                $call
            }
        }
    };
}

impl AsyncRead for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        either!(self, cx, io => Pin::new(io).poll_read(cx, buf)).map_err(messages::reworded)
    }
}

impl AsyncWrite for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(self, cx, io => Pin::new(io).poll_write(cx, buf))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, cx, io => Pin::new(io).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, cx, io => Pin::new(io).poll_shutdown(cx))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, cx, io => Pin::new(io).poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Plain(io) => io.is_write_vectored(),
            Self::Tls(io) => io.stream.is_write_vectored(),
        }
    }
}

/// The state of an accepted connection.
enum Stage {
    /// Nothing was received yet.
    Silent(TcpStream),
    /// TLS has begun, with these files and at this time.
    Handshake(Box<Accept<TcpStream>>, Arc<Loaded>, Time),
    Open(Io),
    /// The connection has failed. Also a placeholder while the stage changes.
    Over,
}

/// An accepted connection. The first read or write drives the handshake.
pub(in crate::transport::grpc) struct Accepted {
    stage: Stage,
    security: Arc<Security>,
    shown: PeerCertificate,
    /// The client's address.
    from: Option<SocketAddr>,
}

impl Accepted {
    pub(super) fn new(io: TcpStream, security: Arc<Security>, shown: PeerCertificate) -> Self {
        let from = io.peer_addr().ok();
        // Without TLS, there is nothing to detect.
        let stage = if security.is_off() { Stage::Open(Io::Plain(io)) } else { Stage::Silent(io) };
        Self { stage, security, shown, from }
    }

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut Io>>> {
        loop {
            match &mut self.stage {
                Stage::Open(_) => break,
                Stage::Silent(io) => {
                    let mut first = [0];
                    ready!(io.poll_peek(cx, &mut ReadBuf::new(&mut first)))?;
                    self.begin(first == [HANDSHAKE]);
                }
                Stage::Handshake(accept, loaded, began) => {
                    match ready!(Pin::new(accept.as_mut()).poll(cx)) {
                        Ok(stream) => {
                            let peer = stream.get_ref().1.peer_certificates().unwrap_or_default();
                            self.shown.certificate(peer);
                            let grant =
                                self.security.grants.add(loaded, Role::Server, peer, *began);
                            let stream = TlsStream::Server(stream);
                            self.stage =
                                Stage::Open(Io::Tls(Box::new(Encrypted { stream, grant })));
                        }
                        Err(error) => {
                            self.stage = Stage::Over;
                            self.security.failed(self.from, &error);
                            return Poll::Ready(Err(error));
                        }
                    }
                }
                Stage::Over => return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
            }
        }
        match &mut self.stage {
            Stage::Open(io) => Poll::Ready(Ok(Pin::new(io))),
            Stage::Silent(_) | Stage::Handshake(..) | Stage::Over => Poll::Pending,
        }
    }

    /// Starts the handshake, or continues without TLS, depending on the first byte.
    fn begin(&mut self, tls: bool) {
        let Stage::Silent(io) = std::mem::replace(&mut self.stage, Stage::Over) else { return };
        self.stage = match self.security.loaded().ok().filter(|_| tls) {
            Some(loaded) => {
                let accept = TlsAcceptor::from(loaded.server.clone()).accept(io);
                Stage::Handshake(Box::new(accept), loaded, chain::now())
            }
            // If TLS is required, the service refuses a plain connection with a clear message.
            None => Stage::Open(Io::Plain(io)),
        };
    }
}

impl AsyncRead for Accepted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stage {
            Stage::Open(io) => Pin::new(io).poll_shutdown(cx),
            Stage::Silent(_) | Stage::Handshake(..) | Stage::Over => Poll::Ready(Ok(())),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        // Until the handshake is done, either value works.
        match &self.stage {
            Stage::Open(io) => io.is_write_vectored(),
            Stage::Silent(_) | Stage::Handshake(..) | Stage::Over => false,
        }
    }
}
