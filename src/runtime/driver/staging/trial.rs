//! Checks a received backup with `Store::check_snapshot`, before an entry makes the Store restore
//! it.
//!
//! Every member does this itself, because members may run different versions of the program. It
//! never touches the running Store.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::base::tasks;
use crate::consensus::replica::batch::reason_of;
use crate::error::{Error, Result};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::space::OutOfSpace;
use crate::store::stream::Snapshot;
use crate::types::BackupId;

/// The check that the Store can read a backup. It runs on its own thread; this holds its result.
#[derive(Clone, Debug)]
pub(crate) struct Trial(watch::Receiver<Option<Result<(), Failure>>>);

#[derive(Clone, Debug)]
enum Failure {
    Unreadable(String),
    NoSpace,
}

impl Trial {
    /// Starts checking the backup on a new thread.
    ///
    /// # Errors
    /// If no thread can be started.
    pub(crate) fn begin(
        check: impl FnOnce(Snapshot) -> Result<()> + Send + 'static,
        dir: SnapshotDir,
        backup: BackupId,
    ) -> std::io::Result<Self> {
        let (done, result) = watch::channel(None);
        tasks::thread("raftline-trial", move || {
            let checked = dir.open_backup(backup).map_err(Error::from).and_then(|reader| {
                let position = reader.meta().position;
                let size = reader.meta().size;
                let snapshot = Snapshot::new(position.index, size, reader.into_body());
                check(snapshot.beside(&dir.path(position)))
            });

            let outcome = checked.map_err(|error| match OutOfSpace::find(&error) {
                Some(_) => Failure::NoSpace,
                None => Failure::Unreadable(reason_of(error)),
            });
            done.send_replace(Some(outcome));
        })?;
        Ok(Self(result))
    }

    /// Waits for the result of the check.
    ///
    /// # Errors
    /// `Invalid` if the Store cannot read the backup; `Overloaded` if the check is still running
    /// after `patience`; `Membership` if the disk has no space for the check.
    pub(crate) async fn passed(mut self, patience: Duration) -> Result<()> {
        let Ok(ended) = timeout(patience, self.0.wait_for(Option::is_some)).await else {
            return Err(Error::Overloaded { what: "the check of a backup", bound: 1 });
        };
        let result = ended.ok().and_then(|result| result.clone());
        match result {
            Some(Ok(())) => Ok(()),
            Some(Err(Failure::Unreadable(reason))) => Err(Error::Invalid(reason)),
            Some(Err(Failure::NoSpace)) => {
                Err(Error::membership("its disk has no space to check the backup: free some"))
            }
            None => Err(Error::Invalid("the check panicked".to_owned())),
        }
    }
}
