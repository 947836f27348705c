//! The format of a snapshot file, and how it is read and checked.
//!
//! A file holds the data of the Store, and the position and the membership that belong to it. All
//! three are from the same moment. `docs/snapshot-format.md` describes the bytes. [`dir`] manages
//! the files.
//!
//! Invariants:
//! - Nothing in a file is used before its checksum is verified. The last bytes of a body are
//!   returned only if the checksum of the whole body matches.
//! - A length is compared with the size of the file before memory is allocated for it.
//! - The checksums cover every byte, so a flipped bit is always detected.

mod body;
mod copy;
pub(crate) mod dir;
#[cfg(test)]
pub(crate) mod fake_disk;
mod page_cache;
pub(crate) mod sequential;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;

use crate::error::StorageError;
use crate::pb;
use crate::protocol::{self, NEWEST, OLDEST, Release};
use crate::types::{Membership, Position, SnapshotMeta};
use crate::vfs::{VfsFile, read_full};
use crate::zoo::{self, Bug};

const MAGIC: [u8; 8] = *b"RAFTSNAP";
/// The size of magic, version, length of the head, and length of the header, in bytes.
const PREFIX: usize = 20;
/// The size of the checksum at the end of the head, in bytes.
const CRC: usize = 4;
/// The largest head, in bytes. That is many times the size of a membership with thousands of
/// members.
const MAX_HEAD: usize = 16 << 20;
/// The largest chunk in which a snapshot or a backup is read, copied or sent, in bytes.
pub(crate) const CHUNK: usize = 256 << 10;

const REMEDY: &str = "put back an intact copy of the file; if the cluster has other \
    members, this node can also join again with an empty data directory";
const BACKUP_REMEDY: &str = "Use another copy of this backup, or another backup";

/// An error of the file system, with the operation and the file.
pub(crate) fn io_error(op: &'static str, path: &Path, source: std::io::Error) -> StorageError {
    StorageError::Io { op, path: path.to_owned(), source }
}

fn corrupt(path: &Path, offset: u64, reason: impl Into<String>) -> StorageError {
    StorageError::Corrupt { path: path.to_owned(), offset, reason: reason.into(), remedy: REMEDY }
}

/// The size of the head of a snapshot, in bytes. It does not depend on the body: for the varints of
/// the body's size and checksum, the longest encoding is assumed.
///
/// # Errors
/// `Contract` if the membership is newer than the snapshot, or impossibly large.
fn head_len(position: Position, membership: &Membership) -> Result<usize, StorageError> {
    if membership.index > position.index {
        return Err(StorageError::Contract(format!(
            "a snapshot at index {} cannot contain the later membership of index {}",
            position.index, membership.index
        )));
    }
    let membership = membership.clone();
    let longest = SnapshotMeta { position, membership, size: u64::MAX, crc32: u32::MAX };
    let len = PREFIX + longest.to_pb().encoded_len() + CRC;
    if len > MAX_HEAD {
        return Err(StorageError::Contract(format!(
            "the membership takes {len} bytes, but a snapshot header is limited to {MAX_HEAD}"
        )));
    }
    Ok(len)
}

/// The head of a snapshot, padded with zeros to `head_len`.
fn encode_head(meta: &SnapshotMeta, head_len: usize) -> Vec<u8> {
    let header = meta.to_pb().encode_to_vec();
    let mut head = Vec::with_capacity(head_len);
    head.extend_from_slice(&MAGIC);
    head.extend_from_slice(&meta.membership.protocol.to_le_bytes());
    for len in [head_len, header.len()] {
        let len = u32::try_from(len).expect("invariant: head_len is at most MAX_HEAD");
        head.extend_from_slice(&len.to_le_bytes());
    }
    head.extend_from_slice(&header);
    head.resize(head_len - CRC, 0);
    let crc = crc32fast::hash(&head);
    head.extend_from_slice(&crc.to_le_bytes());
    head
}

/// The little-endian u32 at an offset. None beyond the end.
fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes.get(offset..)?.first_chunk::<4>().map(|b| u32::from_le_bytes(*b))
}

/// Reads a snapshot file once from beginning to end, and checks it.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    file: Box<dyn VfsFile>,
    path: PathBuf,
    meta: SnapshotMeta,
    /// The offset of the body.
    body: u64,
    /// How many bytes of the body have been read. `hasher` has their checksum.
    at: u64,
    hasher: crc32fast::Hasher,
}

impl SnapshotReader {
    /// Reads and checks the head, and the length of the file.
    ///
    /// # Errors
    /// `Corrupt` for damage, `Foreign` if a newer release wrote the file, `Io`.
    fn new(file: Box<dyn VfsFile>, path: PathBuf) -> Result<Self, StorageError> {
        let len = file.len().map_err(|e| io_error("measure", &path, e))?;
        let head = read_head(&*file, &path, len)?;
        let body = head.len() as u64;
        let meta = decode_head(&head, &path)?;
        if body.checked_add(meta.size) != Some(len) {
            let reason = format!("a body of {} bytes expected, {} found", meta.size, len - body);
            return Err(corrupt(&path, len, reason));
        }
        Ok(Self { file, path, meta, body, at: 0, hasher: crc32fast::Hasher::new() })
    }

