//! Restores one group or all from a backup.
//!
//! Invariant (R60): the nodes have received and checked every file before the first group changes.
//! After that they need raftctl no more.
//!
//! One group is restored by a single upload. The restore of all groups has these steps:
//!
//! 1. raftctl gets an id for the restore from the cluster.
//! 2. It *stages* the file of each group: it uploads the file to one of the nodes, which checks and
//!    keeps it. Meanwhile raftctl asks the nodes to *hold* their files, which would otherwise
//!    expire.
//! 3. Each of these nodes confirms that it still has all its files.
//! 4. raftctl *begins* the restore: the catalogue records it, and the nodes restore their files.
//! 5. raftctl polls that record, only to show the progress and the result.
//!
//! Until step 4, Ctrl-C cancels the restore. A *row* is the line about one group in the index of
//! the backup, which `archive.rs` describes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::{StreamExt, stream};
use raftline::admin_wire::quoted;
use raftline::admin_wire::{Command, GroupStatus, LastRestore, OnArchive, OnGroups, OnRestore};
use raftline::{BoxError, NodeId};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::super::answers::Overview;
use super::super::at_rest::Output;
use super::super::backups;
use super::super::connection::{Connection, Target, Unknown};
use super::super::listing::CONCURRENT;
use super::super::output::{done, unconfirmed};
use super::super::progress::{CANCELLED, FOLLOW, GOES_ON, progress, unless_interrupted};
use super::archive::{add_doubts, file_in, file_of, read_index, report};

const UNCHANGED: &str = "A group that this backup has created before is LEFT AS IT IS, with all later \
    writes. To set it back, add --replace.";
/// The time between two polls of the progress.
const POLL: Duration = Duration::from_millis(100);
/// raftctl gives up watching after this long without an answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time between two requests that keep the uploaded files on the nodes.
const HOLD: Duration = Duration::from_secs(10);
/// How long raftctl waits for the nodes to discard the uploaded files. A node that misses the
/// request deletes them later by itself.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The flags of `restore BACKUP`.
#[derive(Clone, Copy)]
pub(super) struct Mode {
    /// Whether existing groups are overwritten. If false, a group that this backup has created
    /// earlier is left unchanged, and any other existing group is refused.
    pub(super) replace: bool,
    /// Accept the backup of another cluster, or of another group.
    pub(super) foreign: bool,
    /// If all replicas of a group have failed, delete them once a Store has restored the backup.
    pub(super) drop_failed: bool,
    /// Continue an unfinished restore, and skip the groups that it has done.
    pub(super) resume: bool,
    /// Restore the other groups, even if some fail their checks.
    pub(super) force: bool,
}

async fn ask<T: DeserializeOwned>(node: &Connection, command: OnRestore) -> Result<T, BoxError> {
    node.on_groups(OnGroups::Restoring(command)).await
}

/// Returns a function that wraps a chunk in a request for this upload. The node ignores the timeout
/// of such a request, so the 1 is a placeholder.
fn chunks_of(upload: u64) -> impl Fn(bytes::Bytes) -> Command {
    move |chunk| Command::Groups(1, OnGroups::Upload(upload, chunk))
}

/// The id of a group, once the node's catalogue is current. None if the group does not exist, and
/// also if the request for it fails.
async fn id_of(node: &Connection, group: &str) -> Result<Option<u64>, BoxError> {
    node.on_groups::<Value>(OnGroups::CatchUp).await?;
    Ok(node.on_groups::<GroupStatus>(OnGroups::Group(group.into())).await.ok().map(|g| g.id))
}

/// The command for an upload that restores its group at once.
fn direct(group: &str, mode: Mode) -> OnGroups {
    match mode.replace {
        true => OnGroups::Replace(mode.foreign, mode.drop_failed, group.into()),
        false => OnGroups::Restore(group.into()),
    }
}

