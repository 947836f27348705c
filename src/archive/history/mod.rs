//! The calls that read the archive: what it holds, past states, and restores.
//!
//! `History` is the public handle, with the options of a call. Each call runs in the program's
//! runtime, and opens a `Reading`: the list of the archived history, loaded once. While a `Reading`
//! exists, retention keeps objects for a day longer. Most submodules add methods to `Reading`.
//!
//! A call reaches the archiver, which runs on the leader, only through its polls of this node. Each
//! poll brings a *notice* with the state of the archive, and the answer reports waiting callers and
//! damage. `archive/mod.rs` lists the other terms.

pub(super) mod commands;
pub(super) mod empty_start;
mod fetch;
pub(super) mod former;
pub(super) mod gaps;
mod lineage;
mod listing;
mod mixed;
pub(super) mod past;
pub(super) mod rehearse;
mod replay;
pub(super) mod reports;
mod restore;
pub(super) mod scratch;
mod spool;
mod undo;
mod undoable;
mod unfinished;
mod verify;

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::FutureExt;
use tokio::time::timeout;

use super::destination::Objects;
use super::format::{Base, Damage, Entry, Id, Notice, Place};
use super::member::Member;
use super::point::{Point, time_at};
use super::reader::Current;
use crate::admin::remote::no_archive;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use reports::{ArchivedCommand, Range, Restored, Verified};
use unfinished::{Handover, RestoreAction};

/// Is added to the timeout of a wait for the archiver. One poll shows the archiver that a caller
/// waits, the next one brings the result, and polls can be a second apart.
const POLLS: Duration = Duration::from_secs(2);

impl Mailbox {
    /// The archived history of this cluster. On the Mailbox of one of many groups, that of the group.
    pub fn history(&self) -> History {
        let group = self.replica.is_hosted().then(|| self.replica.name.to_string());
        History {
            mailbox: self.clone(),
            group,
            source: Source::default(),
            is_forced: false,
            accepts_changed_replies: false,
            skips_missing: false,
            progress: Arc::default(),
        }
    }
}

/// The history in an [`Archive`](super::Archive), through any node. Cheap to clone.
///
/// Its calls take as long as they need, and all but a restore end when their futures are dropped.
/// They fail with `Invalid` if the node has no archive, the point cannot be restored, or an object is missing or
/// damaged, and with `NotReady` if the destination fails.
#[derive(Clone, Debug)]
pub struct History {
    mailbox: Mailbox,
    group: Option<String>,
    source: Source,
    is_forced: bool,
    accepts_changed_replies: bool,
    skips_missing: bool,
    progress: Arc<Mutex<String>>,
}

/// The cluster whose history is read.
#[derive(Clone, Debug, Default)]
enum Source {
    #[default]
    Own,
    /// The only cluster in the destination beside this one.
    OnlyOther,
    Cluster(String),
}

impl History {
    /// With many groups, selects the one with this `KIND/NAME`, which may have been deleted.
    #[must_use]
    pub fn group(self, name: impl Into<String>) -> Self {
        Self { group: Some(name.into()), ..self }
    }

    /// Selects the other cluster in the destination, as after the loss of all disks. If there are
    /// several, calls fail with their list.
    #[must_use]
    pub fn foreign(self) -> Self {
        Self { source: Source::OnlyOther, ..self }
    }

    /// Selects the cluster with this id.
    #[must_use]
    pub fn cluster(self, id: impl Into<String>) -> Self {
        Self { source: Source::Cluster(id.into()), ..self }
    }

    /// Accepts a replay in which commands get other replies than they did, and waives no other check.
    /// That is harmless if the replies were only reworded. **If a rule of `apply` has changed, the
    /// state may contradict what callers were told.**
    ///
    /// It holds for every call of this value that rebuilds a state. [`History::resume`] and
    /// [`History::undo`] do not inherit it from the restore that has stopped.
    #[must_use]
    pub fn accept_changed_replies(self) -> Self {
        Self { accepts_changed_replies: true, ..self }
    }

