//! Makes sure that a restore can be undone, before it replaces anything. `undo` later finds the
//! point for that.
//!
//! Invariant (R55): a restore replaces only states that the archive has. There are two exceptions:
//! a forced restore, and one that brings the history of another cluster into a cluster that has not
//! archived a ledger yet.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::lineage::Lineage;
use super::{Reading, await_segment};
use crate::archive::format::{Damage, Group, reason};
use crate::archive::reader::Current;
use crate::error::{Error, Result};

impl Reading {
    /// Brings the history of this node's cluster up to date.
    pub(super) async fn reload(&self, own: &mut Current) -> Result<()> {
        *own = self.member.objects()?.reload(std::mem::take(own)).await?;
        Ok(())
    }

    /// Waits until the history of this node's cluster has the live states that these lineages are
    /// to replace. `own` is that history, and `self.cluster` is the cluster whose history is
    /// restored.
    pub(super) async fn await_replaced_states(
        &self,
        lineages: &[Lineage<'_>],
        own: &mut Current,
    ) -> Result<()> {
        let objects = self.member.objects()?;
        let limit = self.options.mailbox.timeout();
        let is_foreign = self.cluster != self.member.cluster()?;
        // `objects` are those of this node's cluster, which has no ledger if it is new. It must be
        // able to restore the history of a lost cluster even if the destination is full or
        // read-only. Its own state could never be archived there, so it does not wait for that.
        if self.options.is_forced || (is_foreign && objects.ledgers().await?.is_empty()) {
            return self.reload(own).await;
        }

        let names: BTreeSet<&String> = lineages.iter().map(|lineage| &lineage.group.name).collect();
        let lacks_base = |group: &&Group| {
            group.deleted.is_none() && names.contains(&group.name) && !group.has_base()
        };

        let began = Instant::now();
        let cause = loop {
            if let Err(error) = await_segment(&self.member, limit).await {
                break reason(error);
            }
            self.reload(own).await?;
            if let Some(damage) = own.damage.clone() {
                let cause = format!("{damage}. The cluster now takes a new base");
                // `u64::MAX` reports every chapter as damaged, so that the archiver orders new
                // bases.
                self.tell_archiver(Damage { bases: Vec::new(), chapter: u64::MAX, reason: damage });
                break cause;
            }
            let Some(group) = own.ledger.groups.values().find(lacks_base) else { return Ok(()) };
            if began.elapsed() >= limit {
                break format!("{} waits for a base backup", group.title());
            }
        };

        let advice = "Retry later, or use --force, or History::force";
        Err(Error::not_ready(format!("this restore could not be undone: {cause}. {advice}")))
    }
}
