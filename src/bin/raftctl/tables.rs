//! Formats the overview of a node as text. Control characters from a node are escaped, so it cannot
//! inject lines or terminal commands.

use serde_json::{Value, json};

use super::{groups, replicas};

/// Escapes control characters.
pub(crate) fn plain(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { c.escape_default().to_string() } else { c.into() })
        .collect()
}

pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => plain(text),
        other => plain(&other.to_string()),
    }
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The view of the leader, or that of the node if no leader answers.
pub(crate) fn view(overview: &Value) -> &Value {
    Some(&overview["leader"]).filter(|view| !view.is_null()).unwrap_or(&overview["node"])
}

/// The main [`view`], and those of the nodes that report problems of their own.
fn views(overview: &Value) -> Vec<&Value> {
    let (first, own) = (view(overview), &overview["node"]);
    let adds = first["status"]["id"] != own["status"]["id"]
        && !list(&own["health"]["problems"]).is_empty();
    [first].into_iter().chain(adds.then_some(own)).chain(list(&overview["others"])).collect()
}

pub(crate) fn is_healthy(overview: &Value) -> bool {
    views(overview).iter().all(|view| view["health"]["level"] == "healthy")
}

/// The fields that `watch` compares. It omits counters that change all the time.
pub(crate) fn digest(overview: &Value) -> Value {
    let of = |view: &Value| {
        let (status, health) = (&view["status"], &view["health"]);
        let member = |m: &Value| {
            let versions = [&m["program_version"], &release(view, m)];
            json!([m["id"], m["addr"], m["role"], m["reachable"], versions])
        };
        let members: Value = list(&status["members"]).iter().map(member).collect();
        let (problems, difference) = (list(&health["problems"]), &view["replicas"]["difference"]);
        json!([status["leader_id"], health["level"], problems.len(), members, difference])
    };
    views(overview).into_iter().map(of).collect()
}

pub(crate) fn status(overview: &Value) -> String {
    let [cluster, term, commit, program] = ["cluster_id", "term", "commit", "program_version"]
        .map(|name| text(&view(overview)["status"][name]));
    let mut lines =
        vec![format!("cluster {cluster}, term {term}, commit {commit}, program version {program}")];
    // Each replica reports the problem of its group, so only one node's report is shown for a level.
    let (mut levels, mut others) = (Vec::new(), Vec::new());
    let is_of_groups = |problem: &Value| text(&problem["what"]).starts_with("[groups-");
    for view in views(overview) {
        let (level, problems) = (&view["health"]["level"], list(&view["health"]["problems"]));
        if levels.contains(&level) && problems.iter().all(is_of_groups) {
            others.push(text(&view["status"]["id"]));
            continue;
        }
        levels.extend(problems.iter().any(is_of_groups).then_some(level));
        let [id, role] = ["id", "role"].map(|name| text(&view["status"][name]));
        let [level, summary] = ["level", "summary"].map(|name| text(&view["health"][name]));
        let level = level.replace('-', " ").to_uppercase();
        lines.push(format!("node {id} ({role}) says {level}: {summary}"));
        for problem in list(&view["health"]["problems"]) {
            lines.push(format!("  - {}", text(&problem["what"])));
            let remedy = text(&problem["remedy"]);
            lines.extend((remedy != "-").then(|| format!("    what to do: {remedy}")));
        }
    }
    if !others.is_empty() {
        lines.push(format!(
            "problems of groups are also reported by the nodes {}",
            others.join(", ")
        ));
    }
    if !overview["groups"].is_null() && overview["leader"].is_null() {
        lines.push(format!("NOTE: {}", groups::tables::NO_QUORUM));
    }
    // The catalogue of many groups is not compared.
    lines.extend(comparison(overview).filter(|_| overview["groups"].is_null()));
    format!("{}\n\n{}", lines.join("\n"), members(overview))
}

/// The known difference, or else the last comparison. None for a release that does not compare.
fn comparison(overview: &Value) -> Option<String> {
    let mut known = views(overview).into_iter().map(|view| &view["replicas"]["difference"]);
    if let Some(difference) = known.find(|difference| !difference.is_null()) {
        return Some(format!("\n{}", replicas::difference(difference)));
    }
    Some(match view(overview)["replicas"]["compared_at"].as_u64()? {
        0 => "no comparison of the states is known; `raftctl compare` runs one".to_owned(),
        index => format!("the states were last compared at index {index}"),
    })
}

/// The release of a member. A node before 0.3 reports only protocol versions, which give a lower
/// bound.
fn release(view: &Value, member: &Value) -> Value {
    match view["replicas"].is_null() {
        true => member["protocol"].as_u64().map(|protocol| format!("0.{protocol}+")).into(),
        false => view["replicas"]["releases"][text(&member["id"])].clone(),
    }
}

/// The members as JSON, each with the id of the node that reported it.
pub(crate) fn member_facts(overview: &Value) -> Value {
    let status = &view(overview)["status"];
    let with_source = |member: &Value| {
        let release = release(view(overview), member);
        let mut member = member.as_object().cloned().unwrap_or_default();
        member.insert("release".to_owned(), release);
        member.insert("view_of".to_owned(), status["id"].clone());
        member.insert("view_of_leader".to_owned(), (!overview["leader"].is_null()).into());
        member
    };
    list(&status["members"]).iter().map(with_source).map(Value::Object).collect()
}

/// A sentence that names the node which reported the [`view`].
fn source(overview: &Value) -> String {
    let id = text(&view(overview)["status"]["id"]);
    match overview["leader"].is_null() {
        true => {
            format!("Node {id} reaches no leader. This is its own view, which may be out of date.")
        }
        false => format!("This is the view of the leader, node {id}."),
    }
}

pub(crate) fn members(overview: &Value) -> String {
    let view = view(overview);
    let row = |m: &Value| {
        let role =
            if m["id"] == view["status"]["leader_id"] { &json!("leader") } else { &m["role"] };
        let heard = match (m["reachable"].as_bool(), m["last_contact_ms"].as_u64()) {
            (Some(true), _) => json!("yes"),
            (Some(false), Some(ms)) => json!(format!("not for {} s", ms / 1000)),
            (Some(false), None) => json!("no"),
            (None, _) => Value::Null,
        };
        // Only a leader knows the lag, and only of a member that has answered it.
        let is_unknown =
            overview["leader"].is_null() || m["matched"] == 0 && m["reachable"] == false;
        let lag = if is_unknown { &Value::Null } else { &m["lag"] };
        let weight = &view["weights"][text(&m["id"])];
        let (protocol, program) = (&m["protocol"], &m["program_version"]);
        [&m["id"], &m["addr"], role, &heard, lag, weight, protocol, program, &release(view, m)]
            .map(text)
    };
    let head =
        ["NODE", "ADDRESS", "ROLE", "HEARD", "LAG", "WEIGHT", "PROTOCOL", "PROGRAM", "RELEASE"];
    let mut rows = vec![head.map(String::from)];
    rows.extend(list(&view["status"]["members"]).iter().map(row));
    let groups = groups::tables::summary(&overview["groups"]);
    format!("{}\n{}{groups}", table(&rows), source(overview))
}

/// Aligns the cells in columns.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0).min(300) + 2
    };
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |row: &[String; N]| {
        let cells =
            row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}", widths[column]));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}
