//! The steps that only make the placement more even: zones, replicas, preferred leaders.
//!
//! Each kind is balanced by itself, and then the sum of all kinds, by steps that leave every kind as
//! even as it was.
//!
//! The planner calls `balance` last, when no node is silent or has just come. A group is *calm* if
//! it may be moved for balance: it is not pinned or moving, and all its replicas are sound and
//! agree. A `kind` of None stands for all kinds together, and `what` says whether replicas or
//! preferred leaders are counted. With 10, 10 and 4 replicas on three nodes, `level` moves one at a
//! time from the fullest node to the emptiest, until each has 8.

use std::collections::BTreeMap;

use super::{Condition, Planner, Reason};
use crate::base::zoo::{self, Bug};
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::multi_raft::node_of;
use crate::types::RaftId;

/// Two nodes count as even if they differ by one, or by at most the lower count divided by these
/// numbers: 4 % for replicas, and 2 % for leaders. That leaves every node within 5 % of the mean.
/// Leaders need the smaller tolerance, because nodes that share no group even out only through a
/// third one.
const REPLICA_TOLERANCE: u64 = 25;
const LEADER_TOLERANCE: u64 = 50;
/// A plan changes this many preferred leaders for each move that it may begin.
const LEADERS_PER_MOVE: usize = 4;

/// The groups that each node could give up, and how far they were searched for each receiver.
#[derive(Default)]
struct Offers<'a> {
    /// For each node, the groups with a replica there, or that prefer it as their leader.
    held: BTreeMap<RaftId, Vec<&'a Entry>>,
    /// Those of them that may move to a zone.
    by_zone: BTreeMap<(RaftId, &'a str), Vec<&'a Entry>>,
    /// For each giver and receiver, the place in the giver's list at which the search goes on.
    searched: BTreeMap<(RaftId, RaftId), usize>,
}

impl<'a> Planner<'a> {
    pub(super) fn balance(&mut self, max_moves: usize) {
        let is_calm = |entry: &&Entry| {
            let is_ready = |id: &RaftId| self.situation.is_sound(entry, *id);
            let is_free = !entry.is_pinned || zoo::has(Bug::PinIgnored);
            let is_settled = entry.is_visible() && entry.moving.is_none();
            let agrees = !self.situation.flaws.has_difference(entry.id);
            is_settled && is_free && agrees && entry.replicas.iter().all(is_ready)
        };
        if self.running >= max_moves {
            return;
        }

        let calm: Vec<&Entry> = self.catalogue.entries().filter(is_calm).collect();
        self.spread_over_zones(&calm, max_moves);

        let mut kinds: BTreeMap<Option<&str>, Vec<&Entry>> = BTreeMap::new();
        calm.iter().for_each(|entry| kinds.entry(Some(&entry.kind)).or_default().push(entry));
        let all = (self.catalogue.kinds().count() > 1).then_some((None, calm));
        let parts: Vec<_> = kinds.into_iter().chain(all).collect();
        for (kind, entries) in &parts {
            let most = max_moves.saturating_sub(self.running);
            self.level(*kind, entries, Reason::Replicas, most);
        }

        // A move may take the preferred leader along, so leaders are counted after the moves.
        if self.running > 0 {
            return;
        }
        for (kind, entries) in &parts {
            let most = max_moves.saturating_mul(LEADERS_PER_MOVE);
            self.level(*kind, entries, Reason::Leaders, most.saturating_sub(self.out.steps.len()));
        }
    }

