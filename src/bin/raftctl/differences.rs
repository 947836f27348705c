//! Describes the differences between replicas, and how to repair them.
//!
//! The functions build the output of `compare`, and the parts of `status` and `backup` that are
//! about differences. A comparison sorts the members into sets with equal states. If one set is a
//! quorum, the remedy is a *resync* of each other member, which replaces its state by that of the
//! quorum.

use raftline::admin_wire::{Absent, Compared, quoted};
use raftline::{Difference, Index, LeftOut, NodeId};
use serde_json::{Value, json};

use super::answers::Reply;
use super::at_rest::{NEEDS_ATTENTION, Output};
use super::output::UNKNOWN;
use super::text::{ids, plain, table, text};

const PARTIAL: &str = "the order within some values of the state cannot be judged. To compare \
    that order too, implement StateMachine::feed_digest \
    (docs/comparing.md#what-counts-as-a-difference)";

/// Adds the verdict and the remedies to the node's answer to `compare`. `voters` holds the new
/// voters and the old voters, which differ only during joint consensus. `name` is the value that
/// the suggested commands pass to `--group`.
pub(crate) fn compared(
    reply: Reply<Compared>,
    voters: &[Vec<NodeId>; 2],
    name: Option<&str>,
) -> Output {
    // Here a group is a set of members with equal states, and not a Raft group.
    let Compared { index, groups, left_out, is_partial, majority } = reply.answer;
    let mut facts = reply.facts;

    // Find the set that is a quorum. A member that has copied its state from another member does
    // not confirm that state independently. Only the leader knows which members are such copies, so
    // its `majority` decides. If it has named none, a set needs most of the new voters and most of
    // the old voters.
    let quorum = groups.iter().find(|group| match &majority {
        Some(majority) => group.iter().any(|id| majority.contains(id)),
        None => {
            let agree = |all: &[NodeId]| all.iter().filter(|id| group.contains(id)).count();
            voters.iter().all(|all| 2 * agree(all) > all.len())
        }
    });

    let (code, headline) = match &groups[..] {
        [_, _, ..] => (NEEDS_ATTENTION, format!("THE REPLICAS DIFFER at index {index}.")),
        [all] if left_out.is_empty() && all.len() == 1 => {
            (0, "The cluster has one member, so there is nothing to compare.".to_owned())
        }
        [_] if left_out.is_empty() && is_partial => (
            0,
            format!(
                "The states were compared only partly at index {index}: no difference was found."
            ),
        ),
        [] => (UNKNOWN, format!("INCOMPLETE: the states were not compared at index {index}.")),
        [_] if left_out.is_empty() => {
            (0, format!("All members have the same state at index {index}."))
        }
        _ => (UNKNOWN, format!("INCOMPLETE: not every member was compared at index {index}.")),
    };

    let rows = groups.iter().zip(1..).map(|(group, number)| {
        let result = match quorum {
            _ if groups.len() == 1 && group.len() == 1 => "the only state".to_owned(),
            _ if groups.len() == 1 && is_partial => "no difference, partly compared".to_owned(),
            _ if groups.len() == 1 => "the same state".to_owned(),
            Some(quorum) if quorum == group => format!("state {number}, that of a quorum"),
            Some(_) => format!("state {number}, differs from the quorum"),
            None => format!("state {number}"),
        };
        json!([ids(group), result])
    });
    let absent = left_out.iter().map(|m| json!([m.id, format!("left out: {}", text(&m.why))]));

    let others: Vec<_> = groups.iter().filter(|g| Some(*g) != quorum).flatten().copied().collect();
    let repair = (groups.len() > 1).then(|| remedy(quorum.map(|_| &others[..]), name));
    let repair = repair.into_iter().chain(is_partial.then(|| PARTIAL.to_owned()));
    let remedies: Vec<String> = repair.chain(left_out.iter().map(include)).collect();

    let mut lines = vec![headline, String::new(), table(&["NODES", "RESULT"], rows.chain(absent))];
    lines.extend(remedies.iter().map(|remedy| format!("what to do: {remedy}")));

    facts["majority"] = quorum.cloned().unwrap_or_default().into();
    facts["result"] = result(code).into();
    facts["remedies"] = remedies.into();
    Output { code, text: lines.join("\n"), facts }
}

