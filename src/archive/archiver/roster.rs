//! Notes when groups are created and deleted, also while the archiver waits for the destination.
//!
//! The *roster* is the leader's list of the groups. It outlasts a failed archiver of the same term.
//! `watch` runs beside the archiver, and updates it whenever the *revision* changes, a number that
//! the program changes with its groups. The archiver calls `list_groups` before each poll, and the
//! `accept_` functions while it builds a segment.
//!
//! Invariant (R59): the history of a group reaches its deletion only if a node that has led it has
//! answered after the deletion, and all that was offered is archived. Otherwise it ends in a gap.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::sleep;

use super::{Archiver, MAX_PAUSE};
use crate::archive::format::{Ledger, Segment};
use crate::archive::member::Member;
use crate::base::lock::lock;
use crate::error::Result;
use crate::mailbox::Mailbox;

/// After it has read the list of groups, `watch` pauses for this long per group. That bounds its
/// share of the processor.
const PAUSE_PER_GROUP: Duration = Duration::from_micros(20);
/// The most deleted groups that wait for a segment. Beyond it, their times are forgotten.
const MAX_DELETED: usize = 100_000;

/// The name of a group, and the times of its creation and deletion.
#[derive(Clone)]
struct Life {
    name: String,
    /// The last time at which the group is known not to have existed. None if it is older than the
    /// roster.
    created: Option<u64>,
    /// When the roster has first found the group missing.
    deleted: Option<u64>,
}

/// The groups that this leader has seen.
#[derive(Default)]
pub(super) struct Roster {
    revision: Option<u64>,
    /// The last time at which that revision is known to have been current.
    seen: Option<u64>,
    groups: BTreeMap<u64, Life>,
}

impl Roster {
    /// Brings the roster up to date with the program's groups, and returns their revision.
    /// Leadership must have been confirmed, so that those groups are current.
    fn update(&mut self, member: &Member) -> Result<u64> {
        let now = member.clock();
        // A new group was created after the old revision was last known to be current.
        let created = self.seen.replace(now);
        let revision = member.program.revision()?;
        if self.revision.replace(revision) == Some(revision) {
            return Ok(revision);
        }

        let mut names = member.program.groups()?;
        if self.groups.len() > names.len() + MAX_DELETED {
            self.groups.retain(|_, life| life.deleted.is_none());
        }
        // The known groups are removed from `names`, so only the new ones remain.
        for (id, life) in &mut self.groups {
            if names.remove(id).is_none() {
                life.deleted.get_or_insert(now);
            }
        }

        let new = names.into_iter().map(|(id, name)| (id, Life { name, created, deleted: None }));
        self.groups.extend(new);
        Ok(revision)
    }

    /// Forgets the groups whose deletions this ledger records. The ledger must have been written.
    pub(super) fn forget(&mut self, ledger: &Ledger) {
        self.groups.retain(|id, _| ledger.groups.get(id).is_none_or(|g| g.deleted.is_none()));
    }
}

/// Updates the roster after each change. It fails only when the node stops.
pub(super) async fn watch(
    roster: &Mutex<Roster>,
    member: &Member,
    root: &Mailbox,
) -> Result<Infallible> {
    while root.catch_up().await.is_err() {
        sleep(MAX_PAUSE).await;
    }
    loop {
        let revision = lock(roster).update(member)?;
        let count = lock(roster).groups.len();
        sleep(PAUSE_PER_GROUP * count as u32).await;
        if member.program.revision()? == revision {
            member.program.changed(revision).await?;
            // The old revision was current until a moment ago, so a new group gets this time.
            lock(roster).seen = Some(member.clock());
        }
    }
}

/// The creations and deletions that the roster had before the last poll, and that the ledger lacks.
#[derive(Default)]
pub(super) struct Changes {
    revision: Option<u64>,
    created: BTreeMap<u64, Life>,
    /// The deleted groups, each with the time of its deletion if that is known.
    pub(super) deleted: BTreeMap<u64, Option<u64>>,
    /// The value for `Segment::restoring`, as it was before the poll.
    restoring: Option<String>,
}

impl Changes {
    /// Whether a round should begin at once. A new group cannot be restored until a round has
    /// recorded it, and it has got a base.
    pub(super) fn are_urgent(&self) -> bool {
        !self.created.is_empty()
    }
}

impl Archiver {
    /// Updates the roster, and works out the [`Changes`] that the ledger lacks.
    pub(super) fn list_groups(&mut self) -> Result<()> {
        let mut roster = lock(&self.tenure.roster);
        let revision = Some(roster.update(&self.member)?);
        if revision == self.changes.revision {
            return Ok(());
        }
        roster.forget(&self.ledger);

        self.changes = Changes { revision, ..Changes::default() };
        self.changes.restoring = self.member.program.restoring();
        for (id, life) in &roster.groups {
            if !self.ledger.groups.contains_key(id) {
                self.changes.created.insert(*id, life.clone());
            }
            if life.deleted.is_some() {
                self.changes.deleted.insert(*id, life.deleted);
            }
        }

        // These groups were deleted before the roster began, or it has forgotten their times.
        for (id, group) in &self.ledger.groups {
            if group.deleted.is_none() && !roster.groups.contains_key(id) {
                self.changes.deleted.insert(*id, None);
            }
        }
        Ok(())
    }

    /// A restore counts as unfinished if it was so before the poll or is so now, because the segment
    /// may then have only some of its groups (R60).
    pub(super) fn accept_restoring(&self, segment: &mut Segment) {
        segment.restoring =
            self.member.program.restoring().or_else(|| self.changes.restoring.clone());
    }

    /// Adds the new groups to the segment and to the ledger.
    pub(super) fn accept_created(&mut self, segment: &mut Segment) {
        for (id, life) in std::mem::take(&mut self.changes.created) {
            segment.created.insert(id, life.name);
            if let Some(time) = life.created {
                segment.created_at.insert(id, time.min(segment.time));
            }
        }
        self.ledger.create(segment);
    }

    /// Adds the deleted groups whose last entries are collected to the segment and to the ledger.
    pub(super) fn accept_deleted(&mut self, segment: &mut Segment) {
        for (id, seen) in self.changes.deleted.clone() {
            // The last entries of the group are known only if the roster has seen the deletion, and
            // a leader of the group still answers. The deletion then waits for those entries.
            let is_known = seen.is_some() && self.leaders.contains_key(&id);
            if is_known && self.answers.keys().any(|node| self.want(*node, id).is_some()) {
                continue;
            }

            let Some(group) = self.ledger.groups.get(&id) else { continue };
            let is_whole = is_known && self.offers(id).all(|(_, o)| o.last <= group.last());
            // `deleted` is the last time at which the group may have existed. It must be before the
            // time of this segment, which `History::flush` returns as a time after the deletion.
            // `alive` is the time up to which its history is complete.
            let deleted = seen.unwrap_or(u64::MAX).min(segment.time).saturating_sub(1);
            let alive = if is_whole { deleted } else { self.ledger.complete(id).min(deleted) };
            segment.deleted.insert(id, alive);
            segment.deleted_at.insert(id, deleted);
            self.changes.deleted.remove(&id);
            self.leaders.remove(&id);
        }
        self.ledger.delete(segment);
    }
}
