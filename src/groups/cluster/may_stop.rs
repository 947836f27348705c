//! Answers whether a node of a cluster with many groups may stop (R62).
//!
//! It takes a *survey*, which asks all nodes about their replicas, and checks that group 0 and
//! every other group would keep a quorum without the node. A *wipe* is a stop after which the
//! node's data is gone, so it must also not destroy the only right state of a group.

use super::Cluster;
use crate::base::lock::lock;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::error::{Error, Result};
use crate::groups::names;
use crate::groups::survey::{self, Quorums};
use crate::status::quorum::Stop;
use crate::types::NodeId;

const FOR_RESTART: &str = "If the node keeps its data, ask with --restart";

impl Cluster {
    /// Succeeds if this node may be stopped or wiped now: without it, the catalogue and every group
    /// with a replica on it keep a quorum of sound voters that have caught up, hear each other and
    /// have free disk space. Ask again before each further node. It reserves nothing, and wakes no
    /// group.
    ///
    /// # Errors
    /// `NotReady`, which names what would lose its quorum; `Membership` if it is no member; those of
    /// [`Mailbox::read_index`](crate::Mailbox::read_index). `NotReady` also if a replica on the node
    /// differs, and may be right.
    #[doc(alias = "ok_to_stop")]
    pub async fn may_stop(&self, node: NodeId) -> Result<()> {
        self.check_stop(node, Stop::Wipe).await
    }

    /// As [`Cluster::may_stop`], for a node that returns with its data. A group that is already
    /// down does not object, so that its fix can be rolled out.
    ///
    /// # Errors
    /// As [`Cluster::may_stop`], but none for a replica on the node that differs.
    #[doc(alias = "safe_to_restart")]
    pub async fn may_restart(&self, node: NodeId) -> Result<()> {
        self.root().may_restart(node).await
    }

    /// Succeeds if the node may stop in this way. Otherwise `NotReady` says what would be lost.
    pub(in crate::groups) async fn check_stop(&self, node: NodeId, stop: Stop) -> Result<()> {
        let (raft_id, _) = self.member(node).await?;
        let mut surveyed = survey::ask_flaws(&self.shared).await;
        // If no node hears this one, it may only be cut off, and take writes together with other
        // silent nodes. So all nodes then count as running, and no group is taken for down just
        // because its nodes are silent.
        if !surveyed.lapses.running.contains(&raft_id) {
            let catalogue = self.shared.catalogue.read();
            surveyed.lapses.running.extend(catalogue.nodes().map(|node| node.raft_id));
        }

        let quorums = Quorums::new(&self.shared, &surveyed);
        let conf = self.shared.hub.host.view().membership.as_ref().map(|m| m.conf_state.clone());
        let conf = conf.unwrap_or_default();
        let known = lock(&self.shared.root.replica.replicas).clone();
        let catalogue = self.shared.catalogue.read();

        // A wipe must not destroy a state that may be the only right one (R49). That concerns a
        // replica that differs from the majority, and every replica if no majority agrees.
        let is_disputed = known.difference.is_some_and(|d| d.majority.is_empty());
        let catalogue_differs = is_disputed || known.minority.contains(&raft_id);
        let of_catalogue = catalogue_differs.then(|| "the catalogue".into());
        let irreplaceable = surveyed.irreplaceable_on(&catalogue, raft_id).or(of_catalogue);
        if let Some(group) = irreplaceable.filter(|_| stop == Stop::Wipe) {
            return Err(Error::not_ready(format!(
                "the replicas of {group} differ, and node {node} may have the only right state: \
                 see `raftctl compare`, and resync before a wipe. {FOR_RESTART}"
            )));
        }

        let root = quorums.of_catalogue(&[conf.voters, conf.voters_outgoing], &known.minority);
        let allows = |entry: &Entry, stop| {
            // A group that this node blocks is already down, and the stop is its cure.
            let is_blocked = surveyed.lapses.blocked.contains(&(entry.id, raft_id));
            let is_cure = is_blocked && stop == Stop::Restart;
            (is_cure && quorums.once_caught_up(entry).survives(raft_id, stop))
                || quorums.of_group(entry).allows(raft_id, stop)
        };
        let stranded: Vec<&Entry> = catalogue
            .entries()
            .filter(|entry| entry.is_visible() && !allows(entry, stop))
            .collect();

        let name = |entry: &Entry| names::full(&entry.kind, &entry.name);
        let what = match stranded[..] {
            // The catalogue has just answered, so it is not down.
            _ if !root.survives(raft_id, stop) => "the catalogue".to_owned(),
            [] => return Ok(()),
            [only] => format!("the group {}", name(only)),
            [first, ..] => format!("{} groups, such as {},", stranded.len(), name(first)),
        };

        let advice = match stranded.iter().find(|entry| allows(entry, Stop::Restart)) {
            Some(down) => format!("The group {} is already down. {FOR_RESTART}", name(down)),
            None => {
                format!("A group with fewer than three replicas needs `raftctl drain {node}` first")
            }
        };
        Err(Error::not_ready(format!(
            "without node {node}, {what} would have no quorum of sound replicas that have caught \
             up, hear each other and have disk space: `raftctl groups --unhealthy` names the \
             replicas to repair. If it names none, wait for the other nodes, or see `raftctl \
             status` at each. {advice}"
        )))
    }
}
