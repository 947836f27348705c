//! Tracks whether the Stores keep up with what is committed. A node watches its own Store. A leader also
//! learns from heartbeat responses what the other Stores have applied. Its heartbeats tell the followers
//! how healthy it finds the cluster.
//!
//! A Store keeps up if it has applied what was committed an election timeout ago. After a start, it must
//! first apply what was committed when the node first heard a leader.
//!
//! This code never touches a Store and never ends a call of one. If the leader's Store does not keep up,
//! the leader hands over to a voter whose Store does. If there is no such voter, it stays leader.

use std::collections::BTreeSet;

use litemap::LiteMap;

use super::Node;
use crate::status::{Level, StoreState};
use crate::types::{HeartbeatExtra, Index, Message, RaftId, Term, eraftpb::MessageType};

/// How long a leader tolerates its own Store before it hands over, in election timeouts: with a
/// Store that does nothing, and with one that works but does not keep up. The second is also the
/// time between two tries to hand over.
const IDLE_TIMEOUTS: u64 = 3;
const LATE_TIMEOUTS: u64 = 6;

/// A leader sends a snapshot within this many heartbeats to a follower that needs one.
const HEARTBEATS: u64 = 5;

/// In a heartbeat response: the disk of the sender is nearly full.
const FULL: u32 = 4;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Storing {
    /// The commit index at the last two marks, which are an election timeout apart.
    marks: (Index, Index),
    /// What the Store must apply after the start before it counts as current. None until a leader is known.
    first: Option<Index>,
    /// Whether the Store has reached `first`.
    begun: bool,
    /// The tick at which the Store last applied something or had nothing to do, and its applied index then.
    moved: (u64, Index),
    /// The state of the Store, and the tick at which it entered that state.
    state: (StoreState, u64),
    /// The applied index of each other Store, as reported to this leader.
    others: LiteMap<RaftId, Index>,
    /// The members that have reported to this leader that their disk is nearly full.
    full: BTreeSet<RaftId>,
    /// The last index that each member has acknowledged to this leader, and the tick at which it last grew.
    acknowledged: LiteMap<RaftId, (Index, u64)>,
    /// The leader's commit index in its last append.
    ahead: Index,
    /// How healthy the leader of a term finds the cluster, from its heartbeats.
    heard: Option<(Term, Level)>,
    /// How healthy this leader finds the cluster, and the tick at which it judged that.
    verdict: Option<(u64, Level)>,
    /// This leader does not try to hand over before this tick.
    not_before: u64,
}

impl Storing {
    /// Records the commit index in the leader's last append.
    pub(super) fn leader_is_at(&mut self, commit: Index) {
        self.ahead = commit;
    }

    /// Forgets what members reported before: this node begins to lead, or no longer leads.
    pub(super) fn leader_changed(&mut self) {
        self.others.clear();
        self.full.clear();
        self.acknowledged.clear();
        self.verdict = None;
    }
}

impl Node {
    /// The state of this node's Store, and for how many ticks it has been in it.
    pub(super) fn store_state(&self) -> (StoreState, u64) {
        let (state, since) = self.leadership.storing.state;
        // After a start, a leader may be heard before the first tick judges the Store.
        let is_behind = self.store_applied < self.raw.raft.raft_log.committed;
        if state == StoreState::Current && !self.leadership.storing.begun && is_behind {
            let restores = self.installing.is_some();
            return (if restores { StoreState::Restoring } else { StoreState::Replaying }, 0);
        }
        (state, self.tick.saturating_sub(since))
    }

    /// On a follower, how healthy the leader finds the cluster. None if the leader does not report it.
    pub(super) fn leader_says(&self) -> Option<Level> {
        let raft = &self.raw.raft;
        let (term, level) = self.leadership.storing.heard?;
        (term == raft.term && raft.leader_id != 0 && !self.is_leader()).then_some(level)
    }

