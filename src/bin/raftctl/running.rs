//! The commands for a running cluster.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use raftline::{BoxError, NodeId};
use serde_json::{Value, json};

use super::at_rest::{NEEDS_ATTENTION, Output, of_backup};
use super::backups::{self, Destination, Download};
use super::connection::{Connection, Repeat, Target};
use super::{groups, replicas, tables};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Show the health of the cluster, and how to fix its problems.
    Status,
    /// List the members, as the leader sees them.
    Members,
    /// Print the status whenever the health, the leader, the members or their versions change.
    Watch,
    #[command(flatten)]
    Change(Change),
    /// Compare the whole state of all members at one log index. Writes continue meanwhile.
    Compare,
    /// Replace the state of a member by that of the quorum, and keep its old state as a backup.
    Resync {
        id: NodeId,
        /// Take the state of this member, also if no quorum agrees with it.
        #[arg(long, value_name = "ID")]
        from: Option<NodeId>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Take a snapshot on the node, and compact its log.
    Snapshot,
    /// Reset the cluster's agreed time to the system clocks if it has jumped ahead. Correct the
    /// clocks first.
    ResetTime,
    /// Write a backup of the state to a file, and verify it. With many groups: of all, or of --group.
    Backup {
        /// A file, a named pipe or a device; `-` is the standard output. For all groups, a new
        /// directory.
        file: PathBuf,
        /// With many groups: needs no quorum. A group without a leader is read from its most advanced
        /// replica, which may lack the last writes.
        #[arg(long)]
        survivors: bool,
        /// With --survivors: each such replica first applies the rest of its log, which may hold
        /// acknowledged writes. This changes it, so the lost nodes must never run again.
        #[arg(long, requires = "survivors")]
        whole_logs: bool,
        /// Do not ask before an existing file is replaced.
        #[arg(long)]
        yes: bool,
    },
    /// Replaces the state of the running cluster. `main` builds this variant when `restore` is
    /// given no directory.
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
        /// Add it as a learner, which replicates the log but does not vote.
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member permanently. With many groups, it is drained first.
    Remove {
        id: NodeId,
        /// With many groups: do not drain it, because it is lost for good. Groups that have no quorum
        /// without it then need `recover-groups`.
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Remove a member, and give its vote to a learner in the same step.
    Replace {
        old: NodeId,
        new: NodeId,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Make a learner a voter.
    Promote { id: NodeId },
    /// Make a voter a learner.
    Demote { id: NodeId },
    /// Transfer leadership to this voter, or to the most suitable one. With --group, it stays there.
    Transfer { to: Option<NodeId> },
    /// Set the leader weight of a member (default 0). The healthy voter with the highest weight
    /// leads.
    Prefer { id: NodeId, weight: u32 },
    /// Change the address at which the others reach a member. A running member may overwrite it
    /// with its own.
    SetAddress {
        id: NodeId,
        #[arg(value_parser = address)]
        addr: String,
    },
}

/// Rejects whitespace, which separates the arguments of a request. The node validates the rest.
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
    group: Option<&str>,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let node = target.connect().await?;
    check_member(&command, &node.overview)?;
    groups::check(&command, &node, group)?;
    if let Some(loss) = loss(&command, &node)?
        && let Some(refusal) = unconfirmed(&loss)?
    {
        return super::report(Ok::<_, BoxError>(refusal), json, out);
    }
    match groups::instead(&command, &node, group).await.transpose() {
        Some(output) => super::report(output, json, out),
        None => execute(command, target, node, json, out).await,
    }
}

async fn execute(
    command: Command,
    target: &Target,
    node: Connection,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let overview = &node.overview;
    let mut print = |facts: &Value, text: String| {
        writeln!(out, "{}", if json { facts.to_string() } else { text })
    };
    match command {
        Command::Status => {
            print(overview, tables::status(overview))?;
            return Ok(if tables::is_healthy(overview) { 0 } else { NEEDS_ATTENTION });
        }
        Command::Members => print(&tables::member_facts(overview), tables::members(overview))?,
        Command::Watch => return watch(target, print).await,
        Command::Compare => {
            let output = replicas::compare(target, node).await?;
            print(&output.facts, output.text)?;
            return Ok(output.code);
        }
        Command::Resync { id, from, .. } => {
            let output = replicas::resync(&node, id, from).await?;
            print(&output.facts, output.text)?;
        }
        Command::Backup { file, .. } => {
            let destination = Destination::of(&file)?;
            let begun = target.insist(node, Repeat::Always, Download::begin).await;
            let (node, download) = begun.map_err(|e| format!("no backup was written: {e}"))?;
            let backup = destination.write(&node, download).await?;
            print(&of_backup(&backup), backup.to_string())?;
        }
        Command::Restore { backup, foreign, .. } => {
            let index = backups::restore(&node, backups::open(&backup)?, foreign).await?;
            let text = format!("The state was replaced at index {index}.");
            print(&json!({ "done": true, "index": index }), text)?;
        }
        Command::Snapshot => {
            let (index, id) = (node.act("snapshot").await?, node.id());
            let text = format!("Node {} has a snapshot at index {index}.", tables::text(id));
            print(&json!({ "index": index, "node": id }), text)?;
        }
        Command::ResetTime => {
            let reset = async |node: &Connection| node.act("reset-time").await;
            target.insist(node, Repeat::IfNotApplied, reset).await?;
            print(
                &json!({ "done": true }),
                "The cluster's time was reset to the system clocks.".to_owned(),
            )?;
        }
        Command::Change(change) => {
            let (action, done) = request(change);
            target.insist(node, Repeat::IfNotApplied, async |node| node.act(&action).await).await?;
            print(&json!({ "done": true }), done.to_owned())?;
        }
    }
    Ok(0)
}

/// Refuses to remove a non-member. The cluster would accept that, and hide a mistyped id.
fn check_member(command: &Command, overview: &Value) -> Result<(), BoxError> {
    if let Command::Change(Change::Remove { id, .. }) = command
        && overview["leader"]["weights"]
            .as_object()
            .is_some_and(|all| !all.contains_key(&id.to_string()))
    {
        return Err(format!("node {id} is not a member").into());
    }
    Ok(())
}

/// The request for a change, and the message to print when it succeeds.
fn request(change: Change) -> (String, &'static str) {
    match change {
        Change::Add { id, addr, learner: false } => {
            (format!("add-voter {id} {addr}"), "The node is a voter.")
        }
        Change::Add { id, addr, .. } => {
            (format!("add-learner {id} {addr}"), "The node is a learner.")
        }
        Change::Remove { id, .. } => (format!("remove {id}"), "The node is removed."),
        Change::Replace { old, new, .. } => {
            (format!("replace {old} {new}"), "The node is replaced.")
        }
        Change::Promote { id } => (format!("promote {id}"), "The node is a voter."),
        Change::Demote { id } => (format!("demote {id}"), "The node is a learner."),
        Change::Transfer { to: None } => ("transfer".to_owned(), "Leadership is handed over."),
        Change::Transfer { to: Some(to) } => {
            (format!("transfer {to}"), "Leadership is handed over.")
        }
        Change::Prefer { id, weight } => (format!("prefer {id} {weight}"), "The weight is set."),
        Change::SetAddress { id, addr } => (format!("address {id} {addr}"), "The address is set."),
    }
}

/// Describes what the command destroys. None if it destroys nothing, or `--yes` was given.
fn loss(command: &Command, node: &Connection) -> Result<Option<String>, BoxError> {
    let cluster = tables::plain(node.cluster());
    Ok(match command {
        Command::Change(Change::Remove { id, yes: false, force: true }) => Some(format!(
            "remove node {id} from cluster {cluster} permanently, and give up its replicas"
        )),
        Command::Change(
            Change::Remove { id, yes: false, .. } | Change::Replace { old: id, yes: false, .. },
        ) => Some(format!("remove node {id} from cluster {cluster} permanently")),
        // The backup of all groups is a new directory, and a restore of groups replaces none.
        Command::Backup { file, .. } if node.has_groups() && file.is_dir() => None,
        Command::Restore { .. } if node.has_groups() => None,
        Command::Backup { file, yes: false, .. } => {
            Destination::of(file)?.replaces().map(|path| format!("replace {}", path.display()))
        }
        Command::Resync { id, from, yes: false } => {
            let source = from.map_or("the quorum".to_owned(), |from| format!("node {from}"));
            Some(format!("replace the state of node {id} in cluster {cluster} by that of {source}"))
        }
        Command::Restore { yes: false, .. } => {
            Some(format!("undo every write to cluster {cluster} since the backup"))
        }
        _ => None,
    })
}

/// Asks on a terminal. Returns what to print unless the answer is yes.
pub(crate) fn unconfirmed(loss: &str) -> io::Result<Option<Output>> {
    let mut answer = String::new();
    if io::stdin().is_terminal() {
        write!(io::stderr(), "Really {loss}? [y/N] ")?;
        io::stdin().read_line(&mut answer)?;
    }
    let text = format!("Nothing was changed. To {loss}, add --yes.");
    let refusal = Output { code: NEEDS_ATTENTION, text, facts: json!({ "done": false }) };
    Ok((!matches!(answer.trim(), "y" | "Y" | "yes")).then_some(refusal))
}

async fn watch(
    target: &Target,
    mut print: impl FnMut(&Value, String) -> io::Result<()>,
) -> Result<u8, BoxError> {
    let mut last = None;
    loop {
        let (digest, text, facts) = match target.connect().await {
            Ok(Connection { overview, .. }) => {
                (tables::digest(&overview), tables::status(&overview), overview)
            }
            Err(e) => {
                (Value::Null, tables::plain(&e.to_string()), json!({ "error": e.to_string() }))
            }
        };
        if last.replace(digest.clone()) != Some(digest) {
            let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
            let (hour, minute, second) = (now / 3600 % 24, now / 60 % 60, now % 60);
            print(&facts, format!("{hour:02}:{minute:02}:{second:02} UTC\n{text}\n"))?;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
