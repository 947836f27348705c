//! What the archive of a cluster holds: the spans and bases of each group. It does no IO.
//!
//! The archiver updates its ledger while it builds a segment, and a reader repeats that with
//! `Ledger::add`. `proto/archive.proto` describes the fields. Times are milliseconds since 1970.
//! - A *mark* is a term and an index. Marks are ordered by term first.
//! - A *piece* is a run of entries of one group. Its `start` has the index before its first entry,
//!   and `changed` is the index of its last command, or 0 if it has none.
//! - A *span* is a part of a group's history without a gap or a restore. `until` is None while the
//!   span is open.
//! - A *base* is a backup. It is *usable* once its span has the entries up to its mark, and *sound*
//!   unless it is damaged, or revoked because its replica has differed. `Base::chapter` is the
//!   first chapter with commands after it, or 0 if there are none yet.
//! - A group *lags* if it is archived only up to an earlier time than the ledger.
//! - The *cutoff* is the time before which history has expired.
//!
//! Suppose a span has a base at time 10, and ends at 20. The next span gets its first base at 40.
//! Then the times 10 to 20 and those from 40 on can be restored, and 21 to 39 are a *gap*.
//!
//! Invariants (R55):
//! - The archiver and every reader get the same ledger from the same segments.
//! - A span has every entry from its start to its last one. A gap or a restore begins a new span.
//! - A group that exists keeps its newest usable base, however old.
//! - Each kept time at which a group may have existed is in a span with a base, or in a gap (R59).

use std::ops::RangeInclusive;

use super::format::{Base, Chapter, Group, Id, Ledger, Mark, Piece, Segment, Span};

/// In a replay, the request for a piece costs as much as this many bytes.
const PIECE_COST: u64 = 16 << 10;
/// A base is due when a replay costs more than its base, and than this.
const MIN_COST: u64 = 64 << 20;
/// A costly replay makes a base due no sooner than this after the first change, in milliseconds.
const MIN_BASE_AGE: u64 = 60_000;
/// A restore ends its span at most this many milliseconds in the future. A span that ended later
/// would hide the times of the following spans, and would not expire.
const MAX_SKEW: u64 = 60_000;
/// A group that is older than the archive has 0 in `Group::created`, and the times before its first
/// base are no gap. Once that base is older than the cutoff, `created` becomes this value, so that
/// all kept times count for its gaps.
const BEFORE_KEPT_TIMES: u64 = 1;

impl Ledger {
    /// Applies a segment that was read. The archiver takes the same steps while it builds a segment.
    pub(super) fn add(&mut self, segment: &Segment) {
        self.create(segment);
        self.delete(segment);
        for piece in &segment.pieces {
            self.add_piece(piece, segment.time);
        }
        for base in &segment.bases {
            self.add_base(base.clone());
        }
        self.revoke(&segment.revoked);
        self.finish(segment);
    }

    /// Adds the groups that a segment creates.
    pub(super) fn create(&mut self, segment: &Segment) {
        for (id, name) in &segment.created {
            let created = *segment.created_at.get(id).unwrap_or(&segment.previous);
            self.groups.insert(*id, Group { name: name.clone(), created, ..Group::default() });
        }
    }

    /// Marks the groups that a segment deletes.
    pub(super) fn delete(&mut self, segment: &Segment) {
        for (id, alive) in &segment.deleted {
            let Some(group) = self.groups.get_mut(id) else { continue };
            group.deleted = Some(*segment.deleted_at.get(id).unwrap_or(&segment.time));
            group.alive_until = Some(*alive);
        }
    }

    /// The last step of a segment: takes its time, and its list of lagging groups.
    pub(super) fn finish(&mut self, segment: &Segment) {
        self.note_restoring(segment);
        self.applied = segment.applied;
        self.time = segment.time;
        self.lagging = segment.lagging.clone();
    }

