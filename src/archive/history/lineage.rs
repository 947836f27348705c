//! Finds the base and the pieces that lead to a point.
//!
//! To rebuild a group at a *point*, which is a time or an index, a replay loads a *base* (a
//! backup), and applies the *pieces* (runs of entries) that follow it. Together they are a
//! *lineage*. Both must be in one *span*, a part of the group's history without a gap or a restore.
//! A *place* says where a piece is stored.
//!
//! Callers take three steps:
//! 1. `Reading::lineages` chooses a span and a base for each group, from the ledger alone.
//! 2. `link` reads the lists of places, chapter by chapter, and adds the pieces to each lineage.
//! 3. `Lineage::check_whole` checks that no piece is missing.
//!
//! Suppose the point is index 130, and the base has index 100. Pieces hold the commands 91 to 110,
//! 111 to 140, and 141 to 160. The lineage takes the first two. `Lineage::entries` drops the
//! entries up to 100, and the replay drops those above 130.
//!
//! Invariant (R55): a lineage has every command between its base and its point. Otherwise the point
//! is refused, with the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use prost::Message;

use super::Reading;
use super::spool::{Extent, Spool};
use crate::archive::destination::CONCURRENCY;
use crate::archive::format::{
    Base, Contents, Damage, Entries, Entry, Group, Id, Piece, Place, Span,
};
use crate::archive::point::{Point, millis_of};
use crate::archive::reader::Current;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::types::Index;

/// Where the *spool*, the local file that a restore fills in `fetch.rs`, has its copies of the
/// objects of a lineage. It is empty if the lineage reads from the destination.
#[derive(Clone, Default)]
pub(super) struct Copies {
    pub(super) spool: Option<Arc<Spool>>,
    /// One for each part of the base.
    pub(super) parts: Vec<Extent>,
    /// The newest `Run`, which lists places of this lineage and links to the run before it.
    pub(super) last_run: Extent,
    /// One for each place, after [`Lineage::with_places`].
    pieces: Vec<Extent>,
}

impl Copies {
    async fn read(&self, extent: Option<&Extent>, crc32: u32) -> Option<Bytes> {
        self.spool.as_ref()?.copy(*extent?, crc32).await
    }
}

/// What a replay of one group needs to reach a point: a base, and the pieces after it.
///
/// A new lineage has only its base. [`link`] adds the places of the pieces.
#[derive(Clone)]
pub(super) struct Lineage<'a> {
    /// The id of the group.
    pub(super) id: u64,
    pub(super) group: &'a Group,
    pub(super) span: &'a Span,
    pub(super) base: &'a Base,
    pub(super) point: Point,
    /// Where the pieces are, each with its chapter.
    pub(super) places: Vec<(Id, Place)>,
    pub(super) copies: Copies,
    /// The newest version of the program that has written its base or a piece.
    pub(super) program_version: u32,
    /// How many pieces beyond the point are still wanted. Only a listing of commands sets this.
    pub(super) further: usize,
    /// The index of the base, or of the last command of the last piece that `advance` has accepted.
    reached: Index,
    /// Whether the base or a piece has reached the point.
    is_past_point: bool,
    /// Why a chapter that may have its next piece cannot be read.
    damage: Option<String>,
}

impl<'a> Lineage<'a> {
    pub(super) fn new(
        id: u64,
        group: &'a Group,
        span: &'a Span,
        base: &'a Base,
        point: Point,
    ) -> Self {
        let reached = base.mark.index;
        let is_past_point = point == Point::Index(base.mark.index);
        Self {
            id,
            group,
            span,
            base,
            point,
            places: Vec::new(),
            copies: Copies::default(),
            program_version: base.program_version,
            further: 0,
            reached,
            is_past_point,
            damage: None,
        }
    }

    /// The lineage to the same point from a base that is not known to be damaged.
    pub(super) fn with_other_base(&self, reading: &Reading) -> Option<Self> {
        let damaged = lock(&reading.damaged);
        let other = find(reading, &damaged, &[(self.id, self.group)], self.point);
        other.ok().filter(|other| !damaged.contains(&other.base.id))
    }

    /// This lineage with the places that were moved to its spool.
    pub(super) async fn with_places(&self) -> Result<Self> {
        let mut lineage = self.clone();
        let Some(spool) = &self.copies.spool else { return Ok(lineage) };
        for run in spool.runs(self.copies.last_run).await? {
            lineage.places.extend(run.places.iter().map(|place| (run.chapter, *place)));
            lineage.copies.pieces.extend(run.copies);
        }
        Ok(lineage)
    }

    /// Whether an entry with this index and time is after the point.
    pub(super) fn is_after(&self, index: Index, time: u64) -> bool {
        match self.point {
            Point::Latest | Point::Undo(_) => false,
            Point::Time(point) => time > millis_of(point),
            Point::Index(point) => index > point,
        }
    }

