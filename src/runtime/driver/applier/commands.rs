//! Gives committed entries to the Store in batches, and answers their proposers.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures::FutureExt;
use tokio::time::Instant;

use super::slow_calls::APPLY;
use super::{Applier, Task, still_shared};
use crate::consensus::node::disk_space::GROWTH;
use crate::consensus::node::effect::Committed;
use crate::consensus::node::event::{Event, StoreEvent};
use crate::consensus::replica::batch::{Answers, Batch, Failed, MAX_BATCH, answer, examine};
use crate::consensus::replica::job_queue::skip_covered;
use crate::consensus::replica::skip::{self, BY_COMMAND};
use crate::consensus::replica::suspects::Failure;
use crate::error::{Error, Result};
use crate::storage::log::FreeSpace;
use crate::store::digest::of_last_batch;
use crate::store::skipping::resumes;
use crate::store::space::{OutOfSpace, Room};
use crate::store::{Command, Store};
use crate::types::Index;

/// How a call of the Store has ended.
enum Ended {
    Applied,
    /// The entries from this index on have not fitted, and are tried again.
    NoSpace(Index),
    Failed(Failed),
}

impl Ended {
    fn first_unapplied(&self) -> Option<Index> {
        match self {
            Self::Applied => None,
            Self::NoSpace(index) => Some(*index),
            Self::Failed(failed) => Some(failed.failure.first),
        }
    }
}

/// How a batch differs from the plain case, in which all of these are false.
struct Marks {
    #[cfg(feature = "archive")]
    is_split: bool,
    has_refused: bool,
    has_skipped: bool,
}

impl<S: Store> Task<S> {
    pub(super) async fn apply(&mut self, mut entries: Vec<Committed>) -> Result<()> {
        self.drain_queries().await;
        let mut done = 0;
        while let Some(first) = entries.get_mut(done) {
            let index = first.index;
            let has_lacked = self.skips.refusals.lack(index).is_some();
            if has_lacked {
                Box::pin(self.await_decision(index, first.protocol)).await?;
            }
            // A snapshot that arrived meanwhile covers the remaining entries.
            if self.shared.queue.covers(index) {
                if has_lacked {
                    // It does not show which commands were refused.
                    first.replies.drain(..).for_each(|reply| reply.leave_undecided());
                }
                skip_covered(entries.drain(done..));
                break;
            }
            if self.skips.concerns(index)
                && !self.settle(index, first.protocol < BY_COMMAND).await?
            {
                continue;
            }
            if has_lacked {
                self.forget_lacks(index).await?;
            }
            let rest = entries.get_mut(done..).unwrap_or_default();
            let is_alone = resumes(&*self.store) || index <= self.space.tight_through;
            let mut most = if is_alone { 1 } else { self.suspects.batch_len(rest).min(MAX_BATCH) };
            if self.replay.includes(index) {
                let logger = &self.shared.replica.logger;
                most = most.min(self.replay.begin_step(rest, self.applied, logger));
            }
            let count = self.skips.batch_len(rest.get(..most).unwrap_or_default());
            done += self.apply_batch(rest.get_mut(..count).unwrap_or_default()).await?;
        }
        self.shared.queue.put_spare(entries);
        self.note_success().await;
        Ok(())
    }

    /// Call it before the state may come to include this entry.
    pub(super) async fn forget_lacks(&mut self, index: Index) -> Result<()> {
        let outdated = self.skips.refusals.take_outdated(index);
        if outdated.is_empty() { Ok(()) } else { self.write_notes(Vec::new(), outdated).await }
    }

    /// Applies one batch from the front of `entries`, and returns how many entries are done.
    async fn apply_batch(&mut self, entries: &mut [Committed]) -> Result<usize> {
        // 1. Decode the commands.
        let group = self.shared.replica.group_id;
        let mut batch = Batch::new(entries, &self.skips.whole, self.applied, group)?;
        let first = entries.first().map_or(batch.last, |first| first.index);
        let marks = self.mark_exceptions(&mut batch, first);
        // The braces move the whole batch, so its borrow of `entries` ends with `proposals`.
        let Batch { mut proposals, counts, last, bytes } = { batch };
        self.set_room(first, &mut proposals);

        // 2. Call the Store. The note comes first, because the call may end the process.
        self.note_call(first, last).await;
        let (mut answers, ended) = self.call_store(&proposals, bytes).await?;
        if marks.has_refused || marks.has_skipped {
            self.explain_withheld(&proposals, &mut answers);
        }
        self.work += proposals.len();
        drop(proposals);

        // 3. Answer the proposers. Even after a failure, the entries before it are applied.
        let unapplied = ended.first_unapplied();
        let count = unapplied.map_or(counts.len(), |at| entries.partition_point(|e| e.index < at));
        let has_digests = !answers.is_empty() && !matches!(ended, Ended::Failed(_));
        #[cfg(feature = "archive")]
        self.archive_applied(&entries[..count], has_digests, &marks);
        if count > 0 {
            self.end_wait();
        }
        answer(entries, &counts, answers, &self.skips.whole, unapplied);
        if let Ended::Failed(failed) = ended {
            return Err(self.report_failed_batch(failed).await);
        }

        // 4. Report the progress to the node.
        let Some(&Committed { index: applied, .. }) = entries[..count].last() else { return Ok(0) };
        self.applied = applied;
        if self.skips.is_on_trial(first) && !marks.has_refused {
            // The entry is listed for a skip, but the Store can apply it.
            self.note_success().await;
            return Err(skip::needless(first));
        }
        self.report_applied(has_digests)?;
        self.yield_if_busy().await;
        Ok(count)
    }

