//! How a node enters and leaves its cluster: bootstrap, join, rejoin, leave, and discovery of
//! peers.
//!
//! This layer sends requests to peers and posts events to the node. The driver never calls it.

pub(crate) mod bootstrap;
pub(crate) mod context;
pub(crate) mod discovery;
pub(crate) mod enter;
pub(crate) mod inquiry;
pub(crate) mod join;
pub(crate) mod leave;
mod other_clusters;
mod peer;
pub(crate) mod rejoin;
pub(crate) mod search;
