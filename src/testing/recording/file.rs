//! The content of a recording, and its file.
//!
//! Every format begins with the same header. Numbers are little-endian.
//!
//! | bytes | content |
//! | --- | --- |
//! | 10 | [`MAGIC`] |
//! | 4 | CRC-32 of all later bytes |
//! | 8 | the length of the body |
//! | 4 | the format |
//!
//! The body of format 1 is a [`Recorded`] in bincode, which stores no names: a change of the types
//! in this file or of [`Value`] needs a new format, and a reader for the old one.
//!
//! The body continues with the `wakes` of all logs, and then with the [`Digests`]. A file may end
//! before either. A reader ignores further bytes, so an old version of a program can still check a
//! new file.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::value::Value;
use super::{RecordingError, invalid};
use crate::types::{Index, Term};

/// Any conversion of line endings changes it. The zero makes git treat the file as binary.
const MAGIC: &[u8; 10] = b"RLREC\0\r\n-\n";
/// The part of [`MAGIC`] that survives such a conversion.
const NAME: &[u8] = b"RLREC\0";
const FORMAT: u32 = 1;

/// Everything that one version of a program has recorded.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Recorded {
    pub(super) version: u32,
    pub(super) queries: Vec<Vec<u8>>,
    /// At least one of them needs no version.
    pub(super) logs: Vec<Log>,
    /// The `Checks::reply_format` of the program.
    #[serde(skip)]
    pub(super) reply_format: u32,
}

/// What a node would compare the replies by.
#[derive(Serialize, Deserialize)]
struct Digests {
    reply_format: u32,
    /// The `digest` of each entry, in the order of the file.
    replies: Vec<Option<u32>>,
}

impl Recorded {
    /// The highest version up to `limit` that has a log.
    pub(super) fn version_up_to(&self, limit: u32) -> u32 {
        self.logs.iter().map(|log| log.needs).filter(|needs| *needs <= limit).max().unwrap_or(0)
    }
}

/// A log that begins at the initial state.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Log {
    /// The agreed version of the program in all its entries. No command needs a higher one.
    pub(super) needs: u32,
    /// Whether its commands have idempotency keys.
    pub(super) has_keys: bool,
    /// In the order of their indices, which may have gaps.
    pub(super) entries: Vec<(Entry, Reply)>,
    /// Includes the initial and the final state.
    pub(super) snapshots: Vec<Checkpoint>,
    /// None if no timer was pending after the last entry.
    #[serde(skip)]
    pub(super) wakes: Option<Wakes>,
}

/// The no-ops that follow a log, and run its late timers.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Wakes {
    /// The no-op entries, each with the reply of its wake. The reply is empty if `wake` returned
    /// `None` or an error, or if the Store has no types with which to decode it.
    pub(super) entries: Vec<(Entry, Reply)>,
    /// Includes the final state.
    pub(super) snapshots: Vec<Checkpoint>,
}

/// A log entry with one command, or a no-op in [`Wakes`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) index: Index,
    pub(super) term: Term,
    /// The agreed time, in milliseconds since the Unix epoch.
    pub(super) millis: u64,
    pub(super) key: Option<Vec<u8>>,
    pub(super) command: Data,
    /// Whether it is a no-op, whose command has no bytes.
    #[serde(skip)]
    pub(super) is_wake: bool,
    /// The digest of the content of its reply under protocol version 9. None if the Store is not
    /// typed, or if the file has no digests.
    #[serde(skip)]
    pub(super) digest: Option<u32>,
}

/// Encoded bytes and, for a state machine, the value that they stand for.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Data {
    pub(super) bytes: Vec<u8>,
    pub(super) value: Option<Value>,
}

/// A reply or the answer to a query, or the text of a rejection.
pub(super) type Reply = Result<Data, String>;

/// A snapshot, and the answers to the queries in its state.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) index: Index,
    pub(super) state: Data,
    pub(super) answers: Vec<Reply>,
}

/// Writes a new file.
pub(super) fn create(path: &Path, recorded: &Recorded) -> Result<(), RecordingError> {
    let body = encode_body(recorded).map_err(|e| invalid(e.to_string()))?;
    let failed = |source| RecordingError::Io { path: path.to_owned(), source };
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory).map_err(failed)?;
    }
    let mut file = File::create_new(path).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => RecordingError::Exists { path: path.to_owned() },
        _ => failed(error),
    })?;
    let written = file.write_all(&frame(FORMAT, &body)).and_then(|()| file.sync_all());
    drop(file);
    written.map_err(|error| {
        // If this fails too, a check reports the file as truncated.
        _ = fs::remove_file(path);
        failed(error)
    })
}

