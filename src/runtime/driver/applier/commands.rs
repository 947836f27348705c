//! Gives committed entries to the Store in batches, and answers their proposers.
//!
//! The apply task calls `Task::apply` for each `Job::Apply`. In the plain case, that makes one call
//! of the Store for each batch, sends the replies, and posts the applied index to the node.
//!
//! The calls of `self.failures` handle the exceptions. A *note* is a marker file from which the
//! next run learns where the Store has failed. A *withheld* command is not run, because the
//! operator skips it or it fits on no disk. The commands of a *split* entry go to the Store one at
//! a time. The *digests* are hashes of the replies, which the replicas compare (R33).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::Instant;

use super::failures::shortage::{Shortage, lack_in};
use super::slow_calls::APPLY;
use super::{Applier, Task, still_shared, yield_if_busy};
use crate::consensus::node::disk_space::GROWTH;
use crate::consensus::node::effect::Committed;
use crate::consensus::node::event::{Event, StoreEvent, Work};
use crate::consensus::replica::batch::{Answers, Batch, Failed, answer, examine};
use crate::consensus::replica::job_queue::skip_covered;
use crate::consensus::replica::skip;
use crate::consensus::replica::suspects::Failure;
use crate::error::{Error, Result};
use crate::storage::log::FreeSpace;
use crate::store::digest::of_last_batch;
use crate::store::space::{OutOfSpace, Room};
use crate::store::{Command, Store};
use crate::types::Index;

/// How a call of the Store has ended.
enum Ended {
    Applied,
    /// The entries from this index on have not fitted on the disk. They come up again, and may then
    /// have to wait for room or for a refusal (R58).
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

impl<S: Store> Task<S> {
    /// Applies committed entries in order, in as few calls of the Store as possible.
    pub(super) async fn apply(&mut self, mut entries: Vec<Committed>) -> Result<()> {
        // Running queries share the Store, and an apply needs exclusive access.
        if !self.queries.is_empty() {
            let began = Instant::now();
            self.reader().drain_queries().await;
            self.queried += began.elapsed();
        }

        let mut done = 0;
        while done < entries.len() {
            let rest = &mut entries[done..];
            let (failures, mut reader) = self.failures_and_reader();
            let Some(mut count) = failures.next_batch(rest, &mut reader).await? else {
                // A queued snapshot will replace the state, so applying the rest would be wasted.
                skip_covered(entries.drain(done..));
                break;
            };
            // The replay after a start uses smaller batches, so that its progress is visible.
            if self.replay.includes(rest[0].index) {
                let logger = &self.shared.replica.logger;
                count = count.min(self.replay.begin_step(rest, self.applied, logger));
                // A batch ends at the index of the state that the last stop has kept.
                if let Some(stopped) = self.stopped.as_ref().filter(|s| rest[0].index <= s.index) {
                    count = count.min(rest.partition_point(|entry| entry.index <= stopped.index));
                }
            }
            // Entries that have lacked space are not done, and come up again in the next pass.
            done += self.apply_batch(&mut rest[..count]).await?;
        }

        // The node reuses the list, which saves an allocation for each job.
        self.shared.queue.put_spare(entries);
        self.failures.note_success(self.applied).await;
        Ok(())
    }

    /// Applies one batch from the front of `entries`, and returns how many entries are done.
    async fn apply_batch(&mut self, entries: &mut [Committed]) -> Result<usize> {
        // 1. Decode the commands. One entry may hold the commands of several callers.
        let group = self.shared.replica.group_id;
        let mut batch = Batch::new(entries, &self.failures.skips().whole, self.applied, group)?;
        let first = entries.first().map_or(batch.last, |first| first.index);
        let exceptions = self.failures.mark_exceptions(&mut batch, first, &*self.store);
        // `counts` has one element for each entry. The braces move the whole batch, so its borrow
        // of `entries` ends with `proposals`.
        let Batch { mut proposals, counts, last, bytes } = { batch };
        self.set_room(first, &mut proposals);

        // 2. Call the Store. During a replay, a note on the disk first names the entries,
        // because the call may abort the process.
        self.failures.note_call(first, last).await;
        let (mut answers, ended, took) = self.call_store(&proposals, bytes).await?;
        if exceptions.has_withheld {
            self.failures.explain_withheld(&proposals, &mut answers);
        }
        self.work += proposals.len();
        let work = Work { commands: answers.len(), took: took + std::mem::take(&mut self.queried) };
        drop(proposals);

        // 3. Answer the proposers. Even after a failure, the earlier entries count as applied.
        // An entry carries reply handles only on the nodes where a caller waits for it.
        let unapplied = ended.first_unapplied();
        let count = unapplied.map_or(counts.len(), |at| entries.partition_point(|e| e.index < at));
        let has_digests = !answers.is_empty() && !matches!(ended, Ended::Failed(_));
        #[cfg(feature = "archive")]
        self.archive_applied(&entries[..count], has_digests, exceptions.is_split);
        if count > 0 {
            self.failures.end_wait();
        }
        // A caller may stop the node as soon as it has its reply, whose digest must be recorded (R57).
        if has_digests && !exceptions.must_fail {
            self.report_replies(&entries[..count]);
        }
        answer(entries, &counts, answers, &self.failures.skips().whole, unapplied);
        if let Ended::Failed(failed) = ended {
            return Err(self.report_failed_batch(failed).await);
        }

        // 4. Report the progress to the node.
        let Some(&Committed { index: applied, .. }) = entries[..count].last() else { return Ok(0) };
        self.applied = applied;
        if exceptions.must_fail {
            // The entry is listed for a skip, but the Store can apply it.
            self.failures.note_success(self.applied).await;
            return Err(skip::needless(first));
        }
        if self.stopped.is_some() {
            Box::pin(self.check_stopped()).await;
        }
        self.report_deadline()?;
        self.shared.replica.inbox.applied(applied, work);
        self.batches += 1;
        if matches!(self.batches, 1 | 4 | 16 | 256 | 4096) {
            self.try_types();
        }
        yield_if_busy(&mut self.work).await;
        Ok(count)
    }

