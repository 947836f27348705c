//! Refuses queries that have waited long, once a Store gets more of them than it can answer (R70).
//!
//! A queue that grows serves each query just before its deadline, so the Store works only for
//! callers that are about to leave. The first *loss*, a query that outlives its caller, shows that.
//! From then on, a query with a similar or shorter timeout is refused if it has used half of that
//! timeout when it is next.
//!
//! For example, a query with a timeout of 5 s times out. For the next period, a query with a
//! timeout of up to 10 s is refused if it has waited for half of its own timeout.
//!
//! The code that queues a query creates its `Halfway`, and calls `QueryShedding::admit` when the
//! query reaches the front of the queue.
//!
//! Invariant: while every caller gets its answer, no query is refused, however long it has waited.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use super::clock::Time;
use crate::base::lock::lock;
use crate::error::{Error, Result};

/// A loss says nothing about queries whose timeout is more than this many times as long.
const SIMILAR_TIMEOUT: u32 = 2;

/// The time at which a query has used half of its timeout. The default value stands for a request
/// that is never refused.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Halfway {
    /// None if the time is never reached.
    at: Option<Time>,
    timeout: Duration,
}

impl Halfway {
    /// For a query that begins to wait now.
    pub(crate) fn of(timeout: Duration) -> Self {
        Self { at: Time::now().checked_add(timeout / 2), timeout }
    }

    fn has_passed(self) -> bool {
        self.at.is_some_and(|halfway| halfway < Time::now())
    }
}

/// The state that all queues of one replica's queries share.
#[derive(Debug)]
pub(crate) struct QueryShedding {
    /// Shedding ends once no query has outlived its caller for this long.
    period: Duration,
    /// Whether `loss` is set, so that a query usually takes no lock and reads no clock.
    is_active: AtomicBool,
    loss: Mutex<Option<Loss>>,
    /// When a query was last refused, for the health report.
    last_refusal: Mutex<Option<Time>>,
}

/// A query that has outlived its caller.
#[derive(Clone, Copy, Debug)]
struct Loss {
    at: Time,
    timeout: Duration,
}

impl Loss {
    /// Whether a query with this timeout may be lost, too: its timeout is at most `SIMILAR_TIMEOUT`
    /// times that of the lost query.
    fn concerns(self, timeout: Duration) -> bool {
        timeout / SIMILAR_TIMEOUT <= self.timeout
    }
}

impl QueryShedding {
    pub(crate) fn new(period: Duration) -> Self {
        Self {
            period,
            is_active: AtomicBool::new(false),
            loss: Mutex::new(None),
            last_refusal: Mutex::new(None),
        }
    }

    /// Decides whether a query may run. Call it when the query is next.
    ///
    /// # Errors
    /// `Overloaded` if the query must not run.
    pub(crate) fn admit(&self, halfway: Halfway) -> Result<()> {
        let is_at_risk = self.recent_loss().is_some_and(|loss| loss.concerns(halfway.timeout));
        if is_at_risk && halfway.has_passed() {
            // A refusal is no loss. Otherwise callers that always need more than half of their
            // timeout would keep the shedding alive.
            *lock(&self.last_refusal) = Some(Time::now());
            return Err(Error::shed());
        }
        Ok(())
    }

    /// Records that the caller of a query has gone without its answer. A caller that leaves before
    /// half of its timeout has only lost interest, and is no sign of overload.
    pub(crate) fn outlived(&self, halfway: Halfway) {
        if !halfway.has_passed() {
            return;
        }

        let new = Loss { at: Time::now(), timeout: halfway.timeout };
        // The new loss replaces a recent one only if it covers the timeout of that one. Otherwise a
        // loss with a short timeout would end the shedding of the queries with long timeouts.
        if self.recent_loss().is_none_or(|earlier| new.concerns(earlier.timeout)) {
            let mut loss = lock(&self.loss);
            *loss = Some(new);
            self.is_active.store(true, Relaxed);
        }
    }

    /// Awaits a query. It has outlived its caller if it times out, or if this future is dropped.
    #[cfg(any(feature = "client", feature = "groups", feature = "redb", feature = "sqlite"))]
    pub(crate) async fn watch<T>(
        &self,
        halfway: Halfway,
        query: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        /// Records a loss when it is dropped.
        struct Unanswered<'a> {
            shedding: &'a QueryShedding,
            halfway: Halfway,
        }
        impl Drop for Unanswered<'_> {
            fn drop(&mut self) {
                self.shedding.outlived(self.halfway);
            }
        }

        let unanswered = Unanswered { shedding: self, halfway };
        let result = query.await;
        if !matches!(result, Err(Error::Timeout)) {
            // The query has ended in time, so the guard must not record a loss.
            std::mem::forget(unanswered);
        }
        result
    }

    /// Whether a query was refused within the last two periods, for the health report. Under a
    /// lasting overload, the shedding pauses until the queue has grown again. One period would
    /// often end during such a pause.
    pub(crate) fn refuses(&self) -> bool {
        lock(&self.last_refusal).is_some_and(|last| last.elapsed() / 2 <= self.period)
    }

    /// The last loss, unless it is older than the period. An older loss ends the shedding.
    fn recent_loss(&self) -> Option<Loss> {
        if !self.is_active.load(Relaxed) {
            return None;
        }
        let mut loss = lock(&self.loss);
        if loss.take_if(|loss| loss.at.elapsed() > self.period).is_some() {
            self.is_active.store(false, Relaxed);
        }
        *loss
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

        advance(TIMEOUT * 3 / 4).await;
        assert!(shedding.admit(old).is_err());
        advance(TIMEOUT / 2).await;
        assert!(shedding.admit(old).is_ok(), "refusals do not prolong the shedding");
        advance(TIMEOUT * 2).await;
        assert!(!shedding.refuses());
    }

    #[tokio::test(start_paused = true)]
    async fn r70_an_impatient_caller_neither_starts_nor_ends_the_shedding_of_patient_ones() {
        let shedding = QueryShedding::new(TIMEOUT);
        let impatient = Halfway::of(TIMEOUT / 4);
        let patient = Halfway::of(TIMEOUT);
        advance(TIMEOUT * 3 / 4).await;
        shedding.outlived(impatient);
        assert!(shedding.admit(impatient).is_err() && shedding.admit(patient).is_ok());

        shedding.outlived(patient);
        shedding.outlived(impatient);
        assert!(shedding.admit(impatient).is_err() && shedding.admit(patient).is_err());
    }
}
