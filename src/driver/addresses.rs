//! The addresses that peers report, and the boot counters that identify the start which reported
//! them.

pub(crate) mod boot_counters;
pub(crate) mod known;