    /// Withdraws bases whose replicas have turned out to differ. The first base of a span is only
    /// marked, because its times have no other base.
    pub(super) fn revoke(&mut self, bases: &[Id]) {
        for id in bases {
            let Some(group) = self.groups.get_mut(&id.number) else { continue };
            for Span { bases, .. } in &mut group.spans {
                match bases.first_mut().filter(|first| first.id == *id) {
                    Some(first) => first.is_revoked = true,
                    None => bases.retain(|base| base.id != *id),
                }
            }
            // A change at time 0 is so old that the next base is due at once.
            group.changed_since = Some(0);
        }
    }

    /// Extends the last span of the piece's group. A gap before the piece, or a restore at its end,
    /// begins a new span.
    pub(super) fn add_piece(&mut self, piece: &Piece, now: u64) {
        let Some(group) = self.groups.get_mut(&piece.group) else { return };
        if !group.is_continued_by(piece) {
            // A restore within the gap has replaced a state that the archive lacks.
            if let Some(span) = group.spans.last_mut()
                && span.last.index < piece.restored_at
                && piece.restored_at <= piece.start.index
            {
                self.undo = now.max(self.undo.saturating_add(1));
                span.lost_undo = Some(self.undo);
            }
            group.begin_span(piece.start, piece.gap_from);
        }

        group.program_version = group.program_version.max(piece.program_version);
        let Some(span) = group.spans.last_mut() else { return };
        // The piece has commands. If its first one is older than the last one of the span, the
        // agreed time was set back, and some times occur twice.
        if piece.changed > 0 {
            if piece.first_time < span.last_time {
                span.setbacks.insert(piece.start.index, piece.first_time);
            }
            span.changed = piece.changed;
            span.last_time = piece.last_time;
            // This piece has the first commands after these bases, so their replays begin in the
            // open chapter.
            let is_first = |base: &&mut Base| base.chapter == 0 && base.mark.index < piece.changed;
            for base in span.bases.iter_mut().filter(is_first) {
                base.chapter = self.id.number;
            }
            group.cost = group.cost.saturating_add(piece.size).saturating_add(PIECE_COST);
            group.changed_since.get_or_insert(now);
        }
        span.last = piece.last;

        // The last entry of the piece has restored a backup. The old span ends just before that
        // entry, with the state that an undo brings back. Each undo time is above the one before,
        // whatever the clocks do.
        if piece.replaced_at > 0 {
            self.undo = now.max(self.undo.saturating_add(1));
            span.last.index = piece.last.index.saturating_sub(1);
            span.undo = Some(self.undo);
            let until = piece.replaced_at.max(span.last_time);
            let is_too_far_ahead = until.saturating_sub(now) > MAX_SKEW;
            group.begin_span(piece.last, if is_too_far_ahead { now } else { until });
        }
    }

    pub(super) fn add_base(&mut self, base: Base) {
        self.groups.entry(base.id.number).and_modify(|group| group.add_base(base));
    }

    /// Up to which time the last span of a group is complete.
    pub(super) fn complete(&self, id: u64) -> u64 {
        let span = self.groups.get(&id).and_then(|group| group.spans.last());
        // A group that does not lag is complete up to the time of the ledger. One that lags is
        // complete up to its recorded time, or up to just before its last archived command. The 1
        // is subtracted because further entries may have the same time as that command.
        let by_entries = span.map_or(0, |span| span.last_time.saturating_sub(1)).min(self.time);
        self.lagging.get(&id).map_or(self.time, |time| by_entries.max(*time))
    }

    /// The last restorable time of a span of this group. An open span reaches as far as it is
    /// complete. If the group is deleted, it ends when the group was last known to exist, or at its
    /// last command if that is later.
    pub(super) fn until(&self, id: u64, span: &Span) -> u64 {
        let alive = self.groups.get(&id).and_then(|group| group.alive_until);
        span.until
            .unwrap_or_else(|| self.complete(id).min(alive.unwrap_or(u64::MAX).max(span.last_time)))
    }

