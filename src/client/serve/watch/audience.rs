//! Reads and decodes the changes of a state once for all its filtered watchers (R90).
//!
//! The *audience* of a state consists of the watchers that have caught up. Each has a `Seat`. One
//! task, the `Reader`, polls the changes, and fills the part of each seat. It wakes a watcher only
//! if that has something to send, so a hidden change costs a watcher one call of the callback.
//!
//! Invariants:
//! - A watcher joins only at or after the position of the audience, so it misses no change.
//! - The reader never waits for a watcher. If a part is full, its watcher leaves, and reads on alone.
//! - A watcher shows its client that the node lives only if the reader has made progress.
//! - The reader and the watchers exchange the origins of their changes, so that a retraction
//!   reaches every watcher that it concerns (R49).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use slab::Slab;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use super::part::{End, Part, Sieve};
use super::source::Source;
use crate::base::lock::lock;
use crate::client::failure::Failure;
use crate::client::wire;
use crate::error::Result;
use crate::store::cursor::Cursor;
use crate::store::feed::batch::Batch;
use crate::types::RaftId;

/// The reader yields after this many changes, so that other clients are served, and the watchers
/// send their parts before those are full.
const CHANGES_PER_TURN: usize = 16;

/// The id of a group, or None for the node's only state.
pub(super) type StateId = Option<u64>;

/// The audience of each state that has one.
#[derive(Clone, Default)]
pub(in crate::client::serve) struct Audiences(Arc<Mutex<BTreeMap<StateId, Arc<Mutex<Audience>>>>>);

struct Audience {
    /// Every change up to here has been offered.
    position: Cursor,
    origins: Vec<RaftId>,
    watchers: Slab<Seated>,
}

/// A watcher, as the reader sees it.
struct Seated {
    part: Part,
    /// Whether the reader has made progress since the watcher last took its part.
    has_news: bool,
    /// Whether the watcher waits for such progress, because its response is due.
    is_overdue: bool,
    wake: Arc<Notify>,
}

impl Seated {
    fn is_ready(&self) -> bool {
        !self.part.is_empty() || self.part.end.is_some() || (self.is_overdue && self.has_news)
    }
}

impl Audiences {
    /// Seats the watcher of an empty part, unless the audience is ahead of it. The first watcher of
    /// a state starts the reader. `source` must have read up to the position of the part.
    pub(super) fn join(
        &self,
        state: StateId,
        sieve: &Sieve,
        source: &mut dyn Source,
        part: Part,
    ) -> Option<Seat> {
        let position = part.position;
        let mut audiences = lock(&self.0);
        let is_first = !audiences.contains_key(&state);
        let found = || Audience { position, origins: Vec::new(), watchers: Slab::new() };
        let audience = audiences.entry(state).or_insert_with(|| Mutex::new(found()).into()).clone();
        drop(audiences);

        let wake = Arc::new(Notify::new());
        let key = {
            let mut audience = lock(&audience);
            if position < audience.position {
                return None;
            }
            add_origins(&mut audience.origins, source.origins());
            let seated = Seated { part, has_news: true, is_overdue: false, wake: wake.clone() };
            audience.watchers.insert(seated)
        };

        if is_first {
            let reader = Reader {
                audiences: self.clone(),
                state,
                audience: audience.clone(),
                sieve: sieve.clone(),
                source: source.fork(),
            };
            tokio::spawn(reader.run());
        }
        Some(Seat { audience, key, wake })
    }
}

fn add_origins(origins: &mut Vec<RaftId>, others: &[RaftId]) {
    for other in others {
        if !origins.contains(other) {
            origins.push(*other);
        }
    }
}

/// The place of a watcher in an audience, until it is dropped.
pub(super) struct Seat {
    audience: Arc<Mutex<Audience>>,
    key: usize,
    wake: Arc<Notify>,
}

impl Seat {
    /// Takes the watcher's part once it has contents or has ended. From `due` on, any progress of
    /// the reader is enough.
    pub(super) async fn next(&self, due: Instant) -> Part {
        let mut is_overdue = false;
        loop {
            if let Some(part) = self.take_if_ready(is_overdue) {
                return part;
            }
            if is_overdue {
                self.wake.notified().await;
            } else {
                is_overdue = timeout_at(due, self.wake.notified()).await.is_err();
            }
        }
    }

    fn take_if_ready(&self, is_overdue: bool) -> Option<Part> {
        let mut audience = lock(&self.audience);
        let seated = &mut audience.watchers[self.key];
        seated.is_overdue = is_overdue;
        if !seated.is_ready() {
            return None;
        }
        seated.is_overdue = false;
        seated.has_news = false;
        Some(seated.part.take())
    }

    /// Leaves the audience, to read on from `source`.
    pub(super) fn leave(self, source: &mut dyn Source) {
        add_origins(source.origins(), &lock(&self.audience).origins);
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        lock(&self.audience).watchers.remove(self.key);
    }
}

/// The task of one audience.
struct Reader {
    audiences: Audiences,
    state: StateId,
    audience: Arc<Mutex<Audience>>,
    sieve: Sieve,
    source: Box<dyn Source>,
}

impl Reader {
    async fn run(mut self) {
        let Err(failure) = self.read().await else { return };

        // The failure may not concern a watcher that is ahead, so that one asks its own source.
        let end = End::failed(failure);
        let Audience { position, watchers, .. } = &mut *lock(&self.audience);
        for (_, seated) in watchers.iter_mut().filter(|(_, s)| s.part.position <= *position) {
            seated.part.end.get_or_insert_with(|| end.clone());
        }
    }

    /// Reads until no watcher is left.
    async fn read(&mut self) -> Result<(), Failure> {
        while let Some(after) = self.prepare() {
            let Batch { changes, position, .. } = self.source.poll(after).await?;
            add_origins(&mut lock(&self.audience).origins, self.source.origins());

            if changes.is_empty() {
                self.distribute(&[], position.parse()?)?;
            }
            for turn in changes.chunks(CHANGES_PER_TURN) {
                let last = turn.last().map_or(&position, |change| &change.position);
                self.distribute(turn, last.parse()?)?;
                yield_now().await;
            }
        }
        Ok(())
    }

    /// Returns the position for the next poll, or None if no watcher takes changes any more.
    fn prepare(&mut self) -> Option<Cursor> {
        let audience = lock(&self.audience);
        add_origins(self.source.origins(), &audience.origins);
        let is_needed = audience.watchers.iter().any(|(_, seated)| seated.part.end.is_none());
        is_needed.then_some(audience.position)
    }

    /// Offers the changes up to `end` to all watchers, and wakes those that have something to send.
    fn distribute(&self, changes: &[wire::Change], end: Cursor) -> Result<()> {
        let mut audience = lock(&self.audience);
        let mut parts = Vec::with_capacity(audience.watchers.len());
        parts.extend(audience.watchers.iter_mut().map(|(_, seated)| &mut seated.part));
        for change in changes {
            self.sieve.offer(change, &mut parts)?;
        }

        audience.position = end;
        for (_, seated) in &mut audience.watchers {
            seated.part.advance(end);
            seated.has_news = true;
            if seated.is_ready() {
                seated.wake.notify_one();
            }
        }
        Ok(())
    }
}

/// However the task ends, its watchers go on alone, and the next one founds a new audience.
impl Drop for Reader {
    fn drop(&mut self) {
        lock(&self.audiences.0).remove(&self.state);
        for (_, seated) in &mut lock(&self.audience).watchers {
            seated.part.end.get_or_insert(End::Paused);
            seated.wake.notify_one();
        }
    }
}
