//! Deletes the objects that have expired, and notices those that are gone too early. One such
//! run is a *sweep*. The *cutoff* is the time before which history has expired.
//!
//! The archiver takes three steps. `cutoff` decides that a sweep is due. The archiver then writes a
//! ledger, the list of the whole history, without the expired parts. In its next turn, after it has
//! confirmed that it still leads, `sweep` starts a task that deletes the objects which that ledger
//! does not list.
//!
//! Invariants (R55):
//! - An object is deleted only if its name is one of ours, in the folder of this cluster, and the
//!   written ledger needs it for no kept time.
//! - Nothing expires under a reader that takes less than a day, or by the clock of one member alone.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use super::{Archiver, copies, reserve};
use crate::archive::destination::directory::object_of;
use crate::archive::destination::{CONCURRENCY, Objects};
use crate::archive::format::{
    BASES, Base, CONTENTS, Chapter, Damage, Group, Id, LEDGERS, Ledger, SEGMENTS, reason,
};
use crate::archive::member::Task;
use crate::archive::point::millis;
use crate::base::lock::lock;
use crate::error::{Error, Result};

/// The longest time between two sweeps. If an eighth of the kept time is shorter, that is used.
const PERIOD: Duration = Duration::from_secs(15 * 60);
/// While a member reads the archive, history is kept for this much longer.
const READ_TIME: Duration = Duration::from_secs(24 * 3600);
/// The older of these ledgers stands in if the newer one is damaged.
const KEPT_LEDGERS: usize = 2;
/// A sweep lists the segments of this many chapters, and the next sweep those of the following ones.
const LISTED_CHAPTERS: usize = 8;

#[derive(Default)]
pub(super) struct Retention {
    /// When the last sweep was scheduled.
    last: Option<Instant>,
    /// How many sweeps this archiver has planned.
    sweeps: usize,
    /// The cutoff of the ledger that was just written.
    due: Option<u64>,
    /// The task of the current sweep. The lock only makes the archiver `Sync`.
    running: Mutex<Option<Task<Option<Damage>>>>,
    /// The members that were reading at their last answer.
    readers: BTreeSet<u64>,
    /// Why the last sweep has failed, for the alarm.
    pub(super) failure: Option<String>,
}

impl Archiver {
    pub(super) fn sweep_period(&self) -> Duration {
        PERIOD.min(self.member.archive.keep / 8)
    }

    /// If a sweep is due, schedules it and returns its cutoff. The caller must then write a ledger
    /// with that cutoff, because the next call of [`Self::sweep`] deletes what that ledger lacks.
    pub(super) fn cutoff(&mut self) -> Option<u64> {
        let cutoff = self.agreed_cutoff()?;

        // An order older than `PERIOD` no longer counts as open, so that a base that hangs does not
        // hold its share of the reserve for ever.
        let since = self.member.clock().saturating_sub(millis(PERIOD));
        let open = Vec::from_iter(self.orders.ids().filter(|id| id.time >= since));
        let is_due = self.orders.budget.needs_sweep(&open)
            || self.retention.last.is_none_or(|last| last.elapsed() >= self.sweep_period());
        if !is_due || lock(&self.retention.running).is_some() {
            return None;
        }

        self.retention.last = Some(Instant::now());
        self.retention.due = Some(cutoff);
        self.orders.budget.begin_sweep(&open);
        Some(cutoff)
    }

    /// The time before which history has expired, by the slowest clock among the members' last
    /// answers. None unless more than half of the members have answered.
    pub(super) fn agreed_cutoff(&mut self) -> Option<u64> {
        let readers = &mut self.retention.readers;
        // A silent member that was reading may still be reading.
        readers.retain(|node| self.silent.contains_key(node));
        readers.extend(self.answers.iter().filter(|(_, a)| a.is_reading).map(|(node, _)| node));
        if self.answers.len() <= self.silent.len() {
            return None;
        }

        let clock = self.answers.values().map(|answer| answer.clock).min()?;
        let keep = self.member.archive.keep;
        let keep = if readers.is_empty() { keep } else { keep.saturating_add(READ_TIME) };
        let expired_before = clock.saturating_sub(millis(keep));
        // A base that is being taken needs the chapters since its order.
        Some(self.orders.ids().map(|id| id.time).fold(expired_before, u64::min))
    }

    pub(super) fn plan_sweep(&mut self, cutoff: u64) -> Sweep {
        self.retention.sweeps += 1;
        Sweep {
            objects: self.objects.clone(),
            ledger: self.ledger.clone(),
            bases: self.ledger.bases().map(|base| base.id).chain(self.orders.ids()).collect(),
            cutoff,
            number: self.retention.sweeps - 1,
        }
    }

