//! Replaces the state of a running cluster by a backup.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Mailbox;
use crate::config::LONGEST_TIMEOUT;
use crate::driver::restore::{self, Restore};
use crate::error::{Error, Result};
use crate::node::envelope::NOTED;
use crate::node::event::Freshness;
use crate::types::Index;

impl Mailbox {
    /// Replaces the state of every member by a [backup](Mailbox::backup) of this cluster. **Every write since the
    /// backup is undone.** The members stay. Returns the log index of the replacement when the Store of this node
    /// has restored the backup.
    ///
    /// Every member must run, because each gets a copy of the file first. The cluster works meanwhile. Then one log
    /// entry makes every Store restore its copy, and other calls wait for that until their deadlines. That of this call
    /// does not count while the file is sent and restored.
    ///
    /// The program of every member must be able to read the backup. A node that cannot read it stops;
    /// `docs/recovery.md` says how to get the old state back.
    ///
    /// # Errors
    /// `Invalid` if the file is damaged or is of another cluster; `NotReady` or `Membership` if a member does not
    /// take it, or the members changed meanwhile. Only after `Unknown` may the state have been replaced.
    ///
    /// # Cancel safety
    /// If the future is dropped before every member has the file, nothing is replaced. After that, it may be.
    pub async fn restore(&self, backup: impl AsRef<Path>) -> Result<Index> {
        self.replace_state(backup.as_ref().to_owned(), false).await
    }

    /// As [`Mailbox::restore`], for a backup of any cluster. A cluster that was recovered or founded from a backup
    /// counts as another one.
    ///
    /// # Errors
    /// As [`Mailbox::restore`].
    pub async fn restore_foreign(&self, backup: impl AsRef<Path>) -> Result<Index> {
        self.replace_state(backup.as_ref().to_owned(), true).await
    }

    async fn replace_state(&self, path: PathBuf, foreign: bool) -> Result<Index> {
        self.await_versions(NOTED, 0).await?;
        let caller = self.shared.caller().ok_or(Error::ShuttingDown)?;
        let reader = caller.run(restore::open(path)).await.ok_or(Error::ShuttingDown)??;
        let theirs = reader.meta().membership.cluster_id;
        let ours = self.shared.view().cluster().ok_or(Error::NoLeader)?.0;
        if theirs != ours && !foreign {
            return Err(Error::Invalid(format!(
                "the backup is of cluster {theirs}, and this is cluster {ours}: if both run the same program, call \
                 Mailbox::restore_foreign"
            )));
        }
        // So that this node knows the present members.
        self.read_index().await?;
        let waits = Arc::new(());
        let watched = Arc::downgrade(&waits);
        let restore = Restore::new(self.shared.clone(), caller.clone())?;
        let ended = caller.run(restore.run(reader, move || watched.strong_count() == 0)).await;
        let index = ended.ok_or_else(|| Error::unknown("this node has ended"))??;
        let restored = async {
            self.wait_for(|status| status.commit >= index).await?;
            self.with_timeout(LONGEST_TIMEOUT).read(None, Freshness::AtLeast(index)).await
        };
        match restored.await {
            Ok(_) => Ok(index),
            Err(error) => Err(Error::unknown(format!(
                "entry {index} replaces the state, but the Store of this node has not restored the backup ({error})"
            ))),
        }
    }
}
