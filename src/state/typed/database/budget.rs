//! What the databases of a node's groups share: file descriptors, caches and threads.
//!
//! A node may have more groups than it can keep databases open. So it has one [`Budget`] of file
//! descriptors, and each database has an [`Account`] in it. The *ledger* lists the open databases,
//! each with its *cost*: the number of descriptors that are charged for it.
//!
//! Each use of a database holds a [`Lease`], which `reads::Pool::lease` takes. A database without a
//! lease may be closed, which frees its descriptors, its caches and its WAL. A database is closed
//! only as a whole, because SQLite keeps the descriptor of a closed connection until the last
//! connection to that file is gone.
//!
//! A *view* is a read transaction. Semaphores limit how many reads, views or opens
//! run at once. A parameter `read` is the interrupt of a read of the program. It is
//! None for the node's own uses, such as a write or a snapshot, which cannot be interrupted.
//!
//! Invariants:
//! - A database is never closed during a lease, or under the lock of the ledger.
//! - A write never waits for a read, a snapshot or a hung Store of another group. It exceeds the
//!   budget instead. Therefore the budget is only a third of the files that the process may open.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use super::permits::{Interrupt, MAX_READS, Threads};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::error::{Error, Result};
use crate::storage::vfs;
use crate::store::space::OutOfSpace;

/// The default of `Groups::max_open_databases`.
const MAX_OPEN: usize = 256;
/// The budget is the limit of open files, divided by this.
const SHARE: usize = 3;
/// The limit of open files that is assumed if the process has a greater limit, or no limit.
const MAX_DESCRIPTORS: usize = 1 << 30;
/// The budget divided by this is the number of permits, within 2 and `MAX_READS`. For example, a
/// limit of 256 open files gives a budget of 85 descriptors, and 5 permits.
///
/// That number is the limit for each of three things: the concurrent reads of one database, the
/// node's views for snapshots and comparisons, and the node's first opens of databases.
const DESCRIPTORS_PER_PERMIT: usize = 16;
/// This many databases can be written at a time, however much of the budget the others hold.
const MIN_WRITERS: usize = 4;
/// A lease does not wait for a database that has been busy for longer than this. It is also the
/// pause before the next attempt to close a database that has declined.
const SLOW: Duration = Duration::from_secs(1);
/// How many descriptors it takes to open a database, with a margin.
pub(super) const TO_OPEN: usize = 8;
/// An open is given up after this many failures in a row while descriptors were free, because a
/// lack of descriptors is then not the cause.
const TRIES: usize = 3;
/// How often a waiting thread checks for what no condition variable signals, such as an interrupt.
pub(super) const POLL: Duration = Duration::from_millis(10);

/// Waits for `signal` for at most `limit`, and returns the guard, even if its mutex is poisoned.
pub(super) fn wait<'a, T>(
    signal: &Condvar,
    guard: MutexGuard<'a, T>,
    limit: Duration,
) -> MutexGuard<'a, T> {
    signal.wait_timeout(guard, limit).unwrap_or_else(PoisonError::into_inner).0
}

/// The files of a database, whatever its backend.
pub(super) trait Closable: Send + Sync {
    /// Opens the database, unless it is open.
    fn open(&self) -> Result<()>;

    /// Closes the database, or *declines* and returns false, if a close would lose commits now.
    fn close(&self) -> bool;

    /// Calls `Writer::trim`, unless the writer was used since the last call. Returns whether to call
    /// it again.
    fn trim(&self) -> bool;

    /// Calls `Writer::admit_reads`, unless the writer is busy.
    fn admit_reads(&self) -> Result<()>;
}

