//! Keeps a copy of a small state in memory at a graceful stop, and compares the replay of the next
//! build with it (R57).
//!
//! The copy holds the encoded state and no digest, because the next build may hash the same state
//! differently. It is never synced: a copy that is lost or torn only leaves a replay unchecked, and
//! an older one is still the state at its own index. `docs/internals/snapshot-format.md` has the
//! format.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering::Relaxed;

use slog::{info, warn};

use super::failures::notes::{Notes, STOPPED_FILE};
use super::{Task, is_typed_in_memory};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::config::Durability;
use crate::consensus::node::event::{ComparisonEvent, Event};
use crate::error::StorageError;
use crate::runtime::host::Phase;
use crate::runtime::host::rates::COPY_BYTES;
use crate::status::comparison::CopyAtStop;
use crate::storage::vfs::OpenMode;
use crate::store::Store;
use crate::store::digest::{EncodedState, Internals, executable};
use crate::types::Index;

/// A copy counts at least so many bytes, which bounds the files that a node with many groups writes.
const LEAST_BYTES: u64 = 16 << 10;
/// An upper bound for the bytes of the file besides the state.
const OVERHEAD: u64 = 64;

/// The state of a replica at its last graceful stop.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Stopped {
    pub(crate) index: Index,
    build: u32,
    version: u32,
    state: EncodedState,
}

impl Stopped {
    /// Reads the copy, if there is a whole one of another build or program version. It blocks.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn of_other_program(
        notes: &Notes,
        version: u32,
    ) -> Result<Option<Self>, StorageError> {
        let path = notes.dir.join(STOPPED_FILE);
        let read = || {
            let size = notes.vfs.open(&path, OpenMode::Read)?.len()?.min(COPY_BYTES + OVERHEAD);
            notes.vfs.read_uncached(&path, 0, size as usize)
        };
        let stopped = match read() {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            bytes => Self::decode(&bytes.map_err(StorageError::io("read", &path))?),
        };
        Ok(stopped.filter(|s| (s.build, s.version) != (executable::build(), version)))
    }

    fn encode(&self) -> Vec<u8> {
        let wide = [self.index, self.state.types].map(u64::to_le_bytes);
        let narrow = [self.build, self.version].map(u32::to_le_bytes);
        let mut bytes = [wide.as_flattened(), narrow.as_flattened(), &self.state.bytes].concat();
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let is_whole =
            |(body, sum): &(&[u8], &[u8; 4])| crc32fast::hash(body).to_le_bytes() == **sum;
        let (body, _) = bytes.split_last_chunk().filter(is_whole)?;
        let (index, rest) = body.split_first_chunk()?;
        let (types, rest) = rest.split_first_chunk()?;
        let (build, rest) = rest.split_first_chunk()?;
        let (version, state) = rest.split_first_chunk()?;
        Some(Self {
            index: Index::from_le_bytes(*index),
            build: u32::from_le_bytes(*build),
            version: u32::from_le_bytes(*version),
            state: EncodedState { types: u64::from_le_bytes(*types), bytes: state.to_vec() },
        })
    }
}

/// Removes the copy, and writes this one in its place.
fn replace(notes: &Notes, stopped: Option<Stopped>) -> io::Result<()> {
    let path = notes.dir.join(STOPPED_FILE);
    match (notes.vfs.remove(&path), stopped) {
        (Err(error), _) if error.kind() != ErrorKind::NotFound => Err(error),
        (_, Some(new)) => notes.vfs.open(&path, OpenMode::Create)?.write_all_at(&new.encode(), 0),
        (_, None) => Ok(()),
    }
}

impl<S: Store> Task<S> {
    /// Compares the state with the copy, if the replay has just reached its index.
    #[cold]
    pub(super) async fn check_stopped(&mut self) {
        let Some(stopped) = self.stopped.take_if(|stopped| stopped.index <= self.applied) else {
            return;
        };
        let Stopped { index, version, state, .. } = *stopped;
        // A snapshot or a backup has replaced the replay.
        if index < self.applied {
            return;
        }

        let is_equal = self.ask_typed(move |typed| typed.equals(&state)).await;
        let replica = &self.shared.replica;
        match is_equal {
            Some(true) => {}
            Some(false) => {
                let first = self.replay.first();
                replica
                    .inbox
                    .complete(Event::Comparison(ComparisonEvent::OtherState { first, version }));
            }
            None => info!(
                replica.logger,
                "only the replies of the replay are checked, because this \
                program has other types than the state at the last stop, or cannot hash it"
            ),
        }
    }

    /// Makes a call on a blocking thread. A panic counts as no answer: such a state gets no snapshot
    /// or digest either, and those have alarms of their own.
    async fn ask_typed<T: Send + 'static>(
        &self,
        call: impl FnOnce(&dyn Internals) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let store = self.store.clone();
        tasks::blocking(move || call(store.internals()?)).await.ok()?
    }

    /// Renews or removes the copy, if the node stops gracefully. Call it after the last job.
    pub(super) async fn keep_stopped(&mut self) {
        let replica = self.shared.replica.clone();
        let order = lock(&replica.replicas).copy_at_stop;
        let is_typed = is_typed_in_memory(&*self.store);
        let is_durable = replica.config.durability != Durability::Volatile;
        // A group that is deleted or moved ends while its node runs.
        let node_stops = replica.host.phase() >= Phase::Stopping;
        if order == CopyAtStop::Stays || !(is_typed && is_durable && node_stops) {
            return;
        }

        let state = if order == CopyAtStop::IsRenewed { self.small_state().await } else { None };
        let notes = self.notes.clone();
        if state.is_none() && notes.vfs.is_in_memory() {
            return;
        }
        let stopped = state.map(|state| Stopped {
            index: self.applied,
            build: executable::build(),
            version: replica.config.program_version,
            state,
        });
        let replaced = tasks::blocking(move || replace(&notes, stopped).map_err(|e| e.to_string()));
        if let Err(error) = replaced.await.and_then(|replaced| replaced) {
            warn!(replica.logger, "the state could not be kept, so the next program checks only the \
                replies of its replay"; "error" => error);
        }
    }

    /// The encoded state, if it fits into what is left of the node's bound.
    async fn small_state(&self) -> Option<EncodedState> {
        let left = &self.shared.replica.host.rates.copy_bytes;
        let take =
            |bytes: u64| left.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(bytes)).ok();
        let limit = take(LEAST_BYTES)?;
        let state = self.ask_typed(move |typed| typed.encoded(limit)).await?;
        take((state.bytes.len() as u64).saturating_sub(LEAST_BYTES)).map(|_| state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r57_a_torn_or_damaged_copy_is_none() {
        let state = EncodedState { types: 4, bytes: b"state".to_vec() };
        let stopped = Stopped { index: 1, build: 2, version: 3, state };
        let bytes = stopped.encode();
        assert_eq!(Stopped::decode(&bytes), Some(stopped));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!([Stopped::decode(&flipped), Stopped::decode(&bytes[..at])], [None, None]);
        }
    }
}
