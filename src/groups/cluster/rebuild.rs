//! Replaces a replica that has failed or is damaged by a new one on the same node (R49).
//!
//! It takes two moves: the group removes the old replica, and then admits the new one. The old one
//! helped no quorum, so the group tolerates no fewer failures in between. If the caller goes away
//! after the first move, the planner orders the second.
//!
//! A resync calls `rebuild` first (`admin::resync`). A replica is *damaged* if it runs, but its
//! Store cannot take a snapshot. The facts come from *surveys*, in which each node reports a *row*
//! about its replica. In an `Order`, 0 stands for no replica or no node.

use super::Cluster;
use super::views::row_of;
use crate::call::reply::clock;
use crate::call::retry::Retry;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Order, Plan};
use crate::consensus::multi_raft::node_of;
use crate::error::{Error, Result};
use crate::groups::survey::{self, Question, Reports};
use crate::storage::log::shared::GroupId;
use crate::types::{Index, NodeId, RaftId};

/// A resync is refused if its target has missed this many surveys, an election timeout apart.
const MAX_SURVEYS: usize = 5;

impl Cluster {
    /// Replaces the replica on `node` if it has failed or is damaged. Returns the applied index
    /// of the new replica, and the node of its source. Returns None if no replica needs a rebuild.
    pub(in crate::groups) async fn rebuild(
        &self,
        group: GroupId,
        node: NodeId,
    ) -> Result<Option<(Index, NodeId)>> {
        let (entry, reports, own) = self.await_report(group, node).await?;
        let Some((old, row)) = own.and_then(|id| Some((id, row_of(&reports, &entry, id)?))) else {
            return Ok(None);
        };
        let is_broken =
            row.has_failed || (row.is_damaged && self.is_still_broken(&entry, old).await?);
        if !is_broken {
            return Ok(None);
        }

        self.check_others(&entry, &reports, old)?;
        self.remove_replica(group, old).await?;
        self.add_replica(group, node_of(old), entry.next_raft_id()).await.map(Some)
    }

    /// As [`Self::look_at`], once the replica on this node has reported, with its id if there is one.
    /// Silence must not count as health: an ordinary resync would wait in vain for a damaged replica.
    async fn await_report(
        &self,
        group: GroupId,
        node: NodeId,
    ) -> Result<(Entry, Reports, Option<RaftId>)> {
        let pause = self.shared.config.election_timeout();
        let mut retry = Retry::on_any_executor(pause).within(self.timeout);
        for _ in 0..MAX_SURVEYS {
            let (entry, reports) = self.look_at(group).await?;
            let host = self.shared.catalogue.read().node(node).map(|record| record.raft_id);
            let own = host.and_then(|host| entry.replica_on(host));
            if own.is_none_or(|id| row_of(&reports, &entry, id).is_some()) {
                return Ok((entry, reports, own));
            }
            if !retry.wait().await {
                break;
            }
        }
        Err(Error::not_ready(format!(
            "node {node} does not report on its replica. Nothing was changed: start the node, and \
             try again"
        )))
    }

    /// Whether the Store of a replica that seems damaged fails at a new snapshot, too.
    async fn is_still_broken(&self, entry: &Entry, replica: RaftId) -> Result<bool> {
        let mut retry = self.retry_loop();
        loop {
            let question =
                Question { groups: vec![entry.id], probes: replica, ..Question::default() };
            let reports = self.ask(question).await;
            if let Some(row) = row_of(&reports, entry, replica).filter(|row| !row.is_probing) {
                return Ok(row.has_failed || row.is_damaged);
            }
            if !retry.wait().await {
                return Err(Error::not_ready(
                    "the last snapshot of that replica has failed, and a new one has not ended \
                     yet. Nothing was changed: repeat the call with a longer timeout",
                ));
            }
        }
    }

    /// Lets a move remove this replica although it differs. The replicas keep this permission only
    /// in memory, so the caller repeats the call until the move has ended.
    pub(super) async fn release(&self, entry: &Entry, replica: RaftId) {
        self.ask(Question { groups: vec![entry.id], releases: replica, ..Question::default() })
            .await;
    }

