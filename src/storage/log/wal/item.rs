//! Items: what a shared frame holds for one replica, and how they are encoded and decoded.
//!
//! Numbers are varints, because most items are one small entry. Decoding accepts any bytes and
//! allocates nothing: it returns ranges of the payload, which the index turns into addresses.
//!
//! A *shared frame* is a record in the log of many groups, and an *item* is one change of one
//! replica. A *carried* item is a copy of an older state or of older entries, which lets the log
//! free their segment. A *blob* is a length followed by bytes. `about` describes a replica, and the
//! log does not interpret it. `catalogue` is the log index of group 0 that has caused the item.
//! "Items" in `docs/internals/wal-format.md` describes the bytes.

use std::ops::Range;

use bytes::Bytes;

use crate::storage::log::shared::{Record, ReplicaId};
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::types::{Entry, EntryKind, HardState, Index, Position};

/// The id under which the items of group 0 are stored.
pub(super) const OWN: ReplicaId = ReplicaId { group: 0, raft_id: 0 };

/// The most bytes that an item of carried entries takes besides the entries.
///
/// That is the tag, and then group, raft id, first index and count.
pub(super) const MAX_RUN_HEADER: u64 = 1 + 4 * MAX_VARINT;
/// The most bytes that a carried state takes besides its three blobs.
///
/// Four single bytes: the tag, `is_dropping`, the flags and `installing`. Thirteen numbers: group
/// and raft id, the last index, two for the compaction point, three for the hard state, two for the
/// snapshot, and the lengths of the blobs (`about`, membership record and snapshot file).
pub(super) const MAX_STATE_HEADER: u64 = 4 + 13 * MAX_VARINT;
/// The most bytes that an entry takes besides its data and context.
pub(super) const MAX_ENTRY_HEADER: u64 = 1 + 3 * MAX_VARINT;
/// The most bytes that a `u64` takes as a varint.
const MAX_VARINT: u64 = 10;

// The tag in the first byte of an item.
const CREATE: u8 = 1;
const APPEND: u8 = 2;
const COMPACT: u8 = 3;
const DROPPING: u8 = 4;
const DROPPED: u8 = 5;
const CARRIED_STATE: u8 = 6;
const CARRIED_ENTRIES: u8 = 7;

// The flags of a change: which of its optional parts follow.
const HAS_RESET: u8 = 1;
const HAS_HARD_STATE: u8 = 2;
const HAS_SNAPSHOT: u8 = 4;
const HAS_MEMBERSHIP: u8 = 8;
const HAS_ENTRIES: u8 = 16;
const HAS_FILE: u8 = 32;
/// The flag beside the kind of an entry.
const HAS_CONTEXT: u8 = 4;

/// A decoded item.
#[derive(Debug)]
pub(super) enum Item {
    Create {
        catalogue: Index,
        about: Range<usize>,
        change: Change,
    },
    Append(Change),
    Compact(Position),
    Dropping {
        catalogue: Index,
    },
    Dropped,
    /// Everything about a replica but its entries. `change.reset` is the compaction point.
    CarriedState {
        about: Range<usize>,
        is_dropping: bool,
        last: Index,
        change: Change,
    },
    CarriedEntries(Run),
}

/// A decoded batch.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) reset: Option<Position>,
    pub(super) hard_state: Option<HardState>,
    pub(super) snapshot: Option<SnapshotRecord>,
    pub(super) membership: Option<Range<usize>>,
    pub(super) file: Option<Range<usize>>,
    pub(super) entries: Option<Run>,
}

/// Contiguous entries, at least one. The first index is not 0, and the last does not overflow.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) first: Index,
    pub(super) count: usize,
    /// The offset of the first entry in the payload.
    start: usize,
}

impl Run {
    /// The bytes of each entry within the payload from which this was decoded.
    pub(super) fn pieces(&self, payload: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let mut cursor = Cursor { bytes: payload, at: self.start };
        (0..self.count).map_while(move |_| {
            let start = cursor.at;
            cursor.entry().map(|_| start..cursor.at)
        })
    }
}

/// A batch that will be encoded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parts<'a> {
    pub(super) reset: Option<Position>,
    pub(super) hard_state: Option<HardState>,
    pub(super) snapshot: Option<SnapshotRecord>,
    pub(super) membership: Option<&'a [u8]>,
    pub(super) file: Option<&'a [u8]>,
    pub(super) entries: &'a [Entry],
}

impl<'a> Parts<'a> {
    fn of(batch: &'a LogBatch, file: Option<&'a [u8]>) -> Self {
        let LogBatch { reset, hard_state, snapshot, ref membership, ref entries } = *batch;
        Self { reset, hard_state, snapshot, membership: membership.as_deref(), file, entries }
    }
}

