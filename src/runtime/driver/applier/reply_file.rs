//! The file with the digest of the replies to each entry above the newest snapshot (R57).
//!
//! It needs no checksum, sync or atomic write, because the node checks it against the sums in its
//! log. Without it, a replay is checked and located only by those sums.

use std::io::{self, ErrorKind};

use slog::debug;

use super::Task;
use super::notes::{Notes, REPLY_FILE};
use crate::base::internal::EntryDigest;
use crate::base::lock::lock;
use crate::base::tasks;
use crate::storage::vfs::{OpenMode, VfsFile, read_full};
use crate::store::Store;
use crate::types::Index;

/// The bytes of an index and a digest.
const RECORD: usize = 16;

impl<S: Store> Task<S> {
    pub(super) fn save_replies(&mut self, digests: Vec<EntryDigest>, snapshot: Index) {
        while self.writes.try_join_next().is_some() {}
        let shared = self.shared.clone();
        let notes = self.notes.clone();
        tasks::spawn_blocking(&mut self.writes, move || {
            let mut trimmed = lock(&shared.replies_trimmed);
            match notes.save_replies(digests, (snapshot > *trimmed).then_some(snapshot)) {
                Ok(()) => *trimmed = snapshot,
                Err(error) => {
                    debug!(shared.replica.logger, "cannot save reply digests"; "error" => %error);
                }
            }
        });
    }
}

impl Notes {
    pub(super) fn saved_replies(&self) -> io::Result<Vec<EntryDigest>> {
        read(&*self.vfs.open(&self.dir.join(REPLY_FILE), OpenMode::Read)?)
    }

    /// Appends to the file, and drops the entries up to `trim` from it.
    fn save_replies(&self, mut digests: Vec<EntryDigest>, trim: Option<Index>) -> io::Result<()> {
        let path = self.dir.join(REPLY_FILE);
        let mut file = match self.vfs.open(&path, OpenMode::Write) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.vfs.open(&path, OpenMode::Create)?
            }
            opened => opened?,
        };
        if let Some(trim) = trim {
            digests = [read(&*file)?, digests].concat();
            digests.retain(|entry| entry.index > trim);
            file.set_len(0)?;
        }
        let words = digests.iter().flat_map(|entry| [entry.index, entry.digest]);
        let bytes = Vec::from_iter(words.flat_map(u64::to_le_bytes));
        // This overwrites a torn record.
        let end = file.len()? / RECORD as u64 * RECORD as u64;
        file.write_all_at(&bytes, end)
    }
}

fn read(file: &dyn VfsFile) -> io::Result<Vec<EntryDigest>> {
    let mut bytes = vec![0; file.len()? as usize];
    read_full(file, &mut bytes, 0)?;
    let records = bytes.as_chunks::<RECORD>().0.iter().copied().map(u128::from_le_bytes);
    Ok(records.map(|r| EntryDigest { index: r as u64, digest: (r >> 64) as u64 }).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::storage::vfs::MemVfs;

    #[test]
    fn r57_the_file_keeps_the_digests_above_the_snapshot() -> io::Result<()> {
        let notes = Notes::new(Arc::new(MemVfs::default()), "/data".into());
        notes.vfs.create_dir_all(&notes.dir)?;
        let digests = [2, 3, 4, 5].map(|index| EntryDigest { index, digest: !index });
        for (entry, trim) in digests.into_iter().zip([None, None, Some(2), None]) {
            notes.save_replies(vec![entry], trim)?;
        }
        assert_eq!(notes.saved_replies()?, &digests[1..]);
        Ok(())
    }
}