    /// The kept times at which a group may have existed, and that no span restores. Times that may
    /// still be archived are no gap.
    pub(super) fn gaps(&self, id: u64, group: &Group) -> Vec<RangeInclusive<u64>> {
        // The search begins at the creation of the group. It begins at the first base instead if
        // the ledger has no cutoff yet, or if the group is older than the archive (`created` is 0).
        let created = self.cutoff.and(Some(group.created)).filter(|created| *created > 0);
        self.uncovered(id, group, created, self.cutoff.unwrap_or(0))
    }

    /// The times that no span of the group restores, from `next` on, or from its first base if
    /// `next` is None. Times before `cutoff` are left out.
    fn uncovered(
        &self,
        id: u64,
        group: &Group,
        mut next: Option<u64>,
        cutoff: u64,
    ) -> Vec<RangeInclusive<u64>> {
        // Each span covers the times from its first base on. A pair has the first covered time, and
        // the first time after the span.
        let covered = group.spans.iter().filter_map(|span| {
            let from = span.usable_bases().map(|base| base.time).min()?;
            Some((from, self.until(id, span).saturating_add(1).max(from)))
        });
        let mut covered = Vec::from_iter(covered);
        // A last pair covers all times after the deletion, or after the present if the group waits
        // for a base. So the loop also finds the gap before those times.
        let end = group.deleted.or((!group.has_base()).then_some(self.time));
        covered.extend(end.map(|end| (end.saturating_add(1), u64::MAX)));
        covered.sort_unstable();

        let mut gaps = Vec::new();
        for (from, after) in covered {
            let first = next.unwrap_or(from).max(cutoff);
            if first < from {
                gaps.push(first..=from - 1);
            }
            next = Some(first.max(after));
        }
        gaps
    }

    /// Whether even the newest time that can be restored in all groups has expired.
    pub(super) fn is_outdated(&self, cutoff: u64) -> bool {
        // 0 means that nothing is archived yet.
        (1..cutoff).contains(&self.newest())
    }

    /// The newest time that can be restored in all groups that existed then. Times at which a
    /// restore of many groups was unfinished do not count, because another cluster would refuse
    /// them. None if there is no such time.
    pub(super) fn newest_restorable(&self) -> Option<u64> {
        let mut gaps = Vec::new();
        for (id, group) in &self.groups {
            gaps.extend(self.uncovered(*id, group, Some(group.created), 0));
        }
        for times in &self.mixed {
            gaps.push(
                times.after.saturating_add(1)..=times.before.unwrap_or(u64::MAX).saturating_sub(1),
            );
        }
        gaps.sort_unstable_by_key(|gap| *gap.start());

        // Go back from the newest archived time to just before each gap that contains it.
        let mut time = self.newest();
        for gap in gaps.iter().rev() {
            if gap.contains(&time) {
                time = gap.start().checked_sub(1)?;
            }
        }

        // A time before the creation of the first group restores nothing.
        let first = self.groups.values().map(|group| group.created).min();
        first.is_none_or(|first| first <= time).then_some(time)
    }

    /// The time up to which all groups are archived. It may lie in a gap.
    pub(super) fn newest(&self) -> u64 {
        self.lagging.values().copied().fold(self.time, u64::min)
    }

    /// Whether the newest time may lie in a gap that the next base of a group ends. That happens if a
    /// round accepts a base that was taken after it began, and lasts while any group lags since a
    /// time in the gap. Bases after `limit` do not count.
    ///
    /// Another group's lag into the gap of a new group does not count either. In a cluster that
    /// creates groups all the time, the newest time would never advance.
    pub(super) fn ends_before_base(&self, limit: u64) -> bool {
        let newest = self.newest();
        let has_newest = |gap: &RangeInclusive<u64>| gap.contains(&newest) && *gap.end() < limit;
        self.groups.iter().filter(|(_, group)| group.deleted.is_none()).any(|(id, group)| {
            let span = group.spans.last();
            let first = span.and_then(|span| span.usable_bases().map(|base| base.time).min());
            // The open span is not yet complete up to its own first base.
            if first.is_some_and(|first| self.complete(*id) < first && first <= limit) {
                return true;
            }
            // Otherwise look at the gaps after the first span, which leaves out that of a new
            // group.
            let Some(end) = group.spans.first().and_then(|span| span.until) else { return false };
            self.uncovered(*id, group, Some(end.saturating_add(1)), 0).iter().any(has_newest)
        })
    }

