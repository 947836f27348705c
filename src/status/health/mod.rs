//! Computes the health: what is wrong, how many more voters may fail, and what to do.
//!
//! It is a function of the [`Status`], so text and numbers never contradict each other. It reports
//! only what this node can know: a leader knows which members are reachable, a follower knows its
//! leader, and a voter without a leader knows which voters answered its vote requests.
//!
//! `Status::health_for` calls `evaluate`, which picks one function by the role of the node:
//! `starting`, `leading`, `following` or `leaderless`. `members.rs` describes the problems of
//! single members, and `own.rs` adds those of this node. An *alarm* is a problem that the node or
//! the driver has raised. The *audience* decides whether remedies name API calls or `raftctl` commands.
//!
//! On a leader, the level follows from the number of *spare* voters, those that may still fail.
//! Five voters need a quorum of three. With all five well, two are spare, and the cluster is
//! healthy. With one down it is degraded, with two down it is at risk, and with three down it is
//! unavailable.

pub(crate) mod loopback;
mod members;
mod own;

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::alarm::{Alarm, Kind};
use super::fitness::{Unfit, unfit};
use super::quorum::{Fitness, Link, Quorum, Voter};
use super::remedy::Action;
use super::{
    Audience, Cause, Finding, HealthReport, MemberStatus, Replication, Role, Status, VotingRole,
};
use crate::types::node_name;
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
    /// This node knows of no problem; a follower repeats the level of its leader.
    /// [`HealthReport::spare`] is the number of voters that may fail, which is 0 in a cluster that
    /// was bootstrapped with one or two. A cluster that has shrunk to two voters is at risk.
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

