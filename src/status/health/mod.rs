//! Health as text: what is wrong, how many more voters may fail, and what to do.
//!
//! It is a function of the [`Status`], so text and numbers never contradict each other. It reports
//! only what this node can know: a leader knows which members are reachable, a follower knows its
//! leader, and a voter without a leader knows which voters answered its vote requests.

mod members;
mod own;

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::alarm::{Alarm, Kind};
use super::quorum::{Fitness, Link, Quorum, Voter};
use super::remedy::Action;
use super::{
    Audience, Cause, Finding, HealthReport, MemberStatus, Replication, Role, Status, VotingRole,
};
use crate::types::{NodeId, node_name};
use members::{may_be_lost, member_problem, refusals, refuses, silent_member, starved_member};

/// A peer may be away for this long in an ordinary start or restart. Until then, its absence is not
/// logged as a warning, and health advises nothing that gives the peer or its data up.
pub(crate) const BRIEF_OUTAGE: Duration = Duration::from_secs(10);

/// What to do if a node has joined and no snapshot arrives.
pub(crate) const NO_FIRST_SNAPSHOT: &str = "check that the leader can connect to the address of \
    this node, Config::advertise_addr; the health of the leader has the reason";

/// The health level of a cluster, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize))]
pub enum Level {
    /// This node knows of no problem; a follower repeats the level of its leader. `Health::spare`
    /// is the number of voters that may fail, which is 0 in a cluster that was bootstrapped with
    /// one or two. A cluster that has shrunk to two voters is at risk.
    Healthy,
    /// Something is wrong, and the cluster tolerates the failure of another voter.
    Degraded,
    /// The cluster works, but has a problem and tolerates no further failure; or replicas have
    /// diverged; or a disk is nearly full or stalled.
    AtRisk,
    /// Seen from this node, there is no leader that could commit anything; or this node cannot
    /// answer, because its Store hangs, restores a snapshot, or applies what was committed before
    /// the start; or writes or reads through this node fail, for whatever reason.
    #[cfg_attr(feature = "cli", default, serde(other))]
    Unavailable,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::AtRisk => "at risk",
            Self::Unavailable => "unavailable",
        })
    }
}

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// The node that it is about; 0: the cluster, or the reporting node.
    pub node: NodeId,
    /// What is wrong, and since when.
    pub what: String,
    /// Suggested action, with the API call if there is one. Empty if waiting is enough.
    pub remedy: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if self.remedy.is_empty() { Ok(()) } else { write!(f, " ({})", self.remedy) }
    }
}

/// The health of a cluster, as far as one node knows: [`Status::health()`]. Its `Display` is the
/// field `Status::health`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Health {
    /// The overall level.
    pub level: Level,
    /// How many more voters, any of them, may fail without losing the quorum. During joint
    /// consensus, it is the lower number of the two configurations. A voter that is silent, has not
    /// caught up, differs, lacks disk space or does not reach the others counts as failed. With many
    /// groups, it is at most what the weakest one tolerates. None unless this node is the leader.
    #[doc(alias = "quorum", alias = "fault_tolerance")]
    pub spare: Option<usize>,
    /// A summary in one sentence.
    pub summary: String,
    /// The problems of the cluster, then those of its members. At [`Level::Healthy`] these are only
    /// suggestions.
    pub problems: Vec<Problem>,
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.level, self.summary)?;
        self.problems.iter().try_for_each(|problem| write!(f, "; {problem}"))
    }
}

/// Computes the health from a status. The caller adds the `alarms` as problems.
pub(super) fn evaluate(s: &Status, to: Audience, alarms: &[Alarm]) -> HealthReport {
    // The alarm that replaces the advice to recover from a data directory.
    let instead = alarms.iter().map(|alarm| alarm.kind).find(|kind| kind.replaces_recovery());
    let mut health = match s.role {
        Role::Stopped => summary_only(Level::Unavailable, "stopped"),
        _ if s.removed => removed(s),
        Role::Starting => starting(s),
        Role::Leader => leading(s, to, instead, alarms),
        Role::Follower | Role::Learner | Role::PreCandidate | Role::Candidate => {
            if s.leader_id == 0 { leaderless(s, to, instead) } else { following(s) }
        }
    };
    own::add(s, to, &mut health);
    health
}

fn summary_only(level: Level, summary: impl Into<String>) -> HealthReport {
    HealthReport {
        level,
        spare: None,
        summary: summary.into(),
        problems: Vec::new(),
        restorable_until_ms: None,
    }
}

