//! Records what happens to calls and probes, and decides when their failures are a health problem.
//!
//! A path fails if its probes have failed for a whole period, or if real calls have, with no
//! success between. Real calls can fail while probes work, as on a link that loses large packets.
//! Their failures expire after a period, because a load balancer sends no more calls to an
//! unavailable node.
//!
//! A *probe* is an empty call that `reachability` makes periodically. That module also chooses the
//! *period*, which is about as long as a caller waits, and raises the alarm from
//! `Outcomes::failure`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::types::Term;

/// How many user calls (not probes) must fail in a row to raise an alarm. More than one, so that a
/// single unlucky call raises none.
const FAILED_CALLS: u32 = 3;

/// The kind of call that is tracked.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Path {
    /// A request to the leader.
    Forward,
    /// The confirmation of a linearizable read, and the wait for the local Store.
    Read,
}

/// Consecutive failures on one path.
#[derive(Debug)]
struct Streak {
    /// When the first failed call began.
    since: Instant,
    /// When the last failed call ended.
    until: Instant,
    count: u32,
    reason: String,
}

#[derive(Debug, Default)]
struct Streaks {
    probes: Option<Streak>,
    calls: Option<Streak>,
}

#[derive(Debug, Default)]
struct Record {
    /// A user's call has succeeded since the last health probe was due. Set without a lock.
    succeeded: AtomicBool,
    /// Whether there is a streak of failures, so that a success has to take the lock.
    failed: AtomicBool,
    streaks: Mutex<Streaks>,
}

/// The recent failures and successes on each [`Path`].
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    records: [Record; 2],
    /// The term of the last probe.
    term: Mutex<Term>,
}

/// Adds a failure to a streak, or begins a streak with it.
fn extend(streak: &mut Option<Streak>, began: Instant, reason: String) {
    let (since, count) = streak.as_ref().map_or((began, 0), |s| (s.since, s.count));
    *streak = Some(Streak { since, until: Instant::now(), count: count.saturating_add(1), reason });
}

impl Streak {
    fn lasts(&self, period: Duration) -> bool {
        self.until.saturating_duration_since(self.since) >= period
    }
}

impl Record {
    fn change<T>(&self, change: impl FnOnce(&mut Streaks) -> T) -> T {
        let mut streaks = lock(&self.streaks);
        let result = change(&mut streaks);
        self.failed.store(streaks.probes.is_some() || streaks.calls.is_some(), Relaxed);
        result
    }
}

impl Outcomes {
    fn record(&self, path: Path) -> &Record {
        &self.records[path as usize]
    }

    /// Records that a call on this path has succeeded.
    pub(crate) fn succeeded(&self, path: Path) {
        let record = self.record(path);
        if !record.succeeded.load(Relaxed) {
            record.succeeded.store(true, Relaxed);
        }
        if record.failed.load(Relaxed) {
            record.change(|streaks| *streaks = Streaks::default());
        }
    }

    /// Records that a real call, as opposed to a probe, has failed.
    pub(crate) fn failed(&self, path: Path, began: Instant, reason: String) {
        self.record(path).succeeded.store(false, Relaxed);
        self.record(path).change(|streaks| extend(&mut streaks.calls, began, reason));
    }

    /// Returns whether a user's call (not a probe) has succeeded on this path, and clears that
    /// flag.
    pub(crate) fn take_success(&self, path: Path) -> bool {
        self.record(path).succeeded.swap(false, Relaxed)
    }

    /// Records the result of a probe. A success ends the streak of failed probes, but not that of
    /// real calls.
    pub(crate) fn probed(&self, path: Path, began: Instant, result: Result<(), String>) {
        self.record(path).change(|streaks| match result {
            Ok(()) => streaks.probes = None,
            Err(reason) => extend(&mut streaks.probes, began, reason),
        });
    }

    /// Forgets failures when the term changes, because they say little about the new leader. Probes
    /// that have failed for a whole period are kept until one succeeds, so that a node behind a
    /// firewall does not look healthy after each election.
    pub(crate) fn follow(&self, term: Term, leads: bool, period: Duration) {
        if std::mem::replace(&mut *lock(&self.term), term) != term {
            for record in &self.records {
                record.change(|streaks| {
                    streaks.calls = None;
                    if streaks.probes.as_ref().is_some_and(|streak| !streak.lasts(period)) {
                        streaks.probes = None;
                    }
                });
            }
        }
        // A leader forwards nothing.
        if leads {
            self.record(Path::Forward).change(|streaks| *streaks = Streaks::default());
        }
    }

    pub(crate) fn has_failures(&self) -> bool {
        self.records.iter().any(|record| record.failed.load(Relaxed))
    }

    /// Whether the probes on this path have failed for a whole period.
    pub(crate) fn probe_fails(&self, path: Path, period: Duration) -> bool {
        lock(&self.record(path).streaks).probes.as_ref().is_some_and(|streak| streak.lasts(period))
    }

    /// Why calls through this node fail. None: they work, as far as is known.
    pub(crate) fn failure(&self, now: Instant, period: Duration) -> Option<String> {
        let reason = |record: &Record| {
            record.change(|Streaks { probes, calls }| {
                calls.take_if(|s| now.saturating_duration_since(s.until) > period);
                let calls = calls.iter().filter(|s| s.count >= FAILED_CALLS);
                probes.iter().chain(calls).find(|s| s.lasts(period)).map(|s| s.reason.clone())
            })
        };
        let [forward, read] = self.records.each_ref().map(reason);
        forward.or(read)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const PERIOD: Duration = Duration::from_secs(5);

    fn failure(outcomes: &Outcomes) -> Option<String> {
        outcomes.failure(Instant::now(), PERIOD)
    }

    #[tokio::test(start_paused = true)]
    async fn probes_must_fail_for_a_period_and_count_until_one_succeeds() {
        let outcomes = Outcomes::default();
        outcomes.probed(Path::Read, Instant::now(), Err("first".to_owned()));
        advance(PERIOD).await;
        assert_eq!(failure(&outcomes), None);
        outcomes.probed(Path::Read, Instant::now(), Err("last".to_owned()));
        advance(PERIOD * 9).await;
        outcomes.follow(2, false, PERIOD);
        assert_eq!(failure(&outcomes).as_deref(), Some("last"));
        outcomes.probed(Path::Read, Instant::now(), Ok(()));
        assert_eq!(failure(&outcomes), None);
    }

    #[tokio::test(start_paused = true)]
    async fn real_calls_that_fail_count_although_probes_work() {
        let (outcomes, began) = (Outcomes::default(), Instant::now());
        advance(PERIOD).await;
        for count in 0..FAILED_CALLS {
            assert_eq!(failure(&outcomes), None, "after {count} calls");
            outcomes.failed(Path::Forward, began, "lost".to_owned());
        }
        outcomes.probed(Path::Forward, Instant::now(), Ok(()));
        assert_eq!(failure(&outcomes).as_deref(), Some("lost"));
        advance(PERIOD * 2).await;
        assert_eq!(failure(&outcomes), None);
    }
}
