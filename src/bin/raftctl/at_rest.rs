//! The offline commands, for backups and for the data directories of stopped nodes.
//!
//! The work is done by `raftline::offline`. This file defines the flags, and turns each result into
//! an `Output`. The functions `of_report`, `of_group` and `of_backup` build the JSON for `--json`.

use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use raftline::offline::{self, Advice, Backup, GroupReport, RecoverOptions, Report};
use raftline::{Error, NodeId, Result};
use serde_json::{Value, json};

/// The exit code for an unhealthy cluster, a damaged directory, or a command that needs `--yes`.
pub(crate) const NEEDS_ATTENTION: u8 = 3;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the contents of the data directory of a stopped node. Read-only.
    Inspect {
        /// The data directory.
        dir: PathBuf,
    },
    /// Compare the remaining data directories of a cluster, and recommend what to do. Read-only.
    Survey {
        /// Every data directory that is left, or a copy of it.
        #[arg(required = true)]
        dirs: Vec<PathBuf>,
    },
    /// Bootstrap a new cluster from one directory, after quorum is permanently lost.
    Recover {
        /// The data directory of the most up-to-date remaining member.
        dir: PathBuf,
        /// Another remaining data directory, which is only read. Repeat the flag for each
        /// directory.
        #[arg(long = "other")]
        others: Vec<PathBuf>,
        /// The new address of the node. Default: its previous address.
        #[arg(long)]
        addr: Option<String>,
        /// The node's id, when the file `identity` of its directory is lost.
        #[arg(long)]
        node: Option<NodeId>,
        /// Perform the recovery. Without this flag, the command is a dry run that prints the plan.
        #[arg(long)]
        yes: bool,
        /// Recover even if a quorum of directories remains, another directory is more up to date,
        /// or no snapshot is left, in which case the Store must hold the state.
        #[arg(long)]
        force: bool,
    },
    /// Verify the checksums of a backup or an archive, and describe it. Read-only.
    ///
    /// The exit code is 1 for a corrupt file or archive, and 3 for a backup of all groups in which
    /// the file of a group is corrupt or missing.
    Verify {
        /// A backup file, the directory of a backup of all groups, the URL of an archive, or `-`
        /// for standard input. Default: the archive of the running cluster.
        backup: Option<PathBuf>,
        /// Do a dry run of a restore: rebuild this point of the archive in a spare Store, and check
        /// the result. Nothing is replaced.
        #[arg(long, value_name = "POINT", conflicts_with = "backup")]
        #[arg(num_args = 0..=1, default_missing_value = "latest")]
        rehearse: Option<String>,
        /// Continue even if replayed commands get different replies than they did originally.
        #[arg(long, requires = "rehearse", conflicts_with = "backup")]
        accept_changed_replies: bool,
        /// Use the history of the other cluster in the archive.
        #[arg(long, conflicts_with = "backup")]
        foreign: bool,
        /// The cluster whose history to use, if the archive holds several other clusters.
        #[arg(long, value_name = "ID", conflicts_with = "backup")]
        cluster: Option<String>,
    },
    /// Record the new addresses of the members after all addresses have changed. Run it on the data
    /// directory of each stopped member, with the same list.
    Addresses {
        /// The data directory.
        dir: PathBuf,
        /// A member and its new address: `2=10.1.0.2:5001`. Without this flag, the recorded
        /// addresses are cleared.
        #[arg(long = "set", value_parser = assignment)]
        all: Vec<(NodeId, String)>,
    },
}

/// Parses a value of `--set`, such as `2=10.1.0.2:5001`.
fn assignment(text: &str) -> Result<(NodeId, String), String> {
    let (id, addr) = text.split_once('=').ok_or("expected ID=HOST:PORT")?;
    let id = id.parse().map_err(|_| format!("{id:?} is not a node id"))?;
    Ok((id, addr.to_owned()))
}

/// The exit code of a command, and its output as text and as JSON.
pub(crate) struct Output {
    pub(crate) code: u8,
    pub(crate) text: String,
    /// A JSON object.
    pub(crate) facts: Value,
}

fn output(is_ok: bool, text: impl ToString, facts: Value) -> Result<Output> {
    Ok(Output { code: if is_ok { 0 } else { NEEDS_ATTENTION }, text: text.to_string(), facts })
}

/// The output of a command that has written to a data directory. If root ran the command in the
/// directory of another user, the text says how to give the new files to that user.
fn written(dir: &Path, text: impl Display, facts: Value) -> Result<Output> {
    let Some(owner) = locked_out_owner(dir) else { return output(true, text, facts) };
    // `chown -R` does not follow a symbolic link.
    let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    let text = format!(
        "{text}\nThe new files belong to root, so the node cannot read them. BEFORE YOU START IT, \
         run: sudo chown -R {owner} {dir:?}"
    );
    output(true, text, facts)
}

