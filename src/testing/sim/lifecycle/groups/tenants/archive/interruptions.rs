//! Interrupts a restore of all groups at one of its steps: A11 to A13.

use std::time::{Duration, SystemTime};

use tokio::time::sleep;

use super::super::account::{OLD_NAMES, kind_of};
use super::{Run, now};
use crate::archive::{History, Point, RangeEnd};
use crate::status::alarm::Kind;
use crate::transport::memory::Faults;
use crate::types::Index;

/// About how many different reports of progress precede the first replacement.
const STEPS: u64 = 4;
/// For how many seconds a restore may go on after its interruption, or stay out of a node's health.
const PATIENCE: u32 = 30;

/// The rows of each group before the point of the restore, and after it.
struct Marks {
    before: Vec<String>,
    after: Vec<String>,
}

impl Run {
    pub(super) async fn check_interruption(&mut self) {
        let before = self.write_to_all("A11").await;
        let point = Point::Time(self.flush("A11").await);
        // The agreed time of the next writes must be later.
        sleep(Duration::from_secs(1)).await;
        let marks = Marks { before, after: self.write_to_all("A11").await };
        let began = now();
        let earlier = self.last_restores().await;
        let has_killed = self.interrupt(point).await;
        let mut expected = None;
        if self.stays_unfinished(has_killed).await {
            self.tenants.world.note("unfinished restores", 0);
            self.check_calls_are_refused().await;
            let halfway = self.last_restores().await;
            expected = self.resume_or_undo(began).await;
            if expected == Some(OLD_NAMES.len()) {
                self.check_replaced_once(&earlier, &halfway).await;
            }
        }
        let count = self.count_set_back(&marks).await;
        assert!([0, OLD_NAMES.len()].contains(&count), "A11: only {count} groups are set back");
        assert!(expected.is_none_or(|all| all == count), "A12: {count} groups are set back");
        let what = if count == 0 { "restores without effect" } else { "finished restores" };
        self.tenants.world.note(what, 0);
        for _ in 0..PATIENCE {
            if self.alarms(Kind::RestoreUnfinished).iter().all(Option::is_none) {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("A12: the alarm stays: {:?}", self.alarms(Kind::RestoreUnfinished));
    }

    /// Begins a restore, and drops its caller. Returns whether it has also killed a node.
    async fn interrupt(&mut self, point: Point) -> bool {
        let world = &mut self.tenants.world;
        // With delays, the groups are replaced at different times.
        let max_delay = Duration::from_millis(30);
        world.setup.network.links.set_faults(Faults { max_delay, ..Faults::default() });
        let id = world.any();
        let other = world.any();
        let history = world.at(id).process.as_ref().expect("invariant: it runs").root.history();
        let steps = if world.rng.one_in(2) { world.rng.below(STEPS) } else { u64::MAX };
        let longest = world.rng.pick(&[30, 300, 600]);
        let delay = Duration::from_millis(world.rng.below(longest));
        let victim = world.rng.pick(&[None, Some(id), Some(id), Some(other)]);
        tokio::select! {
            biased;
            _ = history.restore(point) => {}
            () = await_steps(&history, steps, delay) => {}
        }
        world.trace.line(world.trace.now(), || format!("interrupted at: {}", history.progress()));
        if let Some(victim) = victim {
            world.kill(victim).await;
            world.tick(3000).await;
        }
        self.tenants.heal();
        sleep(Duration::from_secs(3)).await;
        victim.is_some()
    }

    /// Waits until no restore is unfinished, or until every node reports one that a kill explains.
    async fn stays_unfinished(&mut self, has_killed: bool) -> bool {
        for _ in 0..PATIENCE {
            let ask = |history: History| async move { history.unfinished().await };
            if self.insist("A11", |run| Some(ask(run.whole_history()))).await.is_none() {
                return false;
            }
            if has_killed && self.alarms(Kind::RestoreUnfinished).iter().all(Option::is_some) {
                assert!(self.roots().all(|root| root.ready().is_err()), "A11: a node is ready");
                return true;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("A11: a restore does not finish: {:?}", self.alarms(Kind::RestoreUnfinished));
    }

    /// Returns how many groups must be set back then. None if the restore has ended by itself.
    async fn resume_or_undo(&mut self, began: SystemTime) -> Option<usize> {
        let resumes = self.tenants.world.rng.one_in(2);
        self.tenants.world.note(if resumes { "resumed restores" } else { "undone restores" }, 0);
        let end = |history: History| async move {
            if history.unfinished().await?.is_none() {
                return Ok(None);
            }
            match resumes {
                true => history.resume().await.map(|_| Some(OLD_NAMES.len())),
                false => history.undo().await.map(|_| Some(0)),
            }
        };
        match end(self.whole_history()).await {
            Ok(count) => return count,
            Err(_) if !resumes => self.restore_before_gaps(began).await,
            Err(_) => {}
        }
        self.insist("A12", |run| Some(end(run.whole_history()))).await
    }

    /// Follows the advice of an undo for the groups whose only replica was killed in the restore.
    async fn restore_before_gaps(&mut self, began: SystemTime) {
        self.flush("A12").await;
        for name in OLD_NAMES {
            let list = |history: History| async move { history.ranges().await };
            let ranges = self.insist("A12", |run| run.history(name).map(list)).await;
            let first = ranges.iter().find(|range| range.to >= began);
            let Some(range) = first.filter(|range| range.end == RangeEnd::Gap) else { continue };
            let point = Point::Time(range.to);
            let restore = |history: History| async move { history.restore(point).await };
            self.insist("A12", |run| run.history(name).map(restore)).await;
            self.tenants.world.note("undone behind a gap", 0);
        }
    }

    /// A13. Call it once every node has reported the restore.
    async fn check_calls_are_refused(&mut self) {
        for name in OLD_NAMES {
            let written = self.write(name).expect("invariant: all nodes run").await;
            // The restore may still be running, and end before the write.
            let ask = |history: History| async move { history.unfinished().await };
            let unfinished = self.insist("A13", |run| Some(ask(run.whole_history()))).await;
            assert!(
                written.is_err() || unfinished.is_none(),
                "A13: {written:?}, but {unfinished:?}"
            );
        }
    }

    /// The index of the last restore of each group, on its most advanced replica.
    async fn last_restores(&mut self) -> Vec<Index> {
        let mut indices = Vec::new();
        for name in OLD_NAMES {
            let status = self.insist("A12", |run| {
                let id = run.tenants.world.any();
                let cluster = run.tenants.world.at(id).process.as_ref()?.cluster.clone();
                Some(async move { cluster.group(&format!("{}/{name}", kind_of(name))).await })
            });
            indices.push(status.await.restored_at);
        }
        indices
    }

    /// A resume leaves the groups that were set back between `earlier` and `halfway`.
    async fn check_replaced_once(&mut self, earlier: &[Index], halfway: &[Index]) {
        let last = self.last_restores().await;
        for (number, name) in OLD_NAMES.iter().enumerate() {
            let was_replaced = halfway[number] > earlier[number];
            assert!(
                !was_replaced || last[number] <= halfway[number],
                "A12: {name} was replaced twice"
            );
        }
    }

    async fn count_set_back(&mut self, marks: &Marks) -> usize {
        let mut count = 0;
        for (number, name) in OLD_NAMES.iter().enumerate() {
            let rows = self.read("A11", name).await;
            assert!(rows.starts_with(&marks.before[number]), "A11: {name} has lost rows: {rows}");
            count += usize::from(!rows.starts_with(&marks.after[number]));
        }
        count
    }
}

/// Waits until the progress has changed this often or a group is being replaced, and then for the delay.
async fn await_steps(history: &History, steps: u64, delay: Duration) {
    for _ in 0..steps {
        let last = history.progress();
        if last.starts_with("replacing") {
            break;
        }
        while history.progress() == last {
            sleep(Duration::from_millis(5)).await;
        }
    }
    sleep(delay).await;
}
