//! Checks whether the replicas of groups can take a backup, before a restore changes anything.
//!
//! A restore replaces the state on every replica of a group, so each replica must run, and its
//! Store must support restores (R52). A restore of many groups checks all of them first, so that it
//! does not stop halfway for a reason that was known (R60). `uploads` and `archived` call that
//! check, and `restore` and `claims` call `members` for a single group.
//!
//! The facts come from a *survey*, which asks every node about its replicas. The report of a node
//! has a *row* for each of them.
//!
//! If no replica has a state, the group is *refilled*: the catalogue replaces its replicas by a
//! single new one, the *founder*, which begins with the backup. `drop_failed` is the operator's
//! permission to give up replicas that have failed, so that the group can be refilled.

use crate::admin::wire::quoted;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::error::{Error, Result};
use crate::groups::names;
use crate::groups::shared::GroupsState;
use crate::groups::survey::{self, Question, Reports};
use crate::mailbox::Mailbox;
use crate::types::Membership;

/// The most groups in one question to the nodes.
const MAX_SURVEYED: usize = 256;

/// Fails unless every replica of these groups can take a backup (R60). A group that does not exist
/// is ignored.
pub(super) async fn check_replicas(
    shared: &GroupsState,
    root: &Mailbox,
    groups: &[String],
    drop_failed: bool,
) -> Result<()> {
    let failed = unfit_groups(shared, root, groups, drop_failed).await?;
    let Some((name, why)) = failed.first() else { return Ok(()) };
    Err(Error::not_ready(format!(
        "{} of {} groups cannot be restored now, such as {name:?}: {why}. Nothing was replaced",
        failed.len(),
        groups.len()
    )))
}

/// Returns the name of each of these groups that cannot be restored now, with the reason: `members`
/// refuses it, or the disk of a replica is full. The names are `KIND/NAME`.
pub(in crate::groups) async fn unfit_groups(
    shared: &GroupsState,
    root: &Mailbox,
    groups: &[String],
    drop_failed: bool,
) -> Result<Vec<(String, String)>> {
    // Wait for a current catalogue.
    root.read_index().await?;

    let find = |group: &String| {
        let (kind, name) = names::split(group).ok()?;
        shared.catalogue.read().find(kind, name).filter(|entry| entry.is_visible()).cloned()
    };
    let entries: Vec<Entry> = groups.iter().filter_map(find).collect();

    let mut failed = Vec::new();
    for entries in entries.chunks(MAX_SURVEYED) {
        let groups = entries.iter().map(|entry| entry.id).collect();
        let question = Question { groups, lists_members: true, ..Question::default() };
        let reports = survey::ask(shared, &question, root.timeout()).await;

        let catalogue = shared.catalogue.read();
        for entry in entries {
            let is_full = |id: &_| shared.hub.readiness(node_of(*id)) == Some(Readiness::Full);
            let full = entry.replicas.iter().copied().find(is_full);
            let why = match (members(&catalogue, entry, &reports, drop_failed), full) {
                (Err(Error::NotReady { reason, .. }), _) => reason,
                (Err(error), _) => return Err(error),
                (Ok(_), Some(id)) => {
                    format!("free disk space on node {}", catalogue.node_id_of(id))
                }
                (Ok(_), None) => continue,
            };
            failed.push((names::full(&entry.kind, &entry.name), why));
        }
    }
    Ok(failed)
}

/// Checks that every replica of this group can take a backup, and returns the newest membership
/// that any of them knows. Returns None if no replica has a state, so that the group must be
/// refilled (R52). `reports` must answer a question with `lists_members`.
///
/// Replicas on nodes that were removed from the cluster are ignored. With `drop_failed`, so are
/// replicas that have failed, but only if no other replica has a state.
///
/// # Errors
/// `NotReady` with advice for the operator, if a replica cannot take a backup.
pub(in crate::groups) fn members(
    catalogue: &Catalogue,
    entry: &Entry,
    reports: &Reports,
    drop_failed: bool,
) -> Result<Option<Membership>> {
    // The memberships of the replicas that have a state, and the first node with a failed replica.
    let mut known = Vec::new();
    let mut failed = None;
    for id in entry.replicas.iter().copied().filter(|id| catalogue.is_member(*id)) {
        let row = reports.get(&node_of(id)).and_then(|report| report.rows.get(&entry.id));
        let node = catalogue.node_id_of(id);
        // The row names a running replica in `replica`, and a failed one in `failed`. If it names
        // this replica in neither, the replica has not started, or the row is about an earlier
        // replica on that node.
        let Some(row) = row.filter(|row| [row.replica, row.failed].contains(&id)) else {
            return Err(Error::not_ready(format!(
                "every replica needs the backup, and the one on node {node} does not run: start that \
                 node, or `raftctl drain {node}`. If it is lost, `raftctl remove {node} --force`"
            )));
        };
        if row.refuses_backups {
            return Err(Error::not_ready(format!(
                "its Store on node {node} does not support restoring a backup into a running \
                 cluster: see Store::restores_at_any_index"
            )));
        }

        // A replica that has failed blocks the restore, because its data may be intact and it may
        // run again. The exception is the founder of an earlier refill that has not got its state:
        // it is the only listed replica, and has not reported that it votes.
        let is_unfilled = entry.replicas == [id] && entry.refill.is_some() && entry.awaits(id);
        if row.has_failed && !is_unfilled && failed.is_none() {
            failed = Some(node);
        }
        // Only a running replica with a state reports a membership.
        if !row.membership.is_empty() {
            known.push(Membership::decode(row.membership.clone().into()).map_err(Error::fatal)?);
        }
    }

    let may_drop_failed = drop_failed && known.is_empty();
    if !may_drop_failed && let Some(node) = failed {
        let group = quoted(&names::full(&entry.kind, &entry.name));
        return Err(Error::not_ready(format!(
            "every replica needs the backup, and the one on node {node} has failed: `raftctl status \
             --group {group}` shows how to repair it. If all are beyond repair, `raftctl restore --replace \
             --drop-failed` replaces them"
        )));
    }

    Ok(known.into_iter().max_by_key(|members| members.index))
}
