//! Backs up one group or all, and verifies such backups.
//!
//! The backup of all groups is a directory with one ordinary backup for each group, and an *index*.
//! The first line of the index has the number of groups, and each further line, a *row*, describes
//! one group in JSON. The index is written last, so a directory without it is incomplete. No name
//! of a group is ever part of a path.
//!
//! Despite its name, this file has nothing to do with the continuous archive, whose commands are in
//! `history.rs`. `groups::instead` calls it for `backup`, and `restore.rs` reads the index through
//! it.
//!
//! A row has `group`, and then either `error` or these fields:
//! - `file`, `index`, `size`: the name of the backup file, its log index, and its size.
//! - `confirmed`: the group had a leader, so the backup holds every acknowledged write.
//! - `disputed`: the backup may hold the state of a replica that has diverged.
//! - `unapplied`: by how many entries the longest log of the group exceeds the backup.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::BoxError;
use raftline::admin_wire::{Command, GroupStatus, OnGroups, Selection};
use raftline::offline::{self, Backup};
use raftline::vfs::{RealVfs, Vfs};
use serde_json::{Value, json};

use super::super::answers::Problem;
use super::super::at_rest::{NEEDS_ATTENTION, Output, is_standard, of_backup};
use super::super::backups::{Destination, Download, Written};
use super::super::connection::{Connection, SLOW_TIMEOUT};
use super::super::listing::{each, holder, holders, listed};
use super::super::tables::view;
use super::super::text::{plain, text};
use super::super::{differences, system};
use super::usage;

const INDEX: &str = "groups.jsonl";
/// How many groups a report names for each problem.
const NAMED: usize = 20;

/// What the backup of a group without a leader holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// Nothing: without a quorum, the backup of that group fails.
    Quorum,
    /// What the best replica knows to be committed.
    Survivor,
    /// The whole log of that replica.
    WholeLog,
}

impl Source {
    pub(super) fn of(survivors: bool, whole_logs: bool) -> Self {
        match (survivors, whole_logs) {
            (false, _) => Self::Quorum,
            (true, false) => Self::Survivor,
            (true, true) => Self::WholeLog,
        }
    }
}

const UNAPPLIED: &str = "The logs of these replicas end with entries that are not known to be committed, \
    and may be acknowledged writes. If the lost nodes will never run again, repeat the backup with \
    --whole-logs.";

/// By how many entries the longest log of a group without a leader exceeds its backup. Those
/// entries may be acknowledged writes. It is 0 if the group had a leader, or if the whole log was
/// applied for the backup.
fn unapplied(group: &GroupStatus, backup: &Backup, source: Source) -> u64 {
    let is_whole = group.leader.is_some() || source == Source::WholeLog;
    if is_whole {
        return 0;
    }
    let last = group.replicas.iter().map(|replica| replica.last_index).max();
    last.unwrap_or(0).saturating_sub(backup.position.index)
}

/// Whether the backup may hold a wrong state: no quorum of the replicas agrees, or every replica
/// that runs differs from the quorum. A replica runs if its `last_index` is above 0.
fn is_doubtful(group: &GroupStatus) -> bool {
    group.is_disputed || group.replicas.iter().filter(|r| r.last_index > 0).all(|r| r.differs)
}

/// Downloads the backup of one group from its best replica, and writes it to `destination`.
///
/// If the group has a leader, a quorum confirms that the backup holds every acknowledged write. So
/// any replica that has not diverged can then stand in for the best one.
async fn back_up(
    node: &Connection,
    group: &GroupStatus,
    destination: &Destination,
    source: Source,
) -> Result<Written, BoxError> {
    let (best, others) = match (group.leader, source) {
        (None, Source::Quorum) => {
            return Err("it has no leader. --survivors takes the state of its best replica".into());
        }
        (None, Source::WholeLog) => {
            let id = node.on_groups(OnGroups::LongestLog(group.id)).await?;
            node.to(id).on_groups::<Value>(OnGroups::CommitLog(group.id)).await?;
            (id, Vec::new())
        }
        (None, Source::Survivor) => (holder(node, group)?, Vec::new()),
        (Some(_), _) => (holder(node, group)?, holders(node, group)),
    };

    // Try the other replicas until a download begins. If none does, report the first error.
    let mut begun = begin_download(node.to(best), group).await;
    for other in others.iter().filter(|replica| replica.node != best && !replica.differs) {
        if let Err(first) = begun {
            begun = begin_download(node.to(other.node), group).await.map_err(|_| first);
        }
    }
    destination.write(begun?).await
}

