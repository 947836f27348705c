//! Reads of a database, which run beside its writes on threads that may block.
//!
//! The methods of `Handle` at the end of this file put a read into the `Queue` of its database. A
//! thread of that queue gets a *view*, which is a read transaction, from the `Pool`, and runs the
//! read in it. The *mark* is the position in the log that a commit has stored. A *lease* keeps the
//! database of a group open: see `budget`.
//!
//! An apply may commit the first commands of an entry before the rest, and the mark is then
//! *partial*. For example, entry 40 has three commands, and a read gets its view after the commit
//! of the first two. The read drops that view, waits for the end of the running apply, and takes
//! another view before the next apply can begin.
//!
//! Invariants:
//! - The index of a read is taken from the mark in its own transaction.
//! - A read begins within the timeout of its call, and is interrupted when its caller has gone.
//! - A read never sees a part of an entry.

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Condvar, Mutex, OnceLock, Weak};
use std::time::Duration;

use super::budget::{Account, Budget, Closable, Lease, POLL, TO_OPEN, wait};
use super::permits::{Interrupt, MAX_READS, ReadPermits};
use super::queue::{Queue, Source};
use super::{Backend, Database, Readers, View, ViewOf};
use crate::base::lock::lock;
use crate::base::protocol::NEWEST;
use crate::call::reply::clock::Time;
use crate::call::reply::shedding::Halfway;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::state::typed::codec::encode_reply;
use crate::state::typed::{Codec, Handle, Machine, MessagePack, Queryable};
use crate::status::alarm::Kind;
use crate::status::gate;
use crate::storage::vfs::check_free_descriptors;
use crate::store::durable::{Durable, Mark, partly_applied};
use crate::store::space::OutOfSpace;
use crate::types::Index;

/// A longer refusal of a wake is truncated in the health, in characters.
const MAX_REASON: usize = 500;

/// The readers of a database, and what their reads wait for.
pub(crate) struct Pool<R> {
    pub(crate) readers: R,
    pub(super) files: Weak<dyn Closable>,
    /// Set if the database belongs to a group. Any other stays open.
    account: OnceLock<Arc<Account>>,
    queue: OnceLock<Arc<Queue<Self>>>,
    applies: Mutex<Applies>,
    /// Signals a change of `applies`.
    changed: Condvar,
    /// The node, once the database has a handle.
    mailbox: OnceLock<Mailbox>,
    /// Why the state machine's timers do not run. It is kept here, because the reason may be known
    /// before `mailbox` is set. `Reader::handle` then raises the alarm.
    refused_wake: Mutex<Option<String>>,
}

/// Lets a read take its view between two applies. That is needed after a partial mark.
#[derive(Default)]
struct Applies {
    is_running: bool,
    /// The number of reads that have met a partial mark, and wait for the running apply to end. The
    /// next apply does not begin before they have their views.
    waiting: usize,
}

/// Exists while an apply runs.
pub(super) struct Applying<'a, R>(&'a Pool<R>);

impl<R> Drop for Applying<'_, R> {
    fn drop(&mut self) {
        let mut applies = lock(&self.0.applies);
        applies.is_running = false;
        if applies.waiting > 0 {
            self.0.changed.notify_all();
        }
    }
}

impl<R: Readers> Pool<R> {
    pub(super) fn new(readers: R, files: Weak<impl Closable + 'static>) -> Self {
        Self {
            readers,
            files,
            account: OnceLock::new(),
            queue: OnceLock::new(),
            applies: Mutex::default(),
            changed: Condvar::new(),
            mailbox: OnceLock::new(),
            refused_wake: Mutex::default(),
        }
    }

    /// Puts the database under a budget, before its first read.
    pub(super) fn join(self: &Arc<Self>, account: Arc<Account>) {
        account.files.get_or_init(|| self.files.clone());
        self.queue(|| ReadPermits::new(account.budget.reads, Some(&account.budget.threads)));
        if let Some(growth) = self.readers.growth() {
            growth.owed.join(&account.budget.owed);
        }
        self.account.get_or_init(|| account);
    }

    /// The queue of reads. The first call creates it with these `permits`, and later calls ignore
    /// them.
    fn queue(self: &Arc<Self>, permits: impl FnOnce() -> Arc<ReadPermits>) -> &Arc<Queue<Self>> {
        self.queue.get_or_init(|| Queue::new(Arc::downgrade(self), permits()))
    }

    pub(super) fn budget(&self) -> Option<&Budget> {
        self.account.get().map(|account| &*account.budget)
    }

    fn files(&self) -> Result<Arc<dyn Closable>> {
        self.files.upgrade().ok_or(Error::ShuttingDown)
    }

