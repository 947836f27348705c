//! The agreed time, which a leader puts on its entries, and the timers that depend on that time.

pub(super) mod clocks;
pub(super) mod timers;
