//! Shows that this node follows the cluster, with read barriers that all clients share.
//!
//! A *read barrier* is a call of `Mailbox::read_index`: a linearizable read without a query. It
//! succeeds only if this node reaches a leader and applies what that has committed. Idle watches
//! need this proof regularly, so they reuse the last barrier of any client while it is recent.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::error::Result;
use crate::mailbox::Mailbox;
use crate::types::Index;

/// The node counts as current for this long after a successful barrier began.
const MAX_AGE: Duration = Duration::from_secs(1);

/// When the last successful read barrier began.
#[derive(Debug, Default)]
pub(super) struct Barrier(Mutex<Option<Instant>>);

impl Barrier {
    /// Runs a new barrier, records its success, and returns its index.
    pub(super) async fn read_index(&self, mailbox: &Mailbox) -> Result<Index> {
        let began = Instant::now();
        let index = mailbox.read_index().await?;
        let mut last = lock(&self.0);
        // Barriers may end out of order, so keep the latest start. `None` is less than any time.
        *last = (*last).max(Some(began));
        Ok(index)
    }

    /// Fails if this node is cut off, or does not apply what the cluster commits.
    pub(super) async fn check_current(&self, mailbox: &Mailbox) -> Result<()> {
        let is_current = lock(&self.0).is_some_and(|began| began.elapsed() < MAX_AGE);
        if is_current { Ok(()) } else { self.read_index(mailbox).await.map(drop) }
    }
}
