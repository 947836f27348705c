//! Watches the Store at work and warns when it is slow, never more often than is useful.
//!
//! It never ends anything: an `apply` takes as long as it takes. The event loop looks at a call that is
//! under way: a Store that blocks its thread, or the whole runtime of the user, cannot say so itself.

use crate::lock::lock;
use crate::logger::Throttle;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use slog::{Logger, warn};
use tokio::time::Instant;

/// The shortest patience; a shorter one would be all warnings.
const MIN_PATIENCE: Duration = Duration::from_millis(1);

/// A call of the Store.
#[derive(Clone, Copy, Debug)]
struct Call {
    name: &'static str,
    /// The first entry that it is about, or the snapshot.
    index: u64,
    proposals: usize,
    started: Instant,
    /// How long it may take before the next warning.
    patience: Duration,
}

/// Cheap to clone; one for the apply task, one for who looks.
#[derive(Clone, Debug)]
pub(crate) struct Patience {
    slow: Duration,
    logger: Logger,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    call: Option<Call>,
    /// Of each kind its own: a call that was slow must not hide the next one, which hangs.
    slow: Throttle,
    busy: Throttle,
    blocked: Throttle,
}

impl Patience {
    pub(crate) fn new(slow: Duration, logger: Logger) -> Self {
        Self { slow: slow.max(MIN_PATIENCE), logger, state: Arc::default() }
    }

    /// Runs a call of the Store to its end, and warns after it was slow.
    pub(crate) async fn watch<F: Future>(
        &self,
        name: &'static str,
        index: u64,
        proposals: usize,
        future: F,
    ) -> F::Output {
        let call = Call { name, index, proposals, started: Instant::now(), patience: self.slow };
        self.lock().call = Some(call);
        let output = future.await;
        self.lock().call = None;
        if call.started.elapsed() > self.slow {
            let unsaid = self.lock().slow.admit();
            self.say(
                "a call of the Store was slow, and nothing else was applied meanwhile",
                call,
                unsaid,
            );
        }
        output
    }

    /// Warns of a call that takes too long; or of work that has been waiting since then without any
    /// call, because the user's runtime does not get to it.
    pub(crate) fn look(&self, waits_since: Option<Instant>) {
        let mut state = self.lock();
        let Some(call) = &mut state.call else {
            let late = waits_since.is_some_and(|since| since.elapsed() > self.slow);
            if late && let Some(unsaid) = state.blocked.admit() {
                warn!(self.logger, "the runtime that this node was started in does not get to the Store: \
                    something blocks its threads, which belongs into spawn_blocking";
                    "waits" => ?waits_since.map(|since| since.elapsed()), "left_out_before" => unsaid);
            }
            return;
        };
        if call.started.elapsed() > call.patience {
            call.patience *= 2;
            let call = *call;
            let unsaid = state.busy.admit();
            drop(state);
            self.say(
                "the Store is still busy with one call, and nothing else is applied meanwhile: see what \
                 it waits for",
                call,
                unsaid,
            );
        }
    }

    fn say(&self, what: &'static str, call: Call, unsaid: Option<u64>) {
        if let Some(unsaid) = unsaid {
            warn!(self.logger, "{}", what; "call" => call.name, "index" => call.index,
                "proposals" => call.proposals, "elapsed" => ?call.started.elapsed(),
                "left_out_before" => unsaid);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}
