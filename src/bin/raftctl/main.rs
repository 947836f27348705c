//! Administers a raftline cluster, over the Raft port of a running node or in the data directory of
//! a stopped one.
//!
//! `running.rs` and `at_rest.rs` hold the two kinds of commands, `state.rs` those about the state,
//! `history.rs` those about the archive, and `groups` those for a cluster with many Raft groups.
//! A command returns an `Output`: an exit code, a text, and the same as JSON, called its *facts*.
//!
//! The program uses only the public interface of the crate, and `admin_wire` for what it exchanges
//! with a node.

mod answers;
mod at_rest;
mod backups;
mod commands;
mod connection;
mod differences;
mod entries;
mod group_tables;
mod groups;
mod history;
mod listing;
mod output;
mod progress;
mod replacement;
mod running;
mod secret;
mod state;
mod system;
mod tables;
mod text;

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use raftline::admin_wire::ArchiveTask;
use raftline::archive::Point;
use raftline::{BoxError, NodeId, offline};

use at_rest::Output;
use output::{failure, report};

const GUIDE: &str = "\
Begin with `raftctl --at HOST:PORT status`. It reports problems and how to fix them.

  restart a node       `may-stop ID --restart` exits with 0 if writes can continue without the node.
                       Omit --restart if the node will lose its data.
  a node is down       Start the node. If its machine is permanently lost, `replace` or `remove` the node.
  a disk is lost       Start the node with an empty data directory.
  a majority is lost   Start the missing nodes if you can. Otherwise stop all nodes, `survey` the remaining data
                       directories, and `recover` the best directory. Start that node, then start the other
                       nodes with empty directories. With many groups, see below instead.
  an address is wrong  Run `set-address`. Without a leader, stop the nodes and run `addresses` on each directory.
  a disk is full       Free some space, but delete nothing in the data directory. Then `snapshot` compacts the log.
  data was destroyed   `restore BACKUP` restores a backup into the running cluster. With an archive,
                       `history --around '5m ago'` finds the command, and `restore --to` restores an earlier point.
  every disk is lost   With an archive, start empty nodes, then run `restore --foreign --to latest`.
  replicas diverged    `status` or `compare` names the nodes. Find the cause, then `resync` each node that is wrong.
  split brain          `status` on each node shows its cluster. Take a `backup` of the wrong cluster, stop its
                       nodes, and start them with empty directories and the addresses of the right cluster.
                       Writes to the wrong cluster are not merged: to read them, `restore` its backup elsewhere.

With many groups, `groups --unhealthy` lists the groups with a problem, and `plan` shows which replicas would move.

  add a node           Start the node with an empty directory. The groups are rebalanced automatically.
  a node is full       `drain` the node, or `move` its largest groups. Add a node if no other node has room.
  a node or a zone     Wait until the lost replicas are replaced, or `remove` each lost node now. If too few nodes
  is lost              remain, or a group has no quorum, run `remove --force`, then `recover-groups`.
  a Store has failed   `status --group` shows the error. Fix the cause, then run `retry --group`.
                       Add `--skip` for a command that fails on every replica.
  replicas diverged    `compare` names the groups. Find the cause, then run `resync NODE --group` for each group.
  a restore stopped    `status` shows its progress. Run `restore` with `--resume`, `--undo` or `--abandon`.
  most nodes are lost  Stop the clients, start the remaining nodes, and run `backup DIR --survivors`. Add
                       `--whole-logs` if the command asks for it. Then stop the nodes, start a new cluster,
                       run `restore DIR`, and start the clients.

For other symptoms, see docs/troubleshooting.md#symptoms

Exit codes:
  0  The command succeeded.
  1  The command was refused or has failed, for example because a backup file or an archive is corrupt.
  2  The command line is wrong.
  3  The cluster is not healthy, the node may not stop, replicas have diverged, a data directory is corrupt,
     a backup of all groups has a corrupt or missing file, or the action was not confirmed.
  4  The outcome is unknown, so check `members` or `status`. For `compare`, not every member was compared.";

