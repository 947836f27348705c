//! Makes the survivor of a group that has lost its quorum the only voter, as `offline::recover` does
//! for a `Raft` (R46).
//!
//! Invariant: one record commits the survivor's whole log and replaces its membership. That
//! membership's next raft id shows that the recovery is done, so it never runs twice.
//!
//! The operator's `Cluster::recover` records the survivor in the catalogue, with a *next raft id*
//! that is higher than that of any earlier membership of the group. `supervise` then stops the
//! replica, and `start` calls `apply` before the replica runs again.

use slog::warn;

use super::{Life, Wanted};
use crate::consensus::node::integrity::soundness;
use crate::error::{Error, Result};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Phase;
use crate::storage::log::LogBatch;
use crate::storage::log::shared::{Loaded, Record};
use crate::types::{ConfState, HardState, Membership, RaftId, sessions};

/// The next raft id of the recovery that this order asks for; 0: none.
pub(super) fn wanted(wanted: &Wanted) -> RaftId {
    if let Wanted::Run { recovery, .. } = wanted { *recovery } else { 0 }
}

/// Whether this running replica has not carried out the recovery yet.
/// A `next_raft_id` of 0 means that no recovery was ordered, so the result is false.
pub(super) fn is_due(replica: &ReplicaHandle, next_raft_id: RaftId) -> bool {
    replica.view().membership.as_ref().is_some_and(|m| m.next_raft_id < next_raft_id)
}

/// Writes the recovery unless it is done, and returns the state after it.
pub(super) async fn apply(life: &Life, loaded: Loaded, next_raft_id: RaftId) -> Result<Loaded> {
    let shared = life.shared();
    let replica = life.id;
    let log = &loaded.recovered;
    let Some(record) = log.membership.clone().filter(|_| next_raft_id > 0) else {
        return Ok(loaded);
    };
    let old = Membership::decode(record.clone()).map_err(Error::fatal)?;
    if old.next_raft_id >= next_raft_id {
        return Ok(loaded);
    }

    let begin = log.compacted.index;
    let last = log.last_position();
    let mut sessions = sessions::recorded(record.clone(), begin).map_err(Error::fatal)?;
    let membership = Membership {
        // With the last index, no membership change in the log is applied again.
        index: last.index,
        conf_state: ConfState { voters: vec![replica.raft_id], ..ConfState::default() },
        members: shared.catalogue.read().members(&[replica.raft_id]),
        next_raft_id,
        ..old
    };

    // The catalogue must record the jump of the term before the group makes it (R61).
    let term = shared.term_after_loss(replica.group, log.hard_state.term.max(last.term)).await;
    while let Err(error) = shared.record_recovery(replica.group, term).await {
        if shared.hub.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }
        warn!(shared.hub.host.logger, "the recovery of a group waits for the catalogue";
            "group" => life.name(), "reason" => %error);
        tokio::time::sleep(shared.config.election_timeout()).await;
    }

    sessions.recovered_in = term;
    let new = sessions::record(&membership, [(begin, &sessions)]);
    let batch = LogBatch {
        hard_state: Some(HardState { term, vote: 0, commit: last.index }),
        membership: Some(soundness::recovered(new, &record)),
        ..LogBatch::default()
    };
    warn!(shared.hub.host.logger, "recovering a group from this replica alone; writes that only \
        the lost replicas had are gone"; "group" => life.name(), "last_index" => last.index);
    shared.hub.write(vec![Record::Append { replica, batch, file: None }]).await?;
    shared.hub.read(move |log| log.load_replica(replica)).await
}
