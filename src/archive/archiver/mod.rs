//! The archiver: on the leader, it collects what the replicas of all nodes have applied, and writes
//! one segment in each round. With many groups, that is the leader of the catalogue.
//!
//! `service.rs` calls `run` on every node, and `finish` after the node has stopped. Each turn of
//! `Archiver::run` takes these steps:
//! 1. It confirms that this node still leads, and begins to delete expired objects if that is due
//!    (`retention`).
//! 2. It *polls* the members: each reports its new entries and finished backups, and gets a
//!    *notice* with the state of the archive (`poll`).
//! 3. It records the damage that checks have found (`reread`, `retention`).
//! 4. If a *round* is due, it fetches the new entries, and writes them as one object, a *segment*
//!    (`collect`), which also names the groups that are not completely archived (`lag`). It then
//!    orders the backups, or *bases*, that are due (`orders`).
//! 5. If the *chapter*, a series of segments, is long enough or history is to expire, it begins the
//!    next chapter. For that it writes a *ledger*, which describes the whole history so far.
//!
//! `archive/mod.rs` lists the other terms. Times are milliseconds since 1970.
//!
//! Invariants (R55):
//! - Every name that it writes has its term, and readers follow the highest term.
//! - It lets members drop entries, and deletes objects, only after it has written what replaces
//!   them and has then confirmed that it still leads. So the next archiver finds that.

mod clocks;
mod collect;
mod copies;
mod lag;
mod orders;
mod poll;
mod reread;
mod reserve;
mod retention;
mod room;
mod roster;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use slog::warn;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::destination::Objects;
use super::format::{self, Answer, Chapter, Contents, Damage, Id, Ledger, Notice, Segment, reason};
use super::member::Member;
use super::point::{Point, millis};
use super::reader::Current;
use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::types::{NodeId, Term};

/// A chapter ends after this many segments or pieces. A reader reads each segment of the last one.
const MAX_SEGMENTS: u64 = 256;
const MAX_PIECES: usize = 100_000;
/// The pause between two rounds while a caller waits, a base is ordered, or much is written.
const SHORT_PAUSE: Duration = Duration::from_millis(200);
/// A segment or a backlog counts as large above `Archive::max_backlog` divided by this.
const BUSY_SHARE: usize = 64;
/// The longest pause between two polls, and before a failed request is repeated.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The pause of an archiver that may not continue the history.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);
/// A leader that shuts down takes at most this long to archive its last entries.
const LAST_ROUND: Duration = Duration::from_secs(3);

/// Archives whenever this node leads. `begun` is the last term in which this node has claimed the
/// ledger, and so may have written to the archive. It is 0 if this node has never claimed it.
pub(super) async fn run(member: &Arc<Member>, root: &Mailbox, begun: &AtomicU64) -> Infallible {
    let mut status = root.watch();
    loop {
        // The sender lives in `root`, so neither wait can fail.
        let term = status.wait_for(|s| s.is_leader()).await.map_or(0, |s| s.term);
        let tenure = Arc::new(Tenure::default());
        let lead = async {
            loop {
                let archive =
                    async { Archiver::begin(member, term, begun, &tenure).await?.run().await };
                let Err(error) = archive.await;
                pause_after(member, error).await;
            }
        };

        let watch = roster::watch(&tenure.roster, member, root);
        tokio::select! {
            biased;
            _ = status.wait_for(|s| !s.is_leader() || s.term != term) => {}
            _ = async { tokio::join!(biased; watch, lead) } => {}
        }
    }
}

/// Archives the last entries of a node that has stopped, if no other node has taken over.
pub(super) async fn finish(member: &Arc<Member>, root: &Mailbox, begun: &AtomicU64) {
    let term = begun.load(SeqCst);
    if term == 0 || term != root.replica.status.borrow().term {
        return;
    }

    let round = async {
        let mut archiver = Archiver::begin(member, term, begun, &Arc::default()).await?;
        archiver.list_groups()?;
        archiver.poll().await;
        archiver.round(member.clock()).await
    };
    if let Err(error) = timeout(LAST_ROUND, round).await.unwrap_or(Err(Error::Timeout)) {
        warn!(root.replica.logger, "the last commands before the shutdown are not archived"; "error" => reason(error));
    }
}