fn starting(s: &Status) -> HealthReport {
    if !s.waiting.is_empty() {
        return summary_only(Level::Unavailable, s.waiting.clone());
    }
    if s.cluster_id.is_empty() {
        return summary_only(Level::Unavailable, "not in a cluster yet");
    }
    if s.members.is_empty() {
        let detail = match s.receives_percent {
            Some(percent) => format!(", {percent} % received"),
            None => format!(" (if this persists, {NO_FIRST_SNAPSHOT})"),
        };
        let waits = format!("waiting for the first snapshot from the cluster{detail}");
        return summary_only(Level::Unavailable, waits);
    }
    removed(s)
}

fn removed(s: &Status) -> HealthReport {
    let what = "it stops once a quorum of the remaining voters knows of the removal";
    let remedy = "to rejoin, start it with an empty data directory, or with Config::rejoin";
    summary_only(Level::Unavailable, "this node was removed from its cluster").with([Finding::new(
        Cause::Removed,
        s.id,
        what,
        remedy,
    )])
}

/// The sets of voters that each need a quorum: one, or two while the configuration is joint.
fn halves(s: &Status) -> Vec<Vec<&MemberStatus>> {
    let of = |part: VotingRole| -> Vec<&MemberStatus> {
        s.members.iter().filter(|m| m.role == VotingRole::Voter || m.role == part).collect()
    };
    let mut halves = vec![of(VotingRole::Incoming)];
    if is_joint(s) {
        halves.push(of(VotingRole::Outgoing));
    }
    halves
}

fn is_joint(s: &Status) -> bool {
    s.members.iter().any(|m| matches!(m.role, VotingRole::Incoming | VotingRole::Outgoing))
}

/// By how many the voters for which `counts` is true exceed a quorum right now. If negative, that
/// many are missing. During joint consensus, the lower of both numbers.
fn surplus(s: &Status, counts: impl Fn(&MemberStatus) -> bool) -> i64 {
    let spare = halves(s).into_iter().map(|half| {
        let alive = half.iter().filter(|m| counts(m)).count();
        alive as i64 - (half.len() / 2 + 1) as i64
    });
    spare.min().unwrap_or(0)
}

/// Whether this node cannot reach a quorum. Always false for a follower that knows a leader.
pub(crate) fn lacks_quorum(s: &Status) -> bool {
    let is_member = !matches!(s.role, Role::Starting | Role::Stopped) && !s.removed;
    is_member
        && match s.is_leader() {
            true => surplus(s, may_acknowledge) < 0,
            false => !s.has_leader() && surplus(s, |m| m.reachable != Some(false)) < 0,
        }
}

/// Whether every quorum needs a voter that has been silent for more than a [`BRIEF_OUTAGE`].
pub(crate) fn may_have_lost_quorum(s: &Status) -> bool {
    surplus(s, |m| !may_be_lost(s, m)) < 0
}

/// Whether the leader can send entries to this member.
fn takes_entries(m: &MemberStatus) -> bool {
    m.reachable != Some(false) && m.replication != Some(Replication::Snapshot)
}

fn may_acknowledge(m: &MemberStatus) -> bool {
    takes_entries(m) && m.acknowledges != Some(false)
}

/// Whether the log and the Store of a member keep up, as its leader sees it.
pub(crate) fn has_caught_up(m: &MemberStatus) -> bool {
    takes_entries(m) && m.acknowledges == Some(true) && !m.store_lags
}

/// Whether a member has caught up and has a working disk, as this leader sees it.
pub(crate) fn is_fit(s: &Status, m: &MemberStatus) -> bool {
    has_caught_up(m) && !m.disk_short && !(m.id == s.id && (s.disk_short || s.disk_stalled))
}

/// The voters in the status of a leader, by node ids.
pub(crate) fn quorum_of<'a>(
    s: &Status,
    broken: &'a [Link],
    fitness: impl Fn(&MemberStatus) -> Fitness,
) -> Quorum<'a> {
    let voter = |m: &MemberStatus| Voter { node: m.id, fitness: fitness(m) };
    let halves = halves(s).into_iter().map(|half| half.into_iter().map(voter).collect());
    Quorum { halves: halves.collect(), broken }
}