    /// Moves a replica out of the fullest zone of a group, if another zone has two fewer.
    fn spread_over_zones(&mut self, calm: &[&'a Entry], max_moves: usize) {
        let catalogue = self.catalogue;
        let targets = self.targets();
        let zones: BTreeMap<&str, RaftId> =
            targets.iter().map(|node| (catalogue.zone_of(*node), *node)).collect();
        if zones.len() < 2 {
            return;
        }

        for entry in calm {
            if self.running >= max_moves {
                return;
            }
            let mates = |node: &RaftId| catalogue.zone_mates(*node, &entry.replicas);
            let most = entry.replicas.iter().map(mates).max().unwrap_or(0);
            let has_room = |node: &RaftId| mates(node) + 1 < most;
            if most < 2 || self.touched.contains(&entry.id) || !zones.values().any(has_room) {
                continue;
            }

            let from = self.surplus(entry);
            let to = self.replacement(entry, from, &targets).filter(has_room);
            if let Some(to) = to.filter(|to| !self.is_doubted(entry, *to)) {
                self.order(entry, from, to, Reason::Zones);
            }
        }
    }

    /// Takes at most `most` steps, each from the node with the most replicas or leaders of this kind
    /// to the node with the fewest that can take one.
    fn level(&mut self, kind: Option<&str>, entries: &[&'a Entry], what: Reason, most: usize) {
        let takers = self.targets();
        let is_heard = |node: &RaftId| self.condition(*node) < Condition::Silent;
        let mut nodes: Vec<RaftId> = self.catalogue.active().filter(is_heard).collect();
        let tolerance = if what == Reason::Leaders { LEADER_TOLERANCE } else { REPLICA_TOLERANCE };
        let least = u64::from(!zoo::has(Bug::BalanceUndone));
        let mut offers = None;

        for _ in 0..most {
            nodes.sort_by_cached_key(|node| {
                ([kind, None].map(|of| self.count(of, what, *node)), *node)
            });

            let is_uneven = |from: &RaftId, to: &RaftId| {
                let [from, to] = [from, to].map(|node| self.count(kind, what, *node));
                from.saturating_sub(to) > least.max(to / tolerance)
            };
            let may_take = |to: &&RaftId| {
                takers.contains(to) && (what == Reason::Leaders || self.has_room(**to))
            };

            // `nodes` is sorted from the emptiest to the fullest. Try the emptiest receiver first,
            // and for each receiver the fullest giver first.
            let found = nodes.iter().filter(may_take).find_map(|to| {
                nodes.iter().rev().take_while(|from| is_uneven(from, to)).find_map(|from| {
                    let offers = offers.get_or_insert_with(|| Offers::of(entries, what));
                    Some((self.take_offer(offers, what, *from, *to)?, *from, *to))
                })
            });
            let Some((entry, from, to)) = found else { return };

            // A step names the replica on a node. The receiver of a move has none yet, so the step
            // names the node itself.
            let on = |node| entry.replica_on(node).unwrap_or(node);
            self.order(entry, on(from), on(to), what);
        }
    }

    fn count(&self, kind: Option<&str>, what: Reason, node: RaftId) -> u64 {
        let load = self.loads.of(kind, node);
        if what == Reason::Leaders { load.leaders } else { load.replicas }
    }

    /// The next group whose replica or preference can go from one node to the other.
    fn take_offer(
        &self,
        offers: &mut Offers<'a>,
        what: Reason,
        from: RaftId,
        to: RaftId,
    ) -> Option<&'a Entry> {
        let catalogue = self.catalogue;
        let Offers { held, by_zone, searched } = offers;
        let keeps_zones = |entry: &&Entry| {
            let mates = |node| catalogue.zone_mates(node, &entry.replicas);
            catalogue.zone_of(from) == catalogue.zone_of(to) || mates(to) < mates(from).max(1)
        };
        let held = held.get(&from)?;
        let offered = if what == Reason::Leaders {
            held
        } else {
            by_zone
                .entry((from, catalogue.zone_of(to)))
                .or_insert_with(|| held.iter().copied().filter(keeps_zones).collect())
        };

        // A preference can go only to a node with a replica, and a replica only to a node without
        // one. The giver must have more of the group's kind, so that the kind stays as even as it
        // was.
        let fits = |entry: &&Entry| {
            let of_kind = |node| self.count(Some(&entry.kind), what, node);
            entry.replica_on(to).is_some() == (what == Reason::Leaders)
                && !self.touched.contains(&entry.id)
                && of_kind(from) > of_kind(to)
                && (what == Reason::Leaders
                    || !(catalogue.would_undo(entry, to) || self.is_doubted(entry, to)))
        };
        let start = searched.entry((from, to)).or_default();
        *start += offered[*start..].iter().position(fits).unwrap_or(offered.len() - *start);
        offered.get(*start).copied()
    }
}

impl<'a> Offers<'a> {
    fn of(entries: &[&'a Entry], what: Reason) -> Self {
        let mut offers = Self::default();
        for entry in entries {
            let is_offered = |id: &&RaftId| what != Reason::Leaders || **id == entry.leader;
            for replica in entry.replicas.iter().filter(is_offered) {
                offers.held.entry(node_of(*replica)).or_default().push(entry);
            }
        }
        offers
    }
}
