//! Formats the bytes of a command or a key for an operator: as text, as JSON if they are
//! MessagePack, or in hexadecimal.
//!
//! The *default codec* is the one in which typed states encode their commands. Its format 1 is a
//! plain MessagePack value. Later formats begin with 0xc1, a byte that MessagePack never uses, and
//! their number.
//!
//! Invariants: the output holds no character that a terminal interprets, and neither a length nor
//! the nesting in the bytes decides how much memory or stack is used.

use std::fmt::Write as _;

/// A more deeply nested value is shown in hexadecimal. Common JSON parsers stop at 128 levels.
const MAX_DEPTH: usize = 100;
/// In the default codec, these bytes precede a value in format 2.
const FORMAT_2: [u8; 2] = [0xc1, 2];
/// These begin the header of format 4. It counts the `Some`s around each nil, which JSON omits.
const FORMAT_4: [u8; 2] = [0xc1, 4];
/// These enclose the defaults of fields behind a value, which JSON omits too.
const DEFAULTS: [u8; 2] = [0xc1, 5];

/// How bytes are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Text,
    Json,
    Hex,
}

/// Bytes in printable form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Preview {
    pub(crate) form: Form,
    /// A JSON value, unless it was truncated. Text and hexadecimal digits are JSON strings.
    pub(crate) json: String,
}

impl Preview {
    /// Formats a command. The output is truncated after about `limit` bytes.
    pub(crate) fn of_command(bytes: &[u8], limit: usize) -> Self {
        let mut out = Output::new(limit);
        if text_in(bytes).is_none() && out.typed(bytes).is_some() {
            out.finish(Form::Json)
        } else {
            Self::of_key(bytes, limit)
        }
    }

    /// Formats bytes that are never MessagePack.
    pub(crate) fn of_key(bytes: &[u8], limit: usize) -> Self {
        let mut out = Output::new(limit);
        // Control characters alone do not make bytes binary, if most of them are printable.
        let is_mostly_text = |t: &&str| t.chars().filter(|c| c.is_control()).count() * 4 < t.len();
        match text_in(bytes).or_else(|| str::from_utf8(bytes).ok().filter(is_mostly_text)) {
            Some(text) => {
                out.string(text);
                out.finish(Form::Text)
            }
            None => {
                out.hex(bytes);
                out.finish(Form::Hex)
            }
        }
    }
}

impl std::fmt::Display for Preview {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.form {
            Form::Text | Form::Json => f.write_str(&self.json),
            Form::Hex => write!(f, "0x{}", self.json.trim_matches('"')),
        }
    }
}

fn text_in(bytes: &[u8]) -> Option<&str> {
    let is_text = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t');
    str::from_utf8(bytes).ok().filter(|text| text.chars().all(is_text))
}

/// JSON that stops growing at a limit.
struct Output {
    json: String,
    limit: usize,
    is_truncated: bool,
}

impl Output {
    fn new(limit: usize) -> Self {
        Self { json: String::new(), limit, is_truncated: false }
    }

    fn finish(self, form: Form) -> Preview {
        Preview { form, json: if self.is_truncated { self.json + "..." } else { self.json } }
    }

    fn put(&mut self, piece: impl std::fmt::Display) {
        self.is_truncated |= self.json.len() >= self.limit;
        if !self.is_truncated {
            // Writing to a String cannot fail.
            let _ = write!(self.json, "{piece}");
        }
    }

