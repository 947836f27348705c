//! Turns a migration of the program into the text that is proposed, without its "down" part.
//!
//! A file of a migration tool may have an "up" part, which migrates, and a "down" part, which
//! undoes that. Comments such as `-- +goose Down` separate them. `migrations!` puts a header before
//! the contents of each file: one of the `SETTINGS`, and `/* raftline: <name><note> */`, where the
//! note is one of the `NOTES` or empty.
//!
//! Invariant: a text from the log or from a database is never cut. So an entry has the same effect
//! on every release, and in every replay.

use super::tokens;

/// What `migrations!` may put before the name of a file, to run it as its tool does.
const SETTINGS: &[&str] = &["", "PRAGMA foreign_keys = ON; ", "PRAGMA foreign_keys = ON; BEGIN; "];

/// What `migrations!` may put after the name. Under protocol version 5, that has no effect.
const NOTES: [(&str, Tool); 3] = [
    (", in a transaction", Tool::AddsTransaction),
    (", without a transaction", Tool::RunsAsWritten),
    (", perhaps without foreign keys", Tool::MayHaveKeysOff),
];

/// How the tool of a file runs its text, including the [`SETTINGS`].
#[derive(Clone, Copy)]
pub(super) enum Tool {
    RunsAsWritten,
    AddsTransaction,
    /// An earlier file has turned foreign keys off, perhaps on the same connection.
    MayHaveKeysOff,
    Unknown,
}

/// A line that is a comment to SQLite, and an instruction to a migration tool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Marker {
    Up,
    Down,
    StatementEnd,
}

impl Marker {
    /// Those of goose, sql-migrate, dbmate, MyBatis and Play. With `bare`, also "Up" and "Down" alone.
    fn of(line: &str, bare: bool) -> Option<Self> {
        let comment = line.trim_start_matches('\u{feff}').trim_start().strip_prefix("--")?;
        match comment.to_ascii_lowercase().split_whitespace().collect::<Vec<_>>().as_slice() {
            ["+goose" | "+migrate", "up", ..] | ["migrate:up", ..] => Some(Self::Up),
            ["+goose" | "+migrate", "down", ..] | ["migrate:down", ..] => Some(Self::Down),
            ["+goose" | "+migrate", "statementend"] => Some(Self::StatementEnd),
            ["!ups"] => Some(Self::Up),
            ["!downs" | "//@undo"] | ["//", "@undo"] => Some(Self::Down),
            ["up"] | ["up", "migration"] if bare => Some(Self::Up),
            ["down"] | ["down", "migration"] if bare => Some(Self::Down),
            _ => None,
        }
    }
}

/// The name and the contents of the file, if `migrations!` has embedded this text.
fn file(sql: &str) -> Option<(&str, &str)> {
    let after = |settings| sql.strip_prefix(settings)?.strip_prefix("/* raftline: ");
    SETTINGS.iter().find_map(after)?.split_once(" */")
}

fn split_note(name: &str) -> Option<(&str, Tool)> {
    NOTES.iter().find_map(|(note, tool)| Some((name.strip_suffix(note)?, *tool)))
}

/// How the migration tool would run this text. None for a text that is listed by hand.
pub(super) fn tool(sql: &str) -> Option<Tool> {
    Some(match split_note(file(sql)?.0) {
        Some((_, tool)) => tool,
        None if sql.starts_with("PRAGMA") => Tool::RunsAsWritten,
        None => Tool::Unknown,
    })
}

fn contents(sql: &str) -> &str {
    file(sql).map_or(sql, |(_, contents)| contents)
}

/// Names a migration in an error.
pub(super) fn title(version: u32, sql: &str) -> String {
    match file(sql) {
        Some((name, _)) => {
            let name = split_note(name).map_or(name, |(name, _)| name);
            format!("migration {version} ({name})")
        }
        None => format!("migration {version}"),
    }
}

/// The text that runs. Its lines keep their numbers.
pub(super) fn proposed(sql: &str) -> String {
    let header = sql.strip_suffix(contents(sql)).unwrap_or_default();
    // Line ends depend on the checkout, and would become part of the schema and the rows.
    [header, &up(sql)].concat().replace("\r\n", "\n")
}

/// Fails if a comment of this proposed text hides SQL behind a lone CR. An editor shows a new line
/// there, but SQLite ends a comment only at LF. Call it only for a migration that has not run.
pub(super) fn check_line_ends(version: u32, sql: &str) -> Result<(), String> {
    if !sql.contains('\r')
        || tokens::of(sql).count() == tokens::of(&sql.replace('\r', "\n")).count()
    {
        return Ok(());
    }
    Err(format!(
        "{} has lines that end with a lone CR, so a comment would hide the SQL behind it: save it \
         with LF or CRLF. If it has run elsewhere, delete the hidden SQL instead",
        title(version, sql)
    ))
}

