//! Lends a state in memory to the queries of clients, so that a slow one does not stop the applies.
//!
//! An apply waits for the running queries, but only briefly. Then it leaves the state to them, and
//! continues on a copy: a view, or what a snapshot would restore (R39).
//!
//! Invariants:
//! - A state never changes while it is lent.
//! - If the state is large and has no view, or its copy fails, the apply waits.

use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use super::codec::decode_stored;
use super::extent::Extent;
use super::snapshot::encode_state;
use super::{Applied, Codec, StateMachine};
use crate::base::lock::lock;

/// How long an apply waits before it takes a view.
const BEFORE_VIEW: Duration = Duration::from_millis(20);
/// How much longer it waits before it copies a state without a view.
const BEFORE_COPY: Duration = Duration::from_millis(180);

/// Wakes an apply when a loan ends.
#[derive(Clone, Default)]
pub(super) struct Loans(Arc<(Mutex<()>, Condvar)>);

impl Loans {
    /// Waits until `is_lent` is false, for at most `limit`. Returns whether it is still true.
    fn outlast(&self, limit: Duration, is_lent: &dyn Fn() -> bool) -> bool {
        let (mutex, returned) = &*self.0;
        drop(returned.wait_timeout_while(lock(mutex), limit, |()| is_lent()));
        is_lent()
    }
}

impl Drop for Loans {
    fn drop(&mut self) {
        // The lock orders this after the check of an apply that is about to wait.
        drop(lock(&self.0.0));
        self.0.1.notify_one();
    }
}

/// A state that a query reads without a lock.
pub(super) struct Loan<M> {
    state: Arc<M>,
    /// It must be dropped after `state`.
    _loans: Loans,
}

impl<M> Deref for Loan<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.state
    }
}

impl<M: StateMachine> Applied<M> {
    pub(super) fn lend(&self) -> Loan<M> {
        Loan { state: self.machine.clone(), _loans: self.loans.clone() }
    }

    /// Returns once no query holds `machine`. It blocks.
    pub(super) fn reclaim<C: Codec>(&mut self, extent: &Extent) {
        let (state, loans) = (&*self.machine, &self.loans);
        let is_lent = || Arc::strong_count(&self.machine) > 1;
        if !is_lent() || !loans.outlast(BEFORE_VIEW, &is_lent) {
            return;
        }
        let restored = || {
            (loans.outlast(BEFORE_COPY, &is_lent) && !extent.is_slow(state)).then_some(())?;
            let encoded = encode_state::<M, C>(state).ok().filter(|_| is_lent())?;
            let checked = encoded.check::<M, C>().ok().filter(|_| is_lent())?;
            decode_stored::<M, C>(&checked.bytes).ok()
        };
        // After an error or a panic here, the next snapshot fails too, and reports the cause.
        match catch_unwind(AssertUnwindSafe(|| extent.view(state).or_else(restored))) {
            Ok(Some(copy)) if is_lent() => self.machine = Arc::new(copy),
            Ok(_) | Err(_) => while loans.outlast(BEFORE_COPY, &is_lent) {},
        }
    }
}