    /// Whether the lineage needs no further piece.
    fn is_whole(&self) -> bool {
        self.reached >= self.span.changed || (self.is_past_point && self.further == 0)
    }

    /// If this is the next piece of the lineage, moves the end of the lineage past it, and returns
    /// true. The caller adds its place.
    pub(super) fn advance(&mut self, piece: &Piece) -> bool {
        // `changed` is the index of the last command in a piece or a span, and `previous` that of
        // the last command before the piece. So the next piece skips no command, and has a new one.
        let is_of_span = (self.span.start..self.span.last).contains(&piece.start);
        let is_next = is_of_span && piece.previous <= self.reached && piece.changed > self.reached;
        if self.is_whole() || !is_next {
            return false;
        }

        self.further -= usize::from(self.is_past_point);
        self.reached = piece.changed;
        self.damage = None;
        // The lineage has reached an index if the entry after this piece is above it. It has passed
        // a time only if the last command of the piece is later, because further ones may have the
        // same time.
        self.is_past_point |= self.is_after(piece.changed.saturating_add(1), piece.last_time);
        true
    }

    /// Fails if the base is *revoked*: its replica has since turned out to differ from the
    /// majority.
    pub(super) fn check_base(&self) -> Result<()> {
        if !self.base.is_revoked {
            return Ok(());
        }
        let group = self.group.title();
        let node = self.base.node;
        let time = Point::at(self.base.time);
        Err(Error::Invalid(format!(
            "the base of {group} at {time} may be wrong, because node {node} has differed since. \
             Choose a point after the next base, or use --force, or History::force"
        )))
    }

    /// Fails if the lineage lacks a piece, or if its point is a time that the group has had twice.
    pub(super) fn check_whole(&self) -> Result<()> {
        let group = self.group.title();
        let reached = self.reached;
        if !self.is_whole() {
            let lack = format!("the archive lacks the commands of {group} after index {reached}");
            return Err(Error::Invalid(self.damage.clone().unwrap_or(lack)));
        }

        // A *setback* is an index after which the agreed time has fallen, with the new time. If a
        // later one falls to the point or before it, the group has passed that time twice. The
        // index 0 below is ignored, because the point is a time.
        let mut later = self.span.setbacks.range(reached..);
        let is_before_point =
            |time: u64| matches!(self.point, Point::Time(_)) && !self.is_after(0, time);
        match later.find(|(_, time)| is_before_point(**time)) {
            Some((index, _)) => Err(Error::Invalid(format!(
                "{} is ambiguous, because the agreed time of {group} was set back after index {index}: give an index",
                self.point
            ))),
            None => Ok(()),
        }
    }

    /// A part of the base, from the spool if that has a copy, and otherwise from the destination.
    pub(super) async fn part(&self, reading: &Reading, number: usize) -> Result<Bytes> {
        match self.copies.read(self.copies.parts.get(number), self.base.parts[number]).await {
            Some(part) => Ok(part),
            None => reading.part(self.base, number).await,
        }
    }

    /// The entries after the base, piece by piece. The last ones may be after the point.
    pub(super) fn entries(&'a self, reading: &'a Reading) -> BoxStream<'a, Result<Vec<Entry>>> {
        let read = move |number: usize| async move {
            let (chapter, place) = self.places[number];
            let copy = self.copies.read(self.copies.pieces.get(number), place.piece.crc32).await;
            let mut entries = match copy.and_then(|bytes| Entries::decode(bytes).ok()) {
                Some(copy) => copy.entries,
                None => reading.entries(chapter, place).await?,
            };
            entries.retain(|entry| entry.mark.index > self.base.mark.index);
            Ok(entries)
        };
        stream::iter(0..self.places.len()).map(read).buffered(CONCURRENCY).boxed()
    }
}