    /// Whether the replica on this node is known to be on a side that may be the only right one.
    pub(super) async fn is_irreplaceable(&self, entry: &Entry, node: RaftId) -> bool {
        let reports = self.ask(Question { groups: vec![entry.id], ..Question::default() }).await;
        let flaws = survey::flaws_in(&self.shared.catalogue.read(), &reports).flaws;
        entry.replica_on(node).is_some_and(|id| flaws.is_irreplaceable(entry.id, id))
    }

    /// The group in this node's catalogue, and what its replicas report.
    async fn look_at(&self, group: GroupId) -> Result<(Entry, Reports)> {
        let reports = self.ask(Question { groups: vec![group], ..Question::default() }).await;
        let entry = self.shared.catalogue.read().group(group).filter(|e| e.is_visible()).cloned();
        let gone = || Error::NoSuchGroup { name: self.shared.name_of(group) };
        Ok((entry.ok_or_else(gone)?, reports))
    }

    /// Fails unless the group can do without this replica, and the others agree.
    fn check_others(&self, entry: &Entry, reports: &Reports, old: RaftId) -> Result<()> {
        let surveyed = survey::flaws_in(&self.shared.catalogue.read(), reports);
        let others = || entry.staying().filter(|id| *id != old && !entry.awaits(*id));
        if others().any(|id| surveyed.flaws.is_irreplaceable(entry.id, id)) {
            return Err(Error::not_ready(
                "the other replicas differ from each other: resync them first",
            ));
        }

        let sound = others().filter(|id| surveyed.is_sound(entry.id, *id)).count();
        // The sound replicas must be a majority of the voters, which still include the old replica.
        if 2 * sound <= others().count() + 1 {
            return Err(Error::not_ready(
                "too few of the other replicas work to build a new one. Start their nodes, or see \
                 `raftctl retry` and `raftctl recover-groups`",
            ));
        }
        Ok(())
    }

    /// Begins a move, unless the catalogue has changed meanwhile.
    async fn begin(&self, order: Order) -> Result<()> {
        let epoch = self.shared.catalogue.read().epoch();
        self.order(Command::Plan(Plan { epoch, moves: vec![order], ..Plan::default() }))
            .await
            .map(drop)
    }

    async fn remove_replica(&self, group: GroupId, old: RaftId) -> Result<()> {
        let mut retry = self.retry_loop();
        loop {
            let (entry, _) = self.look_at(group).await?;
            if !entry.replicas.contains(&old) {
                return Ok(());
            }
            if entry.moving.is_none() {
                self.begin(Order { group, from: old, to: 0 }).await?;
            }
            self.release(&entry, old).await;
            if !retry.wait().await {
                let why =
                    "the old replica is not removed yet: see `raftctl status --group`, and repeat";
                return Err(Error::unknown(why));
            }
        }
    }

    /// Adds a replica on `node`, and waits for as long as that replica restores its state. The
    /// planner cancels the move if the replica or its node fails. The planner may also act first,
    /// and choose another node: every replica from the raft id `next` on counts as the new one.
    async fn add_replica(
        &self,
        group: GroupId,
        node: RaftId,
        next: RaftId,
    ) -> Result<(Index, NodeId)> {
        let mut retry = self.retry_loop();
        let mut has_begun = false;
        loop {
            let (entry, reports) = self.look_at(group).await?;
            let row = |id| row_of(&reports, &entry, id);
            // The leader is the source of the new replica's state. `led_term` is 0 on a follower,
            // so this finds the leader with the highest term, or any replica if none leads.
            let leader = entry.replicas.iter().max_by_key(|id| row(**id).map(|row| row.led_term));
            let lacks_replica = entry.replicas.len() < entry.wanted as usize;
            let elsewhere = entry.staying().find(|id| *id >= next);

            match entry.replica_on(node).or(elsewhere) {
                Some(new) if entry.moves(new) => has_begun = true,
                Some(new) => {
                    let source = self.shared.catalogue.read().node_id_of(*leader.unwrap_or(&new));
                    return Ok((row(new).map_or(0, |row| row.applied), source));
                }
                None if lacks_replica && !has_begun && retry.wait().await => {
                    self.begin(Order { group, from: 0, to: node }).await?;
                    continue;
                }
                None => {
                    return Err(Error::unknown(
                        "the old replica is deleted, and that node has got no new one: the group has \
                         enough without it, or the new one has failed. See `raftctl status --group`",
                    ));
                }
            }
            clock::sleep(self.shared.config.heartbeat).await;
        }
    }
}