    /// Whether a leader may soon send a newer snapshot, right after a start. Then there is no need
    /// to restore the present one, which may take long. False once appends have brought this log up
    /// to the leader's commit index. It may also be false if the disk has no room for them.
    pub(crate) fn may_get_snapshot(&self) -> bool {
        let raft = &self.raw.raft;
        if self.is_leader() || raft.prs().is_singleton() {
            return false;
        }
        let patience = match raft.leader_id {
            0 => 2 * self.limits.election_tick,
            _ => HEARTBEATS * self.limits.heartbeat_tick,
        };
        let met = raft.leader_id != 0
            && self.agreed.is_of(raft.term)
            && self.last_index() >= self.leadership.storing.ahead;
        self.snapshots.receives().is_some() || (!met && self.leader_ticks() <= patience)
    }

    /// On a leader, the index that a member's Store has applied. None if the member has not reported it.
    pub(super) fn applied_by(&self, id: RaftId) -> Option<Index> {
        let own = (id == self.raft_id).then_some(self.store_applied);
        own.or_else(|| self.leadership.storing.others.get(&id).copied())
            .filter(|_| self.is_leader())
    }

    /// Whether the Store of a member is known not to keep up.
    pub(super) fn store_lags(&self, id: RaftId) -> bool {
        if id == self.raft_id {
            return self.leadership.storing.state.0 != StoreState::Current;
        }
        self.applied_by(id).is_some_and(|applied| applied < self.leadership.storing.marks.0)
    }

    /// On a leader, whether a member has acknowledged new entries within the last election timeout.
    pub(super) fn advances(&self, id: RaftId) -> bool {
        let grown = self.leadership.storing.acknowledged.get(&id);
        grown.is_some_and(|(_, at)| self.tick - at <= self.limits.election_tick)
    }

    fn note_acknowledged(&mut self) {
        if !self.is_leader() {
            return;
        }
        let known = &mut self.leadership.storing.acknowledged;
        for (id, progress) in self.raw.raft.prs().iter() {
            let (matched, at) = known.entry(*id).or_insert((progress.matched, 0));
            if progress.matched > *matched {
                (*matched, *at) = (progress.matched, self.tick);
            }
        }
    }

    /// Takes the fields of a heartbeat, or of its response, that are not part of Raft.
    pub(super) fn take_aside(&mut self, from: RaftId, kind: MessageType, aside: HeartbeatExtra) {
        if kind == MessageType::MsgHeartbeatResponse && self.is_leader() {
            // This may be less than before: a volatile Store starts empty after a restart.
            if let Some(applied) = aside.applied.checked_sub(1) {
                self.leadership.storing.others.insert(from, applied);
            }
            if aside.health == FULL {
                self.leadership.storing.full.insert(from);
            } else {
                self.leadership.storing.full.remove(&from);
            }
            self.note_versions(from, aside.protocol, aside.program);
        } else if kind == MessageType::MsgHeartbeat && from == self.raw.raft.leader_id {
            let level = match aside.health {
                1 => Some(Level::Healthy),
                2 => Some(Level::Degraded),
                3 => Some(Level::AtRisk),
                4 => Some(Level::Unavailable),
                _ => None,
            };
            let heard = level.map(|level| (self.raw.raft.term, level));
            self.status_changed |= self.leadership.storing.heard != heard;
            self.leadership.storing.heard = heard;
        }
    }

    /// Whether a member has told this leader that its disk is nearly full.
    pub(super) fn disk_is_short(&self, id: RaftId) -> bool {
        self.leadership.storing.full.contains(&id)
    }

    /// Fills in the fields of a heartbeat, or of its response, that are not part of Raft.
    pub(super) fn add_aside(&mut self, message: &mut Message) {
        match message.inner.get_msg_type() {
            MessageType::MsgHeartbeatResponse => {
                message.aside.applied = self.store_applied + 1;
                message.aside.health = if self.lacks_room() { FULL } else { 0 };
                message.aside.protocol = self.limits.protocol;
                message.aside.program = self.limits.program;
            }
            MessageType::MsgHeartbeat => {
                message.aside.health = match self.verdict() {
                    Level::Healthy => 1,
                    Level::Degraded => 2,
                    Level::AtRisk => 3,
                    Level::Unavailable => 4,
                };
            }
            // No other message has such fields.
            _ => {}
        }
    }

    /// How healthy this leader finds the cluster. Computed once per tick, however many heartbeats it sends.
    fn verdict(&mut self) -> Level {
        match self.leadership.storing.verdict {
            Some((tick, level)) if tick == self.tick => level,
            _ => {
                let level = self.facts().health_with(&self.alarms()).level;
                self.leadership.storing.verdict = Some((self.tick, level));
                level
            }
        }
    }

