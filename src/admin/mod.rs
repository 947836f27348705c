//! Operations for operators: backup, restore, resync, the requests of `raftctl`, and the cluster
//! overview.
//!
//! They are built on the calls of the `Mailbox`, to which they add methods. No lower layer imports
//! them.

mod backup;
pub(crate) mod chunks;
mod compare;
pub(crate) mod facts;
mod may_stop;
pub(crate) mod overview;
pub(crate) mod remote;
pub(crate) mod restore;
pub(crate) mod resync;
pub(crate) mod status_page;
#[doc(hidden)]
pub mod wire;
