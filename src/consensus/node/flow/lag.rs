//! Measures how far the Store and the disk are behind the log (R19).

use crate::consensus::node::core::Core;

/// Whether the Store or the disk is too far behind. Entries that are durable but not committed do
/// not count, because only further appends can commit or overwrite them.
pub(in crate::consensus::node) fn is_backlogged(core: &Core) -> bool {
    // A Store without space waits for a decision that arrives in an append. So the lag of that
    // Store must not block appends (R58).
    let bytes =
        if core.disk.store_wait.has_reported { core.pipeline.bytes() } else { backlog(core) };
    bytes > core.max_lag()
}

/// The bytes that wait for the Store or for the disk, whichever are more.
pub(in crate::consensus::node) fn backlog(core: &Core) -> u64 {
    core.bytes_emitted_after(core.store.applied).max(core.pipeline.bytes())
}
