//! Replaces the live state by a past one. The past state is rebuilt, written as an ordinary backup,
//! and then restored like any other backup (R27).
//!
//! `unfinished.rs` calls `Reading::restore`, for a new restore, a resume or an undo. The steps are:
//! 1. Find the *lineage* of each group: a base (backup), and the archived entries up to the point.
//! 2. Check the replicas and all objects. A restore of all groups also replays each lineage on
//!    trial.
//! 3. Wait until the archive has the live states, so that the restore can be undone.
//! 4. *Take over* from the caller, which can then no longer cancel. A restore of all groups now
//!    writes its *record* into the catalogue, through the `Journal`. The record shows how far it
//!    has got, so that it can be resumed or undone after a crash. A restore of one state takes over
//!    only when its backup is ready.
//! 5. Rebuild each state, and replace the live one.
//! 6. Wait until the archive has the new states, and find the point that undoes the restore.
//!
//! Invariant (R55, R60): before the first group is replaced, every object is checked, every state has
//! been rebuilt, and every replica has answered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use futures::{FutureExt, StreamExt, stream};
use slog::info;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::lineage::Lineage;
use super::reports::{Restored, RestoredState};
use super::{Reading, flush, undo};
use crate::admin::restore::{Body, Incoming, with_retries};
use crate::archive::format::{Ledger, reason};
use crate::archive::journal::{Journal, Plan, Recorded, Unfinished};
use crate::archive::point::{Point, time_at};
use crate::archive::reader::Current;
use crate::base::internal::BackupLabel;
use crate::base::lock::lock;
use crate::base::plural::counted;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::applier::capture::write_snapshot;
use crate::runtime::driver::data_dir::blocking;
use crate::status::alarm::Kind;
use crate::store::Store;
use crate::types::Position;

/// How many groups are checked or rebuilt at a time.
const CONCURRENCY: usize = 4;
/// How many are replaced at a time, which mostly waits for other nodes.
const MAX_REPLACING: usize = 32;
/// A backup of up to this many bytes waits in memory, so that the next group can be rebuilt.
const SMALL_BACKUP: u64 = 512 << 10;

/// A long restore checks this often that it can still be undone.
const UNDO_CHECK: Duration = Duration::from_secs(10);

/// None if the restore of its group has not begun, or the group was restored already.
type Outcome = Option<Result<RestoredState>>;

/// What a restore is to do.
#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub(super) point: Point,
    /// The unfinished restore whose record this job takes over.
    pub(super) follows: Option<&'a Unfinished>,
    /// Whether this job skips the groups that the unfinished restore has done.
    pub(super) resumes: bool,
    /// Whether this job undoes the unfinished restore.
    pub(super) is_undo: bool,
    /// The sorted names of the groups that this job leaves as they are, because an operator has
    /// restored each of them alone since the unfinished restore began.
    pub(super) kept: &'a [String],
    /// Whether this job leaves out the groups with a replica that cannot take a backup now, instead
    /// of failing. A resume does not inherit that from a forced restore, because the node whose
    /// crash has stopped that restore may still be down.
    pub(super) skips_unfit: bool,
}

impl<'a> Job<'a> {
    /// The names of the groups that this job does not restore.
    fn skipped(self) -> BTreeSet<&'a str> {
        let resumed = self.follows.filter(|_| self.resumes);
        let done = resumed.into_iter().flat_map(|record| &record.done);
        done.chain(self.kept).map(String::as_str).collect()
    }
}

/// Takes the restore over from its caller, which can then no longer cancel it. Fails if the caller
/// has left.
type TakeOver<'a> = &'a (dyn Fn() -> Result<()> + Sync);

/// What the groups of one restore share while they are replaced.
struct Replacing<'a> {
    lineages: &'a [Lineage<'a>],
    take_over: TakeOver<'a>,
    /// None for a restore of one state.
    record: Option<Box<dyn Recorded>>,
    own: tokio::sync::Mutex<OwnHistory>,
}

/// The history of this node's cluster, which must have each state before that is replaced.
struct OwnHistory {
    current: Current,
    /// When the restore has last checked that it can be undone.
    checked: Instant,
}

