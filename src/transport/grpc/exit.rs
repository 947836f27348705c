//! Decides whether a connection broke because the peer's process has exited (R40).
//!
//! The system closes all sockets of such a process, and then refuses connections to its port. A
//! reset, a cut link or a frozen process leaves a connection open, or does not refuse a new one.
//!
//! When the fast lane to a peer breaks, its link calls `has_exited`. If the peer was the leader,
//! that evidence lets an election begin without waiting for the election timeout. A *probe* here is
//! an attempt to open a TCP connection.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// The pauses between the probes, in milliseconds. The sockets of a process close one by one. After
/// the last probe, the election timeout decides.
const PAUSES_MS: [u64; 9] = [1, 3, 10, 30, 100, 300, 1000, 3000, 10_000];
/// A port that does not answer within this time is not known to be closed.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether the process that listened at `at` has exited. `is_connected` returns whether any message
/// stream from or to it is open.
pub(super) async fn has_exited(at: SocketAddr, is_connected: impl Fn() -> bool) -> bool {
    for pause in PAUSES_MS {
        if probe(at, &is_connected).await {
            return true;
        }
        sleep(Duration::from_millis(pause)).await;
    }
    probe(at, &is_connected).await
}

/// Whether the port refuses a connection, with no stream open before or after the attempt.
async fn probe(at: SocketAddr, is_connected: impl Fn() -> bool) -> bool {
    if is_connected() {
        return false;
    }
    let answer = timeout(CONNECT_TIMEOUT, TcpStream::connect(at)).await;
    matches!(answer, Ok(Err(e)) if e.kind() == ErrorKind::ConnectionRefused) && !is_connected()
}

// Windows takes longer to refuse a connection than a probe waits.
#[cfg(test)]
#[cfg(unix)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn r40_a_process_has_exited_only_if_its_port_is_closed_and_no_stream_is_open() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(!probe(listener.local_addr().unwrap(), || false).await, "a reset");
        // The port of a connected socket accepts nothing, and no other test can take it.
        let socket = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let closed = socket.local_addr().unwrap();
        assert!(!probe(closed, || true).await, "a firewall rejects one direction");
        assert!(probe(closed, || false).await);
    }
}
