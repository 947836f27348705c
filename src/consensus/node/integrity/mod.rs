//! Finds and repairs replicas that have diverged, and files that are corrupt.

pub(crate) mod comparison;
mod replies;
pub(crate) mod resync;
pub(crate) mod scrub;
pub(crate) mod soundness;
