//! What the examples kv, jobs and tenants share beyond `raftline::service`: the routes that change
//! members, who may call them, and the parts of their crash tests.
#![allow(dead_code, reason = "no example uses all of it")]
#![allow(unreachable_pub, reason = "the tests of the repository import some of these modules")]

pub(crate) mod access;
pub(crate) mod caller;
pub(crate) mod client;
pub(crate) mod deadline;
pub(crate) mod members;
mod ports;
pub(crate) mod process;

/// Any error of the program.
pub(crate) type Failure = raftline::BoxError;
