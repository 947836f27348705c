//! The part of the archive on every node: it answers the archiver, and takes the bases that it orders.
//!
//! The archiver runs on the leader, and sends two kinds of request, which `Member::answer` handles:
//! - A *poll* brings the *notice*, which is the state of the archive, and the orders for bases
//!   (backups). It also says which entries are archived, and may be dropped. The answer has an
//!   *offer* for each changed group: its last applied entry.
//! - A *fetch* has a *want* for each of some groups: the entry after which it needs more. The
//!   answer has those entries, from the *tails* in which this node keeps them.
//!
//! Answering wakes no sleeping group, unless a base of it is ordered.

mod bases;
mod health;
mod tails;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use futures::FutureExt;
use futures::future::{BoxFuture, RemoteHandle};
use prost::Message;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::Archive;
use super::destination::Objects;
use super::format::{
    Answer, Damage, Entries, Fetch, Fetched, Id, Kind, Notice, Piece, Poll, Request,
};
use super::point::now;
use super::program::Program;
use crate::admin::remote::transfer::Transfers;
use crate::base::lock::lock;
use crate::base::watch;
use crate::base::{system, tasks};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::{ReplicaHandle, wrong_receiver};
use crate::runtime::host::Phase;
use crate::storage::vfs::Vfs;
use crate::store::panic_text;

/// An answer has about this many bytes of entries at most, or one entry.
const MAX_FETCH: u64 = 2 << 20;
/// The most past states that a node holds at a time. A further one waits, and then fails.
pub(super) const MAX_PAST_STATES: usize = 16;
/// The most commands of raftctl at a time. A further one cancels the oldest.
const MAX_COMMANDS: usize = 64;

/// What the archive gets from a node that has started.
pub(super) struct Started {
    /// The program's runtime.
    pub(super) runtime: Handle,
    /// The file layer of the data directory.
    pub(super) vfs: Arc<dyn Vfs>,
}

/// The state of the archive on one node.
pub(super) struct Member {
    pub(super) archive: Archive,
    pub(super) program: Box<dyn Program>,
    root: Weak<ReplicaHandle>,
    pub(super) started: OnceLock<Started>,
    pub(super) tails: Mutex<tails::Tails>,
    /// The last notice of the archiver. While this has receivers, every round writes a segment.
    pub(super) notice: watch::Sender<Notice>,
    /// The damage that a check on this node has found, until the archiver has recorded it.
    pub(super) damage: Mutex<Option<Damage>>,
    /// By group: a number that changes whenever its replica here turns out to differ.
    pub(super) differed: Mutex<BTreeMap<u64, u64>>,
    /// What this node must add to its clock to get the clock of the quorum, in milliseconds.
    pub(super) skew: AtomicI64,
    /// The random number that marks the ledgers of this process, once this node has led.
    pub(super) writer: OnceLock<u64>,
    /// Each running call that reads the archive holds a clone, so the reference count shows whether
    /// there is one.
    pub(super) readers: Arc<()>,
    /// The same for each running restore.
    pub(super) restores: Arc<()>,
    /// Whether a past state occupies each slot.
    pub(super) slots: watch::Sender<[bool; MAX_PAST_STATES]>,
    /// The running commands of raftctl.
    pub(super) commands: Transfers,
    /// The bases that the archiver has ordered from this node.
    orders: Mutex<BTreeMap<Id, bases::Taking>>,
    /// Limits how many bases this node takes at a time.
    base_permits: Semaphore,
    /// The last chapter whose ledger this node has found in its destination.
    shared_in: Mutex<Id>,
}

impl Member {
    pub(super) fn new(archive: Archive, root: &Mailbox, program: Box<dyn Program>) -> Self {
        Self {
            tails: tails::Tails::new(archive.max_backlog).into(),
            archive,
            program,
            root: Arc::downgrade(&root.replica),
            started: OnceLock::new(),
            notice: watch::Sender::default(),
            damage: Mutex::default(),
            differed: Mutex::default(),
            skew: AtomicI64::new(0),
            writer: OnceLock::new(),
            readers: Arc::default(),
            restores: Arc::default(),
            slots: watch::Sender::default(),
            commands: Transfers::new(MAX_COMMANDS),
            orders: Mutex::default(),
            base_permits: Semaphore::new(bases::MAX_RUNNING),
            shared_in: Mutex::default(),
        }
    }

    /// The time that the clocks of a quorum have reached, which the agreed time follows too (R29).
    pub(super) fn clock(&self) -> u64 {
        now().saturating_add_signed(self.skew.load(Relaxed))
    }

    /// The Mailbox of the node's own Raft. With many groups, that is the catalogue.
    pub(super) fn root(&self) -> Result<Mailbox> {
        self.root.upgrade().map(Mailbox::new).ok_or(Error::ShuttingDown)
    }

    pub(super) fn cluster(&self) -> Result<String> {
        Ok(self.root()?.replica.view().cluster().ok_or(Error::NoLeader)?.0.to_string())
    }

