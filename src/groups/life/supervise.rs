//! Passes what the catalogue wants to a running replica, and reports to the catalogue how far that
//! replica's membership has come (R44).
//!
//! `Life::run` calls `supervise` for as long as the replica runs. A *placement* says which replicas
//! the group is to have. In its *move*, `from` is the replica that leaves and `to` the one that
//! comes, and either may be 0 for none. The group's leader carries the move out, and the catalogue
//! learns the result only from the reports of the replicas.

use std::convert::Infallible;
use std::future::pending;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::watch;
use tokio::time::sleep;

use super::{Life, Wanted, recovery};
use crate::call::retry::Retry;
use crate::consensus::multi_raft::catalogue::records::{Choice, Command, Entry, Moved, Voting};
use crate::consensus::node::Placement;
use crate::error::Error;
use crate::groups::catalogue::propose;
use crate::groups::shared::GroupsState;
use crate::runtime::driver::multi_raft_io::hosted::Running;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::status::{Role, Status};
use crate::storage::log::shared::ReplicaId;
use crate::types::Index;

/// Why a replica no longer runs.
pub(super) enum Stop {
    /// It is to be dropped, or the node stops.
    Ended,
    Failed(Box<Error>),
    /// It is to start again as the only voter, or to skip an entry at which it hangs.
    Restarts {
        skip: Vec<Index>,
    },
}

impl Life {
    /// Returns when the replica has been taken out of the event loop.
    pub(super) async fn supervise(
        &self,
        running: &mut Running,
        wanted: &mut watch::Receiver<Wanted>,
    ) -> Stop {
        let replica = running.replica.clone();
        let ended =
            |failure: Option<Error>| failure.map_or(Stop::Ended, |e| Stop::Failed(e.into()));
        // Ends when a retry asks to skip an entry at which the Store hangs. With SQLite, it also
        // maintains the database meanwhile.
        let mut database = Box::pin(async {
            #[cfg(feature = "sqlite")]
            tokio::select! {
                biased;
                skip = replica.skip_requested() => Stop::Restarts { skip },
                never = replica.database.maintain(&self.shared().migrating) => match never {},
            }
            #[cfg(not(feature = "sqlite"))]
            Stop::Restarts { skip: replica.skip_requested().await }
        });

        let stop = loop {
            let placement = match wanted.borrow_and_update().clone() {
                Wanted::Drop { .. } => break Stop::Ended,
                Wanted::Run { recovery, .. } if recovery::is_due(&replica, recovery) => {
                    break Stop::Restarts { skip: Vec::new() };
                }
                Wanted::Run { placement, .. } => placement,
            };
            if let Some(placement) = &placement {
                self.place(placement);
            }

            tokio::select! {
                biased;
                failure = running.ended() => break ended(failure),
                stop = &mut database => break stop,
                never = self.report(&replica, placement.as_deref()) => match never {},
                // The channel closes when the node stops.
                changed = wanted.changed() => if changed.is_err() {
                    // The requests in flight may still finish. No caller waits for a migration.
                    drop(database);
                    running.replica.inbox.refuse_requests();
                    break ended(running.ended().await);
                }
            }
        };

        running.stop().await;
        self.shared().hub.census.forget(self.id.group);
        stop
    }

    /// Passes a placement to the event loop, and records whether its move concerns this replica.
    fn place(&self, placement: &Placement) {
        let hub = &self.shared().hub;
        let ReplicaId { group, raft_id } = self.id;
        let is_moving = [placement.from, placement.to].contains(&raft_id);
        if let Some(hosted) = hub.hosted(group) {
            hosted.is_moving.store(is_moving, Relaxed);
        }
        hub.census.set_moving(group, is_moving.then_some(placement.to == raft_id));
        hub.place(group, placement.clone());
    }

    /// Reports the changes of the group's membership that the catalogue waits for.
    async fn report(&self, replica: &ReplicaHandle, placement: Option<&Placement>) -> Infallible {
        if let Some(placement) = placement {
            let vote = self.report_vote(replica);
            let end = self.report_move(replica, placement);
            Box::pin(async { tokio::join!(biased; vote, end, self.report_purges(replica)) }).await;
        }
        pending().await
    }

    /// If this replica has begun empty, reports to the catalogue once it votes.
    async fn report_vote(&self, replica: &ReplicaHandle) {
        let ReplicaId { group, raft_id } = self.id;
        let is_due = |entry: &Entry| entry.awaits(raft_id);
        if self.shared().catalogue.read().group(group).is_some_and(is_due) {
            let votes =
                |s: &Status| !matches!(s.role, Role::Starting | Role::Learner | Role::Stopped);
            // The sender lives in `replica`, so the wait cannot fail.
            let _ = replica.status.subscribe().wait_for(votes).await;
            self.insist(Command::Voting(Voting { group, replica: raft_id }), is_due).await;
        }
    }

    /// Reports once this replica votes in a membership in which the move has ended.
    async fn report_move(&self, replica: &ReplicaHandle, placement: &Placement) {
        let &Placement { from, to, next_raft_id, .. } = placement;
        let ReplicaId { group, raft_id } = self.id;
        let outcome = || {
            // The view has a membership only once that is durable (R7).
            let view = replica.view();
            let members =
                view.membership.as_ref().filter(|m| m.conf_state.voters.contains(&raft_id));
            placement.outcome(members?)
        };

        if (from, to) == (0, 0) {
            return;
        }
        loop {
            // `is_done` is false if the move was undone. `max` below picks an end of the move that
            // is not 0.
            if let Some(is_done) = outcome() {
                let is_due = |e: &Entry| e.moves(from.max(to)) && !e.is_deleting;
                let report = Moved { group, reporter: raft_id, from, to, is_done, next_raft_id };
                return self.insist(Command::Moved(report), is_due).await;
            }
            sleep(self.shared().config.heartbeat).await;
        }
    }

    /// Reports once the group has removed each voter whose node was removed by force.
    async fn report_purges(&self, replica: &ReplicaHandle) {
        let GroupsState { catalogue, config, .. } = self.shared();
        let group = self.id.group;
        let lost = catalogue.read().group(group).map(|entry| entry.lost.clone());
        for id in lost.unwrap_or_default() {
            while !replica.view().membership.as_ref().is_some_and(|m| m.was_removed(id)) {
                sleep(config.election_timeout()).await;
            }
            self.insist(Command::Purged(Choice { group, replica: id }), |e| e.lost.contains(&id))
                .await;
        }
    }

    /// Proposes a command to the catalogue, until that succeeds or `is_due` returns false for the
    /// group.
    pub(super) async fn insist(&self, command: Command, is_due: impl Fn(&Entry) -> bool) {
        let GroupsState { root, catalogue, .. } = self.shared();
        let mut retry = Retry::with_backoff();
        let is_due = || catalogue.read().group(self.id.group).is_some_and(&is_due);
        while is_due() && propose(root, command.clone()).await.is_err() {
            retry.wait().await;
        }
    }
}
