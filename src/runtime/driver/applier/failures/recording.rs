//! Writes the [`Note`]s about calls of the Store: a replay before it, and a failure after it.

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

    /// Before the Store is called with these entries, records in the data directory that they are
    /// being applied, if that is needed.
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
        if matches!(on_disk(move || Ok(notes.free_space())).await, Ok(Some(free)) if free < low) {
            failure.cause = Cause::Resource;
        }
        let (note, remedy) = self.suspects.failed(failure, self.is_durable);
        self.replace_notes(vec![note]).await;
        remedy
    }

    /// Replaces the notes in the data directory by `wanted`. A failure is only logged, because
    /// these notes merely improve an error message.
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

pub(super) async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T> {
    Ok(tasks::blocking(work)
        .await
        .map_err(|reason| Error::Internal { part: "applier", reason })??)
}
