//! Consecutive changes of one entry, as the buffer holds them: in one piece of memory, so that a
//! node which keeps its changes allocates nothing for each command.
//!
//! A *change* is an applied command, or a *wake*: the call of a typed state at its deadline. `Feed`
//! builds the blocks, and its subscribers copy changes out of them. The *number* of a change is its
//! place in the block, from 0. A *position* is a `Cursor`.

use super::{Change, Record};
use crate::store::Context;
use crate::store::cursor::Cursor;

/// What a change counts as besides its bytes.
const OVERHEAD: usize = 192;
/// A block ends with the change that brings it to this many bytes.
const BLOCK_BYTES: usize = 32 << 10;

/// A change that borrows from its batch.
pub(super) struct Borrowed<'a> {
    pub(super) context: &'a Context,
    /// None for a wake.
    pub(super) command: Option<&'a [u8]>,
    pub(super) key: Option<&'a [u8]>,
    pub(super) answer: Result<&'a [u8], &'a str>,
}

impl Borrowed<'_> {
    /// The command, the key and the answer, in the order in which a block stores them.
    fn parts(&self) -> [&[u8]; 3] {
        let answer = self.answer.unwrap_or_else(str::as_bytes);
        [self.command.unwrap_or_default(), self.key.unwrap_or_default(), answer]
    }
}

#[derive(Debug)]
pub(super) struct Block {
    /// The position after its last change.
    pub(super) end: Cursor,
    /// The context of its last change. The others differ only in their offset.
    context: Context,
    items: Vec<Item>,
    bytes: Vec<u8>,
}

#[derive(Debug)]
struct Item {
    /// The offset in the token of the change.
    offset: u32,
    /// Where its command, its key and its answer end in the bytes. A real key is never empty, so an
    /// empty range means that there is no key.
    ends: [usize; 3],
    is_wake: bool,
    is_rejected: bool,
}

impl Block {
    /// Takes a block from the front of the changes of one entry. None if there are none.
    pub(super) fn take(entry: &mut &[Borrowed<'_>]) -> Option<Self> {
        let mut count = 0;
        let mut size = 0;
        while let Some(change) = entry.get(count).filter(|_| size < BLOCK_BYTES) {
            size += change.parts().iter().map(|part| part.len()).sum::<usize>();
            count += 1;
        }
        let changes = entry.split_off(..count)?;

        let mut bytes = Vec::with_capacity(size);
        let item = |change: &Borrowed<'_>| Item {
            offset: change.context.offset,
            ends: change.parts().map(|part| {
                bytes.extend_from_slice(part);
                bytes.len()
            }),
            is_wake: change.command.is_none(),
            is_rejected: change.answer.is_err(),
        };
        let context = *changes.last()?.context;
        let items = changes.iter().map(item).collect();

        let last = Cursor::after(context.token());
        let end = if entry.is_empty() { last.end_of_entry() } else { last };
        Some(Self { end, context, items, bytes })
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len() + self.items.len() * OVERHEAD
    }

    /// How many changes of the block lie before `position`, which must be below the end of the
    /// block. That is also the number of the next change. The last change never counts, because its
    /// position is `end`, which can be above its token.
    pub(super) fn count_before(&self, position: Cursor) -> usize {
        let is_before = |item: &Item| Cursor::after(self.context_of(item).token()) <= position;
        self.items.partition_point(is_before).min(self.items.len() - 1)
    }

    fn context_of(&self, item: &Item) -> Context {
        Context { offset: item.offset, ..self.context }
    }

    /// The position after the change with this number.
    pub(super) fn position(&self, at: usize) -> Cursor {
        let item = self.items.get(at).filter(|_| at + 1 < self.items.len());
        item.map_or(self.end, |item| Cursor::after(self.context_of(item).token()))
    }

    /// Copies the change with this number out of the block. None beyond the end.
    pub(super) fn record(&self, at: usize) -> Option<Record> {
        let item = self.items.get(at)?;
        let &Item { ends: [command_end, key_end, answer_end], is_wake, .. } = item;
        // The command begins where the answer of the previous change ends.
        let begin = at.checked_sub(1).map_or(0, |previous| self.items[previous].ends[2]);
        let answer = &self.bytes[key_end..answer_end];

        let change = Change {
            command: self.bytes[begin..command_end].to_vec(),
            key: (key_end > command_end).then(|| self.bytes[command_end..key_end].to_vec()),
            answer: if item.is_rejected {
                Err(String::from_utf8_lossy(answer).into_owned())
            } else {
                Ok(answer.to_vec())
            },
            context: self.context_of(item),
        };
        Some(Record { change, is_wake, position: self.position(at) })
    }
}

#[cfg(feature = "groups")]
impl Record {
    pub(crate) fn size(&self) -> usize {
        let Change { command, answer, key, .. } = &self.change;
        let answer = answer.as_ref().map_or_else(String::len, Vec::len);
        command.len() + answer + key.as_ref().map_or(0, Vec::len) + OVERHEAD
    }
}
