//! Formats values as text. Control characters from a node are escaped, so the node cannot inject
//! lines or terminal commands.

use raftline::NodeId;
pub(crate) use raftline::admin_wire::escaped as plain;
use serde_json::{Value, json};

/// A value as in JSON, without quotes. A dash if it is absent or empty.
pub(crate) fn text(value: impl serde::Serialize) -> String {
    match json!(value) {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => plain(&text),
        other => plain(&other.to_string()),
    }
}

/// The line of a status about the last restore. The index 0 means that none is known.
pub(crate) fn last_restore(index: u64) -> Option<String> {
    (index > 0).then(|| format!("the last restore has replaced the state at index {index}"))
}

/// The number with the words in the form that fits it: "1 group is", but "2 groups are".
pub(crate) fn counted(count: impl ToString, one: &str, many: &str) -> String {
    let count = count.to_string();
    format!("{count} {}", if count == "1" { one } else { many })
}

pub(crate) fn ids(ids: &[NodeId]) -> String {
    ids.iter().map(text).collect::<Vec<_>>().join(", ")
}

/// Aligns the cells in columns. Each row is an array, with a [`text`] for each column.
pub(crate) fn table(head: &[&str], rows: impl Iterator<Item = Value>) -> String {
    let cells = |row: Value| (0..head.len()).map(|column| text(&row[column])).collect();
    let rows: Vec<Vec<String>> = [json!(head)].into_iter().chain(rows).map(cells).collect();

    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    // A column is as wide as its longest cell, up to 300 characters, plus a gap of two. A longer
    // cell is not cut.
    let widths: Vec<_> = (0..head.len()).map(|at| width(at).unwrap_or(0).min(300) + 2).collect();

    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}"));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}
