//! A connection with or without TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use super::messages::reworded;
use super::open::Grant;

/// An established connection. It is an enum so that a socket operation needs no indirect call.
pub(in crate::transport::grpc) enum Io {
    Plain(TcpStream),
    /// A TLS stream, whose reads and writes fail once its certificates no longer verify.
    Tls(Box<TlsStream<TcpStream>>, Arc<Grant>),
}

/// The time until a certificate of a new connection expires, or `None` without TLS.
pub(in crate::transport::grpc) fn time_left(io: &Io) -> Option<Duration> {
    if let Io::Tls(_, grant) = io { grant.time_left() } else { None }
}

impl AsyncRead for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(io) => Pin::new(io).poll_read(cx, buf),
            Self::Tls(io, grant) => grant.check(io, cx)?.poll_read(cx, buf).map_err(reworded),
        }
    }
}

impl AsyncWrite for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(io) => Pin::new(io).poll_write(cx, buf),
            Self::Tls(io, grant) => grant.check(io, cx)?.poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(io) => Pin::new(io).poll_flush(cx),
            Self::Tls(io, grant) => grant.check(io, cx)?.poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(io) => Pin::new(io).poll_shutdown(cx),
            Self::Tls(io, grant) => grant.check(io, cx)?.poll_shutdown(cx),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(io) => Pin::new(io).poll_write_vectored(cx, bufs),
            Self::Tls(io, grant) => grant.check(io, cx)?.poll_write_vectored(cx, bufs),
        }
    }

    /// Plain and TLS streams both support vectored writes.
    fn is_write_vectored(&self) -> bool {
        true
    }
}
