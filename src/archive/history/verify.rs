//! Reads every object that the history of a cluster needs, and checks checksums and continuity.
//!
//! `History::verify` and `Archive::verify` call `run`. It reads all bases (backups), and then all
//! segments, chapter by chapter. To check continuity, it begins a `Lineage` at the first base of
//! each *span*, a part of a group's history without a gap. It offers every piece of entries to
//! those lineages, and each must then have reached the end of its span.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};

use super::gaps;
use super::lineage::Lineage;
use super::reports::Verified;
use crate::archive::Archive;
use crate::archive::destination::{CONCURRENCY, Objects};
use crate::archive::format::{BASES, Contents, Damage, Id, Ledger, Place};
use crate::archive::point::{Point, now, time_at};
use crate::archive::reader::Current;
use crate::error::{Error, Result};

/// The check names at most this many problems.
const MAX_PROBLEMS: usize = 100;
/// A group may wait for its base for this many milliseconds before that counts as a problem.
const BASE_TIME: u64 = 60_000;

impl Archive {
    /// As [`History::verify`](super::History::verify), for each cluster in the destination. It needs
    /// a tokio runtime, but no node. A running cluster may let objects expire meanwhile, which then
    /// count as missing. `progress` is called often, with a text for people.
    ///
    /// # Errors
    /// `NotReady` if the destination fails; `Invalid` if it has no cluster.
    pub async fn verify(&self, progress: impl Fn(String) + Sync) -> Result<Vec<Verified>> {
        let mut all = Vec::new();
        for cluster in self.objects.clusters().await? {
            let objects = self.objects.of(&cluster);
            let current = objects.load().await?;
            let (verified, _) = run(&objects, &current, &cluster, &progress).await?;
            all.push(verified);
        }
        if all.is_empty() {
            Err(Error::Invalid("there is no archive: check the URL".to_owned()))
        } else {
            Ok(all)
        }
    }
}

impl Verified {
    /// Adds an `Invalid`, which means damage, to the problems, and returns None for it. Passes any
    /// other error on.
    fn note<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        let Err(Error::Invalid(problem)) = result else { return result.map(Some) };
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(problem);
        }
        Ok(None)
    }
}

/// Verifies the history of one cluster. Returns the report, and the damage for its archiver.
pub(super) async fn run(
    objects: &Objects,
    current: &Current,
    cluster: &str,
    progress: &(dyn Fn(String) + Sync),
) -> Result<(Verified, Damage)> {
    let ledger = &current.ledger;
    let problems = current.damage.iter().cloned().collect();
    let mut found = Verified {
        cluster: cluster.to_owned(),
        newest: time_at(ledger.newest_restorable().unwrap_or(0)),
        bytes: 0,
        gaps: 0,
        all_gaps: Vec::new(),
        problems,
    };

    if ledger.id == Id::default() {
        found.problems.push("the archive has no history of this cluster".to_owned());
    } else if current.damage.is_none() && has_lost_segments(objects, current).await? {
        let folder = objects.path(&ledger.id.segments());
        found.problems.push(format!(
            "nothing can be restored: there are bases, but no segment in {folder} records one"
        ));
    }

    let mut lineages = all_lineages(ledger, &mut found)?;
    let bases = check_bases(objects, ledger, &mut found, progress).await?;
    // The number of the last damaged chapter: 0 for none, and `u64::MAX` for all. The last turn of
    // the loop reads the open chapter, which the ledger does not list.
    let mut damaged_chapter = if current.damage.is_some() { u64::MAX } else { 0 };
    for done in 0..=ledger.chapters.len() {
        let (id, count, contents) = match ledger.chapters.get(done) {
            Some(chapter) => {
                let contents =
                    found.note(objects.record::<Contents>(&chapter.next.contents()).await)?;
                (chapter.id, chapter.segments, contents.map(|(contents, _)| contents))
            }
            None => (ledger.id, current.segments, Some(current.contents.clone())),
        };

        let mut is_intact = contents.is_some();
        let contents = contents.unwrap_or_default();
        let check = |number| objects.segment(id, number, &contents.places);
        let mut segments = stream::iter(0..count).map(check).buffered(CONCURRENCY / 2);
        while let Some(checked) = segments.next().await {
            is_intact &= checked.is_ok();
            found.bytes += found.note(checked)?.unwrap_or(0);
            let all = ledger.chapters.len() + 1;
            let read = found.bytes >> 20;
            progress(format!("verifying chapter {} of {all}: {read} MiB read", done + 1));
        }

        if !is_intact {
            damaged_chapter = damaged_chapter.max(id.number);
        }
        for Place { piece, .. } in &contents.places {
            for lineage in lineages.get_mut(&piece.group).into_iter().flatten() {
                lineage.advance(piece);
            }
        }
    }

    for lineage in lineages.values().flatten() {
        found.note(lineage.check_whole().and(lineage.check_base()))?;
    }

    let reason = found.problems.first().cloned().unwrap_or_default();
    Ok((found, Damage { bases, chapter: damaged_chapter, reason }))
}

