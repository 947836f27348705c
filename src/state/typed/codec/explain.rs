//! Words the failures of the default codec.
//!
//! The error for a state names the *path* of the value at fault, such as `audit[3].written`. The
//! module `path` finds it in the bytes, which are plain MessagePack here. No error quotes a value.

use std::fmt::Display;

use rmp_serde::Deserializer;
use rmp_serde::decode::ReadRefReader;

use super::path;
use crate::state::typed::depth::MAX_STATE_DEPTH;

pub(super) const CHANGED: &str = "it would decode to a different value. The usual causes are an \
    untagged enum with an earlier variant that fits the same data, a flattened Option, a field that \
    is serialized but not deserialized, and a text that is built in the order of a HashSet or HashMap";

/// The error for a state whose serializer has failed after it has written `bytes`.
#[cold]
pub(super) fn unwritten(error: &dyn Display, bytes: &[u8]) -> String {
    format!("at {}, {error}", path::of_unwritten(bytes, MAX_STATE_DEPTH))
}

/// The error for a state whose `bytes` do not decode. `reader` stands where it has failed.
#[cold]
pub(super) fn undecoded<'a>(
    error: &dyn Display,
    bytes: &'a [u8],
    reader: &mut Deserializer<ReadRefReader<'a, [u8]>>,
) -> String {
    format!("{error}, after reading {}", path::of_last_read(bytes, reader))
}

/// The error for a state whose `bytes` decode to another value, which is encoded as `again`.
#[cold]
pub(super) fn changed(bytes: &[u8], again: &[u8]) -> String {
    match path::of_difference(bytes, again) {
        Some(path) => format!("at {path}, {CHANGED}"),
        None => {
            format!("{CHANGED}. Both values have the same data, so only a type or an order differs")
        }
    }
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
