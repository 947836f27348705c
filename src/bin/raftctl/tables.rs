//! Formats the overview of a node as text. Control characters from a node are escaped, so it cannot
//! inject lines or terminal commands.

use raftline::{Level, MemberStatus, NodeId, Status};
use serde_json::{Value, json};

use super::answers::{Health, Overview, Problem, View};
use super::{differences, groups};

/// Escapes control characters.
pub(crate) fn plain(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { c.escape_default().to_string() } else { c.into() })
        .collect()
}

/// A value as in JSON, without quotes. A dash if it is absent or empty.
pub(crate) fn text(value: impl serde::Serialize) -> String {
    match json!(value) {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => plain(&text),
        other => plain(&other.to_string()),
    }
}

/// The view of the leader, or that of the node if no leader answers.
pub(crate) fn view(overview: &Overview) -> &View {
    overview.leader.as_ref().unwrap_or(&overview.node)
}

/// The main [`view`], and those of the nodes that report problems of their own.
fn views(overview: &Overview) -> impl Iterator<Item = &View> {
    let (first, own) = (view(overview), &overview.node);
    let adds = first.status.id != own.status.id && !own.health.problems.is_empty();
    [first].into_iter().chain(adds.then_some(own)).chain(&overview.others)
}

pub(crate) fn is_healthy(overview: &Overview) -> bool {
    views(overview).all(|view| view.health.level == Level::Healthy)
}

/// The fields that `watch` compares. It omits counters that change all the time.
pub(crate) fn digest(overview: &Overview) -> Value {
    let of = |view @ View { status, health, replicas, .. }: &View| {
        let member = |m: &MemberStatus| {
            json!([m.id, m.addr, m.role, m.reachable, m.program_version, release(view, m)])
        };
        let members: Value = status.members.iter().map(member).collect();
        let difference = replicas.as_ref().map(|replicas| &replicas.difference);
        json!([status.leader_id, health.level, health.problems.len(), members, difference])
    };
    views(overview).map(of).collect()
}

pub(crate) fn restored_at(overview: &Overview) -> u64 {
    view(overview).replicas.as_ref().map_or(0, |replicas| replicas.restored_at)
}

pub(crate) fn last_restore(index: u64) -> Option<String> {
    (index > 0).then(|| format!("the last restore has replaced the state at index {index}"))
}

pub(crate) fn status(overview: &Overview) -> String {
    let Status { cluster_id, term, commit, program_version: program, .. } = &view(overview).status;
    let cluster = text(cluster_id);
    let mut lines =
        vec![format!("cluster {cluster}, term {term}, commit {commit}, program version {program}")];
    // Each replica reports the problem of its group, so only one node's report is shown for a level.
    let (mut levels, mut others) = (Vec::new(), Vec::new());
    // All members report a difference between replicas, and in the same words.
    let mut shown = std::collections::BTreeSet::new();
    for View { status, health: Health { level, summary, problems, .. }, .. } in views(overview) {
        if levels.contains(level) && problems.iter().all(Problem::is_of_groups) {
            others.push(status.id);
            continue;
        }
        levels.extend(problems.iter().any(Problem::is_of_groups).then_some(*level));
        let (level, summary) = (level.to_string().to_uppercase(), text(summary));
        lines.push(format!("node {} ({}) says {level}: {summary}", status.id, status.role));
        for Problem { node, what, remedy, .. } in problems {
            if !shown.insert((node, what)) {
                continue;
            }
            lines.push(format!("  - {}", text(what)));
            lines.extend((!remedy.is_empty()).then(|| format!("    what to do: {}", text(remedy))));
        }
    }
    if !others.is_empty() {
        lines.push(format!("problems of groups are also reported by the nodes {}", ids(&others)));
    }
    if overview.groups.is_some() && overview.leader.is_none() {
        lines.push(format!("NOTE: {}", groups::tables::NO_QUORUM));
    }
    lines.extend(last_restore(restored_at(overview)));
    let restorable =
        view(overview).health.restorable_until_ms.map(std::time::Duration::from_millis);
    if let Some(time) = restorable.and_then(|time| std::time::UNIX_EPOCH.checked_add(time)) {
        lines.push(format!(
            "the archive can restore up to {}",
            raftline::archive::Point::Time(time)
        ));
    }
    // With many groups, this would be about the catalogue alone.
    lines.extend(comparison(overview).filter(|_| overview.groups.is_none()));
    format!("{}\n\n{}", lines.join("\n"), members(overview))
}

