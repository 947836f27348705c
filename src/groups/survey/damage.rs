//! Finds out whether a running replica is *damaged*, which means that its Store cannot take a
//! snapshot.
//!
//! A resync deletes a damaged replica without a backup (R49). So an old failure is not enough
//! evidence, and neither is a failure of the disk to which the snapshot is written.

use std::sync::atomic::Ordering::Relaxed;

use super::Row;
use crate::error::Error;
use crate::groups::shared::GroupsState;
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::status::Status;
use crate::storage::log::shared::GroupId;

/// Whether the last snapshot of this replica has failed, for another reason than a full disk.
pub(super) fn is_suspected(replica: &ReplicaHandle, status: &Status) -> bool {
    (!status.snapshot_failure.is_empty() || fails_to_back_up(replica, status)) && !status.disk_short
}

/// Whether the Store has failed to back up the state that it has now. A replica that differs must
/// keep such a backup before it takes a snapshot of its leader (R49). Each snapshot that the leader
/// sends causes another attempt, so this failure is always recent.
fn fails_to_back_up(replica: &ReplicaHandle, status: &Status) -> bool {
    // `unkept_at` is 0 if nothing has failed, which must not match an applied index of 0.
    replica.unkept_at.load(Relaxed) == status.applied.max(1)
}

/// Takes a new snapshot of a replica that seems damaged, and corrects `row.is_damaged`. Sets
/// `row.is_probing` if there is no result yet, so that the asker repeats its question.
pub(super) async fn probe(shared: &GroupsState, group: GroupId, row: &mut Row) {
    let Some(replica) = shared.hub.hosted(group).map(|hosted| hosted.replica.clone()) else {
        row.is_probing = true;
        return;
    };
    if fails_to_back_up(&replica, &replica.status.borrow()) {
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
