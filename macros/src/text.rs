//! Turns the bytes of a file into the text of a migration, with the same line numbers.

use crate::tool::Tool;

/// The tools that keep both directions in one file, and their comment before the "up" part.
const MARKERS: [(Tool, &str); 3] =
    [(Tool::Dbmate, "migrate:up"), (Tool::Goose, "+goose Up"), (Tool::SqlMigrate, "+migrate Up")];

/// An error continues a sentence that begins with the path.
pub(crate) fn migration(bytes: &[u8], tool: Tool) -> Result<String, String> {
    let mut sql = decode(bytes)?;
    for (owner, marker) in MARKERS {
        match (owner == tool, line_of(&sql, marker).is_some()) {
            (true, false) => return Err(format!("lacks `-- {marker}`: add it, or name its tool")),
            (false, true) if tool != Tool::Plain => {
                return Err(format!("has `-- {marker}`: name the tool that writes this"));
            }
            _ => {}
        }
    }
    let cuts = tool == Tool::Plain || MARKERS.iter().any(|(owner, _)| *owner == tool);
    if !cuts && has_bare_down(&sql) {
        return Err("has SQL after `-- Down`, which its tool would run: reword that comment, or \
            remove the SQL"
            .into());
    }
    let substitutes = tool == Tool::Flyway && sql.contains("${");
    if substitutes || line_of(&sql, "+goose ENVSUB ON").is_some() {
        return Err("has variables, which could differ between nodes: write their values".into());
    }
    if tool == Tool::Drizzle {
        sql = sql.replace("--> statement-breakpoint", ";");
    }
    if tool == Tool::SqlMigrate {
        // It ignores what stands before the marker.
        let first = line_of(&sql, "+migrate ").unwrap_or(0);
        sql = "\n".repeat(first) + &sql.split_inclusive('\n').skip(first).collect::<String>();
    }
    Ok(sql)
}

/// Whether SQL follows the lines `-- Up` and `-- Down`, so that raftline may cut it.
fn has_bare_down(sql: &str) -> bool {
    let mut lines = sql.lines().map(|line| line.replace([' ', '\t'], "").to_ascii_lowercase());
    let mut finds = |marker: &str| lines.any(|line| line.trim_end_matches("migration") == marker);
    finds("--up")
        && finds("--down")
        && lines.any(|line| !line.is_empty() && !line.starts_with("--"))
}

/// The index of the first line that is a comment, and begins with these words.
pub(crate) fn line_of(sql: &str, words: &str) -> Option<usize> {
    sql.lines().position(|line| {
        let mut own = line.trim_start().strip_prefix("--").unwrap_or_default().split_whitespace();
        words
            .split_whitespace()
            .all(|word| own.next().is_some_and(|o| o.eq_ignore_ascii_case(word)))
    })
}

/// Gives the same text for each encoding and each line end that a checkout may have.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    // A byte order mark overrides the encoding.
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    // SQLite would stop reading at a zero.
    if is_malformed || text.contains('\0') {
        return Err("is neither UTF-8 nor UTF-16 with a byte order mark: save it as UTF-8".into());
    }
    let line_end = if text.contains('\n') { "\r\n" } else { "\r" };
    Ok(text.trim_start_matches('\u{feff}').replace(line_end, "\n"))
}
