//! [`Mark`]: how far the state in a database is, and which data directory it belongs to.
//!
//! `Durable` and the shared database of groups keep a `Marks`, which computes the mark that the
//! database stores with each change. A mark is *whole* if the state ends with an entry. It is
//! *partial* if the state also holds the first commands of the next entry, because that entry was
//! applied one command at a time (R35).
//!
//! A mark has no field for the number of those commands, so the number is XORed into the directory
//! id. For example, after 2 commands of entry 41, a mark has the index `40 | PARTIAL` and the id
//! `directory ^ 2`. XOR with the real id gives 2 again. With the random id of another directory,
//! the result is almost certainly too large for a count, and the mark is refused.

use super::partly_applied;
use crate::base::zoo::{self, Bug};
use crate::error::{Error, Result};
use crate::store::skipping::{Handling, skipped_whole};
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{Command, Context};
use crate::types::{Incarnation, Index};

/// A flag in the index of a [`Mark`]: the state also holds the first commands of the next entry.
/// Their number is XORed into the directory id, so a release without this flag refuses the state.
const PARTIAL: Index = 1 << 63;

/// The applied index of a database, and the id of the data directory that it belongs to.
///
/// The library passes a new mark with each change. Write it in the same transaction as the change,
/// and return the last one from [`DurableStore::mark`](super::DurableStore::mark).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(alias = "applied_index")]
pub struct Mark {
    directory: Incarnation,
    index: Index,
}

impl Mark {
    /// The length of a mark in bytes.
    pub const SIZE: usize = 24;

    /// The last log index whose whole effect is in the state.
    pub fn index(self) -> Index {
        self.index & !PARTIAL
    }

    /// Whether the state also holds the first commands of the next entry.
    pub(crate) fn is_partial(self) -> bool {
        self.index & PARTIAL != 0
    }

    /// The mark of a state that holds everything up to `index`, and `commands` of the next entry.
    fn new(directory: Incarnation, index: Index, commands: u32) -> Self {
        let directory = u128::from_be_bytes(directory.to_bytes()) ^ u128::from(commands);
        let index = if commands > 0 { index | PARTIAL } else { index };
        Self { directory: Incarnation::from_u128(directory), index }
    }

    /// The mark of the state after the command `last`, and before the command `next`. `self` only
    /// supplies the directory id, so it must be a whole mark.
    pub(crate) fn between(self, last: &Context, next: &Context) -> Self {
        if last.index == next.index {
            Self::new(self.directory, last.index.saturating_sub(1), last.offset)
        } else {
            Self::new(self.directory, last.index, 0)
        }
    }

    /// How many commands of the next entry the state holds, as passed to [`Mark::new`]. None if the
    /// mark is of another directory.
    pub(crate) fn commands(self, directory: Incarnation) -> Option<u32> {
        let [own, other] = [self.directory, directory].map(|id| u128::from_be_bytes(id.to_bytes()));
        u32::try_from(own ^ other).ok().filter(|count| (*count > 0) == self.is_partial())
    }

    /// Encodes the mark for storage.
    pub fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        let (directory, index) = bytes.split_at_mut(16);
        directory.copy_from_slice(&self.directory.to_bytes());
        index.copy_from_slice(&self.index.to_be_bytes());
        bytes
    }

    /// Decodes a stored mark.
    ///
    /// # Errors
    /// If the length is not [`Mark::SIZE`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BoxError> {
        let parts = bytes.split_at_checked(16).and_then(|(directory, index)| {
            Some((Incarnation::from_slice(directory)?, u64::from_be_bytes(index.try_into().ok()?)))
        });
        let Some((directory, index)) = parts else {
            let found = bytes.len();
            return Err(format!("invalid mark: expected {} bytes, got {found}", Self::SIZE).into());
        };
        Ok(Self { directory, index })
    }
}