    /// Marks the commands of the entry `first` that are skipped, refused, or applied one by one.
    fn mark_exceptions(&self, batch: &mut Batch<'_>, first: Index) -> Marks {
        let is_split =
            resumes(&*self.store) || self.suspects.splits(first) || self.skips.is_on_trial(first);
        let refused = self.skips.refusals.refused(first);
        let skipped = self.skips.recorded(first);
        batch.mark(&skipped, is_split);
        batch.refuse(&refused);
        Marks {
            #[cfg(feature = "archive")]
            is_split,
            has_refused: !refused.is_empty(),
            has_skipped: !skipped.is_empty(),
        }
    }

    /// Call it before the proposers are answered.
    #[cfg(feature = "archive")]
    fn archive_applied(&self, entries: &[Committed], has_digests: bool, marks: &Marks) {
        let replica = &self.shared.replica;
        let Some(archive) = replica.archive.get() else { return };
        // The digests of a split entry may cover only a part of it.
        let digests =
            if has_digests && !marks.is_split { of_last_batch(&*self.store) } else { &[] };
        archive.applied(replica.group_id, entries, &self.skips, digests);
    }

    /// Returns the error that ends the task.
    async fn report_failed_batch(&mut self, failed: Failed) -> Error {
        let Failure { first, last, .. } = failed.failure;
        self.shared.replica.inbox.complete(Event::Store(StoreEvent::Failed { first, last }));
        let remedy = self.note_failure(failed.failure).await;
        failed.into_error(remedy)
    }

    fn report_applied(&mut self, has_digests: bool) -> Result<()> {
        self.report_deadline()?;
        let digests = if has_digests { of_last_batch(&*self.store) } else { &[] };
        // A batch that ran out of space may have digests of an entry that is tried again.
        let whole = digests.partition_point(|(index, _)| *index <= self.applied);
        self.shared.replica.inbox.applied(self.applied, &digests[..whole]);
        Ok(())
    }

    fn frees_space(&self, command: &Command<'_>) -> bool {
        let is_marked = AssertUnwindSafe(|| self.store.frees_space()(command.data));
        !command.is_no_op && catch_unwind(is_marked).unwrap_or(false)
    }

    fn set_room(&self, index: Index, batch: &mut [Command<'_>]) {
        // The view of a comparison would keep a delete from freeing space.
        if self.digests.is_running()
            && self.shared.disk.room().is_some_and(FreeSpace::is_low)
            && batch.iter().any(|command| self.frees_space(command))
        {
            self.digests.cancel();
        }
        let is_harmless = |c: &Command<'_>| c.handling.is_withheld() || self.frees_space(c);
        let room = self.space.room(index, || batch.iter().all(is_harmless));
        if room != Room::Ample {
            batch.iter_mut().for_each(|command| command.room = room);
        }
    }

    /// Returns the answers up to the first command that has failed. `bytes` is the size of the entries.
    async fn call_store(
        &mut self,
        batch: &[Command<'_>],
        bytes: usize,
    ) -> Result<(Answers, Ended)> {
        let Some(first) = batch.first().map(|first| first.context.index) else {
            return Ok((Vec::new(), Ended::Applied));
        };
        if let Some(shortage) = self.shared.predict_shortage(GROWTH.saturating_mul(bytes as u64))
            && !batch.iter().all(|command| command.handling.is_withheld())
        {
            Box::pin(self.on_shortage(batch, None, shortage)).await;
            return Ok((Vec::new(), Ended::NoSpace(first)));
        }
        let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
        let call = AssertUnwindSafe(async { store.apply_commands(batch).await }).catch_unwind();
        let Applier { replica, slow_calls, .. } = &*self.shared;
        let begin = Instant::now();
        let mut answers = slow_calls.watch(APPLY, first, batch.len(), call).await;
        replica.metrics().apply.record(begin.elapsed());
        replica.metrics().history.applied(batch.len());
        #[cfg(feature = "sqlite")]
        self.shared.settle_hang()?;
        if let Ok(answers) = &mut answers
            && let Some((Err(error), before)) = answers.split_last()
            && let Some(&OutOfSpace { needed, position, .. }) = self.lack_in(error)
            && let Some(rest @ [failed, ..]) = batch.get(before.len()..)
        {
            answers.pop();
            let shortage = self.shared.shortage_after(begin.elapsed(), needed);
            Box::pin(self.on_shortage(rest, position, shortage)).await;
            return Ok((std::mem::take(answers), Ended::NoSpace(failed.context.index)));
        }
        let (answers, failed) = examine(batch, answers);
        Ok((answers, failed.map_or(Ended::Applied, Ended::Failed)))
    }
}
