//! The floor, below which no new group begins. Deletes raise it, so that the tokens of a name never
//! fall (R50), and so do the backups of other clusters (R61).
//!
//! A majority of a deleted group reports its terms, and one of those replicas has each committed
//! entry. If that majority is lost, the clock takes its place, as after a recovery.

use super::Catalogue;
use super::records::{Entry, Leap, Stopped};
use crate::base::protocol::GROUP_IDENTITY;
use crate::base::zoo::{self, Bug};
use crate::types::Term;

/// The elections by which a group whose last term is unknown may have been ahead of the clock.
const MARGIN: Term = 64;

impl Catalogue {
    /// Whether the rules of protocol version 4 hold. Before that, every command must have the result
    /// that release 0.3 gives it.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.term > 0
    }

    /// The least term of a new group.
    pub(crate) fn floor(&self) -> Term {
        self.term
    }

    /// Sets the first term and the protocol version of a new group.
    pub(super) fn found(&mut self, entry: &mut Entry, least: Term, clock: Term) {
        if std::mem::take(&mut self.is_term_unsure) {
            self.term = self.term.max(clock).saturating_add(MARGIN);
        }
        if self.is_upgraded() {
            (entry.term, entry.protocol) =
                (self.term.max(least), entry.protocol.max(GROUP_IDENTITY));
        }
    }

    pub(super) fn note_leap(&mut self, Leap { group, term }: Leap) {
        if group == 0 {
            self.term = self.term.max(term);
        }
        self.groups.entry(group).and_modify(|entry| entry.term = entry.term.max(term));
    }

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
            let witnesses = entry.stopped.iter().filter(|id| !entry.awaits(**id)).count();
            let voters = entry.staying().count() + entry.lost.len();
            self.term = self.term.max(entry.term);
            self.is_term_unsure |= 2 * witnesses < voters.max(1);
        }
    }
}
