//! The calls of a [`Cluster`] that repair groups: after a Store has failed, and after the loss of a
//! quorum (R46).
//!
//! Both begin with a *survey*, in which each node reports a *row* about its replica of the group. A
//! recovery chooses one replica, the *survivor*, and records that in the catalogue. The node of the
//! survivor then makes it the only voter (`life::recovery`).

use super::views::row_of;
use super::{Cluster, Duty};
use crate::base::zoo::{self, Bug};
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Recover, Recovery};
use crate::error::{Error, Result};
use crate::groups::survey::{Question, Reports, Row};
use crate::types::{Index, NodeId, RaftId};

impl Cluster {
    /// Starts the replicas of a group again that have failed, and returns their nodes. It needs no
    /// quorum, and does not wait for them. A replica that lacks space for an entry in `skip`, or
    /// hangs at it in SQLite, counts as failed. Without `skip`, a failed migration runs again.
    ///
    /// `skip` is `Config::skip_apply` for this one start, with the same checks: a command is skipped
    /// only if a quorum has failed at it, and no replica has applied it. Mostly it is empty.
    ///
    /// # Errors
    /// `Invalid` for a bad name; `NoSuchGroup`.
    pub async fn retry(&self, group: &str, skip: &[Index]) -> Result<Vec<NodeId>> {
        let entry = self.entry(group)?;
        let question = Question { groups: vec![entry.id], retries: true, ..Question::default() };
        let reports = self.ask(Question { skip: skip.to_vec(), ..question }).await;

        let has_failed =
            |id: &&RaftId| row_of(&reports, &entry, **id).is_some_and(|r| r.has_failed);
        let catalogue = self.shared.catalogue.read();
        Ok(entry.replicas.iter().filter(has_failed).map(|id| catalogue.node_id_of(*id)).collect())
    }

    /// Removes a node that is lost for good, without draining it. Groups that keep a quorum get new
    /// replicas. **The others are unavailable until [`Cluster::recover`]**, even if the node's disk
    /// turns up again. Removing a node that is no member succeeds.
    ///
    /// # Errors
    /// `Membership` if the node is heard; otherwise as `Mailbox::remove`.
    pub async fn force_remove(&self, node: NodeId) -> Result<()> {
        match self.member(node).await {
            Ok((raft_id, _)) if self.shared.hub.hears(raft_id) => {
                return Err(Error::Membership(format!(
                    "node {node} is running, so it can be drained: remove it without force"
                )));
            }
            Ok((raft_id, _)) => self.set_duty(node, raft_id, Duty::Abandoned).await?,
            Err(Error::Membership(_)) => {}
            Err(error) => return Err(error),
        }
        self.root().remove(node).await?;
        self.catch_up().await
    }

    /// Recovers a group whose quorum is lost for good, because its replicas have failed or were on
    /// nodes that are removed. The replica with the most advanced log becomes the only voter, and
    /// the planner adds new ones. Returns its node; None if the group has a quorum and needs nothing.
    ///
    /// **Writes that only the lost replicas had are gone, even if they were acknowledged.** So are
    /// those that only a replica has which differs from the majority, because that is chosen last.
    /// Every entry of the survivor's log takes effect, even if its caller got an error.
    ///
    /// # Errors
    /// `NoSuchGroup`; `Membership` if a node with a replica is silent and still a member, or no
    /// replica with a state runs; `NotReady` if one is starting. Those of `Mailbox::propose`.
    #[doc(alias = "unsafe_recovery", alias = "force_new_cluster")]
    pub async fn recover(&self, group: &str) -> Result<Option<NodeId>> {
        let Some((entry, survivor)) = self.plan_recovery(group).await? else { return Ok(None) };
        let recovery = Recovery { survivor, next_raft_id: entry.next_raft_id() };
        match self.order(Command::Recover(Recover { group: entry.id, recovery })).await? {
            None => Ok(Some(self.shared.catalogue.read().node_id_of(survivor))),
            Some(_) => {
                Err(Error::not_ready(format!("the replicas of {group} have changed: try again")))
            }
        }
    }

    /// The group, and the replica that [`Cluster::recover`] would keep.
    pub(in crate::groups) async fn plan_recovery(
        &self,
        group: &str,
    ) -> Result<Option<(Entry, RaftId)>> {
        self.catch_up().await?;
        let entry = self.entry(group)?;
        let question = Question { groups: vec![entry.id], reads_log: true, ..Question::default() };
        let reports = self.ask(question).await;
        let survivor = survivor(&self.shared.catalogue.read(), &entry, &reports)?;
        Ok(survivor.map(|survivor| (entry, survivor)))
    }
}

/// Chooses the replica from which a group without a quorum continues. Returns None if the group can
/// still elect a leader. Fails if a replica has not reported, or none with a state runs.
fn survivor(catalogue: &Catalogue, entry: &Entry, reports: &Reports) -> Result<Option<RaftId>> {
    let members = || entry.replicas.iter().copied().filter(|id| catalogue.is_member(*id));
    let rows: Vec<(RaftId, &Row)> =
        members().filter_map(|id| Some((id, row_of(reports, entry, id)?))).collect();

    let runs = |id: &&RaftId| rows.iter().any(|(_, row)| row.replica == **id);
    let has_quorum = |all: &[RaftId]| 2 * all.iter().filter(runs).count() > all.len();
    let voters_run = |row: &Row| {
        has_quorum(&row.voters) && (row.outgoing.is_empty() || has_quorum(&row.outgoing))
    };

    // The group needs no recovery if a quorum of the voters runs, in the membership of a replica
    // that leads or has the newest log. A replica that is behind does not count: its membership may
    // no longer hold, and it cannot be elected.
    let position = |row: &Row| (row.last_term, row.last_index);
    let newest = rows.iter().map(|(_, row)| position(row)).max();
    let has_leader_candidate = rows
        .iter()
        .any(|(_, row)| voters_run(row) && (Some(position(row)) == newest || row.led_term > 0));
    if has_leader_candidate {
        return Ok(None);
    }

    // Every replica on a member must have reported before the survivor is chosen (R46).
    for id in members() {
        let node = catalogue.node_id_of(id);
        if !reports.contains_key(&crate::consensus::multi_raft::node_of(id)) {
            return Err(Error::Membership(format!(
                "node {node} has a replica and does not answer. Start it, and nothing is lost. If it \
                 is lost for good, `raftctl remove {node} --force` first"
            )));
        }
        if row_of(reports, entry, id).is_none_or(|row| row.replica == 0 && !row.has_failed) {
            return Err(Error::not_ready(format!(
                "the replica on node {node} is starting: try again"
            )));
        }
    }

    // A replica without voters is empty.
    let survivors = rows.iter().filter(|(_, row)| !row.voters.is_empty());
    // A replica that differs is chosen last: a longer log does not make up for a wrong state (R49).
    // So the key below compares first whether a replica agrees, and then its last term and index.
    let differs = |id| rows.iter().any(|(_, row)| row.differing.contains(id));
    let best = match zoo::has(Bug::RecoveryDropsTail) {
        false => survivors.max_by_key(|(id, row)| (!differs(id), position(row))),
        true => survivors.min_by_key(|(_, row)| position(row)),
    };
    let reason = "no replica with a state runs. If they have failed, see `raftctl retry`. Otherwise \
        restore a backup: `raftctl restore --replace`";
    best.map(|(id, _)| Some(*id)).ok_or_else(|| Error::membership(reason))
}
