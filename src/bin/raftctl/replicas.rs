//! Compares and repairs replicas, and describes their differences.

use raftline::{BoxError, NodeId};
use serde_json::{Value, json};

use super::UNKNOWN;
use super::at_rest::{NEEDS_ATTENTION, Output};
use super::connection::{Connection, Repeat, Target};
use super::tables::{self, list, text};

/// Compares the states of all members.
pub(crate) async fn compare(target: &Target, node: Connection) -> Result<Output, BoxError> {
    let compare = async |node: &Connection| node.act_slowly("compare").await;
    let (node, comparison) = target.insist(node, Repeat::Always, compare).await?;
    Ok(describe(comparison, list(&tables::view(&node.overview)["status"]["members"])))
}

/// Replaces the state of member `id`.
pub(crate) async fn resync(
    node: &Connection,
    id: NodeId,
    from: Option<NodeId>,
) -> Result<Output, BoxError> {
    let source = from.map_or_else(String::new, |from| format!(" {from}"));
    let mut facts = node.act_slowly(&format!("resync {id}{source}")).await?;
    let old = match facts["backup"].as_str().map(tables::plain) {
        Some(path) => {
            format!("is kept on its machine, in the backup {path}, until you delete that file")
        }
        None => "was not kept, because it has no data directory".to_owned(),
    };
    let text = format!(
        "Node {id} has restored the state of node {} at index {}.\nIts old state {old}.\nRun \
         `raftctl compare` to confirm that the replicas agree.",
        text(&facts["source"]),
        text(&facts["index"]),
    );
    facts["done"] = true.into();
    Ok(Output { code: 0, text, facts })
}

/// Adds the verdict and the remedy to the node's answer to `compare`.
pub(crate) fn describe(mut facts: Value, members: &[Value]) -> Output {
    let (groups, left_out) = (list(&facts["groups"]), list(&facts["left_out"]));
    let (index, quorum) = (text(&facts["index"]), groups.iter().find(|g| is_quorum(g, members)));
    let (code, result, headline) = match groups {
        [_, _, ..] => (NEEDS_ATTENTION, "differ", format!("THE REPLICAS DIFFER at index {index}.")),
        [all] if left_out.is_empty() && list(all).len() == 1 => {
            (0, "agree", "The cluster has one member, so there is nothing to compare.".to_owned())
        }
        [_] if left_out.is_empty() => {
            (0, "agree", format!("All members have the same state at index {index}."))
        }
        _ => {
            let line = format!("INCOMPLETE: not every member was compared at index {index}.");
            (UNKNOWN, "incomplete", line)
        }
    };
    let mut rows = vec![["NODES", "RESULT"].map(String::from)];
    rows.extend(groups.iter().zip(1..).map(|(group, number)| {
        let result = match quorum {
            _ if groups.len() == 1 && list(group).len() == 1 => "the only state".to_owned(),
            _ if groups.len() == 1 => "the same state".to_owned(),
            Some(quorum) if quorum == group => format!("state {number}, that of a quorum"),
            Some(_) => format!("state {number}, differs from the quorum"),
            None => format!("state {number}"),
        };
        [ids(list(group)), result]
    }));
    rows.extend(
        left_out.iter().map(|m| [text(&m["id"]), format!("left out: {}", text(&m["why"]))]),
    );
    let mut remedies: Vec<String> = Vec::new();
    if groups.len() > 1 {
        let others: Vec<_> =
            groups.iter().filter(|group| Some(*group) != quorum).flat_map(list).cloned().collect();
        remedies.push(remedy(quorum.map(|_| &others[..])));
    }
    remedies.extend(left_out.iter().map(|m| format!("node {}: {}", text(&m["id"]), include(m))));
    let mut lines = vec![headline, String::new(), tables::table(&rows)];
    lines.extend(remedies.iter().map(|remedy| format!("what to do: {remedy}")));
    let majority = quorum.cloned().unwrap_or(json!([]));
    (facts["result"], facts["majority"]) = (result.into(), majority);
    facts["remedies"] = remedies.into();
    Output { code, text: lines.join("\n"), facts }
}

/// Whether a group holds a majority of the voters; during a joint change, of the old and the new.
fn is_quorum(group: &Value, members: &[Value]) -> bool {
    ["incoming", "outgoing"].into_iter().all(|side| {
        let voters = members.iter().filter(|m| m["role"] == "voter" || m["role"] == side);
        let present = voters.clone().filter(|m| list(group).contains(&m["id"]));
        2 * present.count() > voters.count()
    })
}

/// How to repair the members that differ from a quorum. None: no quorum agrees.
fn remedy(minority: Option<&[Value]>) -> String {
    let Some(minority) = minority else {
        return "no quorum agrees. If a member is down, start it and compare again. Otherwise \
                apply is usually not deterministic: fix that, choose the node whose state is \
                right, and run `raftctl resync NODE --from CHOSEN` for each other node \
                (docs/comparing.md)"
            .to_owned();
    };
    let commands: Vec<_> =
        minority.iter().map(|id| format!("`raftctl resync {}`", text(id))).collect();
    format!(
        "find the cause first, because the quorum can be wrong (docs/comparing.md). If it is \
         right, run {}",
        commands.join(", then ")
    )
}

/// How to make a member that was left out take part.
fn include(member: &Value) -> &'static str {
    match member["reason"].as_str().unwrap_or_default() {
        "unreachable" => "start it or fix the network, then compare again",
        "older-release" => "upgrade it to raftline 0.3 or later",
        "other-program" => "compare again when all members run the same version of the program",
        "no-digest" => "implement digest in the Store (docs/comparing.md)",
        "failed" => "fix the error that its health and its log report",
        "too-slow" => "check its load and its Checks::compare_rate, then compare again",
        _ => "compare again when it has caught up",
    }
}

/// The lines of `status` about a known difference.
pub(crate) fn difference(difference: &Value) -> String {
    let since = text(&difference["since"]);
    let when = match (difference["in_replies"] == true, difference["equal_at"].as_u64()) {
        (true, _) => format!("since the replies to entry {since}"),
        (false, None | Some(0)) => format!("in the state at index {since}"),
        (false, Some(equal)) => format!("in the state at index {since}; equal at index {equal}"),
    };
    let (majority, others) = (list(&difference["majority"]), list(&difference["others"]));
    let groups: Vec<_> = others.iter().map(|group| ids(list(group))).collect();
    let minority: Vec<_> = others.iter().flat_map(list).cloned().collect();
    format!(
        "THE REPLICAS DIFFER {when}\n  agree:  {}\n  differ: {}\n  what to do: {}",
        if majority.is_empty() { "no quorum".to_owned() } else { ids(majority) },
        groups.join(" / "),
        remedy((!majority.is_empty()).then_some(&minority)),
    )
}

fn ids(ids: &[Value]) -> String {
    ids.iter().map(text).collect::<Vec<_>>().join(", ")
}
