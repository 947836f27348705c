//! Hands a restore over from its caller to the node, and resumes or undoes one that has stopped.
//!
//! A restore runs in a task of its own, which its caller *attends*: it waits for the result. If the
//! caller leaves early, the `Handover` decides whether the task is cancelled.
//!
//! A restore of many groups replaces one group after another, and can stop halfway. The catalogue
//! keeps a *record* of it, which this module reaches through the `Journal`. A *resume* restores the
//! remaining groups. An *undo* gives the replaced groups their former states. Both become a `Job`
//! for `restore.rs`.
//!
//! Invariant (R60): the caller can cancel a restore only until it has passed its checks.

use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use slog::{info, warn};
use tokio::time::timeout;

use super::reports::Restored;
use super::restore::Job;
use super::{History, POLLS, Reading, Source, await_segment, flush, undo};
use crate::archive::format::reason;
use crate::archive::journal::{Journal, Unfinished};
use crate::archive::member::{Member, Started, Task};
use crate::archive::point::Point;
use crate::base::plural::counted;
use crate::error::{Error, Result};

/// The advice if all replicas of a group have stopped before its replacement was archived.
const BEHIND_A_GAP: &str = "Restore each with --group to the last time before its gap, which \
    `raftctl history` shows, and repeat the undo. Writes in the gap are lost. To undo only the \
    others, use --force, or History::force";

/// Whether a restore goes on without its caller. The first call of [`Handover::take`] (true) or
/// [`Handover::leave`] (false) decides that for good.
#[derive(Clone, Default)]
pub(super) struct Handover(Arc<OnceLock<bool>>);

impl Handover {
    /// The restore has passed its checks. Fails if its caller has left.
    pub(super) fn take(&self) -> Result<()> {
        self.0.get_or_init(|| true).then_some(()).ok_or(Error::Timeout)
    }

    /// The caller leaves. Returns whether the restore goes on.
    pub(super) fn leave(&self) -> bool {
        *self.0.get_or_init(|| false)
    }
}

#[derive(Clone, Copy)]
pub(super) enum RestoreAction {
    Restore(Point),
    Resume,
    Undo,
}

/// The task of a restore, while its caller waits. If the caller leaves, dropping this cancels the
/// task, or lets it finish in the background once it has passed its checks.
struct Attended {
    member: Arc<Member>,
    handover: Handover,
    task: Option<Task<Restored>>,
}

impl Drop for Attended {
    fn drop(&mut self) {
        let Some(task) = self.task.take() else { return };
        if !self.handover.leave() {
            return;
        }

        let Some(Started { runtime, .. }) = self.member.started.get() else { return };
        let Ok(root) = self.member.root() else { return };
        let logger = root.replica.logger.clone();
        runtime.spawn(task.map(move |ended| match ended {
            Ok(Restored { states, left_out, kept, .. }) => {
                info!(logger, "a restore has finished without its caller";
                    "states" => states.len(), "left_out" => ?left_out, "kept" => ?kept)
            }
            Err(error) => {
                warn!(logger, "a restore has failed without its caller"; "error" => %error)
            }
        }));
    }
}

fn none_is_unfinished() -> Error {
    let advice = "`raftctl history` shows the point that undoes a finished one";
    Error::Invalid(format!("no restore of many groups is unfinished. {advice}"))
}

impl History {
    /// How far the restore of many groups has got that is running or has stopped, for people.
    ///
    /// # Errors
    /// As a linearizable read.
    pub async fn unfinished(&self) -> Result<Option<String>> {
        Ok(self.record(&*self.member().await?).await?.map(|record| record.text))
    }

    /// Continues a restore of all groups that has stopped, with its point and its history. It skips
    /// the groups that are done. **In the others, every write since that point is undone.**
    ///
    /// # Errors
    /// As [`History::restore`]; `Invalid` if there is no such restore, `NotReady` if it is running.
    pub async fn resume(&self) -> Result<Restored> {
        self.attend(RestoreAction::Resume, Handover::default()).await
    }