    /// Marks the bases as damaged that lack a part, or whose later commands may be in a damaged
    /// chapter, and writes a ledger with those marks. `order_bases` then orders a new base for each
    /// group whose newest one is marked.
    pub(super) async fn repair(&mut self, Damage { bases, chapter, reason }: Damage) -> Result<()> {
        let spans = self.ledger.groups.values_mut().flat_map(|group| &mut group.spans);
        for base in spans.flat_map(|span| &mut span.bases) {
            // `chapter` is the last damaged chapter, and `base.chapter` the first one that the base
            // needs. In both, 0 means none.
            base.is_damaged |= bases.contains(&base.id) || (1..=chapter).contains(&base.chapter);
        }
        self.orders.cancel_through(chapter);
        self.report_loss(reason);
        // Only a ledger records this, and readers stop at a damaged segment of the last chapter.
        self.begin_next_chapter(None).await
    }

    /// Begins a sweep that is due, or takes its result. Leadership must just have been confirmed.
    pub(super) async fn sweep(&mut self) -> Result<()> {
        if let Some(cutoff) = self.retention.due.take() {
            let sweep = self.plan_sweep(cutoff);
            *lock(&self.retention.running) = Some(self.member.spawn(sweep.run().boxed())?);
        }

        // Polls the task once without waiting.
        let ended = lock(&self.retention.running).as_mut().and_then(FutureExt::now_or_never);
        let Some(ended) = ended else { return Ok(()) };
        self.retention.running = Mutex::default();
        self.retention.failure = None;
        self.orders.budget.end_sweep();

        match ended {
            Ok(None) => {}
            Ok(Some(damage)) => self.repair(damage).await?,
            Err(error) => {
                // The last sweep is backdated, so that the next one is due after a thirtieth of the
                // period. The alarm then does not outlast its cause for long.
                let period = self.sweep_period();
                self.retention.last = Instant::now().checked_sub(period - period / 30);
                self.retention.failure = Some(format!("retention has failed: {}", reason(error)));
            }
        }
        Ok(())
    }
}

pub(super) struct Sweep {
    objects: Objects,
    ledger: Ledger,
    /// The bases in the ledger, and those that are being taken.
    bases: BTreeSet<Id>,
    cutoff: u64,
    /// How many sweeps this archiver has made before.
    number: usize,
}

impl Sweep {
    async fn run(self) -> Result<Option<Damage>> {
        let damage = self.delete().await?;
        if damage.is_some() {
            return Ok(damage);
        }

        // The reserve is space for new bases (`reserve.rs`). It is freed if even the newest
        // archived time has expired, and a group waits for a base.
        if !self.ledger.is_outdated(self.cutoff) {
            // The archive works without the reserve, and the next sweep tries again.
            drop(reserve::fill(&self.objects, &self.ledger).await);
        } else if self.ledger.groups.values().any(|g| g.deleted.is_none() && !g.has_base()) {
            reserve::release(&self.objects).await?;
        }
        Ok(None)
    }

