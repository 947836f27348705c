//! Encodes the state of a [`StateMachine`] for a snapshot.
//!
//! `adapter` does that in two steps. `encode_state` needs the state. `write_state` needs only the
//! bytes, so it can check and write them on another thread while commands are applied.
//!
//! A snapshot follows each restore of a backup. The check would only repeat the decoding that the
//! restore has done, so that snapshot gets the bytes of the backup, if they are up to date.
//!
//! From protocol version 8 on, a node puts [`WRITER`] and its `Config::program_version` before the
//! state. Only such a snapshot can hold a replica that would drop one of its fields (R77).

use std::io::Write;

use bytes::Bytes;

use super::codec::strict::Dropped;
use super::codec::{Checked, Subject, Unchecked};
use super::scalar::unordered_bytes;
use super::{Codec, StateMachine};
use crate::base::large_buffer::LargeBuffer;
use crate::error::Error;
use crate::store::consent::Dropping;
use crate::store::stream::BoxError;
use crate::types::Index;

/// It is long, because another codec may begin a state with any bytes.
const WRITER: &[u8] = b"\xc1\x06writer";

/// The program version that has written a state, if it is named, and the state.
pub(super) fn split_writer(bytes: &[u8]) -> (Option<u32>, &[u8]) {
    match bytes.strip_prefix(WRITER).and_then(<[u8]>::split_first_chunk) {
        Some((version, state)) => (Some(u32::from_le_bytes(*version)), state),
        None => (None, bytes),
    }
}

/// What the restore of a snapshot may drop only with consent, if anything.
pub(super) fn dropping(dropped: &Dropped, index: Index, writer: Option<u32>) -> Option<Dropping> {
    let needs_consent = writer.is_some() && !dropped.lost.is_empty();
    needs_consent.then(|| Dropping { index, fields: dropped.lost.to_string(), writer })
}

/// The error for a snapshot that fails a check, such as that of a backup. The data directory is not
/// the cause, so the text does not suggest deleting it.
pub(super) fn undecodable(reason: String) -> Error {
    changed_types(&reason, "")
}

/// The error for a snapshot that a node cannot restore, which stops the node.
pub(super) fn unrestorable(reason: String) -> Error {
    let shortcut = "In development, if you need none of the data, delete the data directories of \
        all nodes instead. ";
    changed_types(&reason, shortcut)
}

fn changed_types(reason: &str, shortcut: &str) -> Error {
    Error::fatal(format!(
        "this program cannot decode the snapshot ({reason}). If the types of the state have \
         changed, start the version that wrote it, or fix this one. A renamed field or variant \
         needs #[serde(rename = \"old name\")]: with a default it would lose its stored value. \
         Only a field that is really new takes #[serde(default)]. {shortcut}See \
         docs/changing.md#what-to-write"
    ))
}

fn unencodable(reason: &str) -> String {
    format!("the state cannot be encoded: {reason}")
}

pub(super) fn encode_state<M: StateMachine, C: Codec>(state: &M) -> Result<Unchecked, String> {
    Unchecked::new::<M, C>(Subject::State, state).map_err(|reason| unencodable(&reason))
}

pub(super) fn check_state<M: StateMachine, C: Codec>(state: Unchecked) -> Result<Checked, String> {
    state.check::<M, C>().map_err(|reason| unencodable(&reason))
}

/// Checks an encoded state, and writes it. `backup` has the bytes that the state was decoded from,
/// if it has not changed since.
pub(super) fn write_state<M: StateMachine, C: Codec>(
    encoded: Unchecked,
    backup: Option<Bytes>,
    writer: Option<u32>,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    // The backup is known to decode to this state. But a snapshot must also have the current names
    // of the fields, so the two encodings may differ only in their order, as a `HashMap` causes.
    let is_current = |backup: &Bytes| {
        let own = encoded.first();
        own.len() == backup.len() && unordered_bytes(0, own) == unordered_bytes(0, backup)
    };
    let bytes = match backup.filter(is_current) {
        Some(backup) => backup,
        None => LargeBuffer(check_state::<M, C>(encoded)?.bytes).share(),
    };

    if let Some(version) = writer {
        out.write_all(&[WRITER, &version.to_le_bytes()].concat())?;
    }
    Ok(out.write_all(&bytes)?)
}
