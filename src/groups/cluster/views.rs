//! The calls of a [`Cluster`] that only read. They use this node's catalogue and the nodes that
//! answer, so they also work without a quorum. None wakes a group.
//!
//! Most calls take a *survey*: each node that is heard sends a report, with a *row* for each of its
//! replicas that the question names. In a row, `replica` is 0 unless the replica runs, and
//! `led_term` is 0 unless it leads. This file combines the rows into what `raftctl` shows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Cluster, GroupStatus, NodeStatus, Plan, ReplicaState, ReplicaStatus, Selection, Step};
use crate::admin::chunks::on_thread;
use crate::admin::wire::quoted;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Entry, NodeRecord};
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::{self, Condition, Obstacle, Reason, Situation};
use crate::error::Result;
use crate::groups::names;
use crate::groups::steering::unreported;
use crate::groups::survey::{self, PATIENCE, Question, Reports, Row, blocking_node};
use crate::status::{Audience, Level};
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// The option that a remedy adds to a command of `raftctl`.
const GROUP: &str = " --group KIND/NAME";

/// The remedy for a group whose leader is heard, while its entries get lost.
const UNBLOCK: &str = "stop the node of the leader once `raftctl may-stop ID --restart` allows it, \
    correct its network, and start it with its data";

impl Cluster {
    /// The nodes, by their ids.
    pub async fn nodes(&self) -> Vec<NodeStatus> {
        self.nodes_in(&self.ask(Question::default()).await)
    }

    /// At most `limit` groups. For the next page, pass the name of the last one as `after`; for the
    /// first, an empty one.
    pub async fn groups(&self, which: Selection, after: &str, limit: usize) -> Vec<GroupStatus> {
        let selected = self.select(which, &self.ask(Question::default()).await, after);
        self.describe(selected.into_iter().take(limit).collect()).await
    }

    /// One group.
    ///
    /// # Errors
    /// `Invalid` for a bad name; `NoSuchGroup` if this node's catalogue does not list it.
    pub async fn group(&self, group: &str) -> Result<GroupStatus> {
        let (kind, name) = names::split(group)?;
        let id = self.shared.catalogue.read().find(kind, name).map(|entry| entry.id);
        let found = self.describe(Vec::from_iter(id)).await.pop();
        found.ok_or_else(|| crate::error::Error::NoSuchGroup { name: group.to_owned() })
    }

    /// What is moving, what would move next and why, and what keeps groups from moving. No step
    /// means that the cluster is at rest.
    ///
    /// # Errors
    /// `NotReady` if no thread can be started.
    pub async fn plan(&self) -> Result<Plan> {
        let local = self.shared.catalogue.clone();
        let situation = self.shared.survey_situation().await;
        Ok(on_thread("plan", move || Ok(plan(&local.read(), &situation))).await??)
    }

    /// Takes a survey. A question that makes the nodes read their logs may use the whole timeout.
    pub(in crate::groups) async fn ask(&self, question: Question) -> Reports {
        let patience = self.shared.config.election_timeout() * PATIENCE;
        let limit = if question.reads_log { self.timeout } else { self.timeout.min(patience) };
        survey::ask(&self.shared, &question, limit).await
    }

    pub(in crate::groups) fn nodes_in(&self, reports: &Reports) -> Vec<NodeStatus> {
        let situation = self.shared.situation();
        let view = self.shared.hub.host.view();
        let catalogue = self.shared.catalogue.read();
        let status = |node: &NodeRecord| {
            let raft_id = node.raft_id;
            let report = reports.get(&node.raft_id);
            let leaving = catalogue.moving().filter(|e| node_of(e.leaving()) == raft_id).count();
            let member = view.membership.as_ref().and_then(|m| m.by_raft(raft_id));
            NodeStatus {
                id: node.node_id,
                addr: member.map_or("", |member| view.addresses.addr(member)).to_owned(),
                zone: node.zone().to_owned(),
                is_heard: report.is_some(),
                is_draining: !node.is_active(),
                is_full: situation.of(raft_id) == Condition::Full,
                // The loads leave out the replicas that are moving away.
                replicas: catalogue.loads().of(None, raft_id).replicas + leaving as u64,
                awake: report.map_or(0, |report| report.awake),
                leaders: report.map_or(0, |report| report.leaders),
            }
        };
        let mut nodes: Vec<NodeStatus> = catalogue.nodes().map(status).collect();
        nodes.sort_by_key(|node| node.id);
        nodes
    }

