//! The pure core: events go in, effects come out. Nothing here has a clock, task, file or socket.
//!
//! A `node` runs Raft. A `replica` is a node with what surrounds it: forwarding, the jobs of the
//! Store, snapshot transfers. `multi_raft` steps the replicas of many groups as one value.

#[cfg(feature = "groups")]
pub(crate) mod multi_raft;
pub(crate) mod node;
pub(crate) mod replica;
