//! Detects a Store that calls the Mailbox of its own node, where the call would wait for that
//! Store.
//!
//! A task-local value is set while the Store's task is polled. A `block_on` inside the Store runs
//! on the same thread, so it sees the value too. Tasks and threads that the Store spawns do not.

use std::ptr;
use std::sync::Arc;

use crate::runtime::driver::inbox::Inbox;

tokio::task_local! {
    /// The inbox of the node whose Store is being polled.
    static NODE: Arc<Inbox>;
}

/// Marks `calls` as running in the Store of the node that has this inbox.
pub(crate) fn scope<F: Future>(inbox: Arc<Inbox>, calls: F) -> impl Future<Output = F::Output> {
    NODE.scope(inbox, calls)
}

/// Whether the caller is the Store of the node that has this inbox. That includes `Store::query`:
/// an apply waits for running queries, and every later call waits for that apply.
pub(crate) fn is_store(inbox: &Inbox) -> bool {
    NODE.try_with(|own| ptr::eq(&**own, inbox)).unwrap_or(false)
}
