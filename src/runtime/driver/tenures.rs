//! The groups of one kind that this node leads, for the tasks that run on leaders.
//!
//! Only the event loop writes here, so watching a leadership sends nothing and wakes no replica.
//! Invariant: a group has at most one tenure that is not over, and that one is listed.
//!
//! A *tenure* is the time for which the local replica leads its group in one term. The event loop
//! begins and ends tenures through the replica's `Seat`. A task learns of new tenures from
//! `Tenures::subscribe`, and waits on a `Tenure` for commits or for its end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::Notify;

use crate::base::lock::lock;
use crate::storage::log::shared::GroupId;
use crate::types::{Index, Term};

/// The time for which a replica leads its group in one term. A replica that differs from the
/// majority has no tenure, even while it still leads (R49).
#[derive(Debug, Default)]
pub(crate) struct Tenure {
    pub(crate) term: Term,
    commit: AtomicU64,
    advanced: Notify,
    is_over: AtomicBool,
    /// Apart from `advanced`, so that a write wakes only the tasks that wait for one.
    ended: Notify,
}

impl Tenure {
    /// Waits until an entry above this index is committed. If the tenure ends first, it never
    /// returns.
    pub(crate) async fn passed(&self, index: Index) {
        until(&self.advanced, || self.commit.load(SeqCst) > index).await;
    }

    pub(crate) async fn ended(&self) {
        until(&self.ended, || self.is_over.load(SeqCst)).await;
    }
}

async fn until(notify: &Notify, holds: impl Fn() -> bool) {
    loop {
        // The future is created before the check, so it receives every later `notify_waiters`.
        let notified = notify.notified();
        if holds() {
            return;
        }
        notified.await;
    }
}

/// The current tenures, and their subscribers.
#[derive(Debug, Default)]
pub(crate) struct Tenures {
    current: Mutex<BTreeMap<GroupId, Arc<Tenure>>>,
    subscribers: Mutex<Vec<Weak<Elected>>>,
}

impl Tenures {
    pub(crate) fn of(&self, group: GroupId) -> Option<Arc<Tenure>> {
        lock(&self.current).get(&group).cloned()
    }

    /// Reports the groups that have a tenure now, and each that begins one later.
    pub(crate) fn subscribe(&self) -> Arc<Elected> {
        let elected = Arc::<Elected>::default();
        let mut subscribers = lock(&self.subscribers);
        subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        subscribers.push(Arc::downgrade(&elected));
        lock(&elected.groups).extend(lock(&self.current).keys());
        elected
    }
}

/// The groups that have begun a tenure since a subscriber last took them. Each is listed once.
#[derive(Debug, Default)]
pub(crate) struct Elected {
    groups: Mutex<BTreeSet<GroupId>>,
    added: Notify,
}

impl Elected {
    /// Waits for a group, and takes all. Nothing is lost when the future is dropped.
    pub(crate) async fn take(&self) -> BTreeSet<GroupId> {
        until(&self.added, || !lock(&self.groups).is_empty()).await;
        std::mem::take(&mut *lock(&self.groups))
    }
}

/// Begins and ends the tenures of one replica. Dropping it ends the last one.
#[derive(Debug)]
pub(super) struct Seat {
    all: Arc<Tenures>,
    group: GroupId,
    tenure: Option<Arc<Tenure>>,
}

impl Seat {
    pub(super) fn new(all: Arc<Tenures>, group: GroupId) -> Self {
        Self { all, group, tenure: None }
    }

    /// Sets the term in which the replica leads, if it does.
    pub(super) fn hold(&mut self, term: Option<Term>) {
        if let Some(old) = self.tenure.take_if(|tenure| Some(tenure.term) != term) {
            lock(&self.all.current).remove(&self.group);
            old.is_over.store(true, SeqCst);
            old.ended.notify_waiters();
        }

        let (Some(term), None) = (term, &self.tenure) else { return };
        let tenure = self.tenure.insert(Arc::new(Tenure { term, ..Tenure::default() }));
        lock(&self.all.current).insert(self.group, tenure.clone());
        for subscriber in lock(&self.all.subscribers).iter().filter_map(Weak::upgrade) {
            lock(&subscriber.groups).insert(self.group);
            subscriber.added.notify_waiters();
        }
    }

    pub(super) fn committed(&self, index: Index) {
        if let Some(tenure) = &self.tenure
            && tenure.commit.fetch_max(index, SeqCst) < index
        {
            tenure.advanced.notify_waiters();
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.hold(None);
    }
}