/// The contents without the "down" parts. The rest stays as it is, with its comments.
pub(super) fn up(sql: &str) -> String {
    // "Down" alone is an ordinary comment, unless it follows "Up" in a file without other markers.
    let bare = contents(sql).lines().all(|line| Marker::of(line, false).is_none());

    // `part` is the output since the last `StatementEnd`, and `kept` the output before it.
    // `direction` is None until a file with bare markers has had its "Up".
    let mut kept = String::new();
    let mut part = String::new();
    let mut direction = (!bare).then_some(Marker::Up);
    for line in contents(sql).split_inclusive('\n') {
        // A line inside a string or a block comment is no marker.
        match Marker::of(line, bare).filter(|_| !ends_in_text(&part)) {
            Some(Marker::StatementEnd) => {
                part += if is_complete(&part) { "" } else { ";" };
                kept += &std::mem::take(&mut part);
            }
            Some(Marker::Up) if is_complete(&part) => direction = Some(Marker::Up),
            Some(Marker::Down) if direction.is_some() => {
                part += if is_complete(&part) { "" } else { ";" };
                direction = Some(Marker::Down);
            }
            _ => {}
        }

        // A line that is cut leaves an empty line, so that the line numbers stay.
        let is_cut = direction == Some(Marker::Down) && !line.trim_ascii_start().starts_with("--");
        part += if is_cut { "\n" } else { line };
    }
    kept + &part
}

/// Whether a string or a comment is open at the end. It then swallows an appended semicolon, so
/// that the last token begins within `sql`.
fn ends_in_text(sql: &str) -> bool {
    tokens::of(&format!("{sql};")).last().is_none_or(|last| last.start < sql.len())
}

/// Whether the text is empty or ends with a semicolon, apart from comments.
fn is_complete(sql: &str) -> bool {
    tokens::of(sql).last().is_none_or(|last| last.is(";"))
}

/// Compares `own`, a migration of the program, with `ran`, the text that the cluster has run.
/// Returns None if they are the same migration, and otherwise the number of the first differing
/// line in each.
///
/// `ran` may have one of three forms: the whole file, which releases up to 0.4 ran without the
/// settings of its tool; the proposed text; or only the "up" parts.
pub(super) fn difference(own: &str, ran: &str) -> Option<(usize, usize)> {
    let lines = |own: &str, ran: &str| {
        let (here, there) = tokens::difference(own, ran)?;
        Some((tokens::line(own, here), tokens::line(ran, there)))
    };

    // Each `?` returns None if `ran` equals that form of the migration.
    let whole = lines(contents(own), contents(ran))?;
    lines(&proposed(own), ran)?;
    let cut = lines(&up(own), contents(ran))?;
    // Report the form that matches for longer. The pairs are compared by the line in `own` first.
    Some(whole.max(cut))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_cr_that_hides_sql_is_refused() {
        for (sql, hides) in [
            ("-- tables\rCREATE TABLE a(b);\r", true),
            ("CREATE TABLE a(b); -- first\rCREATE TABLE c(d);\n", true),
            ("CREATE TABLE a(b);\rCREATE TABLE c(d); -- last\r-- end\r", false),
            ("-- tables\r\nINSERT INTO a VALUES('-- x\ry');", false),
        ] {
            assert_eq!(check_line_ends(1, &proposed(sql)).is_err(), hides, "{sql:?}");
        }
    }

    #[test]
    fn only_the_up_parts_run() {
        for (sql, statements) in [
            ("\u{feff}-- +goose Up\na;\n  --+goose down\n-- up\nb;", "a"),
            ("a\n-- migrate:down transaction:false\nb;\n-- migrate:up\nc", "a|c"),
            ("/* raftline: f */-- +migrate Down\nit's\n-- +migrate Up notransaction\na", "a"),
            ("a\n-- +goose StatementEnd\nb\n-- +goose Down\n-- +goose StatementEnd\nc", "a|b"),
            ("-- +goose Up\na;\n-- down\nb", "a|b"),
            ("a;\n-- //@UNDO\nb", "a"),
            ("-- !Ups\na;\n-- !Downs\nb", "a"),
            ("-- Up\na;\n-- Down\nb", "a"),
            ("a;\n-- down\nb;\n-- no -- +goose Down\nc", "a|b|c"),
            ("'\n-- +goose Down\n';\nb", "'\n-- +goose Down\n'|b"),
        ] {
            for end in ["\n", "\r\n"] {
                let text = proposed(&sql.replace('\n', end));
                let found: Vec<_> = tokens::statements(&text).map(|(_, sql)| sql.trim()).collect();
                assert_eq!(found.join("|"), statements);
                assert_eq!(text.lines().count(), sql.lines().count());
            }
        }
    }

    #[test]
    fn a_text_without_sql_in_a_down_part_is_unchanged() {
        for sql in [
            "CREATE TABLE votes(\n-- up\nyes,\n-- down\nno)",
            "/* A template:\n-- migrate:up\n-- migrate:down\n*/\na",
            "-- +goose Up\na;\n-- +goose StatementEnd\n-- +goose Down\n\n-- None.",
        ] {
            assert_eq!(proposed(sql), sql);
        }
    }

    #[test]
    fn a_migration_is_recognised_whether_it_ran_whole_or_cut() {
        let whole = "a;\n-- +goose Down\nb;";
        for settings in SETTINGS {
            let own = format!("{settings}/* raftline: f */{whole}");
            assert_eq!(difference(&own, whole), None);
            assert_eq!(difference(&own, &proposed(&own)), None);
            assert_eq!(difference("a", &proposed(&own)), None);
            assert_eq!(difference(&own, "\nc"), Some((1, 2)));
        }
        assert_eq!(difference("'\r\n'", "'\r\n'").or(difference("'\n'", "'\r\n'")), None);
        assert_eq!(difference("a; b", whole), None);
        assert!(difference("a; b", &proposed(whole)).is_some());
    }
}
