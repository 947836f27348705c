//! The commands about the archive: `history`, `restore --to` and `verify`.
//!
//! A node does the work, as a *task*. raftctl begins the task, and then polls it for progress and
//! for the result. Only [`verify_at`] reads an archive without a node.
//!
//! The *archive* holds continuous backups, from which a past state can be rebuilt. A *point* is a
//! time or a log index in it. One archive can hold the histories of several clusters.

use std::path::Path;
use std::time::Duration;

use raftline::BoxError;
use raftline::admin_wire::{
    ArchiveTask, Command, FORGOTTEN, LastRestore, OnArchive, OnGroups, OnRestore, PROGRESS, RESULT,
};
use raftline::archive::{Archive, Point};
use raftline::transport::TransportError;
use serde_json::{Value, json};

use super::at_rest::{NEEDS_ATTENTION, Output};
use super::connection::{Connection, Target, Unknown, Usage};
use super::output::unconfirmed;
use super::progress::{CANCELLED, FOLLOW, GOES_ON, how_to_check, progress, unless_interrupted};
use super::text::plain;

/// Selects the history of another cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Source {
    /// Use the history of the other cluster in the archive.
    #[arg(long)]
    pub(crate) foreign: bool,
    /// The cluster whose history to use, if the archive holds several other clusters.
    #[arg(long, value_name = "ID")]
    pub(crate) cluster: Option<String>,
}

