//! Replaces the live state by a past one, which becomes an ordinary backup for that (R27).
//!
//! Invariant (R55): every object that any group needs is checked before the first one is replaced.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use slog::info;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::chain::{self, Chain};
use super::reports::{Restored, RestoredState};
use super::{Reading, flush, undo};
use crate::admin::restore::{Body, Incoming};
use crate::archive::format::reason;
use crate::archive::point::{Point, time_at};
use crate::base::internal::BackupLabel;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::runtime::driver::applier::capture::write_snapshot;
use crate::runtime::driver::data_dir::blocking;
use crate::store::Store;
use crate::types::Position;

/// How many groups are checked or rebuilt at a time.
const CONCURRENCY: usize = 4;
/// How many are replaced at a time, which mostly waits for other nodes.
const MAX_REPLACING: usize = 32;
/// A backup of up to this many bytes waits in memory, so that the next group can be rebuilt.
const SMALL_BACKUP: u64 = 512 << 10;

/// The pieces of this many groups are listed in memory at a time.
const BATCH: usize = 256;

/// A long restore checks this often that it can still be undone.
const UNDO_CHECK: Duration = Duration::from_secs(10);

/// None if the restore of its group has not begun.
type Outcome = Option<Result<RestoredState>>;

impl Reading {
    pub(super) async fn restore(&self, point: Point) -> Result<Restored> {
        let (mut chains, mut left_out) = self.chains(point)?;
        // For one group, the replay is that check.
        if chains.len() > 1 {
            left_out.extend(self.check_all(&chains).await?);
            chains.retain(|chain| !left_out.contains(&*chain.group.name));
        }
        let before = self.prepare_undo(&chains).await?;
        let (mut states, failure) = match split(&chains, self.restore_all(&chains).await) {
            (states, Some((_, error))) if states.is_empty() && !error.outcome_unknown() => {
                return Err(error);
            }
            some => some,
        };
        self.report("archiving the restored state");
        let is_flushed = flush(&self.member, self.options.mailbox.timeout()).await.is_ok();
        // States have been replaced, so an error only shows in the result.
        let after = self.member.objects()?.load().await.ok();
        let undo = after
            .as_ref()
            .and_then(|after| undo::find(&before, &after.ledger, &chains, &mut states));
        if let Some((group, error)) = failure {
            let undo = undo.map(|undo| format!(". To undo it, even after that, use {undo}"));
            let done = (chains.len() > 1)
                .then(|| format!(", after {} of {} groups", states.len(), chains.len()));
            let (done, undo, why) =
                (done.unwrap_or_default(), undo.unwrap_or_default(), reason(error));
            return Err(Error::unknown(format!(
                "the restore of {group} has failed{done}: {why}. Repeat the restore to {point}{undo}"
            )));
        }
        let left_out = left_out.into_iter().map(str::to_owned).collect();
        Ok(Restored { states, left_out, undo, is_archived: is_flushed && after.is_some() })
    }

