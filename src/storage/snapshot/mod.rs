//! The format of a snapshot file. [`reader`] reads and checks it.
//!
//! A file holds the data of the Store, and the position and the membership that belong to it. All
//! three are from the same moment. The *body* is the data of the Store, and the *head* is
//! everything before it. `docs/internals/snapshot-format.md` describes the bytes. [`dir`] manages
//! the files.
//!
//! Invariants:
//! - Nothing in a file is used before its checksum is verified. The last bytes of a body are
//!   returned only if the checksum of the whole body matches.
//! - A length is compared with the size of the file before memory is allocated for it.
//! - The checksums cover every byte, so a flipped bit is always detected.

mod cursor;
pub(crate) mod dir;
#[cfg(test)]
pub(crate) mod fake_disk;
mod file;
mod page_cache;
pub(crate) mod reader;
pub(crate) mod sequential;
#[cfg(test)]
mod tests;

use prost::Message as _;

use crate::base::internal::BackupLabel;
use crate::error::StorageError;
use crate::types::{Membership, Position, SnapshotMeta};
pub(crate) use file::SnapshotReader;
pub(crate) use reader::concat;

const MAGIC: [u8; 8] = *b"RAFTSNAP";
/// The size in bytes of the fixed fields that begin a snapshot file: magic, version, length of the
/// head (everything before the Store's data), and length of the protobuf header within the head.
const PREFIX: usize = 20;
/// The size of the checksum at the end of the head, in bytes.
const CRC: usize = 4;
/// The size limit of a file's head (everything before the Store's data), in bytes. That is many
/// times the size of a membership with thousands of members.
const MAX_HEAD: usize = 16 << 20;
/// The largest chunk in which a snapshot or a backup is read, copied or sent, in bytes.
pub(crate) const CHUNK: usize = 256 << 10;

const REMEDY: &str = "put back an intact copy of the file; if the cluster has other \
    members, this node can also join again with an empty data directory";
const BACKUP_REMEDY: &str = "Use another copy of this backup, or another backup";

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
    frame_head(meta, &meta.to_pb().encode_to_vec(), head_len)
}

/// The head of a backup with a label. Its fields follow those of the header, in one protobuf
/// message.
fn labelled_head(meta: &SnapshotMeta, label: &BackupLabel) -> Vec<u8> {
    let header = [meta.to_pb().encode_to_vec(), label.encode_to_vec()].concat();
    frame_head(meta, &header, PREFIX + header.len() + CRC)
}

/// Builds a head of `head_len` bytes: the fixed fields, the protobuf `header`, zeros, the checksum.
fn frame_head(meta: &SnapshotMeta, header: &[u8], head_len: usize) -> Vec<u8> {
    let mut head = Vec::with_capacity(head_len);
    head.extend_from_slice(&MAGIC);
    head.extend_from_slice(&meta.membership.protocol.to_le_bytes());
    for len in [head_len, header.len()] {
        let len = u32::try_from(len).expect("invariant: head_len is at most MAX_HEAD");
        head.extend_from_slice(&len.to_le_bytes());
    }
    head.extend_from_slice(header);
    head.resize(head_len - CRC, 0);

    let crc = crc32fast::hash(&head);
    head.extend_from_slice(&crc.to_le_bytes());
    head
}
