//! Connects the SQLite modules to `typed::database`, the layer that is common to all databases.
//!
//! That layer decodes the commands and keeps their idempotency keys. It calls the traits here,
//! which forward to [`Writer`], [`Batch`] and [`Readers`].

use std::marker::PhantomData;
use std::time::SystemTime;

use super::batch::{Batch, Work};
use super::readers::{Readers, View};
use super::writer::{self, Writer};
use super::{Queries, Sqlite, StateMachine, migrate, schema};
use crate::error::{Error, Result};
use crate::state::typed::database::{self, Answering, Backend, Link, Readers as _};
use crate::state::typed::{Codec, Handle, Queryable, Replicated};
use crate::store::durable::Mark;
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{Command, Context};
use crate::types::Index;

impl<M: StateMachine> Replicated for Sqlite<M> {
    type Command = M::Command;
    type Reply = M::Reply;

    fn required_version(command: &M::Command) -> u32 {
        // Every program has the first migration. So a command that needs no later one gets the
        // version 0, which waits for no member.
        let needs = M::needs(command);
        if M::MIGRATIONS.first().is_some_and(|(first, _)| needs <= *first) { 0 } else { needs }
    }

    fn migrate<C: Codec>(handle: &Handle<Self, C>) -> impl Future<Output = Result<()>> + Send {
        migrate::run(handle)
    }
}

impl<M: Queries> Queryable for Sqlite<M> {
    type Query = M::Query;
    type Answer = M::Answer;

    async fn answer_locally<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
    ) -> Result<(M::Answer, Index)> {
        handle.answer_in_view(query, Ok).await
    }

    #[cfg(feature = "client")]
    async fn answer_apart<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
        encode: impl FnOnce(M::Answer) -> Result<Vec<u8>> + Send + 'static,
    ) -> Result<(Vec<u8>, Index)> {
        handle.answer_in_view(query, encode).await
    }
}

impl<M: Queries> Answering for Sqlite<M> {
    fn answer(readers: &Readers, view: &View, query: M::Query) -> Result<M::Answer> {
        view.read(|tx| readers.machine.typed::<M>()?.query(tx, query))
    }
}

impl<M: StateMachine> Backend for Sqlite<M> {
    type Readers = Readers;
    type Writer = Writer;
    const REFUSES_REUSED_KEYS: bool = M::REFUSES_REUSED_KEYS;

    const NEEDS_ENTROPY: bool = true;

    fn new(link: Link<Readers>) -> Self {
        Self(link, PhantomData)
    }

    fn frees_space(command: &M::Command) -> bool {
        M::frees_space(command)
    }

    fn link(&self) -> &Link<Readers> {
        &self.0
    }

    /// The writer and each view have a connection, which opens the database and the WAL. All
    /// connections share one more descriptor, for the index of the WAL.
    fn descriptors(views: usize) -> usize {
        3 + 2 * views
    }

    fn reopen(readers: &Readers) -> Result<Writer, BoxError> {
        Writer::open(readers.clone())
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        writer::check_snapshot::<M>(snapshot)
    }

    fn check_reserved(payload: &[u8]) -> Result<()> {
        Ok(schema::check_known(&migrate::decode(payload)?, M::MIGRATIONS)?)
    }
}

impl<M: StateMachine> database::Writer<Sqlite<M>> for Writer {
    type Transaction<'a> = Batch<'a>;

    fn begin(&mut self) -> Result<Batch<'_>> {
        Batch::begin(self)
    }

    fn keep_free(&mut self, bytes: u64, reserve: u64) {
        self.shared.space.keep_free(bytes, reserve);
    }

    fn recover(&mut self) -> Result<()> {
        self.is_stale = true;
        self.shared.space.discard()?;
        Ok(self.release_space()?)
    }

    /// True if the commit was refused because it would have lacked checksums: see `checksums`.
    fn wants_repeat(&self) -> bool {
        self.needs_anchor
    }

    fn can_trim(&self) -> bool {
        self.has_spare_space()
    }

    fn trim(&mut self) -> Result<()> {
        Ok(self.release_space()?)
    }

    /// A view would open a second connection, which reads the whole schema again.
    fn mark(&self, _: &Readers) -> Result<Option<Mark>> {
        Ok(writer::read_mark(&self.db)?)
    }

    fn freeze(&mut self) -> Result<View> {
        self.shared.view()
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.replace(snapshot, mark)
    }

    fn admit_reads(&mut self) -> Result<()> {
        self.limit_wal().map_err(Error::Fatal)
    }
}

impl<M: StateMachine> database::Transaction<Sqlite<M>> for Batch<'_> {
    fn apply(&mut self, command: M::Command, context: &Context) -> Result<M::Reply> {
        let work = Work::Command { needs: M::needs(&command) };
        self.metered(|batch| {
            batch.change(work, context, |machine, tx| {
                machine.typed::<M>()?.apply(tx, command, context)
            })
        })
    }

    fn begin_entry(&mut self, first: &Command<'_>) -> Result<()> {
        self.metered(|batch| batch.enter(&first.context, first.entropy.copied()))
    }

    /// A stale connection, as after a migration, must be replaced before the next command. That is
    /// possible only between two transactions.
    fn should_commit(&self, _: bool) -> bool {
        self.writer.is_stale
    }

    fn check_space(&mut self) -> Result<()> {
        self.metered(Self::flush)
    }

    fn commit_part(self, mark: Mark) -> Result<()> {
        self.finish(Some(mark), false)
    }

    fn take_repaired(&mut self) -> bool {
        std::mem::take(&mut self.is_repaired)
    }

    fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    fn apply_reserved(&mut self, payload: &[u8], context: &Context) -> Result<Vec<u8>> {
        let migrations = migrate::decode(payload).map_err(Error::fatal)?;
        self.metered(|batch| batch.migrate(&migrations, context)).map(|()| Vec::new())
    }

    fn next_wake(&mut self) -> Result<Option<SystemTime>> {
        self.metered(Self::deadline)
    }

    fn wake(&mut self, context: &Context) -> Result<Option<M::Reply>> {
        self.metered(|batch| {
            batch.change(Work::Wake, context, |machine, tx| machine.typed::<M>()?.wake(tx, context))
        })
    }

    fn commit(self, mark: Mark, sync: bool) -> Result<()> {
        self.finish(Some(mark), sync)
    }
}