    /// Judges the state of this node's Store. Called on each tick.
    pub(super) fn watch_store(&mut self) {
        self.note_acknowledged();
        let (tick, committed) = (self.tick, self.raw.raft.raft_log.committed);
        let applied = self.store_applied;
        let known = self.raw.raft.leader_id != 0;
        let s = &mut self.leadership.storing;
        if tick.is_multiple_of(self.limits.election_tick) {
            s.marks = (s.marks.1, committed);
        }
        // Time in which effects wait for the disk does not count against the Store.
        if applied != s.moved.1 || applied >= self.emitted || !self.held.is_empty() {
            s.moved = (tick, applied);
        }
        if s.first.is_none() && known {
            s.first = Some(committed);
        }
        s.begun |= s.first.is_some_and(|first| applied >= first);
        let state = self.judge_store();
        if state != self.leadership.storing.state.0 {
            let since =
                if state == StoreState::Hanging { self.leadership.storing.moved.0 } else { tick };
            self.leadership.storing.state = (state, since);
            self.status_changed = true;
        }
        self.yield_office();
    }

    fn judge_store(&self) -> StoreState {
        let s = &self.leadership.storing;
        let late = self.store_applied < s.marks.0.min(self.emitted);
        let idle = self.tick - s.moved.0 > self.limits.election_tick;
        match () {
            () if self.installing.is_some() => StoreState::Restoring,
            () if self.last_replacement(self.emitted) > self.store_applied => StoreState::Restoring,
            () if late && idle => StoreState::Hanging,
            () if !s.begun && s.first.is_some() => StoreState::Replaying,
            () if late => StoreState::Behind,
            () => StoreState::Current,
        }
    }

    /// Hands leadership over if callers get no answers from this leader: its Store does not keep up, its disk is nearly
    /// full, or the voters whose calls reach it are no quorum. Without a fit successor, it stays. Another Store that
    /// hangs at the same entry counts as late, too.
    fn yield_office(&mut self) {
        if !self.is_leader() || self.hands_over() {
            return;
        }
        let (state, ticks) = self.store_state();
        let full = self.lacks_room();
        let refused =
            self.lasting_voters().iter().any(|id| self.is_heard(*id) && self.calls_fail(*id))
                && !self.is_quorum(|id| {
                    id == self.raft_id || self.is_heard(id) && !self.calls_fail(id)
                });
        let (ticks, timeouts) = match state {
            _ if full || refused => (u64::MAX, IDLE_TIMEOUTS),
            StoreState::Current => return,
            StoreState::Hanging => (ticks, IDLE_TIMEOUTS),
            StoreState::Restoring | StoreState::Replaying | StoreState::Behind => {
                (ticks, LATE_TIMEOUTS)
            }
        };
        let patience = timeouts * self.limits.election_tick;
        let led = self.tick - self.led_since().min(self.tick);
        if ticks <= patience || led <= patience || self.tick < self.leadership.storing.not_before {
            return;
        }
        // If no node can be called, leadership must not go round for ever.
        let mut voters = self.lasting_voters().to_vec();
        voters.retain(|id| !self.was_refused(*id));
        let best = self.best_voter(&voters);
        let Some(best) = best.ok().filter(|id| self.unfit(*id).is_none()) else { return };
        self.leadership.storing.not_before = self.tick + LATE_TIMEOUTS * self.limits.election_tick;
        self.begin_transfer_to(best);
        if full && !self.lacks_space() {
            slog::warn!(
                self.logger,
                "this process has no free file descriptors, so another node shall lead"
            );
        } else if full {
            slog::warn!(self.logger, "the disk of this node is nearly full, so another node shall lead: \
                free some space"; "free" => self.room.free, "reserve" => self.room.reserve);
        } else if refused {
            self.note_refused();
            slog::warn!(
                self.logger,
                "the followers cannot forward calls to this node, so another node shall \
                lead: their health has the reason"
            );
        } else {
            slog::warn!(self.logger, "the Store of this node does not keep up, so another node shall \
                lead: see what Store::apply or Store::restore waits for"; "store" => %state,
                "applied" => self.store_applied, "commit" => self.raw.raft.raft_log.committed);
        }
    }
}
