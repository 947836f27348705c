//! Hands leadership to the voter with the highest [weight](crate::Member::leader_weight).
//!
//! Weights play no part in elections, so they never delay one. A leader hands over only to a voter of a higher weight
//! that has kept up for a while. That while doubles with each try, because a node may fail only when it leads.

use litemap::LiteMap;

use super::Node;
use crate::types::{Member, RaftId};

/// For how many election timeouts in a row a voter must keep up before the first try.
const STEADY_TIMEOUTS: u64 = 5;
/// How often that doubles.
const DOUBLINGS: u32 = 6;
/// After so many election timeouts without a try, the next one counts as the first.
const CALM_TIMEOUTS: u64 = 1000;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Preferred {
    /// For each voter that could take over, the tick since which that is so.
    since: LiteMap<RaftId, u64>,
    /// To whom this node has handed over last, how often in a row, and at which tick.
    tried: (RaftId, u32, u64),
}

impl Node {
    /// Called on each tick.
    pub(super) fn follow_weights(&mut self) {
        let (tick, timeout) = (self.tick, self.limits.election_tick);
        if !tick.is_multiple_of(timeout) {
            return;
        }
        let heavier = self.heavier_voters().unwrap_or_default();
        let Preferred { since, tried } = &mut self.leadership.preferred;
        since.retain(|id, _| heavier.iter().any(|(_, voter)| voter == id));
        let (last, count, at) = *tried;
        let tries = |id| if id == last && tick - at < CALM_TIMEOUTS * timeout { count } else { 0 };
        let is_steady = |(_, id): &(u32, RaftId)| {
            tick - *since.entry(*id).or_insert(tick) >= (STEADY_TIMEOUTS << tries(*id)) * timeout
        };
        let Some((_, best)) = heavier.into_iter().filter(is_steady).max() else { return };
        since.clear();
        *tried = (best, DOUBLINGS.min(tries(best) + 1), tick);
        self.begin_transfer_to(best);
        slog::info!(self.logger, "hands leadership to the voter with the highest weight"; "to" => self.node_of(best));
    }

    /// The weights and ids of those that keep up. None if this node cannot hand over now.
    fn heavier_voters(&self) -> Option<Vec<(u32, RaftId)>> {
        let calm = self.is_leader() && !self.hands_over() && !self.stopping;
        let sends = self.stays_for_transfer();
        let m = self.membership.as_ref().filter(|m| calm && !sends && !m.is_joint())?;
        let own = m.by_raft(self.raft_id)?.leader_weight();
        let fit = |id: RaftId| {
            // Nothing forces this transfer, so it must not cost any member its leader.
            let is_linked = self.reaches_all(id) && !self.calls_fail(id) && !self.was_refused(id);
            m.conf_state.voters.contains(&id) && self.unfit(id).is_none() && is_linked
        };
        let better = |member: &&Member| member.leader_weight() > own && fit(member.raft_id);
        Some(m.members.iter().filter(better).map(|m| (m.leader_weight(), m.raft_id)).collect())
    }
}
