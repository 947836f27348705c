//! Detects a Store that calls the Mailbox of its own node, where the call would wait for that Store.
//!
//! A task-local value is set while the Store's task is polled. A `block_on` inside the Store runs on
//! the same thread, so it sees the value too. Tasks and threads that the Store spawns do not.

use std::ptr;
use std::sync::Arc;

use crate::driver::inbox::Inbox;
use crate::error::{Error, Result};

/// How a call uses the Store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// A query, which runs concurrently with other queries.
    Shared,
    /// Any other call, such as `apply`, which runs alone.
    Exclusive,
}

tokio::task_local! {
    /// The node whose Store is being polled, identified by its inbox, and the access in progress.
    static HELD: (Arc<Inbox>, Access);
}

/// Marks `calls` as running in the Store of the node that has this inbox.
pub(crate) fn scope<F: Future>(
    inbox: Arc<Inbox>,
    access: Access,
    calls: F,
) -> impl Future<Output = F::Output> {
    HELD.scope((inbox, access), calls)
}

fn held(inbox: &Inbox) -> Option<Access> {
    HELD.try_with(|(own, access)| ptr::eq(&**own, inbox).then_some(*access)).ok().flatten()
}

/// Whether the caller is the Store of the node that has this inbox.
pub(crate) fn is_store(inbox: &Inbox) -> bool {
    held(inbox).is_some()
}

/// # Errors
/// `Reentrant` if the caller is this node's Store, and the access that it holds excludes `wanted`.
pub(crate) fn check(inbox: &Inbox, wanted: Access) -> Result<()> {
    match (held(inbox), wanted) {
        (None, _) | (Some(Access::Shared), Access::Shared) => Ok(()),
        (Some(_), _) => Err(Error::Reentrant),
    }
}
