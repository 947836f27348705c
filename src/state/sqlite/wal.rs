//! Keeps reads from growing the WAL without a bound.
//!
//! SQLite reuses the WAL only at a moment without readers in it, and reads that overlap never leave
//! one. So new reads are held back until the running ones have ended.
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
    /// None stands for a view of the library, as of a snapshot, which is never interrupted.
    views: Slab<Option<Interrupt>>,
    /// The size at the last step, or less if the WAL has shrunk since.
    floor: u64,
    /// The steps since it has last shrunk.
    steps: u32,
    /// Until when new reads are held back. It is set as long as the WAL waits to be emptied.
    hold: Option<Instant>,
}

/// The place of a view in the WAL.
pub(super) struct Place(Wal, usize);

impl Place {
    /// Gives the place to another read. False while the WAL waits to be emptied.
    pub(super) fn pass_to(&self, read: &Interrupt) -> bool {
        let mut state = lock(&self.0.0);
        state.hold.is_none()
            && state.views.get_mut(self.1).map(|v| v.replace(read.clone())).is_some()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        lock(&self.0.0).views.try_remove(self.1);
    }
}

impl Wal {
    /// Registers a view of the library.
    pub(super) fn enter(&self) -> Place {
        Place(self.clone(), lock(&self.0).views.insert(None))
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
        (!is_held).then(|| Place(self.clone(), state.views.insert(Some(read.clone()))))
    }
}

impl State {
    /// Whether the WAL would grow without reads too.
    fn is_frozen(&self) -> bool {
        self.views.iter().any(|(_, read)| read.is_none())
    }

    /// Takes the size of the WAL, and returns whether to empty it now.
    fn is_due(&mut self, size: u64) -> bool {
        if size < self.floor {
            (self.floor, self.steps, self.hold) = (size, 0, None);
        }
        if size - self.floor > STEP && !self.is_frozen() {
            (self.floor, self.steps) = (size, self.steps + 1);
            self.hold =
                Some(Instant::now() + if self.steps == MAX_STEPS { LAST_HOLD } else { HOLD });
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
        // SQLite has followed any link.
        let path = db.path().map(|path| PathBuf::from(format!("{path}-wal")));
        let (state, path) = (&self.0, path.unwrap_or_else(|| database.with_extension("db-wal")));
        let size = path.metadata()?.len();
        if !lock(state).is_due(size) {
            return Ok(());
        }
        let emptied = empty();
        let (size, mut state) = (path.metadata()?.len(), lock(state));
        (state.floor, state.steps, state.hold) = (size, 0, None);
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

/// The error of an interrupted read. If its caller still waits, the WAL is the cause.
pub(super) fn interrupted() -> Error {
    let reason = format!(
        "the read was interrupted, because SQLite's WAL has grown by {} MiB while reads were open: \
         retry, or split it into shorter reads",
        (STEP >> 20) * u64::from(MAX_STEPS)
    );
    Error::NotReady { reason }
}
