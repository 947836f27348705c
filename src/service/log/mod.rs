//! The log on standard error, and the form of its lines.
//!
//! This is the diagnostic log of a `Service`, not the Raft log. All lines go through one `Queue`
//! for the process, so that a blocked standard error does not block the node.

mod queue;

use std::fmt;
use std::io::{self, Write};
use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use slog::{Drain, KV, Key, Level, Logger, Record, Serializer, o};
use slog_term::{FullFormat, PlainSyncDecorator};

use crate::types::NodeId;
use queue::Queue;

/// How long an exit waits for standard error.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

static STDERR: LazyLock<io::Result<Queue>> = LazyLock::new(|| Queue::start(io::stderr()));

/// A logger that adds the node id to each line, and drops the lines that are less severe than
/// `level`.
pub(super) fn to_stderr(node: NodeId, level: Level) -> Result<Logger, String> {
    let queue = STDERR.as_ref().map_err(|e| format!("cannot start the thread of the log: {e}"))?;
    Ok(logger(queue.clone(), node, level))
}

/// Adds the node id to the lines of the program's logger, unless that has a field `node` already.
pub(super) fn with_node(logger: Logger, node: NodeId) -> Logger {
    let mut search = NodeSearch { node: None, is_found: false };
    // slog shows the fields of a logger only for a line.
    let _ = logger
        .list()
        .serialize(&slog::record!(Level::Info, "", &format_args!(""), slog::b!()), &mut search);
    if search.is_found { logger } else { logger.new(o!(NodeField(node))) }
}

/// Writes a text to standard error, after the lines of the log.
pub(super) fn print(text: &str) {
    match &*STDERR {
        Ok(queue) => queue.push(text.as_bytes()),
        Err(_) => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Blocks until everything is written, or for [`EXIT_TIMEOUT`].
pub(super) fn flush() {
    if let Ok(queue) = &*STDERR {
        queue.drain(EXIT_TIMEOUT);
    }
}

fn logger(output: impl Write + Send + 'static, node: NodeId, level: Level) -> Logger {
    let lines = FullFormat::new(PlainSyncDecorator::new(output)).use_custom_timestamp(write_now);
    Logger::root(lines.build().filter_level(level).ignore_res(), o!(NodeField(node)))
}

fn write_now(output: &mut dyn Write) -> io::Result<()> {
    output.write_all(timestamp(UNIX_EPOCH.elapsed().unwrap_or_default()).as_bytes())
}

/// A time as in RFC 3339, in UTC.
fn timestamp(since_1970: Duration) -> String {
    let date = der::DateTime::from_unix_duration(since_1970).unwrap_or(der::DateTime::INFINITY);
    format!("{}.{:03}Z", date.to_string().trim_end_matches('Z'), since_1970.subsec_millis())
}

/// The field `node`, unless a line has it already.
struct NodeField(NodeId);

impl KV for NodeField {
    fn serialize(&self, record: &Record<'_>, output: &mut dyn Serializer) -> slog::Result {
        let mut search = NodeSearch { node: Some(self.0), is_found: false };
        record.kv().serialize(record, &mut search)?;
        if search.is_found { Ok(()) } else { slog::kv!("node" => self.0).serialize(record, output) }
    }
}

/// Looks through the fields of a line for `node`. It writes nothing.
struct NodeSearch {
    /// The value that the field must have. None: any value.
    node: Option<NodeId>,
    is_found: bool,
}

impl Serializer for NodeSearch {
    fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
        let is_value = |node| value.to_string().parse::<NodeId>() == Ok(node);
        self.is_found |= key == "node" && self.node.is_none_or(is_value);
        Ok(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
pub(super) mod tests {
    use super::*;

    /// A logger, and a function that returns what it has written.
    pub(in crate::service) fn recorded() -> (Logger, impl Fn() -> String) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logger = logger(file.reopen().unwrap(), 1, Level::Info);
        (logger, move || std::fs::read_to_string(file.path()).unwrap())
    }

    #[test]
    fn a_line_has_a_full_date_and_names_its_node_once() {
        assert_eq!(timestamp(Duration::from_millis(951_782_400_007)), "2000-02-29T00:00:00.007Z");
        let (logger, text) = recorded();
        slog::info!(logger, "a");
        slog::info!(logger, "b"; "node" => 1);
        let text = text();
        let lines: Vec<_> = text.lines().map(|line| line.split_once("Z ").unwrap().1).collect();
        assert_eq!(lines, ["INFO a, node: 1", "INFO b, node: 1"]);
    }
}
