//! Random numbers and the wall clock. A simulation replaces both on its own thread, so that a seed
//! determines the run of whole nodes.

#[cfg(any(test, feature = "testing"))]
pub(crate) mod simulation;

use std::io;
use std::time::{Duration, SystemTime};

/// Whether a simulation runs on this thread. Then no work may run concurrently on another thread.
/// Always false without the feature `testing`.
pub(crate) fn is_simulated() -> bool {
    #[cfg(any(test, feature = "testing"))]
    return simulation::is_running();
    #[cfg(not(any(test, feature = "testing")))]
    false
}

/// Whether a scenario of the simulator runs on this thread, as opposed to a simulated test. It has
/// no real files.
#[cfg(feature = "archive")]
pub(crate) fn is_scenario() -> bool {
    #[cfg(any(test, feature = "testing"))]
    return is_simulated() && !simulation::runs_test();
    #[cfg(not(any(test, feature = "testing")))]
    false
}

/// A number from the random generator of the operating system.
///
/// # Errors
/// If the generator fails.
pub(crate) fn random() -> io::Result<u64> {
    #[cfg(any(test, feature = "testing"))]
    if let Some(number) = simulation::random() {
        return Ok(number);
    }
    real_random()
}

/// As [`random`], also in a simulation. It is for names that must differ from those of other
/// simulations with the same seed.
pub(crate) fn real_random() -> io::Result<u64> {
    getrandom::u64().map_err(|e| io::Error::other(format!("random generator: {e}")))
}

/// Blocks until [`wall_clock`] has advanced by this much. A simulated clock would stand still, so
/// there it returns at once, and in a test that clock jumps.
pub(crate) fn sleep(duration: Duration) {
    #[cfg(any(test, feature = "testing"))]
    if simulation::runs_test() {
        simulation::advance_wall_clock(duration);
    }
    if !is_simulated() {
        std::thread::sleep(duration);
    }
}

/// The time since 1970.
pub(crate) fn wall_clock() -> Duration {
    #[cfg(any(test, feature = "testing"))]
    return simulation::wall_clock().unwrap_or_else(real_wall_clock) + simulation::ahead();
    #[cfg(not(any(test, feature = "testing")))]
    real_wall_clock()
}

fn real_wall_clock() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
