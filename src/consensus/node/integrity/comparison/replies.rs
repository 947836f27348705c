//! The leader's side of comparing replies: finds the first entry at which a member's replies differ
//! from its own, then asks every member about that entry.
//!
//! The leader's replies may be the wrong ones. So a mismatch with one member decides nothing; only
//! the digests of all members for one entry do.
//!
//! The leader has a `Cursor` for each member, and at most one `Poll`:
//! 1. The cursor asks for the digests of the entries that are not compared yet, in up to 64 parts.
//! 2. It asks again about the first part that differs, until that part is a single entry.
//! 3. A poll collects the digest of every member for that entry, and groups the members by it.
//!
//! A digest has two halves. The *outcomes* are which commands were rejected, and must be equal in
//! all programs. The *content* of the replies may change with the program.

use litemap::LiteMap;

use super::history::{History, parts};
use super::verdict::{self, Groups, Sample};
use crate::base::internal::Range;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::types::digest::ReplyDigest;
use crate::types::{Index, RaftId};

/// How far the replies of one member have been compared with the leader's.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The entries up to this index need no further comparison.
    pub(super) checked: Index,
    /// The end of the part that has differed. The search runs while this is above `checked`.
    suspect: Index,
    /// The member runs another program, and has given other replies with the same outcomes since
    /// the last round that it has caused.
    pub(super) has_other_content: bool,
}

impl Cursor {
    /// The range to ask for next. None if nothing is left to compare. The entries up to `floor` are
    /// skipped, because the states were found equal there.
    pub(super) fn question(&mut self, own: &History, floor: Index) -> Option<Range> {
        self.checked = self.checked.max(own.after).max(floor);
        let through = if self.suspect > self.checked { self.suspect } else { own.through };
        (self.checked < through).then_some(Range { after: self.checked, through, sums: Vec::new() })
    }

    /// Compares an answer with the own history. Returns the first entry that differs, with the
    /// member's digest, once the search has narrowed it down.
    pub(super) fn on_answer(
        &mut self,
        own: &History,
        range: &Range,
        is_same_program: bool,
    ) -> Option<(Index, ReplyDigest)> {
        // The member knows nothing about earlier entries.
        self.checked = self.checked.max(range.after.min(own.through));

        for ((after, through), bits) in parts(range.after, range.through).zip(&range.sums) {
            let ours = own.sum(after, through).filter(|_| through > self.checked);
            let Some(ours) = ours else { continue };
            let theirs = ReplyDigest::from_bits(*bits);
            if ours == theirs || (!is_same_program && ours.outcomes == theirs.outcomes) {
                self.has_other_content |= ours != theirs;
                self.checked = through;
                continue;
            }

            // The next question splits this part again, until it is a single entry.
            if self.suspect <= self.checked || through < self.suspect {
                self.suspect = through;
            }
            return (after + 1 == through).then_some((through, theirs));
        }
        None
    }
}

/// The digests that the members have for one entry, at which some differ.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) index: Index,
    /// The tick until which it waits for members that have not answered.
    deadline: u64,
    /// The program and the digest of each member.
    answers: LiteMap<RaftId, (u64, ReplyDigest)>,
    /// How many answers were last evaluated; 0: none yet.
    evaluated: usize,
}

impl Poll {
    pub(super) fn new(core: &Core, index: Index) -> Self {
        Self { index, deadline: core.after_timeouts(1), answers: LiteMap::new(), evaluated: 0 }
    }

    /// Whether a difference at another entry must wait, so that this one is reported first.
    pub(super) fn precedes(&self, core: &Core, index: Index) -> bool {
        self.evaluated == 0 && core.tick <= self.deadline && self.index < index
    }

    pub(super) fn lacks(&self, id: RaftId) -> bool {
        !self.answers.contains_key(&id)
    }

    pub(super) fn add(&mut self, id: RaftId, program: u64, digest: ReplyDigest) {
        self.answers.insert(id, (program, digest));
    }

    /// Forgets the answer of a member whose state has changed.
    pub(super) fn forget(&mut self, id: RaftId) {
        self.answers.remove(&id);
        self.evaluated = self.evaluated.min(self.answers.len());
    }

    /// The members, grouped by their replies. None while there is nothing new, or while an answer
    /// that may decide the majority is still expected.
    pub(super) fn evaluate(&mut self, core: &Core) -> Option<Groups> {
        let is_expected = |id| self.lacks(id) && core.is_active(id);
        let waits =
            core.tick < self.deadline && core.members().iter().any(|m| is_expected(m.raft_id));
        if waits || self.answers.len() == self.evaluated {
            return None;
        }
        self.evaluated = self.answers.len();

        let group = |sample: fn(u64, ReplyDigest) -> (u64, u32)| {
            let samples = self.answers.iter().map(|(id, (program, digest))| {
                let (program, digest) = sample(*program, *digest);
                Sample { id: *id, program, digest: digest.into() }
            });
            verdict::group(&samples.collect::<Vec<_>>())
        };

        // Outcomes must be equal in all programs, so all samples get the same program id, 0. The
        // contents of replies are compared only within one program.
        let by_outcomes = group(|_, digest| (0, digest.outcomes));
        if by_outcomes.len() > 1 || zoo::has(Bug::RepliesUncompared) {
            return Some(by_outcomes);
        }
        Some(group(|program, digest| (program, digest.content)))
    }
}