/// Publishes the error as the cause of the archive's delay, and waits before the next attempt.
async fn pause_after(member: &Member, error: Error) {
    member.notice.send_modify(|notice| notice.cause = reason(error));
    sleep(member.archive.interval.min(MAX_PAUSE)).await;
}

/// What the archivers of one term share. After an error, the next one begins from what is written.
#[derive(Default)]
struct Tenure {
    roster: Mutex<roster::Roster>,
    room: Mutex<room::Room>,
}

/// One attempt of a leader to archive. An error drops it, and [`run`] begins another one.
struct Archiver {
    tenure: Arc<Tenure>,
    member: Arc<Member>,
    /// The Mailbox of the node's own Raft. With many groups, that is the catalogue.
    root: Mailbox,
    objects: Objects,
    term: Term,
    /// During a round, this ledger is ahead of the one in the destination.
    ledger: Ledger,
    /// The places of the pieces of the current chapter.
    contents: Contents,
    /// The number of segments in the current chapter.
    segments: u64,
    /// The highest number of any chapter so far. It is above that of `ledger` if a later ledger was
    /// damaged.
    number: u64,
    /// The time of the last segment.
    written: u64,
    /// The time of the last segment that recorded a change.
    idle_since: u64,
    /// The newest restorable time that the destination records, for the [`Notice`].
    restorable: u64,
    followed: copies::Followed,
    changes: roster::Changes,
    /// Set if this archiver has begun by deleting expired objects from a full destination (`room`):
    /// the time before which they had expired. `run` takes it after the first poll.
    made_room: Option<u64>,
    /// The last answer of each member that responds.
    answers: BTreeMap<NodeId, Answer>,
    /// The error of each member that does not respond.
    silent: BTreeMap<NodeId, String>,
    /// What each member must add to its clock.
    skews: BTreeMap<NodeId, i64>,
    /// By group: the node that has last been seen to lead it, and the `Answer::run` of that node,
    /// which changes with a restart. Such a node offers every acknowledged write of the group.
    leaders: BTreeMap<u64, (NodeId, u64)>,
    /// For how many rounds no member has had the next entry of a group.
    stuck: BTreeMap<u64, u32>,
    orders: orders::Orders,
    retention: retention::Retention,
    reread: reread::Reread,
    /// The last gap or damage, and when it was found.
    loss: Option<(String, Instant)>,
}

