//! What the headers of a request say: its deadline, its format of values, and its client.

use std::time::Duration;

use tonic::codegen::http::HeaderMap;

use crate::client::metadata::{FORMAT, WATCHER};
use crate::config::LONGEST_TIMEOUT;

/// The node ends a call a twentieth of its timeout early, but at most this much. Then the node's
/// error, which names the cause, reaches the client before the client's own deadline.
const MAX_MARGIN: Duration = Duration::from_millis(100);

/// The time that the node has for a call. A malformed `grpc-timeout` counts as none.
pub(super) fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    let timeout = unit.saturating_mul(count.parse().ok()?).min(LONGEST_TIMEOUT);
    Some(timeout - MAX_MARGIN.min(timeout / 20))
}

/// Whether the client reads plain MessagePack, as clients in other languages do. A `Client` needs
/// the library's own encoding, and says so in the header `FORMAT`. Without that header, the user
/// agent of tonic also gets the library's encoding.
pub(super) fn wants_plain(headers: &HeaderMap) -> bool {
    match headers.get(FORMAT) {
        Some(format) => format == "plain",
        None => !headers.get("user-agent").is_some_and(|a| a.as_bytes().starts_with(b"tonic/")),
    }
}

/// The id of a client that opens a connection for each of its watchers.
pub(super) fn watcher(headers: &HeaderMap) -> Option<u64> {
    headers.get(WATCHER)?.to_str().ok()?.parse().ok()
}
