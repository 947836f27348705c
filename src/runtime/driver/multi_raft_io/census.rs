//! The *census* records the groups of a node that are not healthy, so that the node can report the
//! health of its worst group. A problem *counts* once it has lasted for a grace period.
//!
//! Only those groups have a record, and a replica changes its own when it publishes a status. So
//! nothing here wakes a replica. While a node is down, every group may have a record, so the alarms
//! are computed again only after a change.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::status::alarm::{Alarm, Kind};
use crate::status::{Audience, Cause, Finding, HealthReport, Level, Status, StoreState};
use crate::storage::log::shared::GroupId;

/// Stands for all groups of the node.
pub(crate) const ALL: GroupId = 0;

/// How many groups an alarm names for each cause, and how many causes.
const NAMED: usize = 3;

/// A replica that a move has removed has no leader until it is dropped, so it gets more time.
const LEAVING_GRACES: u32 = 10;

/// The alarm of each level of health.
const ALARMS: [(Level, Kind); 3] = [
    (Level::Degraded, Kind::GroupsDegraded),
    (Level::AtRisk, Kind::GroupsAtRisk),
    (Level::Unavailable, Kind::GroupsUnavailable),
];

#[derive(Debug, PartialEq)]
struct Problem {
    level: Level,
    cause: String,
    /// When it began. None if it counts at once.
    since: Option<Instant>,
    /// The replica runs, and its log or its Store has not caught up.
    is_behind: bool,
}

/// The problem of each group that has one.
#[derive(Debug, Default)]
pub(crate) struct Census {
    problems: Mutex<BTreeMap<GroupId, Problem>>,
    /// The groups whose replica here is being added (true) or removed. The status of a new one is no
    /// problem, and that of an old one only if it lasts.
    moving: Mutex<BTreeMap<GroupId, bool>>,
    /// On the leader of the catalogue: the problems that no replica reports.
    unreported: Mutex<Vec<(GroupId, Level, &'static str)>>,
    /// When any of these has last changed. None once the alarms show all that follows from that.
    changed: Mutex<Option<Instant>>,
}

impl Census {
    /// Records the status that a replica has published, and whether it is still catching up.
    pub(super) fn on_status(
        &self,
        group: GroupId,
        status: &Status,
        alarms: &[Alarm],
        is_catching_up: bool,
    ) {
        // Group 0 reports the disk. A sleeping replica would not notice that it has recovered.
        let without_disk = (status.disk_stalled || status.disk_short).then(|| Status {
            disk_stalled: false,
            disk_short: false,
            disk_lacks: 0,
            ..status.clone()
        });
        let mut health =
            without_disk.as_ref().unwrap_or(status).health_for(Audience::Program, alarms);
        if is_catching_up {
            health.worsen(Level::AtRisk, "its replica on this node has not caught up yet");
        }

        let mut problems = lock(&self.problems);
        if health.level == Level::Healthy {
            return self.note(problems.remove(&group).is_some());
        }

        let since = problems.get(&group).map_or_else(|| Some(Instant::now()), |known| known.since);
        let is_behind = is_catching_up || status.store != StoreState::Current;
        let problem = Problem { level: health.level, cause: cause_of(&health), since, is_behind };
        self.note(replace(&mut problems, group, problem));
    }

    /// Records a problem of a replica that does not run. It counts at once.
    pub(crate) fn report(&self, group: GroupId, level: Level, cause: String) {
        let problem = Problem { level, cause, since: None, is_behind: false };
        self.note(replace(&mut lock(&self.problems), group, problem));
    }

    pub(crate) fn forget(&self, group: GroupId) {
        self.note(lock(&self.problems).remove(&group).is_some());
        self.set_moving(group, None);
    }

    /// Records that a move adds the local replica (`Some(true)`), removes it, or has ended (None).
    pub(crate) fn set_moving(&self, group: GroupId, is_new: Option<bool>) {
        let mut moving = lock(&self.moving);
        let before = match is_new {
            Some(is_new) => moving.insert(group, is_new),
            None => moving.remove(&group),
        };
        self.note(before != is_new);
    }

