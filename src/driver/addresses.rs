//! Where members are reached: what they say, what a search finds, and which start of a member said it.

pub(crate) mod boot_counters;
pub(crate) mod known;
