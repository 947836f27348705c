//! Formats the facts about many groups as text.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::tables::{list, table, text};

/// How many groups a plan names for each kind of step.
const NAMED: usize = 3;

pub(crate) const NO_QUORUM: &str = "the catalogue of the groups has no leader: start the missing nodes, \
    or fix the network. If most nodes are lost for good, stop the clients and keep the other nodes \
    running: `raftctl backup DIR --survivors`, and `raftctl restore DIR` in a new cluster";
const FULL: &str = "A node whose disk is nearly full gets no replicas, until it has had room for \
    Groups::repair_after (5 minutes by default). If it is still full, free some space or `raftctl drain` it.";

/// The nodes and the totals, for the end of the status. Empty for a single Raft.
pub(crate) fn summary(groups: &Value) -> String {
    if groups.is_null() {
        return String::new();
    }
    let row = |node: &Value| {
        let flags = [
            ("is_draining", true, "draining"),
            ("is_full", true, "full"),
            ("is_heard", false, "silent"),
        ];
        let state: Vec<_> =
            flags.iter().filter(|(key, is, _)| node[key] == *is).map(|f| f.2).collect();
        let state = Value::from(if state.is_empty() { "up".to_owned() } else { state.join(", ") });
        [&node["id"], &node["zone"], &state, &node["replicas"], &node["leaders"], &node["awake"]]
            .map(text)
    };
    let mut rows =
        vec![["NODE", "ZONE", "STATE", "REPLICAS", "LEADERS", "AWAKE"].map(String::from)];
    rows.extend(list(&groups["nodes"]).iter().map(row));
    let [unhealthy, moving] = ["unhealthy", "moving"].map(|which| text(&groups[which]["count"]));
    let total = text(&groups["groups"]);
    let is_full = list(&groups["nodes"]).iter().any(|node| node["is_full"] == true);
    let advice = if is_full { format!("\n{FULL}") } else { String::new() };
    format!("\n\n{}\n{total} groups, {unhealthy} unhealthy, {moving} moving.{advice}", table(&rows))
}

fn replicas(group: &Value) -> String {
    let replica = |r: &Value| match r["state"] == "voter" {
        true => text(&r["node"]),
        false => format!("{}({})", text(&r["node"]), text(&r["state"])),
    };
    let all: Vec<String> = list(&group["replicas"]).iter().map(replica).collect();
    all.join(",") + if group["is_pinned"] == true { " pinned" } else { "" }
}

/// `further`: how many more there are.
pub(crate) fn groups(groups: &[Value], further: usize) -> String {
    let Some(last) = groups.last() else {
        return format!("{further} groups.");
    };
    let row = |g: &Value| {
        let rate = if g["rate"] == 0 { &Value::Null } else { &g["rate"] };
        let level = text(&g["level"]).replace('-', " ");
        [text(&g["name"]), level, text(&g["leader"]), replicas(g), text(rate), text(&g["cause"])]
    };
    let mut rows =
        vec![["GROUP", "HEALTH", "LEADER", "REPLICAS", "ENTRIES/S", "CAUSE"].map(String::from)];
    rows.extend(groups.iter().map(row));
    let mut lines = vec![table(&rows)];
    let name = text(&last["name"]);
    lines.extend(
        (further > 0).then(|| format!("{further} more after {name}: use --after, or --limit.")),
    );
    if groups.iter().any(|group| group["remedy"] != "") {
        lines.push("`raftctl status --group KIND/NAME` says how to fix a group.".to_owned());
    }
    lines.join("\n")
}

pub(crate) fn group(group: &Value) -> String {
    let level = text(&group["level"]).replace('-', " ").to_uppercase();
    let pin = if group["is_pinned"] == true { ", pinned" } else { "" };
    let mut lines =
        vec![format!("group {} (id {}{pin}) is {level}", text(&group["name"]), group["id"])];
    for (key, label) in [("cause", "  - "), ("remedy", "    what to do: ")] {
        lines.extend((group[key] != "").then(|| format!("{label}{}", text(&group[key]))));
    }
    let row = |r: &Value| {
        let is = |key: &str| group[key] == r["node"];
        let role = if is("leader") { "leader".to_owned() } else { text(&r["state"]) };
        let preferred = if is("preferred") { "yes" } else { "-" }.to_owned();
        let index = |key: &str| text(if r["last_index"] == 0 { &Value::Null } else { &r[key] });
        [text(&r["node"]), role, preferred, index("applied"), index("last_index")]
    };
    let mut rows = vec![["NODE", "ROLE", "PREFERRED", "APPLIED", "LAST INDEX"].map(String::from)];
    rows.extend(list(&group["replicas"]).iter().map(row));
    format!("{}\n\n{}", lines.join("\n"), table(&rows))
}

/// One line for all steps with the same reason and nodes. `--json` has each step.
pub(crate) fn plan(plan: &Value) -> String {
    let mut alike: BTreeMap<(usize, [String; 3]), Vec<String>> = BTreeMap::new();
    let mut reasons = Vec::new();
    for step in list(&plan["moving"]).iter().chain(list(&plan["steps"])) {
        if !reasons.contains(&&step["reason"]) {
            reasons.push(&step["reason"]);
        }
        let rank = reasons.iter().position(|reason| **reason == step["reason"]).unwrap_or(0);
        let key = ["reason", "from", "to"].map(|key| text(&step[key]));
        alike.entry((rank, key)).or_default().push(text(&step["group"]));
    }
    let row = |((_, [reason, from, to]), groups): ((usize, [String; 3]), Vec<String>)| {
        let more = if groups.len() > NAMED { ", ..." } else { "" };
        let named = groups[..NAMED.min(groups.len())].join(", ") + more;
        [reason, from, to, groups.len().to_string(), named]
    };
    let mut rows = vec![["WHY", "FROM", "TO", "COUNT", "GROUPS"].map(String::from)];
    rows.extend(alike.into_iter().map(row));
    let steps = if rows.len() > 1 { table(&rows) } else { "Nothing moves now.".to_owned() };
    let waiting = list(&plan["waiting"]).iter().map(|why| format!("Waiting: {}.", text(why)));
    [steps].into_iter().chain(waiting).collect::<Vec<_>>().join("\n")
}
