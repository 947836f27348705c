//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Settings_fields(it: raftline::service::Settings) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.raft_addr.exactly();
    let _: Is<Option<String>> = it.http_addr.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.https_cert.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.https_key.exactly();
    let _: Is<Option<String>> = it.ops_addr.exactly();
    let _: Is<Option<std::num::NonZeroUsize>> = it.http_max_connections.exactly();
    let _: Is<std::time::Duration> = it.http_header_timeout.exactly();
    let _: Is<std::time::Duration> = it.stop_delay.exactly();
    let _: Is<std::time::Duration> = it.drain_timeout.exactly();
    let _: Is<Vec<String>> = it.peers.exactly();
    let _: Is<raftline::Config> = it.config.exactly();
    let _: Is<raftline::Checks> = it.checks.exactly();
    let _: Is<Option<String>> = it.archive.exactly();
    let _: Is<std::time::Duration> = it.archive_keep.exactly();
    let _: Is<slog::Level> = it.log_level.exactly();
}
