//! What every call needs on its way through a node: admission, a deadline, a reply, and retries.

pub(crate) mod reply;
pub(crate) mod retry;
