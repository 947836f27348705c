//! Computes the digest of the Store's state on a blocking thread, while applies continue (R33).
//!
//! The replicas compare their states by these digests. In each *round* of a comparison, every node
//! gives its apply task a `Job::Digest` at the same index. The task asks the Store for a *view*, an
//! unchanging picture of the state, and hashes that in the background. A view needs a permit
//! where the node limits their number. `Digested::Superseded` leaves this replica out of the
//! round without blaming it.
//!
//! Invariants:
//! - each `Job::Digest` produces exactly one `ComparisonEvent::Digested`, unless its view hangs;
//! - a new job cancels the previous one. Views that hang hold at most [`MAX_RUNNING`] threads;
//! - a state without a view is hashed in place. That ends with the term of its round, so that no
//!   write waits for it on a new leader (R41).

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt;
use futures::future::OptionFuture;
use tokio::sync::Semaphore;

use super::Task;
use super::failures::shortage::lack_in;
use crate::base::lock::lock;
use crate::call::reply::clock;
use crate::consensus::node::event::{ComparisonEvent, Digested, Event};
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::error::Error;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::rates::RateLimit;
use crate::storage::vfs::check_descriptors;
use crate::store::Store;
use crate::store::digest::{DigestView, IN_PLACE, Terms};
use crate::types::digest::RoundId;

/// The most digests that run at once, including cancelled ones whose views hang.
const MAX_RUNNING: usize = 3;
/// A replica that gets no permit for its view in this time is left out of the comparison.
const MAX_WAIT: std::time::Duration = std::time::Duration::from_millis(500);

/// The number of the latest digest. Each running digest holds a clone of the `Arc`, and ends when
/// the number changes.
#[derive(Debug, Default)]
pub(super) struct Latest(Arc<AtomicU64>);

impl Latest {
    pub(super) fn is_running(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Cancels the running digests, and returns the number of the next one.
    pub(super) fn cancel(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

impl Drop for Latest {
    fn drop(&mut self) {
        self.cancel();
    }
}

fn report(replica: &ReplicaHandle, round: RoundId, digested: Digested) {
    replica.inbox.complete(Event::Comparison(ComparisonEvent::Digested { round, digested }));
}

impl<S: Store> Task<S> {
    /// Takes a view of the state for this round of the comparison, and hashes it in the background.
    pub(super) async fn digest(&mut self, round: RoundId, may_decline: bool) {
        let is_slow = self.is_slow_to_read().await;
        if is_slow && may_decline {
            return report(&self.shared.replica, round, Digested::Declined);
        }

        // The view must be of this index, so commands wait meanwhile. A Store without a limit on
        // its views needs no permit, and the future is then ready at once.
        let permit = OptionFuture::from(self.view_permits().map(Semaphore::acquire_owned));
        let Some(permit) = clock::timeout(MAX_WAIT, permit).await else {
            // A busy node is no fault of this replica.
            return report(&self.shared.replica, round, Digested::Superseded);
        };
        let view = match self.view(round, is_slow).await {
            Ok(view) => view,
            Err(digested) => return report(&self.shared.replica, round, digested),
        };

        let number = self.digests.cancel();
        let latest = self.digests.0.clone();
        let rate_limit =
            RateLimit::new(lock(&self.shared.replica.checks).compare_bytes_per_second());
        self.in_background(move |_, replica| {
            let is_cancelled = || latest.load(Ordering::Relaxed) != number;
            let rest = |bytes| {
                std::thread::sleep(rate_limit.rest(bytes));
                if is_cancelled() { Err(io::Error::other("cancelled")) } else { Ok(()) }
            };
            let compute = || view.compute_paced(round.format(), &rest);
            let digested = match catch_unwind(AssertUnwindSafe(compute)) {
                Ok(Ok(digest)) => Digested::Digest(digest),
                _ if is_cancelled() => Digested::Superseded,
                Ok(Err(error)) => Digested::Failed(reason_of(Error::Fatal(error))),
                Err(panic) => Digested::Failed(panicked("the Store's view", &*panic)),
            };
            drop(permit);
            report(replica, round, digested);
        });
    }

    /// Asks the Store for a view to hash. The error is the result to report instead of a digest.
    async fn view(&self, round: RoundId, is_slow: bool) -> Result<DigestView, Digested> {
        if Arc::strong_count(&self.digests.0) > MAX_RUNNING {
            return Err(Digested::Failed("the views of earlier comparisons hang".to_owned()));
        }
        // A database may need disk space even to create a view. A full disk has an alarm of its own,
        // which clears as soon as there is room.
        if self.shared.disk.lack().is_some() {
            return Err(Digested::Superseded);
        }

        let shared = self.shared.clone();
        let is_outdated = move || {
            let has_newer_term = shared.replica.status.borrow().term > round.term;
            is_slow && (has_newer_term || shared.queue.is_closed())
        };
        // A Store that hashes its state in place reads this task-local value.
        let terms: Terms = (round.format(), Arc::new(is_outdated.clone()));
        let call =
            AssertUnwindSafe(IN_PLACE.scope(terms, async { self.store.digest().await }).boxed())
                .catch_unwind();

        match self.shared.slow_calls.watch("digest", round.index, 0, call).await {
            Ok(Ok(view)) => view.ok_or(Digested::Unsupported),
            Ok(Err(error)) if is_outdated() || lack_in(&*self.store, &error).is_some() => {
                Err(Digested::Superseded)
            }
            // A lack of file descriptors has an alarm of its own, too.
            Ok(Err(_)) if check_descriptors().is_err() => Err(Digested::Superseded),
            Ok(Err(error)) => Err(Digested::Failed(reason_of(error))),
            Err(panic) => Err(Digested::Failed(panicked("digest", &*panic))),
        }
    }
}