/// Asks the node for a backup of its replica, and waits for the first chunk. For a group without a
/// leader, it accepts a stale backup, which needs no quorum.
async fn begin_download(node: Connection, group: &GroupStatus) -> Result<Download, BoxError> {
    let id = node.on_groups(OnGroups::Backup(group.id, group.leader.is_none())).await?;
    let limit = Duration::from_secs(node.timeout.unwrap_or(SLOW_TIMEOUT).into());
    // The node ignores the timeout of a request for a chunk, so the 1 is a placeholder.
    let next = Command::Groups(1, OnGroups::Piece(id));
    let begun = tokio::time::timeout(limit, Download::by(node, next)).await;
    begun.map_err(|_| "its Store has taken no snapshot within --timeout")?
}

pub(super) async fn back_up_one(
    node: &Connection,
    name: &str,
    file: &Path,
    source: Source,
) -> Result<Output, BoxError> {
    let destination = Destination::of(file)?;
    destination.remove_leftovers();
    let group: GroupStatus = node.on_groups(OnGroups::Group(name.into())).await?;
    let written = back_up(node, &group, &destination, source).await?;
    let backup = &written.backup;

    let doubt = match group.leader {
        Some(_) => "",
        None => " It had no leader, so the last writes may be missing.",
    };
    let (code, rest) = match unapplied(&group, backup, source) {
        0 => (0, String::new()),
        _ => (NEEDS_ATTENTION, format!("\n{UNAPPLIED}")),
    };
    let text = format!("{backup}{doubt}{rest}");
    let output = differences::of_backup(text, of_backup(backup), is_doubtful(&group).into());
    Ok(written.report_kept(Output { code: code.max(output.code), ..output }))
}

/// Backs up every group into `dir`, and then writes the index. A group that fails gets a row with
/// its error, and does not stop the others.
pub(super) async fn back_up_all(
    node: &Connection,
    dir: &Path,
    source: Source,
) -> Result<Output, BoxError> {
    let is_used = dir.read_dir().map_or(dir.exists(), |mut entries| entries.next().is_some());
    if is_used || is_standard(dir) {
        return usage(
            "the backup of all groups needs a new or empty directory; for one, use --group",
        );
    }

    let groups = all_groups(node, source != Source::Quorum).await?;
    fs::create_dir_all(dir).map_err(|e| format!("cannot create {}: {e}", dir.display()))?;
    let dir = &std::path::absolute(dir)?;

    let copy = async |group: &GroupStatus| {
        let file = format!("{}.backup", group.id);
        let destination = Destination::File { path: dir.join(&file), exists: false };
        let backup = back_up(node, group, &destination, source).await?.backup;
        Ok(json!({ "group": group.name, "file": file, "index": backup.position.index,
            "size": backup.size, "confirmed": group.leader.is_some(), "disputed": is_doubtful(group),
            "unapplied": unapplied(group, &backup, source) }))
    };
    let row = |(name, copied): (&str, Result<Value, BoxError>)| {
        copied.unwrap_or_else(|error| json!({ "group": name, "error": error.to_string() }))
    };
    let rows: Vec<Value> = each(node, &groups, copy).await.into_iter().map(row).collect();
    write_index(dir, &rows).map_err(|e| format!("cannot write the index of the backup: {e}"))?;

    let Output { code, text, facts } = report(&rows, "backed up");
    let disputed = rows.iter().filter(|row| row["disputed"] == true).count();
    let output = differences::of_backup(text, facts, disputed);
    let mut output = Output { code: if code == 0 { output.code } else { code }, ..output };

    output.text += "\nEach group is of one moment, but two groups are not of the same one.";
    if view(&node.overview).health.problems.iter().any(Problem::is_unfinished_restore) {
        output.facts["restore_unfinished"] = true.into();
        output.text += "\nWARNING: a restore is unfinished, so this backup may mix restored groups \
            with others. See `raftctl status`, and repeat the backup once the restore has ended.";
    }
    if source != Source::Quorum {
        output.text += "\nGroups with a quorum still take writes, which this backup lacks. If clients \
            have written since it began, stop them and repeat it.";
    }
    if add_doubts(&rows, &mut output) {
        output.code = NEEDS_ATTENTION;
        output.facts["done"] = false.into();
    }
    Ok(output)
}

