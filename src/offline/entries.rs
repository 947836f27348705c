//! Decodes the entries in the log of a data directory for an operator. It changes nothing.

use std::fmt;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;

use super::{inspect, refuse};
use crate::base::protocol::NEWEST;
use crate::consensus::node::envelope::{self, Envelope};
use crate::error::Result;
use crate::storage::log::wal::examine;
use crate::storage::log::wal::stream::Stream;
use crate::storage::vfs::{Vfs, VfsLock};
use crate::types::preview::{Form, Preview};
use crate::types::{Entry, EntryKind, Index, Term};

const NAME_A_GROUP: &str = "it is the data directory of a `Groups` node: name a group or `catalogue`, \
    with `raftctl entries --group` or offline::group_entries. `raftctl inspect` lists the groups";

/// The requested entries of a log, in order. It reads one segment file at a time, and ends after
/// an error. The directory stays locked until it is dropped.
#[derive(Debug)]
pub struct Entries {
    pub(super) stream: Stream,
    pub(super) _lock: Option<Box<dyn VfsLock>>,
}

impl Entries {
    /// The indices that the log holds. Lower ones were compacted.
    pub fn held(&self) -> RangeInclusive<Index> {
        self.stream.held.clone()
    }
}

impl Iterator for Entries {
    type Item = Result<LogEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.stream.next()?.map_err(Into::into);
        Some(entry.map(|entry| LogEntry::decode(&entry, self.stream.commit)))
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
    /// `commands`, `decision`, `empty`, `initial`, `membership`, `protocol`, `restore`, `time`,
    /// `wake` or `unreadable`.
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

pub(super) fn read(
    vfs: Arc<dyn Vfs>,
    dir: &Path,
    range: impl RangeBounds<Index>,
) -> Result<Entries> {
    inspect::require_dir(&*vfs, dir)?;
    if examine::is_shared(&*vfs, dir) {
        return Err(refuse(dir, NAME_A_GROUP));
    }
    let no_log = || refuse(dir, "it holds no log; check the path");
    if !examine::exists(&*vfs, dir)? {
        return Err(no_log());
    }

    let _lock = examine::lock(&*vfs, dir)?;
    let stream = Stream::open(vfs, dir, inclusive(range))?.ok_or_else(no_log)?;
    Ok(Entries { stream, _lock })
}

pub(super) fn inclusive(range: impl RangeBounds<Index>) -> RangeInclusive<Index> {
    // No entry has the index 0 or the highest one, so saturation changes no result.
    let first = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let last = match range.end_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_sub(1),
        Bound::Unbounded => Index::MAX,
    };
    first..=last
}

impl LogEntry {
    fn decode(entry: &Entry, commit: Index) -> Self {
        let envelope =
            (entry.kind == EntryKind::Normal).then(|| envelope::read(&entry.data, NEWEST));
        // An entry that is not normal is a configuration change of Raft. A time of 0 means none.
        let (kind, millis, commands) = match envelope {
            None | Some(Ok(Envelope::Membership(_))) => ("membership", 0, Vec::new()),
            Some(Ok(Envelope::Decision(_))) => ("decision", 0, Vec::new()),
            Some(Ok(Envelope::Empty)) => ("empty", 0, Vec::new()),
            Some(Ok(Envelope::Initial(_))) => ("initial", 0, Vec::new()),
            Some(Ok(Envelope::Raise(_))) => ("protocol", 0, Vec::new()),
            Some(Ok(Envelope::Replace(_))) => ("restore", 0, Vec::new()),
            Some(Ok(Envelope::Time(millis))) => ("time", millis, Vec::new()),
            Some(Ok(Envelope::Wake(millis))) => ("wake", millis, Vec::new()),
            Some(Ok(Envelope::Commands(body, notes))) => ("commands", notes.time, commands(&body)),
            Some(Err(_)) => ("unreadable", 0, Vec::new()),
        };

        let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis));
        Self {
            index: entry.index,
            term: entry.term,
            kind,
            time: time.filter(|_| millis > 0),
            is_committed: entry.index <= commit,
            commands,
        }
    }

    /// The entry as a JSON object on one line. `docs/recovery.md#print-the-log` lists its fields.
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
    let command = |((key, _, data), position): ((Option<&[u8]>, _, &[u8]), usize)| LogCommand {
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
        let position = self.position;
        let size = self.data.len();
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