/// How far the state in a database is, and the marks of its next changes.
#[derive(Debug)]
pub(crate) struct Marks {
    /// The mark that the database held when it was opened.
    found: Option<Mark>,
    /// The data directory of this node.
    directory: Incarnation,
    /// The last entry whose whole effect is in the state.
    pub(crate) applied: Index,
    /// How many commands of the entry after `applied` are in the state.
    pub(crate) commands: u32,
}

impl Marks {
    pub(crate) fn new(found: Option<Mark>) -> Self {
        let applied = found.map_or(0, Mark::index);
        // The number of commands can be decoded only with the directory id, in `belongs_to`. Until
        // then, 1 stands for any number above 0.
        let commands = found.is_some_and(Mark::is_partial).into();
        Self { found, directory: Incarnation::from_u128(0), applied, commands }
    }

    /// As `Store::belongs_to`.
    pub(crate) fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.directory = directory;
        let commands = self.found.and_then(|found| found.commands(directory));
        self.commands = commands.unwrap_or(0);

        match self.found {
            Some(found) if commands.is_none() && !zoo::has(Bug::AnyDirectory) => {
                Err(Error::rejected(format!(
                    "the state that the Store holds, up to index {}, belongs to another data directory \
                     (with the id {}; this one has the id {directory})",
                    found.index(),
                    found.directory
                )))
            }
            _ => Ok(()),
        }
    }

    /// The mark of the state once this batch is applied.
    pub(crate) fn after(&self, batch: &[Command<'_>]) -> Result<Mark> {
        // The batch must begin after the commands that the state holds. `position` counts from 1,
        // and is 0 unless the entry is split or partly skipped.
        if self.commands > 0 && batch.first().is_some_and(|first| first.position <= self.commands) {
            let reason = "the database holds a part of this entry, which only an unwrapped Durable \
                can resume: pass it to Raft::new directly";
            return Err(Error::fatal(reason));
        }

        let (applied, commands) = match batch.last() {
            Some(last) if last.handling == Handling::Unfinished => {
                (last.context.index.saturating_sub(1), last.position)
            }
            Some(last) => (last.context.index, 0),
            // An empty batch completes a partly applied entry, whose other commands are all
            // skipped. Otherwise it changes nothing.
            None => (self.applied + u64::from(self.commands > 0), 0),
        };
        Ok(Mark::new(self.directory, applied, commands))
    }

    /// Checks that the log up to `index` may count as applied. It may not if that includes a partly
    /// applied entry. This happens if an entry of protocol version 2 or less is skipped: it is
    /// skipped whole, without a call of the Store (R35).
    pub(super) fn check_reaches(&self, index: Index) -> Result<()> {
        if self.commands > 0 && index > self.applied {
            return Err(skipped_whole(self.applied + 1));
        }
        Ok(())
    }

    /// The mark of the state that a snapshot holds.
    pub(crate) fn of_snapshot(&self, snapshot: &Snapshot) -> Mark {
        Mark::new(self.directory, snapshot.index(), 0)
    }

    /// The mark of the present state, moved forward to `index`. The caller ensures that no entry up
    /// to `index` changes the state any more.
    pub(crate) fn through(&self, index: Index) -> Mark {
        Mark::new(self.directory, index, self.commands)
    }

    /// Records that the database has committed one of these marks.
    pub(crate) fn on_written(&mut self, mark: Mark) {
        self.applied = mark.index();
        self.commands = mark.commands(self.directory).unwrap_or(0);
    }

    /// Refuses a query while the state holds a part of an entry, because it is then not the state
    /// at any log index (R35). The error is retryable.
    pub(crate) fn check_readable(&self) -> Result<()> {
        if self.commands > 0 { Err(partly_applied()) } else { Ok(()) }
    }

    /// Refuses a state that holds only a part of an entry (R35).
    pub(crate) fn check_whole(&self) -> Result<()> {
        match self.commands {
            0 => Ok(()),
            _ => Err(Error::fatal("the database holds only a part of the next entry")),
        }
    }
}