    /// Opens the database if it is closed, and keeps it open until the lease is dropped. It blocks.
    /// `read` is None for the node's own uses. Without a budget, no lease is needed.
    pub(super) fn lease(&self, read: Option<&Interrupt>) -> Result<Option<Lease>> {
        let Some(account) = self.account.get() else { return Ok(None) };
        let lease = account.lease(read)?;
        let opened = self.retry(read, || self.files()?.open());

        if read.is_some() && opened.as_ref().is_err_and(|error| OutOfSpace::find(error).is_some()) {
            let reason = "the disk has no space to open the database: free some".to_owned();
            return Err(Error::not_ready(reason));
        }
        // If a read cannot open the database, the replica fails. The error of a read reaches only
        // its caller, so without this report a group that is only read would stay healthy.
        if let (Err(Error::Fatal(why)), Some(mailbox)) = (&opened, read.and(self.mailbox.get())) {
            mailbox.replica.fatal.report(Error::fatal(why.to_string()));
        }
        opened?;
        Ok(Some(lease))
    }

    /// Runs `open`, which needs file descriptors. With a budget, [`Budget::retry`] waits for them.
    /// Without one, a failure for lack of descriptors becomes `NotReady`, which the caller may
    /// retry.
    pub(super) fn retry<V>(
        &self,
        read: Option<&Interrupt>,
        mut open: impl FnMut() -> Result<V>,
    ) -> Result<V> {
        match self.budget() {
            Some(budget) => budget.retry(read, open),
            None => open().map_err(|error| match error {
                Error::Fatal(why) if check_free_descriptors(TO_OPEN).is_err() => {
                    let reason = format!("the process has too few free file descriptors: {why}");
                    Error::not_ready(reason)
                }
                other => other,
            }),
        }
    }

    /// Waits until the reads that have met a partial mark have their views, and then records that
    /// an apply is running. Hold the result for the whole apply.
    pub(super) fn begin_apply(&self) -> Applying<'_, R> {
        let mut applies = lock(&self.applies);
        while applies.waiting > 0 {
            applies = wait(&self.changed, applies, POLL);
        }
        applies.is_running = true;
        Applying(self)
    }

    /// Waits for the end of the running apply, and takes a view before the next apply begins. None
    /// if the backend holds reads back.
    fn view_between_applies(&self, read: &Interrupt) -> Result<Option<R::View>> {
        let mut applies = lock(&self.applies);
        applies.waiting += 1;
        while applies.is_running && !read.is_raised() {
            applies = wait(&self.changed, applies, POLL);
        }

        applies.waiting -= 1;
        self.changed.notify_all();
        read.check()?;

        // `applies` stays locked until this function returns. So `begin_apply` cannot start the
        // next apply before the view is taken, although this read no longer counts as waiting.
        self.readers.view_for(read)
    }

    /// Waits for a view of whole entries, and returns it with its index. If the first view holds a
    /// part of an entry, it takes another after the running apply, and fails if that one does too.
    fn whole_view(&self, read: &Interrupt) -> Result<(R::View, Index)> {
        let mut was_partial = false;
        loop {
            read.check()?;
            let view = self.retry(Some(read), || {
                if was_partial {
                    self.view_between_applies(read)
                } else {
                    self.readers.view_for(read)
                }
            })?;
            // SQLite holds new reads back while it waits to empty its WAL. No commit may come to do
            // that, so this read asks the writer for it, and then tries again.
            let Some(view) = view else {
                self.files()?.admit_reads()?;
                std::thread::sleep(POLL);
                continue;
            };

            // A database without a mark has applied nothing, so its index is 0.
            let mark = view.mark()?;
            if !mark.is_some_and(Mark::is_partial) {
                return Ok((view, mark.map_or(0, Mark::index)));
            }
            // Even between two applies the mark is partial: the rest of the entry is not applied
            // yet, as after a crash or a lack of space.
            if was_partial {
                return Err(partly_applied());
            }
            was_partial = true;
        }
    }

    /// Fails if the database is overloaded, and the read that is about to begin has waited too long
    /// (R70). `halfway` is the time at which the read has used half of its timeout.
    fn admit(&self, halfway: Halfway) -> Result<()> {
        self.mailbox.get().map_or(Ok(()), |mailbox| mailbox.replica.admit_query(halfway))
    }

    /// Raises the alarm for a refused wake, or clears it.
    pub(super) fn report_wake(&self, refusal: Option<&str>) {
        let mut reason = lock(&self.refused_wake);
        *reason = refusal.map(|reason| reason.chars().take(MAX_REASON).collect());
        if let Some(mailbox) = self.mailbox.get() {
            mailbox.replica.set_alarm(Kind::WakeRefused, reason.clone());
        }
    }
}

impl<R: Readers> Source for Pool<R> {
    type View = (R::View, Option<Lease>);

    fn open(&self, read: &Interrupt) -> Result<(Self::View, Index)> {
        let lease = self.lease(Some(read))?;
        self.whole_view(read).map(|(view, index)| ((view, lease), index))
    }

    fn reuse((view, _): &mut Self::View, read: &Interrupt) -> bool {
        view.reuse(read)
    }
}

/// A handle's link to a database. It is weak, so the database is closed once its node has stopped
/// and the running reads have returned.
pub(crate) type Link<R> = Weak<Pool<R>>;