/// The budget of one node. Documented in docs/internals/rules/groups.md#budgets-of-a-node.
pub(crate) struct Budget {
    /// How many file descriptors the databases may hold together.
    descriptors: usize,
    /// A database that is unused for this long is closed.
    idle: Duration,
    is_stopping: Box<dyn Fn() -> bool + Send + Sync>,
    pub(super) threads: Threads,
    /// How many reads of one database run at once.
    pub(super) reads: usize,
    /// The permits for the views of snapshots and comparisons.
    pub(super) views: Arc<Semaphore>,
    /// The permits for the first open of a database, which takes a blocking thread.
    #[cfg(feature = "groups")]
    pub(crate) opens: Arc<Semaphore>,
    /// The disk space that the databases need for their past commits.
    pub(super) owed: Arc<AtomicU64>,
    last_id: AtomicU64,
    ledger: Mutex<Ledger>,
    /// Signals the end of a lease or of a close.
    released: Condvar,
    /// Signals that a database was dropped, so that the sweeper can end if it was the last one.
    emptied: Condvar,
}

/// The open databases by the id of their [`Account`], and what each costs in descriptors.
#[derive(Default)]
struct Ledger {
    open: BTreeMap<u64, Entry>,
    /// Each database costs at least this, which limits their number and so their caches. See
    /// `Budget::set_max_open`.
    least_cost: usize,
    /// The threads that wait for a lease.
    waiters: usize,
    /// Whether the thread that closes idle databases is running.
    has_sweeper: bool,
}

struct Entry {
    account: Weak<Account>,
    /// The most descriptors that it has needed since it was opened.
    cost: usize,
    leases: usize,
    /// How many of the leases are for reads.
    reads: usize,
    /// When it last became busy or idle.
    used: Instant,
    /// Whether a thread is closing it, with the ledger unlocked. A new lease waits for that.
    is_closing: bool,
    /// Whether the last attempt to close it was declined.
    has_declined: bool,
}

impl Ledger {
    /// The total cost of the databases for which `counts` is true.
    fn cost(&self, counts: impl Fn(u64, &Entry) -> bool) -> usize {
        self.open.iter().filter(|(id, entry)| counts(**id, entry)).map(|(_, e)| e.cost).sum()
    }

    /// The id of the least recently used database that can be closed, and for how long it was
    /// unused. The database `except` is never chosen.
    fn oldest(&self, except: Option<u64>) -> Option<(u64, Duration)> {
        let is_idle = |e: &Entry| {
            e.leases == 0 && !e.is_closing && (!e.has_declined || e.used.elapsed() > SLOW)
        };
        let idle = self.open.iter().filter(|(id, entry)| Some(**id) != except && is_idle(entry));
        idle.min_by_key(|(_, entry)| entry.used).map(|(id, entry)| (*id, entry.used.elapsed()))
    }

    /// How many databases are likely to be free in a moment: those that are being closed, or are
    /// leased without any read, for less than `SLOW` so far.
    fn briefly_busy(&self) -> usize {
        let is_busy = |e: &&Entry| e.is_closing || (e.leases > 0 && e.reads == 0);
        self.open.values().filter(is_busy).filter(|entry| entry.used.elapsed() < SLOW).count()
    }
}

impl Budget {
    /// `open_files` is the limit of the process.
    #[cfg_attr(not(feature = "groups"), expect(dead_code, reason = "only groups share a budget"))]
    pub(crate) fn new(
        open_files: usize,
        idle: Duration,
        is_stopping: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let descriptors = open_files.min(MAX_DESCRIPTORS) / SHARE;
        let permits = (descriptors / DESCRIPTORS_PER_PERMIT).clamp(2, MAX_READS);
        let budget = Self {
            descriptors,
            idle,
            is_stopping: Box::new(is_stopping),
            threads: Threads::new(),
            reads: permits,
            views: Arc::new(Semaphore::new(permits)),
            #[cfg(feature = "groups")]
            opens: Arc::new(Semaphore::new(permits)),
            owed: Arc::default(),
            last_id: AtomicU64::new(0),
            ledger: Mutex::default(),
            released: Condvar::new(),
            emptied: Condvar::new(),
        };
        budget.set_max_open(MAX_OPEN);
        budget
    }