#[derive(Debug, Parser)]
#[command(name = "raftctl", bin_name = "raftctl", version)]
#[command(about = "Administers a raftline cluster", after_help = GUIDE)]
struct Cli {
    #[command(flatten)]
    target: connection::Target,
    /// Print JSON, one value on each line.
    #[arg(long, global = true)]
    json: bool,
    /// With many groups: the group to act on. `compare`, `resync`, `snapshot`, `reset-time`,
    /// `inspect` and `entries` also accept `catalogue`.
    #[arg(long, global = true, value_name = "KIND/NAME")]
    group: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Running(commands::Command),
    #[command(flatten)]
    Groups(groups::Command),
    #[command(flatten)]
    AtRest(at_rest::Command),
    /// Print the log entries in the data directory of a stopped node. Read-only.
    Entries(entries::Args),
    /// Restore a backup into the running cluster or, with DIR, bootstrap a new cluster from it.
    /// With --to, restore a point in time from the archive. With many groups, an existing group is
    /// only overwritten by a backup if you add --replace.
    Restore(Restore),
    /// Show the time ranges that the archive can restore, or the commands around a point in time.
    History(history::Args),
    /// Create a secret for a cluster or, with --client, for a client.
    Secret(secret::Args),
    /// Print the completions for a shell.
    Completions { shell: clap_complete::Shell },
}

#[derive(Debug, clap::Args)]
struct Restore {
    /// The backup file, or `-` for standard input. With many groups, this can also be the directory
    /// that `backup` has written.
    #[arg(required_unless_present_any = ["to", "unfinished"])]
    backup: Option<PathBuf>,
    /// Restore this point from the archive: an RFC 3339 time, "5m ago", a log index, or "latest".
    #[arg(long, value_name = "POINT", conflicts_with_all = ["backup", "replace"])]
    to: Option<Point>,
    /// With --to: the cluster whose history to use, if the archive holds several other clusters.
    #[arg(long, value_name = "ID", conflicts_with = "backup")]
    cluster: Option<String>,
    /// With --to, --resume or --undo: continue even if replayed commands get different replies than
    /// they did originally, for example because a message was reworded. If the logic of `apply` has
    /// changed, acknowledged writes may lose their effect.
    #[arg(long, conflicts_with_all = ["backup", "abandon"])]
    accept_changed_replies: bool,
    /// With --to or --undo, for all groups: continue even if the history of some existing groups
    /// lacks that point, for example because they had just been created. Those groups keep their
    /// present states.
    #[arg(long, conflicts_with_all = ["backup", "resume", "abandon"])]
    skip_missing: bool,
    /// With --to: continue even if replies change in the replay, the base backup came from a
    /// replica that has since diverged, or the restore cannot be undone; skip groups with a corrupt
    /// object or without that point. With a backup of all groups: skip the groups that fail their checks.
    #[arg(long, conflicts_with = "dir")]
    force: bool,
    /// Continue an interrupted restore of many groups. Groups that are already restored are
    /// skipped.
    #[arg(long, group = "unfinished", conflicts_with_all = ["to", "dir", "cluster"])]
    resume: bool,
    /// Stop an unfinished restore of many groups, and restore their previous states from the
    /// archive.
    #[arg(long, group = "unfinished", conflicts_with_all = ["to", "backup", "cluster"])]
    undo: bool,
    /// Serve calls with the data as it is: stop an unfinished restore of many groups, or let an
    /// empty cluster start without the history in its archive.
    #[arg(long, group = "unfinished", conflicts_with_all = ["to", "backup", "cluster"])]
    abandon: bool,
    /// The data directory of the first node of a new cluster; it must be empty or missing.
    #[arg(requires_all = ["node", "addr"])]
    dir: Option<PathBuf>,
    /// The id of the new cluster's first node. Only with DIR.
    #[arg(long, requires = "dir")]
    node: Option<NodeId>,
    /// The address of the new cluster's first node. Only with DIR.
    #[arg(long, requires = "dir")]
    addr: Option<String>,
    /// Without DIR: accept a backup of another cluster that runs the same application, or of
    /// another group. With --to: use the history of the other cluster in the archive.
    #[arg(long, conflicts_with_all = ["dir", "node", "addr"])]
    foreign: bool,
    /// With many groups: also replace the state of groups that already exist.
    #[arg(long, conflicts_with_all = ["dir", "node", "addr"])]
    replace: bool,
    /// If every replica of a group has failed, delete those replicas once a Store has restored the
    /// backup.
    #[arg(long, requires = "replace")]
    drop_failed: bool,
    /// Do not ask before the state of the running cluster is replaced.
    #[arg(long)]
    yes: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    if let Err(usage) = secret::check_command_line() {
        Cli::command().error(clap::error::ErrorKind::InvalidValue, usage).exit();
    }

    let cli = Cli::parse();
    let json = cli.json;

