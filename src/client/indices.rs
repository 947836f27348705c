//! The log indices that a client knows of its groups, for the `since` of their commands (R39).
//!
//! `since` is a committed index from before the first attempt of a command. The replicas refuse a
//! command with an unknown key if they have forgotten any key from after that index, because the
//! command may be a repeat.
//!
//! Any committed index is safe. If it is too old, the group refuses the attempt and returns a
//! current index for the next one. Only if an earlier attempt may have been applied does the call
//! end with `Unknown`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::lock::lock;
use crate::base::system::wall_clock;
use crate::store::cursor::Date;
use crate::types::Index;

/// A command first asks for the index of its group, unless the client has learned one within this
/// time. Only a very busy group forgets keys sooner.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The most groups whose index outlasts their handles. At this bound, all are forgotten.
const MAX_GROUPS: usize = 16_384;

/// The highest index of one log that the client has seen. Every command reads it, so it has no lock.
#[derive(Debug, Default)]
pub(super) struct KnownIndex {
    last: AtomicU64,
    /// When an index was last current, in milliseconds since 1970; 0 if none ever was. This is the
    /// wall clock, because a monotonic clock may stand still while the machine is suspended.
    renewed: AtomicU64,
    /// The newest [`Date`] of a response.
    date: AtomicU32,
    /// Held by the command that asks a node for a new index, so that concurrent commands share one
    /// request.
    pub(super) renewing: tokio::sync::Mutex<()>,
}

impl KnownIndex {
    pub(super) fn last(&self) -> Index {
        self.last.load(Ordering::Acquire)
    }

    /// Records a committed index of unknown age. It does not make the index count as recent.
    pub(super) fn raise(&self, index: Index) {
        self.last.fetch_max(index, Ordering::AcqRel);
    }

    /// Notes an index that was current at this time of the wall clock.
    pub(super) fn renew(&self, index: Index, at: Duration) {
        self.raise(index);
        self.renewed.store((at.as_millis() as u64).max(1), Ordering::Release);
    }

    pub(super) fn date(&self) -> Date {
        Date(self.date.load(Ordering::Acquire))
    }

    pub(super) fn note_date(&self, Date(date): Date) {
        self.date.fetch_max(date, Ordering::AcqRel);
    }

    /// Whether the index is recent enough for a command. None if it was never renewed.
    pub(super) fn is_recent(&self) -> Option<bool> {
        let renewed = self.renewed.load(Ordering::Acquire);
        (renewed > 0).then(|| wall_clock().abs_diff(Duration::from_millis(renewed)) <= MAX_AGE)
    }
}

/// The indices by the id of their group, so that a new handle need not ask again.
#[derive(Debug, Default)]
pub(super) struct Indices(Mutex<BTreeMap<u64, Arc<KnownIndex>>>);

impl Indices {
    pub(super) fn of(&self, group: u64) -> Arc<KnownIndex> {
        let mut all = lock(&self.0);
        if all.len() >= MAX_GROUPS {
            all.clear();
        }
        all.entry(group).or_default().clone()
    }
}