    /// Deletes the expired objects. If it finds damage, it returns that and deletes no history.
    pub(super) async fn delete(&self) -> Result<Option<Damage>> {
        let Self { objects, ledger, bases, .. } = self;
        let ledgers = objects.ledgers().await?;
        if let Some(last) = ledgers.last().filter(|last| last.term > ledger.id.term) {
            return Err(copies::taken_over(last.term));
        }

        // If this ledger is damaged, a restore falls back to an older one, and needs the objects
        // that the older one lists. So nothing may be deleted.
        match objects.record::<Ledger>(&ledger.id.ledger()).await {
            Err(Error::Invalid(reason)) => return Ok(Some(Damage { reason, ..Damage::default() })),
            read => drop(read?),
        }

        let parts = objects.list(BASES).await?;
        let contents = objects.list(CONTENTS).await?;
        let missing = self.find_missing(&parts, &contents).await?;
        if missing.is_some() {
            return Ok(missing);
        }

        // Delete the parts of the bases that are neither in the ledger nor being taken. Such a base
        // must also be older than the cutoff, or be an order that this term has given up.
        let open = ledger.id;
        let chapters = &ledger.chapters;
        let is_old = |id: Id| id.term <= open.term && id.time < self.cutoff;
        let is_given_up = |id: Id| id.term == open.term && id.time < ledger.time;
        // A base that a damaged ledger has listed may be the only backup.
        let is_spared = |id: Id| id.time <= ledger.damaged_at && self.cutoff <= ledger.damaged_at;
        let is_stray = |id: Id| (is_old(id) || is_given_up(id)) && !is_spared(id);
        self.remove(BASES, parts, Id::of_numbered, |id| is_stray(id) && !bases.contains(&id))
            .await?;

        // Delete the expired chapters. The contents of a chapter have the name of the next one.
        let kept: BTreeSet<Id> = chapters.iter().flat_map(|c| [c.id, c.next]).collect();
        let has_expired = |id| id < open && is_old(id) && !kept.contains(&id);
        self.remove(CONTENTS, contents, Id::parse, has_expired).await?;
        for folder in objects.list(SEGMENTS).await? {
            let Some(chapter) = Id::parse(&folder).filter(|id| has_expired(*id)) else { continue };
            let folder = chapter.segments();
            let is_own = |id| id == chapter;
            if self.remove(&folder, objects.list(&folder).await?, Id::of_numbered, is_own).await? {
                objects.remove(&folder).await?;
            }
        }

        // Delete the old ledgers. If there are too few, `oldest` is None, and no `Some` is below
        // that.
        let oldest = ledgers.range(..=open).nth_back(KEPT_LEDGERS - 1).copied();
        self.remove(LEDGERS, objects.list(LEDGERS).await?, Id::parse, |id| Some(id) < oldest)
            .await?;
        Ok(missing)
    }

    /// Removes the unused objects among `names`. Returns whether that was all of them.
    async fn remove(
        &self,
        folder: &str,
        mut names: Vec<String>,
        id_of: fn(&str) -> Option<Id>,
        is_unused: impl Fn(Id) -> bool,
    ) -> Result<bool> {
        let all = names.len();
        names.retain(|name| id_of(object_of(name)).is_some_and(&is_unused));
        let is_all = names.len() == all;

        let remove = |name| async move { self.objects.remove(&format!("{folder}/{name}")).await };
        stream::iter(names).map(Ok).try_for_each_concurrent(CONCURRENCY, remove).await?;
        Ok(is_all)
    }

    /// Checks that the objects which the newest state of each group needs are listed, and returns
    /// the missing ones as damage. `parts` and `contents` are the sorted listings of those folders.
    async fn find_missing(&self, parts: &[String], contents: &[String]) -> Result<Option<Damage>> {
        // A listing has only the last component of each path.
        let lacks = |names: &[String], path: &str| {
            names.binary_search_by(|name| Some(&**name).cmp(&path.rsplit('/').next())).is_err()
        };
        let live = self.ledger.groups.values().filter(|group| group.deleted.is_none());
        let newest: Vec<&Base> = live.filter_map(Group::base).collect();
        // The first chapter with commands after one of these bases. A base has 0 if there are none.
        let first = newest.iter().map(|base| base.chapter).filter(|number| *number > 0).min();

        let mut broken_chapter = 0;
        let mut example = None;
        let is_needed = |chapter: &&Chapter| first.is_some_and(|first| chapter.id.number >= first);
        let needed = Vec::from_iter(self.ledger.chapters.iter().filter(is_needed));
        // Sweeps take turns: of 20 needed chapters, the first lists the segments of chapters 0 to
        // 7, the second 8 to 15, the third 16 to 19, and the fourth begins again.
        let share = self.number % needed.len().div_ceil(LISTED_CHAPTERS).max(1);
        for (place, chapter) in needed.into_iter().enumerate() {
            let mut segment = None;
            if place / LISTED_CHAPTERS == share {
                let found = self.objects.list(&chapter.id.segments()).await?;
                let mut names = (0..chapter.segments).map(|n| chapter.id.segment(n));
                segment = names.find(|name| lacks(&found, name));
            }
            let missing_contents = Some(chapter.next.contents()).filter(|c| lacks(contents, c));
            if let Some(name) = segment.or(missing_contents) {
                broken_chapter = chapter.id.number;
                example = Some(name);
            }
        }

        let mut bases = Vec::new();
        for base in newest {
            let part = (0..base.parts.len())
                .map(|n| base.id.part(n, base.parts[n]))
                .find(|part| lacks(parts, part));
            if part.is_some() {
                bases.push(base.id);
            }
            example = part.or(example);
        }

        let reason = example.map(|name| format!("{} is missing", self.objects.path(&name)));
        Ok(reason.map(|reason| Damage { bases, chapter: broken_chapter, reason }))
    }
}
