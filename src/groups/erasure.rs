//! Removes what a node still has of deleted groups once their replicas are dropped: their bytes in
//! the shared log, and the backups that a replica has left behind when it moved away (R49).
//!
//! A pass begins after each half of `Groups::erase_within`, and has the other half for its work.
//! So the cost depends on that time, and not on the number of deletes.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use slog::warn;
use tokio::time::sleep;

use super::shared::{GroupsState, Settings};
use super::{Groups, invalid};
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::blocking;
use crate::runtime::driver::multi_raft_io::files::Files;
use crate::storage::log::shared::ReplicaId;

/// The shortest `erase_within`, in election timeouts. An idle log begins to copy its live records
/// only once in each election timeout.
const MIN_TIMEOUTS: u32 = 4;

impl Groups {
    /// Sets how soon the data of a deleted group has left all files in this node's data directory.
    /// The time begins when the node learns of the delete, and again when it restarts.
    ///
    /// For this the node copies the live part of its log ([`Stats::live_log_bytes`](super::Stats)),
    /// at most twice in this time, and only after a start, a delete or a move. It logs a warning if
    /// it is late, as on a full disk. The time must be at least four election timeouts.
    /// Default: 10 minutes.
    #[must_use]
    #[doc(alias = "purge")]
    pub fn erase_within(mut self, time: Duration) -> Self {
        if time < self.shared.config.election_timeout() * MIN_TIMEOUTS {
            self.note(invalid("erase_within", "must be at least four election timeouts"));
        }
        self.settings.erase_within = time;
        self
    }
}

pub(super) async fn run(shared: &GroupsState, settings: &Settings, dir: &Path) -> Infallible {
    let logger = &shared.hub.host.logger;
    loop {
        sleep(settings.erase_within / 2).await;
        // `erase` begins a pass in the log. It returns false if the last pass is unfinished.
        if let Ok(false) = shared.hub.read(|log| Ok(log.erase())).await {
            warn!(
                logger,
                "deleted data is not erased from the log yet: free disk space or repair \
                the damaged file if the health says so, and otherwise raise `erase_within`"
            );
        }

        if let Err(Error::Storage(error)) = remove_leftovers(shared, settings, dir).await {
            warn!(logger, "the files of a deleted group cannot be removed; it will be tried again";
                "error" => %error);
        }
    }
}

/// Removes the directories of deleted groups that belong to no replica in the log.
async fn remove_leftovers(shared: &GroupsState, settings: &Settings, dir: &Path) -> Result<()> {
    let vfs = settings.vfs.clone();
    let parent = dir.join(ReplicaId::DIRS);
    let names = blocking(move || match vfs.list_dirs(&parent) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed.map_err(StorageError::io("list", &parent))?),
    });
    let mut left: Vec<_> = names.await?.iter().filter_map(|name| ReplicaId::of_dir(name)).collect();

    // A group with an id above `last_group` is not deleted, but unknown: this node's catalogue is
    // behind.
    left.retain(|id| {
        let catalogue = shared.catalogue.read();
        let is_gone = catalogue.group(id.group).is_none_or(|entry| entry.is_deleting);
        is_gone && id.group <= catalogue.last_group()
    });
    if left.is_empty() {
        return Ok(());
    }

    // A replica in the log removes its own directory, once its Store is closed.
    let held = shared.hub.read(|log| Ok(log.listing())).await?.replicas;
    left.retain(|id| held.binary_search_by_key(id, |listed| listed.replica).is_err());

    let vfs = settings.vfs.clone();
    let attached = shared.hub.attached().await;
    blocking(move || {
        // The closure takes all of `attached`, because the node counts as ended once that is
        // dropped.
        let attachment = attached;
        let dir = &attachment.dir;

        // A failure does not keep the other directories from being removed.
        let mut result = Ok(());
        for id in left {
            // `false`: the backups of replaced states are removed, too.
            let removed = Files::open(vfs.clone(), dir, id).and_then(|files| files.destroy(false));
            result = result.and(removed.map_err(StorageError::io("remove", &id.dir(dir))));
        }
        Ok(result?)
    })
    .await
}
