//! Reads the entries of one segment again, while the log is written.
//!
//! The read changes nothing. If the log reuses the file meanwhile, the checksums end the read
//! early.
//!
//! A leader needs this for a peer that lacks entries which were evicted from memory. `stream` uses
//! it to list the entries of a stopped node. A later batch of the segment may replace entries of an
//! earlier one, as in the log itself.

use std::path::PathBuf;

use super::frame::Salt;
use super::record::Record;
use super::scan::{Scan, read_segment};
use super::segment::{SegmentHeader, Start};
use crate::base::large_buffer::LargeBuffer;
use crate::error::StorageError;
use crate::storage::vfs::Vfs;
use crate::types::{Entry, Index};

/// The entries with indices in `wanted`, as of the last write to this segment.
pub(super) fn entries(
    vfs: &dyn Vfs,
    path: PathBuf,
    salt: Salt,
    wanted: std::ops::RangeInclusive<Index>,
) -> Result<Vec<Entry>, StorageError> {
    let bytes = LargeBuffer(read_segment(vfs, &path)?).share();
    let Start::Header(header) = SegmentHeader::parse(&bytes) else { return Ok(Vec::new()) };
    let mut frames = Scan::read(path, &bytes, header, salt)?.frames;
    // Drop the frames of an incomplete last write, which a crash may have torn.
    while frames.pop_if(|last| last.frame.left > 0).is_some() {}

    let mut entries: Vec<Entry> = Vec::new();
    for scanned in frames {
        let Record::Batch(batch) = scanned.record else { continue };
        if let Some(first) = batch.entries.first() {
            entries.truncate(entries.partition_point(|entry| entry.index < first.index));
        }
        entries.extend(batch.entries.into_iter().filter(|entry| wanted.contains(&entry.index)));
    }
    Ok(entries)
}