/// Whether the segments of the open chapter seem to be lost. The sign is that the history records
/// no base at all, while the destination has parts of a base that was ordered in this chapter. The
/// group of that base must be unknown, or have waited for longer than `BASE_TIME`.
async fn has_lost_segments(objects: &Objects, current: &Current) -> Result<bool> {
    if current.ledger.bases().next().is_some() {
        return Ok(false);
    }
    // A group is recorded before its base is ordered, so a history that is read after this list
    // knows the group of each base, even in a cluster that has just started.
    let names = objects.list(BASES).await?;
    let ledger = objects.load().await?.ledger;

    let is_lost = |base: Id| {
        let is_late = now().saturating_sub(base.time) > BASE_TIME;
        let is_due = ledger.groups.get(&base.number).is_none_or(|g| is_late && g.deleted.is_none());
        base.term == ledger.id.term && base.time >= ledger.id.time && is_due
    };
    let has_none = ledger.bases().next().is_none();
    Ok(has_none && names.iter().filter_map(|name| Id::of_numbered(name)).any(is_lost))
}

/// Begins a lineage at the first base of each span, by group. Also adds the gaps to the report, and
/// the groups that have waited too long for a base.
fn all_lineages<'a>(
    ledger: &'a Ledger,
    found: &mut Verified,
) -> Result<BTreeMap<u64, Vec<Lineage<'a>>>> {
    let mut lineages: BTreeMap<u64, Vec<Lineage<'_>>> = BTreeMap::new();
    for (id, group) in &ledger.groups {
        let is_late = ledger
            .lagging
            .get(id)
            .is_some_and(|since| ledger.time.saturating_sub(*since) > BASE_TIME);
        if is_late && group.deleted.is_none() && group.base().is_none() {
            found.note::<()>(Err(Error::Invalid(format!(
                "{} lacks a current base backup",
                group.title()
            ))))?;
        }

        found.all_gaps.extend(gaps::of_group(ledger, *id, group));
        for span in &group.spans {
            // A span that has ended without a restore has ended at lost commands.
            found.gaps += u64::from(span.until.is_some() && span.undo.is_none());
            let lineage = span
                .usable_bases()
                .next()
                .map(|base| Lineage::new(*id, group, span, base, Point::Latest));
            lineages.entry(*id).or_default().extend(lineage);
        }
    }
    Ok(lineages)
}

/// Reads every part of every base. Returns the ids of the damaged bases.
async fn check_bases(
    objects: &Objects,
    ledger: &Ledger,
    found: &mut Verified,
    progress: &(dyn Fn(String) + Sync),
) -> Result<Vec<Id>> {
    let bases = Vec::from_iter(ledger.bases());
    let mut damaged = Vec::new();
    for (nth, base) in (1..).zip(&bases) {
        for number in 0..base.parts.len() {
            let read = found.bytes >> 20;
            progress(format!("verifying base {nth} of {}: {read} MiB read", bases.len()));

            let part = objects.part(base, number).await.map_err(|error| {
                match (error, ledger.groups.get(&base.id.number)) {
                    (Error::Invalid(why), Some(group)) => Error::Invalid(format!(
                        "the base of {} at {}: {why}",
                        group.title(),
                        Point::at(base.time)
                    )),
                    (other, _) => other,
                }
            });
            match found.note(part)? {
                Some(part) => found.bytes += part.len() as u64,
                None => damaged.push(base.id),
            }
        }
    }
    Ok(damaged)
}
