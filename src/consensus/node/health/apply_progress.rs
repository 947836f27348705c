//! Classifies the local Store: current, replaying, restoring, behind or hanging.
//!
//! A Store keeps up if it has applied what was committed an election timeout ago. After startup it
//! must first apply what was committed when the node first heard from a leader.
//!
//! This module only observes. It never calls the Store or cancels one of its calls. A leader whose
//! Store does not keep up steps down: see `Leadership::step_down_if_unhealthy`.

use crate::consensus::node::core::Core;
use crate::status::StoreState;
use crate::types::Index;

/// The observed progress of the local Store.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct ApplyProgress {
    /// The commit index, sampled once per election timeout.
    sampled_commit: Index,
    /// The index that ends the replay after startup. None until a leader is known.
    replay_target: Option<Index>,
    replayed: bool,
    /// The last tick at which the Store made progress or had no work.
    moved_at: u64,
    /// The applied index of the Store at the last tick.
    last_applied: Index,
    state: StoreState,
    /// The tick at which the Store entered `state`.
    since: u64,
}

impl ApplyProgress {
    /// The state of the Store, and for how many ticks it has been in that state.
    pub(in crate::consensus::node) fn state(&self, core: &Core) -> (StoreState, u64) {
        // Right after startup, the commit index may grow before the first tick updates `state`.
        let is_behind = core.store.applied < core.commit();
        if self.state == StoreState::Current && !self.replayed && is_behind {
            let restores = core.store.installing.is_some();
            return (if restores { StoreState::Restoring } else { StoreState::Replaying }, 0);
        }
        (self.state, core.tick.saturating_sub(self.since))
    }

    /// Whether the Store was behind (in any state but `StoreState::Current`) at the last tick.
    pub(in crate::consensus::node) fn lags(&self) -> bool {
        self.state != StoreState::Current
    }

    /// Whether the Store works, but is far behind. That is not so during a replay, nor once a
    /// snapshot or a backup is queued to replace the state.
    pub(in crate::consensus::node) fn has_backlog(&self, core: &Core) -> bool {
        self.state == StoreState::Behind && !is_restoring(core)
    }

    /// A query holds the state of the Store, so applies wait. On a leader, this restarts the timers
    /// by which it would step down: the followers answer their callers themselves, and the wait
    /// ends at the deadline of the query (R39).
    pub(in crate::consensus::node) fn on_lent(&mut self, core: &Core) {
        if core.is_leader() && core.tick - self.moved_at >= core.limits.election_tick / 2 {
            self.moved_at = core.tick;
            self.since = core.tick;
        }
    }

    /// Progress within a batch. The Store still counts as behind.
    pub(in crate::consensus::node) fn on_busy(&mut self, core: &Core) {
        self.moved_at = core.tick;
    }

    /// Ends the replay before the next tick, so that a node which serves calls is ready.
    #[inline]
    pub(in crate::consensus::node) fn on_applied(&mut self, core: &mut Core) {
        let raft = &core.raw.raft;
        if self.replayed || raft.leader_id == 0 || core.store.applied < core.commit() {
            return;
        }
        self.replayed = raft.commit_to_current_term();
        core.status_changed |= self.replayed;
        if self.replayed && self.state == StoreState::Replaying {
            self.state = StoreState::Current;
            self.since = core.tick;
        }
    }

    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core) {
        let tick = core.tick;
        let commit = core.commit();
        let applied = core.store.applied;
        if tick.is_multiple_of(core.limits.election_tick) {
            core.store.expected = std::mem::replace(&mut self.sampled_commit, commit);
        }

        // Time that effects spend waiting for the disk does not count against the Store.
        let has_no_work = applied >= core.store.emitted;
        if applied != self.last_applied || has_no_work || !core.store.held.is_empty() {
            self.moved_at = tick;
            self.last_applied = applied;
        }

        if core.raw.raft.leader_id != 0 {
            self.replay_target.get_or_insert(commit);
        }
        self.replayed |= self.replay_target.is_some_and(|target| applied >= target);

        let state = self.classify(core);
        if state != self.state {
            self.since = if state == StoreState::Hanging { self.moved_at } else { tick };
            self.state = state;
            core.status_changed = true;
        }
    }

    fn classify(&self, core: &Core) -> StoreState {
        let store = &core.store;
        let late = store.applied < store.expected.min(store.emitted);
        if is_restoring(core) {
            StoreState::Restoring
        } else if late && core.tick - self.moved_at > core.limits.election_tick {
            StoreState::Hanging
        } else if !self.replayed && (late || self.replay_target.is_some()) {
            StoreState::Replaying
        } else if late {
            StoreState::Behind
        } else {
            StoreState::Current
        }
    }
}

fn is_restoring(core: &Core) -> bool {
    let store = &core.store;
    let replaces = core.replacements.last(store.emitted) > store.applied;
    store.installing.is_some() || store.is_paused || replaces
}
