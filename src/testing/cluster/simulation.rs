//! Runs a test of whole nodes in simulated time.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use tokio::time::{Instant, sleep};

use super::Cluster;
use crate::base::system::simulation::{
    Purpose, Simulation, advance_wall_clock, since_last_command,
};
use crate::base::system::{is_simulated, wall_clock};
use crate::base::tasks::TaskSet;
use crate::error::{Error, Result};

/// The wall clock at the start of a simulation: in January 2027, between two seconds, so that a
/// state which rounds times shows it.
const EPOCH: Duration = Duration::from_millis(1_800_000_000_437);

/// The wall clock refuses to go beyond the year 9999, where the date types of programs end.
const LATEST: Duration = Duration::from_secs(253_402_300_800);

/// [`Cluster::pass_time`] skips time only after this many election timeouts without a command. It
/// waits equally long for a deadline that is overdue. Both leave time for an election.
const QUIET_TIMEOUTS: u32 = 10;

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
    /// Lets time pass while the cluster works, and returns the time that the wall clock shows
    /// afterwards. Each timer of the state runs at its deadline, so the state sees no outage. Those
    /// that are due at the end have run when this returns, if the cluster has a leader.
    ///
    /// It begins like a sleep. Once no command has been applied for ten election timeouts, it skips
    /// from one deadline to the next, so its cost depends on their number and not on `time`. tokio's
    /// timers do not see the skipped time. If a task of yours pauses for longer than that between
    /// its commands, use `tokio::time::sleep`, or propose them between calls of this method.
    ///
    /// # Errors
    /// As [`Cluster::advance`].
    pub async fn pass_time(&self, time: Duration) -> Result<SystemTime> {
        let end = wall_clock_after(time)?;
        let timeout = self.config.election_timeout();
        let quiet = timeout.saturating_mul(QUIET_TIMEOUTS);
        let began = Instant::now();

        while wall_clock() < end {
            if began.elapsed().min(since_last_command()) >= quiet {
                let now = wall_clock();
                let next = self.deadline_after(now.saturating_sub(quiet)).min(end);
                // The last election timeout is not skipped: a leader takes the new time only once
                // a quorum has reported it (R29).
                advance_wall_clock(next.saturating_sub(now + timeout));
            }
            sleep(timeout.min(end.saturating_sub(wall_clock()))).await;
            self.check_nodes().await?;
        }

        // A timer runs a few heartbeats after its deadline.
        let is_due = || self.deadline_after(end.saturating_sub(timeout)) <= end;
        while is_due() && wall_clock() < end + timeout {
            sleep(self.config.heartbeat).await;
        }
        self.check_nodes().await?;
        Ok(SystemTime::UNIX_EPOCH + wall_clock())
    }

    /// Moves the wall clock of all nodes forward in one jump, and returns the time that it shows
    /// afterwards. It takes the same real time for a day as for a second. To the state, the jump is
    /// an outage, unlike the time of [`Cluster::pass_time`].
    ///
    /// The nodes then run for one election timeout, in which a cluster with a leader runs the timers
    /// that have become due. The jump does not count towards the timeouts of calls and elections, or
    /// towards tokio's timers. To let those pass, use `tokio::time::sleep`.
    ///
    /// # Errors
    /// `Invalid` outside of [`simulate`], or if the clock would pass the year 9999. `Fatal` if a node
    /// has failed.
    pub async fn advance(&self, time: Duration) -> Result<SystemTime> {
        wall_clock_after(time)?;
        advance_wall_clock(time);
        // A leader takes the new time once a quorum has reported it (R29).
        sleep(self.config.election_timeout()).await;
        self.check_nodes().await?;
        Ok(SystemTime::UNIX_EPOCH + wall_clock())
    }

    /// The first deadline after `time` of any replica on a running node, as a time since 1970.
    fn deadline_after(&self, time: Duration) -> Duration {
        let nodes = self.nodes.values().filter_map(|slot| slot.running.as_ref());
        let mut replicas = Vec::new();
        for node in nodes.filter(|node| node.is_running()) {
            let root = &node.mailbox.replica;
            replicas.push(root.clone());
            #[cfg(feature = "groups")]
            if let Some(groups) = root.hosted_groups.get() {
                replicas.extend(groups.replicas().iter().filter_map(std::sync::Weak::upgrade));
            }
        }

        let deadlines = replicas.iter().map(|replica| replica.next_wake.load(Ordering::Relaxed));
        deadlines.map(Duration::from_millis).filter(|at| *at > time).min().unwrap_or(Duration::MAX)
    }
}

/// What the wall clock will show after this time. Fails if a test cannot move it there.
fn wall_clock_after(time: Duration) -> Result<Duration> {
    if !is_simulated() {
        let reason = "only simulated time can be advanced: run the test in cluster::simulate";
        return Err(Error::Invalid(reason.to_owned()));
    }
    let end = wall_clock().saturating_add(time);
    if end >= LATEST {
        return Err(Error::Invalid(format!("a time of {time:?} would pass the year 9999")));
    }
    Ok(end)
}
