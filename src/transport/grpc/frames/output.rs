//! The bytes that wait to be sent. Large entries and large bundles of many groups are not copied
//! into them, but written from where they are.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::types::fields::{Part, Sink};

/// From this size on, a copy costs more than the two further writes that replace it.
const SHARED_FROM: usize = 64 << 10;
/// The buffer shrinks to this many bytes once it is sent.
const MAX_KEPT_BUFFER: usize = 2 << 20;

#[derive(Default)]
pub(super) struct Output {
    pub(super) buffer: Vec<u8>,
    /// How many bytes of `buffer` the socket has taken.
    written: usize,
    /// What is left of each large entry or bundle, and the place in `buffer` at which it belongs.
    shared: VecDeque<(usize, Bytes)>,
}

impl Output {
    /// False until [`Output::clear`], even if everything is written.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// The bytes that were added since `buffer` had this length.
    #[inline]
    pub(super) fn len_since(&self, start: usize) -> usize {
        let shared = self.shared.iter().filter(|(at, _)| *at > start);
        self.buffer.len() - start + shared.map(|(_, entry)| entry.len()).sum::<usize>()
    }

    /// The next piece to write. It is empty at the end.
    #[inline]
    pub(super) fn next(&self) -> &[u8] {
        match self.shared.front() {
            Some((at, entry)) if *at == self.written => entry,
            Some((at, _)) => &self.buffer[self.written..*at],
            None => &self.buffer[self.written..],
        }
    }

    /// The socket has taken so many bytes of that piece.
    #[inline]
    pub(super) fn advance(&mut self, count: usize) {
        match self.shared.front_mut().filter(|(at, _)| *at == self.written) {
            Some((_, entry)) if count < entry.len() => *entry = entry.slice(count..),
            Some(_) => drop(self.shared.pop_front()),
            None => self.written += count,
        }
    }

    /// Call it once everything is written.
    #[inline]
    pub(super) fn clear(&mut self) {
        self.written = 0;
        self.buffer.clear();
        self.buffer.shrink_to(MAX_KEPT_BUFFER);
    }
}

impl Sink for Output {
    #[inline]
    fn varint(&mut self, value: u64) {
        self.buffer.varint(value);
    }

    fn raw(&mut self, bytes: &[u8]) {
        self.buffer.raw(bytes);
    }

    fn shared(&mut self, field: u64, bytes: &Bytes) {
        if bytes.len() < SHARED_FROM {
            return self.buffer.bytes(field, bytes);
        }
        self.begin(field, bytes.len());
        self.shared.push_back((self.buffer.len(), bytes.clone()));
    }

    #[inline]
    fn part(&mut self, field: u64, part: &impl Part) {
        if part.is_short() {
            return self.buffer.part(field, part);
        }
        self.begin(field, part.length());
        part.write(self);
    }
}

#[test]
fn shared_entries_are_written_in_their_places_in_pieces_of_any_size() {
    struct Entry(Bytes);

    impl Part for Entry {
        fn write(&self, out: &mut impl Sink) {
            out.shared(4, &self.0);
        }

        fn is_short(&self) -> bool {
            self.0.len() < 1000
        }
    }

    let entry = |size: usize| Entry(vec![size as u8; size].into());
    let entries = [SHARED_FROM, 3, SHARED_FROM + 1, SHARED_FROM + 2, 2000].map(entry);
    let mut expected = Vec::new();
    entries.iter().for_each(|entry| expected.part(7, entry));

    for most in [1, 1000, usize::MAX] {
        let mut output = Output::default();
        entries.iter().for_each(|entry| output.part(7, entry));
        assert_eq!(output.len_since(0), expected.len());
        assert!(output.buffer.len() < SHARED_FROM, "a large entry was copied");
        let mut written = Vec::new();
        while let piece @ [_, ..] = output.next() {
            let count = piece.len().min(most);
            written.extend_from_slice(&piece[..count]);
            output.advance(count);
        }
        assert!(written == expected, "{most}");
    }
}
