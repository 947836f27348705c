//! Tells an archiver from that of a copy of its cluster, which has the same folder.
//!
//! A copy that reaches its original stops (R56). Any other one elects a leader in the same or a
//! higher term. Readers follow the latest ledger, and the other archiver stops.

use tokio::time::Instant;

use super::{Archiver, pause_after};
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::random_number;
use crate::types::Term;

/// The last check that readers follow this archiver.
#[derive(Default)]
pub(super) struct Followed {
    checked: Option<Instant>,
    /// The time of the last segment before it.
    written: u64,
}

impl Archiver {
    /// Makes this process the writer of the ledger that it has read, if it may continue that.
    pub(super) fn claim_ledger(&mut self, begun: Term) -> Result<()> {
        let random = random_number()?;
        let writer = *self.member.writer.get_or_init(|| random);
        check_succession(self.ledger.id.term, self.ledger.writer == writer, self.term, begun)?;
        self.ledger.writer = writer;
        Ok(())
    }

    /// Fails if readers follow a later ledger, and so ignore what this archiver writes (R59).
    ///
    /// A list costs as much as a write. So it is made before a chapter ends, after a segment that a
    /// caller waits for, and for other segments once in the time that the archive may be behind.
    pub(super) async fn check_followed(&mut self, ends_chapter: bool) -> Result<()> {
        let patience = self.member.patience(&self.root.replica);
        let is_due = self.answers.values().any(|answer| answer.is_awaited)
            || self.followed.checked.is_none_or(|last| last.elapsed() >= patience);
        let is_needed = ends_chapter || (is_due && self.followed.written != self.written);
        if !is_needed {
            return Ok(());
        }
        // It is repeated like a write, because a new archiver would not know who has led each group.
        let mut ledgers = loop {
            match self.objects.brief().ledgers().await {
                Ok(ledgers) => break ledgers,
                Err(error) => pause_after(&self.member, error).await,
            }
        };
        if let Some(later) = ledgers.pop_last().filter(|last| *last > self.ledger.id) {
            // The next leader of this cluster is no copy.
            self.root.read_index().await?;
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
         in term {term}. Give this cluster another destination; or stop the copy, and restart this \
         leader until its term is higher"
    );
    Error::NotReady { reason }
}

/// Fails unless the leader of `term` may continue a history that was last `written` in that term.
/// `begun` is the last term in which this node has written.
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
    Err(Error::NotReady { reason })
}

#[test]
fn r59_an_archiver_continues_only_its_own_ledger_of_its_term() {
    assert!(check_succession(2, false, 3, 3).is_ok());
    assert!(check_succession(3, true, 3, 3).is_ok());
    assert!(check_succession(3, false, 3, 3).is_err());
}