    /// The first time at which every group has a base and all its archived commands, and the group
    /// that determines it.
    pub(super) fn latest(&self) -> Option<(u64, &Group)> {
        let time_of = |span: &Span| {
            let first_base = span.usable_bases().filter(|b| b.is_sound()).map(|b| b.time).min();
            span.last_time.max(first_base.unwrap_or(0))
        };
        let live = self.groups.values().filter(|group| group.deleted.is_none());
        live.filter_map(|group| Some((time_of(group.spans.last()?), group)))
            .max_by_key(|(time, _)| *time)
    }

    pub(super) fn bases(&self) -> impl Iterator<Item = &Base> {
        self.groups.values().flat_map(|group| &group.spans).flat_map(|span| &span.bases)
    }

    /// Forgets what no time from `cutoff` on needs.
    pub(super) fn expire(&mut self, cutoff: u64) {
        // The cutoff does not fall, unless the old one is ahead of the ledger's time.
        self.cutoff = Some(cutoff.max(self.cutoff.unwrap_or(0).min(self.time)));
        self.groups.retain(|_, group| group.deleted.is_none_or(|time| time >= cutoff));
        self.mixed.retain(|times| times.before.is_none_or(|time| time >= cutoff));
        self.lagging.retain(|id, _| self.groups.contains_key(id));

        for Group { spans, created, .. } in self.groups.values_mut() {
            if spans.iter().flat_map(Span::usable_bases).any(|base| base.time <= cutoff) {
                // Its history has begun, so each kept time outside its spans is in a gap.
                *created = (*created).max(BEFORE_KEPT_TIMES);
            }

            // The newest span with a base stays, however old it is.
            let newest = spans.iter().rposition(|span| span.usable_bases().next().is_some());
            let mut numbers = 0..;
            spans.retain(|span| numbers.next() == newest || span.until.is_none_or(|t| t >= cutoff));
            // A span needs only its last good base at or before the cutoff, and the later ones.
            for span in spans {
                let is_enough =
                    |base: &Base| base.is_sound() && base.time <= cutoff && span.reaches(base.mark);
                let first = span.bases.iter().rposition(is_enough).unwrap_or(0);
                span.bases.drain(..first);
            }
        }

        let needed = self.bases().map(|base| base.chapter).filter(|number| *number > 0).min();
        // A chapter stays if a kept base needs it. A recent one stays too, because a base that is
        // being taken may need it.
        let is_recent = |c: &Chapter| c.until.unwrap_or(c.next.time) >= cutoff;
        self.chapters.retain(|c| is_recent(c) || needed.is_some_and(|n| c.id.number >= n));
    }
}

impl Group {
    /// Its name, if it is one of many.
    pub(super) fn label(&self) -> Option<String> {
        Some(self.name.clone()).filter(|name| !name.is_empty())
    }

    /// Names it in a sentence.
    pub(super) fn title(&self) -> String {
        self.label().map_or("the state".to_owned(), |name| format!("the group {name:?}"))
    }

    /// Its last archived entry.
    pub(super) fn last(&self) -> Mark {
        self.spans.last().map(|span| span.last).unwrap_or_default()
    }

    pub(super) fn is_continued_by(&self, piece: &Piece) -> bool {
        self.spans.last().is_some_and(|span| span.last.index == piece.start.index)
    }