    /// The metadata in the head of the file.
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// The next bytes of the body, at most `max`. None after the last ones.
    ///
    /// # Errors
    /// `Corrupt` in place of the last bytes if the checksum of the body is wrong, `Io`.
    pub(crate) fn next_chunk(&mut self, max: usize) -> Result<Option<Bytes>, StorageError> {
        let left = usize::try_from(self.meta.size - self.at).unwrap_or(usize::MAX);
        if left == 0 {
            return self.check().map(|()| None);
        }
        let mut chunk = vec![0; left.min(max.max(1))];
        self.fill(&mut chunk)?;
        if self.at == self.meta.size {
            self.check()?;
        }
        Ok(Some(chunk.into()))
    }

    /// Skips the first bytes of the body, which have this checksum. The checksum of the whole body
    /// is still verified at its end.
    pub(crate) fn skip(&mut self, bytes: u64, crc32: u32) {
        self.at = bytes.min(self.meta.size);
        let crc32 = if zoo::has(Bug::ResumedUnchecked) { 0 } else { crc32 };
        self.hasher = crc32fast::Hasher::new_with_initial(crc32);
    }

    /// Checks the whole body. After that, reading begins again at its start.
    ///
    /// # Errors
    /// `Corrupt`, `Io`.
    pub(crate) fn verify(&mut self) -> Result<(), StorageError> {
        self.rewind();
        while self.next_chunk(CHUNK)?.is_some() {}
        self.rewind();
        Ok(())
    }

    #[cfg(any(test, feature = "testing"))]
    /// Returns the whole body after checking it.
    ///
    /// # Errors
    /// `Corrupt`, `Io`.
    pub(crate) fn read_all(mut self) -> Result<Vec<u8>, StorageError> {
        self.rewind();
        let size = usize::try_from(self.meta.size).map_err(|_| {
            corrupt(&self.path, self.body, "the body is larger than this machine can address")
        })?;
        let mut body = vec![0; size];
        self.fill(&mut body)?;
        self.check()?;
        Ok(body)
    }

    fn rewind(&mut self) {
        self.at = 0;
        self.hasher = crc32fast::Hasher::new();
    }

    fn fill(&mut self, buf: &mut [u8]) -> Result<(), StorageError> {
        let offset = self.body + self.at;
        let n = read_full(&*self.file, buf, offset).map_err(|e| io_error("read", &self.path, e))?;
        if n < buf.len() {
            return Err(corrupt(&self.path, offset + n as u64, "the file became shorter"));
        }
        self.hasher.update(buf);
        self.at += n as u64;
        if let Some(done) = page_cache::evictable(offset..offset + n as u64) {
            self.file.evict(done);
        }
        Ok(())
    }

    fn check(&self) -> Result<(), StorageError> {
        let found = self.hasher.clone().finalize();
        if found == self.meta.crc32 {
            return Ok(());
        }
        let reason = format!("checksum of the body is {found:08x}, not {:08x}", self.meta.crc32);
        Err(corrupt(&self.path, self.body, reason))
    }
}

fn read_head(file: &dyn VfsFile, path: &Path, len: u64) -> Result<Vec<u8>, StorageError> {
    let mut prefix = [0; PREFIX];
    let n = read_full(file, &mut prefix, 0).map_err(|e| io_error("read", path, e))?;
    if n < PREFIX || !prefix.starts_with(&MAGIC) {
        return Err(corrupt(path, 0, "it is not a snapshot: the signature is missing"));
    }
    let head_len = u32_at(&prefix, 12).unwrap_or(0) as usize;
    if !(PREFIX + CRC..=MAX_HEAD).contains(&head_len) || head_len as u64 > len {
        let reason = format!("invalid header length {head_len} in a file of {len} bytes");
        return Err(corrupt(path, 12, reason));
    }
    let mut head = vec![0; head_len];
    let n = read_full(file, &mut head, 0).map_err(|e| io_error("read", path, e))?;
    if n < head_len {
        return Err(corrupt(path, n as u64, "the file became shorter"));
    }
    Ok(head)
}

/// Decodes the metadata in a head whose lengths have been checked.
fn decode_head(head: &[u8], path: &Path) -> Result<SnapshotMeta, StorageError> {
    let end = head.len() - CRC;
    let (covered, crc) = head.split_at(end);
    let found = crc32fast::hash(covered);
    if u32_at(crc, 0) != Some(found) {
        return Err(corrupt(path, end as u64, "checksum of the head does not match"));
    }
    let version = u32_at(head, 8).unwrap_or(0);
    let header_len = u32_at(head, 16).unwrap_or(u32::MAX) as usize;
    let header = covered
        .get(PREFIX..)
        .and_then(|rest| rest.get(..header_len))
        .ok_or_else(|| corrupt(path, 16, "the header is longer than the head"))?;
    let header = pb::SnapshotHeader::decode(Bytes::copy_from_slice(header));
    if !(OLDEST..=NEWEST).contains(&version) {
        let release = Release(header.map_or(0, |h| h.release));
        let reason = protocol::too_new(version, NEWEST, release);
        return Err(StorageError::Foreign { path: path.to_owned(), reason });
    }
    let header = header.map_err(|e| corrupt(path, PREFIX as u64, format!("header: {e}")))?;
    SnapshotMeta::from_pb(header)
        .map_err(|reason| corrupt(path, PREFIX as u64, format!("header: {reason}")))
}
