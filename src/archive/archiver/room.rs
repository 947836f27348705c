//! Makes room in a destination that can be read, but refuses writes. Services have no common error
//! for being full, so every lasting refusal counts.
//!
//! `Archiver::put` gives up a write if `Room::is_due` says so. The next archiver then takes two
//! steps:
//! 1. In `make_room`, it begins again from the written ledger, and deletes what has expired there.
//! 2. The newest archived state never expires, nor do the commands that lead to it, so the first
//!    step may free nothing. Once that state is older than the kept time, `skip_outdated` lets the
//!    history continue after a gap. The groups then get new bases (backups), which take the space
//!    of the deleted filler objects (`reserve.rs`), and let the old states expire.
//!
//! Invariant (R59): neither a kept time nor the newest state of a group is deleted to make room.

use std::time::Duration;

use tokio::time::Instant;

use super::{Archiver, reserve};
use crate::base::lock::lock;
use crate::error::Result;

/// The destination counts as full after this many refusals of one write in a row.
const REFUSALS: u32 = 8;

/// Passes the finding of a full destination from one archiver to the next one of the same term.
#[derive(Default)]
pub(super) struct Room {
    is_needed: bool,
    last_made: Option<Instant>,
}

impl Room {
    pub(super) fn was_full(&self) -> bool {
        self.last_made.is_some()
    }

    /// Whether to give up a write and make room, which is done once in a `period`. The next
    /// archiver acts on the answer, in [`Archiver::make_room`].
    pub(super) fn is_due(&mut self, refusals: u32, period: Duration) -> bool {
        let has_waited = self.last_made.is_none_or(|last| last.elapsed() >= period);
        self.is_needed = refusals >= REFUSALS && has_waited;
        self.is_needed
    }
}

impl Archiver {
    /// The first step, if it is needed. `self.ledger` must be as it is in the destination. Returns
    /// the cutoff, the time before which history was deleted; None if no room was made.
    pub(super) async fn make_room(&mut self) -> Result<Option<u64>> {
        if !std::mem::take(&mut lock(&self.tenure.room).is_needed) {
            return Ok(None);
        }
        lock(&self.tenure.room).last_made = Some(Instant::now());

        self.survey().await;
        let cutoff = self.agreed_cutoff();
        self.answers.clear();
        let Some(cutoff) = cutoff else { return Ok(None) };

        self.root.catch_up().await?;
        self.check_leading().await?;
        self.ledger.expire(cutoff);
        // If this sweep finds damage, it deletes nothing. The next sweep finds the damage again,
        // and needs the space of the reserve to record it.
        let damage = self.plan_sweep(cutoff).delete().await?;
        if damage.is_some() || self.ledger.is_outdated(cutoff) {
            reserve::release(&self.objects).await?;
        }
        Ok(Some(cutoff))
    }

    /// The second step, after a poll. The entries that members still keep are not archived, because
    /// they would fill the freed space before the bases do.
    pub(super) async fn skip_outdated(&mut self, cutoff: u64) -> Result<()> {
        let mut has_skipped = false;
        for id in Vec::from_iter(self.leaders.keys().copied()) {
            let until = self.ledger.complete(id);
            let offered = self.offers(id).filter(|(_, o)| !o.differs).map(|(_, o)| o.last).max();
            let Some(group) = self.ledger.groups.get_mut(&id) else { continue };
            let start = offered.unwrap_or_default().max(group.last());
            // A group that has not changed since its newest base would gain nothing from a new one.
            if until < cutoff && (group.changed_since.is_some() || start > group.last()) {
                group.begin_span(start, until);
                has_skipped = true;
            }
        }
        if !has_skipped {
            return Ok(());
        }

        let loss = "the history has a gap, because the destination was full for longer than the \
            kept time: give it more space, or keep less";
        self.report_loss(loss.to_owned());
        self.begin_next_chapter(None).await
    }
}