/// Whether an alarm keeps a member from counting (R49, R62). One that names no single node leaves
/// none that counts.
fn is_ruled_out(m: &MemberStatus, alarms: &[Alarm]) -> bool {
    let of_members = [Kind::ReplicaDiffers, Kind::NoQuorumAgrees, Kind::LinkBroken];
    let of_groups = [Kind::GroupsAtRisk, Kind::GroupsUnavailable];
    alarms.iter().any(|Alarm { kind, node, .. }| {
        (of_members.contains(kind) && [0, m.id].contains(node)) || of_groups.contains(kind)
    })
}

/// The usual remedy of a difference is a resync. That lacks a source while a snapshot is withheld,
/// and hides a changed replay of the same node.
pub(super) fn defer_resync(health: &mut HealthReport) {
    let find = |kind| health.problems.iter().find(|p| p.cause == Cause::Alarm(kind));
    let is_withheld = find(Kind::SnapshotWithheld).is_some();
    let replayed_on = find(Kind::ReplayDiffers).map(|problem| problem.node);
    let differs = |p: &&mut Finding| p.cause == Cause::Alarm(Kind::ReplicaDiffers);
    for problem in health.problems.iter_mut().filter(differs) {
        if is_withheld {
            "solve snapshot-withheld first. See docs/troubleshooting.md#replicas-have-diverged"
                .clone_into(&mut problem.remedy);
        } else if replayed_on == Some(problem.node) {
            "solve replay-differs first. See docs/changing.md#the-health-problem-replay-differs"
                .clone_into(&mut problem.remedy);
        }
    }
}

fn leading(s: &Status, to: Audience, instead: Option<Kind>, alarms: &[Alarm]) -> HealthReport {
    let fitness = |m: &MemberStatus| match m.reachable {
        Some(false) => Fitness::Down,
        _ if is_fit(s, m) && !is_ruled_out(m, alarms) => Fitness::Fit,
        _ => Fitness::Doubtful,
    };
    // A voter that has not yet answered a new leader does not count as a lost quorum.
    let spare = match surplus(s, may_acknowledge) {
        missing @ ..0 => missing,
        _ => quorum_of(s, &[], fitness).spare() as i64,
    };
    let starved = |m: &MemberStatus| starved_member(s, to, m, alarms);
    let problem = |m| starved(m).or_else(|| member_problem(s, to, m, spare));
    let mut problems: Vec<Finding> = s.members.iter().filter_map(problem).collect();
    problems.extend(shrunk_cluster(s, to));
    let is_well = problems.is_empty() && alarms.iter().all(|a| a.kind != Kind::LinkBroken);
    let level = match spare {
        ..0 => Level::Unavailable,
        _ if is_well => Level::Healthy,
        0 => Level::AtRisk,
        _ => Level::Degraded,
    };
    let voters = s.members.iter().filter(|m| m.voter).count();
    let mut summary = match level {
        Level::Unavailable => "this node is the leader, but cannot commit".to_owned(),
        Level::Healthy if voters < 3 => format!(
            "every member is reachable; voters that may fail: 0; three voters would tolerate one \
             failure ({})",
            to.name(Action::AddVoter)
        ),
        Level::Healthy => format!("every member is reachable; voters that may fail: {spare}"),
        Level::Degraded | Level::AtRisk => format!("further voters that may fail: {spare}"),
    };
    if is_joint(s) {
        summary += ", during a membership change: the old and the new voters each need a quorum";
    }
    if spare < 0 && surplus(s, |m| may_acknowledge(m) || starved(m).is_some()) >= 0 {
        summary += ": the replicas differ, so a voter that is behind gets no snapshot";
    } else if spare < 0 {
        let what = format!("no quorum of the voters is reachable: {} more needed", -spare);
        problems.insert(0, Finding::new(Cause::NoQuorum, 0, what, restore_quorum(s, to, instead)));
    }
    HealthReport {
        level,
        spare: Some(usize::try_from(spare).unwrap_or(0)),
        summary,
        problems,
        restorable_until_ms: None,
    }
}

/// With one or two voters, none may fail. That is a problem only if the cluster was larger before:
/// an operator who restarts the next node would not expect an outage.
fn shrunk_cluster(s: &Status, to: Audience) -> Option<Finding> {
    let voters = s.members.iter().filter(|m| m.voter).count();
    let what = match voters {
        1 => "one voter is left of a cluster that had more members: it must not fail",
        2 => "two voters are left of a cluster that had more members: none of them may fail",
        _ => return None,
    };
    let remedy = format!("three voters tolerate one failure: {}", to.name(Action::AddVoter));
    (s.departed > 0).then(|| Finding::new(Cause::FewVoters, 0, what, remedy))
}

