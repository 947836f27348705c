//! A command, a reply or a state without its Rust type.
//!
//! Unlike MessagePack and JSON, it tells a struct from a map and a set from a list: a new field is
//! not a new key, and the order in a `HashSet` means nothing. It is a part of the file format, so
//! its variants keep their order.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How many characters of a value are shown in a report.
const LONGEST: usize = 300;

/// A value in serde's data model. Options and newtypes are transparent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Value {
    /// `None` or a unit.
    Null,
    /// A number or a boolean, as text, so that the width of its type does not matter.
    Scalar(String),
    Text(String),
    /// A collection with an order.
    List(Vec<Value>),
    /// A collection without an order. Its items are sorted.
    Set(Vec<Value>),
    /// Sorted by key.
    Map(Vec<(Value, Value)>),
    Struct(Vec<(String, Value)>),
    Variant(String, Box<Value>),
    /// A field that `skip_serializing_if` has left out.
    Skipped,
    /// A tuple, an array or bytes, whose order always counts.
    Tuple(Vec<Value>),
}

impl Value {
    /// The value as JSON-like text, truncated.
    pub(super) fn shown(&self) -> String {
        let text = self.to_string();
        match text.char_indices().nth(LONGEST) {
            Some((end, _)) => format!("{}..", &text[..end]),
            None => text,
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let join = |parts: &mut dyn Iterator<Item = String>| parts.collect::<Vec<_>>().join(", ");
        match self {
            Self::Null => f.write_str("null"),
            Self::Skipped => f.write_str("(not serialized)"),
            Self::Scalar(text) => f.write_str(text),
            Self::Text(text) => write!(f, "{text:?}"),
            Self::List(items) | Self::Set(items) | Self::Tuple(items) => {
                write!(f, "[{}]", join(&mut items.iter().map(Self::to_string)))
            }
            Self::Map(items) => {
                write!(f, "{{{}}}", join(&mut items.iter().map(|(k, v)| format!("{k}: {v}"))))
            }
            Self::Struct(fields) => {
                write!(f, "{{{}}}", join(&mut fields.iter().map(|(k, v)| format!("{k:?}: {v}"))))
            }
            Self::Variant(name, data) if **data == Self::Null => write!(f, "{name:?}"),
            Self::Variant(name, data) => write!(f, "{{{name:?}: {data}}}"),
        }
    }
}
