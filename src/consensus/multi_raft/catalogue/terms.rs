//! The floor, below which no new group begins. Deletes raise it, so that the tokens of a name never
//! fall (R50), and so do the backups of other clusters (R61).
//!
//! A majority of a deleted group reports its terms, and one of those replicas has each committed
//! entry. If that majority is lost, the clock takes its place, as after a recovery.
//!
//! A fencing *token* begins with the term of its entry. If a group is deleted in term 9, a later
//! group with its name must not begin in term 1. So the catalogue keeps one term, the *floor*, and
//! raises it to the last term of each deleted group. A `clock` here is a term too: the seconds
//! since 1970.

use super::Catalogue;
use super::records::{Entry, Leap, Stopped};
use crate::base::protocol::GROUP_IDENTITY;
use crate::base::zoo::{self, Bug};
use crate::types::Term;

/// The elections by which a group whose last term is unknown may have been ahead of the clock.
const MARGIN: Term = 64;

// These determine the state of the catalogue, so they must never change.
/// A new group begins this far behind the clock. So it needs no pause: a restore in the same second
/// still begins above it.
pub(crate) const LAG: Term = 64;
/// The elections that lost replicas may have held in quick succession.
pub(crate) const UNSEEN_ELECTIONS: Term = 16;
/// The part of those that counts even if the clock has left no time for it.
const MIN_UNSEEN_ELECTIONS: Term = 2;
/// A clock that is further behind a known term counts as wrong.
const TOLERANCE: Term = 4;

/// The highest term that the lost replicas of a group may have reached after `known`. None if the
/// clock is wrong. It is never so far ahead that the caller cannot wait for the clock (R61).
///
/// With `known` 1000, the clock 1000 gives 1002, the clock 1010 gives 1010, and the clock 1050
/// gives 1016. A much later clock gives the term `LAG` behind it: 2000 gives 1936.
pub(crate) fn after_loss(known: Term, clock: Term) -> Option<Term> {
    let least = known.saturating_add(MIN_UNSEEN_ELECTIONS);
    let most = known.saturating_add(UNSEEN_ELECTIONS);
    let is_right = clock > LAG && known <= clock.saturating_add(TOLERANCE);
    is_right.then(|| clock.clamp(least, most).max(clock - LAG))
}

impl Catalogue {
    /// Whether the rules of protocol version 4 hold. Before that, the catalogue records no terms,
    /// and a stored command must replay to that result.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.term > 0
    }

    /// The least term of a new group.
    pub(crate) fn floor(&self) -> Term {
        self.term
    }

    /// The floor after the creation of a group with these fields of `Create`.
    pub(crate) fn floor_at(&self, clock_term: Term, begins_at_clock: bool) -> Term {
        if !self.is_term_unsure {
            return self.term;
        }
        // The last term of a deleted group is unknown, so the floor must rise above any that it may
        // have had. With `begins_at_clock`, `clock_term` is `LAG` behind the clock. Without it, or
        // with a wrong clock, a fixed margin is added instead.
        let term = after_loss(self.term, clock_term.saturating_add(LAG));
        term.filter(|_| begins_at_clock).unwrap_or(self.term.max(clock_term).saturating_add(MARGIN))
    }

    /// Sets the first term and the protocol version of a new group.
    pub(super) fn found(&mut self, entry: &mut Entry, least: Term, floor: Term) {
        self.term = floor;
        self.is_term_unsure = false;
        if self.is_upgraded() {
            entry.term = self.term.max(least);
            entry.protocol = entry.protocol.max(GROUP_IDENTITY);
        }
    }

    /// A recovery or a restore has raised the term of a group. Group 0 stands for the floor (R61).
    pub(super) fn note_leap(&mut self, Leap { group, term }: Leap) {
        if group == 0 {
            self.term = self.term.max(term);
        }
        self.groups.entry(group).and_modify(|entry| entry.term = entry.term.max(term));
    }

    /// A replica of a deleted group has stopped, and reports its last term if it knows that.
    pub(super) fn note_stop(&mut self, report: &Stopped) {
        if self.is_upgraded()
            && self.group(report.group).is_some()
            && !zoo::has(Bug::LastTermForgotten)
        {
            self.term = self.term.max(report.term());
            self.is_term_unsure |= report.term.is_none();
        }
    }

    /// The deletion of this group is complete.
    pub(super) fn note_end(&mut self, entry: &Entry) {
        if self.is_upgraded() {
            // If fewer than half of the voters have reported their terms, the others may have
            // committed entries in a later term.
            let reporters = entry.stopped.iter().filter(|id| !entry.awaits(**id)).count();
            let voters = entry.staying().count() + entry.lost.len();
            self.term = self.term.max(entry.term);
            self.is_term_unsure |= 2 * reporters < voters.max(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r61_a_loss_puts_the_floor_far_ahead_only_of_a_wrong_clock() {
        let unsure = |term| Catalogue { term, is_term_unsure: true, ..Catalogue::default() };
        for (known, floor) in [(7, 936), (936, 952), (990, 1000), (1000, 1002), (5000, 5064)] {
            assert_eq!(unsure(known).floor_at(1000 - LAG, true), floor);
        }
        assert_eq!(unsure(7).floor_at(0, true), 7 + MARGIN);
        assert_eq!(unsure(7).floor_at(1000, false), 1000 + MARGIN, "as in release 0.4");
    }
}
