//! The state of the simulation that runs on a thread: seeded random numbers, and a wall clock that
//! follows tokio's paused clock.
//!
//! Other threads never see it, so simulations and real nodes can share a process.

use std::cell::{Cell, RefCell};
use std::mem;
use std::time::Duration;

use futures::FutureExt;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use crate::base::rng::Rng;

/// This many turns of event loops without a pause take a millisecond.
const TURNS_PER_MILLISECOND: u32 = 8;

thread_local! {
    static CURRENT: RefCell<Option<State>> = const { RefCell::new(None) };
    static AHEAD: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

struct State {
    rng: Rng,
    /// The wall clock at `began`.
    epoch: Duration,
    began: Instant,
    purpose: Purpose,
    /// The time of the last turn of an event loop, and the number of turns at that time.
    turns: (Instant, u32),
    /// When a Store has last been given a command.
    last_command: Instant,
}

/// What a simulation runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A test with Stores and callers of its own, and maybe with real directories.
    Test,
    /// A random scenario of `testing::sim::lifecycle`. Its disks are models, its callers pause, and
    /// its stored seeds depend on every millisecond.
    #[cfg(all(feature = "internal", not(test)))]
    Scenario,
}

/// A runtime with a paused clock, and the simulation of the thread that has created it. Dropping it
/// ends all tasks, and then the simulation.
pub(crate) struct Simulation {
    // The tasks are dropped first, because a node ends differently in a simulation.
    pub(crate) runtime: Runtime,
    _installed: Installed,
}

/// Restores the real clock and the real random numbers when it is dropped.
struct Installed {
    /// The value of `AHEAD` before the simulation.
    ahead: Duration,
}

impl Simulation {
    /// Begins a simulation on this thread, whose wall clock starts at `epoch` after 1970.
    ///
    /// # Panics
    /// If this thread is running a tokio runtime.
    pub(crate) fn begin(seed: u64, epoch: Duration, purpose: Purpose) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("invariant: a runtime without IO needs nothing of the system");
        let began = runtime.block_on(async { Instant::now() });

        let rng = Rng::new(!seed);
        let turns = (began, 0);
        CURRENT.set(Some(State { rng, epoch, began, purpose, turns, last_command: began }));
        Self { runtime, _installed: Installed { ahead: AHEAD.take() } }
    }
}

impl Drop for Installed {
    fn drop(&mut self) {
        CURRENT.set(None);
        AHEAD.set(self.ahead);
    }
}

/// Advances the wall clock of the nodes whose event loop runs on this thread.
pub(crate) fn advance_wall_clock(by: Duration) {
    AHEAD.set(AHEAD.get().saturating_add(by));
}

/// The sum of the calls of [`advance_wall_clock`].
pub(super) fn ahead() -> Duration {
    AHEAD.get()
}

/// Whether a simulation runs on this thread, and has [`Purpose::Test`].
pub(crate) fn runs_test() -> bool {
    with(|state| state.purpose) == Some(Purpose::Test)
}

/// Lets the turns of event loops take time in a test. tokio advances its clock only while all tasks
/// wait, so a caller that writes without a pause would otherwise stop that clock.
pub(crate) fn count_turn() {
    let count = with(|state| {
        let (at, count) = &mut state.turns;
        let now = Instant::now();
        *count = if mem::replace(at, now) == now { count.saturating_add(1) } else { 1 };
        *count
    });
    if count == Some(TURNS_PER_MILLISECOND) && runs_test() {
        // The first poll moves the clock. The future would then only yield.
        tokio::time::advance(Duration::from_millis(1)).now_or_never();
    }
}

/// Records that a Store is given a command, so that a test skips no time while its tasks write.
pub(crate) fn note_command() {
    with(|state| state.last_command = Instant::now());
}

/// The time since the last [`note_command`], without the jumps of the wall clock.
pub(crate) fn since_last_command() -> Duration {
    with(|state| state.last_command.elapsed()).unwrap_or_default()
}

pub(super) fn is_running() -> bool {
    with(|_| ()).is_some()
}

pub(super) fn random() -> Option<u64> {
    with(|state| state.rng.next_u64())
}

pub(super) fn wall_clock() -> Option<Duration> {
    with(|state| state.epoch + state.began.elapsed())
}

fn with<T>(call: impl FnOnce(&mut State) -> T) -> Option<T> {
    CURRENT.try_with(|current| current.borrow_mut().as_mut().map(call)).ok()?
}
