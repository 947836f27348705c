//! Writes the header of a migration, which says how its tool treats foreign keys.
//! `src/state/sqlite/text.rs` of raftline reads it.
//!
//! Invariant: its SQL never changes, because members compare digests of it. New facts go into the
//! comment.

use crate::folder::Files;
use crate::text::line_of;
use crate::tool::Tool;

/// What Diesel reads beside an `up.sql`.
pub(crate) const METADATA: &str = "metadata.toml";

/// Gives the headers of the files of one folder, in their order.
pub(crate) struct Headers<'a> {
    files: &'a Files,
    tool: Tool,
    /// Whether an earlier file has left foreign keys off. That lasts while sqlx keeps its connection.
    left_keys_off: bool,
}

impl<'a> Headers<'a> {
    pub(crate) fn new(files: &'a Files, tool: Tool) -> Self {
        Self { files, tool, left_keys_off: false }
    }

    pub(crate) fn of(&mut self, path: &str, sql: &str) -> String {
        let name = path.replace(['*', '\n'], "?");
        let wraps = self.wraps(path, sql);
        if self.tool == Tool::Sqlx {
            let begin = if wraps == Some(true) { "BEGIN; " } else { "" };
            let note = if self.left_keys_off { ", perhaps without foreign keys" } else { "" };
            self.follow_pragmas(&format!("{begin}{sql}"));
            return format!("PRAGMA foreign_keys = ON; {begin}/* raftline: {name}{note} */");
        }
        let note = match wraps.filter(|_| sql.to_ascii_lowercase().contains("foreign_keys")) {
            Some(true) => ", in a transaction",
            Some(false) => ", without a transaction",
            None => "",
        };
        format!("/* raftline: {name}{note} */")
    }

    /// Whether the tool runs this file in a transaction, where SQLite ignores `PRAGMA foreign_keys`.
    fn wraps(&self, path: &str, sql: &str) -> Option<bool> {
        let lacks = |marker| line_of(sql, marker).is_none();
        Some(match self.tool {
            Tool::Drizzle | Tool::GolangMigrate | Tool::Refinery | Tool::RusqliteMigration => true,
            Tool::Dbmate => {
                // A file can have several sections, each with its own option.
                let mut ups = sql.lines().filter(|line| line_of(line, "migrate:up").is_some());
                ups.any(|line| !line.contains("transaction:false"))
            }
            Tool::Diesel => {
                let metadata = self.files.get(&path.replace("up.sql", METADATA));
                let metadata = metadata.map(|m| String::from_utf8_lossy(m)).unwrap_or_default();
                !metadata.lines().any(|line| compact(line).starts_with("run_in_transaction=false"))
            }
            Tool::Goose => lacks("+goose NO TRANSACTION"),
            Tool::Prisma => false,
            Tool::SqlMigrate => lacks("+migrate Up notransaction"),
            Tool::Sqlx => !sql.starts_with("-- no-transaction"),
            // In Flyway, a file with that pragma depends on the configuration.
            Tool::Flyway | Tool::Plain => return None,
        })
    }

    fn follow_pragmas(&mut self, sql: &str) {
        let code: String = sql.lines().filter_map(|line| line.split("--").next()).collect();
        let mut has_begun = false;
        let mut is_in_trigger = false;
        for statement in compact(&code).split(';').filter_map(|text| text.rsplit("*/").next()) {
            if is_in_trigger || statement.starts_with("createtrigger") {
                is_in_trigger = statement != "end";
            } else if ["begin", "commit", "end"].iter().any(|verb| statement.starts_with(verb)) {
                has_begun = statement.starts_with("begin");
            } else if !has_begun && let Some(value) = statement.strip_prefix("pragmaforeign_keys=")
            {
                let value = value.trim_matches(['\'', '"']);
                self.left_keys_off = !matches!(value, "1" | "on" | "true" | "yes");
            }
        }
    }
}

fn compact(text: &str) -> String {
    text.split_whitespace().collect::<String>().to_ascii_lowercase()
}
