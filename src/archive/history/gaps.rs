//! Lists the times that cannot be restored although their group existed (R59).

use serde::Serialize;

use super::reports::{Gap, Range};
use super::{History, Reading};
use crate::archive::format::{Group, Ledger};
use crate::archive::point::{Point, time_at};
use crate::error::Result;

/// The data of `raftctl history`: which times can be restored, and which cannot.
#[derive(Default, Serialize)]
pub(super) struct Outline {
    pub(super) ranges: Vec<Range>,
    gaps: Vec<Gap>,
    mixed: Vec<Mixed>,
}

/// The times at which a restore of all groups was unfinished.
#[derive(Serialize)]
struct Mixed {
    after: String,
    before: Option<String>,
}

impl History {
    /// The kept times at which a group existed, and that are in none of its [`History::ranges`].
    /// The creation of a group and each restore begin a gap, which the next base ends.
    ///
    /// # Errors
    /// As every call of a [`History`].
    pub async fn gaps(&self) -> Result<Vec<Gap>> {
        self.run(|reading| async move { reading.gaps() }).await
    }

    /// The ranges and the gaps, as a text and as data. In a new cluster, the text also shows the
    /// history of an earlier cluster in the same destination (`former.rs`).
    pub(super) async fn outline(&self) -> Result<(String, Outline)> {
        self.run(|reading| async move {
            let Some(former) = reading.outline_former().await else { return reading.outline() };
            let (own, outline) = match reading.outline() {
                Err(_) if reading.current.damage.is_none() => {
                    ("no history yet".to_owned(), Outline::default())
                }
                own => own?,
            };
            Ok((format!("This cluster:\n{own}\n\n{former}"), outline))
        })
        .await
    }
}

impl Reading {
    pub(super) fn outline(&self) -> Result<(String, Outline)> {
        let ranges = self.ranges()?;
        let gaps = self.gaps()?;

        // The tuples sort the lines by group, and then by time.
        let mut lines = Vec::from_iter(gaps.iter().map(|g| (&g.group, g.from, g.to_string())));
        lines.extend(ranges.iter().map(|r| (&r.group, r.from, r.to_string())));
        lines.sort();
        let mut lines = Vec::from_iter(lines.into_iter().map(|(.., line)| line));
        lines.extend(self.current.ledger.mixed.iter().map(ToString::to_string));

        let text = |time: u64| Point::at(time).to_string();
        let mixed = self.current.ledger.mixed.iter();
        let mixed = mixed.map(|t| Mixed { after: text(t.after), before: t.before.map(text) });
        Ok((lines.join("\n"), Outline { ranges, gaps, mixed: mixed.collect() }))
    }

    fn gaps(&self) -> Result<Vec<Gap>> {
        let groups = self.selected()?.into_values().flatten();
        Ok(groups.flat_map(|(id, group)| of_group(&self.current.ledger, id, group)).collect())
    }
}

pub(super) fn of_group(ledger: &Ledger, id: u64, group: &Group) -> Vec<Gap> {
    let times = ledger.gaps(id, group).into_iter().map(|times| times.into_inner());
    times
        .map(|(from, to)| Gap { group: group.label(), from: time_at(from), to: time_at(to) })
        .collect()
}
