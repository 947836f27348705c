//! Formats bytes for failure reports: as typed values or text where possible, and truncated.

mod values;

use crate::error::Error;
use crate::store::Command;
pub(super) use values::{note_command, note_state_machine, uses_message_pack};

/// How many bytes of a command, a query or an answer are shown.
const LONGEST: usize = 160;
/// How many bytes are shown before the first difference of two long answers.
const BEFORE: usize = 40;
/// How many commands of a batch are shown.
const MOST: usize = 4;

/// For example `{"Put":1}`, `"put a 1"`, or `b"\x00\xff"` if the bytes are not text.
pub(super) fn shown(bytes: &[u8]) -> String {
    shown_as(uses_message_pack(), bytes)
}

fn shown_as(message_pack: bool, bytes: &[u8]) -> String {
    let json = message_pack.then(|| values::json(bytes)).flatten();
    json.map_or_else(|| cut(bytes, 0), |json| cut_json(&json, 0))
}

/// A command, with its idempotency key if it has one.
pub(super) fn shown_command(command: &Command<'_>) -> String {
    let key = command.key.map(|key| format!(" with the key {}", cut(key, 0)));
    shown(command.data) + &key.unwrap_or_default()
}

/// Formats the first [`MOST`] byte strings, and counts the rest.
pub(super) fn shown_all<'a>(all: impl IntoIterator<Item = &'a [u8]>) -> String {
    shown_all_as(uses_message_pack(), all)
}

/// Like [`shown_all`], on another thread than that of the Store.
pub(super) fn shown_all_as<'a>(
    message_pack: bool,
    all: impl IntoIterator<Item = &'a [u8]>,
) -> String {
    let mut all = all.into_iter();
    let mut text: Vec<String> =
        all.by_ref().take(MOST).map(|b| shown_as(message_pack, b)).collect();
    let more = all.count();
    if more > 0 {
        text.push(format!("{more} more"));
    }
    text.join(", ")
}

/// Two answers, each with the part around their first difference.
pub(super) fn shown_pair(one: &[u8], other: &[u8]) -> (String, String) {
    if uses_message_pack()
        && let Some((one, other)) = values::json(one).zip(values::json(other))
    {
        return values::differences(&one, &other).unwrap_or_else(|| cut_json_pair(&one, &other));
    }
    let from = start_of_pair(one, other);
    (cut(one, from), cut(other, from))
}

fn cut_json_pair(one: &str, other: &str) -> (String, String) {
    let from = start_of_pair(one.as_bytes(), other.as_bytes());
    (cut_json(one, from), cut_json(other, from))
}

/// The offset from which two byte strings are shown.
fn start_of_pair(one: &[u8], other: &[u8]) -> usize {
    if one.len().max(other.len()) <= LONGEST {
        return 0;
    }
    one.iter().zip(other).take_while(|(a, b)| a == b).count().saturating_sub(BEFORE)
}

fn cut_json(json: &str, from: usize) -> String {
    let mut rest = json.char_indices().skip_while(|(at, _)| *at < from).map(|(_, c)| c);
    let part: String = rest.by_ref().take(LONGEST).collect();
    let dots = |is_cut| if is_cut { ".." } else { "" };
    format!("{}{part}{}", dots(from > 0), dots(rest.next().is_some()))
}

/// The answer of a Store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Ok(Vec<u8>),
    Rejected(String),
    /// Any error except a rejection.
    Failed(String),
}

impl From<&Result<Vec<u8>, Error>> for Answer {
    fn from(answer: &Result<Vec<u8>, Error>) -> Self {
        match answer {
            Ok(bytes) => Self::Ok(bytes.clone()),
            Err(Error::Rejected(reason)) => Self::Rejected(reason.clone()),
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

impl Answer {
    /// Two different answers as text.
    pub(super) fn pair(&self, other: &Self) -> (String, String) {
        match (self, other) {
            (Self::Ok(one), Self::Ok(other)) => shown_pair(one, other),
            (one, other) => (one.to_string(), other.to_string()),
        }
    }
}

impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Ok(bytes) => f.write_str(&shown(bytes)),
            Self::Rejected(reason) => write!(f, "the rejection {}", cut(reason.as_bytes(), 0)),
            Self::Failed(reason) => write!(f, "the error {}", cut(reason.as_bytes(), 0)),
        }
    }
}

fn cut(bytes: &[u8], from: usize) -> String {
    let text = std::str::from_utf8(bytes).ok().filter(|t| !t.chars().any(is_binary));
    // A character is shown completely or not at all.
    let at = |mut at: usize| {
        while text.is_some_and(|t| !t.is_char_boundary(at)) {
            at -= 1;
        }
        at
    };
    let from = at(from.min(bytes.len()));
    let to = at((from + LONGEST).min(bytes.len()));
    let shown = match text.and_then(|t| t.get(from..to)) {
        Some(text) => format!("\"{}\"", text.escape_debug()),
        None => format!("b\"{}\"", bytes.get(from..to).unwrap_or_default().escape_ascii()),
    };
    match (from, to == bytes.len()) {
        (0, true) => shown,
        (0, false) => format!("{shown}.. ({} bytes)", bytes.len()),
        (_, true) => format!("from byte {from} on {shown}"),
        (_, false) => format!("from byte {from} on {shown}.. ({} bytes)", bytes.len()),
    }
}

fn is_binary(c: char) -> bool {
    c.is_control() && !c.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_shown_as_text_and_cut() {
        assert_eq!(shown(b"put \"a\"\n"), r#""put \"a\"\n""#);
        assert_eq!(shown("grün".as_bytes()), "\"grün\"");
        assert_eq!(shown(&[0, 255, b'a']), r#"b"\x00\xffa""#);
        assert_eq!(shown(&[1, 0]), r#"b"\x01\x00""#);
        let long = shown("ü".repeat(200).as_bytes());
        assert_eq!(long, format!("\"{}\".. (400 bytes)", "ü".repeat(80)));
    }

    #[test]
    fn long_answers_are_shown_where_they_differ() {
        let one = "ü".repeat(500);
        let other = format!("{}x", "ü".repeat(499));
        let (one, other) = shown_pair(one.as_bytes(), other.as_bytes());
        assert!(one.starts_with("from byte 958 on \"") && one.ends_with("ü\""), "{one}");
        assert!(other.ends_with("üx\""), "{other}");
    }

    #[test]
    fn a_batch_is_shown_as_far_as_it_fits() {
        let all = [&b"a"[..], b"b", b"c", b"d", b"e", b"f"];
        assert_eq!(shown_all(all), r#""a", "b", "c", "d", 2 more"#);
    }
}