/// The `result` of a comparison with this exit code.
pub(crate) fn result(code: u8) -> &'static str {
    match code {
        0 => "agree",
        NEEDS_ATTENTION => "differ",
        _ => "incomplete",
    }
}

/// The advice for repairing `minority`, the members that differ from a quorum. `minority` is None
/// if no quorum agrees.
fn remedy(minority: Option<&[NodeId]>, name: Option<&str>) -> String {
    let flag = name.map(|name| format!(" --group {}", quoted(&plain(name)))).unwrap_or_default();
    let Some(minority) = minority else {
        return format!(
            "no quorum agrees. If a member is down, start it and compare again. Otherwise the \
             usual cause is that apply is not deterministic: fix apply, choose the node whose \
             state is right, and run `raftctl resync NODE --from CHOSEN{flag}` for each other \
             node (docs/comparing.md#when-replicas-differ)"
        );
    };
    let commands: Vec<_> =
        minority.iter().map(|id| format!("`raftctl resync {id}{flag}`")).collect();
    format!(
        "find the cause first, because the quorum can be wrong \
         (docs/comparing.md#when-replicas-differ). If the quorum is right, run {}",
        commands.join(", then ")
    )
}

/// How to make a member that was left out take part.
fn include(Absent { id, reason, .. }: &Absent) -> String {
    let advice = match reason {
        Some(LeftOut::Unreachable) => {
            "start it or fix the network, then compare again. If its Store has failed, see `status`"
        }
        Some(LeftOut::OlderRelease) => "check its log and its transport, then compare again",
        Some(LeftOut::OtherProgram) => {
            "unless the new version only represents the same state differently, the replicas have \
            diverged: stop the rollout (docs/not-serving.md#a-node-is-held)"
        }
        Some(LeftOut::NoDigest) => {
            "implement digest in the Store \
            (docs/comparing.md#a-store-of-your-own)"
        }
        Some(LeftOut::Failed) => "fix the error that its health and its log report",
        Some(LeftOut::TooSlow) => "check its load and its Checks::compare_rate, then compare again",
        _ => "compare again when it has caught up",
    };
    format!("node {id}: {advice}")
}

/// The output of a backup. `disputed` counts the states in it whose replicas differ while no quorum
/// agrees: 0 or 1, or more for a backup of all groups. Any such state adds a warning, and changes
/// the exit code.
pub(crate) fn of_backup(mut text: String, mut facts: Value, disputed: usize) -> Output {
    if disputed > 0 {
        facts["disputed"] = disputed.into();
        text += "\nREPLICAS DIFFER, and no quorum agrees: the backup holds the state of one of them, \
            which may be wrong. Keep an older backup, and see `raftctl compare`.";
    }
    Output { code: if disputed > 0 { NEEDS_ATTENTION } else { 0 }, text, facts }
}

/// The line of `status` about the last comparison. `compared_at` is its log index, or 0 if there
/// was none.
pub(crate) fn last(compared_at: Index, is_partial: bool) -> String {
    match (compared_at, is_partial) {
        (0, _) => {
            "the states were not compared; `raftctl compare` does that, or says why not".to_owned()
        }
        (index, false) => format!("the states were last compared at index {index}"),
        (index, true) => format!(
            "the states were last compared at index {index}, only partly; `raftctl compare` says why"
        ),
    }
}

/// The lines of `status` about a known difference.
pub(crate) fn known(difference: &Difference) -> String {
    let Difference { since, majority, others, .. } = difference;
    let when = match (difference.in_replies, difference.equal_at) {
        (true, _) => format!("since the replies to entry {since}"),
        (false, 0) => format!("in the state at index {since}"),
        (false, equal) => format!("in the state at index {since}; equal at index {equal}"),
    };
    let copies = match &difference.copies[..] {
        [] => String::new(),
        copies => format!("\n  copies: {}, which are no second opinion", ids(copies)),
    };
    let remedy = match difference.in_replay {
        true => "follow the advice for replay-differs; a resync alone only hides it".to_owned(),
        false => remedy((!majority.is_empty()).then_some(&others.concat()[..]), None),
    };
    format!(
        "THE REPLICAS DIFFER {when}\n  agree:  {}\n  differ: {}{copies}\n  what to do: {remedy}",
        if majority.is_empty() { "no quorum".to_owned() } else { ids(majority) },
        others.iter().map(|group| ids(group)).collect::<Vec<_>>().join(" / "),
    )
}
