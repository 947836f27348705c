//! The commands of `raftctl` and the answers of a node. This module is public only for raftctl: it
//! is unstable, and may change in any release.
//!
//! The bytes are stable, because raftctl and a node may be of different releases. So a command
//! keeps its text, and a reader of an answer accepts missing fields, unknown fields and unknown
//! values of an enum.

mod answers;
#[cfg(test)]
mod tests;

pub use super::facts::{GroupStatus, NodeStatus, ReplicaState, ReplicaStatus, Selection};
pub use crate::base::text::{escaped, quoted};
pub use crate::config::units::parse_duration;
pub use crate::types::commands::{
    Action, ArchiveTask, Command, FORGOTTEN, NOT_UNDERSTOOD, Name, OnArchive, OnGroups, OnRestore,
    OnState, PROGRESS, RESULT,
};
pub use answers::{Absent, Compared, LastRestore, Overview, Page, Replicas, Summary, View};

/// What the head of a backup says, without a look at its body. None if the input is no backup that
/// this release can read.
///
/// # Errors
/// If the input cannot be read.
#[cfg(feature = "cli")]
pub fn inspect_head(input: impl std::io::Read) -> std::io::Result<Option<crate::offline::Backup>> {
    match crate::storage::snapshot::sequential::BackupReader::new(input, std::path::Path::new("")) {
        Ok(reader) => Ok(Some(crate::offline::Backup::of(&reader))),
        Err(crate::error::StorageError::Io { source, .. }) => Err(source),
        Err(_) => Ok(None),
    }
}
