//! What the writer shares with the checks of its segments (R36).
//!
//! *Scrubbing* is the background verification of files (see `scrub`). A check runs on another
//! thread, so it must learn when the writer frees its segment, and the writer must not reuse a file
//! whose check has failed. A segment is identified by its *generation*, its sequence number. It is
//! a *suspect* once a check has failed, and *damaged* once the writer has acted on that.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::identity;
use super::replay::Segment;
use crate::base::lock::lock;
use crate::storage::vfs::Vfs;
use crate::types::Incarnation;

/// The state that the writer and the checks share. One lock covers both fields, so a check either
/// sees that its segment is freed, or the writer sees that the check has failed.
#[derive(Debug, Default)]
pub(super) struct ScrubState {
    /// The generation of the newest segment that was freed.
    pub(super) freed: u64,
    /// The generations of the segments whose last check has failed. The node requests their repair
    /// only some ticks later.
    pub(super) suspects: BTreeSet<u64>,
}

/// What the writer knows about the verification of its segments.
#[derive(Debug, Default)]
pub(super) struct Scrubbing {
    pub(super) shared: Arc<Mutex<ScrubState>>,
    /// The damaged segments whose files are not durably removed yet, by generation.
    pub(super) damaged: Vec<(u64, PathBuf)>,
}

impl Scrubbing {
    /// Publishes that a segment is freed. Returns whether its file may be recycled.
    ///
    /// The file of a suspect or damaged segment may not. `own` is the id of this data directory.
    pub(super) fn free(&mut self, vfs: &dyn Vfs, own: Incarnation, segment: &Segment) -> bool {
        let Segment { generation, path, .. } = segment;
        let mut shared = lock(&self.shared);
        shared.freed = shared.freed.max(*generation);
        let is_suspect = shared.suspects.remove(generation);
        drop(shared);

        if is_suspect && !self.is_damaged(*generation) {
            self.damaged.push((*generation, path.clone()));
            // The file is removed here, because no repair follows if the check has not reported
            // yet. An error is ignored: a repair repeats the removal and reports its error, and
            // without a repair the file stays unused until the next start.
            if path.parent().is_some_and(|dir| obstacle(vfs, dir, own).is_none()) {
                drop(vfs.remove(path));
            }
        }
        !self.is_damaged(*generation)
    }

    pub(super) fn is_damaged(&self, generation: u64) -> bool {
        self.damaged.iter().any(|(damaged, _)| *damaged == generation)
    }
}

/// Returns the reason why no damaged file in `dir` may be replaced or removed now, if there is one.
///
/// The directory may have been moved, and another node may now use its path. A damaged identity
/// file is no obstacle, because that file needs a repair too.
pub(super) fn obstacle(vfs: &dyn Vfs, dir: &Path, own: Incarnation) -> Option<String> {
    match identity::read(vfs, dir) {
        Ok(Some(found)) if found.identity.incarnation != own => {
            Some(format!("{} is now the data directory of another node", dir.display()))
        }
        Err(error) if error.is_out_of_files() => Some(error.to_string()),
        Ok(_) | Err(_) => None,
    }
}
