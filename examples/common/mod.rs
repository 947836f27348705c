//! What the examples kv, jobs and tenants share: a node with its flags and HTTP routes, and the
//! parts of their crash tests. To start from one of them, copy its folder and this one.
#![allow(dead_code, reason = "no example uses all of it")]
#![allow(unreachable_pub, reason = "the tests of the repository import some of these modules")]

pub(crate) mod answers;
pub(crate) mod backup;
pub(crate) mod caller;
pub(crate) mod client;
pub(crate) mod deadline;
mod failure;
pub(crate) mod key;
pub(crate) mod members;
pub(crate) mod metrics;
pub(crate) mod node;
mod ports;
pub(crate) mod process;

pub(crate) use failure::{Failure, exit_code};
