//! The commands for a cluster with many groups, and what the other commands do there.

pub(crate) mod archive;
pub(crate) mod tables;

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use raftline::{BoxError, Index, NodeId};
use serde_json::{Value, json};

use super::at_rest::{NEEDS_ATTENTION, Output};
use super::connection::{Connection, SLOW_TIMEOUT, TIMEOUT, Unknown, Usage};
use super::replicas;
use super::running::{self, Change, unconfirmed};
use super::tables::{list, plain, text};
use archive::Source;

/// The most groups in one request.
const PAGE: usize = 2000;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the groups, with their health, leaders and replicas. It wakes none.
    Groups {
        /// Only those that are not healthy.
        #[arg(long, group = "which")]
        unhealthy: bool,
        /// Only those with the most log entries per second.
        #[arg(long, group = "which")]
        busiest: bool,
        /// Only those with a move in progress.
        #[arg(long, group = "which")]
        moving: bool,
        /// Begin after this group.
        #[arg(long, value_name = "KIND/NAME", default_value = "", hide_default_value = true)]
        after: String,
        /// The most groups to show.
        #[arg(long, default_value_t = 50)]
        limit: usize,
    },
    /// Show what is moving, what would move next and why, and what the planner waits for.
    Plan,
    /// Move all replicas off a node, and wait for that. It gets no new ones until `undrain`.
    Drain { id: NodeId },
    /// End the drain of a node. It gets its share of the replicas again.
    Undrain { id: NodeId },
    /// Move the replica of --group to another node, and pin the group: it is no longer balanced.
    Move { from: NodeId, to: NodeId },
    /// Let the planner balance --group again, after `move` or `transfer`.
    Unpin,
    /// Set how many replicas the groups of a kind have, from 1 to 9.
    Replicas { kind: String, count: u32 },
    /// Restart the failed replicas of --group, or of all groups, without restarting their nodes.
    Retry {
        /// Skip the command in this log entry that makes the Store fail. The error names the index.
        #[arg(long, value_name = "INDEX")]
        skip: Vec<Index>,
    },
    /// Recover --group, or all groups, whose quorum is lost for good, from the best replica left.
    RecoverGroups {
        /// Recover, although writes may be lost. Without this flag, only print the plan.
        #[arg(long)]
        yes: bool,
    },
    /// Delete --group with all its data.
    Delete {
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

fn done(text: impl Into<String>) -> Output {
    Output { code: 0, text: text.into(), facts: json!({ "done": true }) }
}

fn usage<T>(text: &str) -> Result<T, BoxError> {
    Err(Usage(text.to_owned()).into())
}

pub(crate) async fn run(
    command: Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<Output, BoxError> {
    let act = async |words: String, name: &str, text: &str| {
        node.on_groups(TIMEOUT, &words, name).await.map(|_| done(text))
    };
    let needs_quorum =
        !matches!(command, Command::Groups { .. } | Command::Plan | Command::Retry { .. });
    match (command, group) {
        _ if !node.has_groups() => Err(NO_GROUPS.into()),
        _ if needs_quorum && lacks_quorum(node).await => Err(tables::NO_QUORUM.into()),
        (Command::Groups { unhealthy, busiest, moving, after, limit }, None) => {
            let flags = [(unhealthy, "unhealthy"), (busiest, "busiest"), (moving, "moving")];
            let which =
                flags.into_iter().find(|(is_set, _)| *is_set).map_or("all", |(_, which)| which);
            let (groups, further) = pages(node, which, &after, limit).await?;
            let code = if unhealthy && groups.len() + further > 0 { NEEDS_ATTENTION } else { 0 };
            let text = tables::groups(&groups, further);
            Ok(Output { code, text, facts: json!({ "groups": groups, "further": further }) })
        }
        (Command::Plan, None) => {
            let facts = node.on_groups(TIMEOUT, "plan", "").await?;
            Ok(Output { code: 0, text: tables::plan(&facts), facts })
        }
        (Command::Drain { id }, None) => drain(node, id).await,
        (Command::Undrain { id }, None) => {
            act(
                format!("undrain {id}"),
                "",
                "The node gets replicas again, unless `status` shows it as full.",
            )
            .await
        }
        (Command::Replicas { kind, count }, None) => {
            act(format!("replicas {count}"), &kind, "The number is set. `plan` shows the moves.")
                .await
        }
        (Command::Move { from, to }, Some(group)) => {
            node.on_groups(SLOW_TIMEOUT, &format!("move {from} {to}"), group).await?;
            Ok(done("The replica is moved. The group stays pinned until `unpin`."))
        }
        (Command::Unpin, Some(group)) => act("unpin".into(), group, "The group is unpinned.").await,
        (Command::Retry { skip }, group) => retry(node, group, &skip).await,
        (Command::RecoverGroups { yes }, group) => recover(node, group, yes).await,
        (Command::Delete { yes }, Some(group)) => {
            let loss = format!("delete {} with all its data", plain(group));
            match if yes { None } else { unconfirmed(&loss)? } {
                Some(refusal) => Ok(refusal),
                None => act("delete".into(), group, "The group is deleted.").await,
            }
        }
        (Command::Move { .. } | Command::Unpin | Command::Delete { .. }, None) => {
            usage("name the group: --group KIND/NAME")
        }
        (Command::Groups { .. } | Command::Plan | Command::Replicas { .. }, Some(_))
        | (Command::Drain { .. } | Command::Undrain { .. }, Some(_)) => usage(NOT_FOR_ONE),
    }
}

const NO_GROUPS: &str = "this is for a cluster with many groups, and the node runs a single Raft, or \
    has not started yet";
const NOT_FOR_ONE: &str = "this command takes no --group. For one group there are status, members, \
    compare, snapshot, transfer ID, backup, restore, move, unpin, retry, recover-groups and delete";

/// Whether the catalogue has no leader, and elects none within a few seconds, or within `--timeout`.
async fn lacks_quorum(node: &Connection) -> bool {
    const ELECTION: u32 = 10;
    node.overview["leader"].is_null() && node.on_groups(ELECTION, "catch-up", "").await.is_err()
}

/// Refuses the flags for groups where they would be ignored.
pub(crate) fn check(
    command: &running::Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<(), BoxError> {
    use running::Command as C;
    let needs_groups = matches!(
        command,
        C::Backup { survivors: true, .. } | C::Change(Change::Remove { force: true, .. })
    );
    let takes_group = matches!(command, C::Status | C::Members | C::Compare | C::Snapshot)
        || matches!(command, C::Backup { .. } | C::Restore { .. })
        || matches!(command, C::Change(Change::Transfer { to: Some(_) }));
    if (needs_groups || group.is_some()) && !node.has_groups() {
        return Err(NO_GROUPS.into());
    }
    if group.is_some() && !takes_group { usage(NOT_FOR_ONE) } else { Ok(()) }
}

/// Carries out a command of every cluster, if it means something else here. None if the ordinary
/// command is to follow.
pub(crate) async fn instead(
    command: &running::Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<Option<Output>, BoxError> {
    use running::Command as C;
    Ok(Some(match (command, group) {
        _ if !node.has_groups() => return Ok(None),
        (C::Backup { survivors: false, .. } | C::Change(Change::Remove { .. }), None)
            if lacks_quorum(node).await =>
        {
            return Err(tables::NO_QUORUM.into());
        }
        (C::Backup { file, survivors, whole_logs, .. }, None) => {
            archive::back_up_all(node, file, Source::of(*survivors, *whole_logs)).await?
        }
        (C::Backup { file, survivors, whole_logs, .. }, Some(group)) => {
            archive::back_up_one(node, group, file, Source::of(*survivors, *whole_logs)).await?
        }
        (C::Restore { backup, .. }, None) => archive::restore_all(node, backup).await?,
        (C::Restore { backup, .. }, Some(group)) => {
            archive::restore_one(node, group, backup).await?;
            done("The group is created.")
        }
        (C::Change(Change::Remove { id, force: true, .. }), _) => {
            node.on_groups(TIMEOUT, &format!("force-remove {id}"), "").await?;
            done("The node is removed. `recover-groups` shows which groups have lost their quorum.")
        }
        (C::Change(Change::Remove { id, .. }), _) => {
            let mut nodes = list(&node.overview["groups"]["nodes"]).iter();
            let has_replicas = nodes.any(|node| node["id"] == *id && node["replicas"] != 0);
            let drained = if has_replicas { Some(drain(node, *id).await?) } else { None };
            return Ok(drained.filter(|drained| drained.code != 0));
        }
        (C::Change(Change::Transfer { to: Some(to) }), Some(group)) => {
            node.on_groups(TIMEOUT, &format!("prefer {to}"), group).await?;
            done(
                "Leadership goes there once that replica is fit. The group stays pinned until `unpin`.",
            )
        }
        (_, Some(group)) => on_replica(command, node, group).await?,
        (_, None) => return Ok(None),
    }))
}

/// Shows a group, compares its replicas, or takes a snapshot of one.
async fn on_replica(
    command: &running::Command,
    node: &Connection,
    group: &str,
) -> Result<Output, BoxError> {
    let facts = node.on_groups(TIMEOUT, "group", group).await?;
    if matches!(command, running::Command::Compare) {
        let holder = node.to(archive::holder(node, &facts)?);
        let comparison = holder.on_groups(SLOW_TIMEOUT, "compare", group).await?;
        let member = |r: &Value| {
            json!({ "id": r["node"], "voter": r["state"] != "joining",
            "role": if r["state"] == "joining" { "learner" } else { "voter" } })
        };
        let members: Vec<Value> = list(&facts["replicas"]).iter().map(member).collect();
        let mut output = replicas::describe(comparison, &members);
        if output.code == NEEDS_ATTENTION {
            output.text +=
                "\nA group has no resync: `raftctl move` builds a replica anew, from the leader.";
        }
        return Ok(output);
    }
    if matches!(command, running::Command::Snapshot) {
        let id = archive::holder(node, &facts)?;
        let index = node.to(id).on_groups(TIMEOUT, "snapshot", group).await?;
        let text = format!("Node {} has a snapshot at index {index}.", text(id));
        return Ok(Output { code: 0, text, facts: json!({ "index": index, "node": id }) });
    }
    let is_well = facts["level"] == "healthy" || matches!(command, running::Command::Members);
    Ok(Output {
        code: if is_well { 0 } else { NEEDS_ATTENTION },
        text: tables::group(&facts),
        facts,
    })
}

/// At most `limit` groups of a selection, and how many more it has.
async fn pages(
    node: &Connection,
    which: &str,
    after: &str,
    limit: usize,
) -> Result<(Vec<Value>, usize), BoxError> {
    let mut groups: Vec<Value> = Vec::new();
    loop {
        let words = format!("list {which} {}", PAGE.min(limit - groups.len()));
        let after = groups.last().and_then(|last| last["name"].as_str()).unwrap_or(after);
        let page = node.on_groups(TIMEOUT, &words, after).await?;
        let new = list(&page["groups"]);
        let further = (page["count"].as_u64().unwrap_or(0) as usize).saturating_sub(new.len());
        groups.extend_from_slice(new);
        if further == 0 || groups.len() >= limit {
            return Ok((groups, further));
        }
    }
}

/// Waits until the node has no replicas. It gives up early if the planner can do nothing for it.
async fn drain(node: &Connection, id: NodeId) -> Result<Output, BoxError> {
    const POLL: Duration = Duration::from_millis(250);
    const STUCK: Duration = Duration::from_secs(10);
    let (began, limit) =
        (Instant::now(), Duration::from_secs(node.timeout.unwrap_or(SLOW_TIMEOUT).into()));
    let (mut last, mut changed) = (Value::Null, began);
    node.on_groups(TIMEOUT, &format!("drain {id}"), "").await?;
    loop {
        let left = node.on_groups(TIMEOUT, &format!("left {id}"), "").await?;
        if left == 0 {
            return Ok(done("The node has no replicas, and gets none until `undrain`."));
        }
        if std::mem::replace(&mut last, left.clone()) != left {
            changed = Instant::now();
            if io::stderr().is_terminal() {
                writeln!(io::stderr(), "node {id} has {left} replicas left")?;
            }
        }
        if changed.elapsed() > STUCK || began.elapsed() > limit {
            let plan = node.on_groups(TIMEOUT, "plan", "").await?;
            let is_stuck = list(&plan["moving"]).is_empty() && list(&plan["steps"]).is_empty();
            if is_stuck || began.elapsed() > limit {
                let text =
                    format!("Node {id} still has {left} replicas. Its drain goes on by itself.");
                let facts = json!({ "done": false, "left": left, "waiting": plan["waiting"] });
                return Ok(Output {
                    code: NEEDS_ATTENTION,
                    text: format!("{text}\n{}", tables::plan(&plan)),
                    facts,
                });
            }
            changed = Instant::now();
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The name of this group, or else those of the unhealthy groups for which `wanted` holds.
async fn chosen(
    node: &Connection,
    group: Option<&str>,
    wanted: impl Fn(&Value) -> bool,
) -> Result<Vec<String>, BoxError> {
    if let Some(group) = group {
        return Ok(vec![group.to_owned()]);
    }
    let (groups, _) = pages(node, "unhealthy", "", usize::MAX).await?;
    let names = groups.iter().filter(|group| wanted(group)).filter_map(|g| g["name"].as_str());
    Ok(names.map(str::to_owned).collect())
}

async fn retry(node: &Connection, group: Option<&str>, skip: &[Index]) -> Result<Output, BoxError> {
    if group.is_none() && !skip.is_empty() {
        return usage("an index belongs to one group: name it with --group KIND/NAME");
    }
    let has_failed = |g: &Value| list(&g["replicas"]).iter().any(|r| r["state"] == "failed");
    let words = skip.iter().fold("retry".to_owned(), |words, index| format!("{words} {index}"));
    let mut restarted = 0;
    for name in chosen(node, group, has_failed).await? {
        restarted += list(&node.on_groups(TIMEOUT, &words, &name).await?).len();
    }
    let text = match restarted {
        0 => "No replica has failed on a node that answers.".to_owned(),
        _ => format!(
            "{restarted} replicas are starting again. `groups --unhealthy` shows the result; repeat this for any that fails later."
        ),
    };
    Ok(Output { code: 0, text, facts: json!({ "restarted": restarted }) })
}

async fn recover(node: &Connection, group: Option<&str>, yes: bool) -> Result<Output, BoxError> {
    let (mut lines, mut recovered, mut refused) = (Vec::new(), Vec::new(), Vec::new());
    for name in chosen(node, group, |group| group["leader"].is_null()).await? {
        match node.on_groups(TIMEOUT, if yes { "recover" } else { "survivor" }, &name).await {
            Ok(Value::Null) => {}
            Ok(survivor) => {
                lines.push(format!("{}: from the replica on node {survivor}", plain(&name)));
                recovered.push(json!({ "group": name, "survivor": survivor }));
            }
            Err(error) if yes && error.is::<Unknown>() => {
                let (name, count) = (plain(&name), recovered.len());
                let text = format!(
                    "{count} groups are recovered, and {name} may be: {error}. Repeat the command"
                );
                return Err(Unknown(text).into());
            }
            Err(error) => {
                lines.push(format!(
                    "{}: NOT RECOVERED: {}",
                    plain(&name),
                    plain(&error.to_string())
                ));
                refused.push(json!({ "group": name, "error": error.to_string() }));
            }
        }
    }
    let loss = "Writes that only their lost replicas had are gone, even if they were acknowledged.";
    lines.push(match (recovered.len(), yes) {
        (0, _) if refused.is_empty() => "No group has lost its quorum for good.".to_owned(),
        (0, _) => "Nothing was changed.".to_owned(),
        (count, true) => format!("{count} groups are recovered, and get new replicas. {loss}"),
        (count, false) => {
            format!("Nothing was changed. To recover {count} groups, add --yes. {loss}")
        }
    });
    let is_done = refused.is_empty() && (yes || recovered.is_empty());
    let facts = json!({ "done": is_done, "groups": recovered, "refused": refused });
    Ok(Output { code: if is_done { 0 } else { NEEDS_ATTENTION }, text: lines.join("\n"), facts })
}