    /// The ids of the selected groups that follow the group `after`, which is `KIND/NAME` or empty.
    /// They are ordered by kind and name, or for `Busiest` by their rate.
    pub(in crate::groups) fn select(
        &self,
        which: Selection,
        reports: &Reports,
        after: &str,
    ) -> Vec<GroupId> {
        let catalogue = self.shared.catalogue.read();
        let situation = situation_in(reports);

        let after = after.split_once('/').unwrap_or((after, ""));
        let kinds = catalogue.kinds().filter(|(kind, _)| *kind >= after.0);
        let all = kinds.flat_map(|(kind, _)| catalogue.of_kind(kind));
        let is_shown =
            |e: &Entry| e.is_visible() || (e.is_deleting && which == Selection::Unhealthy);
        let all = all.filter(|e| is_shown(e) && (&*e.kind, &*e.name) > after);

        let id = |entry: &Entry| entry.id;
        match which {
            Selection::All => all.map(id).collect(),
            Selection::Moving => all.filter(|entry| entry.moving.is_some()).map(id).collect(),
            Selection::Unhealthy => {
                let reported: BTreeSet<_> = reports.values().flat_map(|r| &r.unhealthy).collect();
                let nodes = catalogue.active().count();
                let is_unhealthy = |e: &&Entry| {
                    let is_silent = |replica: &RaftId| !situation.hears(*replica);
                    e.is_deleting
                        || reported.contains(&e.id)
                        || e.replicas.iter().any(is_silent)
                        || unreported(e, &situation, nodes).is_some()
                };
                all.filter(is_unhealthy).map(id).collect()
            }
            Selection::Busiest => {
                let rates: BTreeMap<_, _> = reports.values().flat_map(|r| &r.busiest).collect();
                let mut busiest: Vec<_> =
                    rates.keys().filter_map(|id| catalogue.group(**id)).collect();
                busiest.sort_by_key(|entry| Reverse(rates.get(&entry.id)));
                let last = busiest.iter().position(|e| (&*e.kind, &*e.name) == after);
                busiest.into_iter().skip(last.map_or(0, |at| at + 1)).map(id).collect()
            }
        }
    }

    /// The statuses of those of these groups that still exist.
    pub(in crate::groups) async fn describe(&self, groups: Vec<GroupId>) -> Vec<GroupStatus> {
        let reports = self.ask(Question { groups: groups.clone(), ..Question::default() }).await;
        let catalogue = self.shared.catalogue.read();
        let situation = situation_in(&reports);
        let entries =
            groups.iter().filter_map(|id| catalogue.group(*id)).filter(|e| e.draft.is_none());
        entries.map(|e| if_deleting(status(&catalogue, e, &reports, &situation))).collect()
    }
}

/// A situation in which exactly the nodes that have answered are heard.
fn situation_in(reports: &Reports) -> Situation {
    let nodes = reports.keys().map(|node| (*node, Condition::Steady)).collect();
    Situation { nodes, ..Situation::default() }
}

/// What the node of this replica has reported about it.
pub(super) fn row_of<'a>(reports: &'a Reports, entry: &Entry, replica: RaftId) -> Option<&'a Row> {
    let row = reports.get(&node_of(replica))?.rows.get(&entry.id);
    row.filter(|row| row.is_of(replica))
}