impl Source {
    /// The words that name the chosen history in the question for confirmation. Empty for the
    /// cluster's own history.
    fn describe(&self) -> String {
        let other = " in the history of the OTHER cluster in the archive (see `raftctl history`)";
        match &self.cluster {
            Some(id) => format!(" in the history of cluster {}", plain(id)),
            None if self.foreign => other.to_owned(),
            None => String::new(),
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show the commands around this point: an RFC 3339 time, "5m ago", a log index, or "latest".
    #[arg(long, value_name = "POINT")]
    around: Option<Point>,
    /// How many commands to show before and after the point.
    #[arg(long, default_value_t = 10, requires = "around")]
    count: u32,
    #[command(flatten)]
    source: Source,
}

/// The history and the group that a task works on, and the flags that relax its checks.
#[derive(Clone)]
pub(crate) struct Scope<'a> {
    pub(crate) source: Source,
    pub(crate) group: Option<&'a str>,
    pub(crate) force: bool,
    pub(crate) accept_changed_replies: bool,
    pub(crate) skip_missing: bool,
}

impl<'a> Scope<'a> {
    /// A scope with all checks.
    pub(crate) fn new(source: Source, group: Option<&'a str>) -> Self {
        Self { source, group, force: false, accept_changed_replies: false, skip_missing: false }
    }
}

/// Carries out `history`.
pub(crate) async fn show(
    args: Args,
    target: &Target,
    group: Option<&str>,
) -> Result<Output, BoxError> {
    let (task, name) = match args.around {
        Some(around) => (ArchiveTask::Commands(around.to_string(), args.count), "commands"),
        None => (ArchiveTask::Ranges, "ranges"),
    };
    let scope = Scope::new(args.source, group);
    let node = target.connect().await?;

    // Without --around, ask for an outline, which has the restorable ranges and the gaps. If the
    // node refuses that task, it is asked for the ranges alone.
    let Output { code, text, facts } = if args.around.is_none()
        && let Ok(id) = begin(&node, scope.clone(), ArchiveTask::Outline).await
    {
        follow(&node, id).await?
    } else {
        let output = run(&node, scope, task).await?;
        Output { facts: json!({ name: output.facts }), ..output }
    };

    let text = if text.is_empty() {
        format!(
            "The archive has no {name} there. A range lists only those after its first base backup: see `raftctl history`."
        )
    } else {
        text
    };
    Ok(Output { code, text, facts })
}

/// Carries out `restore` with `--to`, `--resume` or `--undo`, as `task` says. If raftctl does not
/// see the end of a task that may have begun, the error is `Unknown`.
pub(crate) async fn restore(
    target: &Target,
    scope: Scope<'_>,
    task: ArchiveTask,
    yes: bool,
) -> Result<Output, BoxError> {
    let node = target.connect().await?;
    let all = if node.has_groups() { "ALL groups" } else { "the state" };
    let what = scope.group.map_or(all.to_owned(), plain);
    let cluster = plain(node.cluster());
    // Do not ask the operator to confirm a resume or an undo that has nothing to do.
    if !yes && !matches!(task, ArchiveTask::Restore(_)) {
        check_unfinished(&node).await?;
    }

    let source = scope.source.describe();
    let loss = match &task {
        ArchiveTask::Restore(to) => {
            format!(
                "set {what} of cluster {cluster} back to {to}{source}, and undo every later write"
            )
        }
        ArchiveTask::Undo => {
            "undo the unfinished restore, and every later write to the replaced groups".to_owned()
        }
        _ => "resume the restore, and undo every later write to the other groups".to_owned(),
    };
    if !yes && let Some(refusal) = unconfirmed(&loss)? {
        return Ok(refusal);
    }

    // How the operator learns the outcome if raftctl does not see the end of the task.
    let advice = if node.has_groups() && scope.group.is_none() {
        FOLLOW.to_owned()
    } else {
        how_to_check(&node, scope.group).await
    };
    let advice = format!("{advice}. Then `raftctl history` shows the point that undoes it");

    // The id stays 0 until the node has accepted the task.
    let mut id = 0;
    let work = async {
        id = begin(&node, scope, task).await?;
        follow(&node, id).await
    };
    let output = match unless_interrupted(work).await {
        Some(Ok(output)) => output,
        Some(Err(error)) if id != 0 && is_lost_contact(&error) => {
            return Err(unknown(&format!("raftctl has lost contact: {error}"), &advice));
        }
        // `Trouble` serves only as a ping. If the node still answers, the error is taken to be its
        // own report of the outcome.
        Some(Err(error)) if node.send(&Command::Trouble).await.is_ok() => return Err(error),
        Some(Err(error)) => return Err(unknown(&error.to_string(), &advice)),
        // Ctrl-C came before raftctl had the id. A task starts only with its first poll, so nothing
        // has happened.
        None if id == 0 => return Err(CANCELLED.into()),
        None => {
            // Ctrl-C came later. `Leave` cancels the task, and answers true if it is too late for
            // that.
            return Err(match node.ask(&Command::Archive(OnArchive::Leave(id))).await {
                Ok(true) => Unknown(format!("{GOES_ON}. {advice}")).into(),
                Ok(false) => CANCELLED.into(),
                Err(_) => unknown("interrupted", &advice),
            });
        }
    };

    // `left_out` lists the groups that the restore has skipped.
    let code = if output.facts["left_out"] == json!([]) { 0 } else { NEEDS_ATTENTION };
    Ok(Output { code, ..output })
}

/// Fails if there is nothing to resume or undo. If that is unknown, the node decides later.
async fn check_unfinished(node: &Connection) -> Result<(), BoxError> {
    let last = node.on_groups::<LastRestore>(OnGroups::Restoring(OnRestore::Last));
    if !node.has_groups() || last.await.is_ok_and(|last| last.left == 0) {
        let advice = "`raftctl history` shows the point that undoes a finished one";
        return Err(format!("no restore of many groups is unfinished. {advice}").into());
    }
    Ok(())
}

/// Whether a poll has not reached its task, and so says nothing about the restore.
fn is_lost_contact(error: &BoxError) -> bool {
    error.is::<TransportError>() || error.to_string().ends_with(FORGOTTEN)
}

fn unknown(cause: &str, advice: &str) -> BoxError {
    Unknown(format!("{cause}. The restore may have begun. {advice}")).into()
}

/// Verifies the history of a running cluster, or rehearses the restore of a point.
pub(crate) async fn verify(
    target: &Target,
    scope: Scope<'_>,
    rehearse: Option<String>,
) -> Result<Output, BoxError> {
    let point = rehearse.map(|text| text.parse::<Point>()).transpose();
    let point = point.map_err(|error| Usage(format!("--rehearse: {error}")))?;
    let task = point.map_or(ArchiveTask::Verify, |to| ArchiveTask::Rehearse(to.to_string()));
    let output = run(&target.connect().await?, scope, task).await?;
    // The exit code is 1 unless the list of problems is empty.
    Ok(Output { code: (output.facts["problems"] != json!([])).into(), ..output })
}

/// Whether this is the URL or the directory of an archive, and not a backup.
pub(crate) fn is_archive(place: &Path) -> bool {
    let mut folders = place.read_dir().into_iter().flatten().flatten();
    place.to_string_lossy().contains("://")
        || folders
            .any(|f| f.file_name().to_string_lossy().starts_with("cluster-") && f.path().is_dir())
}

/// Verifies an archive without a node.
pub(crate) async fn verify_at(place: &Path) -> Result<Output, BoxError> {
    // The second argument is how much history to keep, which does not matter to a verification.
    let all = Archive::new(place.to_string_lossy(), Duration::MAX)?.verify(progress()).await?;
    // The exit code is 1 if the history of any cluster has a problem.
    let code = all.iter().any(|cluster| !cluster.problems.is_empty()).into();
    let text = Vec::from_iter(all.iter().map(ToString::to_string)).join("\n");
    Ok(Output { code, text, facts: json!({ "clusters": all }) })
}

async fn run(node: &Connection, scope: Scope<'_>, task: ArchiveTask) -> Result<Output, BoxError> {
    follow(node, begin(node, scope, task).await?).await
}

/// Creates a task on the node, and returns its id.
async fn begin(node: &Connection, scope: Scope<'_>, task: ArchiveTask) -> Result<u64, BoxError> {
    let Scope { source, group, force, accept_changed_replies, skip_missing } = scope;
    let Source { foreign, cluster } = source;
    let is_malformed = |id: &str| id.is_empty() || !id.chars().all(|c| c.is_ascii_hexdigit());
    if group == Some("") || cluster.as_deref().is_some_and(is_malformed) {
        return Err(
            Usage("--group takes KIND/NAME, and --cluster a hexadecimal id".to_owned()).into()
        );
    }

    let source = cluster.unwrap_or_else(|| if foreign { "other" } else { "own" }.to_owned());
    // An empty name stands for no `--group`.
    let group = group.unwrap_or_default().into();
    let begin = OnArchive::Begin(source, force, accept_changed_replies, skip_missing, task, group);
    node.ask(&Command::Archive(begin)).await
}

/// Polls a task until it ends. An answer is a line of progress or a chunk of the result, and any
/// other answer marks the end.
async fn follow(node: &Connection, task: u64) -> Result<Output, BoxError> {
    let next = Command::Archive(OnArchive::Next(task));
    let progress = progress();
    let mut result = Vec::new();
    loop {
        let answer = node.send(&next).await?;
        if let Some(text) = answer.strip_prefix(PROGRESS) {
            progress(String::from_utf8_lossy(text).into_owned());
        } else if let Some(chunk) = answer.strip_prefix(RESULT) {
            result.extend(chunk);
        } else {
            let (text, facts): (String, Value) = serde_json::from_slice(&result)?;
            return Ok(Output {
                code: 0,
                text: Vec::from_iter(text.lines().map(plain)).join("\n"),
                facts,
            });
        }
    }
}
