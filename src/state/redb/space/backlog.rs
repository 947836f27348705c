//! Changes of a file that are kept in memory, in their order.
//!
//! The file of a database keeps here what does not fit on the disk. A scan keeps here what its
//! second instance of redb writes. Reads see the file with these changes on top.

use std::collections::{BTreeMap, VecDeque};

use redb::StorageBackend;

use super::pages::{PAGE, Pages};
use crate::state::redb::shrinking::Result;

#[derive(Debug)]
pub(super) enum Change {
    /// Whole pages, by their numbers. Between two syncs, their order does not matter.
    Write(BTreeMap<u64, Vec<u8>>),
    Resize(u64),
    Sync,
}

#[derive(Debug, Default)]
pub(super) struct Backlog(pub(super) VecDeque<Change>);

impl Backlog {
    /// The length of `file` after these changes.
    pub(super) fn len(&self, file: &impl StorageBackend) -> Result<u64> {
        self.lengths().next_back().map_or_else(|| file.len(), Ok)
    }

    /// The lengths that the file is set to, oldest first.
    pub(super) fn lengths(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.0.iter().filter_map(|change| match change {
            Change::Resize(len) => Some(*len),
            Change::Write(_) | Change::Sync => None,
        })
    }

    pub(super) fn writes(&self) -> impl Iterator<Item = &BTreeMap<u64, Vec<u8>>> {
        self.0.iter().filter_map(|change| match change {
            Change::Write(pages) => Some(pages),
            Change::Resize(_) | Change::Sync => None,
        })
    }

    /// Reads `file` as it will be after these changes.
    pub(super) fn read(&self, file: &impl StorageBackend, at: u64, out: &mut [u8]) -> Result<()> {
        let size = out.len();
        // How many bytes of `out` lie within a file of this length.
        let within = |len: u64| len.saturating_sub(at).min(size as u64) as usize;

        // If a resize waits, the read may reach beyond the end of the real file.
        let has_resize = self.lengths().next().is_some();
        let stored = if has_resize { within(file.len()?) } else { size };
        file.read(at, &mut out[..stored])?;
        out[stored..].fill(0);

        for change in &self.0 {
            match change {
                Change::Write(pages) => {
                    for (number, page) in pages.range(Pages::covering(at, size)) {
                        copy_overlap(page, number * PAGE, out, at);
                    }
                }
                Change::Resize(len) => out[within(*len)..].fill(0),
                Change::Sync => {}
            }
        }
        Ok(())
    }

    /// Queues a write, as whole pages. `file` is only read, to complete a partly written page.
    pub(super) fn write(&mut self, file: &impl StorageBackend, at: u64, data: &[u8]) -> Result<()> {
        for number in Pages::covering(at, data.len()) {
            let mut page = vec![0; PAGE as usize];
            let is_partial = number * PAGE < at || (number + 1) * PAGE > at + data.len() as u64;
            if is_partial {
                self.read(file, number * PAGE, &mut page)?;
            }
            copy_overlap(data, at, &mut page, number * PAGE);

            if let Some(Change::Write(pages)) = self.0.back_mut() {
                pages.insert(number, page);
            } else {
                self.0.push_back(Change::Write([(number, page)].into()));
            }
        }
        Ok(())
    }

    /// Queues a change of the length.
    ///
    /// A rollback takes back the growth of its transaction. That growth and its pages are dropped
    /// here, so that they no longer wait for space. The changes up to the last write of the header
    /// stay, because they belong to a commit.
    pub(super) fn resize(&mut self, file: &impl StorageBackend, len: u64) -> Result<()> {
        // The header of a redb file is page 0.
        let has_header = |change: &Change| matches!(change, Change::Write(p) if p.contains_key(&0));
        let committed = self.0.iter().rposition(has_header).map_or(0, |last| last + 1);
        for mut change in self.0.split_off(committed) {
            match &mut change {
                // A queued growth beyond the new length is dropped, if the file is long enough
                // without it.
                Change::Resize(grown) if *grown > len && self.len(file)? >= len => continue,
                Change::Write(pages) => pages.retain(|number, _| number * PAGE < len),
                Change::Resize(_) | Change::Sync => {}
            }
            self.0.push_back(change);
        }

        if self.len(file)? != len {
            self.0.push_back(Change::Resize(len));
        }
        Ok(())
    }

    /// Drops the queued writes of these pages.
    pub(super) fn discard(&mut self, unused: &Pages) {
        for change in &mut self.0 {
            if let Change::Write(pages) = change {
                pages.retain(|number, _| !unused.contains(*number));
            }
        }
    }
}

/// Copies the bytes that two overlapping parts of a file have in common.
fn copy_overlap(from: &[u8], from_offset: u64, to: &mut [u8], to_offset: u64) {
    let from = &from[to_offset.saturating_sub(from_offset) as usize..];
    let to = &mut to[from_offset.saturating_sub(to_offset) as usize..];
    let count = from.len().min(to.len());
    to[..count].copy_from_slice(&from[..count]);
}
