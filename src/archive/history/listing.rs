//! Lists the times that can be restored, and the commands around one.

use std::collections::VecDeque;

use futures::TryStreamExt;

use super::Reading;
use super::chain::{self, Chain};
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
    /// None if the span has no base.
    pub(super) fn range(&self, id: u64, group: &Group, span: &Span) -> Option<Range> {
        let end = match span.until {
            Some(_) if span.undo.is_some() => RangeEnd::Restore,
            Some(_) => RangeEnd::Gap,
            None if group.deleted.is_some() => RangeEnd::Deletion,
            None => RangeEnd::Open,
        };
        let first_index = span.usable().next()?.mark.index;
        let last_index = span.last.index;
        let from = span.usable().map(|base| base.time).min()?;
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

    pub(super) async fn commands(
        &self,
        point: Point,
        count: usize,
    ) -> Result<Vec<ArchivedCommand>> {
        if count > MAX_COMMANDS {
            return Err(Error::Invalid(format!("ask for at most {MAX_COMMANDS} commands")));
        }

        // All commands follow a time before the history, such as "5m ago" in a new cluster.
        let first = self.ranges()?.iter().filter(|r| r.from <= r.to).map(|r| r.from).min();
        let nearest = match (point, first) {
            (Point::Time(time), Some(first)) => Point::Time(time.max(first)),
            _ => point,
        };

        let Chain { id, group, span, base, .. } = self.chain(nearest)?;
        // The commands before the point may be older than its base.
        let is_early = |index: u64| index.saturating_add(2 * count as u64) <= base.mark.index;
        let early = span.usable().rfind(|b| is_early(b.mark.index)).or(span.usable().next());

        let mut chains = [Chain::new(id, group, span, early.unwrap_or(base), point)];
        chains[0].further = count;
        chain::link(self, &mut chains).await?;
        let [mut chain] = chains;
        chain.check_whole()?;

        // First read the pieces from the point on, until `count` commands follow the point.
        let is_before = |(_, p): &(_, Place)| !chain.is_after(p.piece.changed, p.piece.last_time);
        let split = chain.places.partition_point(is_before);
        let earlier: Vec<_> = chain.places.drain(..split).collect();

        let mut all = VecDeque::new();
        let mut pieces = chain.entries(self);
        let mut after = 0;
        while after < count
            && let Some(entries) = pieces.try_next().await?
        {
            all.extend(entries.iter().flat_map(|entry| commands_of(&chain, entry)));
            after = all.len() - all.partition_point(|command| !command.is_after);
        }

        // Pieces have from one command to many thousands, so go back until there are enough.
        for (chapter, place) in earlier.into_iter().rev() {
            if all.len() - after >= count {
                break;
            }
            for entry in self.entries(chapter, place).await?.iter().rev() {
                for command in commands_of(&chain, entry).into_iter().rev() {
                    all.push_front(command);
                }
            }
        }

        let before = all.len() - after;
        Ok(all.into_iter().take(before + count).skip(before.saturating_sub(count)).collect())
    }
}

fn commands_of(
    chain: &Chain<'_>,
    Entry { mark, time, data, skipped, refused, .. }: &Entry,
) -> Vec<ArchivedCommand> {
    let command = |((_, _, command), position)| ArchivedCommand {
        index: mark.index,
        time: time_at(*time),
        is_after: chain.is_after(mark.index, *time),
        is_skipped: skipped
            .iter()
            .chain(refused)
            .any(|at| [position, ALL].contains(&command_at(*at))),
        text: (*data != envelope::NO_OP)
            .then(|| Preview::of_command(command, PREVIEW_BYTES).to_string()),
    };
    envelope::keyed_commands(data).zip(1..).map(command).collect()
}
