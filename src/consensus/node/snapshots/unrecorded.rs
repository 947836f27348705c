//! Serves backups and resyncs from a replica that keeps its old snapshot and log (R57).
//!
//! If a replay has changed replies, `Core::keeps_history` holds: the old snapshot and the log must
//! stay, so that the old program can rebuild the right state. A backup or a resync still needs a
//! current file. `Snapshots::on_built` passes that file here, and does not record it in the log.
//!
//! Invariant: the file gets no record, so it never becomes the newest snapshot, and frees no log.
//! It is deleted once its callers have had time to open it. A caller that is too late asks again.

use super::{Snapshots, pins, transfer};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Obsolete};
use crate::consensus::node::event::Purpose;
use crate::error::Error;
use crate::types::{Index, SnapshotMeta};

const KEEPS_HISTORY: &str = "no snapshot could be taken: this replica has replayed its log to other \
    replies, and keeps its old snapshot and log for the old program: see its health";

/// The last file without a record.
#[derive(Debug)]
pub(super) struct Unrecorded {
    index: Index,
    /// It is kept until this tick.
    until: u64,
}

impl Snapshots {
    /// Refuses every request but those for a backup or a resync. The other purposes need a lasting
    /// snapshot, which would take the place of the old snapshot and log.
    pub(super) fn refuse_lasting(&mut self) {
        let lasts = |purpose| !matches!(purpose, Purpose::Backup | Purpose::Resync);
        for (.., reply) in self.requests.extract_if(.., |(_, purpose, _)| lasts(*purpose)) {
            reply.send(Err(Error::not_ready(KEEPS_HISTORY)));
        }
    }

    /// Answers the requests that this file covers.
    pub(super) fn serve_unrecorded(&mut self, core: &mut Core, meta: &SnapshotMeta) {
        let index = meta.position.index;
        self.capturing = false;
        self.unrecorded = Some(Unrecorded { index, until: core.after_timeouts(1) });
        let last_failure = std::mem::take(&mut self.failure);
        core.status_changed |= !last_failure.is_empty();

        self.refuse_lasting();
        for (.., reply) in self.requests.extract_if(.., |(least, ..)| *least <= index) {
            reply.send(Ok(meta.clone()));
        }
    }

    /// Deletes the file once its time is over. Until then `maybe_capture` begins no snapshot,
    /// because the new file could get the same name.
    #[inline]
    pub(super) fn delete_unrecorded(&mut self, core: &mut Core) {
        let expired = self.unrecorded.take_if(|file| core.tick >= file.until || core.stopping);
        // A file below the newest snapshot is deleted like any older one.
        let Some(file) = expired.filter(|file| file.index > self.newest) else { return };
        let kept = transfer::indices(core).chain(pins::files(core)).chain([self.newest]).collect();
        let obsolete = Obsolete { below: file.index + 1, kept, spare: false };
        core.out.push(Effect::DropSnapshots(obsolete));
    }
}
