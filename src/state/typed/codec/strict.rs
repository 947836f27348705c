//! Decodes a value without losing a field, and encodes one so that others can do that (R77).
//!
//! These are the typed ends of `fields`, which works on bytes. Only the default codec takes part.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Call, Formats, MessagePack, Subject, decode_as, decode_noting, is_default, locate};
use crate::state::typed::Codec;
use crate::state::typed::dropped::{self, Fields};
use crate::state::typed::fields::{Again, defaults, unknown};
use crate::state::typed::narrow::Style;

/// The fields of a value that a type does not know.
#[derive(Default)]
pub(in crate::state::typed) struct Dropped {
    pub(in crate::state::typed) all: Fields,
    /// Those that hold anything but their default.
    pub(in crate::state::typed) lost: Fields,
}

/// Decodes a command or a query. Also returns the fields with a value that `T` does not know.
#[inline(always)]
pub(in crate::state::typed) fn decode<T: Serialize + DeserializeOwned, C: Codec>(
    subject: Subject,
    bytes: &[u8],
) -> Result<(T, Option<String>), String> {
    let (value, is_in_doubt) = dropped::doubt(|| decode_as::<T, C>(subject, bytes));
    let value = value?;
    let lost = if is_in_doubt && is_default::<C>() { lost_in(bytes, &value) } else { None };
    Ok((value, lost))
}

#[cold]
fn lost_in<T: Serialize + DeserializeOwned>(bytes: &[u8], value: &T) -> Option<String> {
    let noted =
        || decode_noting::<T, MessagePack>(bytes).map(|(_, noted)| noted).unwrap_or_default();
    let lost = unknown_in(bytes, value, &noted).lost;
    (!lost.is_empty()).then(|| lost.to_string())
}

/// Decodes a command or a query of a caller, who may run a newer program.
pub(in crate::state::typed) fn decode_whole<T: Serialize + DeserializeOwned, C: Codec>(
    bytes: &[u8],
) -> Result<T, String> {
    match decode::<T, C>(Subject::Message, bytes)? {
        (value, None) => Ok(value),
        (_, Some(lost)) => Err(format!(
            "the program of this node does not know {lost}, and must not ignore it: check the name, \
             or upgrade the nodes before their callers"
        )),
    }
}

/// Decodes a state, and finds the fields that `T` does not know. Of a codec that wraps the default
/// one, it cannot tell which hold a value.
pub(in crate::state::typed) fn decode_state<T: Serialize + DeserializeOwned, C: Codec>(
    bytes: &[u8],
) -> Result<(T, Dropped), String> {
    let (decoded, is_in_doubt) = dropped::doubt(|| decode_noting::<T, C>(bytes));
    let (value, mut noted) = decoded?;
    if is_in_doubt && is_default::<C>() {
        let dropped = unknown_in(bytes, &value, &|| noted.clone());
        return Ok((value, dropped));
    }

    // A field that `T` writes but never reads, such as the tag of a struct, is not lost.
    if !noted.is_empty()
        && let Ok(again) = super::Unchecked::new::<T, C>(Subject::State, &value)
        && let Some(unread) = again.unread_fields::<T, C>()
    {
        noted.remove(&unread);
    }
    Ok((value, Dropped { all: noted, ..Dropped::default() }))
}

/// Appends to an encoded command or query which of its fields have their default.
pub(in crate::state::typed) fn list_defaults<T: Serialize + DeserializeOwned, C: Codec>(
    bytes: &mut Vec<u8>,
) {
    if is_default::<C>() {
        let id = type_name::<T>();
        defaults::append(bytes, id.as_ptr().addr() as u64 ^ (id.len() as u64) << 48, &repeat::<T>);
    }
}

/// `noted` gives the names of the structs that the fields belong to.
#[cold]
fn unknown_in<T: Serialize + DeserializeOwned>(
    bytes: &[u8],
    value: &T,
    noted: &dyn Fn() -> Fields,
) -> Dropped {
    // A value that cannot be encoded gets no snapshot and goes into no log, so it loses nothing.
    let Some(again) = encode_like(bytes, value) else { return Dropped::default() };
    name(&unknown::find(bytes, &again, &repeat::<T>), noted)
}

fn name(unknown: &unknown::Unknown<'_>, noted: &dyn Fn() -> Fields) -> Dropped {
    let mut dropped = Dropped::default();
    let noted = if unknown.is_empty() { Fields::default() } else { noted() };
    for (name, has_value) in unknown {
        let name = String::from_utf8_lossy(name);
        dropped.all.add(&name, &noted);
        if *has_value {
            dropped.lost.add(&name, &noted);
        }
    }
    dropped
}

fn repeat<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Again> {
    encode_like(bytes, &decode_as::<T, MessagePack>(Subject::Stored, bytes).ok()?)
}

/// Encodes a value in the format of these bytes.
fn encode_like<T: Serialize>(bytes: &[u8], value: &T) -> Option<Again> {
    let style = locate(bytes, Subject::Stored).ok()?.style;
    let formats = match style {
        _ if style.has(Style::READABLE) => Formats::Readable,
        _ if style.has(Style::PACKED) => Formats::Packed,
        _ => Formats::Compact,
    };
    let call = Call { formats, subject: Subject::Stored, ..Call::OWN };
    let again = call.encode::<T, MessagePack>(value, None).ok()?;
    Some(Again { shape: again.shape?, bytes: again.bytes })
}
