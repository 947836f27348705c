//! The *mixed* times, at which a restore of many groups had replaced only some of them.
//!
//! Such a restore replaces one group after another. Each segment records whether one was
//! unfinished, and the ledger collects those times in `Ledger::mixed`. A restore or a rehearsal
//! calls `check_unmixed` before it reads any state.
//!
//! Invariant (R60): another cluster restores all groups to a mixed time only by force. The record
//! that would let it resume or undo the unfinished restore was lost with the old cluster.

use std::fmt;

use super::{Reading, undo};
use crate::archive::format::{Group, Ledger, MixedTimes, Segment};
use crate::archive::point::{Point, millis_of};
use crate::error::{Error, Result};

impl Ledger {
    /// If the last segment has found a restore unfinished: the arguments of `raftctl restore` that
    /// repeat it.
    pub(in crate::archive) fn restoring(&self) -> Option<&String> {
        self.mixed.last().filter(|times| times.before.is_none()).map(|times| &times.restoring)
    }

    /// Finds a group whose archived history ends at a mixed time, before the restore has reached
    /// that group. Its latest archived state is then the one from before the restore, even if the
    /// restore has finished. A group that was created after the restore began does not count.
    fn misses_restore(&self) -> Option<&Group> {
        self.lagging.iter().find_map(|(id, since)| {
            let group = self.groups.get(id).filter(|g| g.deleted.is_none() && g.has_base())?;
            // The group is archived up to `since`, so the next millisecond is the first that it
            // lacks.
            let times = self.mixed_at(Point::at(since.saturating_add(1)))?;
            let is_older = group.created < times.after;
            (is_older && undo::first_after(group, times.after).is_none()).then_some(group)
        })
    }

    /// Opens, updates or closes the last range of mixed times, according to this segment.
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

    /// The range of mixed times that contains the point. Both bounds of a range are outside it.
    /// `Latest` is only in a range that has not ended.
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
    /// Refuses to restore all groups of another cluster to a mixed time, unless that is forced.
    pub(super) fn check_unmixed(&self, point: Point) -> Result<()> {
        let Self { options, cluster, .. } = self;
        if options.is_forced || options.group.is_some() || *cluster == self.member.cluster()? {
            return Ok(());
        }

        let ledger = &self.current.ledger;
        let Some(times) = ledger.mixed_at(point) else {
            let Some(group) = ledger.misses_restore().filter(|_| point == Point::Latest) else {
                return Ok(());
            };
            return Err(Error::Invalid(format!(
                "cluster {cluster} has ended a restore of all groups, but the history of {} stops \
                 before its turn. Nothing was replaced. Use --force, or History::force, and then set \
                 that group back with --group if it needs that",
                group.title()
            )));
        };

        let goal = match times.restoring.as_str() {
            "" => String::new(),
            arguments => {
                format!(" For the goal of that restore, run `raftctl restore {arguments}`.")
            }
        };
        Err(Error::Invalid(format!(
            "in cluster {cluster}, {times}, so only some groups may be set back at {point}. \
             Nothing was replaced.{goal} For the states before it, run `raftctl restore --cluster \
             {cluster} --to {}`. For each group as it was, with its later writes, use --force, or \
             History::force",
            Point::at(times.after)
        )))
    }
}

#[test]
fn r60_times_are_mixed_until_the_restore_ends_and_a_group_that_misses_it_is_found() {
    use crate::archive::format::{Base, Span};
    let spans = vec![Span { bases: vec![Base::default()], ..Span::default() }];
    let mut ledger = Ledger::default();
    let restoring = Some("all".to_owned());
    ledger.add(&Segment { previous: 10, time: 20, restoring, ..Segment::default() });
    assert!(ledger.mixed_at(Point::Latest).is_some());
    assert_eq!(ledger.newest_restorable(), Some(10));
    ledger.add(&Segment { previous: 20, time: 30, ..Segment::default() });
    let points = [Point::at(10), Point::at(11), Point::at(30), Point::Latest];
    assert_eq!(points.map(|point| ledger.mixed_at(point).is_some()), [false, true, false, false]);
    ledger.groups.insert(1, Group { spans, ..Group::default() });
    for (since, misses) in [(10, true), (20, true), (30, false)] {
        ledger.lagging.insert(1, since);
        assert_eq!(ledger.misses_restore().is_some(), misses);
    }
}
