//! Lists the times that can be restored, and the archived commands around a point.
//! `History::ranges` and `History::commands` call this. An operator uses both to choose the point
//! of a restore.
//!
//! A *span* is a part of a group's history without a gap or a restore. It becomes one `Range`,
//! which begins at its first *base* (backup). Its commands are stored in *pieces*, which are runs
//! of entries. A *lineage* (`lineage.rs`) finds the *places* of the pieces that follow a base.

use std::collections::VecDeque;

use futures::TryStreamExt;

use super::Reading;
use super::lineage::{self, Lineage};
use super::reports::{ArchivedCommand, Range, RangeEnd};
use crate::archive::format::{Entry, Group, Ledger, Place, Span};
use crate::archive::point::{Point, time_at};
use crate::consensus::node::envelope;
use crate::consensus::replica::skip::ALL;
use crate::error::{Error, Result};
use crate::store::skipping::command_at;
use crate::types::preview::Preview;

/// The most commands on each side of a point. More are refused.
const MAX_COMMANDS: usize = 10_000;
/// The text of a command is cut at about this many bytes.
const PREVIEW_BYTES: usize = 256;

impl Ledger {
    /// The times and indices of a span that can be restored. None if the span has no usable base.
    pub(super) fn range(&self, id: u64, group: &Group, span: &Span) -> Option<Range> {
        // `until` is set once the span has ended, and `undo` if a restore has ended it.
        let end = match span.until {
            Some(_) if span.undo.is_some() => RangeEnd::Restore,
            Some(_) => RangeEnd::Gap,
            None if group.deleted.is_some() => RangeEnd::Deletion,
            None => RangeEnd::Open,
        };
        let first_index = span.usable_bases().next()?.mark.index;
        let last_index = span.last.index;
        let from = span.usable_bases().map(|base| base.time).min()?;
        let from = time_at(from);
        let to = time_at(self.until(id, span));
        let is_suspect = span.bases.iter().any(|base| !base.is_sound());
        let undo = span.undo.map(time_at).map(Point::Undo);
        Some(Range {
            group: group.label(),
            from,
            to,
            first_index,
            last_index,
            end,
            is_suspect,
            undo,
        })
    }
}

impl Reading {
    pub(super) fn ranges(&self) -> Result<Vec<Range>> {
        let ledger = &self.current.ledger;
        let groups = self.selected()?.into_values().flatten();
        Ok(groups
            .flat_map(|(id, g)| g.spans.iter().filter_map(move |s| ledger.range(id, g, s)))
            .collect())
    }

    /// Returns up to `count` commands before the point and up to `count` after it, oldest first.
    /// All come from one span.
    ///
    /// Suppose `count` is 10, the point is index 505, and the span has bases at 100, 400 and 500.
    /// 1. A restore would begin at the base at 500. But a lineage has only the pieces after its
    ///    base, and five entries may not hold ten commands. So the listing uses the base at 400.
    /// 2. It finds the places of the pieces from there to the point, and of up to ten further
    ///    pieces.
    /// 3. It reads forwards from the point, and then backwards, until each side has ten commands.
    pub(super) async fn commands(
        &self,
        point: Point,
        count: usize,
    ) -> Result<Vec<ArchivedCommand>> {
        if count > MAX_COMMANDS {
            return Err(Error::Invalid(format!("ask for at most {MAX_COMMANDS} commands")));
        }

        // A time may lie before the whole history, as "5m ago" does in a new cluster. No span has
        // such a time, so the span is looked up by `nearest`, the first restorable time. The
        // commands are still compared with `point`, and so all count as after it. A range whose
        // `from` is after its `to` has no restorable time.
        let first = self.ranges()?.iter().filter(|r| r.from <= r.to).map(|r| r.from).min();
        let nearest = match (point, first) {
            (Point::Time(time), Some(first)) => Point::Time(time.max(first)),
            _ => point,
        };

        let Lineage { id, group, span, base, .. } = self.lineage(nearest)?;
        // `base` is the newest base before the point, and the commands to list may be older than
        // it. So begin at the newest base that is at least `2 * count` entries before `base`, or
        // else at the first base of the span. The distance is an estimate, because an entry can
        // hold many commands or none.
        let is_early = |index: u64| index.saturating_add(2 * count as u64) <= base.mark.index;
        let early =
            span.usable_bases().rfind(|b| is_early(b.mark.index)).or(span.usable_bases().next());

        // Each listed piece has at least one command, so `count` pieces beyond the point are
        // enough. `link` finds their places, and reads no commands yet.
        let mut lineages = [Lineage::new(id, group, span, early.unwrap_or(base), point)];
        lineages[0].further = count;
        lineage::link(self, &mut lineages).await?;
        let [mut lineage] = lineages;
        lineage.check_whole()?;

        // Set the pieces aside that lie wholly before the point. `changed` and `last_time` are the
        // index and the time of a piece's last command.
        let is_before = |(_, p): &(_, Place)| !lineage.is_after(p.piece.changed, p.piece.last_time);
        let split = lineage.places.partition_point(is_before);
        let earlier: Vec<_> = lineage.places.drain(..split).collect();

        // Read the remaining pieces until `count` commands follow the point. The first piece may
        // also have commands before it. `after` counts those in `all` that follow it.
        let mut all = VecDeque::new();
        let mut pieces = lineage.entries(self);
        let mut after = 0;
        while after < count
            && let Some(entries) = pieces.try_next().await?
        {
            all.extend(entries.iter().flat_map(|entry| commands_of(&lineage, entry)));
            after = all.len() - all.partition_point(|command| !command.is_after);
        }

        // Then read the earlier pieces, newest first, until `count` commands precede the point. A
        // piece has from one command to many thousands, so their number is not known in advance.
        for (chapter, place) in earlier.into_iter().rev() {
            if all.len() - after >= count {
                break;
            }
            for entry in self.entries(chapter, place).await?.iter().rev() {
                for command in commands_of(&lineage, entry).into_iter().rev() {
                    all.push_front(command);
                }
            }
        }

        // Whole pieces were read, so cut the excess at both ends.
        let before = all.len() - after;
        Ok(all.into_iter().take(before + count).skip(before.saturating_sub(count)).collect())
    }
}

/// The commands of one entry. `skipped` and `refused` list positions in the entry, where the first
/// command has position 1. `ALL` stands for every position, and `command_at` removes a flag from a
/// position. The entry of a timer has the data `NO_OP`, and gets no text.
fn commands_of(
    lineage: &Lineage<'_>,
    Entry { mark, time, data, skipped, refused, .. }: &Entry,
) -> Vec<ArchivedCommand> {
    let command = |((_, _, command), position)| ArchivedCommand {
        index: mark.index,
        time: time_at(*time),
        is_after: lineage.is_after(mark.index, *time),
        is_skipped: skipped
            .iter()
            .chain(refused)
            .any(|at| [position, ALL].contains(&command_at(*at))),
        text: (*data != envelope::NO_OP)
            .then(|| Preview::of_command(command, PREVIEW_BYTES).to_string()),
    };
    envelope::keyed_commands(data).zip(1..).map(command).collect()
}
