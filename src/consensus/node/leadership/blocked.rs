//! Deposes a leader whose heartbeats arrive, while its entries keep getting lost (R72).
//!
//! Heartbeats have their own connection, so they satisfy check-quorum even if the network drops
//! every large packet, as with a wrong MTU. No transfer helps, because its target would need the
//! whole log. So the leader steps down, and stays out of the election that its longer log would win.
//!
//! The same fault can drop a large command on its way to the leader, and block the calls of that
//! follower. The leader then has no large entry to lose, so it appends one as a test. If the fault is
//! the follower's, the other voters commit that entry, and no election follows.
//!
//! Invariants:
//! - Only losses that the transport reports are a sign. A slow link or a slow voter loses nothing,
//!   however long an entry takes.
//! - A leader stays if the other voters cannot do without it, because it still serves reads.

use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::envelope;
use crate::consensus::node::health::vitals::Vitals;
use crate::consensus::node::peers::Losses;
use crate::consensus::node::successor::reaches_all;
use crate::types::RaftId;

/// Losses count once they have gone on for `Config::request_timeout`, and at least for this many
/// election timeouts. Those of one short outage do not.
const LEAST_TIMEOUTS: u64 = 3;
/// For how many election timeouts the former leader does not campaign, unless another node leads.
const ABSTAINING_TIMEOUTS: u64 = 10;
/// The size of the entry that tests the links, in bytes. It exceeds a jumbo frame.
const TEST_SIZE: usize = 10_000;
/// How many election timeouts pass between two such entries.
const TEST_TIMEOUTS: u64 = 10;

/// The transport has lost messages or a snapshot for a peer.
pub(in crate::consensus::node) fn on_loss(core: &mut Core, peer: RaftId) {
    // All groups of a node share its connections, so one broken link would depose all their leaders.
    if !core.is_leader() || core.hosting.is_hosted() {
        return;
    }
    let tick = core.tick;
    let losses = &mut core.peers.entry(peer).losses;
    *losses = Some(Losses { first: losses.map_or(tick, |losses| losses.first), last: tick });
}

/// Appends a large entry if a voter cannot call this leader. Call it on each tick.
///
/// The entry blocks the connection of a faulty node for small entries too. So it is appended only if
/// the cluster can do without this leader, and also without the voters whose calls fail.
pub(in crate::consensus::node) fn test_links(core: &mut Core) {
    let calls_fail = |id: RaftId| core.is_active(id) && core.peers[id].calls_fail();
    let is_due = core.is_leader()
        && core.incoming_voters().iter().any(|id| calls_fail(*id))
        && core.tick >= core.election.tests_links_from;
    // The entry would block the connections of all groups, whose leaders do not step down.
    if !is_due || core.hosting.is_hosted() || core.hosting.is_catalogue {
        return;
    }

    let can_call = |id| id == core.raft_id() || (core.keeps_up(id) && !calls_fail(id));
    let may_append = !core.is_outdated() && !core.disk.refuses_commands();
    if may_append
        && core.is_quorum(can_call)
        && is_dispensable(core)
        && core.propose_data(envelope::padded(core.protocol(), TEST_SIZE)).is_ok()
    {
        core.election.tests_links_from = core.after_timeouts(TEST_TIMEOUTS);
    }
}

/// Whether the other voters are a quorum that could elect a leader and serve.
fn is_dispensable(core: &Core) -> bool {
    let is_fit = |id| core.is_active(id) && !core.peers[id].disk_low && reaches_all(core, id);
    core.is_quorum(|id| id != core.raft_id() && is_fit(id))
}

/// Steps down if no quorum is left without the voters that lose their entries. Call it on each tick.
/// Returns whether this node has stepped down.
pub(in crate::consensus::node) fn step_down(core: &mut Core, vitals: &mut Vitals) -> bool {
    let takes_entries = |id| core.is_active(id) && !is_blocked(core, id);
    if !core.is_leader() || core.is_quorum(takes_entries) || zoo::has(Bug::BlockedLeaderStays) {
        return false;
    }
    if !is_dispensable(core) {
        return false;
    }

    slog::warn!(
        core.logger,
        "giving up leadership: heartbeats reach the voters, but entries keep \
        getting lost; check the MTU of this node, and the limit on the size of a request in any \
        proxy between the nodes"
    );
    // This report keeps leader weights from bringing the leadership back.
    vitals.record_uncallable(core);
    abstain(core);
    true
}

/// Steps down without a successor, and stays out of the next election.
pub(super) fn abstain(core: &mut Core) {
    core.election.abstains_until = core.after_timeouts(ABSTAINING_TIMEOUTS);
    core.raw.raft.become_follower(core.term(), raft_rs::INVALID_ID);
}

fn is_blocked(core: &Core, id: RaftId) -> bool {
    let patience = || {
        let least = LEAST_TIMEOUTS * core.limits.election_tick;
        core.config.ticks(core.config.request_timeout).max(least)
    };
    if zoo::has(Bug::SlowMeansBlocked) {
        return !core.keeps_up(id) && !core.is_new_leader();
    }
    core.peers[id].losses.is_some_and(|Losses { first, last }| last - first > patience())
}