    // If a backup goes to the standard output, no message may get in between its bytes.
    let mut out: Box<dyn Write> = match &cli.command {
        Command::Running(commands::Command::Backup { file, .. }) if backups::takes_stdout(file) => {
            Box::new(io::stderr())
        }
        _ => Box::new(io::stdout()),
    };

    match run(cli, &mut out).await {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            let Output { code, text, facts } = failure(error);
            // If the output is closed, the exit code still reports the failure.
            let _ = if json { writeln!(out, "{facts}") } else { writeln!(io::stderr(), "{text}") };
            ExitCode::from(code)
        }
    }
}

/// Dispatches a command, and returns its exit code.
async fn run(cli: Cli, out: &mut impl Write) -> Result<u8, BoxError> {
    let Cli { target, json, group, command } = cli;
    let group = group.as_deref();
    match command {
        Command::Running(command) => running::run(command, &target, group, json, out).await,
        Command::Groups(command) => {
            let node = target.connect().await?;
            report(groups::run(command, &node, group).await, json, out)
        }
        // The order of the `AtRest` arms matters. `verify` checks the archive of the running
        // cluster if it has no path, and else an archive, the directory of a backup of all groups,
        // or one backup file, depending on what the path is.
        Command::AtRest(at_rest::Command::Inspect { dir }) => {
            let found = match group {
                Some(group) => offline::inspect_group(dir, group),
                None => offline::inspect(dir),
            };
            report(found.and_then(at_rest::inspected), json, out)
        }
        Command::AtRest(at_rest::Command::Verify {
            backup: None,
            rehearse,
            accept_changed_replies,
            foreign,
            cluster,
        }) if group.is_none() || rehearse.is_some() => {
            let source = history::Source { foreign, cluster };
            let scope =
                history::Scope { accept_changed_replies, ..history::Scope::new(source, group) };
            report(history::verify(&target, scope, rehearse).await, json, out)
        }
        Command::AtRest(_) | Command::Restore(Restore { dir: Some(_), .. }) if group.is_some() => {
            Err(connection::Usage("this command takes no --group".to_owned()).into())
        }
        Command::AtRest(at_rest::Command::Verify { backup: Some(url), .. })
            if history::is_archive(&url) =>
        {
            report(history::verify_at(&url).await, json, out)
        }
        Command::AtRest(at_rest::Command::Verify { backup: Some(backup), .. })
            if backup.is_dir() =>
        {
            report(groups::archive::verify_all(&backup), json, out)
        }
        Command::AtRest(command) => report(at_rest::run(command), json, out),
        Command::Entries(args) => entries::run(args, group, json, out),
        Command::History(args) => report(history::show(args, &target, group).await, json, out),
        Command::Restore(args) => restore(args, &target, group, json, out).await,
        Command::Secret(args) => report(secret::run(args, &target), json, out),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "raftctl", &mut script);
            out.write_all(&script)?;
            Ok(0)
        }
    }
}

/// Dispatches `restore`. Its source is the archive or a backup, and its destination is the running
/// cluster or the data directory of a new one.
async fn restore(
    args: Restore,
    target: &connection::Target,
    group: Option<&str>,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let Restore { foreign, replace, drop_failed, resume, force, yes, .. } = args;
    let is_one_state = group.is_some() || args.backup.as_ref().is_some_and(|path| !path.is_dir());
    let needs_all_groups = resume || args.undo || args.abandon || (force && args.to.is_none());
    if is_one_state && needs_all_groups {
        let reason = "that flag is for a restore of all groups, and takes no file and no --group";
        return Err(connection::Usage(reason.to_owned()).into());
    }

    if args.abandon {
        return report(groups::restore::abandon(target, yes).await, json, out);
    }

    // Without a backup, the source is the archive. clap has then required --to, --resume or --undo.
    let Some(backup) = args.backup else {
        let task = match args.to {
            Some(to) => ArchiveTask::Restore(to.to_string()),
            None if resume => ArchiveTask::Resume,
            None => ArchiveTask::Undo,
        };
        let source = history::Source { foreign, cluster: args.cluster };
        let Restore { accept_changed_replies, skip_missing, .. } = args;
        let scope = history::Scope { source, group, force, accept_changed_replies, skip_missing };
        return report(history::restore(target, scope, task, yes).await, json, out);
    };

    if let (Some(dir), Some(node), Some(addr)) = (args.dir, args.node, args.addr) {
        return report(at_rest::restore(&backup, &dir, node, &addr), json, out);
    }

    let command =
        commands::Command::Restore { backup, foreign, replace, drop_failed, resume, force, yes };
    running::run(command, target, group, json, out).await
}
