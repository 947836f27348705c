//! Flow control beyond that of the engine: when to hold entries back, and when to send a commit early.

pub(super) mod backpressure;
pub(super) mod commit_notices;
pub(super) mod lag;
pub(super) mod probe_throttle;
