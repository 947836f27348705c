//! Formats the facts about many groups as text.
//!
//! These are the tables of `raftctl groups`, `status --group` and `plan`, and the table of nodes at
//! the end of `status`. A row is a JSON array, and `text::table` prints a null in it as a dash. The
//! *catalogue* is the Raft group that lists all other groups.

use std::collections::BTreeMap;

use raftline::admin_wire::{GroupStatus, NodeStatus, ReplicaState, ReplicaStatus, Summary, quoted};
use serde_json::json;

use super::answers::{Plan, Step};
use super::differences;
use super::text::{counted, last_restore, table, text};

/// How many groups a plan names for each kind of step.
const NAMED: usize = 3;

pub(crate) const NO_QUORUM: &str = "the catalogue of the groups has no leader: start the missing nodes, \
    or fix the network. If most nodes are lost for good, stop the clients and keep the other nodes \
    running: `raftctl backup DIR --survivors`, and `raftctl restore DIR` in a new cluster";
const FULL: &str = "A node whose disk is nearly full gets no replicas, until it has had room for \
    Groups::repair_after (5 minutes by default). If it is still full, free some space or `raftctl drain` it.";

/// The nodes and the totals, for the end of the status.
pub(crate) fn summary(Summary { nodes, groups, unhealthy, moving, .. }: &Summary) -> String {
    let row = |n: &NodeStatus| {
        let flags = [(n.is_draining, "draining"), (n.is_full, "full"), (!n.is_heard, "silent")];
        let state: Vec<_> = flags.into_iter().filter_map(|(is, word)| is.then_some(word)).collect();
        let state = if state.is_empty() { "up".to_owned() } else { state.join(", ") };
        json!([n.id, n.zone, state, n.replicas, n.leaders, n.awake])
    };

    let head = ["NODE", "ZONE", "STATE", "REPLICAS", "LEADERS", "AWAKE"];
    let advice = if nodes.iter().any(|n| n.is_full) { format!("\n{FULL}") } else { String::new() };
    let nodes = table(&head, nodes.iter().map(row));
    let unhealthy = unhealthy.count;
    let moving = moving.count;
    let groups = counted(groups, "group", "groups");
    format!("\n\n{nodes}\n{groups}, {unhealthy} unhealthy, {moving} moving.{advice}")
}

/// The cell with the nodes of a group's replicas, such as `1,2(differs),3(joining) pinned`.
fn replicas(group: &GroupStatus) -> String {
    let replica = |r: &ReplicaStatus| match r.state {
        ReplicaState::Voter if r.differs => format!("{}(differs)", r.node),
        ReplicaState::Voter => r.node.to_string(),
        _ => format!("{}({})", r.node, text(r.state)),
    };
    let all: Vec<String> = group.replicas.iter().map(replica).collect();
    all.join(",") + if group.is_pinned { " pinned" } else { "" }
}

/// The table of `raftctl groups`. `further` groups match too, and are not shown.
pub(crate) fn groups(groups: &[GroupStatus], further: usize) -> String {
    let Some(last) = groups.last().map(|last| text(&last.name)) else {
        return format!("{}.", counted(further, "group", "groups"));
    };

    let row = |g: &GroupStatus| {
        let rate = (g.rate > 0).then_some(g.rate);
        json!([g.name, g.level.to_string(), g.leader, replicas(g), rate, g.cause])
    };
    let head = ["GROUP", "HEALTH", "LEADER", "REPLICAS", "ENTRIES/S", "CAUSE"];
    let mut lines = vec![table(&head, groups.iter().map(row))];
    if further > 0 {
        lines.push(format!("{further} more after {last}: use --after, or --limit."));
    }

    let mut unwell = groups.iter().filter(|group| !group.remedy.is_empty());
    if let Some(first) = unwell.next() {
        let name = quoted(&text(&first.name));
        let others = if unwell.next().is_some() { ", and likewise for the others" } else { "" };
        lines.push(format!("`raftctl status --group {name}` says how to fix that group{others}."));
    }
    lines.join("\n")
}

/// The status of one group, with a table of its replicas.
pub(crate) fn group(group: &GroupStatus) -> String {
    let level = group.level.to_string().to_uppercase();
    let pin = if group.is_pinned { ", pinned" } else { "" };
    let mut lines = vec![format!("group {} (id {}{pin}) is {level}", text(&group.name), group.id)];
    for (line, label) in [(&group.cause, "  - "), (&group.remedy, "    what to do: ")] {
        if !line.is_empty() {
            lines.push(format!("{label}{}", text(line)));
        }
    }
    lines.push(match group.is_never_compared {
        true => "the states are never compared, because Store::digest gives none".to_owned(),
        false => differences::last(group.compared_at, group.is_partly_compared),
    });
    lines.extend(last_restore(group.restored_at));

    let row = |r: &ReplicaStatus| {
        let role = if group.leader == Some(r.node) { json!("leader") } else { json!(r.state) };
        let role = if r.differs { json!(format!("{}, DIFFERS", text(role))) } else { role };
        let preferred = (group.preferred == r.node).then_some("yes");
        // A replica that does not run reports 0 as its last index. Its indices are shown as dashes.
        let index = |index| (r.last_index > 0).then_some(index);
        json!([r.node, role, preferred, index(r.applied), index(r.last_index)])
    };
    let head = ["NODE", "ROLE", "PREFERRED", "APPLIED", "LAST INDEX"];
    format!("{}\n\n{}", lines.join("\n"), table(&head, group.replicas.iter().map(row)))
}

/// One line for all steps with the same reason and nodes. `--json` has each step.
pub(crate) fn plan(plan: &Plan) -> String {
    let mut alike = BTreeMap::<_, Vec<&str>>::new();
    // The rank of a reason keeps the rows in the order in which the plan first gives each reason.
    let mut ranks = BTreeMap::new();
    for Step { group, from, to, reason } in plan.moving.iter().chain(&plan.steps) {
        let next = ranks.len();
        let rank = *ranks.entry(reason).or_insert(next);
        let key = (rank, reason, text(from), text(to));
        alike.entry(key).or_default().push(group);
    }

    let rows = alike.iter().map(|((_, reason, from, to), groups)| {
        let more = if groups.len() > NAMED { ", ..." } else { "" };
        let named = groups[..NAMED.min(groups.len())].join(", ") + more;
        json!([reason, from, to, groups.len(), named])
    });
    let head = ["WHY", "FROM", "TO", "COUNT", "GROUPS"];
    let steps = if alike.is_empty() { "Nothing moves now.".to_owned() } else { table(&head, rows) };
    let waiting = plan.waiting.iter().map(|why| format!("Waiting: {}.", text(why)));
    [steps].into_iter().chain(waiting).collect::<Vec<_>>().join("\n")
}
