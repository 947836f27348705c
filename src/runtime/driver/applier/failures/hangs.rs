//! Names the command at which a state in SQLite hangs, in the health and in the data directory.
//!
//! The stuck apply task cannot report itself, so the event loop calls `check_hang` on each tick. A
//! *note* is a marker file in the data directory, which the next run reads.
//!
//! A hang is recorded as a `Note::Failed` at that command. So however the run ends, the next run
//! can skip exactly that command, if a quorum has hung at it and no member has applied it (R35).
//!
//! Invariant: if the command ends after all, its note is removed before it counts as applied.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use slog::warn;

use super::notes::{Note, Notes};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::replica::suspects::Culprit;
use crate::error::Result;
use crate::runtime::driver::applier::Applier;
use crate::runtime::driver::replica_handle::database::calls::Call;
use crate::status::alarm::Kind;

/// A call hangs once it has taken this long, and an election timeout.
const LEAST_PATIENCE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Hangs {
    pub(super) notes: OnceLock<Notes>,
    /// The call that the note and the alarm name. It is locked while they change.
    reported: Mutex<Option<Call>>,
    /// Whether a `report_hang` waits for a blocking thread, or runs on one.
    is_report_queued: AtomicBool,
}

impl Applier {
    fn patience(&self) -> Duration {
        self.replica.config.election_timeout().max(LEAST_PATIENCE)
    }

    /// The running call, if it has taken longer than [`Applier::patience`].
    fn hanging(&self) -> Option<Call> {
        self.replica
            .database
            .calls()?
            .running()
            .filter(|call| call.began.elapsed() > self.patience())
    }

    /// Starts a report on a blocking thread if a hang has begun or ended. Never blocks; must be
    /// called in the node's runtime.
    pub(crate) fn check_hang(self: &Arc<Self>) {
        // If the lock is held, a report is being written, and a later tick checks again.
        let Ok(reported) = self.watchdog.hangs.reported.try_lock().map(|call| *call) else {
            return;
        };

        if reported != self.hanging()
            && !self.watchdog.hangs.is_report_queued.swap(true, Ordering::AcqRel)
        {
            let applier = self.clone();
            let report = move || {
                applier.report_hang();
                applier.watchdog.hangs.is_report_queued.store(false, Ordering::Release);
            };
            tasks::spawn(async move { drop(tasks::blocking(report).await) });
        }
    }

    /// Interrupts a call that hangs, now or later. Call it when the replica stops.
    pub(crate) fn interrupt_hang(&self) {
        if let Some(calls) = self.replica.database.calls() {
            calls.stop(self.patience());
        }
    }

    /// Updates the note and the alarm after a call of the Store has returned, which removes them
    /// unless the call was interrupted. Call it on the thread of the Store, after each batch, sync
    /// and restore.
    ///
    /// # Errors
    /// `ShuttingDown` if that call of the Store was interrupted.
    pub(crate) fn settle_hang(&self) -> Result<()> {
        let Some(calls) = self.replica.database.calls() else { return Ok(()) };
        self.report_hang();
        calls.check()
    }

    /// Brings the note and the alarm up to date. It may block on the disk.
    fn report_hang(&self) {
        let mut reported = lock(&self.watchdog.hangs.reported);
        let hanging = self.hanging();
        let before = std::mem::replace(&mut *reported, hanging);
        if before == hanging {
            return;
        }

        let add = hanging.and_then(note);
        let remove = before.and_then(note);
        if let Some(notes) = self.watchdog.hangs.notes.get().filter(|_| add != remove)
            && let Err(error) = notes.change(add.as_slice(), remove.as_slice())
        {
            warn!(self.replica.logger, "cannot record in the data directory which command hangs, \
                so this node may not count towards the quorum for a skip"; "error" => %error);
        }

        self.replica.set_alarm(Kind::CommandHangs, hanging.map(|call| self.describe(call)));
    }

    fn describe(&self, call: Call) -> String {
        let Some((index, position)) = call.command else {
            return "wake or next_wake has not returned. If it is endless, start a fixed program"
                .to_owned();
        };

        let way = if self.replica.is_hosted() {
            format!("run `raftctl retry --group KIND/NAME --skip {index}`")
        } else {
            format!("restart every node with {index} in Config::skip_apply")
        };
        format!("command {position} of entry {index} has not returned. If it is endless, {way}")
    }
}

fn note(call: Call) -> Option<Note> {
    let (index, position) = call.command?;
    let culprit = Culprit::Hung(position);
    Some(Note::Failed { first: index, last: index, unapplied: index, culprit })
}