/// The known difference, or else the last comparison. None for a release that does not compare.
fn comparison(overview: &Overview) -> Option<String> {
    if let Some(known) = views(overview).find_map(|v| v.replicas.as_ref()?.difference.as_ref()) {
        // The usual resync has no source then, and the problems have the remedy.
        let is_starved = view(overview).health.problems.iter().any(Problem::is_withheld_snapshot);
        return (!is_starved).then(|| format!("\n{}", differences::known(known)));
    }
    let replicas = view(overview).replicas.as_ref()?;
    Some(differences::last(replicas.compared_at, replicas.is_partial))
}

/// The release of a member. A node before 0.3 reports only protocol versions, which give a lower
/// bound.
fn release(view: &View, member: &MemberStatus) -> Option<String> {
    match &view.replicas {
        None => member.protocol.map(|protocol| format!("0.{protocol}+")),
        Some(replicas) => replicas.releases.get(&member.id.to_string()).cloned(),
    }
}

/// The members in the JSON of an overview, each with the id of the node that reported it.
pub(crate) fn member_facts(overview: &Overview, facts: &Value) -> Value {
    let (view, is_led) = (view(overview), overview.leader.is_some());
    let sent = &facts[if is_led { "leader" } else { "node" }]["status"]["members"];
    let with_source = |(at, member): (usize, &MemberStatus)| {
        let mut facts = sent[at].as_object().cloned().unwrap_or_default();
        facts.insert("release".to_owned(), release(view, member).into());
        facts.insert("view_of".to_owned(), view.status.id.into());
        facts.insert("view_of_leader".to_owned(), is_led.into());
        facts
    };
    view.status.members.iter().enumerate().map(with_source).collect()
}

pub(crate) fn members(overview: &Overview) -> String {
    let (view, id) = (view(overview), view(overview).status.id);
    let row = |m: &MemberStatus| {
        let role = if m.id == view.status.leader_id { json!("leader") } else { json!(m.role) };
        let heard = m.reachable.map(|is_reachable| match m.last_contact_ms {
            _ if is_reachable => "yes".to_owned(),
            Some(ms) => format!("not for {} s", ms / 1000),
            None => "no".to_owned(),
        });
        // Only a leader knows the lag, and only of a member that has answered it.
        let is_mute = m.matched == Some(0) && m.reachable == Some(false);
        let lag = m.lag.filter(|_| overview.leader.is_some() && !is_mute);
        let (weight, release) = (view.weights.get(&m.id.to_string()), release(view, m));
        json!([m.id, m.addr, role, heard, lag, weight, m.protocol, m.program_version, release])
    };
    let head =
        ["NODE", "ADDRESS", "ROLE", "HEARD", "LAG", "WEIGHT", "PROTOCOL", "PROGRAM", "RELEASE"];
    let source = if overview.leader.is_some() {
        format!("This is the view of the leader, node {id}.")
    } else {
        format!("Node {id} reaches no leader. This is its own view, which may be out of date.")
    };
    let groups = overview.groups.as_ref().map(groups::tables::summary).unwrap_or_default();
    format!("{}\n{source}{groups}", table(&head, view.status.members.iter().map(row)))
}

pub(crate) fn ids(ids: &[NodeId]) -> String {
    ids.iter().map(text).collect::<Vec<_>>().join(", ")
}

/// Aligns the cells in columns. Each row is an array, with a [`text`] for each column.
pub(crate) fn table(head: &[&str], rows: impl Iterator<Item = Value>) -> String {
    let cells = |row: Value| (0..head.len()).map(|column| text(&row[column])).collect();
    let rows: Vec<Vec<String>> = [json!(head)].into_iter().chain(rows).map(cells).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<_> = (0..head.len()).map(|at| width(at).unwrap_or(0).min(300) + 2).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}"));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}
