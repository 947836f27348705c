//! Refuses calls while a restore of all groups is unfinished, or an empty cluster awaits one (R86).
//!
//! The catalogue shows both states, and `refresh_hold` copies them into the gate of the node.
//! A node needs no quorum of the catalogue to serve, so it relies on its
//! own copy until that shows a restore. Before it refuses to open a group, it asks the quorum.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::Record;
use crate::base::internal::groups::restore_step::Step;
use crate::base::internal::groups::{RestoreBegin, Restoring};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::Freshness;
use crate::error::Result;
use crate::groups::shared::GroupsState;
use crate::runtime::driver::data_dir::random_number;
use crate::status::gate::{Call, Sort, State};

impl GroupsState {
    /// Makes the calls of this node follow its catalogue.
    pub(super) fn refresh_hold(&self) {
        let root = &self.root.replica;
        // The catalogue stays locked, so that no older finding replaces a newer one.
        let catalogue = self.catalogue.read();
        let record = catalogue.unfinished_restore().filter(|_| !zoo::has(Bug::HalfRestoreServes));
        let refusal = record.map(|record| {
            State::RestoreUnfinished.because(format!(
                "no group serves calls, because {}. `raftctl restore --abandon --yes` leaves the groups \
                 as they are{}",
                self.describe_restore(record),
                root.config.raftctl_hint()
            ))
        });
        root.host.gate.replace(&[State::RestoreUnfinished], refusal);

        let is_in_service = catalogue.is_in_service();
        drop(catalogue);
        if is_in_service && root.may_await_restore() {
            root.end_wait_for_restore();
        }
    }

    /// Fails if this node's catalogue has an unfinished restore. Call it after a linearizable read.
    pub(in crate::groups) fn check_restored(&self) -> Result<()> {
        self.refresh_hold();
        self.hub.host.gate.admit(Sort::Hosted, Call::Read)
    }

    /// Call it before a name is looked up in this node's catalogue. It needs the quorum only if that
    /// catalogue has an unfinished restore, which may have ended while the node was down.
    pub(in crate::groups) async fn await_restored(&self, limit: Duration) -> Result<()> {
        let has_replayed = self.restores.has_replayed.load(Ordering::Acquire);
        if has_replayed && self.hub.host.gate.admit(Sort::Hosted, Call::Read).is_ok() {
            return Ok(());
        }

        Box::pin(async {
            self.await_replay(limit).await?;
            if self.check_restored().is_err() {
                // Without a quorum, the record that this node has counts.
                let _ = self.root.with_timeout(limit).read_index().await;
            }
            self.check_restored()
        })
        .await
    }

    /// Call it before a name counts as unknown, or gets a new group.
    pub(in crate::groups) async fn await_service(&self, limit: Duration) -> Result<()> {
        if !self.root.replica.may_await_restore() {
            return Ok(());
        }
        let root = self.root.with_timeout(limit);
        root.read_index().await?;
        self.refresh_hold();
        root.await_service().await.map(drop)
    }

    /// Waits until the catalogue has applied this node's own log. Before that, it may have a group
    /// without the restore that follows, or a restore without its end.
    async fn await_replay(&self, limit: Duration) -> Result<()> {
        let root = self.root.with_timeout(limit);
        root.explain(root.read(None, Freshness::QUEUED).await)?;
        self.refresh_hold();
        self.restores.has_replayed.store(true, Ordering::Release);
        Ok(())
    }
}

impl Record {
    /// Records that a new cluster awaits the history of this `former` one, or else that it awaits none.
    pub(in crate::groups) async fn mark_start(&self, former: Option<&str>) -> Result<()> {
        self.root.read_index().await?;
        let is_due = {
            let catalogue = self.shared.catalogue.read();
            !catalogue.is_in_service() && (former.is_none() || catalogue.last_restore().is_none())
        };
        if is_due {
            let cluster = former.unwrap_or_default().to_owned();
            let record = Some(Restoring { cluster, ..Restoring::default() });
            let begin = RestoreBegin { record, follows: 0, resumes: false };
            self.step(random_number()?.max(1), Step::Begin(begin)).await?;
            self.spread().await?;
        }
        Ok(())
    }

    /// Lets this node and the others follow the last change of the record at once: the heartbeats of
    /// a read carry the commit index.
    pub(super) async fn spread(&self) -> Result<()> {
        self.root.read_index().await?;
        self.shared.refresh_hold();
        Ok(())
    }
}

/// Keeps the refusal current. Its text also depends on which nodes are heard.
pub(super) async fn follow(shared: &GroupsState, pause: Duration) -> Infallible {
    while shared.await_replay(shared.config.request_timeout).await.is_err() {
        sleep(pause).await;
    }
    let mut versions = shared.catalogue.watch();
    loop {
        shared.refresh_hold();
        _ = timeout(pause, versions.changed()).await;
    }
}
