//! Chooses the term with which a group begins or continues, so that no token repeats or falls
//! (R61).
//!
//! A fencing token contains the Raft term. Suppose a backup ends in term 7, and its cluster reaches
//! term 9 before it is lost. A group that continued from the backup in term 8 would repeat tokens.
//! The backup shows neither those later terms, nor the groups that were deleted or created since.
//! So terms are derived from the wall clock, at one term a second (`offline::numbering`).
//!
//! - The *floor* is a term in the catalogue, below which no new group begins.
//! - A *jump* raises the term of a group without an election, at a restore, a refill or a recovery.
//! - A *margin* is added to a known term, for the elections that may have followed it unseen.
//!
//! Invariants:
//! - The catalogue records each jump of a term before the group makes it.
//! - A correct clock has passed the term of a jump before a group uses that term. So the next
//!   cluster, which knows only the clock, begins above it.
//!
//! `directory`, `from_backup`, `restore` and `life::recovery` call it. "The clock is above a term"
//! means that the seconds since 1970 exceed that term. `await_clock_above` waits for that, unless
//! the clock is so far behind that it counts as wrong. `known` is always the highest term that a
//! group or a cluster is known to have reached.

use std::time::Duration;

use super::catalogue::propose;
use super::shared::GroupsState;
use crate::base::system::wall_clock;
use crate::base::zoo::{self, Bug};
use crate::consensus::multi_raft::catalogue::records::{Command, Create, Leap};
use crate::consensus::multi_raft::catalogue::terms::{self, LAG, UNSEEN_ELECTIONS};
use crate::error::{Error, Outcome, Result};
use crate::offline::numbering::{self, PAUSE, await_clock_above};
use crate::storage::log::shared::GroupId;
use crate::store::cursor::Date;
use crate::store::feed::Feed;
use crate::types::{ClusterId, SnapshotMeta, Term};

/// Restores share a floor for this many seconds, so that many groups need few pauses.
const SHARED_FOR: Term = LAG / 2;
/// The margins of protocol version 4 can put a term this far ahead of a correct clock.
pub(crate) const MAX_AHEAD: Term = 256;

impl GroupsState {
    fn cluster_id(&self) -> Option<ClusterId> {
        self.hub.host.view().cluster().map(|(id, _)| id)
    }

    /// `Create::clock_term` for a new group. It is `LAG` behind the clock, so that the creation need
    /// not wait.
    pub(super) fn clock_term(&self) -> Term {
        numbering::term_of(wall_clock()).saturating_sub(LAG)
    }

    /// Waits until the clock is above the floor. A clock that is behind the floor would count as
    /// wrong.
    pub(super) async fn await_floor(&self) {
        let floor = self.catalogue.read().floor();
        await_clock_above(floor).await;
    }

    /// Waits until the clock is above the floor at which this group will begin.
    pub(super) async fn await_first_term(&self, create: &Create) {
        let floor = self.catalogue.read().floor_at(create.clock_term, true);
        await_clock_above(floor).await;
    }

    /// The least term of a group that begins with this backup. A backup of another cluster also
    /// raises the floor, because its state can hold the tokens of any group of that cluster.
    pub(super) async fn first_term(&self, backup: &SnapshotMeta) -> Result<Term> {
        let source = backup.membership.cluster_id;
        let known = backup.position.term;
        let is_own = self.cluster_id() == Some(source);

        if zoo::has(Bug::FloorNotRaised) {
            return Ok(match is_own && self.catalogue.read().is_upgraded() {
                true => known.max(numbering::term_of(wall_clock())),
                false => numbering::term_above(known, wall_clock()),
            });
        }

        // Only the backup of another cluster raises the floor. The cluster id 0 marks a state that
        // the program has built from a value, and that comes from no cluster (`from_value`).
        if is_own || source == ClusterId::from_u128(0) {
            return Ok(known);
        }
        self.raise_floor(known).await
    }

    /// Returns a floor above all terms of a cluster that is known to have reached `known`.
    async fn raise_floor(&self, known: Term) -> Result<Term> {
        // Once the clock is above `known`, the floor needs no margin, so a short wait is
        // worthwhile.
        await_clock_above(known).await;
        let needed = floor_above(known, wall_clock());

        // A floor that an earlier restore has just recorded is used again. In `record_term`, the
        // group id 0 stands for the floor.
        let mut floor = self.catalogue.read().floor();
        let is_too_old = floor.saturating_add(SHARED_FOR) <= needed;
        if floor <= known || is_too_old {
            floor = needed;
            self.record_term(0, floor).await?;
        }

        await_jump(floor).await;
        Ok(floor)
    }