    /// Halts an unfinished restore of many groups, and gives those that it has replaced their former
    /// states, even if they were deleted since. Groups that it has created stay, and so do those that
    /// were restored alone since. For a finished one, see [`Restored::undo`].
    ///
    /// # Errors
    /// As [`History::restore`]; `Invalid` if there is no such restore.
    pub async fn undo(&self) -> Result<Restored> {
        self.attend(RestoreAction::Undo, Handover::default()).await
    }

    /// Lets the cluster serve calls with the states that it has. That halts an unfinished restore of
    /// many groups, or ends the wait of an empty cluster beside the history of a former one.
    ///
    /// # Errors
    /// `Invalid` if the cluster is in neither state; otherwise as a write.
    pub async fn abandon(&self) -> Result<()> {
        let member = self.member().await?;
        let root = member.root()?.with_timeout(self.mailbox.timeout());
        let abandon = match member.program.journal(root.timeout())? {
            Some(journal) => async move { journal.abandon().await }.boxed(),
            None if root.replica.may_await_restore() => {
                async move { root.begin_service().await }.boxed()
            }
            None => return Err(Error::Invalid("this cluster awaits no restore".to_owned())),
        };
        member.spawn(abandon)?.await
    }

    /// The undo time of the last restore (`Ledger::undo`), so that later restores can be told from
    /// earlier ones. None if there is no archive, or if it does not catch up in time.
    #[cfg_attr(not(feature = "groups"), expect(dead_code, reason = "only groups have a record"))]
    pub(crate) async fn last_undo(&self) -> Option<u64> {
        let member = self.member().await.ok()?;
        let limit = self.mailbox.timeout() / 2;
        let read = async {
            await_segment(&member, limit).await?;
            member.objects()?.load().await
        };
        Some(timeout(limit + POLLS, read).await.ok()?.ok()?.ledger.undo)
    }

    /// The record of the unfinished restore of many groups, if there is one.
    async fn record(&self, member: &Member) -> Result<Option<Unfinished>> {
        let Some(journal) = member.program.journal(self.mailbox.timeout())? else {
            return Ok(None);
        };
        journal.unfinished().await
    }

    /// Runs a restore, a resume or an undo in a task of its own, and waits for the result.
    pub(super) async fn attend(
        &self,
        order: RestoreAction,
        handover: Handover,
    ) -> Result<Restored> {
        let member = self.member().await?;
        let work = self.clone().carry_out(member.clone(), order, handover.clone());
        let task = member.spawn(work.boxed())?;

        // The task is awaited inside `attended`. If this future is dropped, `Attended::drop` finds
        // it there.
        let mut attended = Attended { member, handover, task: None };
        let ended = attended.task.insert(task).await;
        attended.task = None;

        ended.map_err(|error| match error {
            Error::ShuttingDown => {
                Error::unknown("this node has stopped during the restore: see `raftctl status`")
            }
            other => other,
        })
    }

    /// Works out the point and the source of a restore or a resume, and runs it. An undo goes to
    /// `undo_record`.
    async fn carry_out(
        mut self,
        member: Arc<Member>,
        order: RestoreAction,
        handover: Handover,
    ) -> Result<Restored> {
        let _running = member.restores.clone();
        let follows = if self.group.is_none() { self.record(&member).await? } else { None };
        let skips_unfit = self.is_forced;
        let point = match (order, &follows) {
            (RestoreAction::Undo, Some(record)) => {
                return self.undo_record(member, record, handover).boxed().await;
            }
            (_, Some(record)) if record.is_running => {
                return Err(Error::not_ready(record.text.clone()));
            }
            (RestoreAction::Restore(point), _) => point,
            // An empty cluster id marks a restore from backup files, which the archive cannot
            // resume.
            (RestoreAction::Resume, Some(record)) if record.plan.cluster.is_empty() => {
                return Err(Error::Invalid(record.text.clone()));
            }
            (RestoreAction::Resume, Some(Unfinished { plan, .. })) => {
                self.source = Source::Cluster(plan.cluster.clone());
                self.is_forced |= plan.is_forced;
                plan.point.parse()?
            }
            (RestoreAction::Resume | RestoreAction::Undo, None) if self.group.is_some() => {
                return Err(Error::Invalid("a resume or an undo takes no group".to_owned()));
            }
            (RestoreAction::Resume | RestoreAction::Undo, None) => return Err(none_is_unfinished()),
        };

        let resumes = matches!(order, RestoreAction::Resume);
        let kept = follows.as_ref().filter(|_| resumes).map(|record| record.kept.as_slice());
        let kept = kept.unwrap_or_default();
        let job =
            Job { point, follows: follows.as_ref(), resumes, is_undo: false, kept, skips_unfit };
        let reading = Reading::open(self, member, true).await?;
        reading.restore(job, &|| handover.take()).boxed().await
    }

