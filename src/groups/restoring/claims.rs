//! Makes a restore of many groups change each group at most once, whichever nodes run it.
//!
//! A node can crash after it has replaced a group, and before it has reported that. A resume must
//! not replace the group again, because clients may have written to it since. So a node first
//! writes a *claim* into the restore record of the catalogue, which says what it is about to
//! change. To *fence* a restore is to make sure that none of its claims takes effect later.
//!
//! | a claim to | has taken effect if | after a fence |
//! | --- | --- | --- |
//! | create | the group is from a backup | it may still happen, but undoes no write |
//! | refill | the group's entry names that refill | the catalogue refuses it |
//! | replace | a restore entry follows its membership | that membership has ended |
//!
//! A fence first stops the restore in the catalogue, which then records no further claim. So the
//! claims that it reads next are all that can still take effect, and it revokes each of them.
//!
//! Invariants (R60):
//! - A node changes a group only after the record has its claim, which a resume inherits.
//! - The group itself shows whether a claim has taken effect, so a lost report does no harm.
//! - A claim to replace a state holds for one membership. Each restore entry ends that membership
//!   (R27).

use slog::warn;
use tokio::time::timeout;

use super::replicas::members;
use super::{Record, Run};
use crate::base::internal::groups::RestoreClaim;
use crate::base::internal::groups::restore_step::Step;
use crate::base::tasks::join_all;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::error::{Error, Result};
use crate::groups::group::Target;
use crate::groups::kind::Untyped;
use crate::groups::names;
use crate::mailbox::Consistency;
use crate::types::{Index, Membership};

/// What a claim is about to do to its group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    /// Create the group from a backup.
    Create,
    /// Drop the replicas of the group, and begin it again from a backup.
    Refill,
    /// Replace the state by a restore entry, which only the membership with this index can append.
    Replace { membership: Index },
}

impl Change {
    /// The stored claim has no field for its kind. A group that is yet to be created has no id, and
    /// only a replacement is bound to a membership.
    fn of(claim: &RestoreClaim) -> Self {
        match (claim.group, claim.membership) {
            (0, _) => Self::Create,
            (_, None) => Self::Refill,
            (_, Some(membership)) => Self::Replace { membership },
        }
    }
}

impl Run {
    /// Records a claim. The caller may change the group only if this returns true. It returns false
    /// if the group was restored alone meanwhile, and fails if the restore may begin no further
    /// group.
    pub(in crate::groups) async fn claim(&self, claim: RestoreClaim) -> Result<bool> {
        let name = claim.name.clone();
        let claimed = self.record.step(self.id, Step::Claim(claim)).await;
        claimed
            .map_err(|error| Error::not_ready(format!("the catalogue does not answer: {error}")))?;
        self.confirm().await?;

        let catalogue = self.record.shared.catalogue.read();
        Ok(catalogue.last_restore().is_some_and(|record| !record.kept.contains(&name)))
    }

    /// Whether an earlier claim to this group, which has a state, has taken effect.
    pub(in crate::groups) async fn has_restored(
        &self,
        entry: &Entry,
        target: &Target,
    ) -> Result<bool> {
        let Record { shared, root } = &self.record;
        let name = names::full(&entry.kind, &entry.name);
        let claim =
            shared.catalogue.read().last_restore().and_then(|r| r.claims.get(&name).cloned());
        let Some(claim) = claim else { return Ok(false) };
        let change = Change::of(&claim);

        // A creation has happened if the group is from a backup. Any other claim with another id was
        // for a former group of this name.
        if claim.group != entry.id {
            return Ok(change == Change::Create && !entry.source.is_empty());
        }

        // After this read, at least one replica has applied every committed restore. It may be any
        // replica, so `members` checks below that each one has answered.
        target.read(None, Consistency::Linearizable).await?;

        // The other claim to an existing group is a refill, which the catalogue records.
        let Change::Replace { membership } = change else {
            return Ok(entry.refill == claim.refill);
        };

        let reports = shared.survey_members(entry.id, root.timeout()).await;
        members(&shared.catalogue.read(), entry, &reports, false)?;
        let mut rows = reports.values().filter_map(|report| report.rows.get(&entry.id));
        // The claim has taken effect if a restore entry follows the membership for which it holds.
        Ok(rows.any(|row| row.restored_at > membership))
    }
}