    /// Prepares a backup for a restore into the running `group`: sets the term that `group` must
    /// reach, and records that term. `of_group` is the group from which the backup was taken. A
    /// backup of `group` itself, from this cluster, needs no jump.
    pub(super) async fn adopt_backup(
        &self,
        group: GroupId,
        of_group: GroupId,
        backup: &mut SnapshotMeta,
    ) -> Result<()> {
        let source = backup.membership.cluster_id;
        let own = self.cluster_id().unwrap_or(source);
        if source != own {
            backup.position.term = self.first_term(backup).await?;

            // With the id of this cluster, the replicas do not derive a term from the clock again.
            backup.membership.cluster_id = own;
        } else if of_group == group {
            return Ok(());
        }

        await_jump(backup.position.term).await;
        self.record_term(group, backup.position.term).await
    }

    /// A term above those of the lost replicas of a group that is known to have reached `known`.
    /// The caller must record the term in the catalogue before the group uses it.
    pub(super) async fn term_after_loss(&self, group: GroupId, known: Term) -> Term {
        let known = known.max(self.catalogue.read().group(group).map_or(0, |entry| entry.term));
        await_clock_above(known).await;
        continuation(known, wall_clock())
    }

    /// The term with which a group that has lost all replicas continues from this backup.
    pub(super) async fn refill_term(&self, group: GroupId, backup: &SnapshotMeta) -> Result<Term> {
        let first = self.first_term(backup).await?;
        // A margin on top of the floor would add up over many refills.
        let term = first.max(self.term_after_loss(group, backup.position.term).await);
        self.lift_floor(term).await?;
        Ok(term)
    }

    /// The date for the cursors of a group (R81). Every node has it, also without a replica, because
    /// the catalogue records the term of each recovery before the group uses it.
    pub(super) fn date_of(&self, group: GroupId) -> Date {
        let term = self.catalogue.read().group(group).map_or(0, |entry| entry.term.max(1));
        Date::of(term)
    }

    /// Tells the feed of a replica the date of its group's cursors, if the catalogue has the group.
    pub(super) fn date_feed(&self, group: GroupId, feed: &Feed) {
        if let Date(date @ 1..) = self.date_of(group) {
            feed.dated(date.into());
        }
    }

    /// Records the term with which a group continues from one replica.
    pub(super) async fn record_recovery(&self, group: GroupId, term: Term) -> Result<()> {
        self.lift_floor(term).await?;
        self.record_term(group, term).await
    }

    /// Makes new groups begin at least at this term, because they may be split from a group that
    /// has the term. It first waits for the clock, so that the new groups need not wait.
    async fn lift_floor(&self, term: Term) -> Result<()> {
        await_jump(term).await;
        let floor = self.catalogue.read().floor();
        if floor < term {
            self.record_term(0, term).await?;
        }
        Ok(())
    }

    /// Records the term that a group is about to jump to. With group 0, it records the floor.
    pub(super) async fn record_term(&self, group: GroupId, term: Term) -> Result<()> {
        propose(&self.root, Command::Leap(Leap { group, term })).await.map(drop).map_err(unrecorded)
    }
}

/// The term with which a group continues after a loss. It allows for one election in each second up
/// to now, except for the last seconds, in which the replicas were already lost. So the term is
/// slightly behind the clock, and the group rarely has to wait.
fn continuation(known: Term, now: Duration) -> Term {
    let clock = numbering::term_of(now);
    match terms::after_loss(known, clock) {
        Some(term) => term.max(clock - PAUSE.as_secs()),
        None => with_margin(known, now),
    }
}

/// The term of the clock if that is above `known`, or else one with a margin.
fn floor_above(known: Term, now: Duration) -> Term {
    let clock = numbering::term_of(now);
    if clock > known { clock } else { with_margin(known, now) }
}

/// A term above the elections that may have followed `known`, and not behind the clock.
fn with_margin(known: Term, now: Duration) -> Term {
    let clock = numbering::term_of(now);
    let is_clock_plausible = clock > 0 && known < clock + MAX_AHEAD;
    match is_clock_plausible {
        true => clock.max(known + UNSEEN_ELECTIONS),
        false => numbering::term_above(known, now),
    }
}

/// The error after a failure to record a term. It never has an unknown outcome, because no state
/// was replaced, whether the catalogue has applied the command or not.
fn unrecorded(error: Error) -> Error {
    if error.outcome() == Outcome::NotApplied {
        return error;
    }
    Error::not_ready(format!("the new term is unconfirmed ({error}): try again"))
}

/// Waits until the clock is above the first election after a jump to this term.
async fn await_jump(term: Term) {
    await_clock_above(term.saturating_add(1)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r61_a_group_continues_near_the_clock_after_a_loss() {
        let clock = 1_800_000_000;
        let term = |known| continuation(known, Duration::from_secs(clock));
        assert_eq!([clock - 70, clock - 5, clock - 1].map(term), [clock - 2, clock, clock + 1]);
    }

    #[test]
    fn r61_a_margin_in_a_backup_does_not_count_as_a_wrong_clock() {
        let clock = 1_800_000_000;
        let ahead = |known| floor_above(known, Duration::from_secs(clock)) - clock;
        assert_eq!(ahead(clock - 1), 0);
        assert_eq!(ahead(clock + 64), 64 + UNSEEN_ELECTIONS);
        assert!(ahead(clock + MAX_AHEAD) > 1 << 20);
    }
}
