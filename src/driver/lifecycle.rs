//! What a node needs before its event loop runs: its data directory, and an inbox for bootstrap
//! requests.

pub(crate) mod bootstrap_inbox;
pub(crate) mod open;
