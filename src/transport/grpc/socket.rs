//! The sockets of outgoing connections.
//!
//! A socket is connected first, and then passed to the HTTP stack exactly once. Otherwise the stack
//! would reconnect in the middle of a request, and it would be unknown whether the request was
//! sent.

use std::future::{Ready, ready};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::ConnectError;
use tonic::codegen::Service;
use tonic::transport::Uri;

use super::state::Observed;
use crate::vfs::is_out_of_files;

/// Limit of unsent bytes in the kernel's send buffer. A ping waits behind them, and on a slow link
/// the default of several megabytes takes longer than the keep-alive timeout. No safe API sets this
/// on other systems. There, bulk connections rely on their longer timeout.
#[cfg(any(target_os = "linux", target_os = "android"))]
const MAX_UNSENT: u32 = 128 << 10;

/// Connects to `target`, to which `addr` has resolved.
///
/// # Errors
/// The error of the operating system. It names `target` only if that differs from `addr`, which
/// callers name themselves.
pub(super) async fn connect(target: SocketAddr, addr: &str) -> Result<TcpStream, String> {
    open(target).await.map_err(|e| {
        if addr.parse() == Ok(target) { explain(&e) } else { format!("{target}: {}", explain(&e)) }
    })
}

/// Whether the peer has closed or reset the connection. Each system reports that differently:
/// Windows also as `ConnectionAborted`, macOS also as `NotConnected`.
pub(super) fn is_closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind as K;
    matches!(
        error.kind(),
        K::UnexpectedEof
            | K::BrokenPipe
            | K::ConnectionReset
            | K::ConnectionAborted
            | K::NotConnected
    )
}

/// Describes an error. A lack of file descriptors must not look like a fault of the peer.
pub(super) fn explain(error: &io::Error) -> String {
    if is_out_of_files(error) {
        let remedy = if cfg!(unix) { "raise `ulimit -n`" } else { "close files or sockets" };
        return format!("this process has no free file descriptor ({error}); {remedy}");
    }
    error.to_string()
}

async fn open(target: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(target).await?;
    socket.set_nodelay(true)?;
    #[cfg(any(target_os = "linux", target_os = "android"))]
    // An old kernel lacks this option, which only helps on slow links.
    let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(MAX_UNSENT);
    Ok(socket)
}

/// A connector that returns its connection once, and fails afterwards.
pub(super) struct Once(Option<Observed>);

impl Once {
    pub(super) fn new(io: Observed) -> Self {
        Self(Some(io))
    }
}

impl Service<Uri> for Once {
    type Response = TokioIo<Observed>;
    /// The caller concludes from this type that its request was not sent.
    type Error = ConnectError;
    type Future = Ready<Result<Self::Response, ConnectError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let lost = || ConnectError("the connection was lost before the request was sent".into());
        ready(self.0.take().map(TokioIo::new).ok_or_else(lost))
    }
}
