//! Decides from the last poll which groups are completely archived.
//!
//! A group *lags* if the archive may lack one of its acknowledged writes, or has no base (backup)
//! from which to replay them.
//!
//! Invariant (R55): a group without new offers may still have new writes on a silent node. So it
//! lags unless a node that has led it still answers.

use super::Archiver;
use crate::archive::format::{Group, Offer};

/// Why a group is not archived up to now.
pub(super) enum Lag {
    /// A member offers entries that the archive lacks.
    Entries,
    /// No answering node is known to have led the group, so further entries may exist.
    Leader,
    /// The last span of the group has no sound base.
    Base,
}

impl Archiver {
    /// Why this group is not archived up to the last poll, if it is not.
    pub(super) fn lag(&self, id: u64, group: &Group) -> Option<Lag> {
        // The entries of a replica that differs are never fetched. A deleted group would lag for
        // ever if they counted.
        let is_ahead =
            |offer: Offer| offer.last > group.last() && !(offer.differs && group.deleted.is_some());
        if self.offers(id).any(|(_, offer)| is_ahead(offer)) {
            Some(Lag::Entries)
        } else if group.deleted.is_some() {
            None
        } else if !self.leaders.contains_key(&id) {
            Some(Lag::Leader)
        } else {
            (!group.has_base()).then_some(Lag::Base)
        }
    }

    /// The newest restorable time of a group that lags.
    ///
    /// Without a base, its new entries make no time restorable, so it keeps the time at which it
    /// began to lag.
    pub(super) fn lags_since(&self, id: u64) -> u64 {
        if self.ledger.groups.get(&id).is_some_and(Group::has_base) {
            self.ledger.complete(id)
        } else {
            self.ledger.lagging.get(&id).copied().unwrap_or(self.ledger.time)
        }
    }

    /// Why this group lags, as a sentence for the health of the nodes. None if it does not lag.
    pub(super) fn explain_lag(&self, id: u64) -> Option<String> {
        let group = self.ledger.groups.get(&id)?;
        let why = match (self.lag(id, group)?, self.silent.first_key_value()) {
            (Lag::Entries, _) => "has commands that are not archived yet".to_owned(),
            // An archiver begins again after an error, and knows no leaders before its first poll.
            (Lag::Leader, None) if self.answers.is_empty() => {
                "waits for the archiver: the health of the cluster's leader has the cause"
                    .to_owned()
            }
            (Lag::Leader, None) => "has no leader".to_owned(),
            (Lag::Leader, Some((node, error))) => {
                format!("has no leader that answers the archiver. Node {node}: {error}")
            }
            (Lag::Base, _) => self.orders.explain(id),
        };
        Some(format!("{} {why}", group.title()))
    }
}
