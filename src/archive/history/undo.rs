//! Finds the point that undoes a restore, from the ledger alone.
//!
//! A restore ends the current *span* of a group, a part of its history without a gap. The end of
//! that span is the replaced state. The ledger gives each restore an *undo time*, which is higher
//! than all earlier ones:
//! - `Span::undo` has it if the archive has the replaced state.
//! - `Span::lost_undo` has it if the restore has happened in a gap, so that this state is lost.
//! - `Span::undo_time` returns whichever is set, and `Ledger::undo` is the highest so far.
//!
//! `Point::Undo(t)` stands, in each group, for the state that the first restore from `t` on has
//! replaced. `restore.rs` and `unfinished.rs` call this module.

use std::collections::BTreeMap;

use super::lineage::Lineage;
use super::reports::RestoredState;
use crate::archive::format::{Group, Ledger, Span};
use crate::archive::journal::Unfinished;
use crate::archive::point::{Point, time_at};

/// Compares the ledgers from `before` and `after` a restore. Gives each state the last index before
/// its replacement, and returns the point that undoes the whole restore. That point covers all
/// `lineages`, and not only `states`, because a group whose outcome is unknown may have been
/// restored too.
pub(super) fn find(
    before: &Ledger,
    after: &Ledger,
    lineages: &[Lineage<'_>],
    states: &mut [RestoredState],
) -> Option<Point> {
    let mut replaced = BTreeMap::new();
    for (id, group) in &after.groups {
        // `known` is the group's last archived entry before this restore. A restore that `before`
        // has recorded has begun a new span, so the span that it has ended lies below `known`. If
        // several restores were archived since, the newest is taken for this one.
        let known = before.groups.get(id).map(Group::last).unwrap_or_default();
        let span =
            group.spans.iter().rfind(|span| span.undo_time().is_some() && span.last >= known);
        // The state at the end of a span can be rebuilt only from a base, a snapshot in that span.
        if let Some(span) = span.filter(|span| span.usable_bases().next().is_some()) {
            replaced.insert(group.label(), span);
        }
    }

    for state in states {
        let span = replaced.get(&state.group).filter(|span| span.undo.is_some());
        state.undo = span.map(|span| span.last.index);
    }
    first_point(lineages.iter().filter_map(|lineage| replaced.get(&lineage.group.label()).copied()))
}

/// The first span of a group that a restore with an undo time above `after` has ended.
pub(super) fn first_after(group: &Group, after: u64) -> Option<&Span> {
    group.spans.iter().find(|span| span.undo_time().is_some_and(|time| time > after))
}

/// The point that undoes all restores with an undo time above `after`. It ignores the groups in
/// `kept`, which must be sorted.
pub(super) fn point_after(ledger: &Ledger, after: u64, kept: &[String]) -> Option<Point> {
    let groups = ledger.groups.values().filter(|group| kept.binary_search(&group.name).is_err());
    first_point(groups.filter_map(|group| first_after(group, after)))
}

/// The point that undoes the restores at the ends of these spans: their earliest undo time. None if
/// all restores were in gaps, so that nothing can be undone.
///
/// The minimum includes the restores in gaps. Suppose that group A was restored in a gap at the
/// undo time 10, and group B normally at 11. `Undo(11)` would not cover the restore of A at all.
/// `Undo(10)` covers it, so the undo reports A as left out.
fn first_point<'a>(mut spans: impl Iterator<Item = &'a Span> + Clone) -> Option<Point> {
    let first = spans.clone().filter_map(Span::undo_time).min()?;
    spans.any(|span| span.undo.is_some()).then(|| Point::Undo(time_at(first)))
}

/// The groups that the unfinished restore in `record` has replaced, and whose former states the
/// archive lacks. `after` is the highest undo time from before that restore. A group is lost if its
/// restore lies in a gap, or if the record calls it done and the archive shows no restore.
pub(super) fn lost(ledger: &Ledger, record: &Unfinished, after: u64) -> Vec<String> {
    let is_lost = |group: &&Group| match first_after(group, after) {
        Some(span) => span.lost_undo.is_some(),
        None => record.done.binary_search(&group.name).is_ok(),
    };
    // Groups with an id above `last_group` did not exist when the restore began. The groups in
    // `kept` have been restored alone since, and an undo leaves them as they are.
    let older = ledger.groups.range(..=record.last_group).map(|(_, group)| group);
    let wanted =
        older.filter(|group| group.deleted.is_none() && !record.kept.contains(&group.name));
    wanted.filter(is_lost).map(|group| group.name.clone()).collect()
}

#[test]
fn r60_a_restore_in_a_gap_is_named_without_a_report_and_after_a_later_restore() {
    use crate::archive::format::{Mark, Piece, Segment};
    let piece = |group, start, last| {
        let [start, last] = [start, last].map(|index| Mark { term: 1, index });
        Piece { group, start, last, ..Piece::default() }
    };
    let created = [(1, "in the gap".to_owned()), (2, "before it".to_owned())].into();
    let pieces = vec![
        piece(1, 0, 5),
        Piece { restored_at: 6, ..piece(1, 6, 7) },
        Piece { replaced_at: 10, ..piece(1, 7, 8) },
        piece(2, 0, 5),
        Piece { restored_at: 5, ..piece(2, 6, 7) },
    ];
    let mut ledger = Ledger::default();
    ledger.add(&Segment { created, pieces, time: 10, ..Segment::default() });
    let record = Unfinished { last_group: 2, ..Unfinished::default() };
    assert_eq!(lost(&ledger, &record, 0), ["in the gap"]);
    assert_eq!(point_after(&ledger, 0, &[]), None);
    ledger.add_piece(&Piece { replaced_at: 20, ..piece(2, 7, 8) }, 20);
    assert_eq!(point_after(&ledger, 0, &[]), Some(Point::Undo(time_at(10))));
}
