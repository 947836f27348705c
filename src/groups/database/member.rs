//! The Store of one replica in a shared database.
//!
//! It keeps the invariants of [`Durable`](crate::Durable), with the same marks. But it never blocks:
//! it waits for the threads of the database, so that it needs none of its own.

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

pub(super) struct Member<D> {
    access: Arc<Access>,
    group: u64,
    marks: Marks,
    /// The mark that the database holds.
    stored: Option<Mark>,
    reads: Arc<Semaphore>,
    database: PhantomData<fn() -> D>,
}

impl<D> Member<D> {
    pub(super) async fn open(access: Arc<Access>, group: u64) -> Result<Self> {
        let stored = access.read((), move |database| database.mark(group)).await?.raise()?;
        let marks = Marks::new(stored);
        let reads = Arc::new(Semaphore::new(MAX_READS_OF_A_GROUP));
        Ok(Self { access, group, marks, stored, reads, database: PhantomData })
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn SharedDatabase, u64) -> Result<T, BoxError> + Send + 'static,
    ) -> Result<Called<T>> {
        let permit = self.reads.clone().acquire_owned().await.map_err(|_| Error::ShuttingDown)?;
        let group = self.group;
        self.access.read(permit, move |database| read(database, group)).await
    }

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
        let written = match self.marks.after(batch) {
            Ok(mark) => self.write(batch, mark, false).await,
            Err(error) => Err(error),
        };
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
        if self.marks.commands > 0 {
            return Ok(None);
        }
        self.read(|database, group| database.digest(group)).await?.raise()
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let group = self.group;
        let mark = self.marks.of_snapshot(snapshot);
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
        self.write(&[], self.marks.through(index), true).await?;

        // The mark is read back, so that the caller finds out if `apply` has skipped the mark of a
        // batch without commands.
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