/// The user to whom a data directory belongs, if root has left files in it.
#[cfg(unix)]
fn locked_out_owner(dir: &Path) -> Option<u32> {
    use std::os::unix::fs::MetadataExt;

    let entries = dir.read_dir().ok()?.flatten().filter_map(|entry| entry.metadata().ok());
    // Folders do not count, because `lost+found` always belongs to root.
    let owners: Vec<_> = entries.filter(|entry| entry.is_file()).map(|file| file.uid()).collect();
    let own = dir.metadata().ok()?.uid();
    // The mount point of a volume may belong to root (uid 0), although the node runs as another
    // user. So the node's user is the first owner other than root, of the directory or else of a
    // file.
    let user = [own].into_iter().chain(owners.iter().copied()).find(|owner| *owner != 0)?;
    owners.contains(&0).then_some(user)
}

/// Always None: on this system, new files inherit the permissions of their directory.
#[cfg(not(unix))]
fn locked_out_owner(_: &Path) -> Option<u32> {
    None
}

pub(crate) fn run(command: Command) -> Result<Output> {
    match command {
        Command::Inspect { dir } => inspected(offline::inspect(dir)?),
        Command::Survey { dirs } => {
            let survey = offline::survey(&dirs)?;
            let all: Value = survey.reports.iter().map(of_report).collect();
            let majority = survey.has_majority();
            let facts = json!({ "directories": all, "best": survey.best, "majority": majority });
            output(survey.advice() == Advice::Start, survey, facts)
        }
        Command::Recover { dir, others, addr, node, yes, force } => {
            let options = RecoverOptions { others, addr, force };
            if !yes {
                let plan = match node {
                    Some(id) => offline::plan_recovery_as(dir, id, &options)?,
                    None => offline::plan_recovery(dir, &options)?,
                };
                let text =
                    format!("{plan}\nNothing was changed. Copy the directory, then add --yes.");
                return output(false, text, json!({ "done": false, "losses": plan.losses }));
            }

            let done = match node {
                Some(id) => offline::recover_as(&dir, id, &options)?,
                None => offline::recover(&dir, &options)?,
            };
            written(&dir, &done, json!({ "done": true, "cluster": done.cluster.to_string() }))
        }
        Command::Verify { backup, .. } => {
            // raftctl passes only a single backup to this arm. `main.rs` handles the other forms of
            // `verify`, which use the remaining flags.
            let backup = backup.unwrap_or_default();
            let backup = match is_standard(&backup) {
                true => offline::inspect_backup_from(stdin()?)?,
                false => offline::inspect_backup(backup)?,
            };
            output(true, format!("{backup} Every checksum is right."), of_backup(&backup))
        }
        Command::Addresses { dir, all } => {
            let noted = offline::set_addresses(&dir, &all)?;
            let mut lines: Vec<_> = noted.iter().map(|moved| format!("Noted: {moved}.")).collect();
            if noted.is_empty() {
                lines.push("No overrides: the addresses in the membership apply.".to_owned());
            }
            let noted: Value =
                noted.into_iter().map(|m| (m.node_id.to_string(), m.current)).collect();
            written(&dir, lines.join("\n"), json!({ "noted": noted }))
        }
    }
}

/// The output of `inspect`. The exit code is 0 only if the directory is sound.
pub(crate) fn inspected(report: Report) -> Result<Output> {
    let mut facts = of_report(&report);
    // Only the log of a node with many groups has a count of replicas.
    if report.log.replicas.is_some() {
        facts["groups"] = report.groups.iter().map(of_group).collect();
    }
    if !report.kept_contents.is_empty() {
        let paths = report.kept_contents.iter().map(|path| path.display().to_string());
        facts["kept_contents"] = paths.collect();
    }
    output(report.is_sound(), &report, facts)
}

/// Bootstraps a new cluster from a backup.
pub(crate) fn restore(backup: &Path, dir: &Path, node: NodeId, addr: &str) -> Result<Output> {
    let done = match is_standard(backup) {
        true => offline::restore_backup_from(stdin()?, dir, node, addr)?,
        false => offline::restore_backup(backup, dir, node, addr)?,
    };
    written(dir, &done, json!({ "done": true, "cluster": done.cluster.to_string() }))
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
        "differs": report.differs,
        "damage": report.damage.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}

fn of_group(group: &GroupReport) -> Value {
    json!({
        "name": group.name,
        "id": group.id,
        "last_index": group.last.index,
        "last_term": group.last.term,
        "differs": group.differs,
        "is_dropped": group.is_dropped,
        "is_damaged": group.is_damaged,
    })
}

pub(crate) fn of_backup(backup: &Backup) -> Value {
    json!({ "cluster": backup.cluster.to_string(), "index": backup.position.index, "size": backup.size })
}
