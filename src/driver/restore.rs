//! The part of a restore that runs on every member: receives the backup, and checks it (R27).

pub(crate) mod staging;
mod trial;
