//! Records: the contents of frames, and how they are encoded and decoded.
//!
//! Decoding accepts any bytes. Malformed ones return None, and never cause an allocation that is
//! larger than the input.
//!
//! A *frame* wraps one record in a header with checksums (see `frame`). The type `Frame` is a
//! record that the writer is about to encode, and borrows its data. `Record` is one that was read.
//! "Payloads" in `docs/internals/wal-format.md` describes the bytes.

use bytes::{Buf, Bytes};

use super::contract;

use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::types::{Entry, EntryKind, HardState, Index, Position, Term};

/// Everything that the log stores besides its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) hard_state: HardState,
    pub(super) compacted: Position,
    /// The index of the last entry, or that of `compacted` if there are no entries.
    pub(super) last: Index,
    pub(super) snapshot: Option<SnapshotRecord>,
    pub(super) membership: Option<Bytes>,
    /// In the log of many groups: the highest index of the catalogue that a record has named.
    pub(super) catalogue: Option<Index>,
}

impl State {
    /// Replaces each record for which a new one is given.
    pub(super) fn adopt(
        &mut self,
        hard_state: Option<HardState>,
        membership: Option<Bytes>,
        snapshot: Option<SnapshotRecord>,
    ) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        self.membership = membership.or_else(|| self.membership.take());
        self.snapshot = snapshot.or(self.snapshot);
    }

    /// The state after these batches are appended. Refuses batches that break the contract of the
    /// log.
    pub(super) fn after(&self, batches: &[LogBatch]) -> Result<Self, StorageError> {
        let mut state = self.clone();
        for batch in batches {
            (state.compacted, state.last) = batch.check((state.compacted, state.last))?;
            if batch.entries.iter().any(|e| e.data.len().max(e.context.len()) > u32::MAX as usize) {
                return Err(contract("an entry is larger than 4 GiB"));
            }
            state.adopt(batch.hard_state, batch.membership.clone(), batch.snapshot);
        }
        Ok(state)
    }
}

/// A compaction: the last entry that it drops, and the oldest segment that is still needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Compaction {
    pub(super) through: Position,
    /// A generation, which is the sequence number of a segment.
    pub(super) oldest: u64,
}

impl Compaction {
    /// A record with which to compute the space that any compaction needs.
    pub(super) const LARGEST: Self =
        Self { through: Position { index: u64::MAX, term: u64::MAX }, oldest: u64::MAX };
}

/// The kind of record in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    /// Everything except the entries. The first frame of each segment is of this kind.
    State = 1,
    Batch = 2,
    Compact = 3,
    Seal = 4,
    /// Items of many replicas.
    Shared = 5,
}

impl Kind {
    pub(super) fn from_u8(byte: u8) -> Option<Self> {
        [Self::State, Self::Batch, Self::Compact, Self::Seal, Self::Shared]
            .into_iter()
            .find(|k| *k as u8 == byte)
    }
}

/// A decoded frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    State(State),
    Batch(LogBatch),
    Compact(Compaction),
    /// A marker that proves that the write before it was synced. `clean` is set if it ends a log
    /// that was closed. Otherwise it follows a write that changed the term or the vote.
    Seal {
        clean: bool,
    },
    /// The items of many replicas, which the index of a shared log decodes.
    Shared(Bytes),
}

/// A frame that will be written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Frame<'a> {
    State(&'a State),
    Batch(&'a LogBatch),
    Compact(Compaction),
    Seal { clean: bool },
    Shared(&'a [u8]),
}

// The flags in the first byte of a state or a batch: which of its optional parts follow.
const HAS_RESET: u8 = 1;
const HAS_HARD_STATE: u8 = 2;
const HAS_SNAPSHOT: u8 = 4;
const HAS_MEMBERSHIP: u8 = 8;
const HAS_ENTRIES: u8 = 16;
const HAS_CATALOGUE: u8 = 32;
/// The size of an entry without its data and context, in bytes.
///
/// That is the term, the kind, and the lengths of data and context.
const ENTRY_OVERHEAD: usize = 8 + 1 + 4 + 4;

/// The encoded size of a position: index and term.
const POSITION_SIZE: usize = 8 + 8;
/// The encoded size of a hard state: term, vote and commit index.
const HARD_STATE_SIZE: usize = 8 + 8 + 8;

/// The number of bytes that [`put_records`] writes.
fn records_size(snapshot: Option<SnapshotRecord>, membership: &Option<Bytes>) -> usize {
    snapshot.map_or(0, |_| POSITION_SIZE + 1) + membership.as_ref().map_or(0, |b| 8 + b.len())
}

impl Frame<'_> {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::State(_) => Kind::State,
            Self::Batch(_) => Kind::Batch,
            Self::Compact(_) => Kind::Compact,
            Self::Seal { .. } => Kind::Seal,
            Self::Shared(_) => Kind::Shared,
        }
    }

    pub(super) fn payload_size(&self) -> usize {
        match self {
            Self::State(s) => {
                let records = records_size(s.snapshot, &s.membership);
                let catalogue = s.catalogue.map_or(0, |_| 8);
                // One byte holds the flags, and eight hold the last index.
                1 + HARD_STATE_SIZE + POSITION_SIZE + 8 + records + catalogue
            }
            Self::Batch(b) => {
                let reset = b.reset.map_or(0, |_| POSITION_SIZE);
                let hard_state = b.hard_state.map_or(0, |_| HARD_STATE_SIZE);
                let records = records_size(b.snapshot, &b.membership);
                // The first index and the number of entries precede the entries.
                let entries_header = if b.entries.is_empty() { 0 } else { 8 + 8 };
                let entries: usize =
                    b.entries.iter().map(|e| ENTRY_OVERHEAD + e.data.len() + e.context.len()).sum();
                1 + reset + hard_state + records + entries_header + entries
            }
            Self::Compact(_) => POSITION_SIZE + 8,
            Self::Seal { .. } => 1,
            Self::Shared(items) => items.len(),
        }
    }

    pub(super) fn put(&self, buf: &mut Vec<u8>) {
        match self {
            Self::State(s) => put_state(buf, s),
            Self::Batch(b) => put_batch(buf, b),
            Self::Compact(c) => {
                put_position(buf, c.through);
                buf.extend(c.oldest.to_le_bytes());
            }
            Self::Seal { clean } => buf.push(u8::from(*clean)),
            Self::Shared(items) => buf.extend_from_slice(items),
        }
    }
}

