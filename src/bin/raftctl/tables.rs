//! Formats the overview of a node as text, for `status`, `members` and `watch`.
//!
//! A *view* is the status and the health that one node reports. The *overview* of the connected
//! node holds its own view, that of its leader, and those of the other members that have a problem.

use raftline::{Level, MemberStatus, Status};
use serde_json::{Value, json};

use super::answers::{Health, Overview, Problem, View};
use super::text::{ids, last_restore, table, text};
use super::{differences, group_tables};

/// The view of the leader, or that of the node if no leader answers.
pub(crate) fn view(overview: &Overview) -> &View {
    overview.leader.as_ref().unwrap_or(&overview.node)
}

/// The main [`view`], and those of the nodes that report problems of their own.
fn views(overview: &Overview) -> impl Iterator<Item = &View> {
    let first = view(overview);
    let own = &overview.node;
    let adds_problems = first.status.id != own.status.id && !own.health.problems.is_empty();
    [first].into_iter().chain(adds_problems.then_some(own)).chain(&overview.others)
}

pub(crate) fn is_healthy(overview: &Overview) -> bool {
    views(overview).all(|view| view.health.level == Level::Healthy)
}

/// The fields that `watch` compares to notice a change. It omits counters that change all the time.
/// This is no hash, and is unrelated to the digest of a Store.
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

/// The log index at which a backup has last replaced the state; 0 if none is known.
pub(crate) fn restored_at(overview: &Overview) -> u64 {
    view(overview).replicas.as_ref().map_or(0, |replicas| replicas.restored_at)
}

/// The text of `raftctl status`: the health that each view reports, and then the members.
pub(crate) fn status(overview: &Overview) -> String {
    let Status { cluster_id, term, commit, protocol, program_version: program, .. } =
        &view(overview).status;
    let cluster = text(cluster_id);
    let mut lines = vec![format!(
        "cluster {cluster}, term {term}, commit {commit}, protocol version {protocol}, program version {program}"
    )];
    let cap = |View { status, .. }: &View| Some((status.id, status.max_program_version?));
    if let Some((id, cap)) = views(overview).chain([&overview.node]).find_map(cap) {
        lines.push(format!("max_program_version is {cap} on node {id}"));
    }

    // Every node with a replica of an unhealthy group reports that group. To avoid repetition,
    // `levels` holds the health levels at which such a report was shown. A further node at one of
    // these levels that has no other problem is only named, in `others`.
    let mut levels: Vec<Level> = Vec::new();
    let mut others = Vec::new();
    // Each problem is shown once. For example, all members report a difference between replicas in
    // the same words.
    let mut shown = std::collections::BTreeSet::new();
    for View { status, health: Health { level, summary, problems, .. }, .. } in views(overview) {
        if levels.contains(level) && problems.iter().all(Problem::is_of_groups) {
            others.push(status.id);
            continue;
        }
        if problems.iter().any(Problem::is_of_groups) {
            levels.push(*level);
        }

        let level = level.to_string().to_uppercase();
        let summary = text(summary);
        lines.push(format!("node {} ({}) says {level}: {summary}", status.id, status.role));
        for Problem { node, what, remedy, .. } in problems {
            if !shown.insert((node, what)) {
                continue;
            }
            lines.push(format!("  - {}", text(what)));
            if !remedy.is_empty() {
                lines.push(format!("    what to do: {}", text(remedy)));
            }
        }
    }
    if !others.is_empty() {
        lines.push(format!("problems of groups are also reported by the nodes {}", ids(&others)));
    }

    if overview.groups.is_some() && overview.leader.is_none() {
        lines.push(format!("NOTE: {}", group_tables::NO_QUORUM));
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
    // With many groups, the comparison would be about the catalogue alone.
    lines.extend(comparison(overview).filter(|_| overview.groups.is_none()));
    format!("{}\n\n{}", lines.join("\n"), members(overview))
}

/// The lines about the known difference, or else about the last comparison. None for a difference
/// while the leader withholds a snapshot.
fn comparison(overview: &Overview) -> Option<String> {
    if let Some(known) = views(overview).find_map(|v| v.replicas.as_ref()?.difference.as_ref()) {
        // While the leader withholds a snapshot, the resync that these lines advise has no source.
        // The problems that are printed above them have the right remedy.
        let is_starved = view(overview).health.problems.iter().any(Problem::is_withheld_snapshot);
        return (!is_starved).then(|| format!("\n{}", differences::known(known)));
    }
    let replicas = view(overview).replicas.as_ref()?;
    Some(differences::last(replicas.compared_at, replicas.is_partial))
}

fn release(view: &View, member: &MemberStatus) -> Option<String> {
    view.replicas.as_ref()?.releases.get(&member.id.to_string()).cloned()
}

/// The members in the JSON of an overview, each with the id of the node that reported it.
pub(crate) fn member_facts(overview: &Overview, facts: &Value) -> Value {
    let view = view(overview);
    let is_led = overview.leader.is_some();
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

/// The table of the members and, with many groups, that of the nodes.
pub(crate) fn members(overview: &Overview) -> String {
    let view = view(overview);
    let id = view.status.id;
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
        let weight = view.weights.get(&m.id.to_string());
        let release = release(view, m);
        json!([m.id, m.addr, role, heard, lag, weight, m.protocol, m.program_version, release])
    };

    let head =
        ["NODE", "ADDRESS", "ROLE", "HEARD", "LAG", "WEIGHT", "PROTOCOL", "PROGRAM", "RELEASE"];
    let source = if overview.leader.is_some() {
        format!("This is the view of the leader, node {id}.")
    } else {
        format!("Node {id} reaches no leader. This is its own view, which may be out of date.")
    };
    let groups = overview.groups.as_ref().map(group_tables::summary).unwrap_or_default();
    format!("{}\n{source}{groups}", table(&head, view.status.members.iter().map(row)))
}
