//! Selects the migrations among the files of a folder, and orders them.
//!
//! Invariant: a SQL file runs, or its tool is known to pass over it, or the folder is refused.

use std::collections::BTreeMap;

use crate::header::Headers;
use crate::text;
use crate::tool::{Tool, Version};

/// The contents by the path within the folder, which has `/` on every platform.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// Where Drizzle lists its migrations, unless each has a folder.
pub(crate) const JOURNAL: &str = "meta/_journal.json";
/// The extensions of migrations that are programs.
const CODE: &[&str] = &["go", "java", "js", "kt", "py", "rs", "sh", "ts"];
/// A version from this one on is taken for a date.
const FIRST_DATE: u64 = 19_700_101;

/// The path and the SQL of each migration, in the order in which they run.
pub(crate) fn migrations(files: &Files, tool: Tool) -> Result<Vec<(String, String)>, String> {
    let paths = match files.get(JOURNAL) {
        Some(journal) if tool == Tool::Drizzle => listed(journal)?,
        Some(_) if tool != Tool::Plain => return Err(format!("it has {JOURNAL}: name drizzle")),
        _ => sorted(files, tool)?,
    };
    if paths.is_empty() {
        return Err(format!("it has no migration of that tool, such as {}", tool.example()));
    }
    let mut headers = Headers::new(files, tool);
    let load = |path: String| {
        let bytes = files.get(&path).ok_or_else(|| format!("{path} of {JOURNAL} is missing"))?;
        let sql = text::migration(bytes, tool).map_err(|why| format!("{path} {why}"))?;
        let header = headers.of(&path, &sql);
        Ok((path, header + &sql))
    };
    paths.into_iter().map(load).collect()
}

/// The tags are file names, so no string of a journal has a quote in it.
fn listed(journal: &[u8]) -> Result<Vec<String>, String> {
    let journal = text::decode(journal).map_err(|why| format!("{JOURNAL} {why}"))?;
    if journal.contains("<<<<<<<") || journal.matches('{').count() != journal.matches('}').count() {
        return Err(format!("{JOURNAL} is incomplete, or has a merge conflict: repair it"));
    }
    let parts: Vec<_> = journal.split('"').collect();
    let tags = parts.windows(3).filter_map(|parts| match parts {
        ["tag", colon, tag] if colon.trim() == ":" => Some(format!("{tag}.sql")),
        _ => None,
    });
    Ok(tags.collect())
}

fn sorted(files: &Files, tool: Tool) -> Result<Vec<String>, String> {
    let mut sorted = BTreeMap::new();
    for path in files.keys().filter(|path| !tool.skips(path)) {
        let Some(version) = version(path, tool)? else { continue };
        if let Some(other) = sorted.insert(version, path.clone()) {
            return Err(format!("{other} and {path} have the same version: rename or remove one"));
        }
    }
    if tool == Tool::Plain {
        check_dates(&sorted)?;
    }
    Ok(sorted.into_values().collect())
}

/// Refuses dates whose order as numbers may not be their order in time.
fn check_dates(sorted: &BTreeMap<Version, String>) -> Result<(), String> {
    let digits = |path: &str, count| -> String {
        let numbers = path.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty());
        numbers.take(count).map(|number| format!("{number:0>2}")).collect()
    };
    let mut previous = (String::new(), "");
    for (version, path) in sorted {
        let Version::Numbers(numbers) = version else { continue };
        let date = match numbers.as_slice() {
            [FIRST_DATE..=u64::MAX, ..] | [1970..3000, 1..=12, ..] => digits(path, numbers.len()),
            [1..=31, 1..=31, 1970..3000, ..] => {
                return Err(format!("the date of {path} is ambiguous: begin it with the year"));
            }
            _ => continue,
        };
        if previous.0 >= date {
            return Err(format!(
                "the order of {} and {path} is ambiguous: give their dates the same form",
                previous.1
            ));
        }
        previous = (date, path);
    }
    Ok(())
}

/// None for a file such as a README.
fn version(path: &str, tool: Tool) -> Result<Option<Version>, String> {
    let Some((stem, extension)) = path.rsplit_once('.') else { return Ok(None) };
    if extension.eq_ignore_ascii_case("sql") {
        return tool.version(path).map(Some).ok_or_else(|| {
            format!(
                "{path} is not named like {}: rename it, move it away, or name another tool",
                tool.example()
            )
        });
    }
    let runs_code = matches!(tool, Tool::Flyway | Tool::Goose | Tool::Plain | Tool::Refinery);
    let is_code = runs_code && CODE.contains(&extension) && !path.ends_with("_test.go");
    if is_code && tool.version(&format!("{stem}.sql")).is_some() {
        return Err(format!("{path} is a program, and only SQL can run: rewrite it in SQL"));
    }
    Ok(None)
}
