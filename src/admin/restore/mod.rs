//! Replaces the state of a running cluster by a backup.
//!
//! This module has the calls of the `Mailbox`, and the steps before and after the replacement.
//! [`coordinator`] sends the file to every [`member`], and asks for the log entry (R27).
//!
//! Most of those steps keep fencing tokens from repeating (R61). A token contains the Raft term.
//! Suppose a backup ends in term 7, and its cluster reaches term 9 before it is lost. A cluster
//! that restored the backup in term 8 would repeat tokens. It cannot ask the lost cluster, so it
//! first *jumps* to the term of the wall clock, in seconds since 1970 ([`numbering`]).

mod coordinator;
pub(super) mod member;

use std::io::Read;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;

use super::chunks::{Chunks, on_thread};
use crate::base::internal::BackupLabel;
use crate::base::lock::make_sync;
use crate::call::reply::clock;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::node::event::Freshness;
use crate::error::{Error, Result, StorageError};
use crate::mailbox::{Call, Mailbox};
use crate::offline::{STREAM, numbering};
use crate::storage::snapshot::sequential::BackupReader;
use crate::types::{Index, SnapshotMeta};
pub(crate) use coordinator::Restore;

/// A backup whose head has been read. Reading its chunks may block.
pub(crate) struct Incoming {
    pub(crate) meta: SnapshotMeta,
    pub(crate) label: BackupLabel,
    /// The lock only keeps the futures of the Mailbox `Sync`.
    pub(crate) chunks: Mutex<Body>,
}

/// The chunks of the state in a backup.
pub(crate) type Body = Box<dyn Iterator<Item = Result<Bytes, StorageError>> + Send>;

impl Incoming {
    pub(crate) fn of(reader: BackupReader<impl Read + Send + 'static>) -> Self {
        let meta = reader.meta().clone();
        let label = reader.label().clone();
        Self { meta, label, chunks: Mutex::new(Box::new(reader.chunks())) }
    }