    async fn restore_all(&self, chains: &[Chain<'_>]) -> Vec<Outcome> {
        let (count, has_failed, mut outcomes) = (chains.len(), &AtomicBool::new(false), Vec::new());
        let (checked, turns) = (&Mutex::new(Instant::now()), &Semaphore::new(CONCURRENCY));
        while outcomes.len() < count && !has_failed.load(SeqCst) {
            let first = outcomes.len();
            let batch = &match self.linked(&chains[first..]).await {
                Ok(batch) => batch,
                Err(error) => {
                    outcomes.push(Some(Err(error)));
                    break;
                }
            };
            // After a failure no further group begins, and those that have begun are finished.
            let restore = |number: usize| async move {
                let turn = turns.acquire().await.ok()?;
                (!has_failed.load(SeqCst)).then_some(())?;
                let restored = self
                    .restore_group(&batch[number], (first + number + 1, count), checked, turn)
                    .await;
                Some(restored.inspect_err(|_| has_failed.store(true, SeqCst)))
            };
            outcomes.extend(
                stream::iter(0..batch.len())
                    .map(restore)
                    .buffered(MAX_REPLACING)
                    .collect::<Vec<_>>()
                    .await,
            );
        }
        outcomes
    }

    /// The first batch of these chains, with their pieces.
    async fn linked<'a>(&self, chains: &[Chain<'a>]) -> Result<Vec<Chain<'a>>> {
        let mut batch = chains[..chains.len().min(BATCH)].to_vec();
        chain::link(self, &mut batch).await?;
        Ok(batch)
    }

    /// Returns the names of the groups that a forced restore leaves out.
    async fn check_all<'a>(&self, chains: &[Chain<'a>]) -> Result<Vec<&'a str>> {
        let (count, known, mut failed) = (chains.len(), lock(&self.damaged).len(), BTreeMap::new());
        for first in (0..count).step_by(BATCH) {
            let batch = self.linked(&chains[first..]).await?;
            let check = |number: usize| self.check(&batch[number]);
            let mut checks =
                stream::iter(0..batch.len()).map(check).buffered(CONCURRENCY).enumerate();
            while let Some((number, checked)) = checks.next().await {
                self.report(format_args!("checking group {} of {count}", first + number + 1));
                match checked {
                    Err(Error::Invalid(why)) => _ = failed.insert(&*batch[number].group.name, why),
                    other => other?,
                }
            }
        }
        // An older base may still stand in for one that has just failed.
        let goes_on = self.options.is_forced && lock(&self.damaged).len() == known;
        match failed.first_key_value().filter(|_| !goes_on) {
            None => Ok(failed.into_keys().collect()),
            Some((name, why)) => Err(Error::Invalid(format!(
                "{} of {count} groups cannot be restored, such as {name:?}: {why}. Nothing was \
                 replaced. To restore the others, use --force, or History::force",
                failed.len()
            ))),
        }
    }

    async fn check(&self, chain: &Chain<'_>) -> Result<()> {
        self.check_fit(chain)?;
        for number in 0..chain.base.parts.len() {
            self.part(chain.base, number).await?;
        }
        chain.entries(self).map_ok(drop).try_collect().await
    }

    async fn restore_group(
        &self,
        chain: &Chain<'_>,
        (number, count): (usize, usize),
        checked: &Mutex<Instant>,
        turn: SemaphorePermit<'_>,
    ) -> Result<RestoredState> {
        let (name, title) = (&chain.group.name, chain.group.title());
        let root = self.member.root()?.with_timeout(self.options.mailbox.timeout());
        let mut state = self.replay(chain).await?;
        self.report(format_args!("writing a backup of {title}"));
        state.membership.protocol = state.membership.protocol.max(root.group.view().protocol());
        let (index, time) = (state.index, time_at(state.time));
        // Later tokens must exceed all that this name has had, and not only those up to the point.
        let named = self.current.ledger.groups.values().filter(|group| group.name == *name);
        let is_foreign = self.cluster != self.member.cluster()?;
        let terms = named.filter(|_| is_foreign).map(|group| group.last().term);
        let position = Position { index, term: terms.fold(chain.span.last.term, u64::max) };
        let (state, capture) = state.call(|store| Store::capture(store)).await?;
        let written = blocking(move || {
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
        if lock(checked).elapsed() > UNDO_CHECK {
            self.prepare_undo(std::slice::from_ref(chain)).await?;
            *lock(checked) = Instant::now();
        }
        let (meta, label) = (
            reader.meta().clone(),
            BackupLabel { group: chain.id, name: name.clone(), ..Default::default() },
        );
        let (progress, size, mut sent) = (self.options.progress.clone(), meta.size >> 20, 0);
        let chunks = reader.chunks().inspect(move |chunk| {
            sent += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
            *lock(&progress) = format!(
                "replacing {title} ({number} of {count}): {} of {size} MiB sent",
                sent >> 20
            );
        });
        let mut chunks: Body = Box::new(chunks);
        if meta.size <= SMALL_BACKUP {
            let all = blocking(move || Ok(chunks.collect::<Result<Vec<_>, _>>()?)).await?;
            chunks = Box::new(all.into_iter().map(Ok));
            drop((scratch, turn));
        }
        let backup = Incoming { meta, label, chunks: Mutex::new(chunks) };
        self.member.program.restore(&root, name, backup).await?;
        info!(root.group.logger, "restored from the archive"; "group" => ?name, "to" => %chain.point,
            "index" => index, "cluster" => &self.cluster);
        Ok(RestoredState { group: chain.group.label(), index, time, undo: None })
    }
}

/// The restored states, and the worst failure with the title of its group.
fn split(
    chains: &[Chain<'_>],
    outcomes: Vec<Outcome>,
) -> (Vec<RestoredState>, Option<(String, Error)>) {
    let (mut states, mut failures) = (Vec::new(), Vec::new());
    for (chain, outcome) in chains.iter().zip(outcomes) {
        match outcome.transpose() {
            Ok(state) => states.extend(state),
            Err(error) => failures.push((chain.group.title(), error)),
        }
    }
    (states, failures.into_iter().max_by_key(|(_, error)| error.outcome_unknown()))
}
