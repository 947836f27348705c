//! The log indices that a client knows of its groups, for the `since` of their commands (R39).
//!
//! Any committed index is safe. If it is too old, the group refuses the attempt and returns a
//! current one; only a command that was in doubt by then ends with `Unknown`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::lock::lock;
use crate::base::system::wall_clock;
use crate::types::Index;

/// A command first asks for the index of its group, unless the client has learned one within this
/// time. Only a very busy group forgets keys sooner.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The most groups whose index outlasts their handles. At this bound, all are forgotten.
const MAX_GROUPS: usize = 16_384;

/// Whether an index from this time of the wall clock is recent enough for a command. A monotonic
/// clock may stand still while the machine is suspended.
pub(super) fn is_recent(learned: Duration) -> bool {
    wall_clock().abs_diff(learned) <= MAX_AGE
}

/// The highest index of one group that the client has seen.
#[derive(Debug, Default)]
pub(super) struct KnownIndex {
    last: AtomicU64,
    renewed: Mutex<Option<Duration>>,
    /// Held by the command that asks for one.
    pub(super) turn: tokio::sync::Mutex<()>,
}

impl KnownIndex {
    pub(super) fn last(&self) -> Index {
        self.last.load(Ordering::Acquire)
    }

    pub(super) fn raise(&self, index: Index) {
        self.last.fetch_max(index, Ordering::AcqRel);
    }

    /// Notes an index that was current a moment ago.
    pub(super) fn renew(&self, index: Index) {
        self.raise(index);
        *lock(&self.renewed) = Some(wall_clock());
    }

    pub(super) fn is_recent(&self) -> bool {
        lock(&self.renewed).is_some_and(is_recent)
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
