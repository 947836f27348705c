//! Checks that a restore can be undone, and finds the point that undoes it.
//!
//! Invariant (R55): unless it is forced, a restore replaces only states that the archive has.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::chain::Chain;
use super::reports::RestoredState;
use super::{Reading, await_segment};
use crate::archive::format::{Damage, Group, Ledger, reason};
use crate::archive::point::{Point, time_at};
use crate::archive::reader::Current;
use crate::error::{Error, Result};

impl Reading {
    /// Brings the history of this node's cluster up to date.
    pub(super) async fn reload(&self, own: &mut Current) -> Result<()> {
        *own = self.member.objects()?.reload(std::mem::take(own)).await?;
        Ok(())
    }

    /// Waits until the history of this node's cluster has the live states that these chains are to
    /// replace.
    pub(super) async fn prepare_undo(&self, chains: &[Chain<'_>], own: &mut Current) -> Result<()> {
        let (objects, limit) = (self.member.objects()?, self.options.mailbox.timeout());
        let is_foreign = self.cluster != self.member.cluster()?;
        // A new cluster must be able to recover from a destination that is full or read-only.
        if self.options.is_forced || (is_foreign && objects.ledgers().await?.is_empty()) {
            return self.reload(own).await;
        }
        let names: BTreeSet<&String> = chains.iter().map(|chain| &chain.group.name).collect();
        let lacks = |g: &&Group| g.deleted.is_none() && names.contains(&g.name) && !g.has_base();
        let began = Instant::now();
        let cause = loop {
            if let Err(error) = await_segment(&self.member, limit).await {
                break reason(error);
            }
            self.reload(own).await?;
            if let Some(damage) = own.damage.clone() {
                let cause = format!("{damage}. The cluster now takes a new base");
                self.tell_archiver(Damage { bases: Vec::new(), chapter: u64::MAX, reason: damage });
                break cause;
            }
            let Some(group) = own.ledger.groups.values().find(lacks) else { return Ok(()) };
            if began.elapsed() >= limit {
                break format!("{} waits for a base backup", group.title());
            }
        };
        let advice = "Retry later, or use --force, or History::force";
        Err(Error::NotReady {
            reason: format!("this restore could not be undone: {cause}. {advice}"),
        })
    }
}

/// Gives each state the last index before its restore. Returns the point of the first restore of
/// any chain, because one whose outcome is unknown may have been restored too.
pub(super) fn find(
    before: &Ledger,
    after: &Ledger,
    chains: &[Chain<'_>],
    states: &mut [RestoredState],
) -> Option<Point> {
    let mut replaced = BTreeMap::new();
    for (id, group) in &after.groups {
        let known = before.groups.get(id).map(Group::last).unwrap_or_default();
        let span = group.spans.iter().rfind(|span| span.undo.is_some() && span.last >= known);
        replaced.extend(
            span.filter(|span| span.usable().next().is_some()).map(|span| (group.label(), span)),
        );
    }
    for state in states {
        state.undo = replaced.get(&state.group).map(|span| span.last.index);
    }
    let times = chains.iter().filter_map(|chain| replaced.get(&chain.group.label())?.undo);
    times.min().map(time_at).map(Point::Undo)
}

/// The `Span.undo` of the first restore of a group after the one with this value.
pub(super) fn first_after(group: &Group, after: u64) -> Option<u64> {
    group.spans.iter().filter_map(|span| span.undo).find(|undo| *undo > after)
}

/// The point that undoes all restores after the one with this `Span.undo`, in the groups that are not
/// among these sorted names.
pub(super) fn point_after(ledger: &Ledger, after: u64, kept: &[String]) -> Option<Point> {
    let groups = ledger.groups.values().filter(|group| kept.binary_search(&group.name).is_err());
    let times = groups.filter_map(|group| first_after(group, after));
    times.min().map(time_at).map(Point::Undo)
}