    /// Limits the number of open databases to `count`.
    ///
    /// The ledger counts only descriptors. So each database is charged at least the smallest cost
    /// at which `count + 1` databases exceed the budget. With 1000 descriptors and a `count` of 9,
    /// that cost is 101: nine databases take 909, and a tenth does not fit.
    pub(crate) fn set_max_open(&self, count: usize) {
        let too_many = count.saturating_add(1);
        lock(&self.ledger).least_cost = self.descriptors / too_many + 1;
    }

    /// Closes a database, unless it declines. The ledger is unlocked meanwhile, so the caller must
    /// read it again.
    fn close<'a>(&'a self, mut ledger: MutexGuard<'a, Ledger>, id: u64) -> MutexGuard<'a, Ledger> {
        let Some(entry) = ledger.open.get_mut(&id) else { return ledger };
        entry.is_closing = true;
        entry.used = Instant::now();
        let account = entry.account.clone();
        drop(ledger);

        let files = account.upgrade().and_then(|account| account.files.get()?.upgrade());
        // A database that was dropped, or has not had its first open, has nothing to close. A close
        // that panics counts as done: the next open finds out whether commits are lost.
        let closed = catch_unwind(AssertUnwindSafe(|| files.is_none_or(|files| files.close())));

        let mut ledger = lock(&self.ledger);
        let counts_as_closed = closed.unwrap_or(true);
        if counts_as_closed {
            ledger.open.remove(&id);
        } else if let Some(entry) = ledger.open.get_mut(&id) {
            entry.is_closing = false;
            entry.has_declined = true;
            entry.used = Instant::now();
        }
        self.released.notify_all();
        ledger
    }

    /// The *sweeper* thread. It closes each database that was unused for `idle`, and ends once no
    /// database is open.
    fn sweep(&self) {
        let mut ledger = lock(&self.ledger);
        while !ledger.open.is_empty() {
            ledger = match ledger.oldest(None) {
                Some((id, unused)) if unused >= self.idle => self.close(ledger, id),
                Some((_, unused)) => wait(&self.emptied, ledger, self.idle - unused),
                None => wait(&self.emptied, ledger, self.idle),
            };
        }
        ledger.has_sweeper = false;
    }

    /// Closes idle databases, and waits, until the process has the free descriptors to open a
    /// database. Returns true if they were lacking at first.
    ///
    /// This asks the operating system and not the ledger, so it also sees the other files and
    /// sockets of the process.
    pub(super) fn await_descriptors(&self, read: Option<&Interrupt>) -> Result<bool> {
        let mut has_lacked = false;
        while let Err(lack) = vfs::check_free_descriptors(TO_OPEN) {
            has_lacked = true;
            read.map_or(Ok(()), Interrupt::check)?;
            if (self.is_stopping)() {
                return Err(Error::fatal(format!("cannot open the database: {lack}")));
            }

            let ledger = lock(&self.ledger);
            let ledger = match ledger.oldest(None) {
                Some((id, _)) => self.close(ledger, id),
                // The wait is long, because each check takes the last descriptors of the process
                // for a moment.
                None => wait(&self.released, ledger, 10 * POLL),
            };
            drop(ledger);
        }
        Ok(has_lacked)
    }

    /// Repeats a call that opens files, as long as a lack of descriptors may be why it fails. SQLite
    /// does not report that cause.
    pub(super) fn retry<R>(
        &self,
        read: Option<&Interrupt>,
        mut open: impl FnMut() -> Result<R>,
    ) -> Result<R> {
        let mut tries = 0;
        loop {
            // A success, an error that the caller may retry, and a full disk are returned at once.
            let error = match open() {
                Err(error) if !error.is_retryable() && OutOfSpace::find(&error).is_none() => error,
                result => return result,
            };
            // Only a failure while descriptors were free counts as a try.
            tries = if self.await_descriptors(read)? { 0 } else { tries + 1 };
            if tries == TRIES {
                return Err(error);
            }
            std::thread::sleep(POLL);
        }
    }
}

/// The part of one database in a budget.
pub(super) struct Account {
    pub(super) budget: Arc<Budget>,
    /// Set after the first open.
    pub(super) files: OnceLock<Weak<dyn Closable>>,
    id: u64,
    /// [`Backend::descriptors`](super::Backend::descriptors): the descriptors that the database
    /// needs for a number of concurrent uses.
    descriptors: fn(usize) -> usize,
}

