//! Notices that this cluster has begun empty beside the history of a former one, as after the loss
//! of all disks (R60).
//!
//! The operator then probably wants to restore the *former* cluster's history, and not the empty
//! one of this cluster. `empty_start` refuses calls for that reason, until the first command. The
//! note in the health lasts longer, because a destination may be mounted after that command. It does
//! not degrade the health, because unrelated clusters may share a destination. `watch` runs on every
//! node. The methods of `Reading` add the note to `raftctl history`, and refuse a restore that
//! probably lacks `--foreign`.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{History, Reading, Source};
use crate::archive::destination::Objects;
use crate::archive::format::{Group, Ledger, Span, reason};
use crate::archive::member::Member;
use crate::archive::point::{Point, millis};
use crate::archive::reader::Current;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::alarm::Kind;

/// A history that starts above this log index is taken to have begun with existing data, and not
/// empty.
const NEW_LOG: u64 = 16;
/// Clients and migrations write to an empty cluster, too. It counts as new for this long.
const NEW_FOR: Duration = Duration::from_secs(24 * 3600);
/// The pause between two checks doubles up to this.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Reports the former history until this cluster has restored something, or is no longer new.
pub(in crate::archive) async fn watch(member: &Member, root: &Mailbox) -> Infallible {
    let mut pause = root.replica.config.election_timeout();
    let mut own = Current::default();
    // The other clusters are listed again in each chapter of this cluster's archive. If the real
    // destination is mounted late, the archiver begins a new chapter there.
    let mut listed_in = None;
    let mut clusters = Vec::new();

    loop {
        let chapter = Some(member.notice.borrow().chapter);
        // An error is ignored, because a destination that fails has an alarm of its own.
        if listed_in != chapter
            && let Ok(listed) = others(member, &member.archive.objects).await
        {
            listed_in = chapter;
            clusters = listed;
        }

        if listed_in == chapter {
            if clusters.is_empty() {
                root.replica.set_alarm(Kind::FormerHistory, None);
            } else if let Ok(note) = check(member, &mut own, &clusters).await {
                root.replica.set_alarm(Kind::FormerHistory, note.clone());
                // No note applies. Free the loaded history, and stop checking.
                if note.is_none() {
                    drop(own);
                    return std::future::pending().await;
                }
            }
        }

        if root.replica.alarm(Kind::FormerHistory).is_none() {
            sleep(pause).await;
        } else if timeout(pause, await_restore(member, root)).await.is_ok() {
            root.replica.set_alarm(Kind::FormerHistory, None);
            drop(own);
            return std::future::pending().await;
        }
        pause = MAX_PAUSE.min(pause * 2);
    }
}

/// Waits until this node has seen a restore. Its own state shows that sooner than the archive does.
async fn await_restore(member: &Member, root: &Mailbox) {
    loop {
        let has_replaced = lock(&member.tails).has_replaced;
        if has_replaced || member.program.has_restored() {
            return;
        }
        sleep(root.replica.config.heartbeat).await;
    }
}

/// Reloads this cluster's history, and returns the note about a former one, if that still applies.
async fn check(member: &Member, own: &mut Current, clusters: &[String]) -> Result<Option<String>> {
    *own = member.objects()?.reload(std::mem::take(own)).await?;
    Ok(find(member, &own.ledger, clusters).await?.map(|former| former.note))
}

/// The ids of the other clusters in the destination.
pub(super) async fn others(member: &Member, destination: &Objects) -> Result<Vec<String>> {
    let own = member.cluster()?;
    let mut clusters = destination.clusters().await?;
    clusters.retain(|cluster| *cluster != own);
    Ok(clusters)
}

fn has_commands(ledger: &Ledger) -> bool {
    ledger.groups.values().flat_map(|group| &group.spans).any(|span| span.changed > 0)
}