    /// Adds a base to the newest span that it fits.
    fn add_base(&mut self, mut base: Base) {
        let mark = base.mark;
        let time = base.time;

        // An open span also takes a base that is ahead of its entries. Marks compare by term first,
        // and a recovery reuses indices, so the index is checked as well.
        let fits = |span: &&mut Span| {
            let is_after_start = mark >= span.start && mark.index >= span.start.index;
            is_after_start && (span.until.is_none() || span.reaches(mark))
        };
        let Some(span) = self.spans.iter_mut().rfind(fits) else {
            // The base lies in a gap, and gets a span of its own. If the members drop entries all
            // the time, such bases are the only backups. The span ends before the time of its base,
            // so it can be restored only by index: writes may have followed the base before that
            // time.
            let until = Some(time.saturating_sub(1));
            let bases = vec![Base { chapter: 0, ..base }];
            let before =
                self.spans.partition_point(|span| span.until.is_some() && span.start < mark);
            let span = Span { start: mark, last: mark, until, bases, ..Span::default() };
            self.spans.insert(before, span);
            return;
        };

        let has_changed = span.changed > mark.index;
        if !has_changed {
            // No archived command follows the base yet. The base must not be dated before its last
            // command, whose time a node does not know after a restart.
            base.chapter = 0;
            base.time = time.max(span.last_time);
        }
        self.cost = 0;
        self.changed_since = has_changed.then_some(base.id.time);
        span.bases.push(base);
    }

    /// Ends the last span at the time `until`, and begins another one at `start`. Bases that are
    /// ahead of the ended span are placed again.
    pub(super) fn begin_span(&mut self, start: Mark, until: u64) {
        let mut ahead = Vec::new();
        if let Some(span) = self.spans.last_mut() {
            span.until = Some(until);
            (span.bases, ahead) = std::mem::take(&mut span.bases)
                .into_iter()
                .partition(|base| span.reaches(base.mark));
        }
        self.spans.push(Span { start, last: start, ..Span::default() });
        for base in ahead {
            self.add_base(base);
        }
    }

    /// The newest base of its last span.
    pub(super) fn base(&self) -> Option<&Base> {
        self.spans.last()?.bases.last()
    }

    /// The newest usable base of its last span, if that is sound.
    pub(super) fn sound_base(&self) -> Option<&Base> {
        self.spans.last()?.usable_bases().next_back().filter(|base| base.is_sound())
    }

    pub(super) fn has_base(&self) -> bool {
        self.sound_base().is_some()
    }

    /// Whether a new base is due, if the history is kept for `keep` milliseconds. That is so if the
    /// last span has no sound newest base. Otherwise the group must have changed since that base,
    /// and one of these must hold:
    /// - The first change is a minute old, and the replay is costly or the base has a future time.
    /// - The first change is older than a quarter of the kept time.
    /// - A newer version of the program has written to the group.
    /// - The agreed time was set back after the base.
    pub(super) fn needs_base(&self, now: u64, keep: u64) -> bool {
        let Some(span) = self.spans.last() else { return false };
        let Some(base) = span.bases.last().filter(|base| base.is_sound()) else { return true };
        let Some(age) = self.changed_since.map(|since| now.abs_diff(since)) else { return false };

        // The base has a future time, although no command has.
        let is_ahead = base.time > now && span.last_time <= now;
        let is_costly = self.cost >= base.size.max(MIN_COST);
        ((is_ahead || is_costly) && age >= MIN_BASE_AGE)
            || age >= keep / 4
            || base.program_version < self.program_version
            || span.setbacks.keys().any(|index| *index >= base.mark.index)
    }
}

impl Base {
    pub(super) fn is_sound(&self) -> bool {
        !self.is_revoked && !self.is_damaged
    }
}

impl Span {
    /// The time in the undo point of a restore at its end, or in the gap after it.
    pub(super) fn undo_time(&self) -> Option<u64> {
        self.undo.or(self.lost_undo)
    }

    /// Whether the span has the entries up to this mark.
    fn reaches(&self, mark: Mark) -> bool {
        mark.index <= self.last.index && mark.term <= self.last.term
    }

    /// The bases up to which the entries are archived, oldest first.
    pub(super) fn usable_bases(&self) -> impl DoubleEndedIterator<Item = &Base> {
        self.bases.iter().filter(|base| self.reaches(base.mark))
    }
}

