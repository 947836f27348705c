//! Puts the database of a node back to what it has synced, as a power loss may.
//!
//! A kill does not do that, because the OS keeps what a process has written. So `unsynced.c` copies
//! each file of the database when it is synced. The log keeps all its writes, so the database is as
//! far behind it as it can be.

use std::fs;
use std::path::{Path, PathBuf};

use crate::Failure;
use crate::cluster::Cluster;
use crate::machine::Database;

/// The synced copies of the databases of a cluster.
#[derive(Debug)]
pub(crate) struct Synced {
    database: Database,
    /// The directory of the run, without symbolic links.
    dir: PathBuf,
}

impl Synced {
    /// Makes the nodes keep copies from their next start on.
    ///
    /// # Errors
    /// If there is no C compiler.
    pub(crate) fn keep(
        cluster: &mut Cluster,
        database: Database,
        dir: &Path,
    ) -> Result<Self, Failure> {
        let synced = Self { database, dir: dir.canonicalize()? };
        let library = synced.dir.join("unsynced.so");
        support::programs::build_preloaded("tests/chaos/unsynced.c", &library)?;
        for id in cluster.ids() {
            let (folder, copies) = (synced.folder(id), synced.copies(id));
            fs::create_dir(&copies)?;
            let node = cluster.node(id)?;
            node.set_env("LD_PRELOAD", &library);
            node.set_env("DATABASE_DIR", &folder);
            node.set_env("SYNCED_DIR", &copies);
        }
        Ok(synced)
    }

    fn folder(&self, id: u64) -> PathBuf {
        self.dir.join(format!("node-{id}")).join(self.database.name())
    }

    fn copies(&self, id: u64) -> PathBuf {
        self.dir.join(format!("synced-{id}"))
    }

    /// Replaces each file in the database of a killed node by its copy, and removes those that were
    /// never synced. Returns the applied index that is left.
    ///
    /// # Errors
    /// If the database cannot be opened afterwards.
    pub(crate) fn put_back(&self, id: u64) -> Result<u64, Failure> {
        // Opening a database repairs it, which must be left to the node.
        let scratch = tempfile::tempdir()?;
        for file in self.folder(id).read_dir()? {
            let file = file?;
            let copy = self.copies(id).join(file.file_name());
            if copy.exists() {
                fs::copy(&copy, file.path())?;
                fs::copy(&copy, scratch.path().join(file.file_name()))?;
            } else {
                fs::remove_file(file.path())?;
            }
        }
        let applied = self.database.applied(scratch.path());
        Ok(applied.map_err(|e| format!("what node {id} has synced is unusable: {e}"))?)
    }

    /// Forgets the copies of a wiped node.
    ///
    /// # Errors
    /// If they cannot be removed.
    pub(crate) fn forget(&self, id: u64) -> Result<(), Failure> {
        fs::remove_dir_all(self.copies(id))?;
        Ok(fs::create_dir(self.copies(id))?)
    }
}