/// Adds their pieces to the lineages of different groups, in one pass over the chapters. After
/// that, [`Lineage::check_whole`] tells whether a lineage has all of them.
pub(super) async fn link(reading: &Reading, lineages: &mut [Lineage<'_>]) -> Result<()> {
    for number in 0..=reading.current.ledger.chapters.len() {
        link_chapter(reading, lineages, number).await?;
    }
    Ok(())
}

/// One step of [`link`]. The open chapter follows those of the ledger. Returns the chapter's id.
pub(super) async fn link_chapter(
    reading: &Reading,
    lineages: &mut [Lineage<'_>],
    number: usize,
) -> Result<Id> {
    let Reading { objects, current, .. } = reading;
    let Some(chapter) = current.ledger.chapters.get(number) else {
        add_places(lineages, current.ledger.id, &current.contents);
        return Ok(current.ledger.id);
    };

    // No chapter before `base.chapter` has commands that follow the base.
    let needs_chapter =
        |lineage: &Lineage<'_>| !lineage.is_whole() && lineage.base.chapter <= chapter.id.number;
    if !lineages.iter().any(needs_chapter) {
        return Ok(chapter.id);
    }

    let read = objects.record(&chapter.next.contents()).await;
    match reading.checked(read, None, chapter.id.number) {
        Err(Error::Invalid(damage)) => {
            for lineage in lineages.iter_mut().filter(|lineage| needs_chapter(lineage)) {
                lineage.damage.get_or_insert_with(|| damage.clone());
            }
        }
        read => add_places(lineages, chapter.id, &read?.0),
    }
    Ok(chapter.id)
}

fn add_places(lineages: &mut [Lineage<'_>], chapter: Id, contents: &Contents) {
    let numbers: BTreeMap<u64, usize> =
        lineages.iter().map(|lineage| lineage.id).zip(0..).collect();
    for place @ Place { piece, .. } in &contents.places {
        let Some(lineage) = numbers.get(&piece.group).map(|number| &mut lineages[*number]) else {
            continue;
        };
        // A piece that lies wholly after the point shows that the lineage is complete, but is not
        // read.
        let is_needed = lineage.further > 0
            || !lineage.is_after(piece.start.index.saturating_add(1), piece.first_time);
        if lineage.advance(piece) && is_needed {
            lineage.places.push((chapter, *place));
            lineage.program_version = lineage.program_version.max(piece.program_version);
        }
    }
}

/// Whether the point is an undo, and a restore at or after its time has ended this span.
fn is_undone(span: &Span, point: Point) -> bool {
    // A span without a restore gives `None`, which is less than every `Some`.
    matches!(point, Point::Undo(time) if span.undo_time() >= Some(millis_of(time)))
}

/// Whether a restore has ended this span or a later one.
fn is_replaced(group: &Group, span: &Span) -> bool {
    let mut since = group.spans.iter().skip_while(|other| !std::ptr::eq(*other, span));
    since.any(|span| span.undo_time().is_some())
}

/// Chooses the span and the base for a point. `groups` have one name, which was deleted and created
/// again, and are in the order of their creation. The newest span that has the point wins. In it,
/// the newest fitting base is taken, but one in `damaged` only as a last resort.
fn find<'a>(
    reading: &Reading,
    damaged: &BTreeSet<Id>,
    groups: &[(u64, &'a Group)],
    point: Point,
) -> Result<Lineage<'a>> {
    let ledger = &reading.current.ledger;
    let is_foreign = reading.cluster != reading.member.cluster()?;
    let spans = || {
        groups.iter().flat_map(|&(id, group)| group.spans.iter().map(move |span| (id, group, span)))
    };

    let undone = spans().map(|(.., span)| span).find(|span| is_undone(span, point));
    // With `lost_undo`, the restore has happened in a gap, and the archive lacks the state that it
    // replaced. The undo then fails: neither the end of this span nor the state before a later
    // restore is that state.
    let undone = undone.filter(|span| span.lost_undo.is_none());

    let mut found = spans().rev().filter_map(|(id, group, span)| {
        let fits = |base: &&Base| match point {
            Point::Latest => {
                // Normally only the open span counts. A lost cluster may have taken no base after
                // its last gap, so an ended span of another cluster counts too, unless a restore
                // has replaced its state.
                let counts = span.until.is_none() || (is_foreign && !is_replaced(group, span));
                groups.last().is_some_and(|(newest, _)| *newest == id) && counts
            }
            Point::Time(time) => (base.time..=ledger.until(id, span)).contains(&millis_of(time)),
            Point::Undo(_) => undone.is_some_and(|undone| std::ptr::eq(undone, span)),
            Point::Index(index) => (base.mark.index..=span.last.index).contains(&index),
        };
        // `max_by_key` returns the last of equal items, which is the newest base.
        let base =
            span.usable_bases().filter(fits).max_by_key(|base| !damaged.contains(&base.id))?;
        Some(Lineage::new(id, group, span, base, point))
    });

    let title = groups.last().map(|(_, group)| group.title()).unwrap_or_default();
    match (found.next(), found.next(), point) {
        (Some(_), Some(_), Point::Index(_)) => Err(Error::Invalid(format!(
            "{title} has had the index {point} twice, because it was recovered or created again: give a time"
        ))),
        (Some(lineage), ..) => Ok(lineage),
        (None, ..) => {
            let ranges =
                spans().rev().filter_map(|(id, group, span)| ledger.range(id, group, span));
            let newest: Vec<String> = ranges.take(3).map(|range| range.to_string()).collect();
            let point = point.explained();
            if newest.is_empty() {
                let reason = format!("{title} has no base backup yet: see `raftctl status`");
                return Err(Error::Invalid(reason));
            }
            Err(Error::Invalid(format!(
                "{point} is outside the kept history of {title}, or in a gap. The newest ranges are {}. \
                 `raftctl history` lists all, and with --foreign those of an earlier cluster",
                newest.join("; ")
            )))
        }
    }
}

impl Reading {
    /// The groups that `History::group` selects, or else all, by name. A name has several groups,
    /// each with its id, if it was deleted and created again. Fails if no group is selected.
    pub(super) fn selected(&self) -> Result<BTreeMap<&str, Vec<(u64, &Group)>>> {
        let wanted = self.options.group.as_ref();
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for (id, group) in &self.current.ledger.groups {
            if wanted.is_none_or(|name| *name == group.name) {
                all.entry(&*group.name).or_default().push((*id, group));
            }
        }

        if all.is_empty() {
            let what = wanted.map_or("history".to_owned(), |name| format!("group {name:?}"));
            let advice = match (wanted, &self.options.source) {
                (Some(_), _) => {
                    "`raftctl history` lists each KIND/NAME, and with --foreign those of an \
                     earlier cluster"
                }
                (None, super::Source::Own) => {
                    "That is normal until the first base backup, and while there is no group. \
                     For the history of an earlier cluster, add --foreign"
                }
                (None, _) => "`raftctl verify URL` looks for missing objects",
            };
            let none = format!("the archive has no {what} of cluster {}. {advice}", self.cluster);
            return Err(Error::Invalid(self.current.damage.clone().unwrap_or(none)));
        }
        Ok(all)
    }

    /// The lineages of the selected groups that existed at a point, still without their pieces, and
    /// the names of those whose history lacks it.
    pub(super) fn lineages(&self, point: Point) -> Result<(Vec<Lineage<'_>>, BTreeSet<&str>)> {
        let Current { ledger, damage, .. } = &self.current;
        let selected = self.selected()?;
        // A point that is no time counts as later than every time.
        let time = if let Point::Time(time) = point { millis_of(time) } else { u64::MAX };

        if time != u64::MAX && time > self.member.clock().max(ledger.time) {
            return Err(Error::Invalid(format!(
                "{point} is in the future: it is {}",
                Point::at(self.member.clock())
            )));
        }

        let is_after_archive = time > ledger.time && !matches!(point, Point::Index(_));
        // The history ends early at a damaged object, and the point may lie beyond that end.
        // `u64::MAX` reports every chapter as damaged, so that the archiver orders new bases.
        if let Some(damage) = damage.as_ref().filter(|_| is_after_archive) {
            self.report_damage(Damage {
                bases: Vec::new(),
                chapter: u64::MAX,
                reason: damage.clone(),
            })?;
            return Err(Error::Invalid(format!(
                "{damage}. Put it back, or give a time up to {}",
                Point::at(ledger.newest())
            )));
        }

        let mut spans = ledger.groups.values().flat_map(|group| &group.spans);
        if let Point::Undo(time) = point
            && !spans.any(|span| span.undo_time() == Some(millis_of(time)))
        {
            return Err(Error::Invalid(format!(
                "{point} names no restore in the kept history of cluster {}: see `raftctl history`",
                self.cluster
            )));
        }

        // A single Raft is the group with the empty name.
        let is_one_group = self.options.group.is_some() || selected.contains_key("");
        if !is_one_group && matches!(point, Point::Index(_)) {
            return Err(needs_group());
        }

        let mut lineages = Vec::new();
        let mut left_out = BTreeSet::new();
        for (name, groups) in selected {
            let existed = |g: &Group| match point {
                Point::Undo(_) => g.spans.iter().any(|span| is_undone(span, point)),
                _ => g.created <= time && g.deleted.is_none_or(|deleted| time <= deleted),
            };
            if is_one_group || groups.iter().any(|(_, group)| existed(group)) {
                match find(self, &lock(&self.damaged), &groups, point) {
                    Err(_) if !is_one_group => _ = left_out.insert(name),
                    lineage => lineages.push(lineage?),
                }
            }
        }

        if lineages.is_empty() {
            return Err(Error::Invalid(format!(
                "{point} is outside the kept history of every group: see `raftctl history`, and \
                 for an earlier cluster add --foreign"
            )));
        }
        Ok((lineages, left_out))
    }

    /// As [`Reading::lineages`], for a call about one group.
    pub(super) fn lineage(&self, point: Point) -> Result<Lineage<'_>> {
        let lineage = self.lineages(point)?.0.pop();
        // A single Raft has the id 0, and needs no name.
        lineage
            .filter(|lineage| lineage.id == 0 || self.options.group.is_some())
            .ok_or_else(needs_group)
    }
}

fn needs_group() -> Error {
    Error::Invalid("name a group, with --group KIND/NAME or History::group".to_owned())
}
