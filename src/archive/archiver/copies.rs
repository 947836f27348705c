//! Detects the archiver of a copy of this cluster, which writes to the same folder.
//!
//! A *copy* is a cluster that was started from copies of the data directories. It has the same
//! cluster id, and so the same folder in the destination. Each archiver writes *ledgers*, the
//! objects that list the whole history. Their names begin with its term, and a reader uses the one
//! with the highest name. An archiver calls `claim_ledger` when it begins, and `check_followed` in
//! each turn of its loop.
//!
//! A copy that reaches its original stops (R56). Any other copy elects a leader in the same or a
//! higher term. That leader may not archive if its log is visibly behind the archive. Otherwise
//! both clusters write, readers follow the later ledger, and the archiver of the earlier one stops.

use tokio::time::Instant;

use super::{Archiver, pause_after};
use crate::archive::format::{Group, Mark};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::random_number;
use crate::types::Term;

/// The last check that readers follow this archiver.
#[derive(Default)]
pub(super) struct Followed {
    checked: Option<Instant>,
    /// The time of the last segment before that check.
    written: u64,
}

impl Archiver {
    /// Makes this process the writer of the ledger that it has read. Fails if this process may not
    /// continue that ledger. `begun` is the last term in which this node has written.
    pub(super) fn claim_ledger(&mut self, begun: Term) -> Result<()> {
        let random = random_number()?;
        let writer = *self.member.writer.get_or_init(|| random);

        check_succession(self.ledger.id.term, self.ledger.writer == writer, self.term, begun)?;
        if self.ledger.id.term < self.term {
            // Only the log of group 0 can show a fork. The recovery of another group reuses
            // indices, while a recovery of group 0 makes a new cluster with a folder of its own. A
            // single Raft has archived entries of group 0, and a catalogue has only `applied`.
            // `max` takes the later mark, or the one that exists.
            let archived = self.ledger.groups.get(&0).map(Group::last).max(self.ledger.applied);
            check_log(archived.unwrap_or_default(), lock(&self.member.tails).term_start)?;
        }

        self.ledger.writer = writer;
        Ok(())
    }

    /// Fails if readers follow a later ledger, and so ignore what this archiver writes (R59).
    ///
    /// Listing the ledgers costs as much as a write. So the check runs only before a chapter ends,
    /// after a segment that a caller waits for, and after other segments once in
    /// `Member::patience`, the time that the archive may be behind without an alarm.
    pub(super) async fn check_followed(&mut self, ends_chapter: bool) -> Result<()> {
        let patience = self.member.patience(&self.root.replica);
        let is_due = self.answers.values().any(|answer| answer.is_awaited)
            || self.followed.checked.is_none_or(|last| last.elapsed() >= patience);
        let is_needed = ends_chapter || (is_due && self.followed.written != self.written);
        if !is_needed {
            return Ok(());
        }

        // A failed list is repeated here, as a failed write is. Returning the error would start a
        // new archiver, which would not know which node has led each group.
        let mut ledgers = loop {
            match self.objects.brief().ledgers().await {
                Ok(ledgers) => break ledgers,
                Err(error) => pause_after(&self.member, error).await,
            }
        };

        if let Some(later) = ledgers.pop_last().filter(|last| *last > self.ledger.id) {
            // The later ledger may be that of this cluster's next leader. In that case one of these
            // two calls fails, and no copy is reported.
            self.root.catch_up().await?;
            self.check_leading().await?;
            return Err(taken_over(later.term));
        }

        self.followed = Followed { checked: Some(Instant::now()), written: self.written };
        Ok(())
    }
}

/// The error of an archiver that finds a later ledger although it still leads.
pub(super) fn taken_over(term: Term) -> Error {
    let reason = format!(
        "a copy of this cluster has started with the same archive, and has taken over its history \
         in term {term}. Give this cluster another destination; or stop the copy, and move the \
         folder of this cluster out of the archive, so that a new history begins"
    );
    Error::not_ready(reason)
}

/// Fails unless the leader of `term` may continue a history that was last written in the term
/// `written`. `is_own` means that this process wrote it. `begun` is the last term in which this
/// node has written.
fn check_succession(written: Term, is_own: bool, term: Term, begun: Term) -> Result<()> {
    if written < term || is_own {
        return Ok(());
    }
    if begun == term {
        return Err(taken_over(written));
    }
    let reason = format!(
        "the archive is ahead of this cluster, in term {written}. Its data directories are older \
         copies, or a copy of them has written there: give it another destination"
    );
    Err(Error::not_ready(reason))
}

/// Fails if the current term, whose first entry is `start`, reuses an index that the archive has
/// from an earlier term. `archived` is the last archived entry, which was committed. Raft elects no
/// leader that lacks a committed entry, so this log has forked from the archived one (R59).
fn check_log(archived: Mark, start: Mark) -> Result<()> {
    if archived.term >= start.term || archived.index < start.index {
        return Ok(());
    }
    let reason = format!(
        "the archive is ahead of this cluster: it has index {} of term {}, and term {} begins here \
         at index {}. The data directories are older copies, or a copy of them has written there: \
         give this cluster another destination",
        archived.index, archived.term, start.term, start.index
    );
    Err(Error::not_ready(reason))
}

#[test]
fn r59_a_term_must_begin_above_what_earlier_terms_have_archived() {
    let start = Mark { term: 3, index: 10 };
    assert!(check_log(Mark { term: 2, index: 9 }, start).is_ok());
    assert!(check_log(Mark { term: 2, index: 10 }, start).is_err());
    // A deposed archiver may have fetched entries of its successor.
    assert!(check_log(Mark { term: 3, index: 11 }, start).is_ok());
}

#[test]
fn r59_an_archiver_continues_only_its_own_ledger_of_its_term() {
    assert!(check_succession(2, false, 3, 3).is_ok());
    assert!(check_succession(3, true, 3, 3).is_ok());
    assert!(check_succession(3, false, 3, 3).is_err());
}
