//! Durations and sizes as people write them in configuration files.
//!
//! `duration`, `maybe_duration` and `size` are for `#[serde(deserialize_with)]` on the fields of
//! the settings. Each accepts a plain number, or a text with a unit.

use std::fmt;
use std::time::Duration;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

/// The units of a duration, in seconds. A number without a unit counts milliseconds.
const TIME_UNITS: [(&str, f64); 7] = [
    ("", 1e-3),
    ("us", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
    ("d", 86_400.0),
];
/// The units of a size, in bytes.
const SIZE_UNITS: [(&str, f64); 5] =
    [("", 1.0), ("B", 1.0), ("KiB", 1024.0), ("MiB", 1_048_576.0), ("GiB", 1_073_741_824.0)];

/// Parses a text such as `"12.5 MiB"`, and multiplies its number by the factor of its unit.
fn parse(text: &str, units: &[(&str, f64)]) -> Option<f64> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at_checked(end)?;
    let (_, factor) = units.iter().find(|(name, _)| *name == unit.trim())?;
    Some(number.parse::<f64>().ok()? * factor)
}

/// A value as it was written, before its unit is interpreted.
pub(super) enum NumberOrText {
    Number(u64),
    Text(String),
}

impl NumberOrText {
    /// Deserializes a number or a text. `expected` describes the valid values, for the error.
    pub(super) fn read<'de, D: Deserializer<'de>>(d: D, expected: &str) -> Result<Self, D::Error> {
        d.deserialize_any(Expected(expected))
    }
}

/// The visitor that reads a `NumberOrText`. It holds the description of the valid values.
struct Expected<'a>(&'a str);

impl Visitor<'_> for Expected<'_> {
    type Value = NumberOrText;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }

    fn visit_u64<E: Error>(self, n: u64) -> Result<NumberOrText, E> {
        Ok(NumberOrText::Number(n))
    }

    fn visit_i64<E: Error>(self, n: i64) -> Result<NumberOrText, E> {
        let negative = |_| E::invalid_value(Unexpected::Signed(n), &self);
        u64::try_from(n).map(NumberOrText::Number).map_err(negative)
    }

    /// Accepts a whole number such as `1500.0`, which some tools write for 1500. A fraction is
    /// refused: it was probably meant in another unit.
    fn visit_f64<E: Error>(self, n: f64) -> Result<NumberOrText, E> {
        if n.fract() == 0.0 && (0.0..u64::MAX as f64).contains(&n) {
            return Ok(NumberOrText::Number(n as u64));
        }
        Err(E::invalid_value(Unexpected::Float(n), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<NumberOrText, E> {
        Ok(NumberOrText::Text(text.to_owned()))
    }
}

/// `"50ms"`, `"5s"`, `"2m"`, or a number of milliseconds, also as text, because environment
/// variables and flags are always text.
pub(crate) fn duration<'de, D: Deserializer<'de>>(d: D) -> Result<Duration, D::Error> {
    to_duration(written_duration(d)?)
}

fn written_duration<'de, D: Deserializer<'de>>(d: D) -> Result<NumberOrText, D::Error> {
    let expected = "a duration such as \"50ms\" or \"0.5s\", or a whole number of milliseconds";
    NumberOrText::read(d, expected)
}

fn to_duration<E: Error>(written: NumberOrText) -> Result<Duration, E> {
    let text = match written {
        NumberOrText::Number(ms) => return Ok(Duration::from_millis(ms)),
        NumberOrText::Text(text) => text,
    };
    parse(&text, &TIME_UNITS).and_then(|s| Duration::try_from_secs_f64(s).ok()).ok_or_else(|| {
        E::custom(format!(
            "invalid duration {text:?}: expected a value such as \"50ms\", with one of us, ms, s, \
             m, h, d; the default unit is ms"
        ))
    })
}

/// Deserializes an optional [`duration`]. The string `"never"` also gives `None`, because TOML and
/// command-line flags cannot express null.
pub(super) fn maybe_duration<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<Duration>, D::Error> {
    #[derive(Deserialize)]
    struct Given(#[serde(deserialize_with = "written_duration")] NumberOrText);

    match Option::<Given>::deserialize(d)? {
        None => Ok(None),
        Some(Given(NumberOrText::Text(text))) if text == "never" => Ok(None),
        Some(Given(written)) => to_duration(written).map(Some),
    }
}

/// `"16MiB"`, `"64 KiB"`, or a number of bytes.
pub(super) fn size<'de, D: Deserializer<'de>>(d: D) -> Result<u64, D::Error> {
    let expected = "a size such as \"16MiB\", or a whole number of bytes";
    let text = match NumberOrText::read(d, expected)? {
        NumberOrText::Number(bytes) => return Ok(bytes),
        NumberOrText::Text(text) => text,
    };
    parse(&text, &SIZE_UNITS).map(|bytes| bytes as u64).ok_or_else(|| {
        D::Error::custom(format!(
            "invalid size {text:?}: expected a value such as \"16MiB\", with one of B, KiB, \
             MiB, GiB; the default unit is B"
        ))
    })
}
