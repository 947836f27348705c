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

    // A byte order mark overrides the encoding.
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed || text.contains('\0') {
        let reason =
            "the file is neither UTF-8 nor UTF-16 with a byte order mark; save it as UTF-8";
        return Err(reason.to_owned());
    }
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
