//! Repairs a data directory whose identity file is lost. The operator supplies the node id, and the
//! rest is taken from the log.
//!
//! The membership in the log records to which cluster the node belongs, and the *incarnation* of
//! each member, the random id of its data directory. The checksums of the log depend on that id, so
//! a wrong node id is detected. `recover_as` and `plan_recovery_as` call this module.

use std::path::Path;

use super::{ONLY_ONE_GROUP, listed, member, refuse, replace_file};
use crate::error::{Result, StorageError};
use crate::storage::log::wal::examine;
use crate::storage::log::wal::identity::{FILE, TEMP, encode_with_log};
use crate::storage::vfs::Vfs;
use crate::types::{Identity, Membership, NodeId};

/// The count of node starts in a rebuilt identity. It is higher than any that peers have seen.
const BOOT: u64 = 1 << 32;

/// Rebuilds the identity of the node `node_id` from the log. None if the directory has an identity.
///
/// # Errors
/// `DataDir` if the directory belongs to another node, or if its log does not name this one.
pub(super) fn reconstruct(vfs: &dyn Vfs, dir: &Path, node_id: NodeId) -> Result<Option<Identity>> {
    if let Ok(Some(known)) = examine::identity(vfs, dir) {
        let found = known.node_id;
        if found != node_id {
            return Err(refuse(dir, format!("it belongs to node {found}, not {node_id}")));
        }
        return Ok(None);
    }

    let salvaged = examine::files(vfs, dir)?;
    if salvaged.is_shared {
        return Err(refuse(dir, ONLY_ONE_GROUP));
    }
    let record = salvaged.membership.map(Membership::decode);
    let Some(Ok(membership)) = record else {
        return Err(refuse(dir, "its log names no members: there is nothing to recover"));
    };

    let member = member(dir, &membership, node_id)?;
    let ids = listed(membership.members.iter().map(|m| m.node_id));
    let identity = Identity {
        node_id,
        incarnation: member.incarnation,
        cluster: Some((membership.cluster_id, member.raft_id)),
        boot: BOOT,
    };
    if let Err(StorageError::Foreign { .. }) = examine::examine_as(vfs, dir, identity) {
        let reason =
            format!("its log was not written by node {node_id}; pass the right id, one of {ids}");
        return Err(refuse(dir, reason));
    }
    // Other errors are ignored here, because planning the recovery reports them.
    Ok(Some(identity))
}

/// Writes the identity file. The caller must not hold the lock of the directory.
///
/// # Errors
/// `Locked`, `Io`.
pub(super) fn persist(vfs: &dyn Vfs, dir: &Path, identity: Identity) -> Result<(), StorageError> {
    let _lock = examine::lock(vfs, dir)?;
    // An earlier attempt may have left this file. Usually it is missing, so errors are ignored.
    let _ = vfs.remove(&dir.join(TEMP));
    replace_file(vfs, dir, FILE, &encode_with_log(identity))
}