/// Combines what the nodes have reported about the replicas of a group into its status.
fn status(
    catalogue: &Catalogue,
    entry: &Entry,
    reports: &Reports,
    situation: &Situation,
) -> GroupStatus {
    let rows = || entry.replicas.iter().filter_map(|id| Some((*id, row_of(reports, entry, *id)?)));
    let replica = |id: &RaftId| {
        let differs = rows().any(|(_, row)| row.differing.contains(id));
        let row = row_of(reports, entry, *id).cloned().unwrap_or_default();
        let state = if !situation.hears(*id) {
            ReplicaState::Silent
        } else if row.has_failed {
            ReplicaState::Failed
        } else if *id == entry.leaving() {
            ReplicaState::Leaving
        } else if entry.awaits(*id) {
            ReplicaState::Joining
        } else if row.replica == 0 {
            ReplicaState::Starting
        } else {
            ReplicaState::Voter
        };
        let Row { applied, last_index, .. } = row;
        ReplicaStatus { node: catalogue.node_id_of(*id), state, differs, applied, last_index }
    };
    let mut replicas: Vec<ReplicaStatus> = entry.replicas.iter().map(replica).collect();
    replicas.sort_by_key(|replica| replica.node);

    // The newest comparison: the highest index, and whether that comparison was partial.
    let compared = rows().map(|(_, row)| (row.compared_at, row.is_partial)).max();
    let is_disputed = rows().any(|(_, row)| row.is_disputed);
    let leader = rows().filter(|(_, row)| row.led_term > 0).max_by_key(|(_, row)| row.led_term);
    let serves = leader.is_some_and(|(_, leader)| takes_calls(entry, reports, leader));

    // The worst problem gives the level and the cause. Each problem is ranked by (level, whether it
    // is a root cause), so among problems of one level a root cause wins.
    let reported = rows().map(|(id, row)| {
        let is_root_cause = row.has_failed || row.withheld_from != 0;
        ((row.level(), is_root_cause), format!("node {}: {}", catalogue.node_id_of(id), row.cause))
    });
    let silent = replicas.iter().find(|replica| replica.state == ReplicaState::Silent);
    let silent = silent.map(|r| ((Level::Degraded, false), format!("node {} is silent", r.node)));
    let listed = unreported(entry, situation, catalogue.active().count());
    let listed = listed.map(|(level, cause)| ((level, false), cause.to_owned()));
    let blocked = blocking_node(entry, reports).map(|node| {
        let cause = format!(
            "its leader, node {}, is heard, but its entries do not arrive: its link is too slow, \
             or loses large packets (MTU)",
            catalogue.node_id_of(node)
        );
        ((Level::Unavailable, true), cause)
    });
    let unblock = blocked.is_some().then_some(UNBLOCK);
    let worst = silent
        .into_iter()
        .chain(reported)
        .chain(listed)
        .chain(blocked)
        .max_by_key(|(rank, _)| *rank);
    let (level, cause) = match worst {
        Some(((level, _), cause)) if level > Level::Healthy => (level, cause),
        Some(_) | None => (Level::Healthy, String::new()),
    };
    // A group that takes calls is at worst at risk, even if one of its replicas is unavailable.
    let level = if serves { level.min(Level::AtRisk) } else { level };

    let name = names::full(&entry.kind, &entry.name);
    let remedy = if level == Level::Healthy { "" } else { remedy(&replicas, level, is_disputed) };
    let withheld_remedy = leader.filter(|(_, row)| row.withheld_from != 0).map(|(id, row)| {
        Audience::Operator.instead_of_snapshot(row.withheld_from, catalogue.node_id_of(id), GROUP)
    });
    let remedy = withheld_remedy.as_deref().or(unblock).unwrap_or(remedy);
    let quoted_name = quoted(&name);
    let cause = cause.replace("KIND/NAME", &quoted_name);
    let remedy = remedy.replace("KIND/NAME", &quoted_name);

    GroupStatus {
        name,
        id: entry.id,
        level,
        cause,
        remedy,
        leader: leader.map(|(id, _)| catalogue.node_id_of(id)),
        preferred: catalogue.node_id_of(entry.leader),
        is_pinned: entry.is_pinned,
        rate: reports.values().filter_map(|r| r.busiest.get(&entry.id)).max().copied().unwrap_or(0),
        compared_at: compared.map_or(0, |(index, _)| index),
        is_partly_compared: compared.is_some_and(|(_, is_partial)| is_partial),
        is_never_compared: rows().any(|(_, row)| row.lacks_digest),
        restored_at: rows().map(|(_, row)| row.restored_at).max().unwrap_or(0),
        is_disputed,
        is_deleting: entry.is_deleting,
        replicas,
    }
}

/// Replaces the problems of a group that is being deleted by that fact.
fn if_deleting(status: GroupStatus) -> GroupStatus {
    if !status.is_deleting {
        return status;
    }
    let cause =
        "it is being deleted, and keeps its name until a majority of its replicas has stopped";
    let remedy = "start the unreachable nodes, or run `raftctl remove ID --force` for each node \
        that is permanently lost";
    GroupStatus { level: Level::Degraded, cause: cause.into(), remedy: remedy.into(), ..status }
}

/// Whether this leader and a quorum of its voters work.
fn takes_calls(entry: &Entry, reports: &Reports, leader: &Row) -> bool {
    let works = |id: &RaftId| {
        let is_well = |row: &Row| row.replica != 0 && row.level() < Level::Unavailable;
        row_of(reports, entry, *id).is_some_and(is_well)
    };
    let is_quorum = |all: &[RaftId]| 2 * all.iter().filter(|id| works(id)).count() > all.len();
    let Row { replica, voters, outgoing, .. } = leader;
    works(replica) && is_quorum(voters) && (outgoing.is_empty() || is_quorum(outgoing))
}

