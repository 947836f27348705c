//! Writes the [`Note`]s from which the next run learns at which entries the Store has failed.
//!
//! 1. During the replay after a start, `Note::Applying` names the entries *before* each call of the
//!    Store, because a process that aborts in the call can write nothing afterwards.
//! 2. If a call fails, `Note::Failed` takes its place, with the command's position if it is known.
//! 3. Once the Store has applied those entries, the notes are removed.
//!
//! The next run uses the notes to narrow the failure down to one command (`Suspects::new`), and as
//! this node's evidence when the members decide on a skip (`Skips::new`, R35).

use std::io::ErrorKind::{QuotaExceeded, StorageFull};

use slog::warn;

use super::Failures;
use super::notes::Note;
use crate::base::tasks;
use crate::call::reply::clock;
use crate::consensus::replica::suspects::{Cause, Failure};
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::applier::Applier;
use crate::runtime::driver::resources;
use crate::types::Index;

/// With less free space than this, or than `Config::disk_reserve`, a full disk is the likely cause
/// of any failure.
const LOW_SPACE: u64 = 1 << 20;

impl Failures {
    /// Warns if the last run ended inside a call of the Store: an abort leaves no other trace.
    pub(super) fn report_interrupted(&self) {
        for note in &self.suspects.notes {
            if let Note::Applying { first, last } = *note {
                warn!(self.shared.replica.logger, "the process last exited while the Store was applying these entries, so they \
                    are now applied one at a time. If the process aborts at the same entry at each start, fix the Store";
                    "first" => first, "last" => last);
            }
        }
    }

    /// Call it before the Store gets these entries. During a replay, it records them in the data
    /// directory. It also removes the notes of an earlier failure at these entries.
    pub(crate) async fn note_call(&mut self, first: Index, last: Index) {
        if let Some(wanted) = self.suspects.during(first, last) {
            self.replace_notes(wanted).await;
        }
    }

    /// Removes the notes that are obsolete after successful calls of the Store.
    pub(crate) async fn note_success(&mut self, applied: Index) {
        if self.suspects.is_cleared_at(applied) {
            self.replace_notes(Vec::new()).await;
        }

        // The notes about ranges of entries whose skips were undecided, and which are now applied.
        let settled = self.skips.take_settled(applied);
        if settled.is_empty() {
            return;
        }
        let notes = self.notes.clone();
        if let Err(error) = on_disk(move || notes.change(&[], &settled)).await {
            warn!(self.shared.replica.logger, "cannot remove an obsolete marker file from the data directory. The next \
                start may wait for the other members before it applies some entries"; "error" => %error);
        }
    }

    /// Records a failure of the Store for the next run. Returns the advice for the error message,
    /// or None if the operator may skip the entry (`Config::skip_apply`).
    pub(crate) async fn note_failure(&mut self, mut failure: Failure) -> Option<&'static str> {
        let notes = self.notes.clone();
        let low = self.shared.replica.config.disk_reserve.max(LOW_SPACE);
        let is_disk_low =
            matches!(on_disk(move || Ok(notes.free_space())).await, Ok(Some(free)) if free < low);
        if is_disk_low {
            failure.cause = Cause::Resource;
        }

        let (note, remedy) = self.suspects.failed(failure, self.is_durable);
        self.replace_notes(vec![note]).await;
        remedy
    }

    /// Replaces the `Applying` and `Failed` notes in the data directory by `wanted`.
    ///
    /// An error of the disk is only logged, although the next run relies on these notes. If a note
    /// is missing, that run does not know of the failure or of the command's position, so the node
    /// may not count towards the quorum for a skip (R35) until it has failed again and recorded
    /// that. The record of a skip itself must be durable, and goes through
    /// [`Failures::write_notes`] (R32).
    async fn replace_notes(&mut self, wanted: Vec<Note>) {
        let old = std::mem::replace(&mut self.suspects.notes, wanted.clone());
        let notes = self.notes.clone();
        let written = on_disk(move || {
            old.iter().try_for_each(|note| notes.remove(*note))?;
            let added = wanted.iter().try_for_each(|note| notes.add(*note));
            // A `Failed` note claims that an entry was never applied. A power loss must not bring
            // back an outdated one.
            if old.iter().chain(&wanted).any(|note| matches!(note, Note::Failed { .. })) {
                notes.sync()?;
            }
            added
        });

        if let Err(error) = written.await
            && self.note_warnings.admit().is_some()
        {
            warn!(self.shared.replica.logger, "cannot record in the data directory which entries the Store is applying. The \
                node continues, but if the Store fails, the next start may not be able to name the entry"; "error" => %error);
        }
    }
}

impl Applier {
    /// Runs work on a blocking thread. While the process has no free file descriptor, or the disk no
    /// space, it is retried until the node stops.
    pub(crate) async fn on_disk_with_retry<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, StorageError> + Clone + Send + 'static,
    ) -> Result<T> {
        loop {
            match on_disk(work.clone()).await {
                Err(Error::Storage(error)) if is_shortage(&error) && !self.queue.is_closed() => {}
                ended => return ended,
            }
            clock::sleep(resources::RETRY).await;
        }
    }
}

fn is_shortage(error: &StorageError) -> bool {
    let StorageError::Io { source, .. } = error else { return false };
    error.is_out_of_files() || matches!(source.kind(), StorageFull | QuotaExceeded)
}

/// Runs work on a blocking thread, once. A panic becomes an `Internal` error.
pub(super) async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T> {
    Ok(tasks::blocking(work)
        .await
        .map_err(|reason| Error::Internal { part: "applier", reason })??)
}