/// The time at which this cluster has begun. None unless it began empty, has restored nothing
/// (`undo` is 0), and is still new: it is young, or has archived no command.
fn began_empty(member: &Member, own: &Ledger) -> Option<u64> {
    let is_new_log = |span: &Span| span.start.index <= NEW_LOG;
    let was_empty = |group: &Group| group.spans.first().is_none_or(is_new_log);

    let ids = own.chapters.iter().map(|chapter| chapter.id).chain(own.bases().map(|base| base.id));
    let now = member.clock();
    let began = ids.chain([own.id]).map(|id| id.time).filter(|time| *time > 0).fold(now, u64::min);

    let is_new = now - began < millis(NEW_FOR.min(member.archive.keep)) || !has_commands(own);
    (is_new && own.undo == 0 && own.groups.values().all(was_empty)).then_some(began)
}

pub(super) struct Former {
    pub(super) cluster: String,
    pub(super) note: String,
}

/// The former cluster, if this one has begun empty and is still new.
async fn find(member: &Member, own: &Ledger, clusters: &[String]) -> Result<Option<Former>> {
    let Some(began) = began_empty(member, own) else { return Ok(None) };
    latest(&member.archive.objects, clusters, began).await
}

/// Of the clusters whose last ledger is no later than `began`, the most recent one that has had a
/// command or a restore, or else the most recent. One that has itself awaited a restore is empty.
pub(super) async fn latest(
    destination: &Objects,
    clusters: &[String],
    began: u64,
) -> Result<Option<Former>> {
    let mut former = Vec::new();
    for cluster in clusters {
        let last = destination.of(cluster).ledgers().await?.pop_last();
        former.extend(last.filter(|id| id.time <= began).map(|id| (id.time, cluster)));
    }
    former.sort_unstable();

    let mut chosen = former.last();
    for candidate @ (_, cluster) in former.iter().rev().filter(|_| former.len() > 1) {
        // A history that cannot be read may have the data, and its restore names the damage.
        let loaded = destination.of(cluster).load().await;
        if !loaded.is_ok_and(|history| !has_commands(&history.ledger) && history.ledger.undo == 0) {
            chosen = Some(candidate);
            break;
        }
    }

    Ok(chosen.map(|&(_, cluster)| {
        let choice =
            if clusters.len() > 1 { format!(" --cluster {cluster}") } else { String::new() };
        let note = format!(
            "this cluster has begun empty, and its archive has the earlier history of cluster \
             {cluster}. If that has your data, run `raftctl restore --foreign{choice} --to latest`"
        );
        Former { cluster: cluster.clone(), note }
    }))
}

impl Reading {
    /// If this cluster is new: the outline of the former history, and the command that restores it.
    pub(super) async fn outline_former(&self) -> Option<String> {
        if !matches!(self.options.source, Source::Own) {
            return None;
        }

        let clusters = others(&self.member, &self.member.archive.objects).await.ok()?;
        let Former { cluster, note } =
            find(&self.member, &self.current.ledger, &clusters).await.ok()??;
        let options = History { source: Source::Cluster(cluster.clone()), ..self.options.clone() };
        let former = Self::open(options, self.member.clone(), false).await;
        let text = former.and_then(|former| former.outline()).map_or_else(reason, |(text, _)| text);
        Some(format!("The EARLIER cluster {cluster}:\n{text}\n\nNote: {note}."))
    }

    /// Refuses to restore a new cluster's own history, if the former one is probably meant.
    pub(super) async fn check_source(&self, point: Point) -> Result<()> {
        let own = &self.current.ledger;
        // Restoring the own history would change nothing if it has no commands, or if the point is
        // the latest state of a group that still exists.
        let is_pointless = !has_commands(own) || (point == Point::Latest && !self.undeletes());
        if !matches!(self.options.source, Source::Own) || !is_pointless {
            return Ok(());
        }

        let clusters = others(&self.member, &self.member.archive.objects).await?;
        let Some(Former { note, .. }) = find(&self.member, own, &clusters).await? else {
            return Ok(());
        };
        Err(Error::Invalid(format!(
            "{note}, or use History::foreign. Nothing was replaced. For the history of this \
             cluster, add --cluster {}",
            self.cluster
        )))
    }

    /// Whether the selected group has been deleted, so that a restore would create it again.
    fn undeletes(&self) -> bool {
        let is_selected = |group: &&Group| Some(&group.name) == self.options.group.as_ref();
        self.current.ledger.groups.values().filter(is_selected).any(|g| g.deleted.is_some())
    }
}