/// Adds to `output` which groups of a backup may lack writes. Returns whether a backup with
/// `--whole-logs` would hold more entries.
pub(super) fn add_doubts(rows: &[Value], output: &mut Output) -> bool {
    let unconfirmed = rows.iter().filter(|row| row["confirmed"] == false).count();
    output.facts["unconfirmed"] = unconfirmed.into();
    if unconfirmed > 0 {
        output.text +=
            &format!("\n{unconfirmed} had no leader, and may lack their last writes: see {INDEX}.");
    }

    let is_short = |row: &&Value| row["unapplied"].as_u64().is_some_and(|count| count > 0);
    let short: Vec<&Value> = rows.iter().filter(is_short).map(|row| &row["group"]).collect();
    output.facts["unapplied"] = json!(short);
    if !short.is_empty() {
        let named: Vec<String> = short.iter().take(NAMED).map(text).collect();
        output.text +=
            &format!("\n{} lack entries: {}. {UNAPPLIED}", short.len(), named.join(", "));
    }
    !short.is_empty()
}

/// Lists the groups to back up. Normally the node first brings its catalogue up to date. With
/// `survivors` there may be no quorum for that, and the catalogue may lack the newest groups. So
/// the groups that only the logs of the nodes know are added.
async fn all_groups(node: &Connection, survivors: bool) -> Result<Vec<GroupStatus>, BoxError> {
    // Ask the logs before the catalogue. A group that the catalogue learns of between the two
    // requests is then in at least one of the answers.
    let newer = match survivors {
        true => node.on_groups(OnGroups::Newer).await,
        false => node.on_groups::<Value>(OnGroups::CatchUp).await.map(|_| Vec::new()),
    };
    let advice = if survivors { "" } else { ". Without a quorum, add --survivors" };
    let mut groups = newer.map_err(|e| format!("the groups cannot be listed: {e}{advice}"))?;

    groups.extend(listed(node, Selection::All).await?);
    groups.sort_by_key(|group: &GroupStatus| group.id);
    // If a group was deleted and created again, its name may occur twice. The map keeps the last
    // group with each name, which has the higher id and is the newer one.
    let by_name: BTreeMap<_, _> = groups.into_iter().map(|g| (g.name.clone(), g)).collect();
    Ok(by_name.into_values().collect())
}

/// Writes the index under a temporary name and renames it, so that it is complete or absent. The
/// parent of `dir` is synced too, because `dir` may be new.
fn write_index(dir: &Path, rows: &[Value]) -> std::io::Result<()> {
    let partial = dir.join(format!("{INDEX}.partial"));
    let mut file = system::create_private(&partial)?;
    writeln!(file, "{}", json!({ "groups": rows.len() }))?;
    file.write_all(rows.iter().map(|row| format!("{row}\n")).collect::<String>().as_bytes())?;
    system::sync(&file)?;
    drop(file);

    RealVfs.rename(&partial, &dir.join(INDEX))?;
    [Some(dir), dir.parent()].into_iter().flatten().try_for_each(|dir| RealVfs.sync_dir(dir))
}

