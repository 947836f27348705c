//! Snapshots and backups of a running node.
//!
//! A *backup* is a snapshot file together with a *label*, which names its group and has the agreed
//! time and the program version. Users call `backup`. raftctl, the archive and a resync read the
//! file themselves, through the `open_` functions.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use super::chunks::on_thread;
use crate::base::internal::BackupLabel;
use crate::base::lock::lock;
use crate::call::retry::Retry;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::node::event::{Event, Purpose, ResyncStep, SnapshotEvent};
use crate::error::{Error, Result};
use crate::mailbox::{Call, Mailbox};
use crate::offline::Backup;
use crate::status::gate;
use crate::storage::snapshot::SnapshotReader;
use crate::types::{Index, SnapshotMeta};

/// How many times a backup tries to read a snapshot. A snapshot may be damaged, or be replaced by a
/// newer one just as it is opened.
const MAX_ATTEMPTS: usize = 5;

/// The node's own Store is the catalogue, which holds no data of a group and is never restored.
const MANY_GROUPS: &str = "a node with many groups has no backup of its own. `raftctl backup DIR` \
    backs up all groups. A program backs up one on a node that has a replica of it, with \
    Group::mailbox and then Mailbox::backup. Kind::create_from makes a group from such a backup";

impl Mailbox {
    /// Takes a snapshot of this node's Store now. Returns its log index when the snapshot is
    /// durable. If the node has taken one since its start that holds everything, returns the index
    /// of that one. If the Store syncs ([`Store::sync_through`](crate::Store::sync_through)), the file
    /// is removed after a few seconds.
    ///
    /// # Errors
    /// `NotReady` if no snapshot could be taken, and why. `Timeout` if it took longer than the
    /// deadline: the snapshot is still taken.
    pub async fn snapshot_now(&self) -> Result<Index> {
        Ok(self.take_snapshot(Purpose::Rewrite).await?.position.index)
    }

    /// Writes a backup: a consistent copy of the replicated state, with its position and checksums.
    /// It holds every write that was acknowledged before the call. The node keeps serving
    /// meanwhile. The deadline counts only until a leader has confirmed what was acknowledged, so
    /// writing a large state is not limited by it.
    ///
    /// Write to a new file that only its owner can read, sync it, and only then put it in the place
    /// of an older backup. If this future is dropped, nothing more is written.
    ///
    /// [`offline::inspect_backup`](crate::offline::inspect_backup) verifies a backup, and
    /// [`offline::restore_backup`](crate::offline::restore_backup) bootstraps a new cluster from
    /// it.
    ///
    /// # Errors
    /// Those of [`Mailbox::read_index`]; `NotReady` if no snapshot could be taken, or this replica
    /// [differs](Mailbox::difference) from the majority; `Storage` if no snapshot can be read, or
    /// `writer` fails. What was written until then is not a valid backup.
    /// `Invalid` on the Mailbox of a node with many groups: use that of each group.
    pub async fn backup(&self, writer: impl Write + Send + 'static) -> Result<Backup> {
        self.backup_with_length(|_| writer).await
    }

