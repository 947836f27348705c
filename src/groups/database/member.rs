//! The Store of one replica in a shared database.
//!
//! All groups of a kind can keep their rows in one `SharedDatabase`. The apply task of a replica
//! needs a `Store`, so a `Member` presents the rows of one group as one. The methods of the
//! database may block, so a `Member` passes each call to another thread through `Access`, and
//! awaits the result. That is why a replica needs no thread of its own.
//!
//! A *mark* says up to which log index the rows of a group are applied, and to which data directory
//! they belong. Each change of the rows writes the new mark in the same transaction. So after a
//! crash, the mark shows where the replay of the log must begin. `Durable` does the same for the
//! database of a single Raft, and both compute their marks with `Marks`.
//!
//! A call of the database ends as a `Called`, which holds its result or its panic. `resume`
//! continues a panic in this task, and otherwise returns the result. `raise` also turns an error of
//! the database into a failure of the Store.

use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;
use std::{io, mem};

use async_trait::async_trait;
use tokio::sync::Semaphore;

use super::access::{Access, MAX_READS_OF_A_GROUP};
use super::guard::Called;
use super::writer::Write;
use super::{Batch, Replies, SharedDatabase};
use crate::error::{Error, Result};
use crate::store::digest::DigestView;
use crate::store::durable::{Mark, Marks, error, failure, refusal};
use crate::store::stream::{BoxError, Capture, Snapshot};
use crate::store::{Command, Store};
use crate::types::{Incarnation, Index};

/// The rows of one group in a database of type `D`, as a `Store`.
pub(super) struct Member<D> {
    access: Arc<Access>,
    group: u64,
    /// How far the rows are applied. It computes the mark of each write.
    marks: Marks,
    /// The mark that the database holds. Each write carries it, so that after a failed transaction
    /// the writer can check that the write was rolled back.
    stored: Option<Mark>,
    /// Limits the reads of this group, so that its slow queries leave room for other groups.
    reads: Arc<Semaphore>,
    /// `Access` holds the database as a trait object. `D` only supplies the checks that take no
    /// `self`.
    database: PhantomData<fn() -> D>,
}

impl<D> Member<D> {
    pub(super) async fn open(access: Arc<Access>, group: u64) -> Result<Self> {
        let stored = access.read((), move |database| database.mark(group)).await?.raise()?;
        let marks = Marks::new(stored);
        let reads = Arc::new(Semaphore::new(MAX_READS_OF_A_GROUP));
        Ok(Self { access, group, marks, stored, reads, database: PhantomData })
    }

    /// Calls `read` with the database and the id of this group, on a blocking thread. The outer
    /// error means that the call could not be made.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn SharedDatabase, u64) -> Result<T, BoxError> + Send + 'static,
    ) -> Result<Called<T>> {
        let permit = self.reads.clone().acquire_owned().await.map_err(|_| Error::ShuttingDown)?;
        let group = self.group;
        self.access.read(permit, move |database| read(database, group)).await
    }

    /// Commits the commands and the mark, in a transaction that other groups may share. With
    /// `sync`, it also waits until that transaction is durable.
    async fn write(&mut self, commands: &[Command<'_>], mark: Mark, sync: bool) -> Result<Replies> {
        let write = Write::new(Batch::new(self.group, commands, mark), self.stored);
        let replies = self.access.write(Some(write), sync).await?;
        self.on_written(mark);
        Ok(replies)
    }

    fn on_written(&mut self, mark: Mark) {
        self.marks.on_written(mark);
        self.stored = Some(mark);
    }
}

#[async_trait]
impl<D: SharedDatabase> Store for Member<D> {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        // An apply needs no sync: after a crash, the log replays the entries above the mark.
        let written = match self.marks.after(batch) {
            Ok(mark) => self.write(batch, mark, false).await,
            Err(error) => Err(error),
        };
        // A rejection concerns one command. A failed write gives a single error for the batch.
        match written {
            Ok(replies) => replies.into_iter().map(|r| r.map_err(Error::Rejected)).collect(),
            Err(error) => vec![Err(error)],
        }
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.marks.check_readable()?;
        let query = query.to_vec();
        let answer = self.read(move |database, group| database.query(group, &query)).await?;
        answer.resume().map_err(error)
    }

    async fn capture(&self) -> Result<Capture> {
        self.marks.check_whole()?;
        self.read(|database, group| database.capture(group)).await?.raise()
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        // The rows hold only the first commands of an entry (R35). That is the state of no log
        // index, so it cannot be compared with other replicas.
        if self.marks.commands > 0 {
            return Ok(None);
        }
        self.read(|database, group| database.digest(group)).await?.raise()
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let group = self.group;
        let mark = self.marks.of_snapshot(snapshot);
        // The restore runs on another thread, which must own the snapshot. An empty snapshot takes
        // its place meanwhile.
        let lent = mem::replace(snapshot, Snapshot::new(mark.index(), 0, io::empty()));
        let restore = self.access.replace(lent, move |db, lent| db.restore(group, lent, mark));
        let (lent, restored) = restore.await?;

        // The snapshot goes back even after an error, because the caller asks it whether a read has
        // failed.
        *snapshot = lent;
        restored.raise()?;
        self.on_written(mark);
        Ok(())
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        // Write only a mark for `index`, without commands, and sync.
        self.write(&[], self.marks.through(index), true).await?;

        // A faulty `SharedDatabase::apply` may ignore a batch without commands, and not write its
        // mark. So the mark is read back: the apply task then compares `Store::applied` with
        // `index`, and stops the replica if they differ.
        let stored = self.read(|database, group| database.mark(group)).await?.raise()?;
        self.marks.applied = stored.map_or(0, Mark::index);
        Ok(true)
    }

    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.marks.belongs_to(directory)
    }

    fn applied(&self) -> Option<Index> {
        Some(self.marks.applied)
    }

    fn applied_commands(&self) -> Option<u32> {
        Some(self.marks.commands)
    }

    fn restores_at_any_index(&self) -> bool {
        true
    }

    fn remembers_answers(&self) -> bool {
        self.access.guard.database.remembers_answers()
    }

    fn replies_are_comparable(&self) -> bool {
        self.access.guard.database.replies_are_comparable()
    }

    fn allows_split_entries(&self) -> bool {
        self.access.guard.database.allows_split_entries()
    }

    fn disk_path(&self) -> Option<PathBuf> {
        self.access.guard.database.disk_path()
    }

    fn frees_space(&self) -> fn(&[u8]) -> bool {
        D::frees_space
    }

    fn check(command: &[u8]) -> Result<()> {
        D::check(command).map_err(refusal)
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        D::check_snapshot(snapshot).map_err(failure)
    }
}
