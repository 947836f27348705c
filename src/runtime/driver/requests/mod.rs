//! Requests between nodes: those that peers send to this one, and those that it sends to them.

pub(crate) mod forwarder;
pub(crate) mod handler;