impl Record {
    /// Stops this restore, and keeps even a node that is not heard from replacing a further state.
    pub(in crate::groups) async fn fence(&self, id: u64) -> Result<()> {
        self.stop(id).await?;
        let claims = self.read(|_, r| (r.id == id).then(|| r.claims.clone())).await?;

        let mut revocations = Vec::new();
        for (name, claim) in claims.flatten().unwrap_or_default() {
            revocations.push(async move {
                self.revoke(&claim).await.map_err(|error| {
                    Error::not_ready(format!(
                        "the unfinished restore may still replace the group {name:?} ({error}): \
                         start its nodes, and try again. If they are lost, `raftctl restore --abandon`"
                    ))
                })
            });
        }
        join_all(revocations).await.into_iter().collect()
    }

    /// As [`Record::fence`], but a group that does not answer is only logged.
    pub(super) async fn try_fence(&self, id: u64) {
        let fenced = timeout(self.root.timeout() / 2, Box::pin(self.fence(id))).await;
        if let Err(error) = fenced.unwrap_or(Err(Error::Timeout)) {
            warn!(self.root.replica.logger, "a stopped restore may still replace a group that it has \
                begun"; "reason" => %error);
        }
    }

    /// Keeps a claim from replacing a state later, by ending the membership for which it holds.
    /// Other claims need nothing: the catalogue itself refuses a late refill, and a late creation
    /// undoes no write.
    async fn revoke(&self, claim: &RestoreClaim) -> Result<()> {
        let Change::Replace { membership: index } = Change::of(claim) else { return Ok(()) };
        let Self { shared, root } = self;
        let entry = shared.catalogue.read().group(claim.group).filter(|e| e.is_visible()).cloned();
        let Some(entry) = entry else { return Ok(()) };

        let reports = shared.survey_members(entry.id, root.timeout()).await;
        let mut known = Vec::new();
        for row in reports.values().filter_map(|report| report.rows.get(&entry.id)) {
            if !row.has_failed && !row.membership.is_empty() {
                let membership =
                    Membership::decode(row.membership.clone().into()).map_err(Error::fatal)?;
                known.push(membership);
            }
        }
        let Some(newest) = known.into_iter().max_by_key(|members| members.index) else {
            // If all replicas have failed or are lost, none can append the entry.
            return members(&shared.catalogue.read(), &entry, &reports, true).map(drop);
        };

        // If no replica knows a later membership than that of the claim, the claim can still take
        // effect.
        if newest.index <= index {
            shared.coordinator(entry.id, Membership { index, ..newest })?.fence().await?;
        }

        // The restore entry may have been committed before the fence. An undo finds that entry in
        // the archive only once it is applied, which the read waits for.
        let (kind, name) = Untyped::of(shared, &claim.name, root.timeout())?;
        let target = kind.target(entry.id, name).await;
        target.read(None, Consistency::Linearizable).await.map(drop)
    }

    /// Records that this group was just restored by itself, so that a resume or an undo of the
    /// unfinished restore does not replace it again.
    pub(in crate::groups) async fn keep(&self, name: String) -> Result<()> {
        if self.shared.catalogue.read().unfinished_restore().is_none() {
            return Ok(());
        }
        // This step holds for whichever restore is unfinished, so it needs no id.
        self.step(0, Step::Keep(name)).await.map_err(|error| {
            Error::unknown(format!(
                "the group is restored, but `raftctl restore --resume` or `--undo` may replace it \
                 again, because the catalogue does not answer ({error}): repeat this restore"
            ))
        })
    }
}