    /// Lets a restore of all groups go on although the history of some existing groups lacks the
    /// point, as it does for about a second after their creation. **Those groups keep their present
    /// states**, and are listed in [`Restored::left_out`]. It waives no other check.
    #[must_use]
    pub fn skip_missing(self) -> Self {
        Self { skips_missing: true, ..self }
    }

    /// Accepts what [`History::accept_changed_replies`] and [`History::skip_missing`] do;
    /// a base from a replica that has differed since; and a restore that cannot be undone, because the
    /// archive is behind. A restore of all groups leaves out those with a damaged object, or with a
    /// replica that cannot take a backup, and accepts a time at which another cluster had restored only
    /// some of its groups.
    #[must_use]
    pub fn force(self) -> Self {
        Self { is_forced: true, ..self }
    }

    /// What the running call of this value or of a clone is doing, for people.
    pub fn progress(&self) -> String {
        lock(&self.progress).clone()
    }

    /// Waits until every write that was acknowledged before the call can be restored. Returns a
    /// time after those writes that can be restored.
    ///
    /// # Errors
    /// `NotReady` with the cause, two seconds after the timeout of the Mailbox.
    pub async fn flush(&self) -> Result<SystemTime> {
        let member = self.member().await?;
        let limit = self.mailbox.timeout();
        member.clone().spawn(async move { flush(&member, limit).await }.boxed())?.await
    }

    /// The times that can be restored, by group and oldest first.
    ///
    /// # Errors
    /// As every call of a [`History`].
    pub async fn ranges(&self) -> Result<Vec<Range>> {
        self.run(|reading| async move { reading.ranges() }).await
    }

    /// Up to `count` commands before a point, and as many after it. At most 10,000 each.
    ///
    /// # Errors
    /// As every call of a [`History`].
    pub async fn commands(&self, around: Point, count: usize) -> Result<Vec<ArchivedCommand>> {
        self.run(move |reading| async move { reading.commands(around, count).await }).await
    }

    /// Replaces the state by that of an earlier point. **Every write since then is undone.** It
    /// rebuilds that state on this node, and then works as [`Mailbox::restore`]: every replica must
    /// run.
    ///
    /// With many groups it restores the selected one, or else all that existed then. It creates
    /// those that have been deleted, and leaves newer groups as they are. It is refused if the history
    /// of an existing group lacks the point: see [`History::skip_missing`]. From the first to the last
    /// of all groups, [`Mailbox::ready`] and the calls of all groups fail on every node.
    ///
    /// # Errors
    /// As every call of a [`History`], and as [`Mailbox::restore`]. Only after `Unknown` may a state
    /// have been replaced. If only some groups were, the health of every node reports that until
    /// [`History::resume`], [`History::undo`] or [`History::abandon`].
    ///
    /// # Cancel safety
    /// It first checks the replicas, and rebuilds every state. If the future is dropped before that
    /// has ended, nothing is replaced. After that, the node finishes the restore.
    #[doc(alias = "rollback", alias = "undo")]
    pub async fn restore(&self, to: Point) -> Result<Restored> {
        self.attend(RestoreAction::Restore(to), Handover::default()).await
    }

    /// Reads the whole history of the cluster, and checks its checksums and its continuity. If the
    /// newest state of a group needs a damaged object, the cluster then takes a new base.
    ///
    /// # Errors
    /// As every call of a [`History`], but damage is a part of the result.
    pub async fn verify(&self) -> Result<Verified> {
        self.run(|reading| async move {
            let Reading { objects, current, cluster, .. } = &reading;
            let (mut found, damage) =
                verify::run(objects, current, cluster, &|text| reading.report(text)).await?;
            if !found.problems.is_empty() {
                reading.report_damage(damage)?;
            }
            found.problems.extend(reading.member.unfit_store());
            Ok(found)
        })
        .await
    }

