//! Keeps older versions of SQLite, such as 3.40 and 3.46, from committing frames without checksums.
//!
//! Once a transaction has overwritten one of its frames in the WAL, SQLite leaves the checksums of
//! further ones blank. The commit fills them in, from the overwritten frame on. If a savepoint or a
//! failed statement has undone that frame, earlier ones stay blank. A recovery would end there, and
//! lose all later commits, synced or not.
//!
//! Invariant: the VFS refuses such a commit. The transaction runs again, after [`anchor`].

use rusqlite::Connection;

/// The bytes of a frame before its page.
const HEADER: u64 = 24;

/// What a connection has written to the WAL since its last checksum. All numbers are offsets of pages.
#[derive(Clone, Copy, Default)]
pub(super) struct Frames {
    /// The page whose header was just written.
    announced: Option<u64>,
    first_overwritten: Option<u64>,
    first_blank: Option<u64>,
}

impl Frames {
    /// Call it before each write to the WAL. Returns false for a commit that a crash would lose.
    pub(super) fn admit(&mut self, offset: u64, bytes: &[u8]) -> bool {
        let lowest = |known: Option<u64>, new: u64| Some(known.map_or(new, |old| old.min(new)));
        let is_appended = self.announced.take() == Some(offset);

        // A frame header has six words: the page number, the size of the database if the frame is a
        // commit, two salts and two checksums. Any other write is a page or the header of the WAL.
        let ([_page, size, salt @ .., _, _], HEADER) =
            (bytes.as_chunks::<4>().0, bytes.len() as u64)
        else {
            if !is_appended && offset > 0 {
                self.first_overwritten = lowest(self.first_overwritten, offset);
            }
            return true;
        };

        // SQLite leaves the salts blank together with the checksums.
        if salt.iter().all(|word| *word == [0; 4]) {
            self.first_blank = lowest(self.first_blank, offset + HEADER);
        } else {
            *self = Self::default();
        }
        self.announced = Some(offset + HEADER);

        // The commit fills in the checksums only from the first overwritten frame on.
        let is_commit = *size != [0; 4];
        !is_commit || self.first_overwritten <= self.first_blank
    }
}

/// Overwrites the first frame of a new transaction, so that its commit computes all checksums.
pub(super) fn anchor(db: &Connection) -> rusqlite::Result<()> {
    for _ in 0..2 {
        db.execute("UPDATE raftline_mark SET commits = commits + 1", [])?;
        db.cache_flush()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Overwrites a frame, and commits with a blank one.
    fn commits(frames: &mut Frames, overwritten: u64, blank: u64) -> bool {
        let offset = |frame| 32 + frame * (HEADER + 4096);
        let mut header = [0; HEADER as usize];
        header[7] = 1;
        assert!(frames.admit(offset(0), &[1; HEADER as usize]));
        assert!(frames.admit(offset(0) + HEADER, &[0; 4096]));
        assert!(frames.admit(offset(overwritten) + HEADER, &[0; 4096]));
        frames.admit(offset(blank), &header)
    }

    #[test]
    fn a_commit_is_refused_only_with_a_blank_frame_before_the_overwritten_one() {
        let mut frames = Frames::default();
        assert!(commits(&mut frames, 1, 2));
        assert!(!commits(&mut frames, 5, 4));
        assert!(commits(&mut frames, 5, 5));
    }
}