pub(super) async fn restore_one(
    node: &Connection,
    group: &str,
    file: &Path,
    mode: Mode,
) -> Result<Output, BoxError> {
    let file = if file.is_dir() { &file_in(file, group)? } else { file };
    let backup = backups::open(file)?;
    let before = id_of(node, group).await?;
    let upload = node.on_groups(direct(group, mode)).await?;
    let restored = backups::upload_one(node, Some(group), chunks_of(upload), backup).await?;

    // The upload returns the id of the restored group.
    let existed = before == Some(restored);
    let replaced = existed && mode.replace;
    let text = match existed {
        true if replaced => "The state of the group is replaced.".to_owned(),
        true => format!("The group exists already. {UNCHANGED}"),
        false => "The group is created.".to_owned(),
    };
    let facts = json!({ "done": true, "existed": existed, "replaced": replaced });
    Ok(Output { code: 0, text, facts })
}

/// Carries out `restore --abandon`: ends the unfinished restore, or the wait of an empty cluster.
pub(crate) async fn abandon(target: &Target, yes: bool) -> Result<Output, BoxError> {
    let node = target.connect().await?;
    let loss = "give the restore up, and serve calls without the data that it has not restored";
    if !yes && let Some(refusal) = unconfirmed(loss)? {
        return Ok(refusal);
    }
    if node.has_groups() {
        ask::<Value>(&node, OnRestore::Abandon).await?;
    } else {
        node.ask::<Value>(&Command::Archive(OnArchive::Abandon)).await?;
    }
    Ok(done("The restore is given up. The cluster serves calls with the data that it has."))
}

/// The nodes to upload the files to: those that can take a replica, and that answer raftctl. If
/// no node qualifies, the files go to the connected node.
async fn receivers(node: &Connection) -> Vec<NodeId> {
    let fit = node.nodes().filter(|n| n.is_heard && !n.is_draining && !n.is_full);
    let probe = async |id: NodeId| {
        let overview = node.to(id).ask::<Overview>(&Command::Overview).await.ok()?;
        (overview.node.status.cluster_id == node.cluster()).then_some(id)
    };
    let probed = stream::iter(fit.map(|fit| fit.id)).map(probe).buffered(CONCURRENT);
    let found = Vec::from_iter(probed.collect::<Vec<_>>().await.into_iter().flatten());
    if found.is_empty() { vec![node.id()] } else { found }
}

pub(super) async fn restore_all(
    node: &Connection,
    dir: &Path,
    mode: Mode,
) -> Result<Output, BoxError> {
    let rows = read_index(dir)?;
    let id = ask(node, OnRestore::NewId).await?;

    let nodes = receivers(node).await;
    let results = RefCell::default();
    let restore =
        Restore { node, nodes, dir, rows, mode, id, results, has_begun: Cell::new(false) };
    restore.hand_over().await
}

/// The restore of all groups of a backup.
struct Restore<'a> {
    node: &'a Connection,
    /// The nodes that receive the files. A new group gets a replica on the node that has read its
    /// backup, so the files are dealt out to these nodes in turn.
    nodes: Vec<NodeId>,
    dir: &'a Path,
    /// The rows of the index.
    rows: Vec<Value>,
    mode: Mode,
    /// The id of this restore.
    id: u64,
    /// A JSON object for each upload that has ended. It has `group`, and then `error`, or
    /// `skipped`, or both `existed` and `node`, the receiver of the file.
    results: RefCell<Vec<Value>>,
    /// Set before the request that begins the restore is sent, because its answer may be lost.
    has_begun: Cell<bool>,
}

