//! Records why snapshots do not arrive, and adds that to the status of the sender and the receiver.

use super::ReplicaHandle;
use crate::base::lock::lock;
use crate::status::{Replication, Role, Status};
use crate::types::RaftId;

/// In place of the receiver: this replica itself.
pub(crate) const OWN_TRANSFER: RaftId = 0;

impl ReplicaHandle {
    /// Records why the snapshot for a receiver has not arrived, or that nothing is in its way. The
    /// next status shows it.
    pub(crate) fn note_transfer(&self, to: RaftId, obstacle: Option<String>) {
        let mut obstacles = lock(&self.transfers);
        match obstacle {
            Some(obstacle) => obstacles.insert(to, obstacle),
            None => obstacles.remove(&to),
        };
    }

    pub(super) fn add_transfers(&self, status: &mut Status) {
        let mut obstacles = lock(&self.transfers);
        if obstacles.is_empty() {
            return;
        }
        let is_empty = status.role == Role::Starting && status.members.is_empty();
        if let Some(obstacle) = obstacles.get(&OWN_TRANSFER).filter(|_| is_empty) {
            status.waiting = format!(
                "waiting for the first snapshot from the cluster; the last attempt has failed: \
                 {obstacle}"
            );
            return;
        }

        // An obstacle is forgotten once its member is gone or has the log, or this node no longer leads.
        let view = self.view();
        obstacles.retain(|to, obstacle| {
            let node = view.membership.as_ref().and_then(|m| m.by_raft(*to)).map(|m| m.node_id);
            let member = status.members.iter_mut().rfind(|member| Some(member.id) == node);
            let lacks = |state| matches!(state, Some(Replication::Probe | Replication::Snapshot));
            // An attempt can fail after the member has got the file, and a sleeping leader then probes.
            let member = member.filter(|member| member.matched < Some(status.commit));
            let Some(member) = member.filter(|member| lacks(member.replication)) else {
                return false;
            };
            member.snapshot_obstacle.clone_from(obstacle);
            true
        });
    }
}