    fn string(&mut self, text: &str) {
        self.put('"');
        for c in text.chars().take(self.limit) {
            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => self.put(c.escape_default()),
                // `escape_debug` also knows invisible characters, and those that reorder text.
                _ if c == '\'' || c.escape_debug().len() == 1 => self.put(c),
                _ => {
                    for unit in c.encode_utf16(&mut [0; 2]) {
                        self.put(format_args!("\\u{unit:04x}"));
                    }
                }
            }
        }
        self.put('"');
    }

    fn hex(&mut self, bytes: &[u8]) {
        self.put('"');
        bytes.iter().take(self.limit).for_each(|byte| self.put(format_args!("{byte:02x}")));
        self.put('"');
    }

    /// Writes a value of the default codec: in format 1, 2 or both, or in format 4. None if the
    /// bytes are anything else.
    fn typed(&mut self, mut bytes: &[u8]) -> Option<()> {
        if let Some(mut rest) = bytes.strip_prefix(&FORMAT_4) {
            // Skip the header, whose length is in its first 4 bytes.
            take(number(2, &mut rest)?, &mut rest)?;
            bytes = rest;
        }
        if !bytes.starts_with(&FORMAT_2) {
            self.value(&mut bytes, 0)?;
        }
        // If the value is there in both formats, the output starts over, and shows only format 2.
        if let Some(readable) = bytes.strip_prefix(&FORMAT_2) {
            *self = Self::new(self.limit);
            bytes = readable;
            self.value(&mut bytes, 0)?;
        }
        (bytes.is_empty() || (bytes.starts_with(&DEFAULTS) && bytes.ends_with(&DEFAULTS)))
            .then_some(())
    }

    /// Writes the MessagePack value at the start of `rest`. serde writes no extension types.
    fn value(&mut self, rest: &mut &[u8], depth: usize) -> Option<()> {
        let marker = *rest.split_off_first().filter(|_| depth <= MAX_DEPTH)?;
        // The first byte, the marker, gives the type. A short map, array or string has its length
        // in the low bits of the marker. Otherwise consecutive markers stand for numbers or lengths
        // of 1, 2, 4 and 8 bytes, so a subtraction gives the `size` for `number`.
        let short = |mask: u8| Some(u64::from(marker & mask));
        match marker {
            0x00..=0x7f | 0xe0..=0xff => self.put(marker as i8),
            0x80..=0x8f => self.map(short(0x0f)?, rest, depth)?,
            0x90..=0x9f => self.array(short(0x0f)?, rest, depth)?,
            0xa0..=0xbf => self.string(str::from_utf8(take(short(0x1f)?, rest)?).ok()?),
            0xc0 => self.put("null"),
            0xc2 | 0xc3 => self.put(marker == 0xc3),
            0xc4..=0xc6 => self.hex(take(number(marker - 0xc4, rest)?, rest)?),
            0xca => self.float(f32::from_bits(number(2, rest)? as u32)),
            0xcb => self.float(f64::from_bits(number(3, rest)?)),
            0xcc..=0xcf => self.put(number(marker - 0xcc, rest)?),
            0xd0..=0xd3 => {
                // A signed integer. Shifting it up and down again extends its sign to 64 bits.
                let unused = 64 - (8 << (marker - 0xd0));
                self.put((number(marker - 0xd0, rest)? << unused) as i64 >> unused);
            }
            0xd9..=0xdb => {
                self.string(str::from_utf8(take(number(marker - 0xd9, rest)?, rest)?).ok()?);
            }
            0xdc | 0xdd => self.array(number(marker - 0xdb, rest)?, rest, depth)?,
            0xde | 0xdf => self.map(number(marker - 0xdd, rest)?, rest, depth)?,
            0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => return None,
        }
        Some(())
    }

    fn float(&mut self, value: impl Into<f64> + std::fmt::Debug + Copy) {
        if value.into().is_finite() {
            self.put(format_args!("{value:?}"));
        } else {
            self.put(format_args!("\"{value:?}\""));
        }
    }

    fn array(&mut self, count: u64, rest: &mut &[u8], depth: usize) -> Option<()> {
        self.put('[');
        for at in 0..count {
            self.put(if at > 0 { "," } else { "" });
            self.value(rest, depth + 1)?;
        }
        self.put(']');
        Some(())
    }

    /// Writes an object if the first key is a string, and otherwise an array of pairs.
    fn map(&mut self, count: u64, rest: &mut &[u8], depth: usize) -> Option<()> {
        let is_string = |rest: &[u8]| matches!(rest.first(), Some(0xa0..=0xbf | 0xd9..=0xdb));
        let is_object = count == 0 || is_string(rest);
        self.put(if is_object { '{' } else { '[' });
        for at in 0..count {
            self.put(if at > 0 { "," } else { "" });
            if is_object {
                if !is_string(rest) {
                    return None;
                }
                self.value(rest, depth + 1)?;
                self.put(':');
                self.value(rest, depth + 1)?;
            } else {
                self.array(2, rest, depth + 1)?;
            }
        }
        self.put(if is_object { '}' } else { ']' });
        Some(())
    }
}

fn take<'a>(count: u64, rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    rest.split_off(..usize::try_from(count).ok()?)
}

/// Reads a big-endian number of `1 << size` bytes.
fn number(size: u8, rest: &mut &[u8]) -> Option<u64> {
    Some(take(1 << size, rest)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn shown(bytes: &[u8]) -> String {
        Preview::of_command(bytes, usize::MAX).to_string()
    }

    #[test]
    fn a_list_of_defaults_is_not_shown() {
        assert_eq!(shown(b"\x81\xa2id\x00\xc1\x05\xa2id\xc1\xc1\x05"), r#"{"id":0}"#);
    }

    #[cfg(feature = "typed")]
    #[test]
    fn both_formats_of_the_default_codec_are_shown_as_json() {
        use crate::state::typed::{Codec as _, MessagePack};
        let value = serde_json::json!({ "Put": {
            "a": [null, true, -1, -200, -70_000, i64::MIN, 200, u64::MAX, 1.5],
            "b": "é\u{1b}\"".repeat(100),
            "c": vec![7; 20],
        }});
        let bytes = MessagePack::encode(&value).unwrap();
        for bytes in [bytes.clone(), [&FORMAT_2, &bytes[..]].concat()] {
            assert_eq!(serde_json::from_str::<serde_json::Value>(&shown(&bytes)).unwrap(), value);
        }
        let both = MessagePack::encode(&std::net::Ipv4Addr::LOCALHOST).unwrap();
        assert_eq!(shown(&both), r#""127.0.0.1""#);
        let numbered = std::collections::BTreeMap::from([(1, f32::NAN), (2, 0.1)]);
        assert_eq!(shown(&MessagePack::encode(&numbered).unwrap()), r#"[[1,"NaN"],[2,0.1]]"#);
    }

    #[test]
    fn other_bytes_stay_text_in_a_terminal() {
        assert_eq!(shown(b""), r#""""#);
        assert_eq!(shown("é \x1b[2J\u{202e}\u{9b}\n".as_bytes()), r#""é \u001b[2J\u202e\u009b\n""#);
        assert_eq!(shown(&[1, 0, 0, 0]), "0x01000000");
        assert_eq!(shown(&[0xdd, 0xff, 0xff, 0xff, 0xff, 1]), "0xddffffffff01");
        assert!(shown(&[0x91; 100_000]).starts_with("0x9191"));
    }

    #[test]
    fn a_preview_ends_at_its_limit() {
        let short = |bytes: &[u8]| Preview::of_command(bytes, 5).to_string();
        assert_eq!(short(b"abcdefgh"), r#""abcd..."#);
        assert_eq!(short(&[0xff; 9]), "0xffff...");
        assert_eq!(short(&[0x94, 1, 2, 3, 4]), "[1,2,...");
    }
}