impl Archiver {
    /// Loads the history from the destination, claims it, and begins a chapter of this term.
    async fn begin(
        member: &Arc<Member>,
        term: Term,
        begun: &AtomicU64,
        tenure: &Arc<Tenure>,
    ) -> Result<Self> {
        if begun.load(SeqCst) != term {
            // `claim_ledger` needs the index of the first entry of this term. A linearizable read
            // waits for that entry.
            member.root()?.catch_up().await?;
        }

        let objects = member.objects()?;
        // A list with few retries reports an outage at once. The load below uses all retries, so
        // that it does not mistake a brief failure for damage.
        objects.brief().ledgers().await?;
        let Current { ledger, contents, segments, damage, unreadable, number, .. } =
            objects.load().await?;
        // This node cannot read an object that other nodes may be able to read. If it wrote a
        // ledger without that object, all nodes would lose that part of the history.
        if let Some(cause) = unreadable {
            let advice = "Let this node read it, or let another node lead. If no node can read it, \
                move it away, which gives up the times that need it";
            return Err(Error::not_ready(format!("{cause}. {advice}")));
        }

        let mut archiver = Self {
            tenure: tenure.clone(),
            member: member.clone(),
            root: member.root()?,
            objects,
            term,
            written: ledger.time,
            idle_since: member.clock(),
            restorable: 0,
            ledger,
            contents,
            segments,
            number,
            followed: copies::Followed::default(),
            changes: roster::Changes::default(),
            made_room: None,
            answers: BTreeMap::new(),
            silent: BTreeMap::new(),
            skews: BTreeMap::new(),
            leaders: BTreeMap::new(),
            stuck: BTreeMap::new(),
            orders: orders::Orders::default(),
            retention: retention::Retention::default(),
            reread: reread::Reread::default(),
            loss: None,
        };

        if let Err(error) = archiver.claim_ledger(begun.load(SeqCst)) {
            // Only an operator can end this refusal, and each attempt reads a whole chapter. So the
            // pause is long.
            let reason = reason(error);
            member.notice.send_modify(|notice| notice.cause.clone_from(&reason));
            sleep(REFUSED_PAUSE).await;
            return Err(Error::not_ready(reason));
        }
        begun.store(term, SeqCst);

        if damage.is_some() {
            archiver.ledger.damaged_at = member.clock();
        }
        archiver.made_room = archiver.make_room().await?;

        // Term 0 means that the destination has no ledger. If an earlier notice has reported a
        // written segment, that history has disappeared.
        let is_emptied =
            archiver.ledger.id.term == 0 && archiver.member.notice.borrow().written > 0;
        archiver.begin_next_chapter(None).await?;
        if let Some(damage) = damage {
            archiver.report_loss(damage);
        } else if is_emptied {
            let loss = "the destination has lost the history, so a new one begins: check its mount";
            archiver.report_loss(loss.to_owned());
        }
        Ok(archiver)
    }

    /// Polls the members, and writes segments and chapters when they are due, until an error.
    async fn run(mut self) -> Result<Infallible> {
        let mut due = Instant::now();
        loop {
            let began = Instant::now();
            let time = self.member.clock();
            let skew = self.member.skew.load(SeqCst);

            if let Err(error) = self.root.catch_up().await {
                pause_after(&self.member, error).await;
                continue;
            }
            self.check_leading().await?;

            self.sweep().await?;
            self.list_groups()?;
            self.poll().await;

            if let Some(cutoff) = self.made_room.take() {
                self.skip_outdated(cutoff).await?;
            }
            self.reread().await?;
            for damage in Vec::from_iter(self.answers.values().filter_map(|a| a.damage.clone())) {
                self.repair(damage).await?;
            }

            // `time` was read before the poll. If the poll has corrected this node's clock by more
            // than a second, begin again with the corrected time.
            if self.member.skew.load(SeqCst).abs_diff(skew) > millis(MAX_PAUSE) {
                continue;
            }
            let time = time.min(self.member.clock());

            let large_backlog = (self.member.archive.max_backlog / BUSY_SHARE) as u64;
            // A round begins early if a caller waits for it, if a member's memory fills with
            // entries, or if a member has finished a base.
            let is_urgent =
                |a: &Answer| a.is_awaited || a.backlog > large_backlog || !a.bases.is_empty();
            let is_due = began >= due || !self.stuck.is_empty() || self.changes.are_urgent();
            if is_due || self.answers.values().any(is_urgent) {
                due = began + self.round(time).await?;
            }

            let cutoff = self.cutoff();
            let ends_chapter = cutoff.is_some()
                || self.segments >= MAX_SEGMENTS
                || self.contents.places.len() >= MAX_PIECES;
            self.check_followed(ends_chapter).await?;
            if ends_chapter {
                self.begin_next_chapter(cutoff).await?;
            }

            sleep_until(due.min(began + MAX_PAUSE)).await;
        }
    }

    async fn check_leading(&self) -> Result<()> {
        let status = self.root.status().await?;
        if status.is_leader() && status.term == self.term { Ok(()) } else { Err(Error::NoLeader) }
    }

