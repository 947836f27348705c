//! Keeps reads from growing the WAL without a bound.
//!
//! SQLite reuses the WAL only at a moment without readers in it, and reads that overlap never leave
//! one. So new reads are held back until the running ones have ended.
//!
//! The *WAL* is SQLite's write-ahead log, and a *view* is a read transaction. `readers` registers
//! each view here, and the writer calls `Wal::limit` after each commit. A *step* is a growth of the
//! WAL by 64 MiB:
//! 1. At each step, new reads are held back for up to a second.
//! 2. As soon as no view is left, the writer empties the WAL, and the count of steps starts again.
//! 3. From the fourth step in a row on, the running reads are also interrupted. At the fourth step,
//!    new reads are held back for up to ten seconds.
//!
//! Invariant: a write never waits for a read.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rusqlite::Connection;
use slab::Slab;

use crate::base::lock::lock;
use crate::error::Error;
use crate::state::typed::database::Interrupt;
use crate::store::stream::BoxError;

/// How long a write waits for a lock that another program holds, before the node stops.
pub(super) const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// Whenever the WAL has grown by this much, new reads are held back for at most [`HOLD`].
const STEP: u64 = 64 << 20;
const HOLD: Duration = Duration::from_secs(1);
/// After this many steps the running reads are interrupted, and get [`LAST_HOLD`] to return.
const MAX_STEPS: u32 = 4;
const LAST_HOLD: Duration = Duration::from_secs(10);
/// On a tight disk, new reads are held back for this long, at most once in each [`HOLD`].
const SHORT_HOLD: Duration = Duration::from_millis(100);

/// The views of a database, and the growth that they have caused.
#[derive(Clone, Default)]
pub(super) struct Wal(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The interrupt of each open view. None stands for a view of the library, such as that of a
    /// snapshot, which is never interrupted.
    views: Slab<Option<Interrupt>>,
    /// The size of the WAL at the last step, or less if the WAL has shrunk since.
    floor: u64,
    /// How often the WAL has grown by [`STEP`] since it last shrank.
    steps: u32,
    /// Until when new reads are held back. It stays set after that time, as long as the WAL waits
    /// to be emptied.
    hold: Option<Instant>,
}

/// Registers a view for as long as the view keeps the WAL from being emptied.
pub(super) struct Place {
    wal: Wal,
    /// The key of the view in `State::views`.
    key: usize,
}

impl Place {
    /// Gives the place to another read. False while the WAL waits to be emptied.
    pub(super) fn pass_to(&self, read: &Interrupt) -> bool {
        let mut state = lock(&self.wal.0);
        if state.hold.is_some() {
            return false;
        }
        let Some(view) = state.views.get_mut(self.key) else { return false };
        *view = Some(read.clone());
        true
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        lock(&self.wal.0).views.try_remove(self.key);
    }
}

impl Wal {
    /// Registers a view of the library.
    pub(super) fn enter(&self) -> Place {
        Place { wal: self.clone(), key: lock(&self.0).views.insert(None) }
    }

    /// Has the WAL emptied once the running reads have ended, whatever its size.
    pub(super) fn hold_reads(&self) {
        let mut state = lock(&self.0);
        if !state.views.is_empty() && state.hold.is_none_or(|end| end.elapsed() > HOLD) {
            state.hold = Some(Instant::now() + SHORT_HOLD);
        }
    }

    /// Registers a read. None while reads are held back.
    pub(super) fn admit(&self, read: &Interrupt) -> Option<Place> {
        let mut state = lock(&self.0);
        let is_held = state.hold.is_some_and(|end| Instant::now() < end && !state.is_frozen());
        if is_held {
            return None;
        }
        Some(Place { wal: self.clone(), key: state.views.insert(Some(read.clone())) })
    }
}

impl State {
    /// Counts the growth of the WAL from this size on, and admits reads again.
    fn reset(&mut self, size: u64) {
        self.floor = size;
        self.steps = 0;
        self.hold = None;
    }

    /// Whether a view of the library is open. That view keeps the WAL from being emptied, so
    /// holding back or interrupting reads would not help.
    fn is_frozen(&self) -> bool {
        self.views.iter().any(|(_, read)| read.is_none())
    }

    /// Takes the current size of the WAL, counts a step if it has grown enough, and returns whether
    /// to empty it now.
    fn is_due(&mut self, size: u64) -> bool {
        if size < self.floor {
            self.reset(size);
        }

        if size - self.floor > STEP && !self.is_frozen() {
            self.floor = size;
            self.steps += 1;
            let hold = if self.steps == MAX_STEPS { LAST_HOLD } else { HOLD };
            self.hold = Some(Instant::now() + hold);
            if self.steps >= MAX_STEPS {
                self.views.iter().filter_map(|(_, read)| read.as_ref()).for_each(Interrupt::raise);
            }
        }

        self.hold.is_some() && self.views.is_empty()
    }
}

impl Wal {
    /// Empties a WAL that has grown, once it has no readers. Call it after each commit.
    pub(super) fn limit(
        &self,
        db: &Connection,
        database: &Path,
        empty: impl FnOnce() -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        // If the database is a symbolic link, the WAL is beside its target, which `db.path()`
        // names.
        let path = db.path().map(|path| PathBuf::from(format!("{path}-wal")));
        let path = path.unwrap_or_else(|| database.with_extension("db-wal"));
        let size = path.metadata()?.len();
        if !lock(&self.0).is_due(size) {
            return Ok(());
        }

        let emptied = empty();
        let size = path.metadata()?.len();
        lock(&self.0).reset(size);
        emptied
    }
}

/// Moves as much of the WAL into the file as its readers allow, and truncates it if that is all.
pub(super) fn empty(db: &Connection) -> rusqlite::Result<()> {
    db.busy_timeout(Duration::ZERO)?;
    // A reader is reported in the row, not as an error.
    let emptied = db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
    db.busy_timeout(BUSY_TIMEOUT).and(emptied)
}

/// The error of an interrupted read. A read is also interrupted when its caller has gone, but then
/// no caller gets this error. So the text names only the WAL as the cause.
pub(super) fn interrupted() -> Error {
    let reason = format!(
        "the read was interrupted, because SQLite's WAL has grown by {} MiB while reads were open: \
         retry, or split it into shorter reads",
        (STEP >> 20) * u64::from(MAX_STEPS)
    );
    Error::not_ready(reason)
}
