//! Formats the overview of a node as text. Control characters from a node are escaped, so it cannot
//! inject lines or terminal commands.

use serde_json::{Value, json};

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

fn list(value: &Value) -> &[Value] {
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
        let member = |m: &Value| json!([m["id"], m["addr"], m["role"], m["reachable"]]);
        let members: Value = list(&status["members"]).iter().map(member).collect();
        json!([status["leader_id"], health["level"], list(&health["problems"]).len(), members])
    };
    views(overview).into_iter().map(of).collect()
}

pub(crate) fn status(overview: &Value) -> String {
    let [cluster, term, commit] =
        ["cluster_id", "term", "commit"].map(|name| text(&view(overview)["status"][name]));
    let mut lines = vec![format!("cluster {cluster}, term {term}, commit {commit}")];
    for view in views(overview) {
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
    format!("{}\n\n{}", lines.join("\n"), members(overview))
}

/// The members as JSON, each with the id of the node that reported it.
pub(crate) fn member_facts(overview: &Value) -> Value {
    let status = &view(overview)["status"];
    let with_source = |member: &Value| {
        let mut member = member.as_object().cloned().unwrap_or_default();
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
        [&m["id"], &m["addr"], role, &heard, lag, weight, &m["protocol"]].map(text)
    };
    let mut rows =
        vec![["NODE", "ADDRESS", "ROLE", "HEARD", "LAG", "WEIGHT", "PROTOCOL"].map(String::from)];
    rows.extend(list(&view["status"]["members"]).iter().map(row));
    let width =
        |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0).min(300) + 2;
    let line = |row: &[String; 7]| {
        let cells =
            row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}", width(column)));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).chain([source(overview)]).collect::<Vec<_>>().join("\n")
}
