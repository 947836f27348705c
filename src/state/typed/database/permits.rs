//! Which reads may run, and how one is ended early.
//!
//! The *first* read of a database is the one that runs while it has no other. Any *further* read
//! needs a permit from a smaller share.
//!
//! `queue` takes up to three permits before it starts a thread: one of the database, one of the
//! node's share for further reads, and one of the node's total.
//!
//! Invariant: half of a node's threads for reads are kept for the first read of each database, so
//! busy groups do not starve a quiet one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{Error, Result};

/// How many reads of one database run at once. Further reads wait, until their timeout.
pub(super) const MAX_READS: usize = 16;
/// Likewise for all databases of a node. It is a quarter of tokio's blocking threads.
const MAX_READS_OF_A_NODE: usize = 128;

/// The permits that the databases of a node's groups share. Every read takes one of `all`, and a
/// further read also one of `further`, which has half as many.
pub(super) struct Threads {
    all: Arc<Semaphore>,
    further: Arc<Semaphore>,
}

impl Threads {
    pub(super) fn new() -> Self {
        Self { all: permits(MAX_READS_OF_A_NODE), further: permits(MAX_READS_OF_A_NODE / 2) }
    }
}

fn permits(count: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(count))
}

/// The permits of a database.
pub(super) struct ReadPermits {
    first: Arc<Semaphore>,
    further: Arc<Semaphore>,
    /// Set if the database belongs to a group.
    node: Option<Threads>,
}

impl ReadPermits {
    pub(super) fn new(reads: usize, node: Option<&Threads>) -> Arc<Self> {
        let node = node.map(|n| Threads { all: n.all.clone(), further: n.further.clone() });
        Arc::new(Self { first: permits(1), further: permits(reads - 1), node })
    }

    /// Waits until a read may take a thread. Hold the permits for as long as the thread works. It
    /// is cancel safe.
    pub(super) async fn take(&self) -> [Option<OwnedSemaphorePermit>; 3] {
        let node = self.node.as_ref();
        let further =
            async { (take(Some(&self.further)).await, take(node.map(|n| &n.further)).await) };
        // The read becomes the first or a further one, whichever is possible sooner. `biased`
        // prefers the first, which leaves the node's share for further reads untouched.
        let (own, further) = tokio::select! {
            biased;
            first = take(Some(&self.first)) => (first, None),
            both = further => both,
        };
        [own, further, take(node.map(|n| &n.all)).await]
    }
}

/// Waits for a permit, if there is such a limit.
async fn take(permits: Option<&Arc<Semaphore>>) -> Option<OwnedSemaphorePermit> {
    permits?.clone().acquire_owned().await.ok()
}

/// A flag that asks one read to end. Each read has its own, so a late interrupt cannot hit the next
/// user of a connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_raised(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn check(&self) -> Result<()> {
        if self.is_raised() { Err(Error::Timeout) } else { Ok(()) }
    }
}