impl Reading {
    /// Runs all checks, records the restore if it covers many groups, and replaces the states.
    pub(super) async fn restore(&self, job: Job<'_>, take_over: TakeOver<'_>) -> Result<Restored> {
        self.check_source(job.point).await?;
        let (mut lineages, mut left_out) = self.lineages(job.point)?;
        let mut own = Current::default();
        self.check_unmixed(job.point)?;

        let done = job.skipped();
        lineages.retain(|lineage| !done.contains(lineage.group.name.as_str()));
        left_out.retain(|name| !done.contains(name));
        // A resume continues a restore that has passed this check.
        if !job.resumes {
            self.check_none_missing(&left_out)?;
        }

        // From here on, `journal` is set only for a restore of all groups. One state is replaced by
        // one log entry, and needs no record.
        let journal = self.member.program.journal(self.options.mailbox.timeout())?;
        let journal = journal.as_deref().filter(|_| self.options.group.is_none());
        left_out.extend(self.check_replicas(job, journal, &mut lineages).await?);
        let mut lineages =
            self.check_all(lineages, journal.is_some(), &mut left_out).boxed().await?;
        // A record without groups would count as finished, and could no longer be undone.
        if let Some(name) = left_out.first().filter(|_| job.resumes && lineages.is_empty()) {
            return Err(Error::Invalid(format!(
                "the history of each remaining group, such as {name:?}, lacks that time or is \
                 damaged. Nothing was replaced. Use `raftctl restore --undo`, or `--abandon` to \
                 leave the groups as they are"
            )));
        }

        self.await_replaced_states(&lineages, &mut own).await?;
        // Check the replicas again, because the other checks may have taken hours.
        left_out.extend(self.check_replicas(job, journal, &mut lineages).await?);
        // Before it replaces a group, a restore writes a *claim* to it into the record. A claim of
        // the unfinished restore may still take effect. A resume inherits the claims to the groups
        // that it restores. If this job drops any claim, `fence` first makes sure that none takes
        // effect later (R60).
        let drops_claims = !job.resumes || !left_out.is_empty();
        if let Some((journal, former)) = journal.zip(job.follows).filter(|_| drops_claims) {
            self.options.fence(journal, former.id).await?;
        }

        let lineages = &lineages;
        let before = own.ledger.clone();
        let mut record = None;
        // A restore that leaves every group out must not clear the record of another.
        if let Some(journal) = journal.filter(|_| job.resumes || !lineages.is_empty()) {
            take_over()?;
            let plan = self.plan(job, &before);
            // 0 means that no unfinished restore is replaced.
            let follows = job.follows.map_or(0, |record| record.id);
            record = journal.begin(plan, lineages.len(), follows, job.resumes).await?;
        }

        let own = OwnHistory { current: own, checked: Instant::now() };
        let replacing = Replacing { lineages, take_over, record, own: own.into() };
        let mut restored = self.replace(job, replacing, &before).boxed().await?;
        restored.left_out.extend(left_out.into_iter().map(str::to_owned));
        Ok(restored)
    }

    /// Refuses to leave a live group in its present state, unless the caller has allowed that. A
    /// missing group that does not exist here must not block the restore of a lost cluster (R87).
    fn check_none_missing(&self, missing: &BTreeSet<&str>) -> Result<()> {
        if missing.is_empty() || self.options.skips_missing || self.options.is_forced {
            return Ok(());
        }
        let mut live = self.member.program.groups()?;
        live.retain(|_, name| missing.contains(name.as_str()));
        let Some(name) = live.values().min() else { return Ok(()) };

        Err(Error::Invalid(format!(
            "the history lacks that point for {}, such as {name:?}. Nothing was replaced. Choose \
             another point from `raftctl history`. To leave such groups as they are, and restore \
             the others, add --skip-missing, or use History::skip_missing",
            counted(live.len(), "existing group", "existing groups")
        )))
    }

    fn plan(&self, job: Job<'_>, own: &Ledger) -> Plan {
        Plan {
            cluster: self.cluster.clone(),
            point: job.point.to_string(),
            is_forced: self.options.is_forced,
            undo_after: Some(own.undo),
            is_undo: job.is_undo,
        }
    }

