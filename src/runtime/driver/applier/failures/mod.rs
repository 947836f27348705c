//! Everything that the apply task does because a Store fails, hangs or lacks space.
//!
//! A reader of the plain path can leave this folder out. While nothing goes wrong,
//! [`Failures::next_batch`] returns at once, no command is marked, and notes are written only
//! during the replay after a start.
//!
//! | module | job |
//! | --- | --- |
//! | `notes` | the marker files from which the next run learns of skips and failures |
//! | `recording` | writes those notes around each call of the Store |
//! | `skipping` | agrees with the members on the commands to skip (R32, R35) |
//! | `shortage` | waits for disk space, and answers reads meanwhile (R58) |
//! | `refusing` | agrees with the members that a command fits nowhere (R58) |
//! | `dropping` | waits for consent before a typed state drops a field (R77) |
//! | `hangs` | names a command that does not return |
//!
//! The decisions themselves need no IO, and are in [`Skips`] and [`Suspects`].
//!
//! A command is *skipped* if the Store fails at it and the operator lists its entry in
//! `Config::skip_apply`. It is *refused* if it fits on no replica. In both cases the command is
//! *withheld*: the Store does not run it.
//!
//! A *note* is a marker file in the data directory. A *lack* records at which command of an entry
//! the Store has run out of space. A queued snapshot *covers* an entry if its restore makes
//! applying the entry needless.

mod dropping;
#[cfg(feature = "sqlite")]
mod hangs;
pub(crate) mod notes;
mod recording;
mod refusing;
pub(super) mod shortage;
pub(crate) mod skipping;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::queries::Reader;
use super::{Applier, Origin};
use crate::base::logger::Throttle;
use crate::base::protocol::SKIPS_BY_COMMAND;
use crate::consensus::node::effect::Committed;
use crate::consensus::replica::batch::{Batch, MAX_BATCH};
use crate::consensus::replica::skip::Skips;
use crate::consensus::replica::suspects::Suspects;
use crate::error::Result;
use crate::store::Store;
use crate::store::skipping::resumes;
use crate::types::Index;
use notes::Notes;

/// What the apply task knows about the failures of its Store, in this run and in earlier runs.
pub(super) struct Failures {
    shared: Arc<Applier>,
    /// Whether the Store keeps its state across restarts.
    is_durable: bool,
    /// Which commands are skipped or refused, and what this node knows about them.
    skips: Skips,
    /// The entries at which an earlier run has failed or ended, and the notes that name them.
    suspects: Suspects,
    space: shortage::Space,
    notes: Notes,
    /// Rate-limits the warning that a note cannot be written.
    note_warnings: Throttle,
}

/// The state that the event loop checks on each tick, because a stuck task cannot report itself.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    is_asking: AtomicBool,
    /// Up to this index, the Store may drop fields that it does not know.
    may_drop_through: AtomicU64,
    /// The node has stopped while the Store waited for that consent.
    is_given_up: AtomicBool,
    #[cfg(feature = "sqlite")]
    hangs: hangs::Hangs,
}

impl Watchdog {
    /// Whether the task asks the members about an entry that is not listed for a skip, or the
    /// node for its consent. Neither wait is a hang.
    pub(super) fn is_asking(&self) -> bool {
        self.is_asking.load(Ordering::Relaxed)
    }
}

/// How a batch differs from the plain case, in which all of these are false.
pub(super) struct Exceptions {
    /// The Store gets the commands of the entry one at a time.
    #[cfg(feature = "archive")]
    pub(super) is_split: bool,
    /// A command is skipped or refused, so the Store does not get it.
    pub(super) has_withheld: bool,
    /// The entry is listed for a skip, and the Store is expected to fail at it.
    pub(super) must_fail: bool,
}