/// Computes the health from a status. The caller adds the `alarms` as problems.
pub(super) fn evaluate(status: &Status, audience: Audience, alarms: &[Alarm]) -> HealthReport {
    // A volatile node, a catalogue and a group each have an alarm for a lost quorum. Its remedy
    // replaces the advice to recover from a data directory.
    let quorum_alarm = alarms.iter().map(|alarm| alarm.kind).find(|kind| kind.replaces_recovery());
    let mut health = match status.role {
        Role::Stopped => summary_only(Level::Unavailable, "stopped"),
        _ if status.removed => removed(status),
        Role::Starting => starting(status),
        Role::Leader => leading(status, audience, quorum_alarm, alarms),
        Role::Follower | Role::Learner | Role::PreCandidate | Role::Candidate => {
            if status.leader_id == 0 {
                leaderless(status, audience, quorum_alarm)
            } else {
                following(status)
            }
        }
    };
    let lacks_contact = |problem: &Finding| {
        use Cause::{MemberBehind, MemberJoining, MemberRejects, MemberSilent};
        matches!(problem.cause, MemberSilent | MemberRejects | MemberJoining | MemberBehind)
    };
    if health.problems.iter().any(lacks_contact) {
        let addrs = status.members.iter().map(|member| (member.id, member.addr.as_str()));
        health.problems.extend(loopback::problem(addrs));
    }
    own::add(status, audience, &mut health);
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

/// The health of a node in `Role::Starting`. The summary says what the node waits for.
fn starting(status: &Status) -> HealthReport {
    if !status.waiting.is_empty() {
        return summary_only(Level::Unavailable, status.waiting.clone());
    }
    if status.cluster_id.is_empty() {
        return summary_only(Level::Unavailable, "not in a cluster yet");
    }
    if status.members.is_empty() {
        let detail = match status.receives_percent {
            Some(percent) => format!(", {percent} % received"),
            None => format!(" (if this persists, {NO_FIRST_SNAPSHOT})"),
        };
        let waits = format!("waiting for the first snapshot from the cluster{detail}");
        return summary_only(Level::Unavailable, waits);
    }
    removed(status)
}

fn removed(status: &Status) -> HealthReport {
    let what = "it stops once a quorum of the remaining voters knows of the removal";
    let remedy = "to rejoin, start it with an empty data directory, or with Config::rejoin";
    let problem = Finding::new(Cause::Removed, status.id, what, remedy);
    summary_only(Level::Unavailable, "this node was removed from its cluster").with([problem])
}

/// The sets of voters that each need a quorum: one, or two while the configuration is joint.
fn halves(status: &Status) -> Vec<Vec<&MemberStatus>> {
    let of = |part: VotingRole| -> Vec<&MemberStatus> {
        status
            .members
            .iter()
            .filter(|member| member.role == VotingRole::Voter || member.role == part)
            .collect()
    };
    let mut halves = vec![of(VotingRole::Incoming)];
    if is_joint(status) {
        halves.push(of(VotingRole::Outgoing));
    }
    halves
}

fn is_joint(status: &Status) -> bool {
    status
        .members
        .iter()
        .any(|member| matches!(member.role, VotingRole::Incoming | VotingRole::Outgoing))
}

/// By how many the voters for which `counts` is true exceed a quorum right now. If negative, that
/// many are missing. During joint consensus, the lower of both numbers.
fn surplus(status: &Status, counts: impl Fn(&MemberStatus) -> bool) -> i64 {
    let spare = halves(status).into_iter().map(|half| {
        let alive = half.iter().filter(|member| counts(member)).count();
        alive as i64 - (half.len() / 2 + 1) as i64
    });
    spare.min().unwrap_or(0)
}

/// Whether this node cannot reach a quorum. Always false for a follower that knows a leader.
pub(crate) fn lacks_quorum(status: &Status) -> bool {
    let is_member = !matches!(status.role, Role::Starting | Role::Stopped) && !status.removed;
    if !is_member {
        return false;
    }
    if status.is_leader() {
        return surplus(status, may_acknowledge) < 0;
    }
    !status.has_leader() && surplus(status, |member| member.reachable != Some(false)) < 0
}

/// Whether every quorum needs a voter that has been silent for more than a [`BRIEF_OUTAGE`].
pub(crate) fn may_have_lost_quorum(status: &Status) -> bool {
    surplus(status, |member| !may_be_lost(status, member)) < 0
}

/// Whether the leader can send entries to this member: it is not known to be unreachable, and is
/// not receiving a snapshot.
fn takes_entries(member: &MemberStatus) -> bool {
    member.reachable != Some(false) && member.replication != Some(Replication::Snapshot)
}

/// Whether this member may count towards a commit. One that has not answered a new leader yet does.
fn may_acknowledge(member: &MemberStatus) -> bool {
    takes_entries(member) && member.acknowledges != Some(false)
}

/// Whether the log and the Store of a member keep up, as its leader sees it.
pub(crate) fn has_caught_up(member: &MemberStatus) -> bool {
    takes_entries(member) && member.acknowledges == Some(true) && !member.store_lags
}

/// Builds the `Quorum` of the voters in a leader's status. `broken` are the links between voters
/// that do not count as working, by node ids, and `fitness` rates each voter.
pub(crate) fn quorum_of<'a>(
    status: &Status,
    broken: &'a [Link],
    fitness: impl Fn(&MemberStatus) -> Fitness,
) -> Quorum<'a> {
    let voter = |member: &MemberStatus| Voter { node: member.id, fitness: fitness(member) };
    let halves = halves(status).into_iter().map(|half| half.into_iter().map(voter).collect());
    Quorum { halves: halves.collect(), broken }
}

/// Whether an alarm keeps a member from counting towards a quorum (R49, R62). An alarm about a
/// difference or a broken link rules out the member that it names, or all members if its node is 0.
/// An alarm about groups that are at risk or unavailable always rules out all members.
fn is_ruled_out(member: &MemberStatus, alarms: &[Alarm]) -> bool {
    let of_members = [Kind::ReplicaDiffers, Kind::NoQuorumAgrees, Kind::LinkBroken];
    let of_groups = [Kind::GroupsAtRisk, Kind::GroupsUnavailable];
    alarms.iter().any(|Alarm { kind, node, .. }| {
        (of_members.contains(kind) && [0, member.id].contains(node)) || of_groups.contains(kind)
    })
}

