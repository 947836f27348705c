//! Recognizes a group whose leader is heard, while its entries get lost, as with a wrong MTU.
//!
//! Such a group takes no writes, and its leader does not step down (R72). The leader cannot report
//! that, because the answers to a survey share the connection of the entries. So it is inferred
//! from the reports of the followers.

use super::Reports;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::multi_raft::node_of;
use crate::types::RaftId;

/// The node that blocks this group, if any: it is heard and has not answered, and a quorum of the
/// group waits for entries from its replica. That quorum elects a leader once the node stops.
pub(in crate::groups) fn blocking_node(entry: &Entry, reports: &Reports) -> Option<RaftId> {
    let waits_for = |leader: RaftId, replica: RaftId| {
        let row = reports.get(&node_of(replica)).and_then(|report| report.rows.get(&entry.id));
        row.is_some_and(|row| row.replica == replica && row.waits_for == leader)
    };
    let blocks = |leader: &&RaftId| {
        let node = node_of(**leader);
        let is_heard = || reports.values().any(|report| !report.silent.contains(&node));
        let has_waiting_quorum = |half: &Vec<RaftId>| {
            half.iter().filter(|replica| waits_for(**leader, **replica)).count() > half.len() / 2
        };
        !reports.contains_key(&node)
            && is_heard()
            && entry.configurations().iter().all(has_waiting_quorum)
    };
    entry.replicas.iter().find(blocks).map(|leader| node_of(*leader))
}
