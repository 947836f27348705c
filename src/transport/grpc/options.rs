//! The limits and timers of the gRPC transport.

use std::sync::Arc;
use std::time::Duration;

use super::headers::PeerHeaders;
use super::tls::Security;
use crate::config::{Config, Tls};

/// Upper limit of `outbox_bytes` when it is derived from a `Config`.
const MAX_OUTBOX: u64 = 256 << 20;

/// Limits and timers of a [`GrpcTransport`](super::GrpcTransport); the defaults are those of
/// `Config::default()`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GrpcOptions {
    /// The largest gRPC message in bytes, both ways. A raft message that is larger is dropped.
    pub message_size: usize,
    /// Raft messages are batched into gRPC messages of up to this many bytes. A larger one is sent
    /// alone. From a `Config`: the size that every member with the same limits accepts.
    pub batch_size: usize,
    /// Maximum queued bytes per peer and lane. Above it, messages are dropped and the peer is
    /// reported unreachable. From a `Config`: `max_inflight_msgs` times `max_size_per_msg`, between
    /// 16 and 256 MiB. If that product is larger, a stalled peer makes the leader probe again after
    /// the queue drains, instead of filling the memory.
    pub outbox_bytes: usize,
    /// Maximum concurrent connections. Further ones wait to be accepted.
    pub max_connections: usize,
    /// Maximum concurrent requests and streams per connection.
    pub max_streams: u32,
    /// Sets `SO_REUSEADDR`. Ignored on Windows, which needs no option to rebind a port.
    pub reuseaddr: bool,
    /// Sets `SO_REUSEPORT`. Ignored on Windows, which has no such option.
    pub reuseport: bool,
    /// How long to wait for a connection, after its name has resolved. Default 3 s.
    pub connect_timeout: Duration,
    /// How long either side of a stream waits for the other's hello, and how long a connection
    /// may stay open without one. Default 5 s.
    pub handshake_timeout: Duration,
    /// An unused connection is closed after this time. Default 60 s.
    pub idle_timeout: Duration,
    /// A snapshot transfer fails if it makes no progress for this long. Default 10 s.
    pub stall_timeout: Duration,
    /// How long the receiver of a snapshot may take after the last byte. Default 60 s.
    pub finish_timeout: Duration,
    /// The connecting end sends a ping after it has received nothing for this long. The accepting
    /// end waits three times as long. Default 3 s.
    pub keepalive_interval: Duration,
    /// A connection is closed if a ping gets no response for this long. gRPC streams of entries and
    /// snapshots get five times as long, because their pings wait behind the data. Default 4 s.
    pub keepalive_timeout: Duration,
    /// The shortest delay before reconnecting. Default 50 ms.
    pub backoff_min: Duration,
    /// The longest delay, before a random jitter of up to the same amount. Default 500 ms.
    pub backoff_max: Duration,
    /// Whether Raft messages are sent in length-prefixed ("bare") frames, which cost less than a
    /// gRPC stream, if the peer supports them. Default true.
    pub bare_lanes: bool,
    /// The logger for outages, refusals and recoveries. The default discards all lines.
    pub logger: slog::Logger,
    /// TLS on every connection. Default: none.
    pub tls: Option<Tls>,
    /// The timeout for the handshake of a bare-frame connection, in addition to three times the
    /// duration of the gRPC handshake.
    pub(super) frames_within: Duration,
    /// The certificates that the transport has loaded from the files of `tls`.
    pub(super) security: Arc<Security>,
    pub(super) headers: PeerHeaders,
}

impl Default for GrpcOptions {
    fn default() -> Self {
        Self::from(&Config::default())
    }
}

impl From<&Config> for GrpcOptions {
    fn from(config: &Config) -> Self {
        let inflight = u64::try_from(config.max_inflight_msgs).unwrap_or(u64::MAX);
        let outbox = inflight.saturating_mul(config.max_size_per_msg).clamp(16 << 20, MAX_OUTBOX);
        let bytes = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
        Self {
            message_size: bytes(config.largest_message()),
            batch_size: bytes(config.message_size()),
            outbox_bytes: bytes(outbox),
            max_connections: config.max_connections,
            max_streams: 64,
            reuseaddr: config.reuseaddr,
            reuseport: config.reuseport,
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
            tls: config.tls.clone(),
            security: Arc::default(),
            headers: PeerHeaders::default(),
        }
    }
}
