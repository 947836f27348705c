//! Appends a no-op when the deadline of a typed state is due and no command brings the time (R38).
//!
//! A state machine can ask to be *woken* at a *deadline*. Replicas see only the *agreed time*,
//! which advances with the timestamps of log entries. So without writes, the leader must append an
//! entry that carries nothing but the time: the *no-op*. `Node` calls `tick`.
//!
//! Every replica decides from the log alone when it wakes its state. The leader only sees to it that
//! there is an entry, so a needless no-op does no harm, and nothing here must survive a restart.
//! Invariants:
//! - A no-op is appended only if the agreed time of its entry reaches the reported deadline.
//! - The Store has applied every earlier no-op by then, also those of earlier leaders.
//! - There is at most one for each tick, and ever fewer while `wake` leaves the deadline due.
//! - A deadline that stays overdue raises an alarm, whatever the cause.

use super::clocks;
use crate::base::protocol::WAKE_REPORTS;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::envelope;
use crate::consensus::node::flow::backpressure;
use crate::status::alarm::{Alarm, Kind};
use crate::types::{Index, Member};

/// The longest pause between two no-ops for the same deadline, in election timeouts.
const MAX_PAUSE_TIMEOUTS: u64 = 10;
/// The alarm is raised when the deadline has been more than an election timeout in the past for
/// this many election timeouts.
const ALARM_TIMEOUTS: u64 = 5;

/// The deadline of the local Store, and what this leader has done about it.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Timers {
    /// In milliseconds since 1970.
    deadline: Option<u64>,
    /// None until this leader has found the deadline due.
    due: Option<Due>,
    /// The timestamp of the last no-op that this node has appended.
    last_no_op: u64,
    /// The tick since which the deadline has been overdue without a break.
    late_since: Option<u64>,
    /// Why it is overdue, once that has lasted long enough for an alarm.
    problem: Option<Delay>,
}

#[derive(Debug)]
struct Due {
    /// The Store must apply the log up to here first, because that may move the deadline.
    barrier: Index,
    /// How many no-ops were appended for this deadline.
    attempts: u32,
    /// The tick from which the next one may be appended.
    not_before: u64,
}

/// Why a deadline is still due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delay {
    NoSpace,
    /// The leader cannot append now, or its last entries are not applied yet.
    Waiting,
    /// No-ops are applied, and the deadline stays in the past.
    Unmoved,
}

impl Delay {
    fn text(self) -> &'static str {
        match self {
            Self::NoSpace => "the leader lacks disk space or file descriptors for an entry",
            Self::Waiting => "the log is not committed or applied in time",
            Self::Unmoved => "wake is called, but next_wake stays in the past, or wake is skipped",
        }
    }
}

/// False during the rollout that adds `Store::inner` to a wrapper, because a member without it stops
/// at a no-op. Members report that from protocol version 9 on.
fn all_take_wakes(core: &Core) -> bool {
    // A member that this leader has never heard must not stop the timers, because it may be dead.
    let takes_wakes = |member: &Member| match core.peers[member.raft_id].lacks_wakes {
        Some(lacks_wakes) => !lacks_wakes,
        None => member.raft_id == core.raft_id() || !core.is_new_leader(),
    };
    !core.store.is_wrapped
        || (core.protocol() >= WAKE_REPORTS && core.members().iter().all(takes_wakes))
}

impl Timers {
    pub(in crate::consensus::node) fn on_deadline(&mut self, deadline: Option<u64>) {
        let has_changed = std::mem::replace(&mut self.deadline, deadline) != deadline;
        // A deadline that the last no-op had reached already is no progress, even if it is new.
        if has_changed && deadline.is_none_or(|deadline| deadline > self.last_no_op) {
            self.due = None;
        }
    }

    /// On a leader, the milliseconds of agreed time until the deadline. None if there is none.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn remaining(&self, core: &Core) -> Option<u64> {
        let deadline = self.deadline.filter(|_| core.is_leader())?;
        let now = clocks::timestamp(core).unwrap_or(core.clock).max(core.sessions.current.time());
        Some(deadline.saturating_sub(now))
    }

    /// The barrier of an earlier term may have been overwritten.
    pub(in crate::consensus::node) fn on_role_change(&mut self) {
        self.due = None;
    }

    /// `is_held`: a version must rise before the next wake.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core, is_held: bool) {
        let Some(deadline) = self.deadline.filter(|_| core.is_leader() && !core.stopping) else {
            return self.track(core, None);
        };

        let timestamp = clocks::timestamp(core);
        let now = timestamp.unwrap_or(core.clock).max(core.sessions.current.time());
        if now < deadline && !zoo::has(Bug::WakeEarly) {
            self.due = None;
            return self.track(core, None);
        }

        let is_unmoved = deadline <= self.last_no_op;
        let delay = self.serve(core, timestamp.filter(|_| !is_held && all_take_wakes(core)));
        let is_late = now.saturating_sub(deadline) > core.limits.millis(core.limits.election_tick);
        self.track(core, (is_late || is_unmoved).then_some(delay));
    }

    /// Appends a no-op for a due deadline if it may. Returns what to blame if it stays due.
    fn serve(&mut self, core: &mut Core, timestamp: Option<u64>) -> Delay {
        if backpressure::refuses(core, 0) || core.disk.out_of_files() {
            return Delay::NoSpace;
        }

        let barrier = core.last_index();
        let due = self.due.get_or_insert(Due { barrier, attempts: 0, not_before: 0 });
        let is_current = core.is_established_leader() && core.store.applied >= due.barrier;
        let Some(timestamp) = timestamp.filter(|_| is_current) else { return Delay::Waiting };
        if core.tick >= due.not_before {
            // It fails during a transfer of leadership. The next tick or leader tries again.
            if zoo::has(Bug::WakeOnlyByCalls)
                || core.propose_data(envelope::wake(core.protocol(), timestamp)).is_err()
            {
                return Delay::Waiting;
            }
            self.last_no_op = timestamp;
            let pause = 2_u64.saturating_pow(due.attempts);
            due.not_before = core.tick + pause.min(MAX_PAUSE_TIMEOUTS * core.limits.election_tick);
            due.barrier = core.last_index();
            due.attempts = due.attempts.saturating_add(1);
        }
        Delay::Unmoved
    }

    /// Raises or clears the alarm. `delay` is None unless the deadline is overdue.
    fn track(&mut self, core: &mut Core, delay: Option<Delay>) {
        self.late_since = delay.map(|_| self.late_since.unwrap_or(core.tick));
        let lasts = |since| core.tick - since >= ALARM_TIMEOUTS * core.limits.election_tick;
        let problem = delay.filter(|_| self.late_since.is_some_and(lasts));
        // Each no-op is waited for, which must not make the reason flap.
        let is_brief = self.due.as_ref().is_none_or(|due| core.tick <= due.not_before);
        if problem == self.problem
            || (problem == Some(Delay::Waiting) && self.problem.is_some() && is_brief)
        {
            return;
        }

        match (self.problem, problem) {
            (None, Some(delay)) => slog::warn!(core.logger, "a timer of the state machine is \
                overdue: check the health of this node"; "reason" => delay.text()),
            (_, None) if core.is_leader() => {
                slog::info!(core.logger, "no timer is overdue any more")
            }
            _ => {}
        }
        self.problem = problem;
        core.status_changed = true;
    }

    pub(in crate::consensus::node) fn alarm(&self) -> Option<Alarm> {
        let detail = self.problem?.text().to_owned();
        Some(Alarm { kind: Kind::TimerOverdue, node: 0, detail })
    }
}