    /// As [`Mailbox::backup`], for a destination that needs the length first, such as an HTTP
    /// response. `open` is called when the snapshot exists and is verified. It gets the length of
    /// the backup in bytes, and returns the writer. So most failures come before the first byte,
    /// and the receiver can detect the others by the length.
    ///
    /// # Errors
    /// As [`Mailbox::backup`].
    pub async fn backup_with_length<W: Write + Send + 'static>(
        &self,
        open: impl FnOnce(u64) -> W,
    ) -> Result<Backup> {
        let reader = self.open_backup().await?;
        let backup = Backup::of(&reader);

        // The thread outlives this future. Dropping the guard makes its next write fail.
        let caller_guard = Arc::new(());
        let caller = Arc::downgrade(&caller_guard);
        let mut writer = CancellableWriter { writer: open(reader.file_len()), caller };
        on_thread("write", move || reader.copy_to(&mut writer)).await??;
        Ok(backup)
    }

    fn label(&self) -> BackupLabel {
        BackupLabel {
            group: self.replica.group_id,
            name: self.replica.name.to_string(),
            ..Default::default()
        }
    }

    /// The label with the agreed time and the program version of the snapshot at `index`. The node
    /// keeps both with its sessions, and `ResyncStep::Sessions` returns those as of that index.
    async fn dated_label(&self, index: Index) -> BackupLabel {
        let known = self.ask(|reply| Event::Resync(ResyncStep::Sessions { index, reply })).await;
        let (time, program) = match known {
            Ok(known) if !known.is_blank() => (known.time(), known.program()),
            // The log may have been compacted beyond `index` meanwhile. The backup must not fail
            // for that, so its time is 0, which means unknown.
            _ => (0, self.replica.status.borrow().program_version),
        };
        BackupLabel { time, program, ..self.label() }
    }

    async fn take_snapshot(&self, purpose: Purpose) -> Result<SnapshotMeta> {
        self.check_caller()?;
        self.ask(|reply| Event::Snapshot(SnapshotEvent::Take { purpose, reply })).await
    }

    /// A verified snapshot that holds every acknowledged write. If the newest one is damaged or
    /// gone, the node takes another one.
    pub(crate) fn open_backup(&self) -> Call<'_, SnapshotReader> {
        self.open_current(Purpose::Backup)
    }

    /// As [`Mailbox::open_backup`], for a base of the archive.
    #[cfg(feature = "archive")]
    pub(crate) fn open_base(&self) -> Call<'_, SnapshotReader> {
        self.open_current(Purpose::Base)
    }

    fn open_current(&self, purpose: Purpose) -> Call<'_, SnapshotReader> {
        Box::pin(async move {
            if self.replica.is_catalogue() {
                return Err(Error::Invalid(MANY_GROUPS.to_owned()));
            }

            self.catch_up().await?;
            self.await_cleared().await?;

            // This future must be Sync, and an open file is not.
            let reader = Mutex::new(self.open_newest_snapshot(purpose).await?);
            let index = lock(&reader).meta().position.index;
            let label = self.dated_label(index).await;
            let reader = reader.into_inner().unwrap_or_else(PoisonError::into_inner);

            // The replica may have turned out to differ while the snapshot was taken.
            self.replica.admit(gate::Call::Source)?;
            Ok(reader.with_label(label))
        })
    }

    /// Fails if this replica differs from the majority. If only its replies have differed, it waits
    /// for the comparison of states, which may find no difference.
    async fn await_cleared(&self) -> Result<()> {
        let own = self.replica.status.borrow().id;
        let mut retry = Retry::on_any_executor(self.replica.config.heartbeat).within(self.timeout);
        while let Some(difference) = self.difference().filter(|d| d.is_in_minority(own)) {
            // The gate refuses once the difference counts as established (R49).
            let reason = format!("{difference}: take the backup on a node of the quorum");
            if let Some(refusal) = self.replica.find(gate::Call::Source, gate::Verdict::Refuses) {
                return Err(gate::Refusal { reason, ..refusal }.into());
            } else if !retry.wait().await {
                return Err(Error::not_ready(reason));
            }
        }
        Ok(())
    }

    /// A verified snapshot of everything that the Store has been given so far. Unlike
    /// [`Mailbox::open_backup`], it needs no leader, and does not check that this replica agrees
    /// with the majority.
    pub(crate) async fn open_newest_snapshot(&self, purpose: Purpose) -> Result<SnapshotReader> {
        let patient = self.with_timeout(LONGEST_TIMEOUT);
        let mut attempts = 1;
        loop {
            let position = patient.take_snapshot(purpose).await?.position;
            let snapshots = self.replica.snapshots.get().ok_or(Error::ShuttingDown)?.clone();
            match on_thread("read", move || snapshots.open_snapshot(position)?.verified()).await? {
                Err(e) if attempts < MAX_ATTEMPTS && !e.is_out_of_files() => attempts += 1,
                end => return Ok(end?.with_label(self.label())),
            }

            // Report the unreadable file, so that the next attempt gets a new snapshot. The node
            // ignores this event if it has a newer snapshot by now.
            self.replica.inbox.complete(Event::Snapshot(SnapshotEvent::Unreadable { position }));
        }
    }
}

/// A writer that fails once the caller has dropped the backup future, because a second backup may
/// be writing to the same file by then.
struct CancellableWriter<W> {
    writer: W,
    caller: Weak<()>,
}

impl<W: Write> Write for CancellableWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.caller.strong_count() == 0 {
            return Err(io::Error::other("the backup was cancelled by its caller"));
        }
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}
