//! Counts the *loans* of a state in memory: the queries that read it, and whose callers still wait.
//!
//! An apply must wait until such queries have returned the state. That looks like a Store that
//! hangs, for which a leader would give up its leadership. So on each tick,
//! `Applier::check_progress` asks `Loans::is_in_time`. While a query is within its deadline, the
//! leader keeps leading (R39).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

#[derive(Debug, Default)]
pub(crate) struct Loans {
    /// Each call of a client holds a clone, and drops it at its deadline.
    clients: Arc<()>,
    /// The program's own queries run in their caller's task, so no deadline ends them.
    own: AtomicUsize,
    /// The longest timeout of the program's own queries, in milliseconds.
    timeout_millis: AtomicU64,
}

/// Counts a query of the program until it is dropped.
#[cfg(feature = "typed")]
pub(crate) struct Loan<'a>(&'a AtomicUsize);

impl Loans {
    #[cfg(feature = "client")]
    pub(crate) fn to_client(&self) -> Arc<()> {
        self.clients.clone()
    }

    #[cfg(feature = "typed")]
    #[inline]
    pub(crate) fn to_program(&self, timeout: Duration) -> Loan<'_> {
        let millis = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        let is_first = self.own.fetch_add(1, Relaxed) == 0;
        if is_first || self.timeout_millis.load(Relaxed) < millis {
            self.timeout_millis.store(millis, Relaxed);
        }
        Loan(&self.own)
    }

    /// Whether a query is within its deadline. `waited` is how long the apply has waited.
    pub(crate) fn is_in_time(&self, waited: impl FnOnce() -> Duration) -> bool {
        let timeout = Duration::from_millis(self.timeout_millis.load(Relaxed));
        // `Loans` holds one reference itself, so any further one is the call of a client.
        Arc::strong_count(&self.clients) > 1 || (self.own.load(Relaxed) > 0 && waited() < timeout)
    }
}

#[cfg(feature = "typed")]
impl Drop for Loan<'_> {
    #[inline]
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

#[cfg(feature = "typed")]
#[test]
fn r39_a_query_of_the_program_counts_until_its_timeout() {
    let loans = Loans::default();
    let is_in_time = |seconds| loans.is_in_time(|| Duration::from_secs(seconds));
    let long = loans.to_program(Duration::from_secs(10));
    drop(loans.to_program(Duration::from_secs(1)));
    assert_eq!([9, 10].map(is_in_time), [true, false]);
    drop(long);
    assert!(!is_in_time(0));
}