    /// Calls [`Journal::fence`]. A forced restore goes on without the groups that do not answer.
    pub(super) async fn fence(&self, journal: &dyn Journal, id: u64) -> Result<()> {
        match journal.fence(id).await {
            Err(error) if !self.is_forced => {
                let advice = "To go on without it, use --force, or History::force";
                Err(Error::not_ready(format!("{}. {advice}", reason(error))))
            }
            _ => Ok(()),
        }
    }

    /// Halts the unfinished restore with this record, and restores the states that it has replaced.
    async fn undo_record(
        mut self,
        member: Arc<Member>,
        record: &Unfinished,
        handover: Handover,
    ) -> Result<Restored> {
        let after = record.plan.undo_after.ok_or_else(|| Error::Invalid(record.text.clone()))?;
        let limit = self.mailbox.timeout();
        let journal = member.program.journal(limit)?.ok_or_else(none_is_unfinished)?;
        journal.halt(record.id).await?;
        self.fence(&*journal, record.id).await?;
        // Read the record again. The groups that were in progress at the halt may have been the
        // last ones, and the restore is then no longer unfinished.
        let follows = journal.unfinished().await?.filter(|halted| halted.id == record.id);

        if let Err(error) = flush(&member, limit).await
            && !self.is_forced
        {
            let advice = "Retry later. With --force, or History::force, it may miss some groups";
            let reason = format!("the undo needs a current archive: {}. {advice}", reason(error));
            return Err(Error::not_ready(reason));
        }

        self.source = Source::Cluster(member.cluster()?);
        let reading = Reading::open(self, member, true).await?;
        let halted = follows.as_ref().unwrap_or(record);
        let kept = &halted.kept;
        let mut lost = undo::lost(&reading.current.ledger, halted, after);
        if let Some(name) = lost.first().filter(|_| !reading.options.is_forced) {
            return Err(Error::Invalid(format!(
                "the archive lacks the former states of {}, such as {name:?}. {BEHIND_A_GAP}",
                counted(lost.len(), "group", "groups")
            )));
        }

        let Some(point) = undo::point_after(&reading.current.ledger, after, kept) else {
            // The archive has no replaced state. Unless some were lost, the restore had replaced
            // nothing, and only its record must be cleared.
            if !lost.is_empty() {
                let reason = "the archive has no former state, so nothing was undone. Retry later, \
                    or use `raftctl restore --resume` or `--abandon`";
                return Err(Error::Invalid(reason.to_owned()));
            }
            handover.take()?;
            journal.abandon().await?;
            return Ok(Restored {
                states: vec![],
                left_out: lost,
                undo: None,
                is_archived: true,
                is_sequel: true,
                kept: kept.clone(),
            });
        };

        let skips_unfit = reading.options.is_forced;
        let job = Job {
            point,
            follows: follows.as_ref(),
            resumes: false,
            is_undo: true,
            kept,
            skips_unfit,
        };
        let mut restored = reading.restore(job, &|| handover.take()).boxed().await?;
        lost.retain(|name| !restored.left_out.contains(name));
        restored.left_out.extend(lost);
        Ok(restored)
    }
}