/// Appends each number as a varint: 7 bits in each byte, lowest first.
fn put_numbers<const N: usize>(buf: &mut Vec<u8>, numbers: [u64; N]) {
    for mut number in numbers {
        while number >= 0x80 {
            buf.push(number as u8 | 0x80);
            number >>= 7;
        }
        buf.push(number as u8);
    }
}

fn put_head(buf: &mut Vec<u8>, tag: u8, replica: ReplicaId) {
    buf.push(tag);
    put_numbers(buf, [replica.group, replica.raft_id]);
}

fn put_blob(buf: &mut Vec<u8>, blob: &[u8]) {
    put_numbers(buf, [blob.len() as u64]);
    buf.extend_from_slice(blob);
}

fn put_parts(buf: &mut Vec<u8>, parts: Parts<'_>) {
    let flag = |set: bool, bit: u8| if set { bit } else { 0 };
    buf.push(
        flag(parts.reset.is_some(), HAS_RESET)
            | flag(parts.hard_state.is_some(), HAS_HARD_STATE)
            | flag(parts.snapshot.is_some(), HAS_SNAPSHOT)
            | flag(parts.membership.is_some(), HAS_MEMBERSHIP)
            | flag(!parts.entries.is_empty(), HAS_ENTRIES)
            | flag(parts.file.is_some(), HAS_FILE),
    );

    if let Some(Position { index, term }) = parts.reset {
        put_numbers(buf, [index, term]);
    }
    if let Some(HardState { term, vote, commit }) = parts.hard_state {
        put_numbers(buf, [term, vote, commit]);
    }
    if let Some(SnapshotRecord { position, installing }) = parts.snapshot {
        put_numbers(buf, [position.index, position.term, installing.into()]);
    }
    parts.membership.into_iter().chain(parts.file).for_each(|blob| put_blob(buf, blob));

    if let Some(first) = parts.entries.first() {
        put_numbers(buf, [first.index, parts.entries.len() as u64]);
    }
    for entry in parts.entries {
        let kind = match entry.kind {
            EntryKind::Normal => 0,
            EntryKind::ConfChange => 1,
            EntryKind::ConfChangeV2 => 2,
        };
        buf.push(kind | flag(!entry.context.is_empty(), HAS_CONTEXT));
        put_numbers(buf, [entry.term]);
        put_blob(buf, &entry.data);
        if !entry.context.is_empty() {
            put_blob(buf, &entry.context);
        }
    }
}

pub(super) fn put_append(buf: &mut Vec<u8>, id: ReplicaId, batch: &LogBatch, file: Option<&[u8]>) {
    put_head(buf, APPEND, id);
    put_parts(buf, Parts::of(batch, file));
}

pub(super) fn put_record(buf: &mut Vec<u8>, record: &Record) {
    match record {
        Record::Create { replica, catalogue, about, first } => {
            put_head(buf, CREATE, *replica);
            put_numbers(buf, [*catalogue]);
            put_blob(buf, about);
            put_parts(buf, Parts::of(first, None));
        }
        Record::Append { replica, batch, file } => {
            put_append(buf, *replica, batch, file.as_deref())
        }
        Record::Compact { replica, through } => {
            put_head(buf, COMPACT, *replica);
            put_numbers(buf, [through.index, through.term]);
        }
        Record::Dropping { replica, catalogue } => {
            put_head(buf, DROPPING, *replica);
            put_numbers(buf, [*catalogue]);
        }
        Record::Dropped { replica } => put_head(buf, DROPPED, *replica),
    }
}

pub(super) fn put_carried_state(
    buf: &mut Vec<u8>,
    replica: ReplicaId,
    about: &[u8],
    is_dropping: bool,
    last: Index,
    parts: Parts<'_>,
) {
    put_head(buf, CARRIED_STATE, replica);
    put_blob(buf, about);
    put_numbers(buf, [is_dropping.into(), last]);
    put_parts(buf, parts);
}

/// Writes `count` entries that are already encoded.
pub(super) fn put_carried_entries(
    buf: &mut Vec<u8>,
    replica: ReplicaId,
    (first, count): (Index, usize),
    encoded: &[u8],
) {
    put_head(buf, CARRIED_ENTRIES, replica);
    put_numbers(buf, [first, count as u64]);
    buf.extend_from_slice(encoded);
}

/// Decodes encoded entries that follow the index `above`. Their data stay slices of `encoded`.
pub(super) fn entries(encoded: &Bytes, above: Index, count: usize) -> Option<Vec<Entry>> {
    let mut cursor = Cursor::new(encoded);
    let mut entries = Vec::with_capacity(count);
    while !cursor.is_done() {
        let (kind, term, data, context) = cursor.entry()?;
        let index = above.checked_add(entries.len() as u64 + 1)?;
        let data = encoded.slice(data);
        let context = encoded.slice(context);
        entries.push(Entry { term, index, kind, data, context });
    }
    Some(entries)
}

