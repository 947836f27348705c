//! The digest of each single entry, which locates a change inside a span.
//!
//! The record is rewritten every second, so it holds only the newest digests. The driver appends the
//! others to a file. Invariant: digests count only if they add up to their span, so a lost or
//! damaged file never causes, hides or misplaces a report.

use crate::base::internal::{EntryDigest, ReplySpan};
use crate::base::sort::Sort;
use crate::types::Index;
use crate::types::digest::ReplyDigest;

/// Fewer digests than this stay in the record, so a quiet replica needs no file.
const SAVE_AT: usize = 32;
/// The record holds at most this many, the newest ones.
const MAX_RECORDED: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Entries {
    /// Those of earlier runs and those of their replay, in the order of the log.
    given: Vec<EntryDigest>,
    pub(super) replayed: Vec<EntryDigest>,
    /// Those that the file lacks.
    pub(super) unsaved: Vec<EntryDigest>,
}

impl Entries {
    pub(super) fn recorded(unsaved: Vec<EntryDigest>) -> Self {
        Self { unsaved, ..Self::default() }
    }

    /// Takes the digests from the file. Of two for one entry, the later one counts.
    pub(super) fn load(&mut self, saved: &[EntryDigest]) {
        self.given = saved.iter().chain(&self.unsaved).rev().copied().collect();
        self.given.order_by_key(|entry| entry.index);
        self.given.dedup_by_key(|entry| entry.index);
    }

    /// The replayed digests take the place of the given ones.
    pub(super) fn accept(&mut self) {
        let given = std::mem::take(&mut self.given);
        let replayed = std::mem::take(&mut self.replayed).into_iter();
        self.unsaved.extend(replayed.filter(|e| within(&given, e.index, e.index) != [*e]));
    }

    /// The digests for the file, if there are enough. A node that stops may drop jobs, so it
    /// prefers the record.
    pub(super) fn take_unsaved(&mut self, is_stopping: bool) -> Option<Vec<EntryDigest>> {
        let least = if is_stopping { MAX_RECORDED } else { SAVE_AT };
        (self.unsaved.len() >= least).then(|| std::mem::take(&mut self.unsaved))
    }

    pub(super) fn for_record(&self) -> Vec<EntryDigest> {
        self.unsaved[self.unsaved.len().saturating_sub(MAX_RECORDED)..].to_vec()
    }

    /// The part of a given span above `floor`.
    pub(super) fn above(&self, span: ReplySpan, floor: Index) -> Option<ReplySpan> {
        sum(span, within(self.of(span)?, floor + 1, span.last))
    }

    /// The first entry of a given span that the program of `blank` has replayed to other replies.
    pub(super) fn first_changed(&self, span: ReplySpan, blank: ReplySpan) -> Option<Index> {
        let given = self.of(span)?;
        let replayed = within(&self.replayed, span.first, span.last);
        let pairs = given.iter().zip(replayed);
        let same = pairs.take_while(|(a, b)| single(span, a).matches(single(blank, b))).count();
        given.get(same).into_iter().chain(replayed.get(same)).map(|entry| entry.index).min()
    }

    fn of(&self, span: ReplySpan) -> Option<&[EntryDigest]> {
        let entries = within(&self.given, span.first, span.last);
        (sum(span, entries) == Some(span)).then_some(entries)
    }
}

fn within(entries: &[EntryDigest], first: Index, last: Index) -> &[EntryDigest] {
    let rest = &entries[entries.partition_point(|entry| entry.index < first)..];
    &rest[..rest.partition_point(|entry| entry.index <= last)]
}

fn single(program: ReplySpan, entry: &EntryDigest) -> ReplySpan {
    program.for_entry(entry.index, ReplyDigest::from_bits(entry.digest))
}

fn sum(program: ReplySpan, entries: &[EntryDigest]) -> Option<ReplySpan> {
    let (first, later) = entries.split_first()?;
    let mut span = single(program, first);
    later.iter().for_each(|entry| span.absorb(single(program, entry)));
    Some(span)
}
