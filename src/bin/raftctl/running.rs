//! Carries out the commands of `commands.rs` on a running cluster.
//!
//! A command is checked first, and confirmed if it destroys data. In a cluster with many groups,
//! `groups::instead` may then take it over.

use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use raftline::BoxError;
use raftline::admin_wire::Action;
use serde_json::{Value, json};

use super::at_rest::{NEEDS_ATTENTION, Output, of_backup};
use super::backups::{self, Destination, Download};
use super::commands::{Change, Command};
use super::connection::{Connection, Repeat, Target, Unknown};
use super::output::{done, failure, report, unconfirmed};
use super::text::plain;
use super::{differences, groups, state, tables};

/// Connects to a node, carries out the command, and prints its output. Returns the exit code.
pub(crate) async fn run(
    command: Command,
    target: &Target,
    group: Option<&str>,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let node = &target.connect().await?;
    check_member(&command, node)?;
    groups::check(&command, node, group)?;
    if let Some(loss) = loss(&command, node, group)?
        && let Some(refusal) = unconfirmed(&loss)?
    {
        return report(Ok::<_, BoxError>(refusal), json, out);
    }

    if let Some(output) = groups::instead(&command, target, node, group).await.transpose() {
        return report(output, json, out);
    }

    let mut print = |Output { code, text, facts }| {
        writeln!(out, "{}", if json { facts.to_string() } else { text }).map(|()| code)
    };
    let output = match command {
        Command::Status => status(node),
        Command::Members => {
            let facts = tables::member_facts(&node.overview, &node.facts);
            Output { code: 0, text: tables::members(&node.overview), facts }
        }
        Command::Watch => return watch(target, print).await,
        Command::State(command) => state::run(command, target, node, None).await?,
        Command::Backup { file, .. } => {
            let destination = Destination::of(&file)?;
            destination.remove_leftovers();
            let begun = target.insist(node, Repeat::Always, Download::begin).await;
            let download = begun.map_err(|e| format!("no backup was written: {e}"))?;
            let written = destination.write(download).await?;
            let backup = &written.backup;

            // The state is disputed if the replicas differ, and no quorum of them agrees.
            let known = node.overview.node.replicas.as_ref().and_then(|r| r.difference.as_ref());
            let is_disputed = known.is_some_and(|difference| difference.majority.is_empty());
            let output =
                differences::of_backup(backup.to_string(), of_backup(backup), is_disputed.into());
            written.report_kept(output)
        }
        Command::Restore { backup, foreign, .. } => {
            let index = backups::restore(node, backups::open(&backup)?, foreign).await?;
            let text = format!("The state was replaced at index {index}.");
            Output { code: 0, text, facts: json!({ "done": true, "index": index }) }
        }
        Command::Change(change) => {
            let (action, text) = request(change);
            change_members(target, node, action).await?;
            done(text)
        }
    };
    Ok(print(output)?)
}

/// Sends a change of the members or of the leader. It is tried on another node only if it certainly
/// had no effect.
async fn change_members(
    target: &Target,
    node: &Connection,
    action: Action,
) -> Result<Value, BoxError> {
    let act = async |node: &Connection| node.act::<Value>(action.clone()).await;
    // A node that removes itself stops before it can answer, so ask another voter first.
    if matches!(action, Action::Remove(id) | Action::Replace(id, _) if id == node.id())
        && let Some(other) = node.to_other_voter()
    {
        match act(&other).await {
            // Nothing was changed, and the node itself may allow what the other one has refused.
            Err(error) if !error.is::<Unknown>() => {}
            outcome => return outcome,
        }
    }
    target.insist(node, Repeat::IfNotApplied, act).await
}

fn status(Connection { overview, facts, .. }: &Connection) -> Output {
    let code = if tables::is_healthy(overview) { 0 } else { NEEDS_ATTENTION };
    Output { code, text: tables::status(overview), facts: facts.clone() }
}

/// Refuses to remove a non-member. The cluster would accept that, and hide a mistyped id.
fn check_member(command: &Command, node: &Connection) -> Result<(), BoxError> {
    // The leader's `weights` has a key for every member. Without a leader, nothing is refused here.
    if let Command::Change(Change::Remove { id, .. }) = command
        && node.overview.leader.iter().any(|leader| !leader.weights.contains_key(&id.to_string()))
    {
        return Err(format!("node {id} is not a member").into());
    }
    Ok(())
}