    /// Archives what a poll after `time` has found. Returns the time until the next round.
    async fn round(&mut self, time: u64) -> Result<Duration> {
        let mut segment = Segment { previous: self.ledger.time, time, ..Segment::default() };
        segment.applied = Some(lock(&self.member.tails).applied);
        self.accept_created(&mut segment);
        let data = self.collect(&mut segment).await;
        self.accept_deleted(&mut segment);
        self.accept_bases(&mut segment);
        let lagging =
            self.ledger.groups.iter().filter(|(id, group)| self.lag(**id, group).is_some());
        segment.lagging = lagging.map(|(id, _)| (*id, self.lags_since(*id))).collect();
        self.accept_restoring(&mut segment);

        let Segment { created, pieces, bases, deleted, revoked, lagging, .. } = &segment;
        let is_awaited = self.answers.values().any(|answer| answer.is_awaited);
        let changes = created.len() + pieces.len() + bases.len() + deleted.len() + revoked.len();
        let has_news = changes > 0
            || segment.restoring.as_ref() != self.ledger.restoring()
            || !lagging.keys().eq(self.ledger.lagging.keys());
        let size: usize = data.iter().map(Bytes::len).sum();
        if has_news {
            self.idle_since = time;
        }

        // Only a written segment makes a time restorable, so an idle cluster writes empty ones. The
        // next is due when the last one is as old as the cluster had been idle when it was written:
        // after 1, 2, 4, 8 seconds of idleness, and so on.
        let is_due = time.abs_diff(self.written) >= self.written.saturating_sub(self.idle_since);
        let is_written = has_news || is_awaited || is_due;
        if is_written {
            let frame = format::frame(&segment);
            self.contents.add(self.segments, pieces, frame.len() as u64);
            self.put(self.ledger.id.segment(self.segments), [vec![frame], data].concat()).await?;
            self.segments += 1;
            self.written = time;
        }

        self.ledger.finish(&segment);
        if is_written || zoo::has(Bug::IdleTimeClaimed) {
            self.restorable = self.newest();
        }
        if !deleted.is_empty() {
            lock(&self.tenure.roster).forget(&self.ledger);
        }
        self.order_bases(time);

        let archive = &self.member.archive;
        let is_busy = size > archive.max_backlog / BUSY_SHARE;
        if size >= collect::MAX_SEGMENT {
            Ok(Duration::ZERO)
        } else if is_awaited || !created.is_empty() || self.orders.are_recent(time) || is_busy {
            Ok(SHORT_PAUSE.min(archive.interval))
        } else {
            Ok(archive.interval)
        }
    }

    /// Repeats a write until it succeeds, so that no later object is written before this one. It
    /// fails if the current ledger has disappeared, or if the destination counts as full (`room`).
    async fn put(&self, name: String, chunks: Vec<Bytes>) -> Result<()> {
        // A new history has no ledger yet whose presence could be checked.
        if self.ledger.id == Id::default() {
            return self.objects.brief().put(&name, chunks).await;
        }

        // Only a write that fails while the ledger can be read counts as a refusal. If reads fail
        // too, the destination is down, and not full.
        let mut refusals = 0;
        loop {
            let written = match self.check_ledger().await {
                Ok(()) => {
                    refusals += 1;
                    self.objects.brief().put(&name, chunks.clone()).await
                }
                Err(missing @ Error::Invalid(_)) => return Err(missing),
                Err(error) => {
                    refusals = 0;
                    Err(error)
                }
            };

            let Err(error) = written else { return Ok(()) };
            if lock(&self.tenure.room).is_due(refusals, self.sweep_period()) {
                return Err(error);
            }
            pause_after(&self.member, error).await;
        }
    }

    /// Returns `Invalid` if the destination lacks the current ledger. That happens if a file system
    /// is mounted over the directory. The mounted one may hold the real history, which this
    /// archiver must not overrule by writing there.
    async fn check_ledger(&self) -> Result<()> {
        let name = self.ledger.id.ledger();
        let mut read = self.objects.brief().read(&name, 0..1).await;
        if let Err(Error::Invalid(_)) = read {
            // Confirm the damage with all retries.
            read = self.objects.read(&name, 0..1).await;
        }
        let Err(Error::Invalid(reason)) = read else { return read.map(drop) };

        if !self.objects.ledgers().await?.contains(&self.ledger.id) {
            return Err(Error::Invalid(reason));
        }
        // The ledger is listed, but cannot be read. The next poll finds this report of damage, and
        // `repair` then writes a new ledger.
        lock(&self.member.damage).get_or_insert(Damage { reason, ..Damage::default() });
        Ok(())
    }

