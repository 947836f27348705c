//! Finds the pages that the last durable commit uses.
//!
//! redb does not list them. But its integrity check reads them all, so a second instance checks the
//! file, and its reads are recorded. It never changes the file.
//!
//! `Space` needs these pages for a *sweep*, which returns all other pages to the disk.

use std::sync::{Arc, Mutex};

use redb::{Database, StorageBackend};

use super::backlog::{Backlog, Change};
use super::file::Deferring;
use super::pages::{PAGE, Pages};
use crate::base::lock::lock;
use crate::state::redb::shrinking::Result;
use crate::store::stream::BoxError;

const CACHE_BYTES: usize = 4 << 20;
/// The fields of redb's header that name its layout, by their offsets: the magic number, the size of
/// a page, and the version of the file format in both commit slots.
const LAYOUT: [(usize, &[u8]); 4] =
    [(0, b"redb\x1a\n\xa9\r\n"), (12, &(PAGE as u32).to_le_bytes()), (64, &[3]), (192, &[3])];

/// The file as the second instance sees it.
#[derive(Debug)]
struct Recording {
    file: Deferring,
    /// What the second instance writes. It never reaches the file.
    changes: Mutex<Backlog>,
    /// The pages of the file that it has read.
    read: Arc<Mutex<Pages>>,
}

/// Whether the header is all in page 0, and every other page in use belongs to a tree. redb does not
/// promise that, and a program may link a later version of it.
pub(super) fn has_known_layout(file: &Deferring) -> Result<bool> {
    let mut header = [0; PAGE as usize];
    file.read(0, &mut header)?;
    Ok(LAYOUT.iter().all(|(offset, bytes)| header[*offset..].starts_with(bytes)))
}

/// The pages of the last commit, without the header. The caller must have checked
/// [`has_known_layout`], and must commit nothing meanwhile.
pub(super) fn used_pages(file: &Deferring) -> Result<Pages, BoxError> {
    let read = Arc::<Mutex<Pages>>::default();
    let file = Recording { file: file.clone(), changes: Mutex::default(), read: read.clone() };
    // The open runs the integrity check, which fills `read`.
    let _db = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(file)?;
    Ok(std::mem::take(&mut *lock(&read)))
}

impl StorageBackend for Recording {
    fn len(&self) -> Result<u64> {
        lock(&self.changes).len(&self.file)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        let changes = lock(&self.changes);
        // Neither the header, page 0, nor a page that the second instance has written is recorded.
        let is_own = |page: &u64| changes.writes().any(|pages| pages.contains_key(page));
        let pages = Pages::covering(offset, out.len());
        lock(&self.read).insert(pages.filter(|page| *page > 0 && !is_own(page)));
        changes.read(&self.file, offset, out)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        lock(&self.changes).write(&self.file, offset, data)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        lock(&self.changes).0.push_back(Change::Resize(len));
        Ok(())
    }

    fn sync_data(&self) -> Result<()> {
        Ok(())
    }
}
