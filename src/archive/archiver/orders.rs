//! Decides which member takes a base of which group.
//!
//! A *base* is a backup of one group, from which a restore replays the archived entries. The
//! archiver *orders* it in a poll, and the member reports the result in a later answer. Each round
//! calls `accept_bases` before it writes its segment, and `order_bases` after that.
//!
//! In the `Id` of a base, `number` is the id of the group, and `time` is the time of the order.
//!
//! A base comes from a replica that is not known to differ. A follower is preferred, because a
//! snapshot may block its Store.

use std::collections::{BTreeMap, BTreeSet};

use super::{Archiver, reserve};
use crate::archive::format::{Base, Group, Id, Offer, Segment, Taken};
use crate::archive::point::millis;
use crate::base::lock::lock;
use crate::types::NodeId;

/// The most bases that are ordered at a time. Further ones wait.
const MAX_ORDERS: usize = 256;
/// An order goes to another member after this many rounds without an answer.
const MAX_SILENCE: u32 = 3;
/// The pause after the first failure of a base, in milliseconds. Each further failure doubles it.
const FIRST_PAUSE: u64 = 250;
/// The longest such pause.
const MAX_PAUSE: u64 = 60_000;
/// This many failures in a row raise the alarm, even if an older base is enough.
const ALARMING_FAILURES: u32 = 6;
/// The archiver polls more often for this many milliseconds after an order.
const RECENT: u64 = 1000;

struct BaseOrder {
    id: Id,
    node: NodeId,
    /// The number of the chapter that was open when the base was ordered.
    chapter: u64,
    /// For how many rounds in a row the node has not answered.
    silence: u32,
}

/// How often in a row the base of a group has failed, and the last time and reason.
#[derive(Default)]
struct Failure {
    count: u32,
    time: u64,
    reason: String,
}

#[derive(Default)]
pub(super) struct Orders {
    /// By group.
    open: BTreeMap<u64, BaseOrder>,
    failures: BTreeMap<u64, Failure>,
    /// The groups that need a base, but could not get an order yet. The next poll asks all members
    /// about their replicas of these groups, even if those have no new entries.
    pub(super) due: BTreeSet<u64>,
    /// Limits the orders after the destination has been full.
    pub(super) budget: reserve::Budget,
}

impl Orders {
    /// The open orders of this node.
    pub(super) fn of(&self, node: NodeId) -> Vec<Id> {
        self.open.values().filter(|order| order.node == node).map(|order| order.id).collect()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = Id> {
        self.open.values().map(|order| order.id)
    }

    /// Cancels the orders that were given in this chapter or an earlier one, because the entries
    /// that follow their bases may be in this damaged chapter. Those bases are ordered again.
    pub(super) fn cancel_through(&mut self, chapter: u64) {
        self.open.retain(|_, order| order.chapter > chapter);
    }

    pub(super) fn are_recent(&self, now: u64) -> bool {
        self.ids().any(|id| now.abs_diff(id.time) < RECENT)
    }

    pub(super) fn explain(&self, group: u64) -> String {
        let failure = self.failures.get(&group).map(|failure| format!(". {}", failure.reason));
        format!("waits for a base backup{}", failure.unwrap_or_default())
    }

    pub(super) fn alarm(&self) -> Option<String> {
        self.failures.values().find(|f| f.count >= ALARMING_FAILURES).map(|f| f.reason.clone())
    }

    fn is_paused(&self, group: u64, now: u64) -> bool {
        // 250 ms after one failure, 500 ms after two, and so on. The 16 keeps the shift in range.
        let pause = |count: u32| (FIRST_PAUSE << (count - 1).min(16)).min(MAX_PAUSE);
        self.failures.get(&group).is_some_and(|f| now.abs_diff(f.time) < pause(f.count))
    }
}

impl Archiver {
    /// Adds the bases that members have finished to the segment and to the ledger.
    pub(super) fn accept_bases(&mut self, segment: &mut Segment) {
        let Self { orders: Orders { open, failures, .. }, ledger, answers, .. } = self;
        for (node, answer) in answers.iter() {
            for Taken { base, error } in &answer.bases {
                let id = base.id.number;
                let Some(order) = open.get(&id).filter(|order| order.id == base.id) else {
                    continue;
                };
                let chapter = order.chapter;
                let Some(group) = ledger.groups.get(&id) else { continue };
                open.remove(&id);

                if let Some(error) = error {
                    let count =
                        failures.get(&id).map_or(0, |failure| failure.count).saturating_add(1);
                    let reason = format!("Node {node} cannot back up {}: {error}", group.title());
                    failures.insert(id, Failure { count, time: segment.time, reason });
                    continue;
                }

                failures.remove(&id);
                ledger.add_base(Base { chapter, ..base.clone() });
                segment.bases.push(Base { chapter, ..base.clone() });
            }

            // Revoke the bases of a replica that has turned out to differ since it began them. A
            // member changes its number in `differed` at each such finding, and a base has the
            // number from its beginning.
            for (id, differed) in &answer.differed {
                let span = ledger.groups.get(id).and_then(|group| group.spans.last());
                let is_suspect =
                    |b: &&Base| b.node == *node && b.differed != *differed && !b.is_revoked;
                let suspect = span.iter().flat_map(|span| &span.bases).filter(is_suspect);
                segment.revoked.extend(suspect.map(|base| base.id));
            }
        }
        ledger.revoke(&segment.revoked);

        let live = |id: u64| ledger.groups.get(&id).filter(|group| group.deleted.is_none());
        failures.retain(|id, _| live(*id).is_some());
        open.retain(|_, order| {
            order.silence = if answers.contains_key(&order.node) { 0 } else { order.silence + 1 };
            order.silence < MAX_SILENCE
        });
    }

