//! A connection with or without TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::messages;
use super::open::Grant;
use crate::transport::grpc::socket::Duplex;

/// An established connection. With TLS, it fails once its certificates no longer verify.
pub(in crate::transport::grpc) struct Io {
    stream: Box<dyn Duplex>,
    /// `None` without TLS.
    grant: Option<Arc<Grant>>,
}

/// The time until a certificate of a new connection expires, or `None` without TLS.
pub(in crate::transport::grpc) fn time_left(io: &Io) -> Option<Duration> {
    io.grant.as_ref()?.time_left()
}

impl Io {
    pub(super) fn new(stream: impl Duplex + 'static, grant: Option<Arc<Grant>>) -> Self {
        Self { stream: Box::new(stream), grant }
    }

    /// The stream, if it may still be used.
    fn stream(self: Pin<&mut Self>, cx: &Context<'_>) -> io::Result<Pin<&mut dyn Duplex>> {
        if let Some(grant) = &self.grant {
            grant.check(cx)?;
        }
        Ok(Pin::new(&mut *self.get_mut().stream))
    }
}

impl AsyncRead for Io {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_read(cx, buf).map_err(messages::reworded)
    }
}

impl AsyncWrite for Io {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(cx)?.poll_shutdown(cx)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
