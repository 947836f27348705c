//! Sockets and their errors.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::answers::DialError;
use crate::storage::vfs::is_out_of_files;

/// Limit of unsent bytes in the kernel's send buffer. A ping waits behind them, and on a slow link
/// the default of several megabytes takes longer than the keep-alive timeout. No safe API sets this
/// on other systems. There, bulk connections rely on their longer timeout.
#[cfg(any(target_os = "linux", target_os = "android"))]
const MAX_UNSENT: u32 = 128 << 10;

/// The first byte of every TLS connection: a handshake record (RFC 8446, section 5.1).
pub(super) const TLS_HANDSHAKE: u8 = 0x16;
/// How long a refused client may take to close its end. Then the connection is closed anyway.
const LINGER: Duration = Duration::from_secs(1);

/// Connects to `target`, to which `addr` has resolved.
///
/// # Errors
/// The error of the operating system. It names `target` only if that differs from `addr`, which
/// callers name themselves.
pub(super) async fn connect(target: SocketAddr, addr: &str) -> Result<TcpStream, DialError> {
    open(target).await.map_err(|error| {
        if addr.parse() == Ok(target) {
            DialError::silent(explain(&error))
        } else {
            DialError::silent(format!("{target}: {}", explain(&error)))
        }
    })
}

/// Sends the last bytes, and waits until the client closes. Closing a socket with unread bytes
/// resets it, and the client could lose the answer and take that for silence.
pub(super) async fn close_with(mut io: impl AsyncRead + AsyncWrite + Unpin, last: &[u8]) {
    let closing = async {
        io.write_all(last).await?;
        io.shutdown().await?;
        tokio::io::copy(&mut io, &mut tokio::io::sink()).await
    };
    // A failure concerns only that client.
    let _ = timeout(LINGER, closing).await;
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

/// The peer refused this node's certificate, so it has read nothing from the connection.
#[derive(Debug, thiserror::Error)]
#[error("the other node refuses this node's certificate: {0}")]
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only TLS constructs it"))]
pub(super) struct CertificateRefused(pub(super) &'static str);

/// An error, its source, the source of that, and so on.
pub(super) fn causes<'a>(
    first: Option<&'a (dyn Error + 'static)>,
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(first, |&error| error.source())
}