fn put_position(buf: &mut Vec<u8>, p: Position) {
    buf.extend(p.index.to_le_bytes());
    buf.extend(p.term.to_le_bytes());
}

fn put_hard_state(buf: &mut Vec<u8>, h: HardState) {
    buf.extend(h.term.to_le_bytes());
    buf.extend(h.vote.to_le_bytes());
    buf.extend(h.commit.to_le_bytes());
}

/// Writes the snapshot record and the membership record, which a state and a batch both have.
fn put_records(buf: &mut Vec<u8>, snapshot: Option<SnapshotRecord>, membership: &Option<Bytes>) {
    if let Some(snapshot) = snapshot {
        put_position(buf, snapshot.position);
        buf.push(u8::from(snapshot.installing));
    }
    if let Some(membership) = membership {
        buf.extend((membership.len() as u64).to_le_bytes());
        buf.extend_from_slice(membership);
    }
}

fn flag(set: bool, bit: u8) -> u8 {
    if set { bit } else { 0 }
}

fn put_state(buf: &mut Vec<u8>, s: &State) {
    buf.push(
        flag(s.snapshot.is_some(), HAS_SNAPSHOT)
            | flag(s.membership.is_some(), HAS_MEMBERSHIP)
            | flag(s.catalogue.is_some(), HAS_CATALOGUE),
    );

    let vote = if zoo::has(Bug::StateWithoutVote) { 0 } else { s.hard_state.vote };
    put_hard_state(buf, HardState { vote, ..s.hard_state });
    put_position(buf, s.compacted);
    buf.extend(s.last.to_le_bytes());
    put_records(buf, s.snapshot, &s.membership);
    buf.extend(s.catalogue.into_iter().flat_map(u64::to_le_bytes));
}

fn put_batch(buf: &mut Vec<u8>, b: &LogBatch) {
    buf.push(
        flag(b.reset.is_some(), HAS_RESET)
            | flag(b.hard_state.is_some(), HAS_HARD_STATE)
            | flag(b.snapshot.is_some(), HAS_SNAPSHOT)
            | flag(b.membership.is_some(), HAS_MEMBERSHIP)
            | flag(!b.entries.is_empty(), HAS_ENTRIES),
    );

    if let Some(reset) = b.reset {
        put_position(buf, reset);
    }
    if let Some(hard_state) = b.hard_state {
        put_hard_state(buf, hard_state);
    }
    put_records(buf, b.snapshot, &b.membership);

    if let Some(first) = b.entries.first() {
        buf.extend(first.index.to_le_bytes());
        buf.extend((b.entries.len() as u64).to_le_bytes());
    }
    for e in &b.entries {
        let kind = match e.kind {
            EntryKind::Normal => 0u8,
            EntryKind::ConfChange => 1,
            EntryKind::ConfChangeV2 => 2,
        };
        let mut head = [0u8; ENTRY_OVERHEAD];
        head[..8].copy_from_slice(&e.term.to_le_bytes());
        head[8] = kind;
        head[9..13].copy_from_slice(&(e.data.len() as u32).to_le_bytes());
        head[13..].copy_from_slice(&(e.context.len() as u32).to_le_bytes());
        buf.extend_from_slice(&head);
        buf.extend_from_slice(&e.data);
        buf.extend_from_slice(&e.context);
    }
}

/// Consumes a payload. Each method returns None if the bytes are malformed or end too early.
struct Reader {
    bytes: Bytes,
}

