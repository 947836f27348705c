//! The life of a data directory: a node opens it, enters a cluster with it, and leaves that cluster.

pub(crate) mod enter;
pub(crate) mod founding;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod open;
mod restored;
