//! The decisions of one replica around its node.

pub(crate) mod batch;
pub(crate) mod changes;
pub(crate) mod outcomes;
pub(crate) mod suspects;