impl Reader {
    fn take(&mut self, n: usize) -> Option<Bytes> {
        (n <= self.bytes.len()).then(|| self.bytes.split_to(n))
    }

    fn u8(&mut self) -> Option<u8> {
        self.bytes.try_get_u8().ok()
    }

    fn u32(&mut self) -> Option<u32> {
        self.bytes.try_get_u32_le().ok()
    }

    fn u64(&mut self) -> Option<u64> {
        self.bytes.try_get_u64_le().ok()
    }

    fn bool(&mut self) -> Option<bool> {
        self.u8().filter(|byte| *byte <= 1).map(|byte| byte == 1)
    }

    /// Reads a field that exists only if its `flag` is not 0. Returns `Some(None)` if the field is
    /// absent, and `None` if it is malformed.
    fn optional<T>(&mut self, flag: u8, read: fn(&mut Self) -> Option<T>) -> Option<Option<T>> {
        if flag == 0 { Some(None) } else { read(self).map(Some) }
    }

    fn position(&mut self) -> Option<Position> {
        Some(Position { index: self.u64()?, term: self.u64()? })
    }

    fn hard_state(&mut self) -> Option<HardState> {
        Some(HardState { term: self.u64()?, vote: self.u64()?, commit: self.u64()? })
    }

    fn snapshot(&mut self) -> Option<SnapshotRecord> {
        Some(SnapshotRecord { position: self.position()?, installing: self.bool()? })
    }

    fn blob(&mut self) -> Option<Bytes> {
        let length = usize::try_from(self.u64()?).ok()?;
        // The record lives much longer than its segment is in memory, so it gets a copy of its
        // bytes.
        self.take(length).map(|b| Bytes::copy_from_slice(&b))
    }

    fn entry(&mut self, index: Index) -> Option<Entry> {
        let term: Term = self.u64()?;
        let kinds = [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2];
        let kind = *kinds.get(usize::from(self.u8()?))?;
        let data_len = self.u32()? as usize;
        let context_len = self.u32()? as usize;
        let data = self.take(data_len)?;
        let context = self.take(context_len)?;
        Some(Entry { term, index, kind, data, context })
    }

    fn entries(&mut self) -> Option<Vec<Entry>> {
        let first = self.u64()?;
        let count = usize::try_from(self.u64()?).ok()?;
        if count == 0 || count > self.bytes.len() / ENTRY_OVERHEAD {
            return None;
        }
        // The indices of the entries must not overflow.
        first.checked_add(count as u64)?;

        // A segment may have 100,000 batches of one entry, and `collect` would reserve space for
        // four entries in each batch.
        let mut entries = Vec::with_capacity(count.min(4));
        for index in first..first + count as u64 {
            entries.push(self.entry(index)?);
        }
        Some(entries)
    }

    fn batch(&mut self) -> Option<LogBatch> {
        // `HAS_ENTRIES` is the highest flag of a batch, so this refuses unknown ones.
        let flags = self.u8().filter(|flags| *flags < HAS_ENTRIES * 2)?;
        // The fields are in the order of the format.
        Some(LogBatch {
            reset: self.optional(flags & HAS_RESET, Self::position)?,
            hard_state: self.optional(flags & HAS_HARD_STATE, Self::hard_state)?,
            snapshot: self.optional(flags & HAS_SNAPSHOT, Self::snapshot)?,
            membership: self.optional(flags & HAS_MEMBERSHIP, Self::blob)?,
            entries: self.optional(flags & HAS_ENTRIES, Self::entries)?.unwrap_or_default(),
        })
    }

    fn state(&mut self) -> Option<State> {
        let flags = self
            .u8()
            .filter(|flags| flags & !(HAS_SNAPSHOT | HAS_MEMBERSHIP | HAS_CATALOGUE) == 0)?;
        Some(State {
            hard_state: self.hard_state()?,
            compacted: self.position()?,
            last: self.u64()?,
            snapshot: self.optional(flags & HAS_SNAPSHOT, Self::snapshot)?,
            membership: self.optional(flags & HAS_MEMBERSHIP, Self::blob)?,
            catalogue: self.optional(flags & HAS_CATALOGUE, Self::u64)?,
        })
    }

    fn record(&mut self, kind: Kind) -> Option<Record> {
        Some(match kind {
            Kind::State => Record::State(self.state()?),
            Kind::Batch => Record::Batch(self.batch()?),
            Kind::Compact => {
                let through = self.position()?;
                Record::Compact(Compaction { through, oldest: self.u64()? })
            }
            Kind::Seal => Record::Seal { clean: self.bool()? },
            Kind::Shared => Record::Shared(self.take(self.bytes.len())?),
        })
    }
}

/// Decodes a payload. None if it is malformed. The data of entries stays a slice of the payload.
pub(super) fn decode(kind: Kind, payload: Bytes) -> Option<Record> {
    let mut reader = Reader { bytes: payload };
    let record = reader.record(kind)?;
    reader.bytes.is_empty().then_some(record)
}

#[cfg(test)]
mod tests;
