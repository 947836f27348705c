//! The share of the file descriptors that each port gets, and its timeouts.
//!
//! The HTTP ports must leave file descriptors for the node's log, peers and databases. With a limit
//! of 1,024 open files, the API at `http_addr` gets 512 connections by default and never more than
//! 768, and the port at `ops_addr` gets 64.

use std::num::NonZeroUsize;
use std::time::Duration;

use crate::service::Settings;

/// The limit of the API on a system that does not limit open files.
const MAX_CONNECTIONS: usize = 1 << 24;
/// Only probes, monitors and operators use `ops_addr`.
const MAX_OPS_CONNECTIONS: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(in crate::service) struct Limits {
    /// How many connections the port serves at a time.
    pub(in crate::service) connections: usize,
    /// The time for a TLS handshake and the headers of a request.
    pub(super) header_timeout: Duration,
    /// A connection is closed to make room for a new one only after this time without a request.
    /// Otherwise the clients of a burst would displace each other before their requests arrive.
    pub(super) min_idle: Duration,
}

impl Limits {
    /// The limits of the port at `http_addr`. `open_files` is the limit of the process. By default
    /// the API takes only half of it, because the databases of groups may take a third.
    pub(in crate::service) fn api(settings: &Settings, open_files: usize) -> Self {
        let wanted = settings.http_max_connections.map_or(open_files / 2, NonZeroUsize::get);
        Self {
            connections: wanted.min(open_files / 4 * 3).clamp(1, MAX_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            min_idle: Duration::from_secs(1),
        }
    }

    /// The limits of the port at `ops_addr`.
    pub(in crate::service) fn ops(settings: &Settings, open_files: usize) -> Self {
        Self {
            connections: (open_files / 16).clamp(1, MAX_OPS_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            // A probe is nearby, and may wait for only a second.
            min_idle: Duration::from_millis(100),
        }
    }
}

/// Raises the soft limit of open files if `http_max_connections` is set, because a container may
/// offer no way to set that limit. The API then takes half, as it does by default. Without the
/// setting it is not raised: more connections need more memory, and child processes inherit it.
#[cfg(unix)]
pub(in crate::service) fn raise_open_files(settings: &Settings) {
    if let Some(wanted) = settings.http_max_connections {
        crate::storage::vfs::raise_open_files(wanted.get().min(MAX_CONNECTIONS) as u64 * 2);
    }
}
