//! Reads of a database, which run beside its writes on threads that may block.
//!
//! Invariant: the index of a read is taken from the mark in its own transaction.

use std::fmt;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock, RwLock, Weak};

use tokio::sync::{Semaphore, oneshot};

use super::{Backend, Database, Readers, View, ViewOf};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::state::typed::codec::{Subject, decode_as, encode_reply};
use crate::state::typed::{Applied, Codec, Handle, Machine, MessagePack, Queryable};
use crate::status::alarm::Kind;
use crate::store::durable::{Durable, Mark, partly_applied};
use crate::store::panic_text;
use crate::types::Index;

/// How many reads of one database run at once. Further reads wait, so that they cannot take all
/// blocking threads of the runtime. Documented in docs/databases.md.
pub(crate) const MAX_READS: usize = 16;
/// A longer refusal of a wake is truncated in the health, in characters.
const MAX_REASON: usize = 500;

/// The readers of a database, and the permits for [`MAX_READS`] reads.
pub(crate) struct Pool<R> {
    pub(crate) readers: R,
    permits: Arc<Semaphore>,
    /// The node, once the database has a handle.
    mailbox: OnceLock<Mailbox>,
}

impl<R> Pool<R> {
    pub(super) fn new(readers: R) -> Self {
        Self { readers, permits: Arc::new(Semaphore::new(MAX_READS)), mailbox: OnceLock::new() }
    }

    /// Raises the alarm for a refused wake, or clears it.
    pub(super) fn report_wake(&self, refusal: Option<&str>) {
        if let Some(mailbox) = self.mailbox.get() {
            let reason = refusal.map(|reason| reason.chars().take(MAX_REASON).collect());
            mailbox.group.set_alarm(Kind::WakeRefused, reason);
        }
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
    /// Returns a handle. `mailbox` must belong to the node that runs this database.
    pub fn handle(&self, mailbox: Mailbox) -> Handle<T, C> {
        if let Some(pool) = self.link.upgrade() {
            pool.mailbox.get_or_init(|| mailbox.clone());
            pool.readers.attach(&mailbox);
        }
        let state =
            Applied { machine: T::new(self.link.clone()), index: 0, deadline: Default::default() };
        Handle { mailbox, shared: Machine::sharing(Arc::new(RwLock::new(state))) }
    }
}

#[expect(private_bounds, reason = "only this crate adds databases")]
impl<T: Backend, C: Codec> Durable<Database<T, C>> {
    /// Call it before you pass this Store to a constructor of [`Raft`](crate::Raft), and
    /// [`Reader::handle`] afterwards.
    pub fn reader(&self) -> Reader<T, C> {
        Reader { link: Arc::downgrade(&self.store().pool), codec: PhantomData }
    }

    /// Lets [`Mailbox::query`] and the test kit send encoded queries. Unlike [`Handle::query`],
    /// those block applies while they run.
    #[must_use]
    pub fn answering_queries(mut self) -> Self
    where
        T: Answering,
    {
        self.store_mut().answer = Some(|readers, query| {
            let query = decode_as::<T::Query, C>(Subject::Message, query)
                .map_err(|reason| Error::rejected(format!("not a query: {reason}")))?;
            let answer = encode_reply::<_, C>(&T::answer(readers, &readers.view()?, query)?).0;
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
        let least = self.mailbox.read_index().await?;
        T::migrate(self).await?;
        let (result, index) = self.peek_view(read).await?;
        // An entry without commands does not move the mark.
        Ok((result, index.max(least)))
    }

    /// Runs `read` on this node's state as it is. Also returns the index of that state.
    pub(crate) async fn peek_view<R: Send + 'static>(
        &self,
        read: impl FnOnce(&T::Readers, &ViewOf<T>) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)>
    where
        T: Backend,
    {
        self.mailbox.group.check_not_isolated()?;
        let (link, permits) = {
            let pool = self.pool()?;
            (Arc::downgrade(&pool), pool.permits.clone())
        };
        let permit = permits.acquire_owned().await.map_err(|_| Error::ShuttingDown)?;
        run_blocking(move || {
            let _permit = permit;
            let pool = link.upgrade().ok_or(Error::ShuttingDown)?;
            let view = pool.readers.view()?;
            let mark = view.mark()?;
            if mark.is_some_and(Mark::is_partial) {
                return Err(partly_applied());
            }
            Ok((read(&pool.readers, &view)?, mark.map_or(0, Mark::index)))
        })
        .await
    }

    /// Implements `Queryable::answer_locally`.
    pub(crate) async fn answer_in_view(&self, query: T::Query) -> Result<(T::Answer, Index)>
    where
        T: Answering,
    {
        T::migrate(self).await?;
        self.peek_view(|readers, view| T::answer(readers, view, query)).await
    }
}

/// Runs a read on a thread that may block, also for a caller outside of tokio.
async fn run_blocking<R: Send + 'static>(
    read: impl FnOnce() -> Result<R> + Send + 'static,
) -> Result<R> {
    let (done, result) = oneshot::channel();
    let work = move || {
        let panicked = |text| Err(Error::Invalid(format!("the read panicked: {text}")));
        let read = catch_unwind(AssertUnwindSafe(read));
        // The caller may have gone.
        drop(done.send(read.unwrap_or_else(|panic| panicked(panic_text(&*panic)))));
    };
    match tokio::runtime::Handle::try_current() {
        Ok(runtime) => drop(runtime.spawn_blocking(work)),
        Err(_) => drop(std::thread::Builder::new().name("raftline-read".into()).spawn(work)?),
    }
    result.await.map_err(|_| Error::ShuttingDown)?
}
