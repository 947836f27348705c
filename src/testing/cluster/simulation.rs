//! Runs a test of whole nodes in simulated time.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::time::{Duration, SystemTime};

use futures::FutureExt;

use super::Cluster;
use crate::base::system::simulation::{Purpose, Simulation, advance_wall_clock};
use crate::base::system::{is_simulated, wall_clock};
use crate::base::tasks::TaskSet;
use crate::error::{Error, Result};

/// The wall clock at the start of a simulation: in January 2027, between two seconds, so that a
/// state which rounds times shows it.
const EPOCH: Duration = Duration::from_millis(1_800_000_000_437);

/// [`Cluster::advance`] refuses to go beyond the year 9999, where the date types of programs end.
const LATEST: Duration = Duration::from_secs(253_402_300_800);

/// Runs a test in simulated time, and returns its result. Call it from a plain `#[test]`.
///
/// Every [`Cluster`] that the test creates runs on the calling thread, with a paused tokio clock.
/// That clock skips ahead whenever all tasks wait, so no timeout depends on the speed of the
/// machine. `seed` determines the random numbers of the nodes, such as their election timeouts. The
/// nodes and all other tasks end when this function returns.
///
/// [The manual](crate::manual::testing#simulated-time) has an example, and says what a seed does not
/// repeat.
///
/// # Panics
/// If it is called inside a tokio runtime, as in `#[tokio::test]`, or if the test panics.
pub fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let mut result = None;
    run(seed, pin!(test.map(|output| result = Some(output))));
    result.expect("invariant: the test has ended")
}

/// [`simulate`], compiled once for all tests.
fn run(seed: u64, mut test: Pin<&mut dyn Future<Output = ()>>) {
    assert!(
        tokio::runtime::Handle::try_current().is_err(),
        "simulate brings its own runtime: call it from #[test], not from #[tokio::test]"
    );
    let simulation = Simulation::begin(seed, EPOCH, Purpose::Test);

    // Only a task set resumes the nodes in an order that a seed repeats.
    let nodes = TaskSet::new();
    let spawner = nodes.spawner().clone();
    simulation.runtime.spawn(nodes.run(pending().boxed()).boxed());
    simulation.runtime.block_on(poll_fn(|context| spawner.enter(|| test.as_mut().poll(context))));
}

impl<S, H> Cluster<S, H> {
    /// Moves the wall clock of all nodes forward in one jump, and returns the time that it shows
    /// afterwards. It takes the same real time for a day as for a second.
    ///
    /// The nodes then run for one election timeout, in which a cluster with a leader runs the timers
    /// that have become due. The jump does not count towards the timeouts of calls and elections, or
    /// towards tokio's timers. To let those pass, use `tokio::time::sleep`.
    ///
    /// # Errors
    /// `Invalid` outside of [`simulate`], or if the clock would pass the year 9999.
    pub async fn advance(&self, time: Duration) -> Result<SystemTime> {
        if !is_simulated() {
            let reason = "only simulated time can be advanced: run the test in cluster::simulate";
            return Err(Error::Invalid(reason.to_owned()));
        }
        if wall_clock().saturating_add(time) >= LATEST {
            return Err(Error::Invalid(format!("a jump of {time:?} would pass the year 9999")));
        }

        advance_wall_clock(time);
        // A leader takes the new time once a quorum has reported it (R29).
        let ticks = u32::try_from(self.config.election_tick).unwrap_or(u32::MAX);
        tokio::time::sleep(self.config.heartbeat.saturating_mul(ticks)).await;
        Ok(SystemTime::UNIX_EPOCH + wall_clock())
    }
}