    /// Removes the lineages that the job leaves out because of their replicas, and returns their
    /// names.
    async fn check_replicas<'a>(
        &self,
        job: Job<'_>,
        journal: Option<&dyn Journal>,
        lineages: &mut Vec<Lineage<'a>>,
    ) -> Result<Vec<&'a str>> {
        let Some(journal) = journal else { return Ok(Vec::new()) };
        self.report("checking the replicas");
        let groups = Vec::from_iter(lineages.iter().map(|lineage| lineage.group.name.clone()));
        let unfit = BTreeMap::from_iter(journal.unfit_groups(&groups).await?);
        let Some((name, why)) = unfit.first_key_value() else { return Ok(Vec::new()) };

        let has_others = unfit.len() < groups.len();
        if job.skips_unfit && has_others {
            let mut names =
                Vec::from_iter(lineages.iter().map(|lineage| lineage.group.name.as_str()));
            names.retain(|name| unfit.contains_key(*name));
            lineages.retain(|lineage| !unfit.contains_key(&lineage.group.name));
            return Ok(names);
        }

        let advice =
            if has_others { ". To restore the others, use --force, or History::force" } else { "" };
        let reason = format!(
            "{} of {} groups cannot be restored now, such as {name:?}: {why}. Nothing was \
             replaced{advice}",
            unfit.len(),
            groups.len()
        );
        Err(Error::not_ready(reason))
    }

    /// Returns the lineages that can be restored. A forced restore of all groups leaves the others
    /// out.
    async fn check_all<'a>(
        &'a self,
        lineages: Vec<Lineage<'a>>,
        is_all: bool,
        left_out: &mut BTreeSet<&'a str>,
    ) -> Result<Vec<Lineage<'a>>> {
        let count = lineages.len();
        let (mut lineages, mut failed) = self.fetch(lineages).await?;
        if is_all {
            failed.extend(self.try_replays(&lineages).await?);
            lineages.retain(|lineage| !failed.contains_key(&*lineage.group.name));
        }

        left_out.extend(failed.keys().copied());
        match failed.first_key_value() {
            None => Ok(lineages),
            Some((_, why)) if !is_all => Err(Error::Invalid(why.clone())),
            Some(_) if self.options.is_forced => Ok(lineages),
            Some((name, why)) => Err(Error::Invalid(format!(
                "{} of {count} groups cannot be restored, such as {name:?}: {why}. Nothing was \
                 replaced. To restore the others, use --force, or History::force, which also \
                 accepts changed replies",
                failed.len()
            ))),
        }
    }

    /// Replays every lineage on trial, and returns the reason of each failure by group. It drops
    /// each state at once, because the states of all groups may not fit on this node together.
    async fn try_replays<'a>(&self, lineages: &[Lineage<'a>]) -> Result<BTreeMap<&'a str, String>> {
        let count = lineages.len();
        let replay = |number: usize| self.replay(&lineages[number]).map(|state| state.map(drop));
        let mut replays = stream::iter(0..count).map(replay).buffered(CONCURRENCY).enumerate();
        let mut failed = BTreeMap::new();
        while let Some((number, replayed)) = replays.next().await {
            self.report(format_args!("checking group {} of {count}", number + 1));
            match replayed {
                Err(Error::Invalid(why)) => _ = failed.insert(&*lineages[number].group.name, why),
                other => other?,
            }
        }
        Ok(failed)
    }

    /// Replaces the states, waits until the archive has them, and finds the point that undoes that.
    async fn replace(&self, job: Job<'_>, all: Replacing<'_>, before: &Ledger) -> Result<Restored> {
        let lineages = all.lineages;
        let outcomes = self.restore_all(&all).await;
        let mut kept = job.kept.to_vec();
        for (lineage, outcome) in lineages.iter().zip(&outcomes) {
            if outcome.is_none() {
                kept.push(lineage.group.name.clone());
            }
        }
        let (mut states, failure) = split(lineages, outcomes);

        // If certainly nothing was replaced, and there is no record to resume, the error is
        // returned as it is. Any other failure becomes `Unknown` below.
        let cause = match failure {
            Some((_, error))
                if all.record.is_none() && states.is_empty() && !error.outcome_unknown() =>
            {
                return Err(error);
            }
            failure => failure.map(|(group, e)| format!("{group} has failed: {}", reason(e))),
        };
        let done = format!("after {} of {} groups", states.len(), lineages.len());
        if let Some((record, cause)) = all.record.as_ref().zip(cause.as_ref()) {
            record.fail(cause).await;
            return Err(Error::unknown(format!(
                "the restore has stopped {done}, because {cause}. Continue with `raftctl restore \
                 --resume` or `--undo`, or with History::resume or History::undo"
            )));
        }

        self.report("archiving the restored state");
        let is_flushed = flush(&self.member, self.options.mailbox.timeout()).await.is_ok();
        // States have been replaced, so an error only shows in the result.
        let mut own = all.own.into_inner().current;
        let is_archived = self.reload(&mut own).await.is_ok() && is_flushed;

        let undo = undo::find(before, &own.ledger, lineages, &mut states);
        // After an unfinished restore, the undo must also cover the groups which that one replaced.
        let undo_after = job.follows.and_then(|record| record.plan.undo_after);
        let whole = undo_after.and_then(|after| undo::point_after(&own.ledger, after, job.kept));
        // If this job is itself the undo to that point, the point would only repeat it.
        let undo = whole.filter(|point| *point != job.point).or(undo);

        if let Some(cause) = cause {
            let undo = undo.map(|undo| format!(". To undo it, even after that, use {undo}"));
            let done = if lineages.len() > 1 { format!(", {done}") } else { String::new() };
            return Err(Error::unknown(format!(
                "the restore of {cause}{done}. Repeat the restore to {}{}",
                job.point,
                undo.unwrap_or_default()
            )));
        }

        self.member.root()?.replica.set_alarm(Kind::FormerHistory, None);
        let is_sequel = undo_after.is_some();
        Ok(Restored { states, left_out: Vec::new(), undo, is_archived, is_sequel, kept })
    }

    /// Restores the groups concurrently, and returns their outcomes in the order of the lineages.
    /// `permits` limits how many are being rebuilt, and `MAX_REPLACING` how many are in progress.
    async fn restore_all(&self, all: &Replacing<'_>) -> Vec<Outcome> {
        let has_failed = &AtomicBool::new(false);
        let permits = &Semaphore::new(CONCURRENCY);
        // After a failure no further group begins, and those that have begun are finished.
        let restore = |number: usize| async move {
            let attempt = || async move {
                let permit = permits.acquire().await.ok().filter(|_| !has_failed.load(SeqCst));
                let Some(permit) = permit else { return Ok(None) };
                self.restore_group(all, number, permit).boxed().await
            };

            // The caller of a single restore gets the first error. Among many groups, an attempt
            // that has replaced nothing is repeated, so that one election does not stop them all.
            let restored = match all.lineages.len() {
                1 if all.record.is_none() => attempt().await,
                _ => with_retries(&self.options.mailbox.replica.config, attempt).await,
            };
            if restored.is_err() {
                has_failed.store(true, SeqCst);
            }
            restored.transpose()
        };
        stream::iter(0..all.lineages.len()).map(restore).buffered(MAX_REPLACING).collect().await
    }

    /// Replaces the live state of a group by the backup. Returns false if the group was restored
    /// already.
    async fn commit(
        &self,
        all: &Replacing<'_>,
        lineage: &Lineage<'_>,
        root: &Mailbox,
        backup: Incoming,
    ) -> Result<bool> {
        {
            // The lock is held during the check, so no other group passes this point meanwhile.
            let OwnHistory { current: own, checked } = &mut *all.own.lock().await;
            if checked.elapsed() > UNDO_CHECK && !self.options.is_forced {
                self.await_replaced_states(std::slice::from_ref(lineage), own).await?;
                *checked = Instant::now();
            }
        }

        if let Some(record) = &all.record {
            return record.restore(&lineage.group.name, backup).await;
        }
        (all.take_over)()?;
        self.member.program.restore(root, &lineage.group.name, backup).await.map(|()| true)
    }

    /// Rebuilds the state of one group, writes it as a backup, and restores that. `permit` allows
    /// the rebuild, and a small backup gives it up early. None if the group was restored already.
    async fn restore_group(
        &self,
        all: &Replacing<'_>,
        place: usize,
        permit: SemaphorePermit<'_>,
    ) -> Result<Option<RestoredState>> {
        let lineage = &all.lineages[place];
        let number = format!("{} of {}", place + 1, all.lineages.len());
        let name = &lineage.group.name;
        let title = lineage.group.title();
        let root = self.member.root()?.with_timeout(self.options.mailbox.timeout());

        let mut state = self.replay(lineage).await?;
        self.report(format_args!("writing a backup of {title}"));
        // The backup is written in the protocol version of the live cluster, if that is newer.
        state.membership.protocol = state.membership.protocol.max(root.replica.view().protocol());
        let index = state.index;
        let time = time_at(state.time);

        // A fencing token begins with its term, and the restore continues above the term of the
        // backup (R61). For the history of another cluster, that is the highest term that any group
        // of this name has had, also after the point.
        let named = self.current.ledger.groups.values().filter(|group| group.name == *name);
        let is_foreign = self.cluster != self.member.cluster()?;
        let terms = named.filter(|_| is_foreign).map(|group| group.last().term);
        let position = Position { index, term: terms.fold(lineage.span.last.term, u64::max) };

        let (state, capture) = state.call(|store| Store::capture(store)).await?;
        let written = blocking(move || {
            // The closure takes the whole state, so that the Store is dropped here.
            let state = state;
            write_snapshot(
                &state.scratch.files,
                position,
                state.membership.clone(),
                capture,
                |_| Ok(()),
            )?;
            Ok((state.scratch.files.open_snapshot(position)?, state.scratch.clone()))
        });
        let unwritten =
            |error| Error::Invalid(format!("no backup of {title} was written: {error}"));
        let (reader, scratch) = written.await.map_err(unwritten)?;

        let meta = reader.meta().clone();
        let label = BackupLabel { group: lineage.id, name: name.clone(), ..Default::default() };
        let progress = self.options.progress.clone();
        let size = meta.size >> 20;
        let mut sent = 0;
        let chunks = reader.chunks().inspect(move |chunk| {
            sent += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
            *lock(&progress) =
                format!("replacing {title} ({number}): {} of {size} MiB sent", sent >> 20);
        });

        let mut chunks: Body = Box::new(chunks);
        // A small backup moves to memory, which frees its directory and its permit. A large one
        // keeps both until this function returns.
        if meta.size <= SMALL_BACKUP {
            let all = blocking(move || Ok(chunks.collect::<Result<Vec<_>, _>>()?)).await?;
            chunks = Box::new(all.into_iter().map(Ok));
            drop((scratch, permit));
        }

        let backup = Incoming { meta, label, chunks: Mutex::new(chunks) };
        if !self.commit(all, lineage, &root, backup).await? {
            return Ok(None);
        }
        info!(root.replica.logger, "restored from the archive"; "group" => ?name, "to" => %lineage.point,
            "index" => index, "cluster" => &self.cluster);
        Ok(Some(RestoredState { group: lineage.group.label(), index, time, undo: None }))
    }
}

/// The restored states, and one failure with the title of its group. A failure with an unknown
/// outcome is preferred, because it may have replaced a state.
fn split(
    lineages: &[Lineage<'_>],
    outcomes: Vec<Outcome>,
) -> (Vec<RestoredState>, Option<(String, Error)>) {
    let mut states = Vec::new();
    let mut failures = Vec::new();
    for (lineage, outcome) in lineages.iter().zip(outcomes) {
        match outcome.transpose() {
            Ok(state) => states.extend(state),
            Err(error) => failures.push((lineage.group.title(), error)),
        }
    }
    (states, failures.into_iter().max_by_key(|(_, error)| error.outcome_unknown()))
}
