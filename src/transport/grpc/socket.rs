//! The socket of a connection that this node makes.
//!
//! It is connected before the HTTP stack sees it, and handed over once. Left to itself the stack would
//! connect anew in the middle of a request, and nobody could tell whether that request was sent.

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

/// Connects.
///
/// # Errors
/// The address, and what the system says.
pub(super) async fn connect(target: SocketAddr) -> Result<TcpStream, String> {
    open(target).await.map_err(|e| format!("{target}: {}", explain(&e)))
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

/// An error in words. A lack of file descriptors must not read as a fault of the other end.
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
    // Where the kernel does not know it, slow links have to do without.
    let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(MAX_UNSENT);
    Ok(socket)
}

/// Gives its connection away once.
pub(super) struct Once(Option<Observed>);

impl Once {
    pub(super) fn new(io: Observed) -> Self {
        Self(Some(io))
    }
}

impl Service<Uri> for Once {
    type Response = TokioIo<Observed>;
    /// This type tells the caller that its request was not sent.
    type Error = ConnectError;
    type Future = Ready<Result<Self::Response, ConnectError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let lost = || ConnectError("the connection was lost before".into());
        ready(self.0.take().map(TokioIo::new).ok_or_else(lost))
    }
}
