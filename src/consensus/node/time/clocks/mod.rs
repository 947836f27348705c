//! Chooses the timestamp that a leader puts on commands, and detects clock skew (R29).
//!
//! The *quorum time* is the latest time that the clocks of a quorum of voters have reached.
//! If three voters show 10:00, 10:01 and 12:00, it is 10:01. The *agreed time* is the clock that
//! all replicas derive from the timestamps in the log.
//!
//! Invariants:
//! - A timestamp lies between the quorum time and [`SLACK`] above it. So a minority of wrong clocks
//!   neither advances nor stops the agreed time, even if the leader's clock is among them.
//! - A leader that does not know the clocks of a quorum appends no commands. An old timestamp would
//!   be no safer, because it lets a new lease or key expire early.
//! - Between two reports, a member's clock is assumed to advance no faster than this node's ticks,
//!   so a jump of the local clock does not affect the estimate.
//! - With right clocks, a timestamp is at most [`SLACK`] before the arrival of its command
//!   ([`check`]).

pub(in crate::consensus::node) mod check;

use bytes::Bytes;

use crate::base::internal::{Findings, Skew};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::envelope;
use crate::consensus::node::peers::MAX_LISTED;
use crate::error::Error;
use crate::status::alarm::{Alarm, Kind};
use crate::status::duration_text;
use crate::types::RaftId;

/// How far a command's timestamp may be ahead of the time that a quorum's clocks have reached, in
/// milliseconds. It allows for the age of their reports. Within it, the leader uses its own clock.
pub(in crate::consensus::node) const SLACK: u64 = 250;

/// A clock or an agreed time that is off by more than this raises an alarm, in milliseconds.
const MAX_SKEW: u64 = 5000;

/// The clocks of this many voters are sorted without an allocation.
const FEW_VOTERS: usize = 7;

impl Findings {
    pub(in crate::consensus::node) fn alarms(&self) -> Vec<Alarm> {
        let skew = |Skew { node, reference, millis, ahead }: &Skew| {
            let by = duration_text(*millis);
            let way = if *ahead { "ahead of" } else { "behind" };
            let detail = format!("the clock of node {node} is {by} {way} that of node {reference}");
            Alarm { kind: Kind::ClockSkew, node: *node, detail }
        };
        let mut alarms: Vec<Alarm> = self.skews.iter().map(skew).collect();
        if self.time_ahead > 0 {
            let detail = format!(
                "the agreed time is {} ahead of the clocks of the quorum, so no lease or key \
                 expires",
                duration_text(self.time_ahead)
            );
            alarms.push(Alarm { kind: Kind::TimeAhead, node: 0, detail });
        }
        alarms.extend(self.older.iter().map(|older| older.alarm()));
        alarms
    }
}

/// The timestamp for commands that this leader appends now. None if they must wait.
pub(in crate::consensus::node) fn timestamp(core: &Core) -> Option<u64> {
    if zoo::has(Bug::ClockUnchecked) {
        return Some(core.clock);
    }
    let (time, _) = quorum_time(core)?;
    Some(core.clock.clamp(time, time.saturating_add(SLACK)))
}

/// The quorum time (the latest time that a quorum's clocks have reached), and the voter whose clock
/// shows it. During joint consensus, the earlier of the times of both configurations.
fn quorum_time(core: &Core) -> Option<(u64, RaftId)> {
    let conf = &core.membership.as_ref()?.conf_state;
    let incoming = majority_time(core, &conf.voters)?;
    if conf.voters_outgoing.is_empty() {
        return Some(incoming);
    }
    let outgoing = majority_time(core, &conf.voters_outgoing)?;
    Some(incoming.min(outgoing))
}

/// The latest time that the clocks of a majority of `voters` have reached, and a voter whose clock
/// shows that time. Runs for every batch of commands, so a few voters are sorted on the stack.
fn majority_time(core: &Core, voters: &[RaftId]) -> Option<(u64, RaftId)> {
    let mut few: [Option<(u64, RaftId)>; FEW_VOTERS] = [None; FEW_VOTERS];
    let mut many = Vec::new();
    let clocks = if voters.len() <= FEW_VOTERS {
        &mut few[..voters.len()]
    } else {
        many.resize(voters.len(), None);
        &mut many[..]
    };
    for (clock, id) in clocks.iter_mut().zip(voters) {
        *clock = clock_of(core, *id).map(|time| (time, *id));
    }

    // Unknown clocks come first. The clocks from the lower median on are a majority.
    clocks.sort_unstable();
    let median = voters.len().checked_sub(1)? / 2;
    let (time, _) = clocks.get(median).copied().flatten()?;
    clocks.iter().flatten().copied().rfind(|(other, _)| *other == time)
}

/// An estimate of a member's clock. None without a recent report.
fn clock_of(core: &Core, id: RaftId) -> Option<u64> {
    if id == core.raft_id() {
        return Some(core.clock);
    }
    let received = core.peers[id].report.as_ref()?;
    let by_clock = core.clock.saturating_sub(received.clock);
    let by_ticks = core.limits.millis(core.tick - received.tick + 1);
    Some(received.report.clock.saturating_add(by_clock.min(by_ticks)))
}

/// Compares the clocks of all members, and the agreed time, with the quorum time.
pub(in crate::consensus::node) fn compare(core: &Core) -> Findings {
    let Some((time, reference)) = quorum_time(core) else {
        return Findings::default();
    };

    let skews = core.members().iter().filter_map(|member| {
        let clock = clock_of(core, member.raft_id)?;
        let node = member.node_id;
        let millis = clock.abs_diff(time);
        let skew =
            || Skew { node, reference: core.node_of(reference), millis, ahead: clock > time };
        (millis > MAX_SKEW).then(skew)
    });

    let ahead = core.sessions.current.time().saturating_sub(time);
    let time_ahead = if ahead > MAX_SKEW { ahead } else { 0 };
    Findings { skews: skews.take(MAX_LISTED).collect(), time_ahead, ..Findings::default() }
}

/// Sets the agreed time back to the quorum time if it is ahead. Returns the entry that does it,
/// or None if there is nothing to do.
pub(in crate::consensus::node) fn reset_time(core: &Core) -> Result<Option<Bytes>, Error> {
    let ready = core.is_established_leader() && !core.is_outdated();
    let time = timestamp(core).filter(|_| ready).ok_or(Error::NotLeader { leader: None })?;
    if core.sessions.current.time() <= time.saturating_add(MAX_SKEW) {
        return Ok(None);
    }
    if !core.is_quorum(|id| clock_of(core, id).is_some_and(|c| c.abs_diff(time) <= MAX_SKEW)) {
        let reason = "no quorum of the voters agrees on the time: correct the clocks first";
        return Err(Error::membership(reason));
    }
    Ok(Some(envelope::set_time(time)))
}

#[cfg(test)]
mod released;