impl Failures {
    pub(super) fn new(shared: Arc<Applier>, origin: Origin, is_durable: bool) -> Self {
        let Origin { last, notes, found, held, .. } = origin;
        let mut suspects = Suspects::new(&found, last);
        // With many groups, the notes of a replay would cost each replica a directory and a sync.
        if shared.replica.is_hosted() {
            suspects = suspects.without_replay_notes();
        }
        #[cfg(feature = "sqlite")]
        shared.watchdog.hangs.notes.get_or_init(|| notes.clone());
        Self {
            skips: Skips::new(&shared.replica.config.skip_apply, &found, held),
            shared,
            is_durable,
            suspects,
            space: shortage::Space::default(),
            notes,
            note_warnings: Throttle::default(),
        }
    }

    /// Reports the failures of earlier runs to the operator and the members.
    pub(super) fn on_start(&self) {
        self.report_interrupted();
        self.publish_skips();
    }

    pub(super) fn skips(&self) -> &Skips {
        &self.skips
    }

    /// Returns how many of these entries may go to the Store in one batch, or None if a queued
    /// snapshot covers them. If the first entry has failed or lacked space, this first waits for
    /// the members or for space.
    ///
    /// # Errors
    /// Those of [`Failures::await_decision`] and [`Failures::settle`].
    pub(super) async fn next_batch<S: Store>(
        &mut self,
        entries: &mut [Committed],
        reader: &mut Reader<'_, S>,
    ) -> Result<Option<usize>> {
        // The rare steps are boxed, so that they do not enlarge the future of every apply task.
        while let Some(first) = entries.first_mut() {
            let index = first.index;
            // An entry that has lacked space first waits for room or for a refusal (R58).
            let has_lacked = self.skips.refusals.lack(index).is_some();
            if has_lacked {
                Box::pin(self.await_decision(index, first.protocol, reader)).await?;
            }

            if self.shared.queue.covers(index) {
                if has_lacked {
                    // A snapshot does not show which commands were refused.
                    first.replies.drain(..).for_each(|reply| reply.leave_undecided());
                }
                break;
            }

            // `settle` agrees with the members on the commands to skip. An entry of an older
            // protocol version can only be skipped whole.
            if self.skips.concerns(index)
                && !Box::pin(self.settle(index, first.protocol < SKIPS_BY_COMMAND)).await?
            {
                // A snapshot has arrived during the wait.
                continue;
            }
            if has_lacked {
                self.forget_lacks(index).await?;
            }

            // An entry goes alone if the Store holds a part of it, or to find the entry that does
            // not fit (R58, step 1).
            let is_alone = resumes(&**reader.store) || index <= self.space.tight_through;
            let most = if is_alone { 1 } else { self.suspects.batch_len(entries).min(MAX_BATCH) };
            return Ok(Some(self.skips.batch_len(entries.get(..most).unwrap_or_default())));
        }
        Ok(None)
    }

    /// Marks the commands of the entry `first` that are skipped, refused, or applied one by one.
    /// Such an entry is always a batch of its own.
    pub(super) fn mark_exceptions(
        &self,
        batch: &mut Batch<'_>,
        first: Index,
        store: &impl Store,
    ) -> Exceptions {
        let is_on_trial = self.skips.is_on_trial(first);
        let is_split = resumes(store) || self.suspects.splits(first) || is_on_trial;
        let refused = self.skips.refusals.refused(first);
        let skipped = self.skips.recorded(first);

        batch.mark(&skipped, is_split);
        batch.refuse(&refused);
        Exceptions {
            #[cfg(feature = "archive")]
            is_split,
            has_withheld: !refused.is_empty() || !skipped.is_empty(),
            must_fail: is_on_trial && refused.is_empty(),
        }
    }

    /// Call it before the Store restores a snapshot at this index.
    pub(super) async fn before_install(&mut self, index: Index) -> Result<()> {
        self.skips.restore(index);
        self.publish_skips();
        self.forget_lacks(index).await
    }

    /// Durably removes the notes about lacks of space up to this index. Call it before the state
    /// may come to include that entry, because the notes claim that it was never applied.
    async fn forget_lacks(&mut self, index: Index) -> Result<()> {
        let outdated = self.skips.refusals.take_outdated(index);
        if outdated.is_empty() { Ok(()) } else { self.write_notes(Vec::new(), outdated).await }
    }
}
