//! Rereads the objects that a restore of the newest time needs, so that damage is found while the
//! cluster can still take a new backup. It uses the period and the rate at which a node verifies
//! its own files (R59). The archiver calls `reread` in each turn of its loop.
//!
//! A *pass* reads each such object once: the ledger, the newest base (backup) of each group, and
//! the segments with the commands after those bases. It runs in a task of its own, and delays
//! neither a round nor retention. So an object may expire during a pass, and a *finding* of damage
//! counts only if the ledger still lists its object.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{FutureExt, TryFutureExt};
use tokio::time::{Instant, sleep, sleep_until};

use super::Archiver;
use crate::archive::destination::Objects;
use crate::archive::format::{Base, Chapter, Contents, Damage, Id, Ledger, Place, reason};
use crate::archive::member::Task;
use crate::archive::point::millis;
use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::error::{Error, Result};

/// For the rate, a request counts as at least this many bytes.
const MIN_READ: u64 = 16 << 10;
/// While the whole destination fails, a read is repeated after this time.
const RETRY: Duration = Duration::from_secs(5);

/// The part of the history to which an object belongs, and which its damage makes unusable.
#[derive(Clone, Copy)]
enum Unit {
    Ledger(Id),
    Base(Id),
    Chapter(Id),
}

#[derive(Default)]
struct Findings {
    damaged: Vec<(Unit, String)>,
    /// Why the pass cannot go on.
    failure: Option<String>,
}

#[derive(Default)]
pub(super) struct Reread {
    /// The task of the current pass. The lock only makes the archiver `Sync`.
    running: Mutex<Option<Task<()>>>,
    findings: Arc<Mutex<Findings>>,
}

impl Reread {
    pub(super) fn failure(&self) -> Option<String> {
        lock(&self.findings).failure.clone()
    }
}

impl Archiver {
    /// Repairs what the running pass has found so far, and begins one that is due.
    pub(super) async fn reread(&mut self) -> Result<()> {
        // Polls the task once without waiting. None if no pass is running, or if it has not ended.
        let ended = lock(&self.reread.running).as_mut().and_then(FutureExt::now_or_never);
        if let Some(damage) = self.take_findings() {
            self.repair(damage).await?;
        }

        let now = self.member.clock();
        if ended.transpose()?.is_some() {
            self.reread = Reread::default();
            // The next ledger records this time, so a change of the leader neither delays nor
            // repeats a pass.
            self.ledger.reread_at = now;
        }

        let checks = *lock(&self.root.replica.checks);
        let age = now.abs_diff(self.ledger.reread_at);
        let is_due = checks.scrub_every.is_some_and(|period| age >= millis(period));
        if !is_due || lock(&self.reread.running).is_some() || zoo::has(Bug::NeverRereads) {
            return Ok(());
        }

        let live = self.ledger.groups.iter().filter(|(_, group)| group.deleted.is_none());
        let pass = Pass {
            objects: self.objects.clone(),
            bases: live.filter_map(|(id, g)| Some((*id, g.sound_base()?.clone()))).collect(),
            chapters: self.ledger.chapters.clone(),
            open: self.ledger.id,
            contents: self.contents.clone(),
            segments: self.segments,
            rate: checks.scrub_bytes_per_second(),
            findings: self.reread.findings.clone(),
        };
        *lock(&self.reread.running) = Some(self.member.spawn(pass.run().map(Ok).boxed())?);
        Ok(())
    }

    /// Takes the findings of the pass so far. Returns the damage that the ledger still depends on.
    fn take_findings(&self) -> Option<Damage> {
        let ledger = &self.ledger;
        let has_chapter = |id| id == ledger.id || ledger.chapters.iter().any(|c| c.id == id);
        let has_base = |id: Id| {
            let spans = ledger.groups.get(&id.number).into_iter().flat_map(|group| &group.spans);
            spans.flat_map(|span| &span.bases).any(|base| base.id == id)
        };

        let mut damage = Damage::default();
        for (unit, reason) in lock(&self.reread.findings).damaged.drain(..) {
            match unit {
                // The reason alone is enough, because every repair writes a new ledger.
                Unit::Ledger(id) if id == ledger.id => {}
                Unit::Base(id) if has_base(id) => damage.bases.push(id),
                Unit::Chapter(id) if has_chapter(id) => {
                    damage.chapter = damage.chapter.max(id.number);
                }
                Unit::Ledger(_) | Unit::Base(_) | Unit::Chapter(_) => continue,
            }
            damage.reason = reason;
        }
        // An empty reason means that no finding counts.
        Some(damage).filter(|damage| !damage.reason.is_empty())
    }
}