/// A backend whose state machine answers queries.
pub(crate) trait Answering: Backend + Queryable {
    fn answer(
        readers: &Self::Readers,
        view: &ViewOf<Self>,
        query: Self::Query,
    ) -> Result<Self::Answer>;
}

/// Creates the [`Handle`] of a database after its Store was passed to a node.
#[expect(private_bounds, reason = "only this crate adds databases")]
pub struct Reader<T: Backend, C = MessagePack> {
    link: Link<T::Readers>,
    codec: PhantomData<C>,
}

impl<T: Backend, C> fmt::Debug for Reader<T, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

#[expect(private_bounds, reason = "only this crate adds databases")]
impl<T: Backend, C: Codec> Reader<T, C> {
    pub(super) fn of(database: &Database<T, C>) -> Self {
        Self { link: Arc::downgrade(&database.files.pool), codec: PhantomData }
    }

    /// Returns a handle. `mailbox` must belong to the node that runs this database.
    pub fn handle(&self, mailbox: Mailbox) -> Handle<T, C> {
        if let Some(pool) = self.link.upgrade() {
            pool.mailbox.get_or_init(|| mailbox.clone());
            mailbox.replica.set_alarm(Kind::WakeRefused, lock(&pool.refused_wake).clone());
            pool.readers.attach(&mailbox);
        }
        Handle { mailbox, shared: Machine::holding(T::new(self.link.clone())) }
    }
}

#[expect(private_bounds, reason = "only this crate adds databases")]
impl<T: Backend, C: Codec> Durable<Database<T, C>> {
    /// Call it before you pass this Store to a constructor of [`Raft`](crate::Raft), and
    /// [`Reader::handle`] afterwards.
    pub fn reader(&self) -> Reader<T, C> {
        Reader::of(self.store())
    }

    /// Lets [`Mailbox::query`] and the test kit send encoded queries. Unlike [`Handle::query`],
    /// those block applies while they run.
    #[must_use]
    pub fn answering_queries(mut self) -> Self
    where
        T: Answering,
    {
        self.store_mut().answer = Some(|readers, view, query| {
            let query = crate::state::typed::codec::strict::decode_whole::<T::Query, C>(query)
                .map_err(|reason| Error::rejected(format!("not a query: {reason}")))?;
            // `.0` drops the digest, which only the replies to commands need.
            let answer = encode_reply::<_, C>(&T::answer(readers, view, query)?, NEWEST).0;
            answer.map_err(|why| Error::rejected(format!("the answer cannot be encoded: {why}")))
        });
        self
    }
}

impl<T, C: Codec> Handle<T, C> {
    /// The open database. Do not hold it across an `await`, because it keeps the database open.
    pub(crate) fn pool(&self) -> Result<Arc<Pool<T::Readers>>>
    where
        T: Backend,
    {
        self.shared.read()?.machine.link().upgrade().ok_or(Error::ShuttingDown)
    }

    /// Runs `read` linearizably. Also returns the index of the state that it saw.
    pub(crate) async fn read_view<R: Send + 'static>(
        &self,
        read: impl FnOnce(&T::Readers, &ViewOf<T>) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)>
    where
        T: Backend,
    {
        let began = Time::now();
        let read_index = self.mailbox.read_index().await?;
        T::migrate(self).await?;

        let left = self.mailbox.timeout().saturating_sub(began.elapsed());
        let (result, index) = self.view_within(left, read).await?;
        // An entry without commands does not move the mark, so the mark may be below the read index
        // although the state is current.
        Ok((result, index.max(read_index)))
    }

    /// Runs `read` on this node's state as it is. Also returns the index of that state.
    pub(crate) async fn peek_view<R: Send + 'static>(
        &self,
        read: impl FnOnce(&T::Readers, &ViewOf<T>) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)>
    where
        T: Backend,
    {
        self.view_within(self.mailbox.timeout(), read).await
    }

    /// Fails unless `read` begins within `limit`. It then runs for as long as its caller waits.
    async fn view_within<R: Send + 'static>(
        &self,
        limit: Duration,
        read: impl FnOnce(&T::Readers, &ViewOf<T>) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)>
    where
        T: Backend,
    {
        self.mailbox.replica.admit(gate::Call::Peek)?;
        let queue = self.pool()?.queue(|| ReadPermits::new(MAX_READS, None)).clone();

        let halfway = Halfway::of(limit);
        let result = queue.run(limit, move |pool, (view, _)| {
            pool.admit(halfway)?;
            read(&pool.readers, view)
        });
        self.mailbox.replica.shedding.watch(halfway, result).await
    }

    /// Answers a query from this node's state as it is, for the backends' `Queryable`. `finish`
    /// gets the answer on the thread of the read, where it may encode it.
    pub(crate) async fn answer_in_view<R: Send + 'static>(
        &self,
        query: T::Query,
        finish: impl FnOnce(T::Answer) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)>
    where
        T: Answering,
    {
        T::migrate(self).await?;
        self.peek_view(|readers, view| finish(T::answer(readers, view, query)?)).await
    }
}