/// Counts the rows without an error, and names the others. `verb` is a word such as "restored".
pub(super) fn report(rows: &[Value], verb: &str) -> Output {
    let failed: Vec<&Value> = rows.iter().filter(|row| !row["error"].is_null()).collect();
    let count = rows.len() - failed.len();
    let mut lines = vec![format!("{count} of {} groups are {verb}.", rows.len())];
    let line =
        |row: &&Value| format!("NOT {verb}: {}: {}", text(&row["group"]), text(&row["error"]));
    lines.extend(failed.iter().take(NAMED).map(line));
    if failed.len() > NAMED {
        lines.push("--json lists all that are not.".to_owned());
    }

    let code = if failed.is_empty() { 0 } else { NEEDS_ATTENTION };
    let facts = json!({ "done": failed.is_empty(), "groups": count, "failed": failed });
    Output { code, text: lines.join("\n"), facts }
}

/// Verifies the index of a backup of all groups, and every file that it names.
pub(crate) fn verify_all(dir: &Path) -> Result<Output, BoxError> {
    // The folder of one cluster in an archive has a folder `ledgers`, and is easily given by
    // mistake.
    if !dir.join(INDEX).exists() && dir.join("ledgers").is_dir() {
        let folder = std::path::absolute(dir)?;
        let parent = plain(&folder.parent().unwrap_or(dir).display().to_string());
        return Err(
            format!("this is one cluster of an archive: verify its parent, {parent}").into()
        );
    }

    let verify = |row: &Value| {
        let verified = file_of(dir, row).and_then(|file| Ok(offline::inspect_backup(file)?));
        json!({ "group": row["group"], "error": verified.err().map(|error| error.to_string()) })
    };
    let rows = read_index(dir)?;
    let mut output = report(&rows.iter().map(verify).collect::<Vec<_>>(), "intact");
    add_doubts(&rows, &mut output);
    Ok(output)
}

/// The file of one group in the backup of all.
pub(super) fn file_in(dir: &Path, group: &str) -> Result<PathBuf, BoxError> {
    let row = read_index(dir)?.into_iter().find(|row| row["group"] == group);
    let unknown =
        || format!("the backup has no group {}: {INDEX} lists its groups and files", plain(group));
    file_of(dir, &row.ok_or_else(unknown)?)
}

/// The file of a group in the index.
pub(super) fn file_of(dir: &Path, row: &Value) -> Result<PathBuf, BoxError> {
    let missing = || format!("it is not in the backup: {}", text(&row["error"]));
    Ok(dir.join(row["file"].as_str().ok_or_else(missing)?))
}

/// The rows of the index. Fails unless their number is that of the first line, and each file is a
/// plain name without a directory.
pub(super) fn read_index(dir: &Path) -> Result<Vec<Value>, BoxError> {
    let path = dir.join(INDEX);
    let shown = plain(&path.display().to_string());
    let index = fs::read_to_string(path).map_err(|e| {
        format!("cannot read {shown}: {e}. Name the directory of a complete backup, or use --group for one file")
    })?;

    let is_plain = |file: &str| Path::new(file).file_name().is_some_and(|name| name == file);
    let is_valid =
        |row: &Value| row["group"].is_string() && row["file"].as_str().is_none_or(is_plain);
    let damaged = |what: String| format!("{shown} is damaged: {what}. Nothing was changed").into();

    let lines = (1..).zip(index.trim_start_matches('\u{feff}').lines());
    let mut lines = lines.filter(|(_, line)| !line.trim().is_empty());
    let head: Option<Value> = lines.next().and_then(|(_, line)| serde_json::from_str(line).ok());
    let row = |(number, line): (usize, &str)| {
        let row = serde_json::from_str(line).ok().filter(is_valid);
        row.ok_or_else(|| damaged(format!("line {number} describes no group")))
    };
    let rows: Vec<Value> = lines.map(row).collect::<Result<_, BoxError>>()?;

    let is_complete = head.is_some_and(|head| head["groups"] == rows.len());
    if !is_complete {
        let what = format!("it lists {} groups, and its first line does not say so", rows.len());
        return Err(damaged(what));
    }
    Ok(rows)
}
