//! Moves leadership away from a broken link, to a voter that reaches both of its ends (R30).
//!
//! A member that is cut off from the leader alone cannot win an election, and serves no call. So a
//! leader that misses the responses of a member has the other voters probe all members, as in SWIM:
//!
//! ```text
//! leader ── Ask ──► voter ── Ping ──► member ── Pong ──► voter ── Reached ──► leader
//! ```
//!
//! A probe never reaches the engine, and does not make its sender count as active. Invariants:
//! - The next leader reaches every member that this one does, and at least one more. So leadership
//!   comes to rest.
//! - The former leader reports the link as broken until one of its own pings is answered. Until
//!   then, no optional transfer goes to either end.
//!
//! `probes` has their form on the wire. `health::mesh` uses the same probes to watch the links
//! between followers, and `starved` to find a quorum without the leader.

use super::probes;
use crate::base::internal::attachment::Probe;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::health::mesh::{self, Mesh};
use crate::consensus::node::snapshots::pins;
use crate::consensus::node::successor::is_good_choice;
use crate::types::{Message, RaftId};

/// For how many election timeouts a voter must reach more members before it takes over. A member
/// that starts may connect to that voter before it connects to the leader.
const WAIT_TIMEOUTS: u64 = 2;
/// The wait doubles with each attempt, this many times, because a member may answer pings and still
/// follow no leader.
const MAX_DOUBLINGS: u32 = 7;
/// The attempts are forgotten if the search begins this many election timeouts after the last one,
/// doubled like the wait.
const RESET_TIMEOUTS: u64 = 20;

/// A leader's search for a voter that reaches more members.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Bridge {
    /// The pings that were answered within the last election timeout.
    reached: Vec<AnsweredPing>,
    /// The tick since which there has been such a voter.
    found: Option<u64>,
    /// No probe begins before this tick.
    next_probe: u64,
    /// The number of recent transfers.
    attempts: u32,
    /// The tick of the last transfer.
    last_attempt: u64,
    /// None if this node does not watch the links between its followers.
    pub(in crate::consensus::node) mesh: Option<Box<Mesh>>,
}

/// A voter has reported at this tick that a member has answered its ping.
#[derive(Debug)]
struct AnsweredPing {
    voter: RaftId,
    member: RaftId,
    tick: u64,
}

#[cfg(feature = "groups")]
impl crate::consensus::node::Node {
    /// Whether a transfer that a broken link has caused may still be running.
    pub(crate) fn is_leaving_broken_link(&self) -> bool {
        let bridge = &self.leadership.bridge;
        bridge.attempts > 0
            && self.core.tick <= bridge.last_attempt + self.core.limits.election_tick
    }
}

