//! The commands for a cluster that runs.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use raftline::{BoxError, NodeId};
use serde_json::{Value, json};

use super::at_rest::{NOT_WELL, of_backup};
use super::backups::{self, Destination, Download};
use super::connection::{Connection, Repeat, Target};
use super::tables;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// How the cluster is, and what to do.
    Status,
    /// The members, as the leader sees them.
    Members,
    /// Print the status whenever the health, the leader or the members change.
    Watch,
    #[command(flatten)]
    Change(Change),
    /// Let the node take a snapshot, which shortens its log.
    Snapshot,
    /// Set the agreed time back to the clocks, if it has jumped ahead. Correct the clocks first.
    ResetTime,
    /// Write a backup of the state to a file, and verify it.
    Backup {
        /// A file, a named pipe or a device; `-` is the standard output.
        file: PathBuf,
        /// Do not ask before an existing file is replaced.
        #[arg(long)]
        yes: bool,
    },
    /// `main` builds it from `restore` without a directory.
    #[command(skip)]
    Restore { backup: PathBuf, foreign: bool, yes: bool },
}

/// The commands that change the members or the leader.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Change {
    /// Add a member, and wait until it votes. Start it with an empty data directory.
    Add {
        id: NodeId,
        /// Its raft address, host:port.
        #[arg(value_parser = address)]
        addr: String,
        /// It gets the log and does not vote.
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member for good.
    Remove {
        id: NodeId,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Remove a member, and give its vote to a learner in the same step.
    Replace {
        old: NodeId,
        new: NodeId,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
    /// Make a learner a voter.
    Promote { id: NodeId },
    /// Make a voter a learner.
    Demote { id: NodeId },
    /// Hand leadership to this voter, or to the best one.
    Transfer { to: Option<NodeId> },
    /// Give a member a weight, 0 at first. The voter with the highest one leads while it is well.
    Prefer { id: NodeId, weight: u32 },
    /// Correct the address at which the others reach a member. If the member runs, it may set its own again.
    SetAddress {
        id: NodeId,
        #[arg(value_parser = address)]
        addr: String,
    },
}

/// Refuses what would not arrive as one word of an order. The node checks the rest.
fn address(text: &str) -> Result<String, &'static str> {
    match text.is_empty() || text.contains(char::is_whitespace) {
        true => Err("an address is host:port, without spaces"),
        false => Ok(text.to_owned()),
    }
}

/// Returns the exit code.
pub(crate) async fn run(
    command: Command,
    target: &Target,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let node = target.connect().await?;
    let overview = &node.overview;
    let mut tell = |facts: &Value, text: String| {
        writeln!(out, "{}", if json { facts.to_string() } else { text })
    };
    // The cluster takes the removal of a stranger as done, which would hide a mistyped id.
    if let Command::Change(Change::Remove { id, .. }) = command
        && overview["leader"]["weights"]
            .as_object()
            .is_some_and(|all| !all.contains_key(&id.to_string()))
    {
        return Err(format!("node {id} is no member").into());
    }
    if let Some(loss) = loss(&command, &node)?
        && !confirmed(&loss)?
    {
        let text = format!("Nothing was changed. To {loss}, say --yes.");
        tell(&json!({ "done": false, "text": text }), text.clone())?;
        return Ok(NOT_WELL);
    }
    match command {
        Command::Status => {
            tell(overview, tables::status(overview))?;
            return Ok(if tables::is_healthy(overview) { 0 } else { NOT_WELL });
        }
        Command::Members => tell(&tables::member_facts(overview), tables::members(overview))?,
        Command::Watch => return watch(target, tell).await,
        Command::Backup { file, .. } => {
            let destination = Destination::of(&file)?;
            let begun = target.insist(node, Repeat::Always, Download::begin).await;
            let (node, download) = begun.map_err(|e| format!("no backup was written: {e}"))?;
            let backup = destination.write(&node, download).await?;
            tell(&of_backup(&backup), backup.to_string())?;
        }
        Command::Restore { backup, foreign, .. } => {
            let index = backups::upload(&node, backups::open(&backup)?, foreign).await?;
            let text = format!("The state was replaced at index {index}.");
            tell(&json!({ "done": true, "index": index }), text)?;
        }
        Command::Snapshot => {
            let (index, id) = (node.act("snapshot").await?, node.id());
            let text = format!("Node {} has a snapshot at index {index}.", tables::text(id));
            tell(&json!({ "index": index, "node": id }), text)?;
        }
        Command::ResetTime => {
            target
                .insist(node, Repeat::IfNotApplied, async |node| node.act("reset-time").await)
                .await?;
            tell(&json!({ "done": true }), "The agreed time follows the clocks.".to_owned())?;
        }
        Command::Change(change) => {
            let (action, done) = order(change);
            target.insist(node, Repeat::IfNotApplied, async |node| node.act(&action).await).await?;
            tell(&json!({ "done": true }), done.to_owned())?;
        }
    }
    Ok(0)
}

/// The words of the order for a change, and the message after it.
fn order(change: Change) -> (String, &'static str) {
    match change {
        Change::Add { id, addr, learner: false } => (format!("add-voter {id} {addr}"), "It votes."),
        Change::Add { id, addr, .. } => (format!("add-learner {id} {addr}"), "It is a learner."),
        Change::Remove { id, .. } => (format!("remove {id}"), "It is removed."),
        Change::Replace { old, new, .. } => (format!("replace {old} {new}"), "It is replaced."),
        Change::Promote { id } => (format!("promote {id}"), "It votes."),
        Change::Demote { id } => (format!("demote {id}"), "It is a learner."),
        Change::Transfer { to } => (
            to.map_or("transfer".into(), |to| format!("transfer {to}")),
            "Leadership is handed over.",
        ),
        Change::Prefer { id, weight } => (format!("prefer {id} {weight}"), "The weight is set."),
        Change::SetAddress { id, addr } => (format!("address {id} {addr}"), "The address is set."),
    }
}

/// What the command destroys, unless the operator has agreed already.
fn loss(command: &Command, node: &Connection) -> Result<Option<String>, BoxError> {
    let cluster = tables::plain(node.cluster());
    Ok(match command {
        Command::Change(
            Change::Remove { id, yes: false } | Change::Replace { old: id, yes: false, .. },
        ) => Some(format!("remove node {id} from cluster {cluster} for good")),
        Command::Backup { file, yes: false } => {
            Destination::of(file)?.replaces().map(|path| format!("replace {}", path.display()))
        }
        Command::Restore { yes: false, .. } => {
            Some(format!("undo every write to cluster {cluster} since the backup"))
        }
        _ => None,
    })
}

fn confirmed(loss: &str) -> io::Result<bool> {
    let mut answer = String::new();
    if io::stdin().is_terminal() {
        write!(io::stderr(), "Really {loss}? [y/N] ")?;
        io::stdin().read_line(&mut answer)?;
    }
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

async fn watch(
    target: &Target,
    mut tell: impl FnMut(&Value, String) -> io::Result<()>,
) -> Result<u8, BoxError> {
    let mut last = None;
    loop {
        let (gist, text, facts) = match target.connect().await {
            Ok(Connection { overview, .. }) => {
                (tables::gist(&overview), tables::status(&overview), overview)
            }
            Err(e) => {
                (Value::Null, tables::plain(&e.to_string()), json!({ "error": e.to_string() }))
            }
        };
        if last.replace(gist.clone()) != Some(gist) {
            let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
            tell(
                &facts,
                format!(
                    "{:02}:{:02}:{:02} UTC\n{text}\n",
                    now / 3600 % 24,
                    now / 60 % 60,
                    now % 60
                ),
            )?;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
