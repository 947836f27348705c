//! The parts of error messages that depend on the values of their fields.

use super::Leader;
use crate::types::{NodeId, node_name};

/// The end of the message of `NotLeader`. Empty if the leader is unknown.
pub(super) fn hint(leader: &Option<Leader>) -> String {
    let describe = |l: &Leader| format!("; the leader is {}", node_name(l.id, &l.addr));
    leader.as_ref().map(describe).unwrap_or_default()
}

/// The message of `DiskFull`. A `node` of 0 stands for all members: the command fits on no replica
/// (R58). If both sizes are then 0, they are unknown, and the message omits them.
pub(super) fn disk_full(node: NodeId, free: u64, reserve: u64) -> String {
    if node == 0 {
        let sizes = match (free, reserve) {
            (0, 0) => String::new(),
            _ => format!(
                ": {free} bytes are free, and {reserve} bytes are kept in reserve \
                 (Config::disk_reserve)"
            ),
        };
        return format!(
            "the disk of every replica is nearly full or too small for this command, so it was not \
             applied{sizes}. Split the command, or free some space on every node"
        );
    }
    format!(
        "the disk of node {node} is nearly full and has no space for this command or an earlier one: its \
         log can write {free} more bytes, and keeps {reserve} bytes in reserve \
         (Config::disk_reserve). Free some space there, or transfer leadership to a node that has more"
    )
}