    /// Orders the bases that are due, first for the groups that have none.
    pub(super) fn order_bases(&mut self, now: u64) {
        let orders = &self.orders;
        let keep = millis(self.member.archive.keep);
        let is_due = |(id, group): &(&u64, &Group)| {
            let is_free = !orders.open.contains_key(id) && !orders.is_paused(**id, now);
            group.needs_base(now, keep) && is_free && self.leaders.contains_key(id)
        };
        let mut due: Vec<_> = self.ledger.groups.iter().filter(is_due).collect();
        // `false` sorts first, so the groups without a base lead the list.
        due.sort_by_key(|(_, group)| group.has_base());
        let due: Vec<u64> = due.into_iter().take(2 * MAX_ORDERS).map(|(id, _)| *id).collect();

        self.orders.due.clear();
        // After the destination has been full, the new bases must fit into the space of the
        // reserve.
        let was_full = lock(&self.tenure.room).was_full();
        let limit = if was_full { reserve::limit(&self.ledger) } else { u64::MAX };
        for group in due {
            let Some(node) = self.choose(group).filter(|_| self.orders.open.len() < MAX_ORDERS)
            else {
                self.orders.due.insert(group);
                continue;
            };

            let id = Id { term: self.term, number: group, time: now };
            let chapter = self.ledger.id.number;
            if !self.orders.budget.admit(&self.ledger, id, limit) {
                self.orders.due.insert(group);
                continue;
            }
            self.orders.open.insert(group, BaseOrder { id, node, chapter, silence: 0 });
        }
    }

    /// The node that is to take the base of this group. After a failure, the replicas take turns.
    fn choose(&self, group: u64) -> Option<NodeId> {
        let is_fit = |offer: &Offer| offer.is_running && !offer.differs && offer.last.index > 0;
        let mut fit: Vec<_> = self.offers(group).filter(|(_, offer)| is_fit(offer)).collect();
        // Followers come first, and among them the nodes with the fewest open orders.
        fit.sort_by_key(|(node, offer)| (offer.leads, self.orders.of(*node).len()));

        let failures = self.orders.failures.get(&group).map_or(0, |failure| failure.count);
        // Returns None if no replica is fit.
        let next = (failures as usize).checked_rem(fit.len())?;
        fit.get(next).map(|(node, _)| *node)
    }
}