    /// Passes applied entries to the archive. Call it before the proposers are answered.
    #[cfg(feature = "archive")]
    fn archive_applied(&self, entries: &[Committed], has_digests: bool, is_split: bool) {
        let replica = &self.shared.replica;
        let Some(archive) = replica.archive.get() else { return };
        // The digests of a split entry may cover only some of its commands.
        let digests = if has_digests && !is_split { of_last_batch(&*self.store) } else { &[] };
        archive.applied(replica.group_id, entries, self.failures.skips(), digests);
    }

    /// Returns the error that ends the task.
    async fn report_failed_batch(&mut self, failed: Failed) -> Error {
        let Failure { first, last, .. } = failed.failure;
        self.shared.replica.inbox.complete(Event::Store(StoreEvent::Failed { first, last }));
        let remedy = self.failures.note_failure(failed.failure).await;
        failed.into_error(remedy)
    }

    fn report_replies(&self, applied: &[Committed]) {
        let digests = of_last_batch(&*self.store);
        let last = applied.last().map_or(0, |entry| entry.index);
        // A batch that ran out of space may have digests of an entry that is tried again.
        let whole = digests.partition_point(|(index, _)| *index <= last);
        self.shared.replica.inbox.replied(&digests[..whole]);
    }

    /// Whether the program marks this command as one that frees disk space. A panic counts as no.
    fn frees_space(&self, command: &Command<'_>) -> bool {
        let is_marked = AssertUnwindSafe(|| self.store.frees_space()(command.data));
        !command.is_no_op && catch_unwind(is_marked).unwrap_or(false)
    }

    /// Tells a database how much of its disk these commands may use.
    fn set_room(&self, index: Index, batch: &mut [Command<'_>]) {
        // A comparison of the replicas holds a view of the old state, which would keep a delete
        // from freeing space. So the comparison is cancelled.
        if self.digests.is_running()
            && self.shared.disk.room().is_some_and(FreeSpace::is_low)
            && batch.iter().any(|command| self.frees_space(command))
        {
            self.digests.cancel();
        }

        let is_harmless = |c: &Command<'_>| c.handling.is_withheld() || self.frees_space(c);
        let room = self.failures.room(index, || batch.iter().all(is_harmless));
        if room != Room::Ample {
            batch.iter_mut().for_each(|command| command.room = room);
        }
    }

    /// Returns the answers up to the first command that has failed, and the time of the call. `bytes`
    /// is the size of the entries.
    async fn call_store(
        &mut self,
        batch: &[Command<'_>],
        bytes: usize,
    ) -> Result<(Answers, Ended, Duration)> {
        let Some(first) = batch.first().map(|first| first.context.index) else {
            return Ok((Vec::new(), Ended::Applied, Duration::ZERO));
        };

        // The node learns of a full disk late, so the space is checked again before the write.
        if let Some(shortage) = self.shared.predict_shortage(GROWTH.saturating_mul(bytes as u64))
            && !batch.iter().all(|command| command.handling.is_withheld())
        {
            self.on_shortage(batch, None, shortage).await;
            return Ok((Vec::new(), Ended::NoSpace(first), Duration::ZERO));
        }

        #[cfg(any(test, feature = "testing"))]
        if batch.iter().any(|command| !command.is_no_op) {
            crate::base::system::simulation::note_command();
        }
        let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
        // A panic of the Store stops the node with an error, and never reaches the application.
        let call = AssertUnwindSafe(async { store.apply_commands(batch).await }).catch_unwind();
        let Applier { replica, slow_calls, .. } = &*self.shared;
        let begin = Instant::now();
        let mut answers = slow_calls.watch(APPLY, first, batch.len(), call).await;
        let took = begin.elapsed();
        replica.metrics().apply.record(took);
        replica.metrics().history.applied(batch.len());
        #[cfg(feature = "sqlite")]
        self.shared.settle_hang()?;
        self.shared.settle_dropping()?;

        // A lack of space is the only failure after which a call is repeated (R58). The Store stops
        // at the command that fails, so the error is the last answer, and `rest` begins with that
        // command.
        if let Ok(answers) = &mut answers
            && let Some((Err(error), before)) = answers.split_last()
            && let Some(&OutOfSpace { needed, position, .. }) = lack_in(&*self.store, error)
            && let Some(rest @ [failed, ..]) = batch.get(before.len()..)
        {
            // Step 1 of R58: the Store has rolled the write back. The earlier answers stand.
            answers.pop();
            let shortage = self.shared.shortage_after(took, needed);
            self.on_shortage(rest, position, shortage).await;
            return Ok((std::mem::take(answers), Ended::NoSpace(failed.context.index), took));
        }

        let (answers, failed) = examine(batch, answers);
        Ok((answers, failed.map_or(Ended::Applied, Ended::Failed), took))
    }

    async fn on_shortage(&mut self, rest: &[Command<'_>], named: Option<u32>, shortage: Shortage) {
        Box::pin(self.failures.on_shortage(rest, named, shortage, &*self.store, self.deadline))
            .await;
    }
}
