//! The share of the file descriptors that each port gets, and its timeouts.

use std::num::NonZeroUsize;
use std::time::Duration;

use crate::service::Settings;

/// The limit of the API on a system that does not limit open files.
const MAX_CONNECTIONS: usize = 1 << 24;
/// Only probes, monitors and operators use `ops_addr`.
const MAX_OPS_CONNECTIONS: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(in crate::service) struct Limits {
    pub(in crate::service) connections: usize,
    pub(super) header_timeout: Duration,
    /// A connection makes room only after this time without a request. Otherwise the clients of a
    /// burst would displace each other before their requests arrive.
    pub(super) min_idle: Duration,
}

impl Limits {
    /// `open_files` is the limit of the process. The databases of groups may take a third of it.
    pub(in crate::service) fn api(settings: &Settings, open_files: usize) -> Self {
        let wanted = settings.http_max_connections.map_or(open_files / 2, NonZeroUsize::get);
        Self {
            connections: wanted.min(open_files / 4 * 3).clamp(1, MAX_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            min_idle: Duration::from_secs(1),
        }
    }

    pub(in crate::service) fn ops(settings: &Settings, open_files: usize) -> Self {
        Self {
            connections: (open_files / 16).clamp(1, MAX_OPS_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            // A probe is nearby, and may wait for only a second.
            min_idle: Duration::from_millis(100),
        }
    }
}
