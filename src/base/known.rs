//! Reads JSON that a later release may have written, and leaves out the values that this one does
//! not know. Both functions are for `#[serde(deserialize_with)]`.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

#[derive(Deserialize)]
#[serde(untagged)]
enum Value<T> {
    Known(T),
    Unknown(IgnoredAny),
}

impl<T> Value<T> {
    fn known(self) -> Option<T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown(_) => None,
        }
    }
}

/// Reads a value as None if it is unknown.
pub(crate) fn value<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    json: D,
) -> Result<Option<T>, D::Error> {
    Ok(Value::deserialize(json)?.known())
}

/// Reads a list without its unknown items.
pub(crate) fn items<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    json: D,
) -> Result<Vec<T>, D::Error> {
    Ok(Vec::deserialize(json)?.into_iter().filter_map(Value::known).collect())
}
