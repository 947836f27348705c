//! The IO and the tasks around the pure core.
//!
//! `host` holds what exists once in a process. `driver` steps replicas and carries out their
//! effects. `cluster` bootstraps, joins and leaves.

pub(crate) mod cluster;
pub(crate) mod driver;
pub(crate) mod host;