    pub(crate) fn into_chunks(self) -> Body {
        self.chunks.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unreadable(error: StorageError) -> Error {
    Error::Invalid(format!("the backup cannot be read: {error}"))
}

/// Repeats the restore of one of many groups while it has certainly replaced nothing, so that an
/// election or a move does not stop the restore of all (R60).
#[cfg(any(feature = "archive", feature = "groups"))]
pub(crate) async fn with_retries<T, F: Future<Output = Result<T>>>(
    config: &crate::config::Config,
    attempt: impl Fn() -> F,
) -> Result<T> {
    /// The pauses before the retries, in election timeouts.
    const PAUSES: [u32; 3] = [1, 2, 4];

    for pause in PAUSES {
        match attempt().await {
            Err(error) if error.is_retryable() || matches!(error, Error::Membership(_)) => {}
            ended => return ended,
        }
        tokio::time::sleep(config.election_timeout() * pause).await;
    }
    attempt().await
}

impl Mailbox {
    /// Replaces the state of every member by a [backup](Mailbox::backup) of this cluster. **Every
    /// write since the backup is undone.** The members stay. Returns the log index of the
    /// replacement when the Store of this node has restored the backup.
    ///
    /// Every member must run, because each gets a copy of the file first. The cluster works
    /// meanwhile. Then one log entry makes every Store restore its copy, and other calls wait for
    /// that until their deadlines. The deadline of this call does not run while the file is sent
    /// and restored.
    ///
    /// Before that, every member checks the backup with
    /// [`Store::check_snapshot`](crate::Store::check_snapshot). If a Store passes that check and
    /// then cannot restore the backup, its node stops; [`manual::backups`](crate::manual::backups) says how to get the old
    /// state back.
    ///
    /// # Errors
    /// `Invalid` if the file is damaged or is of another cluster, or the Store of a member cannot
    /// read it; `NotReady` or `Membership` if a member does not take it, or the members changed
    /// meanwhile. Only after `Unknown` may the state have been replaced.
    ///
    /// # Cancel safety
    /// If the future is dropped before every member has the file, nothing is replaced. After that,
    /// it may be.
    pub async fn restore(&self, backup: impl AsRef<Path>) -> Result<Index> {
        self.restore_file(backup.as_ref(), false).await
    }

    /// As [`Mailbox::restore`], for a backup of any cluster. A cluster that was recovered or
    /// bootstrapped from a backup counts as another one.
    ///
    /// The cluster first raises its term above those of the other cluster, which takes an election.
    /// Its log indices continue as before, and may be ones that the other cluster has used.
    /// [`offline::restore_backup`](crate::offline::restore_backup) raises both.
    ///
    /// # Errors
    /// As [`Mailbox::restore`].
    pub async fn restore_foreign(&self, backup: impl AsRef<Path>) -> Result<Index> {
        self.restore_file(backup.as_ref(), true).await
    }

    /// As [`Mailbox::restore`], for a backup that comes from a reader, such as an upload or a
    /// decompressor. It is read on a thread of its own and passed on to the members, without a
    /// temporary file. It must not pause for a minute.
    ///
    /// # Errors
    /// As [`Mailbox::restore`].
    pub async fn restore_from(&self, backup: impl Read + Send + 'static) -> Result<Index> {
        self.restore_stream(backup, false).await
    }

    /// As [`Mailbox::restore_foreign`], for a backup that comes from a reader: see
    /// [`Mailbox::restore_from`].
    ///
    /// # Errors
    /// As [`Mailbox::restore`].
    pub async fn restore_foreign_from(&self, backup: impl Read + Send + 'static) -> Result<Index> {
        self.restore_stream(backup, true).await
    }

    async fn restore_file(&self, path: &Path, foreign: bool) -> Result<Index> {
        let path = path.to_owned();
        self.read_and_restore(move || BackupReader::open(&path), foreign).await
    }

    pub(super) async fn restore_stream(
        &self,
        backup: impl Read + Send + 'static,
        foreign: bool,
    ) -> Result<Index> {
        self.read_and_restore(move || BackupReader::new(backup, Path::new(STREAM)), foreign).await
    }

    /// Reads the head of a backup on a thread, because `open` may block, and restores the backup.
    async fn read_and_restore<R: Read + Send + 'static>(
        &self,
        open: impl FnOnce() -> Result<BackupReader<R>, StorageError> + Send + 'static,
        foreign: bool,
    ) -> Result<Index> {
        self.check_caller()?;
        let reader = on_thread("read", open).await?.map_err(unreadable)?;
        self.replace_state(Incoming::of(reader), foreign).await
    }

    /// Refuses the backup of another cluster, or of another group than the one with this full name.
    /// The name of a single Raft is empty.
    pub(crate) fn check_origin(&self, backup: &Incoming, name: &str) -> Result<()> {
        let theirs = backup.meta.membership.cluster_id;
        let (ours, _) = self.replica.view().cluster().ok_or(Error::NoLeader)?;
        let handle = if name.is_empty() { "Mailbox" } else { "Kind" };
        let remedy = format!("use {handle}::restore_foreign, or raftctl restore --foreign");

        if theirs != ours {
            return Err(Error::Invalid(format!(
                "the backup is of cluster {theirs}, and this is cluster {ours}: if both run the \
                 same program, {remedy}"
            )));
        }

        let source = &backup.label.name;
        if !source.is_empty() && source != name {
            return Err(Error::Invalid(format!(
                "the backup is of the group {source:?}, and this is {name:?}: if that is intended, \
                 {remedy}"
            )));
        }
        Ok(())
    }

    /// Runs a restore of the group with this id in the node's runtime, until its entry is
    /// committed. Returns the index of that entry, which the Stores may not have applied yet.
    ///
    /// Before this call, the caller must:
    /// - wait until every member supports the protocol version of the backup;
    /// - call [`Mailbox::check_origin`], unless the user has allowed a foreign backup;
    /// - for one of many groups, let the catalogue adopt the backup, which records the jump (R61).
    pub(crate) async fn coordinate(
        &self,
        restore: Restore,
        group: u64,
        backup: Incoming,
    ) -> Result<Index> {
        // The leader must reach the term in `meta`. Within one term, the group with the higher id
        // has the higher tokens, so the backup of another group needs one term more (R52).
        let mut meta = backup.meta.clone();
        if backup.label.group != group {
            meta.position.term = meta.position.term.saturating_add(1);
        }

        let caller = self.replica.host.caller().ok_or(Error::ShuttingDown)?;
        let body = Chunks::read_ahead(backup.into_chunks().map(|chunk| chunk.map_err(unreadable)))?;

        // The task outlives this future. Dropping the guard shows the task that its caller left.
        let caller_guard = Arc::new(());
        let weak_guard = Arc::downgrade(&caller_guard);
        let has_given_up = move || weak_guard.strong_count() == 0;

        let ended = caller.spawn(restore.run(meta, body, has_given_up));
        ended.await.map_err(|_| Error::unknown("this node has stopped"))?
    }

    /// Restores a backup into the single Raft or the group of this Mailbox, and returns when the
    /// local Store has restored it. The numbers below are the steps of R61 for a single Raft.
    ///
    /// The caller must set `foreign` if the backup may be of another cluster or group. That skips
    /// the check of its origin, and adds the wait for the clock.
    pub(crate) fn replace_state(&self, mut backup: Incoming, foreign: bool) -> Call<'_, Index> {
        Box::pin(async move {
            // 1. Wait until every member supports the protocol version that the backup needs.
            self.await_protocol(backup.meta.membership.protocol).await?;
            if !foreign {
                self.check_origin(&backup, &self.replica.name)?;
            }

            // For one of many groups, the catalogue chooses and records the term of a jump. The
            // backup of another cluster gets that term and this cluster's id, so it skips step 4.
            if let Some(catalogue) = self.replica.catalogue.as_ref().and_then(Weak::upgrade) {
                let group = self.replica.group_id;
                make_sync(catalogue.adopt(group, backup.label.group, &mut backup.meta)).await?;
            }

            // 2. Wait for a clock that is just behind the backup's term, which `coordinate` may
            // raise by one. A member whose clock has not passed that term takes the clock to be
            // wrong, and jumps at least twelve days ahead, above the term of the next restore.
            if foreign {
                numbering::await_clock_above(backup.meta.position.term.saturating_add(1)).await;
            }

            // 3. Send the file, and commit the entry. For a backup of another cluster, the leader
            // jumps first. The linearizable read makes sure that this node knows the current
            // members.
            self.catch_up().await?;
            let membership = self.replica.view().membership.clone().ok_or(Error::NoLeader)?;
            let jumps_to_clock = membership.cluster_id != backup.meta.membership.cluster_id;
            let restore = Restore::new(self.replica.clone(), membership, None)?;
            let index = self.coordinate(restore, self.replica.group_id, backup).await?;

            // 4. Let the clock pass the new term, so that a later restore begins above this one.
            if jumps_to_clock {
                clock::sleep(numbering::PAUSE).await;
            }

            // An unfinished restore of all groups must now leave this group as it is (R60).
            if let Some(catalogue) = self.replica.catalogue.as_ref().and_then(Weak::upgrade) {
                make_sync(catalogue.keep_restored(self.replica.name.to_string())).await?;
            }

            // The deadline limits the wait for the commit index, but not the Store's restore.
            let restored = async {
                self.wait_for(|status| status.commit >= index).await?;
                self.with_timeout(LONGEST_TIMEOUT).read_now(None, Freshness::AtLeast(index)).await
            };
            match restored.await {
                Ok(_) => Ok(index),
                Err(error) => Err(Error::unknown(format!(
                    "entry {index} replaces the state, but the Store of this node has not restored \
                     the backup ({error})"
                ))),
            }
        })
    }
}