fn encode_body(recorded: &Recorded) -> bincode::Result<Vec<u8>> {
    let wakes: Vec<_> = recorded.logs.iter().map(|log| &log.wakes).collect();
    let entries = recorded.logs.iter().flat_map(|log| {
        log.entries.iter().chain(log.wakes.iter().flat_map(|wakes| &wakes.entries))
    });
    let replies = entries.map(|(entry, _)| entry.digest).collect();
    bincode::serialize(&(recorded, wakes, Digests { reply_format: recorded.reply_format, replies }))
}

fn decode_body(mut body: &[u8]) -> bincode::Result<Recorded> {
    let mut recorded: Recorded = take(&mut body)?;
    let all_wakes: Vec<Option<Wakes>> = if body.is_empty() { Vec::new() } else { take(&mut body)? };
    let digests: Option<Digests> = if body.is_empty() { None } else { Some(take(&mut body)?) };

    recorded.reply_format = digests.as_ref().map_or(0, |digests| digests.reply_format);
    let mut all_wakes = all_wakes.into_iter();
    let mut digests = digests.into_iter().flat_map(|digests| digests.replies);
    for log in &mut recorded.logs {
        log.wakes = all_wakes.next().flatten();
        for (entry, _) in &mut log.entries {
            entry.digest = digests.next().flatten();
        }
        for (entry, _) in log.wakes.iter_mut().flat_map(|wakes| &mut wakes.entries) {
            entry.digest = digests.next().flatten();
            entry.is_wake = true;
        }
    }
    Ok(recorded)
}

/// Decodes the value at the beginning of `bytes`, and leaves the rest.
fn take<T: Serialize + DeserializeOwned>(bytes: &mut &[u8]) -> bincode::Result<T> {
    let value = bincode::deserialize(bytes)?;
    *bytes = bytes.get(bincode::serialized_size(&value)? as usize..).unwrap_or_default();
    Ok(value)
}

pub(super) fn frame(format: u32, body: &[u8]) -> Vec<u8> {
    let checked = [&(body.len() as u64).to_le_bytes()[..], &format.to_le_bytes(), body].concat();
    [&MAGIC[..], &crc32fast::hash(&checked).to_le_bytes(), &checked].concat()
}

pub(super) fn read(path: &Path) -> Result<Recorded, RecordingError> {
    let bytes = fs::read(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => RecordingError::Missing { path: path.to_owned() },
        _ => RecordingError::Io { path: path.to_owned(), source },
    })?;
    decode(&bytes).map_err(|reason| RecordingError::Unreadable { path: path.to_owned(), reason })
}

fn decode(bytes: &[u8]) -> Result<Recorded, String> {
    let restore = "restore it from version control, or record it again with the version of the \
        program that wrote it";
    let truncated = || format!("is truncated after {} bytes: {restore}", bytes.len());
    let Some(rest) = bytes.strip_prefix(MAGIC) else {
        return Err(if MAGIC.starts_with(bytes) {
            truncated()
        } else if bytes.starts_with(NAME) {
            format!(
                "was damaged by a conversion of line endings: mark it as `binary` in \
                 .gitattributes, and {restore}"
            )
        } else {
            "is not a recording: pass a file that Recording::record has written".to_owned()
        });
    };
    let (crc, checked) = rest.split_first_chunk().ok_or_else(truncated)?;
    let (length, rest) = checked.split_first_chunk().ok_or_else(truncated)?;
    let (format, body) = rest.split_first_chunk().ok_or_else(truncated)?;
    if (body.len() as u64) < u64::from_le_bytes(*length) {
        return Err(truncated());
    }
    if crc32fast::hash(checked) != u32::from_le_bytes(*crc) {
        return Err(format!("has a wrong checksum: {restore}"));
    }
    match u32::from_le_bytes(*format) {
        FORMAT => decode_body(body).map_err(|e| format!("is malformed ({e}): {restore}")),
        format => Err(format!(
            "has format {format}, and this release of raftline reads format {FORMAT}: check it with \
             the release that wrote it, or a newer one"
        )),
    }
}