/// What an operator can do about an unhealthy group. The caller must replace `KIND/NAME` in the
/// text by the name of the group.
fn remedy(replicas: &[ReplicaStatus], level: Level, is_disputed: bool) -> &'static str {
    let count = |state| replicas.iter().filter(|replica| replica.state == state).count();
    let has_quorum =
        2 * (count(ReplicaState::Voter) + count(ReplicaState::Leaving)) > replicas.len();

    if count(ReplicaState::Failed) > 0 {
        "fix the cause, then run `raftctl retry --group KIND/NAME`. If only the data of one \
         replica is corrupt, `raftctl resync NODE --group KIND/NAME` rebuilds that replica"
    } else if is_disputed || replicas.iter().any(|replica| replica.differs) {
        "find the cause first, because the quorum can be wrong. `raftctl compare --group \
         KIND/NAME` prints the resync command that repairs the group"
    } else if count(ReplicaState::Silent) > 0 && level == Level::Unavailable && !has_quorum {
        "start the unreachable nodes. Only if they are permanently lost, run `raftctl remove ID \
         --force` for each node, then `raftctl recover-groups`. If most nodes are lost, see \
         `raftctl status`"
    } else if count(ReplicaState::Silent) > 0 {
        "start the unreachable node. Otherwise the planner replaces its replica after \
         Groups::repair_after, or at once after `raftctl drain ID`"
    } else if level == Level::Unavailable && !has_quorum && count(ReplicaState::Starting) == 0 {
        "if the voters of the group were on removed nodes, run `raftctl recover-groups`"
    } else {
        ""
    }
}

fn plan(catalogue: &Catalogue, situation: &Situation) -> Plan {
    let name = |id| catalogue.group(id).map(|e| names::full(&e.kind, &e.name)).unwrap_or_default();
    let node = |id: RaftId| (id != 0).then(|| catalogue.node_id_of(id));
    let step = |group, from, to, reason| Step {
        group: name(group),
        from: node(from),
        to: node(to),
        reason,
    };

    let moving = catalogue.moving().filter_map(|entry| Some((entry.id, entry.moving.as_deref()?)));
    let moving = moving.map(|(group, m)| {
        step(group, m.from, m.to, if m.is_cancelled { "being cancelled" } else { "in progress" })
    });

    let planned = planner::plan(catalogue, situation, usize::MAX);
    let steps = planned.steps.iter().map(|s| step(s.group, s.from, s.to, describe(s)));
    let waiting = planned.waiting.iter().map(|(obstacle, groups)| match groups[..] {
        [] => explain(*obstacle).to_owned(),
        [only] => format!("{}: {}", name(only), explain(*obstacle)),
        [first, ..] => {
            format!("{} groups, such as {}: {}", groups.len(), name(first), explain(*obstacle))
        }
    });
    Plan { moving: moving.collect(), steps: steps.collect(), waiting: waiting.collect() }
}

fn describe(step: &planner::Step) -> &'static str {
    match step.reason {
        Reason::Cancel => {
            "cancel: the target has failed, or is lost, full or draining; or a replica differs"
        }
        Reason::Repair => "repair: the node is lost, or lacks the kind",
        Reason::Drain => "drain",
        Reason::Count if step.to == 0 => "too many replicas",
        Reason::Count => "too few replicas",
        Reason::Zones => "spread over zones",
        Reason::Replicas => "balance replicas",
        Reason::Leaders => "balance leaders",
    }
}

fn explain(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::NoQuorum => {
            "too few of its voters run to change its members: see `raftctl groups --unhealthy`"
        }
        Obstacle::Differs => {
            "its replicas differ, and the replica that would leave may be right: run `raftctl \
             compare --group`, and resync. For a drain or a repair, `raftctl move` removes that \
             replica anyway"
        }
        Obstacle::Unsound => {
            "a healthy replica would leave, and a replica that has failed or is not ready would \
             stay: see `raftctl status --group`"
        }
        Obstacle::NoNode => {
            "no node can take a replica: start another node. Each existing node already has a \
             replica, lacks the kind, is unreachable, draining, full or at Groups::max_replicas, \
             has many slow moves, or has failed its last move"
        }
        Obstacle::ManySilent => {
            "nothing is repaired while more than a third of the nodes are unreachable. If they \
             are permanently lost, run `raftctl drain` or `raftctl remove` for each node"
        }
        Obstacle::Overdue => {
            "its move is slow: either the state is large, or `raftctl status --group` shows a \
             problem"
        }
        Obstacle::Full => {
            "a node gets no replicas until its disk has had room for Groups::repair_after"
        }
        Obstacle::Unsteady => "nothing is balanced while a node is unreachable or starting",
    }
}
