//! Measures how well members keep up with the log, in laps (the rounds of the Raft thesis, section
//! 4.2.1). On that basis a leader promotes learners that have caught up and, if configured, removes
//! dead voters.
//!
//! A *lap* begins with the last index of the log as its target, and ends when the member has
//! acknowledged that index. If that took less than an election timeout, the member has *caught up*.
//! An *apply lap* does the same for the commit index and the Store of the member, without a time
//! limit. `Changes::tick` calls this module on a leader.

use raft_rs::ProgressState;

use super::plan::{Planner, Verdict, may_promote};
use super::propose;
use super::target::Target;
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::{ApplyLap, Lap};
use crate::consensus::node::reads::Reads;
use crate::consensus::node::roll_call::RollCall;
use crate::types::Member;

/// Starts a new catch-up lap for every member that has reached the target index of its last one.
pub(super) fn advance_laps(core: &mut Core) {
    let Some(membership) = &core.membership else { return };
    let own = core.raft_id();
    let last = core.last_index();
    let tick = core.tick;
    let commit = core.commit();

    for id in membership.members.iter().map(|m| m.raft_id).filter(|id| *id != own) {
        let Some(progress) = core.raw.raft.prs().get(id) else { continue };
        // A voter gets a longer limit than a learner, so that one late heartbeat does not make it
        // count as lagging.
        let max_silence = if core.is_learner(id) {
            core.limits.heartbeat_tick * 2
        } else {
            core.limits.election_tick
        };
        // A member that has the whole log stays in Probe until there is something to send.
        let replicates = progress.state == ProgressState::Replicate || progress.matched >= last;
        let is_live = replicates && core.silent_ticks(id).is_some_and(|t| t <= max_silence);
        let peer = core.peers.entry(id);
        if !is_live {
            peer.lap = None;
            continue;
        }

        let fresh = Lap { target: last, started: tick, caught_up: None };
        let lap = peer.lap.get_or_insert(fresh);
        if progress.matched >= lap.target {
            let fast = tick - lap.started < core.limits.election_tick;
            *lap = Lap { caught_up: fast.then_some(tick), ..fresh };
        }

        let lap = peer.apply_lap.get_or_insert(ApplyLap { target: commit, reached: None });
        if peer.applied.is_some_and(|applied| applied >= lap.target) {
            *lap = ApplyLap { target: commit, reached: Some((lap.target, tick)) };
        }
    }
}

/// Promotes one learner that has caught up (R17). Returns whether a change was proposed.
pub(super) fn promote_learner(core: &mut Core) -> bool {
    let Some(membership) = &core.membership else { return false };
    let mut learners = membership.members.iter().filter(|m| core.is_learner(m.raft_id));
    let ready = learners.find(|m| {
        !m.learner_only && may_promote(core, m) && membership.voter_blocking(m).is_none()
    });
    let Some(id) = ready.map(|m| m.raft_id) else { return false };

    let verdict = plan_now(core, &RollCall::default(), |target| target.make_voter(id));
    let Some(Verdict::Append(plan)) = verdict else { return false };
    core.peers.entry(id).lap = None;
    let proposed = propose(core, plan);
    if let Err(error) = &proposed {
        slog::warn!(core.logger, "cannot promote a learner yet"; "reason" => %error);
    }
    proposed.is_ok()
}

/// Removes one voter that has been silent for longer than `Config::remove_dead_after`. Returns
/// whether a change was proposed.
pub(super) fn remove_dead_voter(
    core: &mut Core,
    roll_call: &mut RollCall,
    reads: &mut Reads,
) -> bool {
    let Some(limit) = core.limits.remove_dead_after else { return false };
    let is_dead = |m: &&Member| {
        m.raft_id != core.raft_id()
            && core.incoming_voters().contains(&m.raft_id)
            && core.silent_ticks_as_leader(m.raft_id) > limit
            && core.may_give_up(m.raft_id)
    };
    let Some(dead) = core.members().iter().find(is_dead).cloned() else { return false };

    let verdict = plan_now(core, roll_call, |target| target.remove(dead.raft_id));
    if matches!(verdict, Some(Verdict::RollCall)) {
        roll_call.send(core, reads);
    }
    let Some(Verdict::Append(plan)) = verdict else { return false };
    let proposed = propose(core, plan);
    match &proposed {
        Ok(()) => slog::warn!(core.logger, "removing a voter that has been silent for too long";
            "peer" => dead.node_id, "addr" => dead.addr,
            "ticks" => core.silent_ticks_as_leader(dead.raft_id)),
        Err(e) => slog::warn!(core.logger, "cannot remove a silent voter yet"; "reason" => %e),
    }
    proposed.is_ok()
}

/// Plans this change of the members. None if it is refused, as when the new voters would have no
/// live quorum.
fn plan_now(
    core: &Core,
    roll_call: &RollCall,
    change: impl FnOnce(&mut Target),
) -> Option<Verdict> {
    Planner::new(core, roll_call).and_then(|planner| planner.plan_with(change)).ok()
}
