//! Lists the times that cannot be restored although their group existed (R59).

use std::fmt;
use std::time::SystemTime;

use super::reports::{Range, heading};
use super::{History, Reading};
use crate::archive::point::{Point, time_at};
use crate::error::Result;

/// Times that cannot be restored, because commands were not archived or no base was finished yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// With many groups, `KIND/NAME`.
    pub group: Option<String>,
    /// The first time.
    pub from: SystemTime,
    /// The last time.
    pub to: SystemTime,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let group = heading(self.group.as_ref());
        write!(f, "{group}GAP from {} to {}", Point::Time(self.from), Point::Time(self.to))
    }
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

    /// The ranges, and a text with them and the gaps.
    pub(super) async fn outline(&self) -> Result<(String, Vec<Range>)> {
        self.run(|reading| async move {
            let ranges = reading.ranges()?;
            let gaps = reading.gaps()?;
            let mut lines = Vec::from_iter(gaps.iter().map(|g| (&g.group, g.from, g.to_string())));
            lines.extend(ranges.iter().map(|r| (&r.group, r.from, r.to_string())));
            lines.sort();
            let lines = Vec::from_iter(lines.into_iter().map(|(.., line)| line));
            Ok((lines.join("\n"), ranges))
        })
        .await
    }
}

impl Reading {
    fn gaps(&self) -> Result<Vec<Gap>> {
        let mut all = Vec::new();
        for (id, group) in self.selected()?.into_values().flatten() {
            for times in self.current.ledger.gaps(id, group) {
                let (from, to) = times.into_inner();
                all.push(Gap { group: group.label(), from: time_at(from), to: time_at(to) });
            }
        }
        Ok(all)
    }
}
