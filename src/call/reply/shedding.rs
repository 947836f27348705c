//! Refuses queries that have waited long, once a Store gets more of them than it can answer (R70).
//!
//! A queue that grows serves each query just before its deadline, so the Store works only for
//! callers that are about to leave. The first query that outlives its caller shows that. From then
//! on, a query is refused if it has used half of its timeout when its turn comes.
//!
//! Invariant: while every caller gets its answer, no query is refused, however long it has waited.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use super::clock::Time;
use crate::base::lock::lock;
use crate::error::{Error, Result};

/// The time at which a query has used half of its timeout. The default is never reached.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Halfway(Option<Time>);

impl Halfway {
    /// For a query that begins to wait now.
    pub(crate) fn of(timeout: Duration) -> Self {
        Self(Time::now().checked_add(timeout / 2))
    }

    fn has_passed(self) -> bool {
        self.0.is_some_and(|halfway| halfway < Time::now())
    }
}

/// The state that all queues of one replica's queries share.
#[derive(Debug)]
pub(crate) struct QueryShedding {
    /// Shedding ends once no query has been lost for this long.
    period: Duration,
    /// Whether `last_loss` is set, so that a query usually takes no lock and reads no clock.
    is_active: AtomicBool,
    /// When a query has last outlived its caller, or was refused.
    last_loss: Mutex<Option<Time>>,
    /// Whether a query was refused since the shedding began.
    has_refused: AtomicBool,
}

impl QueryShedding {
    pub(crate) fn new(period: Duration) -> Self {
        Self {
            period,
            is_active: AtomicBool::new(false),
            last_loss: Mutex::new(None),
            has_refused: AtomicBool::new(false),
        }
    }

    /// Call it when the turn of a query has come.
    ///
    /// # Errors
    /// `Overloaded` if the query must not run.
    pub(crate) fn admit(&self, halfway: Halfway) -> Result<()> {
        if self.is_active() && halfway.has_passed() {
            self.record_loss();
            self.has_refused.store(true, Relaxed);
            return Err(Error::shed());
        }
        Ok(())
    }

    /// The caller of a query has gone without its answer. One that leaves early has only lost
    /// interest, and is no sign of overload.
    pub(crate) fn outlived(&self, halfway: Halfway) {
        if halfway.has_passed() {
            self.record_loss();
        }
    }

    /// Awaits a query. It has outlived its caller if it times out, or if this future is dropped.
    #[cfg(any(feature = "client", feature = "groups", feature = "redb", feature = "sqlite"))]
    pub(crate) async fn watch<T>(
        &self,
        halfway: Halfway,
        query: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        struct Unanswered<'a>(&'a QueryShedding, Halfway);
        impl Drop for Unanswered<'_> {
            fn drop(&mut self) {
                self.0.outlived(self.1);
            }
        }

        let unanswered = Unanswered(self, halfway);
        let result = query.await;
        if !matches!(result, Err(Error::Timeout)) {
            std::mem::forget(unanswered);
        }
        result
    }

    /// Whether queries were refused lately.
    pub(crate) fn refuses(&self) -> bool {
        self.is_active() && self.has_refused.load(Relaxed)
    }

    fn is_active(&self) -> bool {
        if !self.is_active.load(Relaxed) {
            return false;
        }
        let mut last_loss = lock(&self.last_loss);
        if last_loss.take_if(|last| last.elapsed() > self.period).is_some() {
            self.is_active.store(false, Relaxed);
            self.has_refused.store(false, Relaxed);
        }
        last_loss.is_some()
    }

    fn record_loss(&self) {
        let mut last_loss = lock(&self.last_loss);
        *last_loss = Some(Time::now());
        self.is_active.store(true, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(4);

    #[tokio::test(start_paused = true)]
    async fn r70_old_queries_are_refused_only_after_one_has_outlived_its_caller() {
        let shedding = QueryShedding::new(TIMEOUT);
        let old = Halfway::of(TIMEOUT);
        advance(TIMEOUT * 3 / 4).await;
        let young = Halfway::of(TIMEOUT);
        shedding.outlived(young);
        assert!(shedding.admit(old).is_ok(), "a caller that leaves early proves nothing");

        shedding.outlived(old);
        assert!(!shedding.refuses());
        assert!(shedding.admit(old).is_err_and(|error| error.is_shed()) && shedding.refuses());
        assert!(shedding.admit(young).is_ok() && shedding.admit(Halfway::default()).is_ok());

        advance(TIMEOUT * 2).await;
        assert!(shedding.admit(old).is_ok(), "the overload has ended");
    }
}
