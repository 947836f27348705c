//! Decodes the entries in the log of a data directory for an operator. It changes nothing.

use std::fmt;
use std::ops::RangeBounds;
use std::path::Path;
use std::time::{Duration, SystemTime};

use bytes::Bytes;

use super::{inspect, refuse};
use crate::error::Result;
use crate::log::wal::examine;
use crate::node::envelope::{self, Envelope};
use crate::protocol::NEWEST;
use crate::types::preview::{Form, Preview};
use crate::types::{Entry, EntryKind, Index, Term};
use crate::vfs::Vfs;

/// The requested entries of a log, in order. Each is decoded when the iterator reaches it.
#[derive(Debug)]
pub struct Entries {
    held: std::ops::RangeInclusive<Index>,
    commit: Index,
    entries: std::vec::IntoIter<Entry>,
}

impl Entries {
    /// The indices that the log holds. Lower ones were compacted.
    pub fn held(&self) -> std::ops::RangeInclusive<Index> {
        self.held.clone()
    }
}

impl Iterator for Entries {
    type Item = LogEntry;

    fn next(&mut self) -> Option<LogEntry> {
        self.entries.next().map(|entry| LogEntry::decode(&entry, self.commit))
    }
}

/// An entry of a log. `Display` prints one line for it, and one for each command.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogEntry {
    /// Its index.
    pub index: Index,
    /// The term of the leader that appended it.
    pub term: Term,
    /// `commands`, `empty`, `membership`, `protocol`, `restore`, `time` or `unreadable`.
    pub kind: &'static str,
    /// The leader's timestamp, if the entry has one.
    pub time: Option<SystemTime>,
    /// Whether this directory records that the entry is committed. If not, it may still be.
    pub is_committed: bool,
    /// Its commands, including retries that the Store never receives.
    pub commands: Vec<LogCommand>,
}

/// A command in a [`LogEntry`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogCommand {
    /// Its position in the entry, from 1.
    pub position: usize,
    /// Its idempotency key.
    pub key: Option<Bytes>,
    /// The bytes given to `Mailbox::propose`.
    pub data: Bytes,
}

pub(super) fn read(vfs: &dyn Vfs, dir: &Path, range: impl RangeBounds<Index>) -> Result<Entries> {
    inspect::require_dir(vfs, dir)?;
    let _lock = examine::lock(vfs, dir)?;
    let Some(examined) = examine::examine(vfs, dir)? else {
        return Err(refuse(dir, "it holds no log; check the path"));
    };
    let mut log = examined.recovered;
    let held = log.compacted.index + 1..=log.last_position().index;
    log.entries.retain(|entry| range.contains(&entry.index));
    Ok(Entries { held, commit: log.hard_state.commit, entries: log.entries.into_iter() })
}

impl LogEntry {
    fn decode(entry: &Entry, commit: Index) -> Self {
        let envelope =
            (entry.kind == EntryKind::Normal).then(|| envelope::read(&entry.data, NEWEST));
        let (kind, millis, commands) = match envelope {
            None | Some(Ok(Envelope::Membership(_))) => ("membership", 0, Vec::new()),
            Some(Ok(Envelope::Empty)) => ("empty", 0, Vec::new()),
            Some(Ok(Envelope::Raise(_))) => ("protocol", 0, Vec::new()),
            Some(Ok(Envelope::Replace(_))) => ("restore", 0, Vec::new()),
            Some(Ok(Envelope::Time(millis))) => ("time", millis, Vec::new()),
            Some(Ok(Envelope::Commands(body, notes))) => ("commands", notes.time, commands(&body)),
            Some(Err(_)) => ("unreadable", 0, Vec::new()),
        };
        let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis));
        let (index, term, time) = (entry.index, entry.term, time.filter(|_| millis > 0));
        Self { index, term, kind, time, is_committed: index <= commit, commands }
    }

    /// The entry as a JSON object on one line. `docs/recovery.md` lists its fields.
    pub fn to_json(&self) -> String {
        let Self { index, term, kind, is_committed, .. } = self;
        let time = self.millis().map_or_else(|| "null".to_owned(), |millis| millis.to_string());
        let commands: Vec<_> = self.commands.iter().map(LogCommand::to_json).collect();
        let commands = commands.join(",");
        format!(
            r#"{{"index":{index},"term":{term},"kind":"{kind}","time_ms":{time},"committed":{is_committed},"commands":[{commands}]}}"#
        )
    }

    fn millis(&self) -> Option<u128> {
        Some(self.time?.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis())
    }
}

fn commands(body: &Bytes) -> Vec<LogCommand> {
    let command = |((key, data), position): ((Option<&[u8]>, &[u8]), usize)| LogCommand {
        position,
        key: key.map(|key| body.slice_ref(key)),
        data: body.slice_ref(data),
    };
    envelope::keyed_commands(body).zip(1..).map(command).collect()
}

impl LogCommand {
    fn to_json(&self) -> String {
        let tagged = |Preview { form, json }| match form {
            Form::Text => format!(r#"{{"text":{json}}}"#),
            Form::Json => format!(r#"{{"value":{json}}}"#),
            Form::Hex => format!(r#"{{"hex":{json}}}"#),
        };
        let key = self.key.as_ref().map(|key| tagged(Preview::of_key(key, usize::MAX)));
        let key = key.as_deref().unwrap_or("null");
        let data = tagged(Preview::of_command(&self.data, usize::MAX));
        let (position, size) = (self.position, self.data.len());
        format!(r#"{{"position":{position},"size":{size},"key":{key},"data":{data}}}"#)
    }
}

impl fmt::Display for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {}, term {}, {}", self.index, self.term, self.kind)?;
        if let Some(millis) = self.millis() {
            write!(f, ", Unix time {}.{:03}", millis / 1000, millis % 1000)?;
        }
        if !self.is_committed {
            f.write_str(", not known to be committed")?;
        }
        self.commands.iter().try_for_each(|command| write!(f, "\n  {command}"))
    }
}

impl fmt::Display for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command {}, {} bytes", self.position, self.data.len())?;
        if let Some(key) = &self.key {
            write!(f, ", key {}", Preview::of_key(key, usize::MAX))?;
        }
        write!(f, ": {}", Preview::of_command(&self.data, usize::MAX))
    }
}
