//! Reads the entries of a log that no node uses, one segment at a time.
//!
//! A first pass validates the log as a start does, and keeps no entries. It finds out which indices
//! each segment holds, so the second pass reads only the segments that are wanted.
//!
//! `offline::entries` uses it, so that listing a large log needs memory for only one segment.
//! Recovery returns the last write of the log separately. Its entries are the *tail*, which the
//! stream returns after those of the segments.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::vec::IntoIter;

use super::examine::{self, Read};
use super::frame::Salt;
use super::recovery::Recovery;
use super::replay::Segment;
use super::{corrupt, identity, read_back};
use crate::base::protocol::NEWEST;
use crate::error::StorageError;
use crate::storage::vfs::Vfs;
use crate::types::{Entry, Index};

/// The wanted entries of a log, in order. It ends after an error.
#[derive(Debug)]
pub(crate) struct Stream {
    vfs: Arc<dyn Vfs>,
    salt: Salt,
    /// The indices that the log holds.
    pub(crate) held: RangeInclusive<Index>,
    pub(crate) commit: Index,
    /// The wanted indices that are in `segments`.
    unread: RangeInclusive<Index>,
    segments: IntoIter<Segment>,
    /// The rest of the segment that was read last.
    current: IntoIter<Entry>,
    /// The wanted entries of the last write, which replace those of the segments.
    tail: IntoIter<Entry>,
}

impl Stream {
    /// Validates a log. The caller must hold its lock for as long as it uses the stream. None if
    /// there is neither a log nor an identity.
    ///
    /// # Errors
    /// The same errors as for a start.
    pub(crate) fn open(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        wanted: RangeInclusive<Index>,
    ) -> Result<Option<Self>, StorageError> {
        let Some(stored) = identity::read(&*vfs, dir)? else {
            // Without an identity, `survey` refuses a directory that holds segments or foreign
            // files.
            return identity::survey(&*vfs, dir, false).map(|_| None);
        };

        let incarnation = stored.identity.incarnation;
        let salt = Salt::of(incarnation);
        let recovery = Recovery {
            vfs: &*vfs,
            incarnation,
            salt,
            low_space: false,
            speaks: NEWEST,
            discards_entries: true,
        };
        let Read { recovered, found, .. } = examine::read_with(recovery, dir, &stored)?;

        // Recovery has discarded all entries except those of the last write.
        let first = recovered.compacted.index + 1;
        let mut tail = recovered.entries;
        let is_reset = found.pending.iter().any(|batch| batch.reset.is_some());
        // The last index that is read from the segments. The last write may have replaced later
        // entries, or dropped all of them with a reset.
        let below_tail = match tail.first() {
            Some(entry) => entry.index - 1,
            None if is_reset => recovered.compacted.index,
            None => found.state.last,
        };
        let held = first..=tail.last().map_or(below_tail, |entry| entry.index);
        tail.retain(|entry| wanted.contains(&entry.index));

        Ok(Some(Self {
            vfs,
            salt,
            held,
            commit: recovered.hard_state.commit,
            unread: first.max(*wanted.start())..=below_tail.min(*wanted.end()),
            segments: found.closed.into_iter(),
            current: IntoIter::default(),
            tail: tail.into_iter(),
        }))
    }

    /// The wanted entries of a replica that was loaded from a shared log.
    #[cfg(feature = "groups")]
    pub(crate) fn of_loaded(
        vfs: Arc<dyn Vfs>,
        incarnation: crate::types::Incarnation,
        mut log: crate::storage::log::Recovered,
        wanted: RangeInclusive<Index>,
    ) -> Self {
        let held = log.compacted.index.saturating_add(1)..=log.last_position().index;
        log.entries.retain(|entry| wanted.contains(&entry.index));
        Self {
            vfs,
            salt: Salt::of(incarnation),
            held,
            commit: log.hard_state.commit,
            unread: wanted,
            segments: IntoIter::default(),
            current: IntoIter::default(),
            tail: log.entries.into_iter(),
        }
    }

    /// Reads the next segment that has wanted entries, if there is one.
    fn refill(&mut self) -> Result<(), StorageError> {
        let (first, last) = self.unread.clone().into_inner();
        let found = self.segments.find(|segment| first <= segment.max.min(last));
        let Some(Segment { path, max, .. }) = found else { return Ok(()) };
        let end = max.min(last);

        // Entries point into the bytes of their segment, so this frees the previous segment before
        // the next one is read.
        self.current = IntoIter::default();
        let entries = read_back::entries(&*self.vfs, path.clone(), self.salt, first..=end)?;
        if !entries.iter().map(|entry| entry.index).eq(first..=end) {
            return Err(corrupt(&path, 0, "it has changed while the log was read"));
        }

        self.current = entries.into_iter();
        self.unread = end + 1..=last;
        Ok(())
    }
}

impl Iterator for Stream {
    type Item = Result<Entry, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.current.len() == 0
            && let Err(error) = self.refill()
        {
            self.segments = IntoIter::default();
            self.tail = IntoIter::default();
            return Some(Err(error));
        }
        self.current.next().or_else(|| self.tail.next()).map(Ok)
    }
}
