//! The entry that replaces the state of every Store by a backup (R27).
//!
//! The entry only names a file, which every member has received beforehand. Invariants:
//! - The leader appends the entry only if the membership is still the one that received the file. A
//!   member that joins later starts from a snapshot above the entry (H13).
//! - The entry counts as a membership change, so no second entry can name the same file.
//! - A file is deleted only when no entry of the durable log names it, and no future entry can.
//!
//! The entry of an *aborted* restore names no file, and replaces no state. It only counts as a
//! membership change, after which the files that were sent can no longer be named, and are deleted.

use crate::base::pb;
use crate::base::protocol::DATED_RESTORES;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::envelope::Packer;
use crate::error::Error;
use crate::types::{BackupId, Index};

/// Makes sure that a hosted group will remember the index of the restore that the leader is about
/// to append. An interrupted restore of many groups reads that index when it is resumed, to learn
/// whether the group is done (R60). A single `Raft` has no such resume, but one that has awaited a
/// restore must not wait again after a restart (R86).
///
/// The index is kept in the group's `Sessions`, which are not stored while they are *blank*, that
/// is, have recorded nothing else. An agreed time is enough to end that. So this appends an entry
/// without commands whose time is 1, the lowest agreed time.
pub(super) fn prepare(core: &mut Core) -> Result<(), Error> {
    let must_remember = core.hosting.is_hosted() || core.awaits_archive;
    if !must_remember || !core.sessions.current.is_blank() {
        return Ok(());
    }
    let notes = pb::Notes { time: 1, ..pb::Notes::default() };
    core.propose_data(Packer::new(core.protocol(), 0).finish(&notes))
}

/// Applies a committed entry that restores a backup. Returns whether the membership changed.
pub(in crate::consensus::node) fn apply(core: &mut Core, index: Index, backup: BackupId) -> bool {
    if backup.names_a_file() {
        core.replacements.entries.insert(index, backup);
        core.status_changed = true;
        // The backup may be of another cluster, whose cursors have the indices that follow (R81).
        if let Ok(term) = core.raw.raft.raft_log.term(index) {
            if !core.hosting.is_hosted() || core.protocol() >= DATED_RESTORES {
                core.sessions.current.recovered_in = term;
            }
            core.report_recovery(term);
        }
        core.sessions.on_replacement(index);
    }

    // Every such entry, aborted or not, becomes the last change of the membership. The members stay
    // the same. After a restart, the stored membership may include the entry already.
    let Some(membership) = core.membership.as_mut().filter(|m| m.index < index) else {
        return false;
    };
    membership.index = index;
    true
}

/// Deletes the backup files that no Store can need any more.
pub(in crate::consensus::node) fn delete_backups(core: &mut Core) {
    let Some(current) = core.membership.as_ref().map(|m| m.index) else { return };
    let start =
        if zoo::has(Bug::BackupDroppedEarly) { core.store.emitted } else { core.compacted() };
    if core.replacements.last(start) > 0 {
        core.replacements.entries.retain(|index, _| *index > start);
        // The files may be deleted only once the compaction is durable. The log does not report
        // that, so wait for a batch that it writes after the compaction.
        core.store.apply_barrier = core.persist_hard_state();
    }

    let known = &mut core.replacements;
    // A backup file is named after the membership index at which it was sent. The oldest entry in
    // the log gives the lowest one that is still needed. Without such an entry, only a backup for
    // the current membership can still be restored.
    let below = known.entries.values().next().map_or(current, |backup| backup.membership);
    // A restart empties `entries`, and `apply` fills it again as the log is replayed. Until the
    // replay has reached the stored membership, the log may name a file that `entries` lacks.
    let has_all_entries = core.store.emitted >= current;
    if below > known.deleted_below && has_all_entries {
        known.deleted_below = below;
        core.queue_for_store(Effect::Store(Job::DropBackups { below }));
    }
}
