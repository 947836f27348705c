//! Reads a settings file as editors and shells save it. An error never quotes a line of it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::tree::{Table, Tree};

/// A larger file is refused, in bytes.
const MAX_SIZE: u64 = 1 << 20;

pub(super) fn read(path: &Path) -> Result<Table, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_SIZE + 1).read_to_end(&mut bytes));
    let size = read.map_err(|e| e.to_string())?;
    if size as u64 > MAX_SIZE {
        return Err(format!("the file is larger than {} MiB; check its path", MAX_SIZE >> 20));
    }

    let text = decode(&bytes).ok_or("the file is neither UTF-8 nor UTF-16; save it as UTF-8")?;
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");

    let is_named_json = path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"));
    let tree = match text.trim_start().chars().next() {
        // The file was probably truncated, and the defaults have neither peers nor security.
        None => return Err("the file is empty; expected settings in TOML or JSON".to_owned()),
        Some(first) if first == '{' || is_named_json => from_json(&text)?,
        Some(_) => from_toml(&text)?,
    };
    let Tree::Table(table) = tree else {
        return Err(r#"expected a JSON object such as {"heartbeat": "50ms"}"#.to_owned());
    };
    Ok(table)
}

/// Decodes UTF-8, or UTF-16 in either byte order. None for anything else.
fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes.as_chunks();
        let units: Vec<u16> = units.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    // TOML and JSON begin with an ASCII character, which has one zero byte in UTF-16. So without a
    // byte order mark, the position of that zero shows the byte order.
    let text = match bytes {
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).ok(),
    };
    text.filter(|text| !text.contains('\0'))
}

fn from_json(text: &str) -> Result<Tree, String> {
    serde_json::from_str(text).map_err(|e| match e.is_data() {
        true => e.to_string(),
        false => format!("not valid JSON, which has no comments or trailing commas: {e}"),
    })
}

fn from_toml(text: &str) -> Result<Tree, String> {
    toml::from_str(text).map_err(|e| {
        let before = e.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        format!("neither a JSON object nor TOML: {} at line {line} column {column}", e.message())
    })
}
