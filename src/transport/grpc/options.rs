//! The limits and timers of the gRPC transport.

use std::sync::Arc;
use std::time::Duration;

use super::tls::Security;
use crate::config::{Config, Tls};

/// A queue towards one peer never takes more than this, whatever the configuration asks for.
const MAX_OUTBOX: u64 = 256 << 20;

/// Limits and timers of a [`GrpcTransport`](super::GrpcTransport); the defaults are those of `Config::default()`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GrpcOptions {
    /// The largest gRPC message in bytes, both ways. A raft message that is larger is dropped.
    pub message_size: usize,
    /// Several raft messages go into one gRPC message of up to so many bytes; a raft message that is larger
    /// goes alone. From a `Config`: what every member accepts that has the same limits.
    pub batch_size: usize,
    /// Bytes that may wait for one peer on one lane; above it messages are dropped and the peer
    /// is reported unreachable. From a `Config`: `max_inflight_msgs` times `max_size_per_msg`,
    /// between 16 and 256 MiB. When that product is more than 256 MiB, a peer that takes nothing
    /// for a while makes the leader probe once it drains, instead of filling memory.
    pub outbox_bytes: usize,
    /// Connections served at a time; more wait to be accepted.
    pub max_connections: usize,
    /// Requests and streams on one connection at a time.
    pub max_streams: u32,
    /// Sets `SO_REUSEADDR`. Ignored on Windows, which needs no option to rebind a port.
    pub reuseaddr: bool,
    /// Sets `SO_REUSEPORT`. Ignored on Windows, which has no such option.
    pub reuseport: bool,
    /// How long to wait for a connection, name resolution included. Default 3 s.
    pub connect_timeout: Duration,
    /// How long either side of a stream waits for the other's hello, and how long a connection
    /// may stay open without one. Default 5 s.
    pub handshake_timeout: Duration,
    /// After this time a connection that is not used any more is closed. Default 60 s.
    pub idle_timeout: Duration,
    /// A snapshot that makes no progress for this long is given up. Default 10 s.
    pub stall_timeout: Duration,
    /// How long the receiver of a snapshot may take after the last byte. Default 60 s.
    pub finish_timeout: Duration,
    /// A connection on which nothing was received for this long is asked for a sign of life by
    /// the end that made it, and by the other after three times as long. Default 3 s.
    pub keepalive_interval: Duration,
    /// Without that sign for this long it is closed. Default 4 s.
    pub keepalive_timeout: Duration,
    /// The shortest pause before a connection is tried again. Default 50 ms.
    pub backoff_min: Duration,
    /// The longest; up to as much again is added at random. Default 500 ms.
    pub backoff_max: Duration,
    /// Whether Raft messages go in bare frames in place of a gRPC stream, if the other end can do that, too.
    /// Default true.
    pub bare_lanes: bool,
    /// Where outages, refusals and their ends are logged. Default: nowhere.
    pub logger: slog::Logger,
    /// TLS on every connection. Default: none.
    pub tls: Option<Tls>,
    /// How long a lane waits for the welcome in bare frames, beyond three round trips.
    pub(super) frames_within: Duration,
    /// What the files of `tls` hold; the transport reads them.
    pub(super) security: Arc<Security>,
}

impl Default for GrpcOptions {
    fn default() -> Self {
        Self::from(&Config::default())
    }
}

impl From<&Config> for GrpcOptions {
    fn from(c: &Config) -> Self {
        let inflight = u64::try_from(c.max_inflight_msgs).unwrap_or(u64::MAX);
        let outbox = inflight.saturating_mul(c.max_size_per_msg).clamp(16 << 20, MAX_OUTBOX);
        let bytes = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
        Self {
            message_size: bytes(c.largest_message()),
            batch_size: bytes(c.message_size()),
            outbox_bytes: bytes(outbox),
            max_connections: c.max_connections,
            max_streams: 64,
            reuseaddr: c.reuseaddr,
            reuseport: c.reuseport,
            connect_timeout: Duration::from_secs(3),
            handshake_timeout: Duration::from_secs(5),
            idle_timeout: Duration::from_secs(60),
            stall_timeout: Duration::from_secs(10),
            finish_timeout: Duration::from_secs(60),
            keepalive_interval: Duration::from_secs(3),
            keepalive_timeout: Duration::from_secs(4),
            backoff_min: Duration::from_millis(50),
            backoff_max: Duration::from_millis(500),
            logger: slog::Logger::root(slog::Discard, slog::o!()),
            bare_lanes: true,
            frames_within: Duration::from_millis(500),
            tls: c.tls.clone(),
            security: Arc::default(),
        }
    }
}
