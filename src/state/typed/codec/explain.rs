//! Words the failures of the default codec. For a state, it adds the path of the value at fault.
//!
//! A *path* names a part of a value, as `audit[3].written` does. The parent module calls one
//! function here for each kind of failure, and describes the formats 1, 2 and 4.

use rmp_serde::Deserializer;
use rmp_serde::decode::{Error, ReadRefReader};

use super::{CALL, CHANGED, Call, Formats, READABLE_PREFIX, Subject, Writer, path};
use crate::state::typed::depth::{MAX_STATE_DEPTH, with_stack};
use crate::state::typed::narrow::Style;
use crate::state::typed::nils;

/// The error of a deeper state has no path, because writing it may overflow the largest stack.
const MAX_TRACED_DEPTH: usize = 4 * MAX_STATE_DEPTH;

/// The MessagePack after the prefixes of formats 4 and 2.
fn bare(bytes: &[u8]) -> &[u8] {
    let (_, value) = nils::split(bytes);
    value.strip_prefix(&READABLE_PREFIX).unwrap_or(value)
}

/// The error for a value that `Shape::of` has refused, because it is too deep or fails to
/// serialize. A state is written anyway, because the bytes show where the fault is.
#[cold]
pub(super) fn unwalked(
    subject: Subject,
    reason: String,
    is_too_deep: &dyn Fn(usize) -> bool,
    write: Writer<'_>,
) -> String {
    if subject != Subject::State || is_too_deep(MAX_TRACED_DEPTH) {
        return reason;
    }

    // Only the bytes matter, which end at the fault. `reason` already describes the error.
    let mut bytes = Vec::new();
    _ = with_stack(MAX_TRACED_DEPTH, || write(&mut bytes, Style::PACKED));
    unwritten(subject, reason, &bytes)
}

/// The error for a serializer that has failed after it has written `bytes`.
#[cold]
pub(super) fn unwritten(subject: Subject, reason: String, bytes: &[u8]) -> String {
    if subject != Subject::State {
        return reason;
    }
    format!("at {}, {reason}", path::of_unwritten(bare(bytes), MAX_STATE_DEPTH))
}

/// The error for `bytes` that `reader` has failed to decode.
#[cold]
pub(super) fn undecoded<'a>(
    error: &Error,
    bytes: &'a [u8],
    reader: &mut Deserializer<ReadRefReader<'a, [u8]>>,
) -> String {
    if !CALL.get().names_path {
        return error.to_string();
    }
    format!("{error}, after reading {}", path::of_last_read(bytes, reader))
}

/// Removes the value from an error of serde, such as `invalid type: string "x", expected u32`. The
/// value is a part of a command or a state, and the error may be logged.
#[cold]
pub(super) fn without_value(mut reason: String) -> String {
    let found = ["invalid type: ", "invalid value: "].iter().filter_map(|s| reason.find(s)).min();
    let Some(found) = found else { return reason };
    // The value may contain these words too, so the last ones count.
    let end = reason.rfind(", expected ").filter(|end| *end > found).unwrap_or(reason.len());
    let quotes = [" \"", " `"].iter().filter_map(|quote| reason[found..end].find(quote));
    if let Some(quote) = quotes.min() {
        reason.replace_range(found + quote..end, "");
    }
    reason
}

/// The error for `bytes` that have decoded to another value than the original. `encode` encodes
/// that other value, so that the two encodings can be compared.
#[cold]
pub(super) fn changed(
    call: Call,
    bytes: &[u8],
    encode: &dyn Fn() -> Result<Vec<u8>, String>,
) -> String {
    let is_readable = nils::split(bytes).1.starts_with(&READABLE_PREFIX);
    let formats = if is_readable { Formats::Readable } else { Formats::Compact };
    let Some(Ok(again)) = call.names_path.then(|| Call { formats, ..call }.run(encode)) else {
        return CHANGED.to_owned();
    };

    match path::of_difference(bare(bytes), bare(&again)) {
        Some(path) => format!("at {path}, {CHANGED}"),
        None => {
            format!("{CHANGED}. Both values have the same data, so only a type or an order differs")
        }
    }
}
