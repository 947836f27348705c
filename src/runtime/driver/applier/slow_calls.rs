//! Logs rate-limited warnings about slow calls of the Store, and detects progress within a batch.
//!
//! It never cancels a call. The event loop checks the call in progress, because a Store that blocks
//! its thread, or the user's whole runtime, cannot report that itself.

use std::sync::Mutex;
use std::time::Duration;

use slog::{Logger, warn};
use tokio::time::Instant;

use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::store::progress::Begun;

/// The lowest threshold for slow-call warnings. Below it, nearly every call would cause one.
const MIN_THRESHOLD: Duration = Duration::from_millis(1);
/// A program that takes a batch in one call shows no progress before it returns. It counts as busy
/// for this long per command after the first.
const ALLOWANCE: Duration = Duration::from_millis(10);

/// The name of the call that applies a batch.
pub(super) const APPLY: &str = "apply";

/// A call of the Store.
#[derive(Clone, Copy, Debug)]
struct Call {
    name: &'static str,
    /// The index of the call's first entry, or of its snapshot.
    index: u64,
    proposals: usize,
    /// The number of the command that was running at the last check, from 1.
    command: usize,
    /// When the call began, or a check last found it at a new command.
    started: Instant,
    /// The elapsed time at which the next warning is due. Doubles after each warning.
    warn_after: Duration,
}

/// Tracks the current call of the Store.
#[derive(Debug)]
pub(crate) struct SlowCallMonitor {
    /// A call that takes longer than this is slow.
    slow: Duration,
    logger: Logger,
    /// How many commands of the current batch the Store has begun.
    pub(super) begun: Begun,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    call: Option<Call>,
    /// One throttle per kind of warning, so that a slow call does not hide a later one that hangs.
    slow: Throttle,
    busy: Throttle,
    blocked: Throttle,
    cancelled: Throttle,
}

impl SlowCallMonitor {
    pub(crate) fn new(slow: Duration, logger: Logger) -> Self {
        Self {
            slow: slow.max(MIN_THRESHOLD),
            logger,
            begun: Begun::default(),
            state: Mutex::default(),
        }
    }

    /// Runs a call of the Store to completion, and warns afterwards if it was slow.
    pub(crate) async fn watch<F: Future>(
        &self,
        name: &'static str,
        index: u64,
        proposals: usize,
        future: F,
    ) -> F::Output {
        let call = Call {
            name,
            index,
            proposals,
            command: 1,
            started: Instant::now(),
            warn_after: self.slow,
        };
        self.begun.reset();
        lock(&self.state).call = Some(call);

        let output = future.await;
        let ended = lock(&self.state).call.take();
        if let Some(call) = ended
            && call.started.elapsed() > self.slow
        {
            let what = "a call of the Store was slow, and nothing else was applied meanwhile";
            let suppressed = lock(&self.state).slow.admit();
            self.warn(what, call, suppressed);
        }
        output
    }

    /// Runs a wait inside a call of the Store, whose time begins again afterwards.
    pub(crate) async fn unwatched<F: Future>(&self, wait: F) -> F::Output {
        let call = lock(&self.state).call.take();
        let output = wait.await;
        lock(&self.state).call = call.map(|call| Call { started: Instant::now(), ..call });
        output
    }

    /// Whether a batch has reached another command since the last check, or is within its
    /// [`ALLOWANCE`]. A new command restarts the time of the call.
    pub(crate) fn sample_batch(&self) -> bool {
        let mut state = lock(&self.state);
        let Some(call) = state.call.as_mut().filter(|call| call.name == APPLY) else {
            return false;
        };

        let begun = self.begun.count();
        if begun > call.command {
            *call =
                Call { command: begun, started: Instant::now(), warn_after: self.slow, ..*call };
            return true;
        }

        let further = u32::try_from(call.proposals.saturating_sub(1)).unwrap_or(u32::MAX);
        // `begun` stays 0 if the Store takes the whole batch in one call. A batch of 101 commands
        // then counts as making progress for one second.
        begun == 0 && call.started.elapsed() < ALLOWANCE * further
    }

    /// Warns if the current call is taking too long, or if jobs have been queued since
    /// `waits_since` without any call, which means that the user's runtime is blocked.
    pub(crate) fn check_progress(&self, waits_since: Option<Instant>) {
        let mut state = lock(&self.state);
        let Some(call) = &mut state.call else {
            let late = waits_since.is_some_and(|since| since.elapsed() > self.slow);
            if late && let Some(suppressed) = state.blocked.admit() {
                warn!(self.logger, "the runtime that this node was started in is blocked, so \
                    the Store cannot run: move blocking code to spawn_blocking";
                    "waits" => ?waits_since.map(|since| since.elapsed()),
                    "left_out_before" => suppressed);
            }
            return;
        };

        if call.started.elapsed() > call.warn_after {
            call.warn_after *= 2;
            let what = "the Store is still busy with one call, and nothing else is applied \
                meanwhile: check what is blocking it";
            let call = *call;
            let suppressed = state.busy.admit();
            drop(state);
            self.warn(what, call, suppressed);
        }
    }

    /// How long the current call has taken.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        lock(&self.state).call.map(|call| call.started.elapsed())
    }

    pub(crate) fn query_cancelled(&self, limit: Duration, applied: u64) {
        let Some(suppressed) = lock(&self.state).cancelled.admit() else { return };
        warn!(self.logger, "query cancelled: it took longer than request_timeout";
            "limit" => ?limit, "applied" => applied, "left_out_before" => suppressed);
    }

    fn warn(&self, what: &'static str, call: Call, suppressed: Option<u64>) {
        if let Some(suppressed) = suppressed {
            warn!(self.logger, "{}", what; "call" => call.name, "index" => call.index,
                "proposals" => call.proposals, "elapsed" => ?call.started.elapsed(),
                "left_out_before" => suppressed);
        }
    }
}
