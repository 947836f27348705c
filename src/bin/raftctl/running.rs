//! The commands for a cluster that runs.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use raftline::{BoxError, NodeId, offline};
use serde_json::{Value, json};

use super::at_rest::NOT_WELL;
use super::connection::{Connection, Target};
use super::tables;

/// The first piece of a backup comes when the node has written a snapshot.
const PIECE_WITHIN: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// How the cluster is, and what to do.
    Status,
    /// The members, as the leader sees them.
    Members,
    /// Print the status whenever the health, the leader or the members change.
    Watch,
    /// Add a member, and wait until it votes. Start it with an empty data directory.
    Add {
        id: NodeId,
        /// Its raft address, host:port.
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
    SetAddress { id: NodeId, addr: String },
    /// Let the node take a snapshot, which shortens its log.
    Snapshot,
    /// Write a backup of the state to a file, and verify it.
    Backup {
        file: PathBuf,
        /// Do not ask before an existing file is replaced.
        #[arg(long)]
        yes: bool,
    },
}

/// Returns the exit code.
pub(crate) async fn run(
    command: Command,
    target: &Target,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let (node, overview) = target.connect().await?;
    let mut tell = |facts: &Value, text: String| {
        writeln!(out, "{}", if json { facts.to_string() } else { text })
    };
    // The cluster takes the removal of a stranger as done, which would hide a mistyped id.
    if let Command::Remove { id, .. } = command
        && overview["leader"]["weights"]
            .as_object()
            .is_some_and(|all| !all.contains_key(&id.to_string()))
    {
        return Err(format!("node {id} is no member").into());
    }
    if let Some(loss) = loss(&command, &overview)
        && !confirmed(&loss)?
    {
        let text = format!("Nothing was changed. To {loss}, say --yes.");
        tell(&json!({ "done": false, "text": text }), text.clone())?;
        return Ok(NOT_WELL);
    }
    let (action, done) = match command {
        Command::Status => {
            tell(&overview, tables::status(&overview))?;
            return Ok(if tables::is_healthy(&overview) { 0 } else { NOT_WELL });
        }
        Command::Members => {
            tell(&tables::view(&overview)["status"]["members"], tables::members(&overview))?;
            return Ok(0);
        }
        Command::Watch => return watch(target, tell).await,
        Command::Backup { file, .. } => {
            let backup = back_up(&node, &file).await?;
            tell(&super::at_rest::of_backup(&backup), backup.to_string())?;
            return Ok(0);
        }
        Command::Snapshot => {
            let index = node.act("snapshot").await?;
            tell(&json!({ "index": index }), format!("The node has a snapshot at index {index}."))?;
            return Ok(0);
        }
        Command::Add { id, addr, learner: false } => {
            (format!("add-voter {id} {addr}"), "It votes.")
        }
        Command::Add { id, addr, .. } => (format!("add-learner {id} {addr}"), "It is a learner."),
        Command::Remove { id, .. } => (format!("remove {id}"), "It is removed."),
        Command::Replace { old, new, .. } => (format!("replace {old} {new}"), "It is replaced."),
        Command::Promote { id } => (format!("promote {id}"), "It votes."),
        Command::Demote { id } => (format!("demote {id}"), "It is a learner."),
        Command::Transfer { to } => (
            to.map_or("transfer".into(), |to| format!("transfer {to}")),
            "Leadership is handed over.",
        ),
        Command::Prefer { id, weight } => (format!("prefer {id} {weight}"), "The weight is set."),
        Command::SetAddress { id, addr } => (format!("address {id} {addr}"), "The address is set."),
    };
    node.act(&action).await?;
    tell(&json!({ "done": true }), done.to_owned())?;
    Ok(0)
}

/// What the command destroys, unless the operator has agreed already.
fn loss(command: &Command, overview: &Value) -> Option<String> {
    match command {
        Command::Remove { id, yes: false } | Command::Replace { old: id, yes: false, .. } => {
            let cluster = tables::text(&overview["node"]["status"]["cluster_id"]);
            Some(format!("remove node {id} from cluster {cluster} for good"))
        }
        Command::Backup { file, yes: false } if file.exists() => {
            Some(format!("replace {}", file.display()))
        }
        _ => None,
    }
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
            Ok((_, overview)) => (tables::gist(&overview), tables::status(&overview), overview),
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

/// An older backup at this path stays until the new one is durable and verified.
async fn back_up(node: &Connection, path: &Path) -> Result<offline::Backup, BoxError> {
    let path = std::path::absolute(path)?;
    let mut partial = path.clone().into_os_string();
    partial.push(format!(".{}.partial", SystemTime::UNIX_EPOCH.elapsed()?.as_micros()));
    let created = File::options().write(true).create_new(true).mode(0o600).open(&partial);
    let mut file = created.map_err(|e| format!("cannot write beside {}: {e}", path.display()))?;
    let fetch = async {
        let number = node.act("backup").await?;
        loop {
            match node.ask(&format!("piece {number}"), PIECE_WITHIN).await? {
                end if end.is_empty() => break,
                piece => file.write_all(&piece)?,
            }
        }
        file.sync_all()?;
        let backup = offline::inspect_backup(&partial)?;
        fs::rename(&partial, &path)?;
        Ok::<_, BoxError>(backup)
    };
    let backup = fetch.await.map_err(|error| match fs::remove_file(&partial) {
        Ok(()) => format!("no backup was written: {error}"),
        Err(e) => format!("no backup was written: {error}; {} is left ({e})", partial.display()),
    })?;
    path.parent().map(|dir| File::open(dir)?.sync_all()).transpose()?;
    Ok(backup)
}
