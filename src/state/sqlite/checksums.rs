//! Keeps older versions of SQLite, such as 3.40 and 3.46, from committing frames without checksums.
//!
//! Once a transaction has overwritten one of its frames in the WAL, SQLite leaves the checksums of
//! further ones blank. The commit fills them in, from the overwritten frame on. If a savepoint or a
//! failed statement has undone that frame, earlier ones stay blank. A recovery would end there, and
//! lose all later commits, synced or not.
//!
//! The *WAL* is SQLite's write-ahead log. It consists of *frames*, each a header and one page. The
//! *VFS* is the file layer in `native`, which calls `Frames::admit` before each write to the WAL.
//!
//! For example, a transaction overwrites frame 5. A rollback to a savepoint then discards the
//! frames from 4 on, but SQLite still remembers the overwrite. So it writes the new frames 4 and 5
//! with blank checksums. The commit fills them in from frame 5 on, and frame 4 stays blank.
//!
//! Invariant: the VFS refuses such a commit. The transaction runs again, after [`anchor`].

use rusqlite::Connection;

/// The length of the header of a frame, in bytes. The page follows it.
const HEADER: u64 = 24;

/// What a connection has written to the WAL since its last frame header with checksums. Each number
/// is the offset in the WAL, in bytes, of the page of a frame.
#[derive(Clone, Copy, Default)]
pub(super) struct Frames {
    /// The page whose frame header was the last write. A write of that page is an append.
    announced: Option<u64>,
    /// The lowest page that was written again without its header.
    first_overwritten: Option<u64>,
    /// The lowest page whose header has blank checksums.
    first_blank: Option<u64>,
}

impl Frames {
    /// Call it before each write to the WAL. Returns false for a commit that a crash would lose.
    pub(super) fn admit(&mut self, offset: u64, bytes: &[u8]) -> bool {
        let lowest = |known: Option<u64>, new: u64| Some(known.map_or(new, |old| old.min(new)));
        let is_appended = self.announced.take() == Some(offset);

        // A frame header is recognised by its length. Any other write is a page, or at offset 0 the
        // header of the WAL. A page that does not directly follow its frame header is an overwrite.
        if bytes.len() as u64 != HEADER {
            if !is_appended && offset > 0 {
                self.first_overwritten = lowest(self.first_overwritten, offset);
            }
            return true;
        }

        // A frame header has six words of four bytes: the page number, the size of the database if
        // the frame is a commit and otherwise 0, two salts and two checksums. SQLite leaves the
        // salts blank together with the checksums.
        let is_commit = bytes[4..8].iter().any(|byte| *byte != 0);
        let is_blank = bytes[8..16].iter().all(|byte| *byte == 0);
        if is_blank {
            self.first_blank = lowest(self.first_blank, offset + HEADER);
        } else {
            // SQLite is computing checksums, so what was recorded so far no longer matters.
            *self = Self::default();
        }
        self.announced = Some(offset + HEADER);

        // The commit fills in the checksums only from the first overwritten frame on.
        let leaves_none_blank = match self.first_overwritten {
            Some(overwritten) => self.first_blank.is_some_and(|blank| overwritten <= blank),
            // SQLite writes blank frames only after an overwrite.
            None => true,
        };
        !is_commit || leaves_none_blank
    }
}

/// Overwrites the first frame of a new transaction, so that its commit computes all checksums.
///
/// The first flush appends the page of the mark to the WAL, and the second overwrites that frame.
/// Call it before any savepoint, so that no rollback to a savepoint can undo the overwrite.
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