impl Account {
    pub(super) fn new(budget: Arc<Budget>, descriptors: fn(usize) -> usize) -> Arc<Self> {
        let id = budget.last_id.fetch_add(1, Ordering::Relaxed);
        Arc::new(Self { budget, files: OnceLock::new(), id, descriptors })
    }

    /// Makes room for one more use of this database. It blocks, and fails only for a read that is
    /// interrupted.
    ///
    /// If the cost does not fit into the budget, it closes idle databases, the least recently used
    /// first. If none is idle, it waits only while at least `MIN_WRITERS` databases are about to be
    /// free, and otherwise exceeds the budget. The caller opens the database itself.
    pub(super) fn lease(self: &Arc<Self>, read: Option<&Interrupt>) -> Result<Lease> {
        let budget = &self.budget;
        let id = self.id;
        let mut ledger = lock(&budget.ledger);

        let cost = loop {
            read.map_or(Ok(()), Interrupt::check)?;
            // `held` is the cost that is charged already, 0 for a closed database. The cost never
            // falls while the database stays open.
            let own = ledger.open.get(&id);
            let (held, leases, reads) = own.map_or((0, 0, 0), |e| (e.cost, e.leases, e.reads));
            let cost = (self.descriptors)(leases + 1).max(ledger.least_cost).max(held);

            // If this database runs no read yet, a read waits while the other databases with reads
            // cost more than three quarters of the budget. A further read already waits above half.
            // The last quarter is left for writes.
            let quarters = if reads == 0 { 3 } else { 2 };
            let share = budget.descriptors / 4 * quarters;
            let must_wait = own.is_some_and(|entry| entry.is_closing)
                || (read.is_some() && ledger.cost(|of, e| of != id && e.reads > 0) > share);
            if !must_wait {
                // The lease is granted if it adds no cost, or if the new cost fits.
                if cost == held || ledger.cost(|of, _| of != id) + cost <= budget.descriptors {
                    break cost;
                }
                if let Some((oldest, _)) = ledger.oldest(Some(id)) {
                    ledger = budget.close(ledger, oldest);
                    continue;
                }
                // Exceed the budget, unless enough databases are about to be free.
                if ledger.briefly_busy() < MIN_WRITERS {
                    break cost;
                }
            }

            ledger.waiters += 1;
            ledger = wait(&budget.released, ledger, 10 * POLL);
            ledger.waiters -= 1;
        };

        let used = Instant::now();
        let entry = ledger.open.entry(id).or_insert_with(|| Entry {
            account: Arc::downgrade(self),
            cost,
            leases: 0,
            reads: 0,
            used,
            is_closing: false,
            has_declined: false,
        });
        entry.cost = cost;
        if entry.leases == 0 {
            entry.used = used;
        }
        entry.leases += 1;
        entry.reads += usize::from(read.is_some());

        // If the thread cannot be started, the next lease tries again.
        if !ledger.has_sweeper {
            let budget = budget.clone();
            let sweep = move || budget.sweep();
            ledger.has_sweeper = tasks::service_thread("raftline-close", sweep).is_ok();
        }
        Ok(Lease { account: self.clone(), is_read: read.is_some() })
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        lock(&self.budget.ledger).open.remove(&self.id);
        self.budget.emptied.notify_all();
    }
}

/// Keeps a database from being closed.
pub(super) struct Lease {
    account: Arc<Account>,
    is_read: bool,
}

impl Drop for Lease {
    fn drop(&mut self) {
        let budget = &self.account.budget;
        let mut ledger = lock(&budget.ledger);
        if let Some(entry) = ledger.open.get_mut(&self.account.id) {
            entry.leases -= 1;
            entry.reads -= usize::from(self.is_read);
            if entry.leases == 0 {
                entry.used = Instant::now();
            }
        }
        if ledger.waiters > 0 {
            budget.released.notify_all();
        }
    }
}