    /// The archive of this node, once the node knows a term.
    async fn member(&self) -> Result<Arc<Member>> {
        self.mailbox.check_caller()?;
        let archive: Arc<dyn Any + Send + Sync> =
            self.mailbox.replica.archive.get().ok_or_else(no_archive)?.clone();
        let member = archive.downcast::<Member>().map_err(|_| no_archive())?;
        member
            .root()?
            .with_timeout(self.mailbox.timeout())
            .wait_for(|status| status.term > 0)
            .await?;
        Ok(member)
    }

    /// Loads the history, and runs `work` on it in the program's runtime.
    async fn run<T: Send + 'static, F: Future<Output = Result<T>> + Send>(
        &self,
        work: impl FnOnce(Reading) -> F + Send + 'static,
    ) -> Result<T> {
        let member = self.member().await?;
        let begun = Reading::open(self.clone(), member.clone(), false).boxed();
        member.spawn(async move { work(begun.await?).await }.boxed())?.await
    }
}

/// Waits until the archive has all that was acknowledged before the call. Returns a
/// restorable time after those writes.
async fn flush(member: &Member, limit: Duration) -> Result<SystemTime> {
    // `reached` is the time up to which all groups are in written segments. It must pass the start
    // of this call. It must also reach `latest`, the time of the newest archived command or base,
    // which a fast clock may have put in the future. `latest` is read only once, from the first
    // notice that passes the first test, so that further writes do not prolong the wait.
    let reached = |notice: &Notice| notice.written.min(notice.newest);
    let mut latest = None;
    let has_all = |notice: &Notice, began| {
        reached(notice) > began && reached(notice) >= *latest.get_or_insert(notice.latest)
    };
    let notice = await_notice(member, limit, has_all).await?;
    Ok(time_at(reached(&notice)))
}

/// Waits for the segment of a round that begins after this call.
async fn await_segment(member: &Member, limit: Duration) -> Result<()> {
    await_notice(member, limit, |notice, began| notice.written > began).await.map(drop)
}

/// Waits until a notice `fits`. While this waits, the archiver writes a segment in every round.
///
/// `fits` also gets a time of the archiver's clock. A round with a later time has begun after this
/// call.
async fn await_notice(
    member: &Member,
    limit: Duration,
    mut fits: impl FnMut(&Notice, u64) -> bool,
) -> Result<Notice> {
    // The member reports `is_awaited` to the archiver for as long as this receiver exists.
    let mut notices = member.notice.subscribe();
    let known_clock = notices.borrow().clock;
    let mut began = None;
    let found = notices.until(|notice| {
        // Wait for a new poll, whose clock then stands for the start of this call. 0 means that the
        // archiver has not compared the clocks yet.
        if notice.clock == 0 || notice.clock == known_clock {
            return None;
        }
        let began = *began.get_or_insert(notice.clock.max(notice.written));
        fits(notice, began).then(|| Notice::clone(notice))
    });
    let found = found.map(Result::ok);

    timeout(limit + POLLS, found).await.ok().flatten().ok_or_else(|| {
        let Notice { cause, alarm, .. } = &*member.notice.borrow();
        let cause = if cause.is_empty() { alarm } else { cause };
        Error::not_ready(format!("the archive is behind. {cause}"))
    })
}

/// One call, and the history that it sees.
struct Reading {
    options: History,
    member: Arc<Member>,
    cluster: String,
    objects: Objects,
    /// The ledger of `cluster`, with all segments that existed when the call began.
    current: Current,
    /// The bases that lack an intact part. An older one takes the place of each, if there is one.
    damaged: Mutex<BTreeSet<Id>>,
    /// Counts this call in `Member::readers`, so that objects expire later.
    _reader: Arc<()>,
}