impl Restore<'_> {
    /// Uploads all files, and then leaves the restore to the cluster. If the restore does not
    /// begin, the nodes are asked to discard the files.
    async fn hand_over(&self) -> Result<Output, BoxError> {
        let id = self.id;
        let work = async {
            tokio::select! {
                ended = self.run() => ended,
                never = self.hold() => match never {},
            }
        };
        let ended = unless_interrupted(work).await;

        if self.has_begun.get() {
            return ended.unwrap_or_else(|| Err(Unknown(format!("{GOES_ON}. {FOLLOW}")).into()));
        }
        self.ask_all(OnRestore::Discard(id), DISCARD_TIMEOUT).await;
        ended.unwrap_or_else(|| Err(CANCELLED.into()))
    }

    /// Asks the nodes periodically to keep the uploaded files, until the restore has begun.
    async fn hold(&self) -> Infallible {
        let id = self.id;
        loop {
            sleep(HOLD).await;
            if !self.has_begun.get() {
                self.ask_all(OnRestore::Hold(id), HOLD).await;
            }
        }
    }

    /// Sends a command to all nodes that receive files, and ignores failures.
    async fn ask_all(&self, command: OnRestore, limit: Duration) {
        let send = async |id: &NodeId| ask::<Value>(&self.node.to(*id), command.clone()).await;
        drop(timeout(limit, join_all(self.nodes.iter().map(send))).await);
    }

    /// Steps 2 to 5 of the module doc.
    async fn run(&self) -> Result<Output, BoxError> {
        let id = self.id;
        // `source` identifies this backup in the record of the restore. It is a checksum of the
        // index, so that the backup is also recognised at another path.
        let add = |sum: u64, byte: u8| sum.wrapping_mul(257).wrapping_add(byte.into());
        let checksum = json!(self.rows).to_string().bytes().fold(0, add);
        // The flag is part of `source`, so a resume must repeat it. Without --replace, a resume
        // would leave the remaining groups unchanged because they exist, and count them as done.
        let source = format!("{checksum:x}-{}", self.mode.replace);
        let follows = self.predecessor(&source).await?;

        self.upload_all().await;
        if let Some(refusal) = self.refusal() {
            return Ok(refusal);
        }

        // How many files each node has received.
        let mut counts = BTreeMap::<NodeId, u64>::new();
        for node in self.results.borrow().iter().filter_map(|result| result["node"].as_u64()) {
            *counts.entry(node).or_default() += 1;
        }
        if counts.is_empty() && !self.mode.resume {
            return Ok(self.summary());
        }
        // This is a resume, and no remaining group has passed its checks. It must not begin: a
        // record without groups would count as finished, and the restore could no longer be undone.
        if counts.is_empty() && self.has_failures() {
            let mut output = report(&self.results.borrow(), "ready");
            output.text += "\nNo remaining group can be restored, so nothing was changed. To leave \
                the groups as they are, run `raftctl restore --abandon`.";
            return Ok(output);
        }

        for (node, count) in &counts {
            let confirmed =
                ask::<Value>(&self.node.to(*node), OnRestore::Confirm(id, *count)).await;
            confirmed.map_err(|error| format!("the restore has not begun: {error}"))?;
        }

        let count = counts.values().sum();
        let nodes = counts.into_keys().collect();
        let arguments = self.arguments()?.into();
        let begin =
            OnRestore::Begin(id, follows, self.mode.resume, count, source, nodes, arguments);
        self.has_begun.set(true);
        ask::<Value>(self.node, begin).await?;

        self.watch().await?;
        Ok(self.summary())
    }

    /// The id of the unfinished restore that this one repeats or resumes, or 0 if every restore has
    /// finished. Fails if the unfinished one is still running or has another `source`, and if there
    /// is nothing to resume.
    async fn predecessor(&self, source: &str) -> Result<u64, BoxError> {
        let last: LastRestore = ask(self.node, OnRestore::Last).await?;
        match last.left {
            0 if self.mode.resume => Err("no restore is unfinished. Nothing was changed".into()),
            0 => Ok(0),
            _ if !last.is_running && last.source == source => Ok(last.id),
            _ => Err(format!(
                "{}. Before any other restore, give that one up with `raftctl restore --abandon`. \
                 Nothing was changed",
                last.text
            )
            .into()),
        }
    }

    /// The path and the flags that a later `restore --resume` must repeat, as text for a shell.
    fn arguments(&self) -> Result<String, BoxError> {
        let Mode { replace, foreign, drop_failed, force, .. } = self.mode;
        let flags = [
            (replace, " --replace"),
            (foreign, " --foreign"),
            (drop_failed, " --drop-failed"),
            (force, " --force"),
        ];
        let mut arguments = quoted(&std::path::absolute(self.dir)?.to_string_lossy());
        arguments.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
        Ok(arguments)
    }

    /// Uploads the file of each row, several at a time, and adds each outcome to `results`.
    async fn upload_all(&self) {
        let progress = progress();
        let upload = async |(row, node): (&Value, &NodeId)| {
            let failed = |error: BoxError| json!({ "error": error.to_string() });
            let mut result = self.upload(row, *node).await.unwrap_or_else(failed);
            result["group"] = row["group"].clone();
            let mut results = self.results.borrow_mut();
            results.push(result);
            progress(format!("sent {} of {} backups", results.len(), self.rows.len()));
        };

        let uploads = stream::iter(self.rows.iter().zip(self.nodes.iter().cycle()));
        uploads.map(upload).buffer_unordered(CONCURRENT).collect().await
    }

    /// Uploads the file of one group, and returns its entry for `results`. The receiver stages the
    /// file if the restore has an id, and otherwise restores it at once.
    async fn upload(&self, row: &Value, receiver: NodeId) -> Result<Value, BoxError> {
        let node = &self.node.to(receiver);
        let group = row["group"].as_str().unwrap_or_default();
        let Mode { replace, foreign, drop_failed, resume, .. } = self.mode;
        if resume && ask(node, OnRestore::IsDone(group.into())).await? {
            return Ok(json!({ "skipped": true }));
        }

        let path = file_of(self.dir, row)?;
        let file = File::open(&path).map_err(|e| format!("cannot read {}: {e}", path.display()))?;
        let existed = id_of(node, group).await?.is_some();
        let stage = OnRestore::Stage(self.id, replace, foreign, drop_failed, group.into());
        let upload = node.on_groups(OnGroups::Restoring(stage)).await?;
        backups::upload(node, chunks_of(upload), file).await?;
        Ok(json!({ "existed": existed, "node": receiver }))
    }

    /// Whether a group that has a backup file has failed its upload or its checks. A row without a
    /// file, whose backup had failed, always gives an error too, so those errors are not counted.
    fn has_failures(&self) -> bool {
        let results = self.results.borrow();
        let failed = results.iter().filter(|result| !result["error"].is_null()).count();
        failed > self.rows.iter().filter(|row| row["file"].is_null()).count()
    }

    /// The output if groups have failed their checks, and the restore must not begin.
    /// A restore that only creates groups goes on without those that have failed their checks.
    fn refusal(&self) -> Option<Output> {
        let results = self.results.borrow();
        let Mode { replace, resume, force, .. } = self.mode;
        if !self.has_failures() || force || !(replace || resume) {
            return None;
        }

        let mut output = report(&results, "ready");
        output.text += "\nNothing was changed. To restore only the others, add --force.";
        for count in ["groups", "existed", "replaced"] {
            output.facts[count] = 0.into();
        }
        Some(output)
    }

    /// Shows the progress until the cluster has restored all groups.
    async fn watch(&self) -> Result<(), Unknown> {
        let id = self.id;
        let progress = progress();
        let mut answered = Instant::now();
        loop {
            match ask::<LastRestore>(self.node, OnRestore::Last).await {
                Ok(last) if last.id != id => {
                    let reason = "another command has ended this restore: see `raftctl status`";
                    return Err(Unknown(reason.to_owned()));
                }
                Ok(last) if last.left == 0 => return Ok(()),
                Ok(last) if !last.is_running => return Err(Unknown(last.text)),
                Ok(last) => {
                    answered = Instant::now();
                    progress(format!(
                        "restoring: {} of {} groups left",
                        last.left,
                        self.rows.len()
                    ));
                }
                Err(_) if answered.elapsed() < PATIENCE => {}
                Err(e) => return Err(Unknown(format!("{e}. The restore has begun. {FOLLOW}"))),
            }
            sleep(POLL).await;
        }
    }

    /// The final output, from `results`.
    fn summary(&self) -> Output {
        let results = self.results.borrow();
        let count = |fact: &str| results.iter().filter(|result| result[fact] == true).count();
        let existed = count("existed");
        let mut output = report(&results, "restored");
        output.facts["existed"] = existed.into();

        if self.mode.resume {
            output.facts["skipped"] = count("skipped").into();
            output.text += &format!("\n{} were done before, and are unchanged.", count("skipped"));
        }
        if self.mode.replace {
            output.facts["replaced"] = existed.into();
            output.text += &format!(
                "\nThe states of {existed} are replaced. Groups that the backup lacks are unchanged."
            );
        } else if existed > 0 {
            output.text += &format!("\n{existed} of them existed already. {UNCHANGED}");
        }

        add_doubts(&self.rows, &mut output);
        if output.code != 0 {
            output.text += match self.mode.replace {
                true => "\nRepeat it with --group for each of the others.",
                false => "\nIt is safe to repeat the restore.",
            };
        }
        output
    }
}
