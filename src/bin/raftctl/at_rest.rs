//! The commands for backups, and for data directories that no node uses. `examples/admin` has the same ones.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use raftline::offline::{self, Advice, Backup, RecoverOptions, Report};
use raftline::{Error, NodeId, Result};
use serde_json::{Value, json};

/// The exit code if nothing has failed, but something is not well, or waits for `--yes`.
pub(crate) const NOT_WELL: u8 = 3;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// What the data directory of a stopped node holds; changes nothing.
    Inspect {
        /// The data directory.
        dir: PathBuf,
    },
    /// What is left of a cluster, which directory is the most advanced, and what to do; changes
    /// nothing.
    Survey {
        /// Every data directory that is left, or a copy of it.
        #[arg(required = true)]
        dirs: Vec<PathBuf>,
    },
    /// Found a new cluster from one directory, when the majority is lost for good.
    Recover {
        /// The data directory of the most advanced member that is left.
        dir: PathBuf,
        /// Another data directory that is left; it is only read. Name all of them.
        #[arg(long = "other")]
        others: Vec<PathBuf>,
        /// Where the node will be reached; without it: where it was.
        #[arg(long)]
        addr: Option<String>,
        /// The node's id, when the file `identity` of its directory is lost.
        #[arg(long)]
        node: Option<NodeId>,
        /// Do it. Without it, say what would happen.
        #[arg(long)]
        yes: bool,
        /// Although a majority is at hand, another directory is more advanced, or no snapshot is
        /// left and the Store has to hold the state.
        #[arg(long)]
        force: bool,
    },
    /// What a backup holds; changes nothing.
    Verify {
        /// The file of the backup; `-` is the standard input.
        backup: PathBuf,
    },
    /// Note where members are reached now, after every address has changed. In the directory of
    /// each member, with the same list.
    Addresses {
        /// The data directory.
        dir: PathBuf,
        /// A member and its new address: `2=10.1.0.2:5001`. None at all takes back what was noted.
        #[arg(long = "set", value_parser = assignment)]
        all: Vec<(NodeId, String)>,
    },
}

fn assignment(text: &str) -> Result<(NodeId, String), String> {
    let (id, addr) = text.split_once('=').ok_or("a node id, =, and its address")?;
    let id = id.parse().map_err(|_| format!("{id:?} is no node id"))?;
    Ok((id, addr.to_owned()))
}

/// What a command has found or done.
pub(crate) struct Told {
    pub(crate) code: u8,
    pub(crate) text: String,
    /// A JSON object.
    pub(crate) facts: Value,
}

fn told(well: bool, text: impl ToString, facts: Value) -> Result<Told> {
    Ok(Told { code: if well { 0 } else { NOT_WELL }, text: text.to_string(), facts })
}

pub(crate) fn run(command: Command) -> Result<Told> {
    match command {
        Command::Inspect { dir } => {
            let report = offline::inspect(dir)?;
            told(report.is_sound(), &report, of_report(&report))
        }
        Command::Survey { dirs } => {
            let survey = offline::survey(&dirs)?;
            let all: Value = survey.reports.iter().map(of_report).collect();
            let facts = json!({ "directories": all, "best": survey.best, "majority": survey.has_majority() });
            told(survey.advice() == Advice::Start, survey, facts)
        }
        Command::Recover { dir, others, addr, node, yes, force } => {
            let options = RecoverOptions { others, addr, force };
            if !yes {
                let plan = match node {
                    Some(id) => offline::plan_recovery_as(dir, id, &options)?,
                    None => offline::plan_recovery(dir, &options)?,
                };
                let text =
                    format!("{plan}\nNothing was changed. Copy the directory, then say --yes.");
                return told(false, text, json!({ "done": false, "losses": plan.losses }));
            }
            let done = match node {
                Some(id) => offline::recover_as(dir, id, &options)?,
                None => offline::recover(dir, &options)?,
            };
            told(true, &done, json!({ "done": true, "cluster": done.cluster.to_string() }))
        }
        Command::Verify { backup } => {
            let backup = match is_standard(&backup) {
                true => offline::inspect_backup_from(stdin()?)?,
                false => offline::inspect_backup(backup)?,
            };
            told(true, format!("{backup} Every checksum is right."), of_backup(&backup))
        }
        Command::Addresses { dir, all } => {
            let noted = offline::set_addresses(dir, &all)?;
            let mut lines: Vec<_> = noted.iter().map(|moved| format!("Noted: {moved}.")).collect();
            if noted.is_empty() {
                lines.push(
                    "Nothing is noted: every member is where the membership has it.".to_owned(),
                );
            }
            let noted: Value =
                noted.into_iter().map(|m| (m.node_id.to_string(), m.current)).collect();
            told(true, lines.join("\n"), json!({ "noted": noted }))
        }
    }
}

/// Founds a new cluster from a backup.
pub(crate) fn restore(backup: &Path, dir: &Path, node: NodeId, addr: &str) -> Result<Told> {
    let done = match is_standard(backup) {
        true => offline::restore_backup_from(stdin()?, dir, node, addr)?,
        false => offline::restore_backup(backup, dir, node, addr)?,
    };
    told(true, &done, json!({ "done": true, "cluster": done.cluster.to_string() }))
}

/// Whether a path stands for the standard input or output.
pub(crate) fn is_standard(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// The standard input, as the source of a backup.
pub(crate) fn stdin() -> Result<io::Stdin> {
    if io::stdin().is_terminal() {
        let reason = "the standard input is a terminal: pipe the backup in, or name its file";
        return Err(Error::Invalid(reason.to_owned()));
    }
    Ok(io::stdin())
}

fn of_report(report: &Report) -> Value {
    json!({
        "dir": report.dir.display().to_string(),
        "node": report.identity.map(|identity| identity.node_id),
        "cluster": report.membership.as_ref().map(|m| m.cluster_id.to_string()),
        "last_index": report.log.last.index,
        "last_term": report.log.last.term,
        "damage": report.damage.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}

pub(crate) fn of_backup(backup: &Backup) -> Value {
    json!({ "cluster": backup.cluster.to_string(), "index": backup.position.index, "size": backup.size })
}