    /// The folder of this node's cluster.
    pub(super) fn objects(&self) -> Result<Objects> {
        Ok(self.archive.objects.of(&self.cluster()?))
    }

    /// Runs work in the program's runtime, until the handle is dropped or the node stops.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: BoxFuture<'static, Result<T>>,
    ) -> Result<Task<T>> {
        let root = self.root()?;
        let Started { runtime, .. } = self.started.get().ok_or(Error::NoLeader)?;
        let (task, handle) = FutureExt::remote_handle(async move {
            tokio::select! {
                biased;
                () = root.replica.reached(Phase::Stopping) => Err(Error::ShuttingDown),
                result = work => result,
            }
        });

        // Only a task set resumes concurrent calls in an order that a seed repeats.
        if system::is_simulated() {
            drop(tasks::spawn(task));
        } else {
            drop(runtime.spawn(task.boxed()));
        }
        Ok(contained(handle).boxed())
    }

    /// Answers a request of the archiver.
    pub(super) fn answer(self: &Arc<Self>, request: Request) -> Result<Answer> {
        let root = self.root()?;
        let identity = root.replica.view().identity.ok_or(Error::NoLeader)?;
        if request.cluster != self.cluster()? || request.to != identity.node_id {
            return Err(wrong_receiver());
        }

        let answer = match request.kind.ok_or_else(crate::admin::remote::unknown)? {
            Kind::Poll(poll) => self.poll(poll)?,
            Kind::Fetch(fetch) => {
                let limit = MAX_FETCH.min(root.replica.config.message_size() / 2);
                Answer { fetched: self.fetch(fetch, limit as usize), ..Answer::default() }
            }
        };

        Ok(Answer {
            run: identity.boot,
            clock: now(),
            is_reading: Arc::strong_count(&self.readers) > 1 || self.program.restoring().is_some(),
            ..answer
        })
    }

    /// Names a Store of this cluster that would refuse a restore (R59).
    pub(super) fn unfit_store(&self) -> Option<String> {
        let own = lock(&self.tails).unfit_store();
        own.or_else(|| self.notice.borrow().unfit_store.clone())
    }

    fn poll(self: &Arc<Self>, poll: Poll) -> Result<Answer> {
        let Poll { notice, archived, asked, orders, skew, recorded } = poll;
        // Only the archiver of the current term may let this node drop entries.
        if notice.chapter.term != self.root()?.replica.status.borrow().term {
            return Err(Error::NoLeader);
        }

        if let Some(skew) = skew {
            self.skew.store(skew, Relaxed);
        }
        // Stop reporting damage once the archiver has recorded exactly that report.
        lock(&self.damage).take_if(|damage| Some(&*damage) == recorded.as_ref());
        let differed = lock(&self.differed).clone();
        self.notice.send_replace(notice);
        let bases = self.follow_orders(&orders)?;

        let mut tails = lock(&self.tails);
        let unfit_store = tails.unfit_store();
        tails.release(&archived);
        let offer = |group: &u64| Some((*group, tails.all.get(group)?.offer()));
        Ok(Answer {
            offers: tails.pending.iter().chain(&asked).filter_map(offer).collect(),
            bases,
            damage: lock(&self.damage).clone(),
            differed,
            unfit_store,
            backlog: tails.bytes as u64,
            is_awaited: self.notice.receiver_count() > 0,
            ..Answer::default()
        })
    }

    /// Answers the first wants, in their order, with about `limit` bytes in all.
    fn fetch(&self, Fetch { wants, accepts_gaps }: Fetch, limit: usize) -> Vec<Fetched> {
        let mut all = Vec::new();
        let mut bytes = 0;
        for want in wants {
            let found =
                |tail: &tails::Tail| tail.piece(want, accepts_gaps, limit.saturating_sub(bytes));
            // The entries are encoded without the lock, for which the Stores would wait.
            let (piece, entries) = lock(&self.tails).all.get(&want.group).and_then(found).unzip();

            let data = Entries { entries: entries.unwrap_or_default() }.encode_to_vec();
            let size = data.len() as u64;
            let crc32 = crc32fast::hash(&data);
            let fetched =
                Fetched { piece: piece.map(|p| Piece { size, crc32, ..p }), data: data.into() };

            bytes += fetched.encoded_len();
            // The first piece is sent whatever its size, so that a large entry cannot block its
            // group.
            if bytes > limit && !all.is_empty() {
                break;
            }
            all.push(fetched);
        }
        all
    }
}

/// The result of [`Member::spawn`].
pub(super) type Task<T> = BoxFuture<'static, Result<T>>;

/// Turns a panic into an error. The handle passes on a panic of its task, and also panics if the
/// runtime has ended.
async fn contained<T: 'static>(task: RemoteHandle<Result<T>>) -> Result<T> {
    let ended = AssertUnwindSafe(task).catch_unwind().await;
    ended.map_err(|panic| Error::Internal { part: "archive", reason: panic_text(&*panic) })?
}