struct Pass {
    objects: Objects,
    /// The newest base of each group.
    bases: BTreeMap<u64, Base>,
    chapters: Vec<Chapter>,
    /// The chapter that has not ended, and what it has so far.
    open: Id,
    contents: Contents,
    segments: u64,
    /// In bytes per second; 0: no limit.
    rate: u64,
    findings: Arc<Mutex<Findings>>,
}

impl Pass {
    async fn run(self) {
        let name = self.open.ledger();
        self.read(Unit::Ledger(self.open), || self.objects.record::<Ledger>(&name)).await;
        self.read_segments(self.open, (0..self.segments).collect(), &self.contents.places).await;

        let bases = Vec::from_iter(self.bases.values());
        // `Base::chapter` is the first chapter with commands after that base, or 0 if there are
        // none yet. The chapters before the lowest such number are not needed.
        let first = bases.iter().map(|base| base.chapter).filter(|number| *number > 0).min();
        let skipped = self.chapters.partition_point(|c| c.id.number < first.unwrap_or(u64::MAX));
        let chapters = &self.chapters[skipped..];
        let count = bases.len() + chapters.len();
        // The bases and then the chapters form one list, which is read as a ring. The start varies
        // with the time of the open chapter. Otherwise, if no node led for a whole pass, the end of
        // the list would never be read.
        let start = self.open.time as usize % count.max(1);
        for number in (start..count).chain(0..start) {
            match bases.get(number) {
                Some(base) => self.read_base(base).await,
                None => self.read_chapter(&chapters[number - bases.len()]).await,
            };
        }
    }

    /// Returns None at the first damaged object, and skips the rest. So do the next two functions.
    async fn read_base(&self, base: &Base) -> Option<()> {
        for number in 0..base.parts.len() {
            let part = || self.objects.part(base, number).map_ok(|part| ((), part.len() as u64));
            self.read(Unit::Base(base.id), part).await?;
        }
        Some(())
    }

    async fn read_chapter(&self, chapter: &Chapter) -> Option<()> {
        let name = chapter.next.contents();
        let contents = || self.objects.record::<Contents>(&name);
        let mut places = self.read(Unit::Chapter(chapter.id), contents).await?.places;
        places.retain(|Place { piece, .. }| {
            self.bases.get(&piece.group).is_some_and(|base| piece.last > base.mark)
        });
        let numbers = places.iter().map(|place| place.segment).collect();
        self.read_segments(chapter.id, numbers, &places).await
    }

    async fn read_segments(&self, id: Id, numbers: BTreeSet<u64>, places: &[Place]) -> Option<()> {
        for number in numbers {
            let segment = || self.objects.segment(id, number, places).map_ok(|size| ((), size));
            self.read(Unit::Chapter(id), segment).await?;
        }
        Some(())
    }

    /// Reads one object, and then pauses for as long as its size takes at `rate`. `read` returns a
    /// value and that size. Damage is added to the findings, and gives None. After any other error
    /// the read is repeated without a limit.
    async fn read<T, F>(&self, unit: Unit, read: impl Fn() -> F) -> Option<T>
    where
        F: Future<Output = Result<(T, u64)>>,
    {
        let began = Instant::now();
        let found = loop {
            match read().await {
                Ok(found) => break Some(found),
                Err(Error::Invalid(damage)) => {
                    lock(&self.findings).damaged.push((unit, damage));
                    break None;
                }
                Err(error) => lock(&self.findings).failure = Some(reason(error)),
            }
            sleep(RETRY).await;
        };

        lock(&self.findings).failure = None;
        let (value, size) = found.unzip();
        if self.rate > 0 {
            let bytes = size.unwrap_or(0).max(MIN_READ);
            sleep_until(began + Duration::from_secs_f64(bytes as f64 / self.rate as f64)).await;
        }
        value
    }
}