impl Reading {
    /// `with_data` keeps the commands of the last segments, so that they are read only once.
    async fn open(options: History, member: Arc<Member>, with_data: bool) -> Result<Self> {
        "reading the archive".clone_into(&mut lock(&options.progress));
        let _reader = member.readers.clone();
        let own = member.cluster()?;
        let cluster = match &options.source {
            Source::Own => own.clone(),
            Source::OnlyOther => choose(&member.archive.objects, &|id| id != own).await?,
            Source::Cluster(wanted) => choose(&member.archive.objects, &|id| id == wanted).await?,
        };

        if cluster == own {
            // A history that is behind can still be read up to its last segment.
            drop(await_segment(&member, options.mailbox.timeout()).await);
        }

        let objects = member.archive.objects.of(&cluster);
        let current =
            if with_data { objects.load_with_data().await? } else { objects.load().await? };
        Ok(Self { current, options, member, cluster, objects, damaged: Mutex::default(), _reader })
    }

    /// Reads a part of a base. If it is damaged, later searches for a lineage avoid that base.
    async fn part(&self, base: &Base, number: usize) -> Result<Bytes> {
        let part = self.objects.part(base, number).await;
        if matches!(part, Err(Error::Invalid(_))) {
            lock(&self.damaged).insert(base.id);
        }
        self.checked(part, Some(base.id), 0)
    }

    async fn entries(&self, chapter: Id, place: Place) -> Result<Vec<Entry>> {
        self.checked(self.objects.entries(chapter, place).await, None, chapter.number)
    }

    /// Passes on the result of a read, and reports damage that it found. The read was from `base`,
    /// or from the chapter with this number; 0 stands for no chapter.
    fn checked<T>(&self, read: Result<T>, base: Option<Id>, chapter: u64) -> Result<T> {
        if let Err(Error::Invalid(reason)) = &read {
            self.report_damage(Damage {
                bases: Vec::from_iter(base),
                chapter,
                reason: reason.clone(),
            })?;
        }
        read
    }

    /// Reports damage, unless the history is that of another cluster, which has no archiver here.
    fn report_damage(&self, damage: Damage) -> Result<()> {
        if self.cluster == self.member.cluster()? {
            self.tell_archiver(damage);
        }
        Ok(())
    }

    /// Keeps the damage for the next poll. The archiver then raises the alarm and orders new bases.
    fn tell_archiver(&self, Damage { bases, chapter, reason }: Damage) {
        let mut all = lock(&self.member.damage);
        let all = all.get_or_insert_default();
        all.bases.retain(|base| !bases.contains(base));
        all.bases.extend(bases);
        all.chapter = all.chapter.max(chapter);
        all.reason = reason;
    }

    /// Repeats `work` for as long as each failure has found another damaged base, so that the next
    /// attempt uses an older one. `work` must be safe to repeat.
    async fn with_fallback<T, F: Future<Output = Result<T>>>(
        &self,
        work: impl Fn() -> F,
    ) -> Result<T> {
        loop {
            let known = lock(&self.damaged).len();
            match work().await {
                Err(Error::Invalid(_)) if lock(&self.damaged).len() > known => {}
                result => return result,
            }
        }
    }

    /// Sets the text that `History::progress` returns.
    fn report(&self, progress: impl fmt::Display) {
        *lock(&self.options.progress) = progress.to_string();
    }
}

/// The id of the only cluster in the destination that `fits`. If no cluster fits, or several
/// do, the error lists the candidates.
async fn choose(destination: &Objects, fits: &(dyn Fn(&str) -> bool + Sync)) -> Result<String> {
    let mut clusters = destination.clusters().await?;
    let problem = match clusters.iter().filter(|id| fits(id)).collect::<Vec<_>>()[..] {
        [only] => return Ok(only.clone()),
        [] => "the archive has no such cluster: check its URL. It has",
        _ => {
            clusters.retain(|id| fits(id));
            "the archive has several other clusters: choose one with --cluster ID, or History::cluster. They are"
        }
    };

    for cluster in &mut clusters {
        let ledger = destination.of(cluster).load().await?.ledger;
        let bytes: u64 = ledger.groups.values().filter_map(|group| Some(group.base()?.size)).sum();
        *cluster +=
            &format!(" (until {}, {bytes} bytes in its newest bases)", Point::at(ledger.time));
    }
    Err(Error::Invalid(format!("{problem}: [{}]", clusters.join(", "))))
}