impl Bridge {
    /// Whether a transfer is about to begin, so that this leader must not sleep.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn is_pending(&self) -> bool {
        self.found.is_some()
    }

    pub(in crate::consensus::node) fn on_probe(
        &mut self,
        core: &mut Core,
        from: RaftId,
        probe: Probe,
    ) {
        let leader = core.raw.raft.leader_id;
        let is_member = |id| others(core).any(|other| other == id);
        match probe {
            Probe::Ask(_) if from == leader => send(core, Probe::Ping(true), |_, id| id != from),
            // With a stalled disk, this member may answer no leader.
            Probe::Ping(_) if !core.is_disk_stalled() => {
                core.out.push(Effect::Send(vec![probes::message(core, from, Probe::Pong(true))]));
            }
            Probe::Pong(_) if is_member(from) => {
                core.peers.entry(from).is_cut_off = false;
                send(core, Probe::Reached(from), |_, id| id == leader);
            }
            Probe::Reached(member) if core.is_leader() && is_member(from) && is_member(member) => {
                self.reached.retain(|ping| ping.voter != from || ping.member != member);
                self.reached.push(AnsweredPing { voter: from, member, tick: core.tick });
                if let Some(mesh) = &mut self.mesh {
                    mesh.on_reached(core, from, member);
                }
                self.search(core);
            }
            Probe::Ask(_) | Probe::Ping(_) | Probe::Pong(_) | Probe::Reached(_) => {}
        }
    }

    /// Sends the probes that are due. Returns the voter to transfer leadership to now, if any. With
    /// `asks_all`, every voter that this leader hears must probe, even one that cannot take over.
    pub(in crate::consensus::node) fn tick(
        &mut self,
        core: &mut Core,
        is_transferring: bool,
        asks_all: bool,
    ) -> Option<RaftId> {
        let tick = core.tick;
        let timeout = core.limits.election_tick;

        let asks = asks_all || core.is_leader() && others(core).any(|id| is_missing(core, id));
        let pings = core.peers.iter().any(|(_, peer)| peer.is_cut_off);
        if (asks || pings) && tick >= self.next_probe {
            self.next_probe = tick + timeout / 3;
            let is_asked = |core: &Core, id| {
                if asks_all { mesh::takes_part(core, id) } else { is_good_choice(core, id) }
            };
            send(core, Probe::Ask(true), |core, id| asks && is_asked(core, id));
            send(core, Probe::Ping(true), |core, id| core.peers[id].is_cut_off);
        }
        if let Some(mesh) = &mut self.mesh
            && mesh.tick(core)
        {
            send(core, Probe::Ask(true), mesh::takes_part);
        }

        let best = self.search(core)?;
        let found = self.found?;
        let forgotten_at = self.last_attempt + (RESET_TIMEOUTS << self.attempts) * timeout;
        let attempts = if found < forgotten_at { self.attempts } else { 0 };
        let is_busy = is_transferring || core.stopping || pins::must_keep_leading(core);
        if is_busy || tick - found < (WAIT_TIMEOUTS << attempts) * timeout {
            return None;
        }

        for AnsweredPing { voter, member, .. } in std::mem::take(&mut self.reached) {
            if voter == best && is_missing(core, member) {
                core.peers.entry(member).is_cut_off = true;
                slog::warn!(core.logger, "transferring leadership: the link to a member is broken, \
                    and another voter reaches it; check the network between this node and the peer";
                    "peer" => core.node_of(member), "to" => core.node_of(best));
            }
        }
        self.found = None;
        self.attempts = MAX_DOUBLINGS.min(attempts + 1);
        self.last_attempt = tick;
        Some(best)
    }

    /// Whether a member is this voter, or has recently answered its ping.
    pub(super) fn reaches(&self, voter: RaftId, member: RaftId) -> bool {
        member == voter || self.reached.iter().any(|p| p.voter == voter && p.member == member)
    }

    /// The fit voter that reaches the most members, if it would be a better leader.
    fn search(&mut self, core: &Core) -> Option<RaftId> {
        let is_recent = |at: u64| core.tick - at <= core.limits.election_tick;
        self.reached.retain(|ping| core.is_leader() && is_recent(ping.tick));

        let reached = |voter: RaftId| self.reached.iter().filter(move |ping| ping.voter == voter);
        let is_better = |voter: &RaftId| {
            reached(*voter).any(|ping| is_missing(core, ping.member))
                && others(core).all(|id| self.reaches(*voter, id) || is_missing(core, id))
                && is_good_choice(core, *voter)
        };
        let best = others(core).filter(is_better).max_by_key(|voter| reached(*voter).count());

        self.found = best.map(|_| self.found.unwrap_or(core.tick));
        best
    }
}

fn others(core: &Core) -> impl Iterator<Item = RaftId> {
    let joined = core.members().iter().filter(|member| member.has_joined());
    joined.map(|member| member.raft_id).filter(|id| *id != core.raft_id())
}

/// Whether a member has not responded to this leader for an election timeout. It may still be
/// active: if only one direction is broken, its campaigns arrive.
fn is_missing(core: &Core, id: RaftId) -> bool {
    let peer = &core.peers[id];
    // A learner that waits for its first snapshot sends only responses, and those have no report.
    let is_empty = core.matched(id) == 0 && !core.incoming_voters().contains(&id);
    let responded = if is_empty { peer.heard } else { peer.report.as_ref().map(|r| r.tick) };
    core.tick - responded.unwrap_or(0).max(core.election.led_since) > core.limits.election_tick
}

fn send(core: &mut Core, probe: Probe, is_for: impl Fn(&Core, RaftId) -> bool) {
    let receivers = others(core).filter(|id| is_for(core, *id));
    let messages: Vec<Message> = receivers.map(|to| probes::message(core, to, probe)).collect();
    if !messages.is_empty() {
        core.out.push(Effect::Send(messages));
    }
}