/// The usual remedy for a replica that differs is a resync, which copies the state of the quorum to
/// it. This replaces that remedy if another problem must be solved first: a resync has no source
/// while the leader withholds snapshots, and it would hide that the replay of the log on the same
/// node has changed a reply.
pub(super) fn defer_resync(health: &mut HealthReport) {
    let find = |cause| health.problems.iter().find(|p| p.cause == cause);
    let is_withheld = find(Cause::SnapshotWithheld).is_some();
    let replayed_on = find(Cause::ReplayDiffers).map(|problem| problem.node);

    let differs = |p: &&mut Finding| p.cause == Cause::ReplicaDiffers;
    for problem in health.problems.iter_mut().filter(differs) {
        if is_withheld {
            "solve snapshot-withheld first. See docs/comparing.md#when-replicas-differ"
                .clone_into(&mut problem.remedy);
        } else if replayed_on == Some(problem.node) {
            "solve replay-differs first. See docs/not-serving.md#a-node-is-held"
                .clone_into(&mut problem.remedy);
        }
    }
}

/// The health as a leader sees it. `quorum_alarm` is the alarm for a lost quorum, if one is raised
/// that has its own remedy.
fn leading(
    status: &Status,
    audience: Audience,
    quorum_alarm: Option<Kind>,
    alarms: &[Alarm],
) -> HealthReport {
    let fitness = |member: &MemberStatus| match unfit(status, member, is_ruled_out(member, alarms))
    {
        None => Fitness::Fit,
        Some(Unfit::Silent) => Fitness::Down,
        Some(_) => Fitness::Doubtful,
    };
    // Without a quorum, `spare` is negative: that many voters are missing. A voter that has not yet
    // answered a new leader does not count as missing.
    let spare = match surplus(status, may_acknowledge) {
        missing @ ..0 => missing,
        _ => quorum_of(status, &[], fitness).spare() as i64,
    };

    let starved = |member: &MemberStatus| starved_member(status, audience, member, alarms);
    let problem =
        |member| starved(member).or_else(|| member_problem(status, audience, member, spare));
    let mut problems: Vec<Finding> = status.members.iter().filter_map(problem).collect();
    problems.extend(shrunk_cluster(status, audience));

    let is_well = problems.is_empty() && alarms.iter().all(|a| a.kind != Kind::LinkBroken);
    let level = match spare {
        ..0 => Level::Unavailable,
        _ if is_well => Level::Healthy,
        0 => Level::AtRisk,
        _ => Level::Degraded,
    };

    let voters = status.members.iter().filter(|member| member.voter).count();
    let mut summary = match level {
        Level::Unavailable => "this node is the leader, but cannot commit".to_owned(),
        Level::Healthy if voters < 3 => format!(
            "every member is reachable; voters that may fail: 0; three voters would tolerate one \
             failure ({})",
            audience.name(Action::AddVoter)
        ),
        Level::Healthy => format!("every member is reachable; voters that may fail: {spare}"),
        Level::Degraded | Level::AtRisk => format!("further voters that may fail: {spare}"),
    };
    if is_joint(status) {
        summary += ", during a membership change: the old and the new voters each need a quorum";
    }

    // If the voters that get no snapshot would complete the quorum, the cause is the difference
    // between the replicas, and the advice for a lost quorum does not apply.
    if spare < 0
        && surplus(status, |member| may_acknowledge(member) || starved(member).is_some()) >= 0
    {
        summary += ": the replicas differ, so a voter that is behind gets no snapshot";
    } else if spare < 0 {
        let what = format!("no quorum of the voters is reachable: {} more needed", -spare);
        problems.insert(
            0,
            Finding::new(Cause::NoQuorum, 0, what, restore_quorum(status, audience, quorum_alarm)),
        );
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
fn shrunk_cluster(status: &Status, audience: Audience) -> Option<Finding> {
    let voters = status.members.iter().filter(|member| member.voter).count();
    let what = match voters {
        1 => "one voter is left of a cluster that had more members: it must not fail",
        2 => "two voters are left of a cluster that had more members: none of them may fail",
        _ => return None,
    };
    let remedy = format!("three voters tolerate one failure: {}", audience.name(Action::AddVoter));
    (status.departed > 0).then(|| Finding::new(Cause::FewVoters, 0, what, remedy))
}

/// Too few voters answer the vote requests of this node. That does not prove that they are down: a
/// voter that hears a leader ignores them.
fn unanswered(
    status: &Status,
    lacking: i64,
    audience: Audience,
    quorum_alarm: Option<Kind>,
) -> Finding {
    let what = format!(
        "too few voters answer this node, {lacking} more needed: they are down, unreachable, or \
         follow a leader that this node cannot hear"
    );
    let remedy = format!(
        "check the status of another node. If it has a leader, fix the network to this node; \
         otherwise, {}",
        restore_quorum(status, audience, quorum_alarm)
    );
    Finding::new(Cause::NoQuorum, 0, what, remedy)
}

/// The remedy for a lost quorum.
fn restore_quorum(status: &Status, audience: Audience, quorum_alarm: Option<Kind>) -> String {
    if quorum_alarm == Some(Kind::VolatileNoQuorum) {
        return "if the missing voters are running, fix the network".to_owned();
    }
    let mut remedy = format!(
        "start the missing voters, or fix the network; if their addresses have changed, set the \
         new ones: {}",
        audience.name(Action::SetAddresses)
    );
    if quorum_alarm.is_none() && may_have_lost_quorum(status) {
        remedy += &format!(
            "; only if a quorum is permanently lost, stop all nodes and recover from the most \
             up-to-date data directory: {}. See docs/recovery.md#a-majority-is-lost",
            audience.name(Action::Recover)
        );
    }
    remedy
}

/// The health of a node that knows a leader. It repeats the level that the leader reports, unless
/// this node has a problem in reaching the leader, or a member refuses it.
fn following(status: &Status) -> HealthReport {
    let leader = status.members.iter().rfind(|member| member.id == status.leader_id);
    if let Some(leader) = leader.filter(|member| member.reachable == Some(false)) {
        let remedy = "check that it is running, and the network to it";
        let problem = silent_member(status, leader, remedy.to_owned());
        return summary_only(Level::Degraded, "the leader is silent").with([problem]);
    }

    let id = status.leader_id;
    let node = node_name(status.leader_id, &status.leader_addr);
    if leader.is_some_and(|member| refuses(status, member)) {
        let summary = format!("the leader, node {id}, refuses connections from this node");
        return summary_only(Level::Unavailable, summary).with(refusals(status));
    }

    let level = status.leader_says.unwrap_or(Level::Healthy);
    let knows = match level {
        Level::Healthy => "which knows which members are reachable".to_owned(),
        level => format!("which reports the cluster as {level}"),
    };
    let level = if refusals(status).next().is_some() { level.max(Level::Degraded) } else { level };
    let summary = format!("follows {node}, {knows}: see its status");
    summary_only(level, summary).with(refusals(status))
}

/// The health of a node that knows no leader. It is always unavailable, and the problems give the
/// likely reason.
fn leaderless(status: &Status, audience: Audience, quorum_alarm: Option<Kind>) -> HealthReport {
    // Say "since this node started", because the cluster may have had no leader for longer.
    let since = if status.leader_ms >= status.up_ms { " since this node started," } else { "" };
    let none = format!("no leader is known{since} for {}", time(status.leader_ms));
    let mut health = summary_only(Level::Unavailable, none);
    if status.awaits_members > 0 {
        let what = format!(
            "the first election waits for {} members (Config::min_members), and the cluster was \
             bootstrapped with fewer",
            status.awaits_members
        );
        let remedy =
            "lower it, or bootstrap again with more nodes, all with empty data directories";
        return health.with([Finding::new(Cause::NoLeader, 0, what, remedy)]);
    }

    let lacking = -surplus(status, |member| member.reachable != Some(false));
    health.problems.push(if lacking > 0 {
        unanswered(status, lacking, audience, quorum_alarm)
    } else if status.role == Role::Learner {
        let what = "a learner takes no part in elections, so it does not know the reason";
        Finding::new(Cause::NoLeader, 0, what, "ask a voter for its status")
    } else {
        let remedy = "if this persists, check that the voters can reach each other";
        Finding::new(Cause::NoLeader, 0, "an election is under way", remedy)
    });

    let silent = status.members.iter().filter(|member| {
        let is_unreachable = member.reachable == Some(false) || !member.unreachable.is_empty();
        (member.voter && is_unreachable) || refuses(status, member)
    });
    health.with(silent.map(|member| silent_member(status, member, String::new())))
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
