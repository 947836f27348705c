//! Whether the Store of a running replica cannot give its state.
//!
//! A resync deletes such a replica without a backup (R49). So neither an old failure is enough, nor
//! one of the disk that takes the snapshot.

use std::sync::atomic::Ordering::Relaxed;

use super::Row;
use crate::error::Error;
use crate::groups::shared::GroupsState;
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::status::Status;
use crate::storage::log::shared::GroupId;

pub(super) fn is_suspected(replica: &ReplicaHandle, status: &Status) -> bool {
    (!status.snapshot_failure.is_empty() || is_unkept(replica, status)) && !status.disk_short
}

/// Whether the replica refuses the snapshots of its leader for lack of a backup. Each of them causes
/// another attempt, so that failure is recent.
fn is_unkept(replica: &ReplicaHandle, status: &Status) -> bool {
    replica.unkept_at.load(Relaxed) == status.applied.max(1)
}

/// Tests the suspicion in this row with a new snapshot.
pub(super) async fn probe(shared: &GroupsState, group: GroupId, row: &mut Row) {
    let Some(replica) = shared.hub.hosted(group).map(|hosted| hosted.replica.clone()) else {
        row.is_probing = true;
        return;
    };
    if is_unkept(&replica, &replica.status.borrow()) {
        return;
    }
    replica.capture_failed.store(false, Relaxed);
    let mailbox = Mailbox::new(replica.clone()).with_timeout(shared.config.election_timeout());
    match mailbox.snapshot_now().await {
        Ok(_) => row.is_damaged = false,
        Err(Error::NotReady { .. }) => row.is_damaged = replica.capture_failed.load(Relaxed),
        Err(_) => row.is_probing = true,
    }
}