/// Too few voters answer the vote requests of this node. That does not prove that they are down: a
/// voter that hears a leader ignores them.
fn unanswered(s: &Status, lacking: i64, to: Audience, instead: Option<Kind>) -> Finding {
    let what = format!(
        "too few voters answer this node, {lacking} more needed: they are down, unreachable, or \
         follow a leader that this node cannot hear"
    );
    let remedy = format!(
        "check the status of another node. If it has a leader, fix the network to this node; \
         otherwise, {}",
        restore_quorum(s, to, instead)
    );
    Finding::new(Cause::NoQuorum, 0, what, remedy)
}

fn restore_quorum(s: &Status, to: Audience, instead: Option<Kind>) -> String {
    if instead == Some(Kind::VolatileNoQuorum) {
        return "if the missing voters are running, fix the network".to_owned();
    }
    let mut remedy = format!(
        "start the missing voters, or fix the network; if their addresses have changed, set the \
         new ones: {}",
        to.name(Action::SetAddresses)
    );
    if instead.is_none() && may_have_lost_quorum(s) {
        remedy += &format!(
            "; only if a quorum is permanently lost, stop all nodes and recover from the most \
             up-to-date data directory: {}. See docs/recovery.md#a-majority-is-lost",
            to.name(Action::Recover)
        );
    }
    remedy
}

fn following(s: &Status) -> HealthReport {
    let leader = s.members.iter().rfind(|m| m.id == s.leader_id);
    if let Some(leader) = leader.filter(|m| m.reachable == Some(false)) {
        let remedy = "check that it is running, and the network to it";
        let problem = silent_member(s, leader, remedy.to_owned());
        return summary_only(Level::Degraded, "the leader is silent").with([problem]);
    }
    let (id, node) = (s.leader_id, node_name(s.leader_id, &s.leader_addr));
    if leader.is_some_and(|m| refuses(s, m)) {
        let summary = format!("the leader, node {id}, refuses connections from this node");
        return summary_only(Level::Unavailable, summary).with(refusals(s));
    }
    let level = s.leader_says.unwrap_or(Level::Healthy);
    let knows = match level {
        Level::Healthy => "which knows which members are reachable".to_owned(),
        level => format!("which reports the cluster as {level}"),
    };
    let level = if refusals(s).next().is_some() { level.max(Level::Degraded) } else { level };
    let summary = format!("follows {node}, {knows}: see its status");
    summary_only(level, summary).with(refusals(s))
}

fn leaderless(s: &Status, to: Audience, instead: Option<Kind>) -> HealthReport {
    // Say "since this node started", because the cluster may have had no leader for longer.
    let since = if s.leader_ms >= s.up_ms { " since this node started," } else { "" };
    let none = format!("no leader is known{since} for {}", time(s.leader_ms));
    let mut health = summary_only(Level::Unavailable, none);
    if s.awaits_members > 0 {
        let what = format!(
            "the first election waits for {} members (Config::min_members), and the cluster was \
             bootstrapped with fewer",
            s.awaits_members
        );
        let remedy =
            "lower it, or bootstrap again with more nodes, all with empty data directories";
        return health.with([Finding::new(Cause::NoLeader, 0, what, remedy)]);
    }
    let lacking = -surplus(s, |m| m.reachable != Some(false));
    health.problems.push(if lacking > 0 {
        unanswered(s, lacking, to, instead)
    } else if s.role == Role::Learner {
        let what = "a learner takes no part in elections, so it does not know the reason";
        Finding::new(Cause::NoLeader, 0, what, "ask a voter for its status")
    } else {
        let remedy = "if this persists, check that the voters can reach each other";
        Finding::new(Cause::NoLeader, 0, "an election is under way", remedy)
    });
    let silent = s.members.iter().filter(|m| {
        m.voter && (m.reachable == Some(false) || !m.unreachable.is_empty()) || refuses(s, m)
    });
    health.with(silent.map(|m| silent_member(s, m, String::new())))
}

/// Formats a duration for people.
pub(crate) fn time(ms: u64) -> String {
    match ms / 1000 {
        seconds @ 0..10 => format!("{seconds}.{} s", ms % 1000 / 100),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests;
