//! Keeps the start of a savepoint's journal in memory.
//!
//! Each command has a savepoint, whose *journal* gets the old content of each page that the command
//! changes. SQLite moves that journal into a temporary file after 16 pages, or with another setting
//! never, and that setting also keeps every sort in memory. So the file layer in `native` gives
//! SQLite a [`Head`] as that file, and opens a real one only for the bytes after it.

/// The bytes of a journal that stay in memory, as many as the page cache has. A page is in the
/// journal once for the command, and may be again for each statement. The rest goes to a file. The
/// memory is freed at the end of the transaction.
pub(super) const MAX_HEAD: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Head(Vec<u8>);

impl Head {
    pub(super) fn length(&self) -> usize {
        self.0.len()
    }

    /// Stores those of `bytes` that belong to the head, and returns the others.
    pub(super) fn write<'a>(&mut self, offset: u64, bytes: &'a [u8]) -> &'a [u8] {
        let start = within(offset);
        let (own, rest) = bytes.split_at(bytes.len().min(MAX_HEAD - start));
        let end = start + own.len();
        if self.0.len() < end {
            self.0.resize(end, 0);
        }
        self.0[start..end].copy_from_slice(own);
        rest
    }

    /// Fills as much of the start of `buffer` as the head has, and returns the rest of it.
    pub(super) fn read<'a>(&self, offset: u64, buffer: &'a mut [u8]) -> &'a mut [u8] {
        let stored = self.0.get(within(offset)..).unwrap_or_default();
        let count = buffer.len().min(stored.len());
        let (own, rest) = buffer.split_at_mut(count);
        own.copy_from_slice(&stored[..count]);
        rest
    }

    pub(super) fn truncate(&mut self, length: u64) {
        self.0.truncate(within(length));
    }
}

/// The offset in the head at which an access to `offset` of the journal begins.
fn within(offset: u64) -> usize {
    offset.min(MAX_HEAD as u64) as usize
}

/// The offset in the file at which an access to `offset` of the journal begins, or continues.
pub(super) fn beyond(offset: i64) -> i64 {
    (offset - MAX_HEAD as i64).max(0)
}
