//! The times at which a restore of many groups had replaced only some of them.
//!
//! Invariant (R60): the record of that restore is lost with its cluster, so another cluster restores
//! all groups to such a time only by force.

use std::fmt;

use super::Reading;
use crate::archive::format::{Ledger, MixedTimes, Segment};
use crate::archive::point::{Point, millis_of};
use crate::error::{Error, Result};

impl Ledger {
    /// The `Segment.restoring` of the last segment.
    pub(in crate::archive) fn restoring(&self) -> Option<&String> {
        self.mixed.last().filter(|times| times.before.is_none()).map(|times| &times.restoring)
    }

    /// The same, if a group has begun to lag during that restore. The archive may then lack its
    /// restored state, even though the restore has finished.
    pub(in crate::archive) fn unarchived_restore(&self, next: &Segment) -> Option<String> {
        let after = self.mixed.last()?.after;
        self.restoring().filter(|_| next.lagging.values().any(|since| *since >= after)).cloned()
    }

    pub(in crate::archive) fn note_restoring(&mut self, segment: &Segment) {
        let open = self.mixed.last_mut().filter(|times| times.before.is_none());
        match (open, segment.restoring.clone()) {
            (Some(times), Some(restoring)) => times.restoring = restoring,
            (Some(times), None) => times.before = Some(segment.time),
            (None, Some(restoring)) => {
                self.mixed.push(MixedTimes { after: segment.previous, before: None, restoring });
            }
            (None, None) => {}
        }
    }

    fn mixed_at(&self, point: Point) -> Option<&MixedTimes> {
        let time = match point {
            Point::Latest => u64::MAX,
            Point::Time(time) => millis_of(time),
            Point::Undo(_) | Point::Index(_) => return None,
        };
        self.mixed.iter().find(|t| t.after < time && t.before.is_none_or(|before| time < before))
    }
}

impl fmt::Display for MixedTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a restore of all groups was UNFINISHED after {}", Point::at(self.after))?;
        self.before.map_or(Ok(()), |time| write!(f, " and before {}", Point::at(time)))
    }
}

impl Reading {
    pub(super) fn check_unmixed(&self, point: Point) -> Result<()> {
        let Self { options, cluster, .. } = self;
        if options.is_forced || options.group.is_some() || *cluster == self.member.cluster()? {
            return Ok(());
        }
        let Some(times) = self.current.ledger.mixed_at(point) else { return Ok(()) };
        Err(Error::Invalid(format!(
            "in cluster {cluster}, {times}, so only some groups may be set back at {point}. \
             Nothing was replaced. For the goal of that restore, run `raftctl restore {}`. For the \
             states before it, run `raftctl restore --cluster {cluster} --to {}`. For each group \
             as it was, with its later writes, use --force, or History::force",
            times.restoring,
            Point::at(times.after)
        )))
    }
}

#[test]
fn r60_times_are_mixed_until_the_restored_states_are_archived() {
    let mut ledger = Ledger::default();
    let restoring = Some("all".to_owned());
    ledger.add(&Segment { previous: 10, time: 20, restoring, ..Segment::default() });
    assert!(ledger.mixed_at(Point::Latest).is_some());
    assert_eq!(ledger.newest_restorable(), Some(10));
    for (since, is_open) in [(5, false), (20, true)] {
        let next = Segment { lagging: [(1, since)].into(), ..Segment::default() };
        assert_eq!(ledger.unarchived_restore(&next).is_some(), is_open);
    }
    ledger.add(&Segment { previous: 20, time: 30, ..Segment::default() });
    let points = [Point::at(10), Point::at(11), Point::at(30), Point::Latest];
    assert_eq!(points.map(|point| ledger.mixed_at(point).is_some()), [false, true, false, false]);
}
