//! For tests: a log of a newer release, which has records that this release does not know.

use std::path::PathBuf;

use bytes::Bytes;

use super::frame::{FRAME_HEADER, Salt};
use super::scan::Scan;
use super::segment::{SegmentHeader, Start};

/// The number of a kind of record that no release has.
const UNKNOWN_KIND: u8 = 99;

/// Makes the last record of a segment one of an unknown kind. None if the file holds no record.
pub(crate) fn with_unknown_record(file: &[u8]) -> Option<Vec<u8>> {
    let Start::Header(header) = SegmentHeader::parse(file) else { return None };
    let salt = Salt::of(header.incarnation);
    let bytes = Bytes::copy_from_slice(file);
    let scan = Scan::read(PathBuf::new(), &bytes, header, salt).ok()?;
    let at = scan.frames.last()?.offset;
    let mut changed = file.to_vec();
    let frame = changed.get_mut(at..at + FRAME_HEADER)?;
    frame[4] = UNKNOWN_KIND;
    let checksum = salt.checksum(&frame[4..]);
    frame[..4].copy_from_slice(&checksum.to_le_bytes());
    Some(changed)
}
