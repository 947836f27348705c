//! The commands about the state: that of a single Raft, of one group, or of all groups.
//!
//! Invariant: with many groups and without `--group`, the exit code is 0 only if the command has
//! succeeded for the catalogue and for every group.
//!
//! These are `compare`, `resync`, `accept-replay`, `snapshot` and `reset-time`. `run` selects the
//! Raft groups, `execute` carries the command out for one of them, and `everywhere` sums up the results of all.

use raftline::admin_wire::{Action, GroupStatus, OnGroups, OnState};
use raftline::admin_wire::{ReplicaState, Selection};
use raftline::{BoxError, Level, NodeId, Resynced, VotingRole};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::answers::Reply;
use super::at_rest::{NEEDS_ATTENTION, Output};
use super::connection::{Connection, Repeat, Target, Unknown};
use super::output::{UNKNOWN, done, failure};
use super::text::{plain, text};
use super::{differences, listing, tables};

/// The name for `--group` of the catalogue, the Raft group that lists all other groups. No other
/// group has this name, because theirs contain a slash.
pub(crate) const CATALOGUE: &str = "catalogue";

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Check whether the replicas have diverged, by comparing their whole states at one log index.
    /// Writes continue meanwhile. With many groups, it checks every group unless you give --group.
    Compare,
    /// Replace the state of a member with the quorum's state, and keep the old state as a backup.
    /// With many groups, it needs --group, and can also rebuild a failed replica, without a backup.
    Resync {
        id: NodeId,
        /// Copy the state from this member, even if no quorum agrees with that member.
        #[arg(long, value_name = "ID")]
        from: Option<NodeId>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Let held nodes serve the results of their new program, although acknowledged writes may have
    /// lost their effect. With many groups, it accepts those of every group unless you give --group.
    AcceptReplay {
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Take a snapshot on the node, and compact its log. With many groups, it takes a snapshot on
    /// one replica of every group unless you give --group.
    Snapshot,
    /// Reset the cluster's agreed time to the system clocks if it has jumped ahead. Correct the
    /// clocks first. With many groups, it resets every group unless you give --group.
    ResetTime,
}

pub(crate) async fn run(
    command: Command,
    target: &Target,
    node: &Connection,
    group: Option<&str>,
) -> Result<Output, BoxError> {
    if let Some(name) = group.filter(|name| *name != CATALOGUE) {
        let group = node.on_groups(OnGroups::Group(name.into())).await?;
        return execute(command, node, Some(&group)).await;
    }

    // The node's own Raft is the only one, or else the catalogue.
    let execute_own = async |node: &Connection| execute(command, node, None).await;
    let own = match command {
        Command::Compare => target.insist(node, Repeat::Always, execute_own).await,
        Command::ResetTime => target.insist(node, Repeat::IfNotApplied, execute_own).await,
        Command::Resync { .. } | Command::AcceptReplay { .. } | Command::Snapshot => {
            execute_own(node).await
        }
    };
    if node.has_groups() && group.is_none() { everywhere(command, node, own).await } else { own }
}

/// Executes a command for a group, or else for the Raft of the node itself.
async fn execute(
    command: Command,
    node: &Connection,
    group: Option<&GroupStatus>,
) -> Result<Output, BoxError> {
    Ok(match command {
        Command::Compare => {
            let name = group.map(|g| &*g.name).or(node.has_groups().then_some(CATALOGUE));
            let (_, compared) = send(OnState::Compare, node, group).await?;
            differences::compared(compared, &voters(node, group), name)
        }
        Command::Resync { id, from, .. } => {
            let resync = OnState::Resync(id, from);
            let (_, reply) = send::<Reply<Resynced>>(resync, node, group).await?;
            let Resynced { index, source, backup, .. } = reply.answer;
            let mut facts = reply.facts;

            let old = match backup.map(text) {
                Some(path) => format!(
                    "is kept on its machine, in the backup {path}, until you delete that file{}",
                    if group.is_some() { " or the group" } else { "" }
                ),
                None if group.is_some() => {
                    "was not kept, because it had failed or was damaged".to_owned()
                }
                None => "was not kept, because it has no data directory".to_owned(),
            };
            let text = format!(
                "Node {id} has restored the state of node {source} at index {index}.\nIts old \
                 state {old}.\nRun `raftctl compare` to confirm that the replicas agree."
            );
            facts["done"] = true.into();
            Output { code: 0, text, facts }
        }
        Command::AcceptReplay { .. } => accept_replay(node, group).await,
        Command::Snapshot => {
            let (id, index) = send::<u64>(OnState::Snapshot, node, group).await?;
            let text = format!("Node {id} has a snapshot at index {index}.");
            Output { code: 0, text, facts: json!({ "index": index, "node": id }) }
        }
        Command::ResetTime => {
            send::<Value>(OnState::ResetTime, node, group).await?;
            let whose = if node.has_groups() { "group" } else { "cluster" };
            done(format!("The {whose}'s time was reset to the system clocks."))
        }
    })
}

/// Asks every replica, because a held group may have no leader.
async fn accept_replay(node: &Connection, group: Option<&GroupStatus>) -> Output {
    let members = tables::view(&node.overview).status.members.iter().map(|member| member.id);
    let mut ids: Vec<NodeId> = match group {
        Some(group) => group.replicas.iter().map(|replica| replica.node).collect(),
        None => members.collect(),
    };
    // The connected node relays the other requests, and may stop once it has accepted.
    ids.sort_by_key(|id| *id == node.id());

    let mut lines = Vec::new();
    let mut accepted = Vec::new();
    let mut code = 0;
    for id in ids {
        let answer = match group {
            Some(group) => send_to(id, OnState::AcceptReplay, node, group).await.map(|(_, a)| a),
            None => node.to(id).act(Action::State(OnState::AcceptReplay)).await,
        };
        match answer {
            Ok(true) => {
                accepted.push(id);
                lines.push(format!("Node {id} serves the results of its program."));
            }
            Ok(false) => {}
            Err(error) => {
                code = 1;
                lines.push(format!(
                    "Node {id} has not accepted anything: {}",
                    plain(&error.to_string())
                ));
            }
        }
    }
    lines.push(match (accepted.is_empty(), code) {
        (true, 0) => "No node had anything to accept.".to_owned(),
        (_, 0) => "Run `raftctl compare` to confirm that the replicas agree.".to_owned(),
        _ => "Repeat this command once those nodes answer.".to_owned(),
    });
    Output {
        code,
        text: lines.join("\n"),
        facts: json!({ "done": code == 0, "accepted": accepted }),
    }
}

/// Sends a command to the nodes with a replica, until one executes it. Returns the id of that node,
/// and its answer.
async fn send<T: DeserializeOwned>(
    command: OnState,
    node: &Connection,
    group: Option<&GroupStatus>,
) -> Result<(NodeId, T), BoxError> {
    let Some(group) = group else {
        return Ok((node.id(), node.act(Action::State(command)).await?));
    };
    // The node would wait for a leader until the timeout has passed.
    if command != OnState::Snapshot && group.leader.is_none() && group.level == Level::Unavailable {
        return Err("it has no leader: see `raftctl status --group`. Nothing was changed".into());
    }

    let mut answer = send_to(listing::holder(node, group)?, command.clone(), node, group).await;
    // After a failure that had no effect, try the other replicas that have not diverged. The first
    // error is reported, unless a later outcome is unknown. A resync is not tried again, because it
    // involves the same replicas whichever node is asked.
    let tries_others = !matches!(command, OnState::Resync(..));
    for other in listing::holders(node, group).iter().skip(1).filter(|r| tries_others && !r.differs)
    {
        answer = match answer {
            Err(first) if !first.is::<Unknown>() => {
                let next = send_to(other.node, command.clone(), node, group).await;
                next.map_err(|error| if error.is::<Unknown>() { error } else { first })
            }
            ended => return ended,
        };
    }
    answer
}

async fn send_to<T: DeserializeOwned>(
    id: NodeId,
    command: OnState,
    node: &Connection,
    group: &GroupStatus,
) -> Result<(NodeId, T), BoxError> {
    Ok((id, node.to(id).on_groups(OnGroups::State(command, group.name.as_str().into())).await?))
}

/// The new and the old voters, which differ only during joint consensus. The status of a group does
/// not tell them apart, so both lists then hold all replicas that are not joining.
fn voters(node: &Connection, group: Option<&GroupStatus>) -> [Vec<NodeId>; 2] {
    let members = tables::view(&node.overview).status.members.iter();
    [VotingRole::Incoming, VotingRole::Outgoing].map(|side| {
        match group.map(|g| g.replicas.iter()) {
            Some(all) => all.filter(|r| r.state != ReplicaState::Joining).map(|r| r.node).collect(),
            None => {
                let voters =
                    members.clone().filter(|m| [VotingRole::Voter, side].contains(&m.role));
                voters.map(|m| m.id).collect()
            }
        }
    })
}

/// Executes a command for every group, and sums up the results together with `catalogue`, the
/// result for the catalogue. The JSON keeps the fields of that result at its top level, where a
/// single `Raft` has them too.
async fn everywhere(
    command: Command,
    node: &Connection,
    catalogue: Result<Output, BoxError>,
) -> Result<Output, BoxError> {
    let mut catalogue = catalogue.unwrap_or_else(failure);
    let mut facts = catalogue.facts.clone();
    // Unless the node's catalogue is current, the list below may lack groups, so the command must
    // not report success.
    if let Err(e) = node.on_groups::<Value>(OnGroups::CatchUp).await
        && catalogue.code == 0
    {
        catalogue = failure(format!("the list of the groups may be incomplete: {e}").into());
    }

    let listed = listing::listed(node, Selection::All).await?;
    let work = async |group: &GroupStatus| execute(command, node, Some(group)).await;
    let mut all = vec![(CATALOGUE, catalogue)];
    let results = listing::each(node, &listed, work).await;
    all.extend(results.into_iter().map(|(name, result)| (name, result.unwrap_or_else(failure))));

    let covered = all.len();
    let partial = all.iter().filter(|(_, o)| o.code == 0 && o.facts["is_partial"] == true).count();
    let mut problems = all;
    problems.retain(|(_, output)| output.code != 0);
    problems.sort_by_key(|(name, _)| *name);
    // The exit code is the first of these that any group has: a difference, a failure (1), or an
    // unknown outcome.
    let occurs = |code: &u8| problems.iter().any(|(_, output)| output.code == *code);
    let code = [NEEDS_ATTENTION, 1, UNKNOWN].into_iter().find(occurs).unwrap_or(0);
    let succeeded = covered - problems.len();

    let is_comparison = matches!(command, Command::Compare);
    let verb = match code {
        _ if !is_comparison => "are done",
        0 | NEEDS_ATTENTION if partial == 0 => "have equal replicas",
        0 | NEEDS_ATTENTION => "show no difference",
        _ => "were compared with all their replicas. No difference was found",
    };
    let mut text = format!("{succeeded} of {covered} groups, counting the catalogue, {verb}.");
    if partial > 0 {
        text += &format!(" {partial} of them were compared only partly: see --group.");
        facts["is_partial"] = true.into();
    }

    for (name, output) in &mut problems {
        // Only a difference is shown in full. Any other output is cut to its first and its last
        // line, which are the result and the last remedy.
        let mut lines = output.text.lines();
        let brief = Vec::from_iter(lines.next().into_iter().chain(lines.next_back())).join(" ");
        let shown = if output.code == NEEDS_ATTENTION { &output.text } else { &brief };
        text += &format!("\n{}: {shown}", plain(name));
        output.facts["group"] = (*name).into();
    }

    if is_comparison {
        facts["result"] = differences::result(code).into();
    }
    facts["covered"] = covered.into();
    facts["succeeded"] = succeeded.into();
    facts["problems"] = problems.into_iter().map(|(_, output)| output.facts).collect();
    facts["done"] = (code == 0).into();
    Ok(Output { code, text, facts })
}
