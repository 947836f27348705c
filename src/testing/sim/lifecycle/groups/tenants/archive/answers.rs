//! Acts on what the archive reports: A7 to A10.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use tokio::time::sleep;

use super::super::account::{Account, OLD_NAMES, kind_of};
use super::flaky::Spoilt;
use super::{REREAD, Run, now};
use crate::archive::{Archive, Point};
use crate::base::lock::lock;

/// The resolution of the archive's times.
const TICK: Duration = Duration::from_millis(1);

impl Run {
    fn is_kept(&self, time: SystemTime) -> bool {
        time + self.keep > now()
    }

    /// Notes the times that the health of the nodes calls restorable.
    pub(super) fn note_claims(&mut self) {
        let claims =
            Vec::from_iter(self.roots().map(|root| root.replica.restorable_until.load(Relaxed)));
        let times = claims.into_iter().map(|ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms));
        self.claims.extend(times.filter(|time| *time >= self.since));
    }

    /// A7. The destination alone must have each time, because the cluster may be lost now.
    pub(super) async fn check_claims_are_stored(&mut self) {
        self.note_claims();
        let claimed = *self.claims.last().expect("A7: a time is called restorable");
        let stored = Archive::at(self.destination.clone(), self.keep).verify(drop).await;
        let is_stored = stored.iter().flatten().any(|stored| claimed <= stored.newest);
        assert!(is_stored, "A7: health names {claimed:?}, and the destination has {stored:?}");
    }

    /// A7 and A10.
    pub(super) async fn check_claims(&mut self) {
        self.note_claims();
        let kept = Vec::from_iter(self.claims.iter().copied().filter(|time| self.is_kept(*time)));
        assert!(!kept.is_empty(), "A7: no time is called restorable");
        let time = self.tenants.world.rng.pick(&kept);
        let point = Point::Time(time);
        lock(&self.destination.reads).clear();
        let found = self.whole_history().rehearse(point).await;
        let has_all = found.as_ref().is_ok_and(|found| found.compared == OLD_NAMES.len() as u64);
        assert!(has_all || !self.is_kept(time), "A7: health names {point}: {found:?}");
        self.tenants.world.note("rehearsals", 0);
        if self.is_gentle && !self.rereads() {
            for (name, count) in lock(&self.destination.reads).iter() {
                // The head of a segment may take a request of its own.
                let is_few = *count <= 2 || name.contains("/ledgers/");
                assert!(is_few, "A10: {count} requests for {name}");
            }
        }
    }

    /// A7 and A8. A group that was deleted is known to have existed only at its writes.
    pub(super) async fn check_ranges(&mut self, name: &'static str, was_deleted: bool) {
        let history = self.whole_history().group(format!("{}/{name}", kind_of(name)));
        let (ranges, gaps) = tokio::join!(biased; history.ranges(), history.gaps());
        let ranges = ranges.expect("A8: the ranges are listed");
        let gaps = gaps.expect("A8: the gaps are listed");
        let mut covered = Vec::from_iter(ranges.iter().map(|range| range.from..range.to + TICK));
        covered.extend(gaps.iter().map(|gap| gap.from..gap.to + TICK));
        let samples = lock(&self.samples).clone();
        let mut times = Vec::from_iter(samples.iter().filter(|s| s.name == name).map(|s| s.ended));
        if !was_deleted {
            times.extend(covered.iter().map(|times| times.end));
        }
        times.retain(|time| (self.since..=self.flushed).contains(time) && self.is_kept(*time));
        for time in times {
            let is_covered = covered.iter().any(|times| times.contains(&time));
            assert!(is_covered, "A8: {name} at {time:?} is in none of {ranges:?} and {gaps:?}");
        }
        let with_times = ranges.iter().filter(|range| range.from <= range.to);
        let ends = Vec::from_iter(with_times.flat_map(|range| [range.from, range.to]));
        let time = self.tenants.world.rng.pick(&ends);
        let past = history.open::<Account>(Point::Time(time)).await;
        assert!(past.is_ok() || !self.is_kept(time), "A7: {past:?} in {ranges:?}");
    }

    /// A9. No call reads the archive until the cluster has had the time to find the damage.
    pub(super) async fn check_damage(&mut self) {
        let name = self.tenants.world.rng.pick(OLD_NAMES);
        let last = self.insist("A9", |run| run.write(name)).await;
        self.flush("A9").await;
        let group = self.tenants.listed().into_iter().find(|(_, listed)| *listed == name);
        let of_group = format!("-n{}-", group.expect("invariant: it has taken a write").0);
        let rng = &mut self.tenants.world.rng;
        let folder = rng.pick(&["/bases/", "/bases/", "/segments/", "/contents/", "/ledgers/"]);
        let how =
            rng.pick(&[Spoilt::Unreadable, Spoilt::Unreadable, Spoilt::Garbled, Spoilt::Lost]);
        self.destination.spoil(how, |object| {
            object.contains(folder) && (folder != "/bases/" || object.contains(&of_group))
        });
        self.tenants.world.note("damaged archives", 0);
        sleep(2 * REREAD + Duration::from_secs(10)).await;
        let history = self.history(name).expect("invariant: all nodes run");
        let restored = history.restore(Point::Latest).await;
        assert!(restored.is_ok(), "A9: {how:?} objects in {folder}: {restored:?}");
        let rows = self.read("A9", name).await;
        assert!(rows.starts_with(&last.read.0), "A9: {last:?}, then {rows}");
    }
}