    pub(crate) fn set_unreported(&self, problems: Vec<(GroupId, Level, &'static str)>) {
        let mut unreported = lock(&self.unreported);
        self.note(std::mem::replace(&mut *unreported, problems) != *unreported);
    }

    /// Records the time of a change, for [`Census::take_news`].
    fn note(&self, has_changed: bool) {
        if has_changed {
            *lock(&self.changed) = Some(Instant::now());
        }
    }

    /// Whether the problems that count may have changed since the last call. Call it before they
    /// are read.
    pub(crate) fn take_news(&self, grace: Duration) -> bool {
        let longest = if lock(&self.moving).is_empty() { grace } else { grace * LEAVING_GRACES };
        let mut changed = lock(&self.changed);
        let has_news = changed.is_some();

        // A change stays news until its grace period has passed, because only then does it count.
        if changed.is_some_and(|at| at.elapsed() >= longest) {
            *changed = None;
        }
        has_news
    }

    /// Whether a problem has lasted long enough to be reported.
    fn counts(&self, group: GroupId, problem: &Problem, grace: Duration) -> bool {
        // During a move, the problems of a new replica never count, and those of the replica that
        // leaves count only after `LEAVING_GRACES` grace periods.
        let lasts = |at: Instant| match lock(&self.moving).get(&group) {
            Some(is_new) => !is_new && at.elapsed() >= grace * LEAVING_GRACES,
            None => at.elapsed() >= grace,
        };
        problem.since.is_none_or(lasts)
    }

    /// The groups whose replica here has had a problem for at least `grace`.
    pub(crate) fn unhealthy(&self, grace: Duration) -> Vec<GroupId> {
        let problems = lock(&self.problems);
        let lasting = problems.iter().filter(|(id, p)| **id != ALL && self.counts(**id, p, grace));
        lasting.map(|(id, _)| *id).collect()
    }

    /// The groups whose replica here has a problem, however young. [`ALL`] may be among them.
    pub(crate) fn troubled(&self) -> Vec<GroupId> {
        lock(&self.problems).keys().copied().collect()
    }

    /// Whether the replica of this group runs here, and has not caught up.
    pub(crate) fn is_behind(&self, group: GroupId) -> bool {
        lock(&self.problems).get(&group).is_some_and(|problem| problem.is_behind)
    }

    /// How many problems have this cause.
    pub(crate) fn count(&self, cause: &str) -> usize {
        lock(&self.problems).values().filter(|problem| problem.cause == cause).count()
    }

    /// The level and the cause of a problem that has lasted for `grace`.
    pub(crate) fn problem(&self, group: GroupId, grace: Duration) -> Option<(Level, String)> {
        let problems = lock(&self.problems);
        let problem = problems.get(&group).filter(|problem| self.counts(group, problem, grace))?;
        Some((problem.level, problem.cause.clone()))
    }

    /// The detail of each alarm; None if it is not raised. A problem that is younger than `grace`
    /// is left out, because every new group begins without a leader. So are the `hidden` groups.
    ///
    /// `word` makes the text that an alarm shows for a cause.
    ///
    /// The raised ones come first. In another order, the node would be healthy for a moment when
    /// its groups change from one level to another.
    pub(crate) fn alarms(
        &self,
        grace: Duration,
        hidden: &[GroupId],
        name_of: impl Fn(GroupId) -> String,
        word: fn(&str) -> String,
    ) -> [(Kind, Option<String>); 3] {
        let problems = lock(&self.problems);
        let unreported = lock(&self.unreported);
        let causes = ALARMS.map(|(level, kind)| {
            let own =
                problems.iter().filter(|(id, p)| p.level == level && self.counts(**id, p, grace));
            let others = unreported.iter().filter(|(_, of, _)| *of == level);
            let own = own.map(|(id, problem)| (*id, &*problem.cause));
            let mut causes: BTreeMap<&str, Vec<GroupId>> = BTreeMap::new();
            for (group, cause) in own.chain(others.map(|(id, _, cause)| (*id, *cause))) {
                if !hidden.contains(&group) {
                    causes.entry(cause).or_default().push(group);
                }
            }
            (kind, causes.into_iter().map(|(cause, groups)| (word(cause), groups)).collect())
        });
        drop((problems, unreported));

        let mut alarms = causes.map(|(kind, causes)| (kind, describe(causes, &name_of)));
        alarms.sort_by_key(|(_, detail)| detail.is_none());
        alarms
    }
}

/// Returns whether the group had another problem before, or none.
fn replace(problems: &mut BTreeMap<GroupId, Problem>, group: GroupId, problem: Problem) -> bool {
    problems.insert(group, problem).as_ref() != problems.get(&group)
}

/// What is wrong, without the duration, so that groups with the same problem have the same text.
fn cause_of(health: &HealthReport) -> String {
    // The summary of a leader that can commit only counts the voters, so the first problem is the
    // better cause. `spare`, the number of voters that may still fail, is None on other nodes.
    let is_count = health.spare.is_some() && health.level < Level::Unavailable;
    let lacks_leader = || {
        let mut causes = health.problems.iter().map(|problem| problem.cause);
        health.spare.is_none() && causes.any(|c| matches!(c, Cause::NoLeader | Cause::NoQuorum))
    };
    // The summary of a difference names neither the replica nor the entry.
    let differs = |p: &&Finding| p.cause == Cause::ReplicaDiffers;

    match health.problems.first().filter(|p| is_count || differs(p)) {
        Some(p) if !is_count => format!("{}: {}", health.summary, p.what),
        Some(p) if p.cause == Cause::MemberSilent => format!("not heard from node {}", p.node),
        Some(p) if p.cause == Cause::StoreBehind => {
            format!("the Store of node {} does not keep up", p.node)
        }
        Some(problem) => problem.what.clone(),
        None if lacks_leader() => "no leader is known".to_owned(),
        None => health.summary.clone(),
    }
}

/// The detail of an alarm: the most common causes, each with some of its groups.
fn describe(
    mut causes: Vec<(String, Vec<GroupId>)>,
    name_of: impl Fn(GroupId) -> String,
) -> Option<String> {
    causes.sort_by_key(|(_, groups)| std::cmp::Reverse(groups.len()));
    let line = |(cause, groups): &(String, Vec<GroupId>)| {
        let names: Vec<String> = groups.iter().take(NAMED).map(|id| name_of(*id)).collect();
        match groups.len() {
            _ if groups[..] == [ALL] => cause.clone(),
            1 => format!("group {}: {cause}", names.concat()),
            count => format!("{count} groups, such as {}: {cause}", names.join(", ")),
        }
    };

    let mut lines: Vec<String> = causes.iter().take(NAMED).map(line).collect();
    let others: usize = causes.iter().skip(NAMED).map(|(_, groups)| groups.len()).sum();
    if others > 0 {
        lines.push(format!("{others} more for other causes"));
    }
    (!lines.is_empty()).then(|| lines.join("; "))
}

#[test]
fn groups_with_one_cause_are_counted_together_however_long_they_have_had_it() {
    let census = Census::default();
    for group in 1..=5 {
        let status = Status {
            role: crate::status::Role::Follower,
            leader_ms: 100 * group,
            ..Status::default()
        };
        census.on_status(group, &status, &[], false);
    }
    let [(_, unavailable), ..] =
        census.alarms(Duration::ZERO, &[], |group| format!("g{group}"), str::to_owned);
    assert_eq!(unavailable.as_deref(), Some("5 groups, such as g1, g2, g3: no leader is known"));
}

#[test]
fn an_alarm_is_raised_before_that_of_another_level_is_cleared() {
    let census = Census::default();
    for (level, kind) in ALARMS {
        census.report(7, level, "a cause".to_owned());
        let alarms = census.alarms(Duration::ZERO, &[], |_| String::new(), str::to_owned);
        assert!(matches!(alarms, [(first, Some(_)), (_, None), (_, None)] if first == kind));
    }
}

#[test]
fn a_silent_node_is_one_cause_for_old_and_new_leaders() {
    use crate::status::{MemberStatus, Role, VotingRole};
    let (yes, role) = (Some(true), VotingRole::Voter);
    let voter = MemberStatus {
        role,
        voter: true,
        reachable: yes,
        acknowledges: yes,
        ..MemberStatus::default()
    };
    let member = |id| MemberStatus {
        id,
        addr: format!("n{id}:1"),
        incarnation: id.to_string(),
        ..voter.clone()
    };
    let old = MemberStatus { reachable: Some(false), last_contact_ms: Some(1100), ..member(3) };
    for silent in [old, MemberStatus { acknowledges: None, ..member(3) }] {
        let members = vec![member(1), member(2), silent];
        let status =
            Status { id: 1, role: Role::Leader, leader_id: 1, members, ..Status::default() };
        assert_eq!(cause_of(&status.health_for(Audience::Program, &[])), "not heard from node 3");
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn a_change_is_news_until_its_problem_counts_and_a_repeated_status_is_none() {
    let (census, grace) = (Census::default(), Duration::from_secs(1));
    let status = Status { role: crate::status::Role::Follower, ..Status::default() };
    for (moving, graces) in [(None, 1), (Some(false), LEAVING_GRACES)] {
        census.forget(7);
        census.set_moving(7, moving);
        census.on_status(7, &status, &[], false);
        for _ in 0..graces {
            assert!(census.take_news(grace) && census.unhealthy(grace).is_empty());
            tokio::time::advance(grace).await;
        }
        assert!(census.take_news(grace) && census.unhealthy(grace) == [7]);
        census.on_status(7, &status, &[], false);
        census.set_unreported(Vec::new());
        assert!(!census.take_news(grace));
    }
    let (healthy, cause) = (Status { leader_id: 2, ..status }, "it has too few replicas");
    let changes: [&dyn Fn(); 5] = [
        &|| census.set_unreported(vec![(8, Level::AtRisk, cause)]),
        &|| census.set_moving(7, None),
        &|| census.report(9, Level::AtRisk, cause.to_owned()),
        &|| census.forget(9),
        &|| census.on_status(7, &healthy, &[], false),
    ];
    for (number, change) in changes.iter().enumerate() {
        change();
        tokio::time::advance(grace * LEAVING_GRACES).await;
        assert!(census.take_news(grace) && !census.take_news(grace), "change {number}");
    }
    assert!(census.unhealthy(grace).is_empty());
}
