//! What is on disk: the log, the snapshot files, and the file layer under both.

pub mod log;
pub(crate) mod snapshot;
pub mod vfs;