/// Reads the items of a payload.
#[derive(Debug)]
pub(super) struct Cursor<'a> {
    bytes: &'a [u8],
    pub(super) at: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    pub(super) fn is_done(&self) -> bool {
        self.at >= self.bytes.len()
    }

    /// The next item. None if it is malformed.
    pub(super) fn item(&mut self) -> Option<(ReplicaId, Item)> {
        let tag = self.u8()?;
        let replica = ReplicaId { group: self.number()?, raft_id: self.number()? };
        // The fields are in the order of the format.
        let item = match tag {
            CREATE => Item::Create {
                catalogue: self.number()?,
                about: self.blob()?,
                change: self.change()?,
            },
            APPEND => Item::Append(self.change()?),
            COMPACT => Item::Compact(self.position()?),
            DROPPING => Item::Dropping { catalogue: self.number()? },
            DROPPED => Item::Dropped,
            CARRIED_STATE => Item::CarriedState {
                about: self.blob()?,
                is_dropping: self.bool()?,
                last: self.number()?,
                change: self.change().filter(|change| change.entries.is_none())?,
            },
            CARRIED_ENTRIES => Item::CarriedEntries(self.run()?),
            _ => return None,
        };
        Some((replica, item))
    }

    fn u8(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    fn bool(&mut self) -> Option<bool> {
        self.u8().filter(|byte| *byte <= 1).map(|byte| byte == 1)
    }

    /// Reads a varint. None if it does not fit into 64 bits.
    fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        let mut shift = 0;
        loop {
            let byte = self.u8()?;
            // Nine bytes hold 63 bits, so the tenth has room for only one.
            if shift == 63 && byte > 1 {
                return None;
            }
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }

    fn blob(&mut self) -> Option<Range<usize>> {
        let length = usize::try_from(u32::try_from(self.number()?).ok()?).ok()?;
        let end = self.at.checked_add(length).filter(|end| *end <= self.bytes.len())?;
        let start = self.at;
        self.at = end;
        Some(start..end)
    }

    /// Reads a field that exists only if its `flag` is not 0. Returns `Some(None)` if the field is
    /// absent, and `None` if it is malformed.
    fn optional<T>(&mut self, flag: u8, read: fn(&mut Self) -> Option<T>) -> Option<Option<T>> {
        if flag == 0 { Some(None) } else { read(self).map(Some) }
    }

    fn position(&mut self) -> Option<Position> {
        Some(Position { index: self.number()?, term: self.number()? })
    }

    fn hard_state(&mut self) -> Option<HardState> {
        Some(HardState { term: self.number()?, vote: self.number()?, commit: self.number()? })
    }

    fn snapshot(&mut self) -> Option<SnapshotRecord> {
        Some(SnapshotRecord { position: self.position()?, installing: self.bool()? })
    }

    /// The kind, term, data and context of an entry.
    fn entry(&mut self) -> Option<(EntryKind, u64, Range<usize>, Range<usize>)> {
        let start = self.at;
        let flags = self.u8()?;
        let kinds = [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2];
        let kind = *kinds.get(usize::from(flags & !HAS_CONTEXT))?;
        let term = self.number()?;
        let data = self.blob()?;
        let context = self.optional(flags & HAS_CONTEXT, Self::blob)?.unwrap_or_default();

        // A slot of the index stores the length of an entry in 32 bits.
        u32::try_from(self.at - start).ok()?;
        Some((kind, term, data, context))
    }

    fn run(&mut self) -> Option<Run> {
        let first = self.number()?;
        let count = self.number().filter(|count| *count > 0)?;
        // The first index must not be 0, and the last must not overflow.
        first.checked_sub(1)?.checked_add(count)?;

        let run = Run { first, count: usize::try_from(count).ok()?, start: self.at };
        for _ in 0..count {
            self.entry()?;
        }
        Some(run)
    }

    fn change(&mut self) -> Option<Change> {
        // `HAS_FILE` is the highest flag, so this refuses unknown ones.
        let flags = self.u8().filter(|flags| *flags < HAS_FILE * 2)?;
        Some(Change {
            reset: self.optional(flags & HAS_RESET, Self::position)?,
            hard_state: self.optional(flags & HAS_HARD_STATE, Self::hard_state)?,
            snapshot: self.optional(flags & HAS_SNAPSHOT, Self::snapshot)?,
            membership: self.optional(flags & HAS_MEMBERSHIP, Self::blob)?,
            file: self.optional(flags & HAS_FILE, Self::blob)?,
            entries: self.optional(flags & HAS_ENTRIES, Self::run)?,
        })
    }
}