/// The request for a change, and the message to print when it succeeds.
fn request(change: Change) -> (Action, &'static str) {
    let voter = "The node is a voter.";
    let learner = "The node is a learner.";
    match change {
        Change::Add { id, addr, learner: false } => (Action::AddVoter(id, addr), voter),
        Change::Add { id, addr, .. } => (Action::AddLearner(id, addr), learner),
        Change::Remove { id, .. } => (Action::Remove(id), "The node is removed."),
        Change::Replace { old, new, .. } => (Action::Replace(old, new), "The node is replaced."),
        Change::Promote { id } => (Action::Promote(id), voter),
        Change::Demote { id } => (Action::Demote(id), learner),
        Change::Transfer { to } => (Action::Transfer(to), "Leadership is transferred."),
        Change::Prefer { id, weight } => (Action::Prefer(id, weight), "The weight is set."),
        Change::SetAddress { id, addr } => (Action::Address(id, addr), "The address is set."),
    }
}

/// Describes what the command destroys. None if it destroys nothing, or `--yes` was given.
fn loss(
    command: &Command,
    node: &Connection,
    group: Option<&str>,
) -> Result<Option<String>, BoxError> {
    let cluster = plain(node.cluster());
    Ok(match command {
        Command::Change(Change::Remove { id, yes: false, force: true }) => Some(format!(
            "remove node {id} from cluster {cluster} permanently, and give up its replicas"
        )),
        Command::Change(
            Change::Remove { id, yes: false, .. } | Change::Replace { old: id, yes: false, .. },
        ) => Some(format!("remove node {id} from cluster {cluster} permanently")),
        // The backup of all groups overwrites nothing: it refuses a directory that is not empty.
        Command::Backup { file, .. } if node.has_groups() && file.is_dir() => None,
        Command::Restore { replace, yes, .. } if node.has_groups() => {
            let which = group.map_or("its groups".into(), plain);
            (*replace && !yes).then(|| format!("undo every write since the backup to {which}"))
        }
        Command::Backup { file, yes: false, .. } => {
            Destination::of(file)?.replaces().map(|path| format!("replace {}", path.display()))
        }
        Command::State(state::Command::Resync { id, from, yes: false }) => {
            let part = group.map(|name| format!("{} of ", plain(name))).unwrap_or_default();
            let source = from.map_or("the quorum".to_owned(), |from| format!("node {from}"));
            let risk = match group.is_some_and(|name| name != state::CATALOGUE) {
                true => " (WITHOUT A BACKUP if its Store has failed or cannot take a snapshot)",
                false => "",
            };
            Some(format!(
                "replace the state of node {id} in {part}cluster {cluster} by that of {source}{risk}"
            ))
        }
        Command::State(state::Command::AcceptReplay { yes: false }) => Some(format!(
            "let the held nodes of cluster {cluster} serve, although acknowledged writes may have \
             lost their effect"
        )),
        Command::Restore { yes: false, .. } => Some(format!(
            "replace the whole state of cluster {cluster}, and undo every write that the backup \
             lacks (ALL WRITES if it is an import or a before-join file)"
        )),
        _ => None,
    })
}

/// Asks for the status every second, and prints it whenever one of the fields in `tables::digest`
/// has changed. All failures to connect have the digest null, so an outage is printed once.
async fn watch(
    target: &Target,
    mut print: impl FnMut(Output) -> io::Result<u8>,
) -> Result<u8, BoxError> {
    let mut last: Option<Value> = None;
    loop {
        let (digest, mut output) = match target.connect().await {
            Ok(node) => (tables::digest(&node.overview), status(&node)),
            Err(e) => (Value::Null, Output { text: plain(&e.to_string()), ..failure(e) }),
        };

        if last.as_ref() != Some(&digest) {
            last = Some(digest);
            let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
            let hour = now / 3600 % 24;
            let minute = now / 60 % 60;
            let second = now % 60;
            output.text = format!("{hour:02}:{minute:02}:{second:02} UTC\n{}\n", output.text);
            print(output)?;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
