//! Records how the cluster of a data directory began, in the name of an empty file (R48).
//!
//! A directory from before release 0.5 has no such file.
//!
//! A node compares this fingerprint with what its own Store holds at a start, to decide whether
//! that data must be kept as a backup, or the Store refused.

use std::io::ErrorKind;
use std::path::Path;

use crate::error::StorageError;
use crate::runtime::host::standing::Contents;
use crate::storage::vfs::{self, OpenMode, Vfs};

const INITIAL: &str = "initial-contents-";

/// How a cluster began, as far as one of its members knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Founding {
    /// The state to which the first command was applied.
    pub(crate) initial: Option<Contents>,
}

impl Founding {
    /// The name of the file that records these initial contents.
    pub(crate) fn file_name(initial: Contents) -> String {
        format!("{INITIAL}{initial}")
    }

    /// Reads the record of a data directory.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn read(vfs: &dyn Vfs, dir: &Path) -> Result<Self, StorageError> {
        let names = match vfs.list(dir) {
            Err(e) if e.kind() == ErrorKind::NotFound => Vec::new(),
            names => names.map_err(StorageError::io("list", dir))?,
        };
        Ok(Self {
            initial: names.iter().find_map(|name| Contents::parse(name.strip_prefix(INITIAL)?)),
        })
    }

    /// Replaces the record durably. The replacement is not atomic, so each start repeats it until
    /// the log has grown.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn write(self, vfs: &dyn Vfs, dir: &Path) -> Result<(), StorageError> {
        let found = Self::read(vfs, dir)?;
        if found != self {
            if found != Self::default() {
                vfs::remove_all(vfs, dir, |name| name.starts_with(INITIAL))
                    .map_err(StorageError::io("remove files in", dir))?;
            }
            if let Some(initial) = self.initial {
                let path = dir.join(Self::file_name(initial));
                vfs.open(&path, OpenMode::Create).map_err(StorageError::io("create", &path))?;
            }
        }

        // The process that has created the file may have died before this sync.
        vfs.sync_dir(dir).map_err(StorageError::io("sync directory", dir))
    }
}
