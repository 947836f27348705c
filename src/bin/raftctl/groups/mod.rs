//! The commands for a cluster with many groups, and what the other commands do there.
//!
//! The *catalogue* is the Raft group that lists all other groups and their replicas. The *planner*
//! runs on its leader, and decides which replicas move.
//!
//! `main.rs` calls `run` for the commands that are defined here. For the ordinary commands,
//! `running.rs` calls `check` and then `instead`. To *drain* a node is to move all replicas off it.
//! A *pinned* group was placed by hand, and the planner does not balance it.

pub(crate) mod archive;
mod placement;
pub(crate) mod restore;

use raftline::admin_wire::{self as wire, GroupStatus, OnGroups, ReplicaState, Selection};
use raftline::{BoxError, Index, Level, NodeId};
use serde_json::{Value, json};

use super::answers::Reply;
use super::at_rest::{NEEDS_ATTENTION, Output};
use super::commands::{self, Change};
use super::connection::{Connection, Target, Unknown, Usage};
use super::listing::{listed, pages};
use super::output::{done, unconfirmed};
use super::text::{counted, plain};
use super::{group_tables, state};
use archive::Source;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the groups, with their health, leaders and replicas. Sleeping groups are not woken.
    Groups {
        /// List only the groups that are not healthy.
        #[arg(long, group = "which")]
        unhealthy: bool,
        /// List only the groups with the most log entries per second.
        #[arg(long, group = "which")]
        busiest: bool,
        /// List only the groups with a move in progress.
        #[arg(long, group = "which")]
        moving: bool,
        /// Begin after this group.
        #[arg(long, value_name = "KIND/NAME", default_value = "", hide_default_value = true)]
        after: String,
        /// The maximum number of groups to show.
        #[arg(long, default_value_t = 50)]
        limit: usize,
    },
    /// Show which replicas are moving, which would move next and why, and what the planner waits
    /// for.
    Plan,
    /// Check whether a node can be stopped or wiped now. Exits with 0 if writes would continue in
    /// every group, and with 3 if not.
    MayStop {
        id: NodeId,
        /// The node will come back with its data. A group that is already down then does not
        /// prevent the stop.
        #[arg(long)]
        restart: bool,
    },
    /// Move all replicas off a node, and wait until it is empty. The node gets no new replicas
    /// until `undrain`.
    Drain { id: NodeId },
    /// End the drain of a node, so that it gets its share of the replicas again.
    Undrain { id: NodeId },
    /// Move a replica of --group to another node, and pin the group, so that the planner no longer
    /// balances it.
    Move {
        from: NodeId,
        to: NodeId,
        /// Delete the old replica without asking, even if it has diverged from the other replicas.
        #[arg(long)]
        yes: bool,
    },
    /// Let the planner balance --group again, after `move` or `transfer`.
    Unpin,
    /// Set how many replicas the groups of a kind have, from 1 to 9.
    Replicas {
        kind: String,
        count: u32,
        /// On a terminal, do not ask before replicas are deleted.
        #[arg(long)]
        yes: bool,
    },
    /// Restart the failed replicas of --group, or of all groups, without restarting their nodes.
    ///
    /// It also retries a failed SQLite migration, of --group or of a cluster without groups.
    Retry {
        /// Skip the command in this log entry that makes the Store fail or makes SQLite hang.
        #[arg(long, value_name = "INDEX")]
        skip: Vec<Index>,
    },
    /// Recover the groups that have permanently lost their quorum, each from its best remaining
    /// replica. With --group, recover only that group.
    RecoverGroups {
        /// Perform the recovery, which may lose writes. Without this flag, the command is a dry run
        /// that prints the plan.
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

/// Sends a change, and describes its success with this text.
async fn change(node: &Connection, command: OnGroups, text: &str) -> Result<Output, BoxError> {
    node.on_groups::<Value>(command).await.map(|_| done(text))
}

fn usage<T>(text: &str) -> Result<T, BoxError> {
    Err(Usage(text.to_owned()).into())
}

/// Carries out a command. `group` is the value of `--group`. Only `retry` and `may-stop` also work
/// on a single Raft.
pub(crate) async fn run(
    command: Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<Output, BoxError> {
    let needs_quorum =
        !matches!(command, Command::Groups { .. } | Command::Plan | Command::Retry { .. });
    match (command, group) {
        (Command::Retry { skip }, None) if skip.is_empty() && !node.has_groups() => {
            node.act::<u64>(wire::Action::RetryMigration).await?;
            Ok(Output { code: 0, text: "The schema is current.".to_owned(), facts: json!({}) })
        }
        (Command::MayStop { id, restart }, None) if !node.has_groups() => {
            placement::may_stop(node, id, restart).await
        }
        _ if !node.has_groups() => Err(NO_GROUPS.into()),
        _ if needs_quorum && lacks_quorum(node).await => Err(group_tables::NO_QUORUM.into()),
        (Command::Groups { unhealthy, busiest, moving, after, limit }, None) => {
            let which = if unhealthy {
                Selection::Unhealthy
            } else if busiest {
                Selection::Busiest
            } else if moving {
                Selection::Moving
            } else {
                Selection::All
            };
            let (groups, facts, further) = pages(node, which, &after, limit).await?;
            let code = if unhealthy && groups.len() + further > 0 { NEEDS_ATTENTION } else { 0 };
            let text = group_tables::groups(&groups, further);
            Ok(Output { code, text, facts: json!({ "groups": facts, "further": further }) })
        }
        (Command::Plan, None) => placement::plan(node).await,
        (Command::MayStop { id, restart }, None) => placement::may_stop(node, id, restart).await,
        (Command::Drain { id }, None) => placement::drain(node, id).await,
        (Command::Undrain { id }, None) => {
            let text = "The node gets replicas again, unless `status` shows it as full.";
            change(node, OnGroups::Undrain(id), text).await
        }
        (Command::Replicas { kind, count, yes }, None) => {
            placement::set_replicas(node, kind, count, yes).await
        }
        (Command::Move { from, to, yes }, Some(group)) => {
            placement::move_replica(node, group, from, to, yes).await
        }
        (Command::Unpin, Some(group)) => {
            change(node, OnGroups::Unpin(group.into()), "The group is unpinned.").await
        }
        (Command::Retry { skip }, group) => retry(node, group, &skip).await,
        (Command::RecoverGroups { yes }, group) => recover(node, group, yes).await,
        (Command::Delete { yes }, Some(group)) => {
            let loss = format!("delete {} with all its data", plain(group));
            if !yes && let Some(refusal) = unconfirmed(&loss)? {
                return Ok(refusal);
            }
            change(node, OnGroups::Delete(group.into()), "The group is deleted.").await
        }
        (Command::Move { .. } | Command::Unpin | Command::Delete { .. }, None) => {
            usage("name the group: --group KIND/NAME")
        }
        (Command::Groups { .. } | Command::Plan | Command::Replicas { .. }, Some(_))
        | (Command::MayStop { .. } | Command::Drain { .. } | Command::Undrain { .. }, Some(_)) => {
            usage(NOT_FOR_ONE)
        }
    }
}

const NO_GROUPS: &str = "this is for a cluster with many groups, and the node runs a single Raft, or \
    has not started yet";
const NOT_FOR_ONE: &str = "this command takes no --group. For one group there are status, members, \
    compare, resync, snapshot, reset-time, transfer ID, backup, restore, move, unpin, retry, \
    recover-groups and delete";
const DIFFERS: &str = ", WHICH DIFFERS from other replicas. A backup may hold a better state";
const RESYNC_ONE: &str = "each group has its own quorum and its own differences: `raftctl compare` \
    names them. Repair one with --group KIND/NAME, or with --group catalogue. Nothing was changed";

/// Whether the catalogue has no leader, and elects none within a few seconds, or within `--timeout`.
async fn lacks_quorum(node: &Connection) -> bool {
    // The default wait for an election, in seconds. `CatchUp` succeeds only if there is a leader.
    const ELECTION: u32 = 10;
    let catch_up = wire::Command::Groups(node.timeout.unwrap_or(ELECTION), OnGroups::CatchUp);
    node.overview.leader.is_none() && node.send(&catch_up).await.is_err()
}

/// Refuses the flags for groups where they would be ignored, and requires them where needed.
pub(crate) fn check(
    command: &commands::Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<(), BoxError> {
    use commands::Command as C;
    let needs_groups = matches!(
        command,
        C::Backup { survivors: true, .. } | C::Change(Change::Remove { force: true, .. })
    );
    let takes_group = matches!(command, C::Status | C::Members | C::State(_))
        || matches!(command, C::Backup { .. } | C::Restore { .. })
        || matches!(command, C::Change(Change::Transfer { to: Some(_) }));

    if (needs_groups || group.is_some()) && !node.has_groups() {
        return Err(NO_GROUPS.into());
    }
    match (command, group) {
        (C::State(state::Command::Resync { .. }), None) if node.has_groups() => usage(RESYNC_ONE),
        (C::Status | C::Members, Some(state::CATALOGUE)) => {
            usage("without --group, this command shows the catalogue")
        }
        (_, Some(_)) if !takes_group => usage(NOT_FOR_ONE),
        _ => Ok(()),
    }
}

/// Carries out a command of `commands.rs` that has another meaning with many groups. Returns None
/// if the caller must still run the ordinary command.
pub(crate) async fn instead(
    command: &commands::Command,
    target: &Target,
    node: &Connection,
    group: Option<&str>,
) -> Result<Option<Output>, BoxError> {
    use commands::Command as C;
    Ok(Some(match (command, group) {
        _ if !node.has_groups() => return Ok(None),
        (C::Backup { survivors: false, .. } | C::Change(Change::Remove { .. }), None)
            if lacks_quorum(node).await =>
        {
            return Err(group_tables::NO_QUORUM.into());
        }
        (C::Backup { file, survivors, whole_logs, .. }, None) => {
            archive::back_up_all(node, file, Source::of(*survivors, *whole_logs)).await?
        }
        (C::Backup { file, survivors, whole_logs, .. }, Some(group)) => {
            archive::back_up_one(node, group, file, Source::of(*survivors, *whole_logs)).await?
        }
        (&C::Restore { ref backup, foreign, replace, drop_failed, resume, force, .. }, group) => {
            let mode = restore::Mode { replace, foreign, drop_failed, resume, force };
            match group {
                Some(group) => restore::restore_one(node, group, backup, mode).await?,
                None => restore::restore_all(node, backup, mode).await?,
            }
        }
        (C::Change(Change::Remove { id, force: true, .. }), _) => {
            let text =
                "The node is removed. `recover-groups` shows which groups have lost their quorum.";
            change(node, OnGroups::ForceRemove(*id), text).await?
        }
        (C::Change(Change::Remove { id, .. }), _) => {
            let has_replicas = node.nodes().any(|node| node.id == *id && node.replicas > 0);
            if has_replicas {
                let drained = placement::drain(node, *id).await?;
                if drained.code != 0 {
                    return Ok(Some(drained));
                }
            }
            // The node is empty, so the ordinary removal follows.
            return Ok(None);
        }
        (C::Change(Change::Transfer { to: Some(to) }), Some(group)) => {
            let text = "Leadership goes there once that replica is fit. The group stays pinned \
                until `unpin`.";
            change(node, OnGroups::Prefer(*to, group.into()), text).await?
        }
        (C::State(command), _) => state::run(*command, target, node, group).await?,
        (_, Some(group)) => {
            let reply: Reply<GroupStatus> = node.on_groups(OnGroups::Group(group.into())).await?;
            let Reply { answer: group, facts } = reply;
            let text = group_tables::group(&group);
            let is_well = group.level == Level::Healthy || matches!(command, C::Members);
            Output { code: if is_well { 0 } else { NEEDS_ATTENTION }, text, facts }
        }
        (_, None) => return Ok(None),
    }))
}

/// The names of the groups to act on: `group` if it is given, and otherwise the unhealthy groups
/// for which `wanted` is true.
async fn chosen(
    node: &Connection,
    group: Option<&str>,
    wanted: impl Fn(&GroupStatus) -> bool,
) -> Result<Vec<String>, BoxError> {
    if let Some(group) = group {
        return Ok(vec![group.to_owned()]);
    }
    let unhealthy = listed(node, Selection::Unhealthy).await?;
    Ok(unhealthy.into_iter().filter(wanted).map(|group| group.name).collect())
}

/// Restarts the failed replicas of one group, or of all. `skip` lists the log entries whose failing
/// commands are to be skipped.
async fn retry(node: &Connection, group: Option<&str>, skip: &[Index]) -> Result<Output, BoxError> {
    if group.is_none() && !skip.is_empty() {
        return usage("an index belongs to one group: name it with --group KIND/NAME");
    }

    let has = |group: &GroupStatus, state| group.replicas.iter().any(|r| r.state == state);
    // Besides the groups with a failed replica, retry the unhealthy groups without a silent
    // replica: their problem may be a failed migration.
    let has_failed =
        |g: &GroupStatus| has(g, ReplicaState::Failed) || !has(g, ReplicaState::Silent);
    let mut restarted = 0;
    for name in chosen(node, group, has_failed).await? {
        let retry = OnGroups::Retry(skip.to_vec(), name.into());
        restarted += node.on_groups::<Vec<NodeId>>(retry).await?.len();
    }

    let text = match restarted {
        0 => "No replica has failed on a node that answers.".to_owned(),
        _ => format!(
            "{} trying again. `groups --unhealthy` shows the result; repeat this for any that fails later.",
            counted(restarted, "replica is", "replicas are")
        ),
    };
    Ok(Output { code: 0, text, facts: json!({ "restarted": restarted }) })
}

/// A warning to append to the line about a group, if a recovery from the replica on the node
/// `survivor` may keep a wrong state, or loses the longer log of a diverged replica. Otherwise
/// empty.
fn doubt_about(group: &GroupStatus, survivor: NodeId) -> String {
    let Some(own) = group.replicas.iter().find(|r| r.node == survivor) else {
        return String::new();
    };
    match group.replicas.iter().find(|r| r.differs && r.last_index > own.last_index) {
        _ if own.differs || group.is_disputed => DIFFERS.to_owned(),
        Some(longer) => format!(
            ", whose log ends at {}. NODE {} HAS ENTRIES UP TO {}, but its state differs: those \
             writes are lost too. Copy its data directory first if you need them",
            own.last_index, longer.node, longer.last_index
        ),
        None => String::new(),
    }
}

/// Recovers each group that has lost its quorum from one remaining replica, its *survivor*. Without
/// `yes`, it only names the survivors.
async fn recover(node: &Connection, group: Option<&str>, yes: bool) -> Result<Output, BoxError> {
    let mut lines = Vec::new();
    let mut recovered = Vec::new();
    let mut refused = Vec::new();
    for name in chosen(node, group, |group| group.leader.is_none()).await? {
        let command = if yes { OnGroups::Recover } else { OnGroups::Survivor };
        // `doubt_about` needs the replicas as they were before the recovery.
        let before = node.on_groups::<GroupStatus>(OnGroups::Group(name.as_str().into())).await;
        match node.on_groups::<Option<NodeId>>(command(name.as_str().into())).await {
            // The node has named no survivor, so there is nothing to recover in this group.
            Ok(None) => {}
            Ok(Some(survivor)) => {
                let doubt = doubt_about(&before?, survivor);
                lines.push(format!("{}: from the replica on node {survivor}{doubt}", plain(&name)));
                recovered.push(json!({ "group": name, "survivor": survivor }));
            }
            Err(error) if yes && error.is::<Unknown>() => {
                let name = plain(&name);
                let count = counted(recovered.len(), "group is", "groups are");
                let text =
                    format!("{count} recovered, and {name} may be: {error}. Repeat the command");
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
        (1, true) => format!("1 group is recovered, and gets new replicas. {loss}"),
        (count, true) => format!("{count} groups are recovered, and get new replicas. {loss}"),
        (count, false) => {
            let groups = counted(count, "group", "groups");
            format!("Nothing was changed. To recover {groups}, add --yes. {loss}")
        }
    });

    let is_done = refused.is_empty() && (yes || recovered.is_empty());
    let facts = json!({ "done": is_done, "groups": recovered, "refused": refused });
    Ok(Output { code: if is_done { 0 } else { NEEDS_ATTENTION }, text: lines.join("\n"), facts })
}
