//! Random numbers and the wall clock. The simulator replaces both on its own thread, so that a seed
//! determines the run of whole nodes.

#[cfg(all(feature = "internal", not(test)))]
pub(crate) use simulated::Simulation;
#[cfg(any(test, feature = "internal"))]
pub use simulated::advance_wall_clock;
#[cfg(any(test, feature = "internal"))]
use simulated::{AHEAD, with};
use std::io;
use std::time::{Duration, SystemTime};

/// Whether the simulator runs on this thread. Then no work may run concurrently on another thread.
/// Always false without the feature `internal`.
pub(crate) fn is_simulated() -> bool {
    #[cfg(any(test, feature = "internal"))]
    return with(|_| ()).is_some();
    #[cfg(not(any(test, feature = "internal")))]
    false
}

/// A number from the random generator of the operating system.
///
/// # Errors
/// If the generator fails.
pub(crate) fn random() -> io::Result<u64> {
    #[cfg(any(test, feature = "internal"))]
    if let Some(number) = with(|simulation| (simulation.random)()) {
        return Ok(number);
    }
    getrandom::u64().map_err(|e| io::Error::other(format!("random generator: {e}")))
}

/// Blocks until [`wall_clock`] has advanced by this much. A simulated clock would stand still, so
/// there it returns at once.
pub(crate) fn sleep(duration: Duration) {
    #[cfg(any(test, feature = "internal"))]
    if with(|_| ()).is_some() {
        return;
    }
    std::thread::sleep(duration);
}

/// The time since 1970.
pub(crate) fn wall_clock() -> Duration {
    #[cfg(any(test, feature = "internal"))]
    if let Some(time) = with(|simulation| (simulation.wall_clock)()) {
        return time;
    }
    let now = SystemTime::now();
    #[cfg(any(test, feature = "internal"))]
    let now = now + AHEAD.get();
    now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

#[cfg(any(test, feature = "internal"))]
mod simulated {
    use std::cell::{Cell, RefCell};
    use std::time::Duration;

    thread_local! {
        static CURRENT: RefCell<Option<Simulation>> = const { RefCell::new(None) };
        pub(super) static AHEAD: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    }

    /// Advances the wall clock of the nodes whose event loop runs on this thread.
    pub fn advance_wall_clock(by: Duration) {
        AHEAD.set(AHEAD.get() + by);
    }

    /// The simulator's replacements for the operating system's random generator and wall clock.
    pub(crate) struct Simulation {
        pub(crate) random: Box<dyn FnMut() -> u64>,
        pub(crate) wall_clock: Box<dyn Fn() -> Duration>,
    }

    #[cfg(all(feature = "internal", not(test)))]
    impl Simulation {
        /// Makes this thread use the simulator's replacements until it ends.
        pub(crate) fn install(self) {
            CURRENT.set(Some(self));
        }
    }

    pub(super) fn with<T>(call: impl FnOnce(&mut Simulation) -> T) -> Option<T> {
        CURRENT.try_with(|current| current.borrow_mut().as_mut().map(call)).ok()?
    }
}