    /// Ends the current chapter, and begins the next one. It writes the *contents* of the old
    /// chapter, which say where its pieces are, and then a new ledger. With a `cutoff`, that ledger
    /// lacks the history that has expired before this time.
    async fn begin_next_chapter(&mut self, cutoff: Option<u64>) -> Result<()> {
        let id = self.ledger.id;
        let segments = std::mem::take(&mut self.segments);
        self.number = self.number.saturating_add(1);
        let next = Id { term: self.term, number: self.number, time: self.member.clock() };

        let contents = std::mem::take(&mut self.contents);
        if !contents.places.is_empty() {
            self.put(next.contents(), vec![format::frame(&contents)]).await?;
            let until = Some(self.ledger.time);
            self.ledger.chapters.push(Chapter { id, next, segments, until });
        }

        if let Some(cutoff) = cutoff {
            self.ledger.expire(cutoff);
        }
        let ledger = Ledger { id: next, ..self.ledger.clone() };
        self.put(next.ledger(), vec![format::frame(&ledger)]).await?;
        self.ledger = ledger;
        self.restorable = self.newest();
        Ok(())
    }

    /// The time up to which all groups are archived. It is 0 if that time lies in a gap, and the
    /// members then keep the time that they know. A base that is dated more than a second ahead
    /// does not cause a 0, because `notice` raises an alarm for it.
    fn newest(&self) -> u64 {
        let is_in_gap = self.ledger.ends_before_base(self.member.clock() + millis(MAX_PAUSE));
        if is_in_gap { 0 } else { self.ledger.newest() }
    }

    fn report_loss(&mut self, loss: String) {
        warn!(self.root.replica.logger, "a part of the history cannot be restored"; "reason" => &loss);
        self.root.replica.metrics().counter(LOSSES.0, LOSSES.1).increment(1);
        self.loss = Some((loss, Instant::now()));
    }

    /// The state of the archive, which each poll sends to the members for their health.
    fn notice(&self) -> Notice {
        let worst = self.ledger.lagging.iter().min_by_key(|(_, since)| **since);
        let cause = worst.and_then(|(id, _)| self.explain_lag(*id)).unwrap_or_default();

        let patience = self.member.patience(&self.root.replica);
        let loss = self.loss.clone().filter(|(_, found)| found.elapsed() < patience);
        let alarm = loss.map(|(loss, _)| loss).or_else(|| self.orders.alarm());
        let clock = self.member.clock();
        let latest = self.ledger.latest();
        let ahead = latest.filter(|(time, _)| *time > clock + millis(patience)).map(|(time, group)| {
            let advice = "can be restored only by index: fix the clocks, run `raftctl reset-time`, and write to it";
            format!("{} has the future time {}, and {advice}", group.title(), Point::at(time))
        });
        let failure = self.retention.failure.clone().or_else(|| self.reread.failure());
        let unfit_store = self.answers.values().find_map(|answer| answer.unfit_store.clone());
        let alarm = alarm.or(failure).or(ahead).unwrap_or_default();

        let latest = latest.map_or(0, |(time, _)| time);
        let chapter = self.ledger.id;
        let written = self.written;
        let newest = self.newest();
        let restorable = Some(self.restorable);
        // 0 shows the members that this archiver has not compared the clocks yet.
        let clock = if self.answers.is_empty() { 0 } else { clock };
        Notice { chapter, newest, written, cause, alarm, clock, latest, unfit_store, restorable }
    }
}

/// The name of a counter, and its description.
pub(super) const LOSSES: (&str, &str) = (
    "raftline_archive_losses_total",
    "Gaps and damaged objects that this node has found in the archive",
);