#[test]
fn r55_a_revoked_base_is_replaced_and_a_future_time_outlasts_no_restore() {
    let (mut ledger, future) = (Ledger::default(), 1000 * MAX_SKEW);
    let [start, last, restore] = [1, 2, 3].map(|index| Mark { term: 1, index });
    let pieces = vec![Piece { start, last, changed: 2, last_time: future, ..Piece::default() }];
    let base = Base { mark: start, ..Base::default() };
    let (created, revoked, bases) = ([(0, String::new())].into(), vec![base.id], vec![base]);
    ledger.add(&Segment { created, pieces, bases, revoked, ..Segment::default() });
    assert!(ledger.groups[&0].needs_base(1, u64::MAX) && ledger.bases().any(|b| b.is_revoked));
    assert_eq!(ledger.latest().map(|(time, _)| time), Some(future));
    ledger.add_piece(&Piece { start: last, last: restore, replaced_at: 5, ..Piece::default() }, 6);
    assert_eq!(ledger.groups[&0].spans[0].until, Some(6));
    let (start, last) = (restore, Mark { index: 4, ..restore });
    ledger.add_piece(&Piece { start, last, replaced_at: 2, ..Piece::default() }, 3);
    assert!(ledger.groups[&0].spans.iter().filter_map(|span| span.undo).eq([6, 7]));
}

#[test]
fn r59_a_gap_stays_listed_after_the_span_before_it_has_expired() {
    let span = |time: u64, until: Option<u64>| {
        let bases = vec![Base { time, ..Base::default() }];
        Span { bases, until, ..Span::default() }
    };
    let group = Group { spans: vec![span(10, Some(20)), span(40, None)], ..Group::default() };
    let mut ledger = Ledger { time: 50, groups: [(0, group)].into(), ..Ledger::default() };
    for (cutoff, gap) in [(5, 21..=39), (30, 30..=39)] {
        ledger.expire(cutoff);
        assert_eq!(ledger.gaps(0, &ledger.groups[&0]), [gap]);
    }
}

#[test]
fn r59_a_round_may_end_before_a_base_that_it_accepts() {
    let bases = vec![Base { time: 11, ..Base::default() }];
    let group = Group { spans: vec![Span { bases, ..Span::default() }], ..Group::default() };
    let mut ledger = Ledger { time: 10, groups: [(0, group)].into(), ..Ledger::default() };
    assert!(ledger.ends_before_base(11));
    assert!(!ledger.ends_before_base(10));
    assert_eq!(ledger.newest_restorable(), None);
    ledger.time = 11;
    assert!(!ledger.ends_before_base(11));
}

#[test]
fn r59_the_time_of_a_lagging_group_may_lie_in_a_gap() {
    let before = Span { bases: vec![Base::default()], until: Some(5), ..Span::default() };
    let bases = vec![Base { time: 11, ..Base::default() }];
    let after = Span { bases, last_time: 20, ..Span::default() };
    let group = Group { spans: vec![before, after], ..Group::default() };
    let mut ledger = Ledger { time: 30, groups: [(0, group)].into(), ..Ledger::default() };
    for (time, is_in_gap) in [(5, false), (10, true), (11, false)] {
        ledger.lagging.insert(0, time);
        assert_eq!(ledger.ends_before_base(30), is_in_gap, "{time}");
        assert_eq!(ledger.newest_restorable(), Some(if is_in_gap { 5 } else { time }));
    }
}

#[test]
fn r59_the_time_of_a_lagging_group_may_lie_in_an_earlier_gap() {
    let span = |base: Option<u64>, until: Option<u64>| {
        let bases = Vec::from_iter(base.map(|time| Base { time, ..Base::default() }));
        Span { bases, until, ..Span::default() }
    };
    // A restore has ended the second span before its first base.
    let spans = vec![span(Some(0), Some(5)), span(None, Some(15)), span(Some(20), None)];
    let groups = [(0, Group { spans, ..Group::default() })].into();
    let mut ledger = Ledger { time: 30, groups, ..Ledger::default() };
    for (time, is_in_gap) in [(5, false), (6, true), (15, true), (19, true), (20, false)] {
        ledger.lagging.insert(1, time);
        assert_eq!(ledger.ends_before_base(30), is_in_gap, "{time}");
    }
}
